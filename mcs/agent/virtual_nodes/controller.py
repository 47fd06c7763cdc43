"""The controller that maintains one virtual node in the source for each target.

A node is created at the target's first heartbeat. It is deleted only after an operator has removed
the target and no proxy is bound to it. If a proxy is bound to it later still, the node is recreated
until that proxy is gone. Otherwise the pod garbage collector would delete the proxy after 40
seconds (kube-controller-manager, pkg/controller/podgc).

A node is NotReady only while the log shows its target as lost or removed. The node for this cluster
itself is never marked as lost. An agent that cannot reach NATS keeps the last known state, so an
outage of NATS evicts no pod. For a lost target whose pods still serve clients, see `lost_targets`.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
from collections.abc import Awaitable, Callable
from typing import Final

from mcs.agent.context import AgentContext
from mcs.agent.virtual_nodes.kubelet import VirtualKubelet
from mcs.agent.virtual_nodes.lost_targets import LostTargetEvictor
from mcs.errors import AlreadyExists, ClusterError, Conflict, Forbidden, Invalid, NotFound
from mcs.kubernetes.json_data import Json
from mcs.kubernetes.kinds import LEASES, NODES, Node
from mcs.kubernetes.nodes import virtual_nodes
from mcs.kubernetes.nodes.virtual_nodes import KubeletAddress
from mcs.kubernetes.ownership import PodRole, is_virtual_node
from mcs.kubernetes.platforms import Platform
from mcs.log.target_heartbeats import TargetHeartbeats
from mcs.names import format_virtual_node_name
from mcs.ports import Patch
from mcs.quantities import Resources
from mcs.runtime.informers.pods import PodEvent
from mcs.runtime.platforms import read_platform
from mcs.runtime.timestamps import format_metav1_micro_time, format_metav1_time
from mcs.runtime.workqueue import WorkQueue

RENEW_S: Final = virtual_nodes.LEASE_RENEWAL_S
WORKERS: Final = 4
# The retry delay after a conflicting change to a node.
RETRY_S: Final = 1.0
# After a target is removed, its virtual node is deleted with this delay. The delay lets any
# in-flight request that binds a proxy to the node finish first.
DELETION_DELAY_S: Final = 3.0

_logger = logging.getLogger(__name__)


class VirtualNodeController:
    """The controller that creates, updates and deletes the virtual nodes of a source.

    Create it before the agent starts the log readers and informers, so that it misses no event.
    `endpoint_of` returns the address of a node's kubelet API, if the agent serves that API.

    Attributes:
        ready: Set once the controller has read the log and listed nodes and pods, and may write.
    """

    def __init__(
        self,
        context: AgentContext,
        targets: TargetHeartbeats,
        *,
        endpoint_of: Callable[[str], Awaitable[KubeletAddress]] | None = None,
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
        self._has_relay = context.settings.relay
        self._targets = targets
        self._endpoint_of = endpoint_of
        self._queue = WorkQueue(self._reconcile, clock, name="virtual nodes", workers=WORKERS)
        self._kubelet = VirtualKubelet(context)
        self._evictor = LostTargetEvictor(context)
        # The monotonic time at which this process first handled each target's removal.
        self._removed_s: dict[str, float] = {}
        # The uids of the virtual nodes for which this process has written
        # `status.declaredFeatures`. Some API servers discard that field, so it would always appear
        # to be missing. This set ensures that the field is written only once for each node.
        self._declared = set[str]()
        # The version of this cluster's API server, cached after the first request.
        self._version = ""
        self._platform: Platform | None = None
        self._targets.subscribe(self._queue.add)
        context.cluster_status.subscribe(self._queue.add)
        context.nodes.add_virtual_node_handler(self._on_node)
        context.pods.add_event_handler(self._on_pod)

    async def run(self) -> None:
        """Catch up with the log, then reconcile virtual nodes until cancelled.

        Raises:
            LogLost: The log was replaced or has lost messages. It is wrapped in an exception group.
        """
        async with asyncio.TaskGroup() as tasks:
            for synced in (
                self._targets.caught_up,
                self._cluster_status.caught_up,
                self._nodes.synced,
                self._pods.synced,
            ):
                await synced.wait()
            for target in self._targets.list_cluster_names():
                self._queue.add(target)
            self.ready.set()
            tasks.create_task(self._queue.run())
            tasks.create_task(self._kubelet.run())
            await self._renew_leases()

    def _on_node(self, before: Node | None, after: Node | None) -> None:
        node = after or before
        target = (node.metadata.labels or {}).get(self._keys.target_label) if node else None
        if target and node is not None and is_virtual_node(node):
            self._queue.add(target)

    def _on_pod(self, event: PodEvent) -> None:
        node = event.pod.spec.node_name or ""
        if event.role is not PodRole.PROXY:
            return
        # The readiness of its proxies decides whether the node of a lost target stays Ready.
        for target in self._cluster_status.lost if self._has_relay else ():
            if format_virtual_node_name(target) == node:
                self._queue.add(target)
        # If the proxy's node is the virtual node of a removed target, reconcile that node in two
        # cases. First, the proxy was deleted, and it might have been the last proxy on the node.
        # Second, the proxy is bound to the node, but the node has already been deleted.
        if event.after is None or (node and node not in self._nodes.virtual):
            for target in self._cluster_status.removed:
                if format_virtual_node_name(target) == node:
                    self._queue.add(target)

    async def _reconcile(self, target: str) -> float | None:
        node = self._nodes.virtual.get(format_virtual_node_name(target))
        try:
            if self._is_target(target):
                return await self._update(target, node)
            if target in self._cluster_status.removed:
                return await self._remove(target, node)
        except (Conflict, NotFound) as error:
            _logger.info(
                "conflict while updating the virtual node of %s, retrying: %s", target, error
            )
            return RETRY_S
        return None

    def _is_target(self, target: str) -> bool:
        """Return whether the cluster has sent a heartbeat as a target since its last removal."""
        removal = self._cluster_status.removed.get(target)
        since = removal.based_on if removal else 0
        return self._targets.get_heartbeat(target, since=since) is not None

    async def _update(self, target: str, node: Node | None) -> float | None:
        """Create or patch a target's node."""
        self._removed_s.pop(target, None)
        lost = target in self._cluster_status.lost and target != self._name
        if node is None:
            node = await self._create(target)
            if node is None:
                return RENEW_S
        elif patch := virtual_nodes.build_node_patch(
            node, target, self._keys, self._get_cluster_labels(target), await self._get_platform()
        ):
            node = await self._cluster.patch(NODES, node.metadata.name, patch)
            _logger.debug("patched node %s", node.metadata.name)
        name = node.metadata.name
        is_serving = lost and self._has_relay and self._evictor.has_serving_pods(name)
        await self._update_status(target, node, lost=lost, is_serving=is_serving)
        if not is_serving:
            self._evictor.forget(name)
            return None
        await self._evictor.evict_overdue_pods(name)
        return RENEW_S

    async def _get_platform(self) -> Platform:
        self._platform = self._platform or await read_platform(self._cluster)
        return self._platform

    def _get_cluster_labels(self, target: str) -> dict[str, str]:
        """Return the cluster labels for a target's virtual node, or {} if the target is remote."""
        return self._cluster_labels if target == self._name else {}

    async def _create(self, target: str) -> Node | None:
        """Create a target's node and its Lease. Return None if a real node has that name."""
        manifest = virtual_nodes.build_node_manifest(
            target, self._keys, self._get_cluster_labels(target), await self._get_platform()
        )
        try:
            node = await self._create_node(manifest)
            _logger.debug("created node %s for target %s", node.metadata.name, target)
        except AlreadyExists:
            node = await self._cluster.get(NODES, format_virtual_node_name(target))
        if not is_virtual_node(node):
            _logger.error(
                "node %s exists and is not a virtual node of mcs: no pods can run in target %s",
                node.metadata.name,
                target,
            )
            return None
        await self._renew_lease(node)
        return node

    async def _create_node(self, manifest: Json) -> Node:
        if await self._get_platform() is Platform.AKS:
            # Some AKS clusters forbid setting Azure's node labels. In that case, create the node
            # without the label that marks it as unmanaged.
            with contextlib.suppress(Forbidden, Invalid):
                marked = virtual_nodes.mark_unmanaged_by_azure(manifest)
                return await self._cluster.create(NODES, marked)
        return await self._cluster.create(NODES, manifest)

    async def _update_status(
        self, target: str, node: Node, *, lost: bool, is_serving: bool = False
    ) -> None:
        """Patch the status of a virtual node if it differs from the desired status."""
        at, name = format_metav1_time(self._clock.now()), node.metadata.name
        self._version = self._version or await self._cluster.version()
        endpoint = await self._endpoint_of(name) if self._endpoint_of is not None else None
        patch = virtual_nodes.build_node_status_patch(
            node,
            self._version,
            lost=lost,
            is_serving=is_serving,
            endpoint=endpoint,
            declare=node.metadata.uid not in self._declared,
            largest_node=self._get_resize_limit(target, node),
            platform=await self._get_platform(),
            at=at,
        )
        if patch is not None:
            await self._cluster.patch(
                NODES, name, patch, subresource="status", type=Patch.STRATEGIC
            )
            self._declared.add(node.metadata.uid)
            _logger.debug("patched the status of node %s (target lost: %s)", name, lost)

    def _get_resize_limit(self, target: str, node: Node) -> Resources:
        """Return the size of a target's largest node, or {} if its virtual node must not show it.

        Some add-ons count the CPU of every node, so an existing installation has to opt in.
        """
        choice = (node.metadata.annotations or {}).get(self._keys.allow_resize_annotation)
        is_allowed = self._has_relay if choice is None else choice == "true"
        heartbeat = self._targets.get_heartbeat(target)
        return heartbeat.largest_node if heartbeat and is_allowed and target != self._name else {}

    async def _remove(self, target: str, node: Node | None) -> float | None:
        """Delete a removed target's node, or mark it NotReady while proxies are bound to it."""
        bound = any(
            p.spec.node_name == format_virtual_node_name(target)
            for p in self._pods.proxies.values()
        )
        if node is None and bound:
            node = await self._create(target)
        if node is None:
            return None
        now_s = self._clock.monotonic()
        delay_s = self._removed_s.setdefault(target, now_s) + DELETION_DELAY_S - now_s
        if bound:
            await self._update_status(target, node, lost=True)
            return None
        if delay_s > 0:
            return delay_s
        name = node.metadata.name
        await self._cluster.delete(NODES, name, uid=node.metadata.uid, grace_s=0)
        _logger.debug("deleted node %s: target %s was removed", name, target)
        self._removed_s.pop(target, None)
        return None

    async def _renew_leases(self) -> None:
        """Renew the Leases of all virtual nodes until cancelled. Failures are only logged."""
        while True:
            nodes = list(self._nodes.virtual.values())
            await asyncio.gather(*(self._try_to_renew_lease(node) for node in nodes))
            await self._clock.sleep(RENEW_S)

    async def _try_to_renew_lease(self, node: Node) -> None:
        try:
            async with asyncio.timeout(RENEW_S):
                await self._renew_lease(node)
        except (ClusterError, TimeoutError) as error:
            reason = str(error) or "timed out"
            _logger.warning("cannot renew the Lease of node %s: %s", node.metadata.name, reason)

    async def _renew_lease(self, node: Node) -> None:
        name, at = node.metadata.name, format_metav1_micro_time(self._clock.now())
        patch = virtual_nodes.build_lease_patch(holder=name, at=at)
        namespace = virtual_nodes.LEASE_NAMESPACE
        try:
            await self._cluster.patch(LEASES, name, patch, namespace=namespace)
        except NotFound:
            manifest = virtual_nodes.build_lease_manifest(node, holder=name, at=at)
            await self._cluster.create(LEASES, manifest, namespace=namespace)
