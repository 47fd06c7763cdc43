"""Says whether NetworkPolicies of this cluster let a client connect to a pod that runs elsewhere.

The cluster's network sees a connection to the agent, and the pod one from its own node.
"""

from __future__ import annotations

import asyncio
from typing import Any, Final

from mcs.agent.context import AgentContext
from mcs.errors import ClusterError
from mcs.kubernetes.kinds import NETWORK_POLICIES, PODS, NetworkPolicy, Pod
from mcs.kubernetes.objects.network_policies import Client, admits, isolating
from mcs.runtime.informers.informer import Informer

REMEMBERED_S: Final = 10.0  # a page opens several connections; an address may get another pod
REMEMBERED: Final = 1024
_HAS_ADDRESS: Final = "spec.hostNetwork!=true,status.phase!=Succeeded,status.phase!=Failed"


class Clients:
    """Judges by the policies of the pod's own cluster, once ``synced``."""

    def __init__(self, context: AgentContext) -> None:
        self._cluster = context.cluster
        self._clock = context.clock
        self._namespaces = context.namespaces
        self._policies: Informer[NetworkPolicy, dict[str, Any]] = Informer(
            context.cluster, NETWORK_POLICIES, context.clock, keep=lambda policy: policy.spec
        )
        self.synced = self._policies.synced
        self._known: dict[str, tuple[float, asyncio.Task[Client]]] = {}  # until when, by address

    async def run(self) -> None:
        """Follow the policies, until cancelled."""
        await self._policies.run()

    async def admitted(self, address: str, proxy: Pod, port: int, *names: str) -> bool:
        """Whether a client with this address may connect to a port of the pod; ``names``: those of
        the port.
        """
        meta = proxy.metadata
        policies = self._policies.objects.get(meta.namespace, {}).values()
        limits = isolating(policies, meta.labels or {})
        if not limits:
            return True
        return admits(limits, meta.namespace, await self._client(address), port, names)

    async def _client(self, address: str) -> Client:
        """The pod that has this address; of connections at the same time, one asks for it."""
        now_s = self._clock.monotonic()
        known = self._known.get(address)
        if known is None or known[0] <= now_s:
            if len(self._known) >= REMEMBERED:
                self._known.clear()
            known = now_s + REMEMBERED_S, asyncio.create_task(self._find(address))
            self._known[address] = known
        return await asyncio.shield(known[1])

    async def _find(self, address: str) -> Client:
        """Ask the API server. Without its answer it is no pod."""
        try:
            found = await self._cluster.list(PODS, fields=f"status.podIP={address},{_HAS_ADDRESS}")
        except ClusterError:
            self._known.pop(address, None)
            return Client(address)
        if len(found.items) != 1:
            return Client(address)
        meta = found.items[0].metadata
        namespace = self._namespaces.get(meta.namespace)
        of = (namespace.metadata.labels if namespace else None) or {}
        return Client(address, meta.namespace, of, meta.labels or {})
