"""Shell completion for the names of the clusters and pods in the log."""

from __future__ import annotations

import asyncio
import contextlib
import io
import logging
import re
from collections.abc import Callable, Iterable, Iterator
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
    return _create_completer(lambda state, _typed: names(state))


@contextlib.contextmanager
def _hide_messages() -> Iterator[None]:
    """Hide warnings and log records, which would garble the line that the user is typing."""
    logging.disable()
    try:
        with contextlib.redirect_stderr(io.StringIO()):
            yield
    finally:
        logging.disable(logging.NOTSET)


def _create_completer(names: Callable[[State, str], Iterable[str]]) -> _Completer:
    """Create a completion callback whose names also depend on what the user has typed."""

    def complete(context: click.Context, _parameter: click.Parameter, typed: str) -> list[str]:
        with context.scope(cleanup=False), _hide_messages(), contextlib.suppress(Exception):
            state = asyncio.run(_read_state(pop_log_source(dict(context.params))))
            safe_names = {name for name in names(state, typed) if _SAFE_NAME.fullmatch(name)}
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


def _get_namespace() -> str:
    """Return the namespace to which a name without a namespace refers."""
    from mcs.adapters.kubernetes.kubeconfig_files import find_context_namespace

    given: str = click.get_current_context().params.get("namespace") or ""
    return given or find_context_namespace("", "") or "default"


def _list_pod_names(state: State, typed: str) -> Iterator[str]:
    """Yield the names of pods as `NAME`, as `NAMESPACE/NAME` and, once typed, as `pod/NAME`."""
    namespace, first_word = _get_namespace(), typed.partition("/")[0]
    has_option = bool(click.get_current_context().params.get("namespace"))
    prefix = f"{first_word}/" if "/" in typed and first_word in {"po", "pod", "pods"} else ""
    for proxy in state.backlog.proxies.values():
        if proxy.namespace == namespace:
            yield prefix + proxy.name
        if not has_option:
            yield f"{proxy.namespace}/{proxy.name}"


def _list_workload_names(state: State) -> Iterator[str]:
    """Yield the workloads in the namespace as `KIND/NAME`, if the log records their kinds."""
    namespace = _get_namespace()
    for uid, workload in state.backlog.workloads.items():
        if state.backlog.proxies[uid].namespace == namespace:
            yield workload.lower()


clusters = create_name_completer(lambda state: state.membership.members)
pods = _create_completer(_list_pod_names)
pods_and_workloads = _create_completer(
    lambda state, typed: (*_list_pod_names(state, typed), *_list_workload_names(state))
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
