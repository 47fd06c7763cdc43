"""Finds the clusters of a kubeconfig, by the uid by which the log knows them."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Sequence
from typing import Final

import msgspec

from mcs.adapters.kubernetes.cluster import KubernetesCluster, connect
from mcs.agent.membership import fetch_cluster_uid
from mcs.errors import BadSettings, ClusterError

CONNECTIONS: Final = 4  # each costs a TLS handshake


class Context(msgspec.Struct, frozen=True, kw_only=True):
    """A context: ``cluster`` and its ``uid``, or the ``error`` that keeps us from it."""

    name: str
    cluster: KubernetesCluster | None = None
    uid: str = ""
    error: str = ""


async def open_contexts(
    stack: contextlib.AsyncExitStack, kubeconfig: str | None, names: Sequence[str]
) -> list[Context]:
    """Connect to each context; of several that lead to one cluster, the first is kept."""
    opened = await asyncio.gather(*(_open(stack, kubeconfig, name) for name in names))
    seen: set[str] = set()
    kept = []
    for each in opened:
        if not each.uid or each.uid not in seen:
            kept.append(each)
        seen.add(each.uid)
    return kept


async def _open(stack: contextlib.AsyncExitStack, kubeconfig: str | None, name: str) -> Context:
    try:
        cluster = await connect(kubeconfig, name, connections=CONNECTIONS)
        stack.push_async_callback(cluster.close)
        return Context(name=name, cluster=cluster, uid=await fetch_cluster_uid(cluster))
    except (BadSettings, ClusterError) as error:
        return Context(name=name, error=str(error))
