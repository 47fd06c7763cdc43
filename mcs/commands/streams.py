"""``mcs streams apply``: creates the streams in NATS, or compares them with what mcs needs."""

from __future__ import annotations

import asyncio
from typing import Any

import click

from mcs.adapters.nats.streams import AppliedStream, AppliedStreams, apply_streams
from mcs.app.log_source import open_nats
from mcs.commands.cli_support.options import epilog, log_source, nats_options, option

DIFFERS = 6


@click.group()
def streams() -> None:
    """Create or check the streams in NATS."""


@streams.command(
    short_help="Create missing streams, and print differences.",
    epilog=epilog(
        ("mcs streams apply", ""),
        ("mcs streams apply --replicas 3", "for a cluster of three NATS servers"),
        ("mcs streams apply --change", "also correct settings of existing streams"),
        notes="Exit code 6: a stream still differs.",
    ),
)
@nats_options
@option("--replicas", type=click.IntRange(1, 5), default=1, help="Copies of each stream.")
@option("--change", is_flag=True, help="Correct settings where no data can be lost.")
def apply(*, replicas: int, change: bool, **options: Any) -> None:
    """Create the streams OBSERVATIONS and DECISIONS and the store for snapshots, or compare
    existing ones with what mcs needs. Deletes nothing.
    """
    applied = asyncio.run(_apply(log_source(options, "admin"), replicas, change=change))
    click.echo(f"nats-server {applied.server_version}")
    for stream in (*applied.streams, applied.snapshots):
        _print(stream, change=change)
    if not applied.correct:
        raise click.exceptions.Exit(DIFFERS)


async def _apply(source: Any, replicas: int, *, change: bool) -> AppliedStreams:
    async with open_nats(source, name="mcs streams") as log:
        return await apply_streams(log, replicas=replicas, change=change)


def _print(stream: AppliedStream, *, change: bool) -> None:
    what = "created" if stream.created else "correct" if stream.correct else "differs"
    colour = "red" if what == "differs" else "green"
    click.echo(f"{stream.stream:<13} {click.style(what, fg=colour)}  identity {stream.identity}")
    for difference in stream.differences:
        if difference.applied:
            remedy = click.style("changed", fg="green")
        elif difference.safe and not change:
            remedy = "correct it with --change"
        else:
            remedy = "not changed: that could lose data"
        found = "nothing" if difference.found in ("", [], None) else difference.found
        click.echo(
            f"    {difference.field}: expected {difference.wanted}, found {found} ({remedy})"
        )
