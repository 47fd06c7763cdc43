"""Copies the log to a folder, as compressed JSON lines or as Parquet tables (`mcs export`)."""

from __future__ import annotations

from contextlib import aclosing
from pathlib import Path
from typing import Final, NamedTuple

from mcs.adapters.archive.format import ExportManifest
from mcs.adapters.archive.writer import open_archive
from mcs.adapters.extras import format_extra_install_hint
from mcs.adapters.process.clock import SystemClock
from mcs.app.history import connect_history
from mcs.app.log_source import LogSource
from mcs.errors import BadSettings
from mcs.query.audit.export import ExportProgress
from mcs.query.progress import ProgressCallback, QueryProgress

_MESSAGES_PER_REPORT: Final = 1000


class ParquetExportCounts(NamedTuple):
    """The numbers of exported messages and events, and of events that could not be read."""

    messages: int
    events: int
    skipped: int


async def export_log(
    source: LogSource, folder: Path, on_progress: ProgressCallback
) -> tuple[ExportManifest, tuple[ExportProgress, ...]]:
    """Copy new log messages to an export folder, and return its manifest and the progress made."""
    with open_archive(folder, SystemClock()) as archive:
        async with connect_history(source, name="mcs export", on_progress=on_progress) as history:
            copied = await history.export(archive)
        return archive.manifest, copied


async def export_tables(
    source: LogSource, folder: Path, on_progress: ProgressCallback
) -> ParquetExportCounts:
    """Write one Parquet table for each kind of event.

    Raises:
        BadSettings: The extra `parquet` is not installed.
    """
    try:
        from mcs.adapters.parquet import open_parquet_tables
    except ImportError as error:
        raise BadSettings(
            f"--parquet needs pyarrow ({error}). {format_extra_install_hint('parquet')}"
        ) from error

    async with connect_history(source, name="mcs export") as history:
        streams = await history.streams()
        total = sum(info.last - info.first + 1 for info in streams.values())
        with open_parquet_tables(folder, streams) as tables:
            async with aclosing(history.messages(streams)) as messages:
                async for stored in messages:
                    tables.add(stored)
                    if tables.messages % _MESSAGES_PER_REPORT == 0:
                        on_progress(QueryProgress("tables", tables.messages, total))
    return ParquetExportCounts(tables.messages, tables.events, tables.skipped)
