"""Copies the log to a folder, as compressed JSON lines or as Parquet tables (`mcs export`)."""

from __future__ import annotations

import logging
from collections.abc import AsyncGenerator
from contextlib import aclosing
from pathlib import Path
from typing import Final, NamedTuple

import msgspec

from mcs.adapters.archive.format import ExportManifest
from mcs.adapters.archive.writer import ExportFolderWriter, open_archive
from mcs.adapters.extras import format_extra_install_hint
from mcs.adapters.process.clock import SystemClock
from mcs.app.history import connect_history_parts
from mcs.app.log_source import LogSource
from mcs.errors import BadSettings, LogLost
from mcs.ports import StoredMessage, Stream, StreamInfo
from mcs.query.audit.export import ExportProgress, find_restart_point
from mcs.query.history import History
from mcs.query.progress import ProgressCallback, QueryProgress

_logger = logging.getLogger(__name__)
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
        parts = connect_history_parts(source, name="mcs export", on_progress=on_progress)
        async with parts as (*earlier_parts, newest):
            for part in earlier_parts:
                if not await _is_exported_beyond(part, archive):
                    await export_across_gaps(part, archive)
            copied = await export_across_gaps(newest, archive)
        return archive.manifest, copied


async def _is_exported_beyond(part: History, archive: ExportFolderWriter) -> bool:
    """Return whether the archive has messages that are newer than the end of a part."""
    ends = await part.streams()
    return any(each.last > ends[stream].last for stream, each in archive.manifest.streams.items())


async def export_across_gaps(
    history: History, archive: ExportFolderWriter
) -> tuple[ExportProgress, ...]:
    """Copy new messages to an archive, and record a gap whenever a trim has deleted some of them.

    Returns:
        The amount that was copied from each stream after the last gap.

    Raises:
        LogLost: The log has lost or changed messages, or is another log.
    """
    while True:
        firsts = await _read_first_sequences(history)
        try:
            await _record_gap_if_any(history, archive)
            return await history.export(archive)
        except LogLost:
            # A trim during the export looks like lost messages. A real loss is reported by the
            # next attempt, during which the beginning of the log stays the same.
            if await _read_first_sequences(history) == firsts:
                raise


async def _read_first_sequences(history: History) -> list[int]:
    return [info.first for info in (await history.streams()).values()]


async def _record_gap_if_any(history: History, archive: ExportFolderWriter) -> None:
    restart = await find_restart_point(history.reader.log, archive, history.reader.snapshots)
    if restart is None:
        return
    gap = await archive.begin_after_gap(
        restart.streams, time_ns=restart.time_ns, base=restart.base, base_data=restart.base_data
    )
    moved = f" The earlier events are now in {archive.folder / gap.folder}." if gap.folder else ""
    _logger.warning(
        "the log was trimmed before it was exported, so %s has a gap: %s.%s To avoid gaps, export "
        "more often or raise scheduler.options.keep",
        archive.folder,
        gap.describe(),
        moved,
    )


async def export_tables(
    source: LogSource, folder: Path, on_progress: ProgressCallback
) -> ParquetExportCounts:
    """Write one Parquet table for each kind of event, with the events of all parts of an export.

    Raises:
        BadSettings: The extra `parquet` is not installed.
    """
    try:
        from mcs.adapters.parquet import open_parquet_tables
    except ImportError as error:
        raise BadSettings(
            f"--parquet needs pyarrow ({error}). {format_extra_install_hint('parquet')}"
        ) from error

    async with connect_history_parts(source, name="mcs export") as parts:
        ranges = [await part.streams() for part in parts]
        total = sum(info.last - info.first + 1 for streams in ranges for info in streams.values())
        whole = {
            stream: msgspec.structs.replace(info, first=ranges[0][stream].first)
            for stream, info in ranges[-1].items()
        }
        with open_parquet_tables(folder, whole) as tables:
            async with aclosing(_read_messages_once(parts, ranges)) as messages:
                async for stored in messages:
                    tables.add(stored)
                    if tables.messages % _MESSAGES_PER_REPORT == 0:
                        on_progress(QueryProgress("tables", tables.messages, total))
    return ParquetExportCounts(tables.messages, tables.events, tables.skipped)


async def _read_messages_once(
    parts: list[History], ranges: list[dict[Stream, StreamInfo]]
) -> AsyncGenerator[StoredMessage, None]:
    """Yield the messages of all parts. Two parts overlap in a stream that has no gap."""
    last_read = dict.fromkeys(Stream, 0)
    for part, streams in zip(parts, ranges, strict=True):
        async with aclosing(part.messages(streams)) as messages:
            async for stored in messages:
                is_decision = stored.subject.startswith("mcs.dec.")
                stream = Stream.DECISIONS if is_decision else Stream.OBSERVATIONS
                if stored.sequence > last_read[stream]:
                    last_read[stream] = stored.sequence
                    yield stored
