"""The `capacity` channel: real nodes, node pools, and the requests of pods not managed by mcs.

The informers store exactly what was published, so a change is detected by comparing the old and the
new object. A resync publishes every node and pod once, with the pods in a columnar format. A new
node is published only after the pods that were waiting for it are bound (see `new_nodes`).
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping

import msgspec

from mcs.agent.observer.autoscaling_pools import AutoscalingPools
from mcs.agent.observer.new_nodes import NewNodeBuffer, PendingPod
from mcs.agent.observer.pod_columns import PodsObservedEventBuilder
from mcs.agent.observer.publisher import ObservationPublisher
from mcs.agent.observer.usage import NodeRequestTotals
from mcs.events import subjects
from mcs.events.constraints import Taint
from mcs.events.node_pools import NodePoolGone, NodePoolObserved
from mcs.events.observations import NodeGone, NodeObserved, Observation, PodGone, PodObserved
from mcs.kubernetes.nodes.karpenter_pools import KarpenterPool
from mcs.kubernetes.nodes.node_pools import sum_scale_up_capacity
from mcs.lifecycle.reason_text import format_pool
from mcs.ports import Clock
from mcs.quantities import Resources
from mcs.runtime.informers.pods import UnschedulablePod


class CapacityReporter:
    """A reporter of the cluster's nodes, node pools, and requests of pods not managed by mcs.

    Args:
        publisher: Appends the events to the log.
        usage: The total requests on each node, which this reporter updates.
        clock: The source of time.
        pools: The autoscaling node pools that the operator declared.
        labels: The cluster labels, which are added to every published node and pool.
    """

    def __init__(
        self,
        publisher: ObservationPublisher,
        usage: NodeRequestTotals,
        clock: Clock,
        pools: Iterable[NodePoolObserved] = (),
        labels: Mapping[str, str] = {},
    ) -> None:
        self.new_nodes = NewNodeBuffer(clock, usage, self._publish_node)
        self._autoscaling = AutoscalingPools(pools)
        self._publisher = publisher
        self._labels = labels
        self._usage = usage
        # The number of nodes in each pool.
        self._pool_sizes: Counter[str] = Counter()
        self._published_pools: dict[str, NodePoolObserved] = {}
        # The pods of the current resync that are not published yet.
        self._columns: PodsObservedEventBuilder | None = None
        # The nodes and pods that the current resync has published. None if no resync is running.
        self._resynced: set[str] | None = set()

    def start_resync(self) -> None:
        """Start a resync, during which every node and pod is published again."""
        self._resynced = set()
        self._columns = PodsObservedEventBuilder()
        self._published_pools.clear()

    def finish_resync(self) -> None:
        """Finish a resync by publishing the node pools, after all their nodes have been counted."""
        self._resynced = None
        self._flush_columns()
        self._columns = None
        for pool in sorted({*self._pool_sizes, *self._autoscaling.list_names()}):
            self._publish_pool(pool)

    def format_node_pool(self, name: str) -> str:
        """Format the name and size of a node pool for a message to users."""
        return format_pool(self._published_pools.get(name, NodePoolObserved(name=name, nodes=0)))

    def get_scale_up_capacity(self) -> Resources:
        """Return the resources that autoscaling can still add, counting only pools with a limit."""
        sizes = ((pool, self._pool_sizes[pool.name]) for pool in self._autoscaling.list_pools())
        return sum_scale_up_capacity(
            msgspec.structs.replace(pool, nodes=nodes) for pool, nodes in sizes
        )

    def list_known_pools(self) -> list[NodePoolObserved]:
        """Return the declared pools and Karpenter's NodePools, even if they cannot scale up."""
        return self._autoscaling.list_known_pools()

    def list_pool_taints(self) -> list[Taint]:
        """Return the taints that new nodes of the autoscaling pools will have."""
        return [taint for pool in self._autoscaling.list_pools() for taint in pool.taints]

    def set_karpenter_pools(self, pools: Iterable[KarpenterPool]) -> None:
        """Replace the Karpenter NodePools that were discovered in the cluster."""
        before = self._autoscaling.list_names()
        self._autoscaling.set_karpenter_pools(pools)
        self._publish_pools(sorted({*before, *self._autoscaling.list_names()}))

    def on_node(self, before: NodeObserved | None, after: NodeObserved | None) -> None:
        """Publish the creation, change or deletion of a real node."""
        node = after or before
        assert node is not None, "a node event has an old or a new state"
        for each, change in (before, -1), (after, 1):
            if each is not None:
                self._pool_sizes[each.pool] += change
        if after is None:
            self.new_nodes.forget(node.name)
            self._publish(NodeGone(name=node.name))
            self._publish_pools(self._autoscaling.set_node(node.name, None))
        elif not self.new_nodes.hold_for_pending_pods(before, after) and (
            self._add_to_resync(node.name) or before != after
        ):
            self._publish_node(after)
        if after != before:
            self._publish_pools({each.pool: None for each in (before, after) if each})

    def on_unmanaged_pod(self, before: PodObserved | None, after: PodObserved | None) -> None:
        """Handle a change in the node or resource requests of a pod that mcs does not manage."""
        pod = after or before
        assert pod is not None, "a pod event has an old or a new state"
        pending = None
        if isinstance(after, UnschedulablePod):
            pending = PendingPod(after.requests, after.constraints)
        self._on_bound_pod(before if before and before.node else None, None if pending else after)
        # The report of a new node is delayed while a Pending pod is waiting for that node. This
        # call can end the delay and publish the node. It must come after the pod's binding is
        # published, or the scheduler would see the node as empty.
        self.new_nodes.set_pending_pod(pod.uid, pending)

    def _on_bound_pod(self, before: PodObserved | None, after: PodObserved | None) -> None:
        if before != after:
            if before is not None:
                self._usage.remove_pod(before.node, before.requests)
            if after is not None:
                self._usage.add_pod(after.node, after.requests)
        if after is None:
            if before is not None:
                self._publish(PodGone(uid=before.uid))
        elif self._add_to_resync(after.uid) or before != after:
            self._publish_usage(after)

    def _add_to_resync(self, key: str) -> bool:
        """Mark a node or pod as published in the current resync. Return True the first time."""
        if self._resynced is None or key in self._resynced:
            return False
        self._resynced.add(key)
        return True

    def _publish_usage(self, used: PodObserved) -> None:
        if self._columns is None:
            self._publish(used)
            return
        self._columns.add(used)
        if self._columns.is_full:
            self._flush_columns()

    def _publish_node(self, node: NodeObserved) -> None:
        """Publish a node, and the pools that have less room to scale up because of the node."""
        self._publish(node)
        self._publish_pools(self._autoscaling.set_node(node.name, node))

    def _publish_pools(self, names: Iterable[str]) -> None:
        """Publish the pools that have changed, unless the end of a resync will publish them."""
        if self._resynced is None:
            for name in names:
                self._publish_pool(name)

    def _publish_pool(self, pool: str) -> None:
        nodes, autoscaling = self._pool_sizes[pool], self._autoscaling.build_pool(pool)
        if not nodes:
            del self._pool_sizes[pool]
        if not nodes and autoscaling is None:
            if self._published_pools.pop(pool, None):
                self._publish(NodePoolGone(name=pool))
            return
        event = msgspec.structs.replace(
            autoscaling or NodePoolObserved(name=pool, nodes=0), nodes=nodes
        )
        if self._published_pools.get(pool) != event:
            self._published_pools[pool] = event
            self._publish(event)

    def _publish(self, event: Observation) -> None:
        # The buffered pods were observed before this event, so they must be published first.
        self._flush_columns()
        if isinstance(event, NodeObserved | NodePoolObserved) and event.allocatable:
            labels = dict(sorted({**self._labels, **event.labels}.items()))
            event = msgspec.structs.replace(event, labels=labels)
        self._publisher.offer(subjects.CAPACITY, event)

    def _flush_columns(self) -> None:
        if self._columns:
            self._publisher.offer(subjects.CAPACITY, self._columns.take_event())
