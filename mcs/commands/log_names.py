"""Names in the log, for the completion of command lines."""

from __future__ import annotations

import asyncio
import contextlib
import io
import logging
import re
from collections.abc import Callable, Iterable
from typing import TYPE_CHECKING, Final

import click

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
        from mcs.commands.options import log_source

        quiet = contextlib.redirect_stderr(io.StringIO())
        logging.disable()
        with context.scope(cleanup=False), quiet, contextlib.suppress(Exception):
            state = asyncio.run(_state(log_source(dict(context.params))))
            found = {name for name in names(state) if _PLAIN.fullmatch(name)}
            return sorted(name for name in found if name.startswith(typed))
        return []

    return complete


async def _state(source: LogSource) -> State:
    from mcs.app.log_source import open_log
    from mcs.log.reader import Ends, fold
    from mcs.log.starting_state import starting_state
    from mcs.projections.state import State

    async with asyncio.timeout(LIMIT_S), open_log(source, name="mcs completion") as log:
        ends = await Ends.of(log)
        state = await starting_state(log, log.snapshots, ends, State, whole=False)
        await fold(log, state, ends)
        return state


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
