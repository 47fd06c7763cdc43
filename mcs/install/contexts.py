"""Connects to kubeconfig contexts, and reads the uid that identifies each cluster in the log."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Sequence
from typing import Final

import msgspec

from mcs.adapters.kubernetes.cluster import KubernetesCluster, connect
from mcs.agent.membership import fetch_cluster_uid
from mcs.errors import BadSettings, ClusterError

# The pool for each cluster is small, because each connection costs a TLS handshake.
CONNECTIONS: Final = 4


class KubeContextConnection(msgspec.Struct, frozen=True, kw_only=True):
    """A kubeconfig context with its API client and cluster uid, or with its connection error."""

    name: str
    cluster: KubernetesCluster | None = None
    uid: str = ""
    error: str = ""


async def connect_to_kube_contexts(
    stack: contextlib.AsyncExitStack, kubeconfig: str | None, names: Sequence[str]
) -> list[KubeContextConnection]:
    """Connect to kubeconfig contexts, and keep only the first context for each cluster."""
    opened = await asyncio.gather(*(_open_context(stack, kubeconfig, name) for name in names))
    seen: set[str] = set()
    kept = []
    for context in opened:
        if not context.uid or context.uid not in seen:
            kept.append(context)
        seen.add(context.uid)
    return kept


async def _open_context(
    stack: contextlib.AsyncExitStack, kubeconfig: str | None, name: str
) -> KubeContextConnection:
    try:
        cluster = await connect(kubeconfig, name, connections=CONNECTIONS)
        stack.push_async_callback(cluster.close)
        return KubeContextConnection(
            name=name, cluster=cluster, uid=await fetch_cluster_uid(cluster)
        )
    except (BadSettings, ClusterError) as error:
        return KubeContextConnection(name=name, error=str(error))
