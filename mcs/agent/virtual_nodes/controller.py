"""Keeps one virtual Node in the source cluster for each target.

A target's node is created with its first heartbeat. It is deleted some seconds after an operator
removed the target, once no proxy is bound to it; nothing else deletes it. If a proxy is bound to it
after that, the node is created again until the proxy is gone: the pod garbage collector deletes the
pods of a missing node after 40 s (kube-controller-manager, pkg/controller/podgc).

A node is NotReady only while its target is lost according to the log, and never if the target is
this cluster itself. An agent that cannot reach NATS keeps the last known state, so an outage of
NATS evicts no pod.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable
from typing import Final

from mcs.agent.context import AgentContext
from mcs.agent.virtual_nodes.kubelet import VirtualKubelet
from mcs.agent.virtual_nodes.targets import TargetHeartbeats
from mcs.errors import AlreadyExists, ClusterError, Conflict, NotFound
from mcs.kubernetes.kinds import LEASES, NODES, Node
from mcs.kubernetes.nodes import virtual_nodes
from mcs.kubernetes.nodes.virtual_nodes import Endpoint
from mcs.kubernetes.pods.ownership import Role, is_virtual
from mcs.names import virtual_node
from mcs.ports import Patch
from mcs.runtime.informers.pods import PodEvent
from mcs.runtime.timestamps import meta_time, timestamp
from mcs.runtime.workqueue import WorkQueue

RENEW_S: Final = 10.0  # as kubelets do; a lease lasts 40 s
WORKERS: Final = 4
RETRY_S: Final = 1.0  # before retrying a node that changed meanwhile
STAY_S: Final = 3.0  # before a removed target's node is deleted: a binding may be in flight

_logger = logging.getLogger(__name__)


class VirtualNodeController:
    """Reconciles the virtual nodes of this source. The agent runs ``cluster_status``,
    ``nodes`` and ``pods``; create the controller before they run, so that it misses no event.

    ``ready`` is set once the controller may write. ``endpoint_of`` gives a virtual node's address,
    if it has one.
    """

    def __init__(
        self,
        context: AgentContext,
        targets: TargetHeartbeats,
        *,
        endpoint_of: Callable[[str], Awaitable[Endpoint]] | None = None,
    ) -> None:
        self.ready = asyncio.Event()
        self._name = context.name
        self._cluster = context.cluster
        self._cluster_status = context.cluster_status
        self._nodes = context.nodes
        self._pods = context.pods
        self._clock = clock = context.clock
        self._keys = context.keys
        self._cluster_labels = context.settings.all_labels
        self._targets = targets
        self._endpoint_of = endpoint_of
        self._queue = WorkQueue(self._reconcile, clock, name="virtual nodes", workers=WORKERS)
        self._kubelet = VirtualKubelet(context)
        self._removed_s: dict[str, float] = {}  # since when each target is removed (monotonic)
        self._declared = set[str]()  # nodes (uids) that this process has given their features
        self._version = ""  # of this cluster's API server, once it is known
        self._targets.subscribe(self._queue.add)
        context.cluster_status.subscribe(self._queue.add)
        context.nodes.add_event_handler(self._on_node)
        context.pods.add_event_handler(self._on_pod)

    async def run(self) -> None:
        """Read the log, then reconcile, until cancelled.

        Raises (in an exception group):
            LogLost: the log is not the one that was known.
        """
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self._targets.run())
            for synced in (
                self._targets.caught_up,
                self._cluster_status.caught_up,
                self._nodes.synced,
                self._pods.synced,
            ):
                await synced.wait()
            for cluster in self._cluster_status.known.values():
                self._targets.restate(cluster)
            for target in self._targets.names():
                self._queue.add(target)
            self.ready.set()
            tasks.create_task(self._queue.run())
            tasks.create_task(self._kubelet.run())
            await self._renew_leases()

    def _on_node(self, before: Node | None, after: Node | None) -> None:
        node = after or before
        target = (node.metadata.labels or {}).get(self._keys.target) if node else None
        if target and node is not None and is_virtual(node):
            self._queue.add(target)

    def _on_pod(self, event: PodEvent) -> None:
        node = event.pod.spec.node_name or ""
        if event.role is not Role.PROXY:
            return
        # The last proxy of a removed target may be gone, or one may have been bound late.
        if event.after is None or (node and node not in self._nodes.virtual):
            for target in self._cluster_status.removed:
                if virtual_node(target) == node:
                    self._queue.add(target)

    async def _reconcile(self, target: str) -> float | None:
        node = self._nodes.virtual.get(virtual_node(target))
        try:
            if self._is_target(target):
                return await self._update(target, node)
            if target in self._cluster_status.removed:
                return await self._remove(target, node)
        except (Conflict, NotFound) as error:
            _logger.info("virtual node of %s changed meanwhile, retrying: %s", target, error)
            return RETRY_S
        return None

    def _is_target(self, target: str) -> bool:
        """Whether there should be a node: the target sent a heartbeat since it was removed."""
        removal = self._cluster_status.removed.get(target)
        since = removal.based_on if removal else 0
        return self._targets.heartbeat(target, since=since) is not None

    async def _update(self, target: str, node: Node | None) -> float | None:
        """Create or patch a target's node."""
        self._removed_s.pop(target, None)
        lost = target in self._cluster_status.lost and target != self._name
        if node is None:
            node = await self._create(target)
            if node is None:
                return RENEW_S
        elif patch := virtual_nodes.node_patch(node, target, self._keys, self._labels_of(target)):
            node = await self._cluster.patch(NODES, node.metadata.name, patch)
            _logger.debug("patched node %s", node.metadata.name)
        await self._update_status(node, lost=lost)
        return None

    def _labels_of(self, target: str) -> dict[str, str]:
        """Return the cluster labels that a target's node records, which only our own node does."""
        return self._cluster_labels if target == self._name else {}

    async def _create(self, target: str) -> Node | None:
        """Create the node and its lease; None if a real node has its name."""
        manifest = virtual_nodes.node_manifest(target, self._keys, self._labels_of(target))
        try:
            node = await self._cluster.create(NODES, manifest)
            _logger.debug("created node %s for target %s", node.metadata.name, target)
        except AlreadyExists:
            node = await self._cluster.get(NODES, virtual_node(target))
        if not is_virtual(node):
            _logger.error(
                "node %s exists and is not a virtual node of mcs: no pods can run in target %s",
                node.metadata.name,
                target,
            )
            return None
        await self._renew_lease(node)
        return node

    async def _update_status(self, node: Node, *, lost: bool) -> None:
        """Patch the status if it differs."""
        at, name = meta_time(self._clock.now()), node.metadata.name
        self._version = self._version or await self._cluster.version()
        endpoint = await self._endpoint_of(name) if self._endpoint_of is not None else None
        patch = virtual_nodes.status_patch(
            node,
            self._version,
            lost=lost,
            endpoint=endpoint,
            declare=node.metadata.uid not in self._declared,
            at=at,
        )
        if patch is not None:
            await self._cluster.patch(
                NODES, name, patch, subresource="status", type=Patch.STRATEGIC
            )
            self._declared.add(node.metadata.uid)
            _logger.debug("patched the status of node %s (target lost: %s)", name, lost)

    async def _remove(self, target: str, node: Node | None) -> float | None:
        """Delete a removed target's node once no proxy is bound to it; before, it is NotReady."""
        bound = any(p.spec.node_name == virtual_node(target) for p in self._pods.proxies.values())
        if node is None and bound:
            node = await self._create(target)
        if node is None:
            return None
        now_s = self._clock.monotonic()
        delay_s = self._removed_s.setdefault(target, now_s) + STAY_S - now_s
        if bound:
            await self._update_status(node, lost=True)
            return None
        if delay_s > 0:
            return delay_s
        name = node.metadata.name
        await self._cluster.delete(NODES, name, uid=node.metadata.uid, grace_s=0)
        _logger.debug("deleted node %s: target %s was removed", name, target)
        self._removed_s.pop(target, None)
        return None

    async def _renew_leases(self) -> None:
        """Renew the leases of all virtual nodes, until cancelled. No ClusterError stops it."""
        while True:
            nodes = list(self._nodes.virtual.values())
            await asyncio.gather(*(self._try_to_renew_lease(node) for node in nodes))
            await self._clock.sleep(RENEW_S)

    async def _try_to_renew_lease(self, node: Node) -> None:
        try:
            async with asyncio.timeout(RENEW_S):
                await self._renew_lease(node)
        except (ClusterError, TimeoutError) as error:
            reason = str(error) or "no answer"
            _logger.warning("lease of node %s is not renewed: %s", node.metadata.name, reason)

    async def _renew_lease(self, node: Node) -> None:
        name, at = node.metadata.name, timestamp(self._clock.now())
        patch = virtual_nodes.lease_patch(holder=name, at=at)
        namespace = virtual_nodes.LEASE_NAMESPACE
        try:
            await self._cluster.patch(LEASES, name, patch, namespace=namespace)
        except NotFound:
            manifest = virtual_nodes.lease_manifest(node, holder=name, at=at)
            await self._cluster.create(LEASES, manifest, namespace=namespace)
