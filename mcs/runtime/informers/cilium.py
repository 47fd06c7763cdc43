"""Detection of Cilium, and a cache of its policies."""

from __future__ import annotations

import asyncio
from typing import Any, Final

from mcs.errors import ClusterError, Forbidden, NotFound
from mcs.kubernetes.kinds import Kind
from mcs.networking.cilium_policies import (
    CILIUM_ENDPOINTS,
    CILIUM_POLICY_KINDS,
    NETWORK_PLUGIN_ANNOTATION,
    CiliumPolicy,
)
from mcs.ports import Clock, Cluster
from mcs.runtime.informers.informer import Informer
from mcs.runtime.informers.namespaces import NamespaceInformer
from mcs.runtime.retry import retry

DETECTION_INTERVAL_S: Final = 60.0
RETRY_S: Final = 1.0


class CiliumInformer:
    """A cache of Cilium's policies, which stays empty in a cluster without Cilium.

    Cilium is detected by the CiliumEndpoint objects in `mcs_namespace`. Cilium's CRDs prove
    nothing, because they remain after Cilium is uninstalled.

    Attributes:
        synced: Set after the first detection, once any policies have been listed.
    """

    def __init__(
        self, cluster: Cluster, clock: Clock, namespaces: NamespaceInformer, mcs_namespace: str
    ) -> None:
        self.synced = asyncio.Event()
        self._cluster = cluster
        self._clock = clock
        self._namespaces = namespaces
        self._mcs_namespace = mcs_namespace
        self._is_detected = False
        self._informers: list[Informer[CiliumPolicy, CiliumPolicy]] = []

    @property
    def is_active(self) -> bool:
        """Whether Cilium enforces the NetworkPolicies of this cluster."""
        namespace = self._namespaces.get(self._mcs_namespace)
        annotations = (namespace.metadata.annotations if namespace else None) or {}
        choice = annotations.get(NETWORK_PLUGIN_ANNOTATION, "").lower()
        return choice == "cilium" or (self._is_detected and choice != "other")

    def list_policies(self, namespace: str) -> list[CiliumPolicy]:
        """Return the policies of a namespace and the cluster-wide policies."""
        return [
            policy
            for informer in self._informers
            for scope in (namespace, "")
            for policy in informer.objects.get(scope, {}).values()
        ]

    async def run(self) -> None:
        """Wait until Cilium is active, and then watch its policies until cancelled."""
        await self._namespaces.synced.wait()
        while True:
            self._is_detected = bool(await self._count(CILIUM_ENDPOINTS))
            if self.is_active:
                break
            self.synced.set()
            await self._clock.sleep(DETECTION_INTERVAL_S)
        # Managed variants of Cilium lack some of the kinds.
        informers: list[Informer[CiliumPolicy, CiliumPolicy]] = [
            Informer(self._cluster, kind, self._clock, keep=lambda policy: policy)
            for kind in CILIUM_POLICY_KINDS
            if await self._count(kind) is not None
        ]
        async with asyncio.TaskGroup() as tasks:
            for informer in informers:
                tasks.create_task(informer.run())
                await informer.synced.wait()
            # An allow rule must not count before all deny rules are known.
            self._informers = informers
            self.synced.set()
            await asyncio.Event().wait()

    async def _count(self, kind: Kind[Any]) -> int | None:
        """Count the objects of a kind, or return None if the kind is unknown or forbidden.

        For a namespaced kind, only the objects in the namespace of mcs count.
        """
        namespace = self._mcs_namespace if kind.namespaced else ""

        async def count() -> int | None:
            try:
                return len((await self._cluster.list(kind, namespace=namespace)).items)
            except (Forbidden, NotFound):
                return None

        return await retry(
            count, self._clock, on=ClusterError, what=f"cannot list {kind.plural}", wait_s=RETRY_S
        )
