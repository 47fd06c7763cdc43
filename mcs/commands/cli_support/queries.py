"""Runs a command's query on the log, with progress and notices on standard error."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from typing import TypeVar

import click

from mcs.app.history import connect_history
from mcs.app.log_source import LogSource
from mcs.commands.cli_support.messages import print_warning
from mcs.commands.cli_support.progress import QueryProgressDisplay
from mcs.log.points_in_time import parse_point_in_time
from mcs.query.history import History

T = TypeVar("T")


def run_query(
    source: LogSource,
    query: Callable[[History], Awaitable[T]],
    *,
    progress: QueryProgressDisplay | None = None,
) -> T:
    """Open the log, run a query, and return its result after closing the log."""
    name = f"mcs {_find_command_name()}"

    async def run(display: QueryProgressDisplay) -> T:
        async with connect_history(
            source, name=name, on_progress=display, on_notice=print_warning
        ) as history:
            return await query(history)

    with progress or QueryProgressDisplay() as display:
        return asyncio.run(run(display))


def validate_point_in_time_options(*texts: str) -> None:
    """Reject invalid values of options such as `--at` before connecting to the log."""
    for text in texts:
        parse_point_in_time(text, 0.0)


def _find_command_name() -> str:
    """Return the name of the running top-level command, such as `nats` for `mcs nats add`."""
    context = click.get_current_context()
    while context.parent is not None and context.parent.parent is not None:
        context = context.parent
    return context.command.name or ""
