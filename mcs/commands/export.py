"""``mcs export``: copies the log to a folder."""

from __future__ import annotations

import asyncio
from contextlib import aclosing
from pathlib import Path
from typing import Any, Final

import click

from mcs.adapters.archive.writer import open_archive
from mcs.adapters.extras import install_advice
from mcs.adapters.process.clock import SystemClock
from mcs.app.log_source import LogSource, open_log
from mcs.commands.options import epilog, log_source, option, reading_options
from mcs.commands.progress import ProgressDisplay
from mcs.errors import BadSettings
from mcs.log.reader import Ends, chronicle
from mcs.ports import Stream
from mcs.query.audit.export import ExportProgress
from mcs.query.audit.export import export as copy

_SHOWN: Final = 1000  # messages between two reports of progress


@click.command(
    epilog=epilog(
        ("mcs export /backup/mcs", "the first time all, later what is new"),
        ("mcs status --log /backup/mcs", "read it, without NATS"),
        ("zcat /backup/mcs/decisions-*.gz | jq .frame.events", "read it, without mcs"),
        ("mcs export --parquet tables --log /backup/mcs", "its events as tables"),
    )
)
@reading_options
@option(
    "--parquet",
    is_flag=True,
    help="Write Parquet tables instead, one for each kind of event. Replaces those in FOLDER.",
)
@click.argument("target", metavar="FOLDER", type=click.Path(file_okay=False, path_type=Path))
def export(*, target: Path, parquet: bool, **options: Any) -> None:
    """Copy the log to FOLDER, as compressed JSON lines with a manifest.

    The next run adds what is new, also after an interruption. It refuses a FOLDER that holds
    another log, or more of this log than NATS has now.
    """
    work = _export_tables if parquet else _export
    asyncio.run(work(log_source(options), target))


async def _export(source: LogSource, folder: Path) -> None:
    with open_archive(folder, SystemClock()) as archive, ProgressDisplay("messages") as display:

        def progress(copied: ExportProgress) -> None:
            display.show(copied.stream, copied.messages, copied.total)

        async with open_log(source, name="mcs export") as log:
            copied = await copy(log, archive, progress, log.snapshots)
        manifest = archive.manifest
    segments = [each for kept in manifest.streams.values() for each in kept.segments]
    for each in copied:
        kept = manifest.streams[each.stream]
        held = f"{kept.first} to {kept.last}" if kept.segments else "empty"
        click.echo(f"{each.stream:<13} {held}, {each.messages} new")
    size = sum(each.file_bytes for each in segments) / 2**20
    click.echo(f"{folder}: {size:.1f} MiB in {len(segments)} segments")
    click.echo(f"Checkpoint {manifest.checkpoint}")


async def _export_tables(source: LogSource, folder: Path) -> None:
    try:
        from mcs.adapters.parquet import open_tables
    except ImportError as error:
        raise BadSettings(
            f"--parquet needs pyarrow ({error}). {install_advice('parquet')}"
        ) from error

    async with open_log(source, name="mcs export") as log:
        decided = await log.info(Stream.DECISIONS)  # first: it names observations, not vice versa
        observed = await log.info(Stream.OBSERVATIONS)
        messages = chronicle(log, Ends(decided.last, observed.last))
        total = decided.last - decided.first + observed.last - observed.first + 2
        streams = {Stream.DECISIONS: decided, Stream.OBSERVATIONS: observed}
        with open_tables(folder, streams) as tables, ProgressDisplay("messages") as display:
            async with aclosing(messages):
                async for stored in messages:
                    tables.add(stored)
                    if tables.messages % _SHOWN == 0:
                        display.show("tables", tables.messages, total)
    if tables.skipped:
        click.echo(
            f"this version of mcs cannot read {tables.skipped} of the events, which are left out: "
            "upgrade it, or see `mcs log`",
            err=True,
        )
    click.echo(f"{folder}: {tables.events:,} events of {tables.messages:,} messages")
