"""The preemption search before schema 12, which covered only some clusters and pods in a cycle."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection
from functools import cached_property
from heapq import heappop, heappush, heapreplace
from typing import Final

from mcs.decisions.capacity.node_fit import find_node_exclusion
from mcs.decisions.capacity.priorities import NO_PREEMPTION
from mcs.decisions.capacity.shapes import PassFlags
from mcs.decisions.evaluation.evaluator import Evaluator
from mcs.decisions.evaluation.preemption import PreemptionOption, PreemptionPlanner
from mcs.projections.equivalence import EquivalenceClass

MAX_PODS: Final = 20_000
"""The maximum number of running pods that a cycle examines, unless a single cluster has more.

The next cycle starts with another cluster.
"""

MAX_NODES: Final = 10_000
"""Once a cycle has examined this many nodes, it seeks no victims for further classes of pods."""

# The multiples of this constant (2**32 divided by the golden ratio) spread evenly over 32 bits.
_GOLDEN: Final = 0x9E3779B1


class CappedPreemptionPlanner(PreemptionPlanner):
    """A search that selects the victims on every node, until it reaches a limit."""

    def __init__(self, evaluator: Evaluator) -> None:
        super().__init__(evaluator)
        self._examined_nodes = 0
        # For each cluster, the nodes whose victims must be selected again after a booking.
        self._booked_nodes: dict[str, list[str]] = defaultdict(list)
        self._heaps: dict[tuple[EquivalenceClass, str], tuple[list[PreemptionOption], int]] = {}

    @property
    def is_search_limit_reached(self) -> bool:
        """Whether the limit of examined nodes is reached, so that no further search may start."""
        return self._examined_nodes > MAX_NODES

    def may_preempt(self, pods: EquivalenceClass) -> bool:
        """Return whether these pods can preempt others and this cycle seeks victims for them."""
        may_search = self._can_preempt(pods) and not self.is_search_limit_reached
        return may_search and pods not in self._skipped_classes

    def count_replicas(self, shape: EquivalenceClass, cluster: str) -> int:
        """Return the number of such pods that fit if all lower-priority pods are preempted."""
        if cluster not in self._list_clusters(shape):
            return 0
        self._count_examined(shape, cluster)
        return super().count_replicas(shape, cluster)

    def cancel_booking(self, shape: EquivalenceClass, cluster: str, node: str) -> None:
        """Cancel the booking for one pod on a node, and the preemptions planned for it."""
        super().cancel_booking(shape, cluster, node)
        self._booked_nodes[cluster].append(node)

    def _accept(self, option: PreemptionOption) -> None:
        super()._accept(option)
        self._booked_nodes[option.choice.target].append(option.choice.node)

    def _find_option(self, pods: EquivalenceClass, clusters: PassFlags) -> PreemptionOption | None:
        names = (
            name for name in self._list_clusters(pods) if clusters[self._columns.numbers[name]]
        )
        options = (self._find_option_in_cluster(pods, name) for name in names)
        return min(filter(None, options), default=None)

    def _find_option_in_cluster(
        self, pods: EquivalenceClass, cluster: str
    ) -> PreemptionOption | None:
        """Return the best node and victims in a cluster. Only the first call examines all nodes."""
        booked, variant = self._booked_nodes[cluster], self._evaluator.adapt(pods, cluster)
        if (pods, cluster) in self._heaps:
            heap, seen = self._heaps[pods, cluster]
            options = [
                self._examine(variant, cluster, node) for node in dict.fromkeys(booked[seen:])
            ]
            self._examined_nodes += len(options)
        else:
            self._count_examined(pods, cluster)
            rows = self._select_feasible(variant, self._evaluator.filter.to_flags((cluster,)))
            heap, options = [], [self._get_option_on_node(variant, row) for row in rows.tolist()]
        for option in filter(None, options):
            heappush(heap, option)
        self._heaps[pods, cluster] = heap, len(booked)
        while heap:
            current = self._examine(variant, *heap[0].choice)
            if current == heap[0]:
                return current
            if current is None:
                heappop(heap)
            else:
                heapreplace(heap, current)
        return None

    def _examine(self, pods: EquivalenceClass, cluster: str, node: str) -> PreemptionOption | None:
        row, state = (
            self._columns.find_row(cluster, node),
            self._state.inventory.nodes[cluster][node],
        )
        is_reserved = row is not None and not self._evaluator.reserved.is_unreserved[row]
        if row is None or is_reserved or find_node_exclusion(pods.constraints, state):
            return None
        return self._get_option_on_node(pods, row)

    def _count_examined(self, pods: EquivalenceClass, cluster: str) -> None:
        if self._get_usage(pods).has_victims[self._columns.numbers[cluster]]:
            self._examined_nodes += len(self._state.inventory.nodes.get(cluster, {}))

    def _can_preempt(self, pods: EquivalenceClass) -> bool:
        return bool(self._list_clusters(pods))

    def _list_clusters(self, pods: EquivalenceClass) -> list[str]:
        """Return the examined clusters in which these pods may preempt others."""
        priorities = self._evaluator.running.list_preempting_priorities(pods.key)
        names = self._examined_clusters if priorities else ()
        return [name for name in names if priorities[self._columns.numbers[name]] != NO_PREEMPTION]

    @cached_property
    def _skipped_classes(self) -> Collection[EquivalenceClass]:
        """The equivalence classes of deferred pods that get no preemption search in this cycle.

        Classes are skipped only if there are more than one cycle can examine. About every second
        cycle then starts at the head of the queue, and the others start at evenly spread positions.
        """
        backlog = self._state.backlog
        nodes = sum(
            len(self._state.inventory.nodes.get(name, ())) for name in self._examined_clusters
        )
        if len(backlog.queue.classes) * nodes <= MAX_NODES:
            return ()
        firsts = sorted((pods.orders[0], pods) for pods in backlog.queue.classes.values())
        deferred = [
            pods
            for (*_, uid), pods in firsts
            if backlog.proxies[uid].deferred is not None and self._can_preempt(pods)
        ]
        count = len(deferred)
        if (count - 1) * nodes <= MAX_NODES:
            return ()
        begin = (self._state.cycle * _GOLDEN % 2**32 * 2 * count >> 32) - count
        return frozenset(deferred[: max(0, begin)])

    @cached_property
    def _examined_clusters(self) -> Collection[str]:
        """The clusters in which this cycle searches for pods to preempt."""
        living, pods = self._state.ledger.living, self._state.inventory.pods.rows
        names = self._evaluator.clusters
        begin, seen = self._state.cycle % max(1, len(names)), 0
        turn: list[str] = []
        for name in names[begin:] + names[:begin]:
            seen += len(living.get(name, ())) + len(pods.get(name, ()))
            if turn and seen > MAX_PODS:
                break
            turn.append(name)
        return turn
