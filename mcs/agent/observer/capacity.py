"""Channel ``capacity``: real nodes, node pools, and what pods of others use of nodes.

The informers store exactly what was published, so changes are found by comparing before and after.
During a resync every node and pod is published once, pods in columns.
A new node is published when the pods that waited for it are bound (``new_nodes``).
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping

import msgspec

from mcs.agent.observer.new_nodes import NewNodes
from mcs.agent.observer.pod_columns import PodColumns
from mcs.agent.observer.publisher import Publisher
from mcs.agent.observer.usage import NodeUsage
from mcs.decisions.reason_text import pool_text
from mcs.events import subjects
from mcs.events.constraints import Taint
from mcs.events.observations import (
    NodeGone,
    NodeObserved,
    NodePoolGone,
    NodePoolObserved,
    Observation,
    PodGone,
    PodObserved,
)
from mcs.kubernetes.nodes.node_pools import limited_growth
from mcs.ports import Clock
from mcs.quantities import Resources


class CapacityReporter:
    """Publishes what the cluster has, what others use of it, and how it can grow.
    ``pools``: those that can grow, as the operator stated them. ``labels``: the cluster's, which
    each of its nodes gets in the log.
    """

    def __init__(
        self,
        publisher: Publisher,
        usage: NodeUsage,
        clock: Clock,
        pools: Iterable[NodePoolObserved] = (),
        labels: Mapping[str, str] = {},
    ) -> None:
        self.new_nodes = NewNodes(clock, usage, self._publish)
        self._stated = {pool.name: pool for pool in pools}
        self._growing = dict(self._stated)
        self._publisher = publisher
        self._labels = labels
        self._usage = usage
        self._pools: Counter[str] = Counter()  # nodes by pool
        self._published_pools: dict[str, NodePoolObserved] = {}
        self._columns: PodColumns | None = None  # pods of a resync, not yet published
        self._resynced: set[str] | None = set()  # published in this resync; None: there is none

    def begin(self) -> None:
        """A resync begins: publish everything again."""
        self._resynced = set()
        self._columns = PodColumns()
        self._published_pools.clear()

    def complete(self) -> None:
        """All nodes and pods were listed. Pools are counted only now."""
        self._resynced = None
        self._flush_columns()
        self._columns = None
        for pool in sorted({*self._pools, *self._growing}):
            self._publish_pool(pool)

    def pool_text(self, name: str) -> str:
        """A pool and its size, for people."""
        return pool_text(self._published_pools.get(name, NodePoolObserved(name=name, nodes=0)))

    def growth(self) -> Resources:
        """What the pools may still add, where that has a limit."""
        there = ((pool, self._pools[name]) for name, pool in self._growing.items())
        return limited_growth(msgspec.structs.replace(pool, nodes=nodes) for pool, nodes in there)

    def list_pool_taints(self) -> list[Taint]:
        """Return the taints that the new nodes of the growing pools will have."""
        return [taint for pool in self._growing.values() for taint in pool.taints]

    def set_growing(self, pools: Iterable[NodePoolObserved]) -> None:
        """Take the pools that can grow, in addition to those that the operator stated."""
        before, self._growing = self._growing, {pool.name: pool for pool in pools} | self._stated
        if self._resynced is None:
            for name in sorted({*before, *self._growing}):
                self._publish_pool(name)

    def on_node(self, before: NodeObserved | None, after: NodeObserved | None) -> None:
        """Handle an event of a real node."""
        node = after or before
        assert node is not None, "an event is about a node"
        if after is None:
            self.new_nodes.forget(node.name)
            self._publish(NodeGone(name=node.name))
        elif not self.new_nodes.holds(before, after) and (
            self._is_missing(node.name) or before != after
        ):
            self._publish(after)
        if after != before:
            self._count(before, after)

    def on_usage(self, before: PodObserved | None, after: PodObserved | None) -> None:
        """Handle a change of what a pod of others uses, or needs while it has no node."""
        pod = after or before
        assert pod is not None, "an event is about a pod"
        waits = after is not None and not after.node
        self._on_use(before if before and before.node else None, None if waits else after)
        self.new_nodes.set_waiting(pod.uid, pod.requests if waits else None)

    def _on_use(self, before: PodObserved | None, after: PodObserved | None) -> None:
        if before != after:
            if before is not None:
                self._usage.free(before.node, before.requests)
            if after is not None:
                self._usage.take(after.node, after.requests)
        if after is None:
            if before is not None:
                self._publish(PodGone(uid=before.uid))
        elif self._is_missing(after.uid) or before != after:
            self._publish_usage(after)

    def _is_missing(self, key: str) -> bool:
        """Whether the current resync lacks this node or pod; from now on it does not."""
        if self._resynced is None or key in self._resynced:
            return False
        self._resynced.add(key)
        return True

    def _publish_usage(self, used: PodObserved) -> None:
        if self._columns is None:
            self._publish(used)
            return
        self._columns.add(used)
        if self._columns.full:
            self._flush_columns()

    def _count(self, before: NodeObserved | None, after: NodeObserved | None) -> None:
        for node, change in (before, -1), (after, 1):
            if node is not None:
                self._pools[node.pool] += change
        if self._resynced is None:
            for pool in {node.pool: None for node in (before, after) if node}:
                self._publish_pool(pool)

    def _publish_pool(self, pool: str) -> None:
        nodes, growing = self._pools[pool], self._growing.get(pool)
        if not nodes:
            del self._pools[pool]
        if not nodes and growing is None:
            if self._published_pools.pop(pool, None):
                self._publish(NodePoolGone(name=pool))
            return
        event = msgspec.structs.replace(
            growing or NodePoolObserved(name=pool, nodes=0), nodes=nodes
        )
        if self._published_pools.get(pool) != event:
            self._published_pools[pool] = event
            self._publish(event)

    def _publish(self, event: Observation) -> None:
        self._flush_columns()  # those pods were seen before
        if isinstance(event, NodeObserved | NodePoolObserved) and event.allocatable:
            labels = dict(sorted({**self._labels, **event.labels}.items()))
            event = msgspec.structs.replace(event, labels=labels)
        self._publisher.offer(subjects.CAPACITY, event)

    def _flush_columns(self) -> None:
        if self._columns:
            self._publisher.offer(subjects.CAPACITY, self._columns.take())
