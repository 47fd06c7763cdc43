"""Shell completion for the names of the clusters and pods in the log."""

from __future__ import annotations

import asyncio
import contextlib
import io
import logging
import re
from collections.abc import Callable, Iterable
from typing import TYPE_CHECKING, Final

import click

from mcs.commands.cli_support.options import option_with_env_var, pop_log_source

if TYPE_CHECKING:
    from mcs.app.log_source import LogSource
    from mcs.projections.state import State

TIMEOUT_S: Final = 2.0
"""The timeout for reading the log, after which no completions are offered."""

# Any member of the federation can write names to the log. Offer only names without shell
# metacharacters, so that completing a name cannot run a command.
_SAFE_NAME: Final = re.compile(r"[a-z0-9./-]+")
_Completer = Callable[[click.Context, click.Parameter, str], list[str]]


def create_name_completer(names: Callable[[State], Iterable[str]]) -> _Completer:
    """Create a completion callback that offers names from the current state of the log.

    The callback reads the same log as the command would. If it cannot read the log in time, it
    offers no names and prints no error.
    """

    def complete(context: click.Context, _parameter: click.Parameter, typed: str) -> list[str]:
        quiet = contextlib.redirect_stderr(io.StringIO())
        logging.disable()
        with context.scope(cleanup=False), quiet, contextlib.suppress(Exception):
            state = asyncio.run(_read_state(pop_log_source(dict(context.params))))
            safe_names = {name for name in names(state) if _SAFE_NAME.fullmatch(name)}
            return sorted(name for name in safe_names if name.startswith(typed))
        return []

    return complete


async def _read_state(source: LogSource) -> State:
    from mcs.app.history import connect_history

    async with (
        asyncio.timeout(TIMEOUT_S),
        connect_history(source, name="mcs completion") as history,
    ):
        return await history.at()


clusters = create_name_completer(lambda state: state.membership.members)
pods = create_name_completer(
    lambda state: (f"{proxy.namespace}/{proxy.name}" for proxy in state.backlog.proxies.values())
)
deleted_pods = create_name_completer(
    lambda state: (
        f"{proxy.source}/{proxy.namespace}/{proxy.name}"
        for proxy in state.backlog.proxies.values()
        if proxy.deleting
    )
)

source_option = option_with_env_var(
    "--cluster NAME", help="Source cluster, in which the pod is created.", shell_complete=clusters
)
