"""Finds the cluster of the federation to which kubectl would apply a manifest."""

from __future__ import annotations

import asyncio
import contextlib
import re
from typing import Final

from mcs.adapters.kubernetes.kubeconfig_files import find_current_context
from mcs.commands.cli_support.messages import print_warning
from mcs.planning.ask.source_cluster import list_possible_sources
from mcs.projections.state import State

_TIMEOUT_S: Final = 5
_GENERATED_NAME: Final = re.compile(
    r"arn:[^/]+:cluster/(?P<eks>.+)"
    r"|gke_[^_]+_[^_]+_(?P<gke>.+)"
    r"|(?P<eksctl>[^.@]+)\.[^.]+\.eksctl\.io"
    r"|(?:kind|k3d)-(?P<local>.+)"
)


async def find_context_source(state: State, *, may_connect: bool) -> str:
    """Return the source cluster of the current kubeconfig context, or "" if it is not known.

    A context often has another name than its cluster. With `may_connect`, the cluster's uid then
    decides. If the uid cannot be read, the names in the kubeconfig are the only evidence.
    """
    sources, (context, entry) = list_possible_sources(state), find_current_context()
    if context in sources:
        return context
    if not context or len(sources) == 1:
        return ""
    if may_connect and (uid := await _fetch_uid(context)):
        return next((name for name in sources if state.membership.members[name].uid == uid), "")
    matches = {entry, _extract_name(entry), _extract_name(context)}.intersection(sources)
    if len(matches) != 1:
        return ""
    (source,) = matches
    print_warning(f"assuming that the context {context} is the source cluster {source}")
    return source


def _extract_name(name: str) -> str:
    """Return the cluster's own name within a name that a tool such as gcloud has generated."""
    match = _GENERATED_NAME.fullmatch(name)
    return "".join(match.groups("")) if match else name


async def _fetch_uid(context: str) -> str:
    """Return the uid of a context's cluster, or "" if the cluster does not provide it in time."""
    # The Kubernetes client is slow to import.
    from mcs.install.contexts import connect_to_kube_contexts

    try:
        async with contextlib.AsyncExitStack() as stack, asyncio.timeout(_TIMEOUT_S):
            (connection,) = await connect_to_kube_contexts(stack, None, [context])
    except TimeoutError:
        return ""
    return connection.uid
