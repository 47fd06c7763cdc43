"""Applies the source's NetworkPolicies to the clients of the gateway.

The agent has no cache of the addresses of all pods, so the gateway looks up each client in the API
server. A result is never reused, because the address may belong to another pod a moment later.
"""

from __future__ import annotations

import asyncio
from collections.abc import Collection, Sequence
from typing import Final

from mcs.agent.context import AgentContext
from mcs.errors import ClusterError
from mcs.kubernetes.kinds import PODS, Metadata, Pod
from mcs.networking.network_policies import select_isolating_policies
from mcs.runtime.network_policies import NetworkPolicyAuthorizer

# A container can connect before its kubelet has reported the pod's address. A refused client whose
# address may still change its owner is therefore looked up again after each of these delays.
RETRY_DELAYS_S: Final = (0.25, 0.5, 1.0, 2.0, 2.0, 4.0)
# Further connections get only one lookup, so that forbidden clients cannot pile up.
MAX_WAITING_CONNECTIONS: Final = 128
# A field selector for the pods that have an IP address of their own.
_HAS_ADDRESS: Final = "spec.hostNetwork!=true,status.phase!=Succeeded,status.phase!=Failed"


class GatewayClientAuthorizer:
    """The NetworkPolicy check of the gateway.

    Attributes:
        policies: The cache of the NetworkPolicies, which the caller runs.
    """

    def __init__(self, context: AgentContext) -> None:
        self._cluster = context.cluster
        self._clock = context.clock
        self.policies = NetworkPolicyAuthorizer(
            context.cluster, context.clock, context.namespaces, context.settings.lease.namespace
        )
        self._waiting = 0
        # Only one lookup runs at a time, because each makes the API server scan all pods.
        self._lock = asyncio.Lock()
        # The lookups that have not sent their request yet, by address.
        self._queued: dict[str, asyncio.Task[Sequence[Metadata]]] = {}

    async def is_allowed(self, address: str, proxy: Pod, port: int, names: Collection[str]) -> bool:
        """Return whether NetworkPolicies let the client at `address` connect to a proxy's port.

        `names` are the names of that container port, which a policy may use instead of the number.
        """
        policies, meta = self.policies, proxy.metadata
        server = policies.describe_pod("", meta.namespace, meta.labels or {})
        if not select_isolating_policies(policies.get_policies(meta.namespace), server.labels):
            return True
        delays_s = iter(RETRY_DELAYS_S if self._waiting < MAX_WAITING_CONNECTIONS else ())
        self._waiting += 1
        try:
            while True:
                pods = await self._find_pods(address)
                clients = [(pod.namespace, pod.labels or {}) for pod in pods]
                if policies.permits_clients(server, address, clients, port, names):
                    return True
                is_final = [pod.deletion_timestamp for pod in pods] == [None]
                if is_final or (delay_s := next(delays_s, None)) is None:
                    return False
                await self._clock.sleep(delay_s)
        finally:
            self._waiting -= 1

    async def _find_pods(self, address: str) -> Sequence[Metadata]:
        """Return the pods at an address, from a request that is sent after this call.

        If the request fails, the result is empty, so the client counts as external.
        """
        if address not in self._queued:
            self._queued[address] = asyncio.create_task(self._list_pods(address))
        return await asyncio.shield(self._queued[address])

    async def _list_pods(self, address: str) -> Sequence[Metadata]:
        async with self._lock:
            del self._queued[address]
            fields = f"status.podIP={address},{_HAS_ADDRESS}"
            try:
                listed = await self._cluster.list(PODS, fields=fields)
            except ClusterError:
                return ()
        return [pod.metadata for pod in listed.items]
