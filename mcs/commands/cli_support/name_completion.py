"""Completes the names of clusters and pods on the command line, from the log."""

from __future__ import annotations

import asyncio
import contextlib
import io
import logging
import re
from collections.abc import Callable, Iterable
from typing import TYPE_CHECKING, Final

import click

from mcs.commands.cli_support.options import log_source, option

if TYPE_CHECKING:
    from mcs.app.log_source import LogSource
    from mcs.projections.state import State

LIMIT_S: Final = 2.0
"""After this time, nothing is completed."""

_PLAIN: Final = re.compile(r"[a-z0-9./-]+")  # members write the log: no shell may run a name
_Completer = Callable[[click.Context, click.Parameter, str], list[str]]


def completer(names: Callable[[State], Iterable[str]]) -> _Completer:
    """Completes a parameter with names in the state of the log that the command would read.

    It completes nothing, and prints nothing, if the log cannot be read in time.
    """

    def complete(context: click.Context, _parameter: click.Parameter, typed: str) -> list[str]:
        quiet = contextlib.redirect_stderr(io.StringIO())
        logging.disable()
        with context.scope(cleanup=False), quiet, contextlib.suppress(Exception):
            state = asyncio.run(_state(log_source(dict(context.params))))
            found = {name for name in names(state) if _PLAIN.fullmatch(name)}
            return sorted(name for name in found if name.startswith(typed))
        return []

    return complete


async def _state(source: LogSource) -> State:
    from mcs.app.history import connect_history

    async with asyncio.timeout(LIMIT_S), connect_history(source, name="mcs completion") as history:
        return await history.at()


clusters = completer(lambda state: state.membership.members)
pods = completer(
    lambda state: (f"{each.namespace}/{each.name}" for each in state.backlog.proxies.values())
)
deleted_pods = completer(
    lambda state: (
        f"{each.source}/{each.namespace}/{each.name}"
        for each in state.backlog.proxies.values()
        if each.deleting
    )
)

source_option = option(
    "--cluster NAME", help="The cluster where the pod was created.", shell_complete=clusters
)
