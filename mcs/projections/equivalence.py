"""Equivalence classes: sets of waiting pods for which every scheduling decision is the same.

The pods of a class have the same source, namespace, pinned cluster, requests, constraints,
back-offs and dependencies. If the first pod fits nowhere, neither do the others, for the same
reasons.

A class also indexes its pods by their last recorded reasons for waiting. A hundred thousand waiting
pods therefore cost nothing while nothing changes.
"""

from __future__ import annotations

from itertools import chain
from typing import NamedTuple

from sortedcontainers import SortedList

from mcs.events.constraints import Constraints, Dependency
from mcs.events.decisions import GroupVerdict, Verdict
from mcs.quantities import Resources

VerdictsByCluster = dict[str, Verdict]
QueueOrder = tuple[int, str, str]
"""The sort key of the queue: negated priority, creation timestamp and UID."""


class WaitingReasons(NamedTuple):
    """The reasons why a pod waits: a verdict for each cluster, or one for its whole group."""

    reasons: VerdictsByCluster
    group: GroupVerdict | None = None


class EquivalenceKey(NamedTuple):
    """The properties that all pods of an equivalence class share.

    Attributes:
        source: The cluster in which the pods were created.
        namespace: The namespace of the pods.
        pin: The only cluster in which they may run, if any.
        shape: Their requests and constraints, encoded as JSON. A digest can replace the latter.
        blocked: The clusters that are backed off, each with the reason and `Backoff.known_objects`.
        group: The name of their group, if any.
        conflict: The value that keeps them off the nodes of other members (see `Group.conflict`).
        led: Whether `pin` is set because their group already runs in that cluster.
        needs: The objects that their target must have.
        missing: The objects that their source lacks.
        problem: The reason why no cluster can run them, if there is one.
        tried: The clusters that failed to run them but are not backed off, earliest failure first.
        awaits_node: Whether the autoscaler of their source is adding nodes for them.
        uses_target_identity: Whether they decline a ServiceAccount that their source lends.
        deadline_s: Their `Proxy.deadline_s`, rounded up so that similar pods share a class.
    """

    source: str
    namespace: str
    pin: str
    shape: bytes
    blocked: tuple[tuple[str, str, int], ...] = ()
    group: str = ""
    led: bool = False
    needs: tuple[Dependency, ...] = ()
    missing: tuple[Dependency, ...] = ()
    problem: str = ""
    tried: tuple[str, ...] = ()
    awaits_node: bool = False
    conflict: str = ""
    uses_target_identity: bool = False
    deadline_s: int = 0

    @property
    def key_without_group_name(self) -> EquivalenceKey:
        """A copy of this key with an empty pod group name.

        The group name does not affect whether a pod fits in a cluster.
        """
        return self._replace(group="")


def round_up_deadline(deadline_s: int) -> int:
    """Round a deadline up by less than 25%, so that similar deadlines become equal.

    The result is one of four values between each power of two and the next. Workflow engines give
    each pod a different deadline. Without rounding, each of these pods would need its own
    equivalence class, which would slow down the scheduler.
    """
    step = 1 << max(0, deadline_s.bit_length() - 3)
    return -(-deadline_s // step) * step


class _SameReasons:
    """The pods of an equivalence class that wait for the same reasons.

    `orders` holds the queue sort key of each pod, by UID.
    """

    def __init__(self, reasons: WaitingReasons) -> None:
        self.reasons = reasons
        self.orders: dict[str, QueueOrder] = {}


class EquivalenceClass:
    """The waiting pods with the same requests and constraints, in scheduling order."""

    def __init__(self, key: EquivalenceKey, requests: Resources, constraints: Constraints) -> None:
        self.key = key
        self.requests = requests
        self.constraints = constraints
        self.orders: SortedList[QueueOrder] = SortedList()
        self._by_reasons: dict[object, _SameReasons] = {}
        # The waiting pods for which the scheduler has not yet recorded why they wait. The
        # dictionary maps each pod's UID to its sort key in the queue.
        self._without_reasons: dict[str, QueueOrder] = {}

    def add(self, sort_key: QueueOrder, reasons: WaitingReasons | None) -> WaitingReasons | None:
        """Add a waiting pod, given its queue sort key and the last recorded reasons why it waits.

        Returns:
            An equal reasons object that all such pods share, to save memory.
        """
        self.orders.add(sort_key)
        uid = sort_key[2]
        if reasons is None:
            self._without_reasons[uid] = sort_key
            return None
        same = self._by_reasons.setdefault(_make_hashable(reasons), _SameReasons(reasons))
        same.orders[uid] = sort_key
        return same.reasons

    def remove(self, sort_key: QueueOrder, reasons: WaitingReasons | None) -> bool:
        """Remove a pod from the equivalence class, and return whether any pods remain.

        `reasons` must be the reasons with which the pod was added.
        """
        self.orders.remove(sort_key)
        uid = sort_key[2]
        if reasons is None:
            del self._without_reasons[uid]
        else:
            same = self._by_reasons[_make_hashable(reasons)]
            del same.orders[uid]
            if not same.orders:
                del self._by_reasons[_make_hashable(reasons)]
        return bool(self._without_reasons or self._by_reasons)

    @property
    def has_pods_without_reasons(self) -> bool:
        """Whether any pod of the class has not been deferred yet."""
        return bool(self._without_reasons)

    def list_pods_with_stale_reasons(self, reasons: WaitingReasons) -> list[str]:
        """Return the UIDs of the pods whose recorded reasons for waiting differ from `reasons`.

        The UIDs are in queue order.
        """
        wrong = [each.orders for each in self._by_reasons.values() if each.reasons != reasons]
        orders = chain.from_iterable(each.values() for each in (self._without_reasons, *wrong))
        return [uid for *_, uid in sorted(orders)]


def _make_hashable(reasons: WaitingReasons) -> object:
    return tuple(reasons.reasons.items()), reasons.group
