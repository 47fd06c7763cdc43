"""Enforcement of a source's NetworkPolicies for the connections to and from its remote pods.

Network plugins cannot enforce these policies, because the source's plugin sees only a connection
to or from mcs, and the target's plugin does not know the policies.
"""

from __future__ import annotations

import asyncio
from collections.abc import Collection
from typing import Any, Final

from mcs.errors import ClusterError
from mcs.kubernetes.kinds import NETWORK_POLICIES, PODS, NetworkPolicy, Pod
from mcs.networking.cilium_policies import is_allowed_by_cilium
from mcs.networking.network_policies import (
    IngressClient,
    Labels,
    is_egress_allowed,
    is_ingress_allowed,
    select_isolating_policies,
)
from mcs.ports import Clock, Cluster
from mcs.runtime.informers.cilium import CiliumInformer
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
        mcs_namespace: The namespace of mcs.
    """

    def __init__(
        self,
        cluster: Cluster,
        clock: Clock,
        namespaces: NamespaceInformer,
        mcs_namespace: str,
    ) -> None:
        self._cluster = cluster
        self._clock = clock
        self._namespaces = namespaces
        self._policies: Informer[NetworkPolicy, dict[str, Any]] = Informer(
            cluster,
            NETWORK_POLICIES,
            clock,
            keep=lambda policy: policy.spec,
        )
        self._cilium = CiliumInformer(cluster, clock, namespaces, mcs_namespace)
        self.synced = asyncio.Event()
        # The expiry time and the lookup task for each client address.
        self._cache: dict[str, tuple[float, asyncio.Task[IngressClient]]] = {}

    async def run(self) -> None:
        """Watch the NetworkPolicies until cancelled."""
        async with asyncio.TaskGroup() as tasks:
            for cache in self._policies, self._cilium:
                tasks.create_task(cache.run())
                await cache.synced.wait()
            self.synced.set()

    def get_policies(self, namespace: str) -> Collection[dict[str, Any]]:
        """Return the specs of the NetworkPolicies in a namespace."""
        return self._policies.objects.get(namespace, {}).values()

    async def is_allowed(self, address: str, proxy: Pod, port: int, *names: str) -> bool:
        """Return whether NetworkPolicies let the client at `address` connect to a proxy's port.

        `names` are the names of that container port, which a policy may use instead of the number.
        This method looks up the client in the API server, because the gateway has no cache of pods.
        """
        pod = self.describe_pod("", proxy.metadata.namespace, proxy.metadata.labels or {})
        if not select_isolating_policies(self.get_policies(pod.namespace), pod.labels):
            return True
        client = await self._get_client(address)
        return self.permits("Ingress", pod, client, port, names)

    def permits(
        self,
        direction: str,
        pod: IngressClient,
        peer: IngressClient,
        port: int,
        names: Collection[str],
    ) -> bool:
        """Return whether the `Ingress` or `Egress` policies of a pod allow a TCP connection."""
        if self._cilium.is_active:
            own = self._cilium.list_policies(pod.namespace)
            if is_allowed_by_cilium(own, direction, pod, peer, (port, *names)):
                return True
            # Cilium selects pods only by their labels.
            peer = peer._replace(matches_ip_blocks=not peer.namespace)
        policies = select_isolating_policies(
            self.get_policies(pod.namespace), pod.labels, direction
        )
        evaluate = is_ingress_allowed if direction == "Ingress" else is_egress_allowed
        return evaluate(policies, pod.namespace, peer, port, names)

    def describe_pod(self, address: str, namespace: str, labels: Labels) -> IngressClient:
        """Return the attributes by which a NetworkPolicy can select a pod.

        The result combines the arguments with the labels of the pod's namespace.
        """
        cached = self._namespaces.get(namespace)
        namespace_labels = (cached.metadata.labels if cached else None) or {}
        return IngressClient(address, namespace, namespace_labels, labels)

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
        return self.describe_pod(address, meta.namespace, meta.labels or {})
