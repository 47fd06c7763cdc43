"""Enforcement of a source's NetworkPolicies for the connections to and from its remote pods.

Network plugins cannot enforce these policies, because the source's plugin sees only a connection
to or from mcs, and the target's plugin does not know the policies.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Collection
from typing import Any, Final

from mcs.errors import ClusterError
from mcs.kubernetes.kinds import NETWORK_POLICIES, PODS, NetworkPolicy, Pod
from mcs.kubernetes.objects.network_policies import (
    IngressClient,
    is_ingress_allowed,
    select_isolating_policies,
)
from mcs.ports import Clock, Cluster
from mcs.runtime.informers.informer import Informer
from mcs.runtime.informers.namespaces import NamespaceInformer

# How long to cache which pod has a given client IP address. The cache saves lookups when
# a browser opens several connections at once. The time is short because Kubernetes can reassign the
# address to another pod.
CACHE_TTL_S: Final = 10.0
MAX_CACHE_ENTRIES: Final = 1024
# A field selector for the pods that have an IP address of their own.
_HAS_ADDRESS: Final = "spec.hostNetwork!=true,status.phase!=Succeeded,status.phase!=Failed"


class NetworkPolicyAuthorizer:
    """An authorizer that applies a proxy's NetworkPolicies to the clients of its remote pod.

    Wait for `synced` before using it.

    Args:
        cluster: The API server of the source.
        clock: The clock for the cache and for back-off.
        namespaces: The namespaces of the source. The caller runs this informer.
        on_change: Called after a NetworkPolicy has changed. It must not block or raise.
    """

    def __init__(
        self,
        cluster: Cluster,
        clock: Clock,
        namespaces: NamespaceInformer,
        on_change: Callable[[], None] = lambda: None,
    ) -> None:
        self._cluster = cluster
        self._clock = clock
        self._namespaces = namespaces
        self._policies: Informer[NetworkPolicy, dict[str, Any]] = Informer(
            cluster,
            NETWORK_POLICIES,
            clock,
            keep=lambda policy: policy.spec,
            on_change=lambda _before, _after: on_change(),
        )
        self.synced = self._policies.synced
        # The expiry time and the lookup task for each client address.
        self._cache: dict[str, tuple[float, asyncio.Task[IngressClient]]] = {}

    async def run(self) -> None:
        """Watch the NetworkPolicies until cancelled."""
        await self._policies.run()

    def get_policies(self, namespace: str) -> Collection[dict[str, Any]]:
        """Return the specs of the NetworkPolicies in a namespace."""
        return self._policies.objects.get(namespace, {}).values()

    async def is_allowed(self, address: str, proxy: Pod, port: int, *names: str) -> bool:
        """Return whether NetworkPolicies let the client at `address` connect to a proxy's port.

        `names` are the names of that container port, which a policy may use instead of the number.
        """
        meta = proxy.metadata
        applicable = select_isolating_policies(self.get_policies(meta.namespace), meta.labels or {})
        if not applicable:
            return True
        return is_ingress_allowed(
            applicable, meta.namespace, await self._get_client(address), port, names
        )

    async def _get_client(self, address: str) -> IngressClient:
        """Return the pod and labels of the client at an IP address, using a short-lived cache.

        Concurrent connections share one lookup.
        """
        now_s = self._clock.monotonic()
        entry = self._cache.get(address)
        if entry is None or entry[0] <= now_s:
            if len(self._cache) >= MAX_CACHE_ENTRIES:
                self._cache.clear()
            entry = now_s + CACHE_TTL_S, asyncio.create_task(self._look_up_client(address))
            self._cache[address] = entry
        return await asyncio.shield(entry[1])

    async def _look_up_client(self, address: str) -> IngressClient:
        """Look up the pod with this address. If that fails, treat the client as external."""
        try:
            listed = await self._cluster.list(PODS, fields=f"status.podIP={address},{_HAS_ADDRESS}")
        except ClusterError:
            self._cache.pop(address, None)
            return IngressClient(address)
        if len(listed.items) != 1:
            return IngressClient(address)
        meta = listed.items[0].metadata
        namespace = self._namespaces.get(meta.namespace)
        namespace_labels = (namespace.metadata.labels if namespace else None) or {}
        return IngressClient(address, meta.namespace, namespace_labels, meta.labels or {})
