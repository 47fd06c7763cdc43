"""Divides a cycle's size limit equally among namespaces, without changing which pods start.

A burst of a hundred thousand pods takes many cycles to place. Once its namespace has used an equal
share of a cycle, the pods of other namespaces may overtake the burst. They may do so only while the
postponed pods are certain to fit afterwards. Otherwise, the cycle keeps to the queue order.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable
from typing import Final

from mcs.decisions.capacity.drained import add_pod_slot
from mcs.decisions.capacity.node_chooser import NodeChoice
from mcs.decisions.capacity.placed_pods import add_pod_requests
from mcs.decisions.evaluation.evaluator import Evaluator
from mcs.decisions.queue.active_queue import ActiveQueue, Turn
from mcs.projections.equivalence import EquivalenceClass
from mcs.quantities import MAX_AMOUNT

PLACING_BYTES: Final = 256 * 1024
"""The size limit in bytes for a cycle's single-pod placements, which bounds the cycle's duration.

A pod group may use the whole budget instead. Each pair of source and target needs its own frame in
a cycle, so with many pairs, halving this value would raise the cost per pod by a quarter.
"""

_MAX_POSTPONED_CLASSES: Final = 256


class NamespaceShares:
    """A tracker that divides a cycle's size limit for placements equally among namespaces.

    Attributes:
        total: The total size of the placement decisions, in bytes, at which the cycle ends.
        is_active: Whether shares still apply in this cycle.
        over_share: The source and name of each namespace that has used its share.
        postponed: The queue entries of the classes whose namespace has used its share.
    """

    def __init__(self, evaluator: Evaluator, namespace_count: int) -> None:
        self.total = PLACING_BYTES
        self.is_active = True
        self.over_share: set[tuple[str, str]] = set()
        self.postponed: list[Turn] = []
        self._evaluator = evaluator
        cycle_bytes = min(PLACING_BYTES, evaluator.state.policy.cycle_bytes)
        self._share = cycle_bytes // max(1, namespace_count)
        self._spent: dict[tuple[str, str], int] = {}
        # The summed requests of the postponed pods, and of the pods that were placed before them
        # although they are further back in the queue.
        self._demand: Counter[str] = Counter()
        # For each resource, this is the least capacity that any postponed class could use. The
        # usable capacity of a class is one pod's request multiplied by the number of pods that fit.
        self._room: dict[str, int] = {}

    def charge(self, pods: EquivalenceClass, size: int) -> None:
        """Count the bytes of a placement against the share of its namespace."""
        namespace = pods.key.source, pods.key.namespace
        spent = self._spent[namespace] = self._spent.get(namespace, 0) + size
        if spent > self._share:
            self.over_share.add(namespace)

    def is_over_share(self, pods: EquivalenceClass) -> bool:
        """Return whether the pods' namespace has exceeded its share of the cycle's size limit."""
        return self.is_active and (pods.key.source, pods.key.namespace) in self.over_share

    def try_postpone(self, turn: Turn) -> bool:
        """Postpone the remaining pods of a class if that is safe, and return True if so.

        The next pod must fit without preemption, and must have neither a group nor a rule such as
        topology spread.
        """
        pods, evaluator = turn.pods, self._evaluator
        if pods.key.group or not self._may_postpone_more():
            return False
        evaluator.reserved.honor_reservations_ahead_of(evaluator.state.backlog.proxies[turn.uid])
        # Rules such as topology spread can allow fewer nodes after each placement. A pod with such
        # a rule may fit now but not later, so it is unsafe to postpone.
        if evaluator.get_widest_stage(pods) is not pods:
            return False
        replicas = sum(evaluator.count_placeable(pods).tolist())
        if not replicas:
            return False
        self.postponed.append(turn)
        add_pod_requests(self._demand, pods.requests, len(pods.orders))
        for name, amount in add_pod_slot(pods.requests).items():
            self._room[name] = min(replicas * amount, self._room.get(name, MAX_AMOUNT))
        return True

    def try_overtake(self, places: Iterable[tuple[EquivalenceClass, NodeChoice]]) -> bool:
        """Return whether pods may be placed before the postponed pods that are ahead of them.

        They may if all postponed pods will still fit. The requests in `places` also count in later
        checks.
        """
        if not self.postponed:
            return True
        if len(self.postponed) >= _MAX_POSTPONED_CLASSES:
            return False
        for pods, choice in places:
            add_pod_requests(self._demand, self._evaluator.adapt(pods, choice.target).requests)
        return self._has_room()

    def _may_postpone_more(self) -> bool:
        return len(self.postponed) < _MAX_POSTPONED_CLASSES and self._has_room()

    def _has_room(self) -> bool:
        # This estimate is conservative. A pod that requests twice the CPU of a postponed pod
        # displaces two such pods, and the effects of all resources are added up. Rounding can
        # displace one more pod on each node, which the resource `pods` accounts for.
        percent = 0
        for name, room in self._room.items():
            percent += (100 * self._demand[name] + room - 1) // room
        return percent <= 100

    def end(self, queue: ActiveQueue) -> None:
        """Return the postponed pods to the queue, and postpone no further pods."""
        for turn in self.postponed:
            queue.requeue(turn)
        self.is_active, self.postponed = False, []
