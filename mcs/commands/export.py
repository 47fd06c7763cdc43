"""`mcs export`: copies the log to a folder."""

from __future__ import annotations

import asyncio
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from mcs.commands.cli_support.messages import print_warning
from mcs.commands.cli_support.options import (
    format_help_epilog,
    option_with_env_var,
    pop_log_source,
    reading_options,
)

if TYPE_CHECKING:
    from mcs.app.log_source import LogSource


@click.command(
    epilog=format_help_epilog(
        ("mcs export /backup/mcs", "export or update the event log"),
        ("mcs status --log /backup/mcs", "read the export without NATS"),
        ("mcs log --log /backup/mcs/before-gap-1", "read the events before the first gap"),
        ("mcs export --parquet tables --log /backup/mcs", "convert the export to Parquet tables"),
    )
)
@reading_options
@option_with_env_var(
    "--parquet",
    is_flag=True,
    help="Write one Parquet table for each kind of event instead of JSON lines. Existing tables "
    "in FOLDER are replaced.",
)
@click.argument("target", metavar="FOLDER", type=click.Path(file_okay=False, path_type=Path))
def export(*, target: Path, parquet: bool, **options: Any) -> None:
    """Copy the event log to FOLDER, as compressed JSON Lines files with an index file.

    Running the command again adds only the new events, and resumes an interrupted export. If
    the scheduler has deleted events that were not exported yet, the command warns about the gap,
    moves the earlier events to a subfolder, and continues.
    """
    source = pop_log_source(options)
    if parquet:
        _export_tables(source, target)
    else:
        _export_log(source, target)


def _export_log(source: LogSource, folder: Path) -> None:
    from mcs.app.export import export_log
    from mcs.commands.cli_support.progress import QueryProgressDisplay

    with QueryProgressDisplay(delay_s=0.0) as progress:
        manifest, copied = asyncio.run(export_log(source, folder, progress))
    segments = [each for stream in manifest.streams.values() for each in stream.segments]
    for gap in manifest.gaps:
        if gap.folder:
            click.echo(f"{'Earlier part':<13} {folder / gap.folder}")
        click.echo(f"{'Gap':<13} {gap.describe()}")
    for each in copied:
        stream = manifest.streams[each.stream]
        sequences = f"{stream.first} to {stream.last}" if stream.segments else "empty"
        click.echo(f"{each.stream:<13} {sequences}, {each.messages} new")
    size = sum(each.file_bytes for each in segments) / 2**20
    extent = " after the last gap" if manifest.gaps else ""
    click.echo(f"{folder}: {size:.1f} MiB in {len(segments)} segments{extent}")
    click.echo(f"Checkpoint {manifest.checkpoint}")


def _export_tables(source: LogSource, folder: Path) -> None:
    from mcs.app.export import export_tables
    from mcs.commands.cli_support.progress import QueryProgressDisplay

    with QueryProgressDisplay(delay_s=0.0) as progress:
        tables = asyncio.run(export_tables(source, folder, progress))
    if tables.skipped:
        print_warning(
            f"this version of mcs cannot read {tables.skipped} of the events, so it skipped them: "
            "upgrade mcs, or see `mcs log`"
        )
    click.echo(f"{folder}: {tables.events:,} events from {tables.messages:,} messages")
