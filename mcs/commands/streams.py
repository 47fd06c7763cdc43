"""`mcs streams apply`: creates the streams in NATS, or checks their settings."""

from __future__ import annotations

import asyncio
from typing import Any

import click

from mcs.adapters.nats.streams import (
    JetStreamSetupReport,
    StreamSetupResult,
    create_or_validate_streams,
)
from mcs.app.log_source import open_nats
from mcs.commands.cli_support.options import (
    format_help_epilog,
    nats_options,
    option_with_env_var,
    pop_log_source,
)

EXIT_STREAM_DIFFERS = 6


@click.group()
def streams() -> None:
    """Create or check the streams in NATS."""


@streams.command(
    short_help="Create missing streams, and print differences.",
    epilog=format_help_epilog(
        ("mcs streams apply", ""),
        ("mcs streams apply --replicas 3", "for a cluster of three NATS servers"),
        ("mcs streams apply --change", "also correct settings of existing streams"),
        notes="The exit code is 6 if a stream has incorrect settings when the command finishes.",
    ),
)
@nats_options
@option_with_env_var(
    "--replicas",
    type=click.IntRange(1, 5),
    help="Number of replicas of each stream. By default, an existing stream keeps its number, and "
    "a new stream gets one replica.",
)
@option_with_env_var(
    "--change",
    is_flag=True,
    help="Correct the settings of existing streams, unless that could lose data.",
)
def apply(*, replicas: int | None, change: bool, **options: Any) -> None:
    """Set up NATS to store the event log.

    The command creates the streams OBSERVATIONS and DECISIONS, and a store for snapshots of the
    scheduler's state. If the streams already exist, the command compares their settings with those
    that mcs requires. It upgrades streams that an earlier version of mcs created, and never
    deletes anything.
    """
    applied = asyncio.run(_apply(pop_log_source(options, "admin"), replicas, change=change))
    click.echo(f"nats-server {applied.server_version}")
    for stream in (*applied.streams, applied.snapshots):
        _print_stream(stream, change=change)
    if not applied.has_required_config:
        raise click.exceptions.Exit(EXIT_STREAM_DIFFERS)


async def _apply(source: Any, replicas: int | None, *, change: bool) -> JetStreamSetupReport:
    async with open_nats(source, name="mcs streams") as log:
        return await create_or_validate_streams(log, replicas=replicas, change=change)


def _print_stream(stream: StreamSetupResult, *, change: bool) -> None:
    outcome = (
        "created" if stream.created else "correct" if stream.has_required_config else "differs"
    )
    colour = "red" if outcome == "differs" else "green"
    click.echo(f"{stream.stream:<13} {click.style(outcome, fg=colour)}  identity {stream.identity}")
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
