"""``mcs export``: copies the log to a folder."""

from __future__ import annotations

import asyncio
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from mcs.commands.cli_support.options import (
    epilog,
    log_source,
    option,
    reading_options,
)

if TYPE_CHECKING:
    from mcs.app.log_source import LogSource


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
    source = log_source(options)
    if parquet:
        _export_tables(source, target)
    else:
        _export_log(source, target)


def _export_log(source: LogSource, folder: Path) -> None:
    from mcs.app.export import export_log
    from mcs.commands.cli_support.progress import QueryProgressDisplay

    with QueryProgressDisplay(delay_s=0.0) as progress:
        manifest, copied = asyncio.run(export_log(source, folder, progress))
    segments = [each for kept in manifest.streams.values() for each in kept.segments]
    for each in copied:
        kept = manifest.streams[each.stream]
        held = f"{kept.first} to {kept.last}" if kept.segments else "empty"
        click.echo(f"{each.stream:<13} {held}, {each.messages} new")
    size = sum(each.file_bytes for each in segments) / 2**20
    click.echo(f"{folder}: {size:.1f} MiB in {len(segments)} segments")
    click.echo(f"Checkpoint {manifest.checkpoint}")


def _export_tables(source: LogSource, folder: Path) -> None:
    from mcs.app.export import export_tables
    from mcs.commands.cli_support.progress import QueryProgressDisplay

    with QueryProgressDisplay(delay_s=0.0) as progress:
        tables = asyncio.run(export_tables(source, folder, progress))
    if tables.skipped:
        click.echo(
            f"this version of mcs cannot read {tables.skipped} of the events, which are left out: "
            "upgrade it, or see `mcs log`",
            err=True,
        )
    click.echo(f"{folder}: {tables.events:,} events of {tables.messages:,} messages")
