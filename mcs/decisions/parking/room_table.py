"""Finds the parked classes that may fit on the nodes that have changed, using numpy arrays.

A false positive only costs one evaluation of the class. A class that fits must never be omitted.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from typing import Any, Final, NamedTuple

import numpy as np
import numpy.typing as npt

from mcs.decisions.capacity.drained import add_pod_slot
from mcs.decisions.capacity.kernel import Matrix
from mcs.decisions.capacity.node_columns import CapacityColumns
from mcs.decisions.capacity.node_fit import MAX_REPLICAS
from mcs.decisions.capacity.shapes import EligibleNodes, PassFlags
from mcs.decisions.evaluation.evaluator import Evaluator
from mcs.decisions.parking.refusal import Refusal
from mcs.decisions.policies.candidates import Column
from mcs.projections.node_usage import Rows
from mcs.quantities import MAX_AMOUNT, Resources

_MAX_RESOURCES: Final = 64
"""The maximum number of resources that the table tracks. Requests for others are ignored."""

_MAX_CELLS: Final = 1 << 20
"""The maximum number of class-node pairs that are compared at once, which bounds the memory."""


class RoomNeed(NamedTuple):
    """The minimum free capacity that a parked class needs before a retry is worthwhile.

    Attributes:
        requests: The amounts that one pod needs on a node.
        clusters: The clusters in which room would help.
        eligible: The nodes that the pods may use, or None if that differs between clusters.
        priorities: The priorities with which the pods preempt, or () if they do not.
        together: How many of the pods must fit into one cluster for their group, or else 0.
        source: The number of the pods' source among the targets, or -1 if it is not a target.
        spares_other_sources: Whether the pods preempt other sources only in their own cluster.
    """

    requests: Resources
    clusters: PassFlags
    eligible: EligibleNodes | None = None
    priorities: tuple[int, ...] = ()
    together: int = 0
    source: int = -1
    spares_other_sources: bool = False


_Profile = tuple[EligibleNodes | None, tuple[int, ...]]


class RoomTable:
    """The capacity that each parked class needs. A class's index in the arrays is its *slot*.

    Attributes:
        is_used: Whether each slot holds a class.
        phases: The time offsets of the periodic reviews for each slot's first pod and namespace
            (see `queue.reviews`).
        together: For each slot, how many pods must fit into one cluster for their group, or else 0.
        priorities: The number of classes that preempt with each tuple of per-cluster priorities.
    """

    def __init__(self, cluster_count: int) -> None:
        self.is_used = np.zeros(0, np.bool_)
        self.phases = np.zeros((0, 2), np.int64)
        self.together = np.zeros(0, np.int64)
        self.priorities: Counter[tuple[int, ...]] = Counter()
        self._sources = np.zeros(0, np.int64)
        self._spares = np.zeros(0, np.bool_)
        self._requests: dict[str, Column] = {}
        self._clusters = np.zeros((0, cluster_count), np.bool_)
        self._free_slots: list[int] = []
        # Classes with the same eligible nodes and priorities share a profile, and are tested
        # together.
        self._profile_numbers = np.zeros(0, np.int64)
        self._profiles: list[_Profile] = []
        self._numbers_by_profile: dict[_Profile, int] = {}

    @property
    def has_many_unused_profiles(self) -> bool:
        """Whether the table should be rebuilt, because most of its node filters are unused."""
        return len(self._profiles) > 2 * len(self.is_used) + 1000

    def add(self, need: RoomNeed, phases: tuple[int, int]) -> int:
        """Store the capacity that a parked class needs, and return its index in the arrays."""
        if not self._free_slots:
            self._grow()
        slot, profile = self._free_slots.pop(), (need.eligible, need.priorities)
        if profile not in self._numbers_by_profile:
            self._numbers_by_profile[profile] = len(self._profiles)
            self._profiles.append(profile)
        self._profile_numbers[slot] = self._numbers_by_profile[profile]
        self.is_used[slot], self.phases[slot], self.together[slot] = True, phases, need.together
        self._clusters[slot], self._sources[slot] = need.clusters, need.source
        self._spares[slot] = need.spares_other_sources
        self.priorities[need.priorities] += 1
        for name in need.requests:
            if name not in self._requests and len(self._requests) < _MAX_RESOURCES:
                self._requests[name] = np.zeros_like(self.together)
        for name, amounts in self._requests.items():
            amounts[slot] = need.requests.get(name, 0)
        return slot

    def remove(self, slot: int) -> None:
        """Remove the class at index `slot`, so that the index can be reused."""
        self.is_used[slot] = False
        self._free_slots.append(slot)
        _, priorities = self._profiles[self._profile_numbers[slot]]
        self.priorities[priorities] -= 1
        if not self.priorities[priorities]:
            del self.priorities[priorities]

    def select_fitting(
        self, evaluator: Evaluator, slots: Rows, rows: Rows, *, is_local: bool = False
    ) -> Rows:
        """Return the slots of the classes whose next pod fits on any of these real nodes.

        With `is_local`, only the nodes of a class's own source count.
        """
        if is_local:
            slots = slots[np.isin(self._sources[slots], evaluator.scores.columns.place[rows])]
        counts = self.count_fitting(evaluator, slots, rows, is_exact=False, is_local=is_local)
        return slots[counts > 0]

    def select_fitting_new_nodes(self, columns: CapacityColumns, rows: Rows) -> Rows:
        """Return the slots of the classes whose next pod fits on any of these prospective nodes."""
        slots = np.flatnonzero(self.is_used)
        return slots[self._count(columns, slots, rows, columns.free[:, rows], is_exact=False) > 0]

    def count_fitting(
        self,
        evaluator: Evaluator,
        slots: Rows,
        rows: Rows,
        *,
        is_exact: bool = True,
        is_local: bool = False,
    ) -> Column:
        """Count each class's pods that fit on the given real nodes, if necessary by preemption.

        Without `is_exact`, each node counts for at most one pod, which is faster.
        """
        columns, counts = evaluator.scores.columns, np.zeros(len(slots), np.int64)
        free, is_unreserved = columns.free[:, rows], evaluator.reserved.is_unreserved[rows]
        rooms: dict[tuple[int, ...], Matrix] = {(): free}
        for each in filter(None, self.priorities):
            freed = evaluator.running.get_preemptible(each).amounts[:, rows] * is_unreserved
            # If the sum overflows, fall back to the capacity that is free without preemption.
            rooms[each] = np.maximum(free + freed, free)
        # Most classes request more than any of these nodes has free. Rule those classes out first,
        # which avoids evaluating their node filters.
        largest = np.max([room.max(1, initial=0) for room in rooms.values()], 0)
        is_possible = np.ones(len(slots), np.bool_)
        for index, amounts in self._list_requests(columns):
            is_possible &= amounts[slots] <= largest[index]
        if not is_possible.any():
            return counts
        numbers = np.where(is_possible, self._profile_numbers[slots], -1)
        clusters = list(set(columns.place[rows].tolist()))
        without_victims = {
            each: self._find_without_victims(evaluator, each, slots, rows) for each in rooms
        }
        for number in set(numbers.tolist()) - {-1}:
            eligible, priorities = self._profiles[number]
            usable = np.ones(len(rows), np.bool_)
            if eligible is not None:
                eligible.update(clusters)
                usable = eligible.rows[rows]
            if not usable.any():
                continue
            matches = numbers == number
            spares = matches & without_victims[priorities]
            for at, room in (matches & ~spares, rooms[priorities]), (spares, free):
                if at.any():
                    counts[at] = self._count(
                        columns,
                        slots[at],
                        rows[usable],
                        room[:, usable],
                        is_exact=is_exact,
                        is_local=is_local,
                    )
        return counts

    def _find_without_victims(
        self, evaluator: Evaluator, priorities: tuple[int, ...], slots: Rows, rows: Rows
    ) -> PassFlags:
        """Return for each class whether fair sharing forbids all preemption on these nodes."""
        spares: PassFlags = self._spares[slots]
        if not (priorities and spares.any()):
            return np.zeros_like(spares)
        columns, usage = evaluator.scores.columns, evaluator.running.get_preemptible(priorities)
        rows = rows[usage.amounts[0, rows] > 0]
        if not usage.sources[rows].all():
            return np.zeros_like(spares)
        # The last entry stands for all sources that are not targets.
        has_victims = np.zeros(len(columns.clusters) + 1, np.bool_)
        has_victims[columns.place[rows]] = True
        has_victims[[columns.numbers.get(each, -1) for each in usage.list_sole_sources(rows)]] = (
            True
        )
        return np.asarray(spares & ~has_victims[self._sources[slots]])

    def _count(
        self,
        columns: CapacityColumns,
        slots: Rows,
        rows: Rows,
        room: Matrix,
        *,
        is_exact: bool,
        is_local: bool = False,
    ) -> Column:
        room = np.maximum(room, 0)
        requests = [
            (index, amounts[slots, None]) for index, amounts in self._list_requests(columns)
        ]
        # In a full cluster, few nodes have room for even the smallest requests.
        has_room = np.ones(len(rows), np.bool_)
        for index, amounts in requests:
            has_room &= room[index] >= amounts.min(initial=MAX_AMOUNT)
        places, room = columns.place[rows[has_room]], room[:, has_room]
        totals, step = np.zeros(len(slots), np.int64), 1 + _MAX_CELLS // max(1, len(slots))
        for begin in range(0, len(places), step):
            part = slice(begin, begin + step)
            allowed = self._clusters[slots][:, places[part]]
            if is_local:
                allowed &= self._sources[slots, None] == places[part]
            counts = allowed * MAX_REPLICAS if is_exact else allowed
            for index, amounts in requests:
                if is_exact:
                    each = room[index, part] // np.maximum(amounts, 1)
                    np.minimum(counts, each, out=counts, where=amounts > 0)
                else:
                    counts &= amounts <= room[index, part]
            totals += counts.sum(1)
        return totals

    def _list_requests(self, columns: CapacityColumns) -> Iterator[tuple[int, Column]]:
        return zip(
            columns.get_resource_indexes(self._requests), self._requests.values(), strict=True
        )

    def _grow(self) -> None:
        count = len(self.is_used)
        more = max(count, 16)

        def extend(array: npt.NDArray[Any]) -> npt.NDArray[Any]:
            return np.concatenate((array, np.zeros((more, *array.shape[1:]), array.dtype)))

        self._free_slots += reversed(range(count, count + more))
        self.is_used, self._clusters = extend(self.is_used), extend(self._clusters)
        self.phases, self.together = extend(self.phases), extend(self.together)
        self._profile_numbers, self._sources = extend(self._profile_numbers), extend(self._sources)
        self._spares = extend(self._spares)
        self._requests = {name: extend(amounts) for name, amounts in self._requests.items()}


def compute_room_need(evaluator: Evaluator, refusal: Refusal) -> RoomNeed:
    """Return the minimum capacity that must be free before a refused class can fit."""
    pods, group = refusal.variant, refusal.group
    together = group.unplaced.count(refusal.pods) if group is not None else 0
    if refusal.is_silent or (refusal.is_for_whole_group and not together):
        return RoomNeed({}, np.zeros(len(evaluator.clusters), np.bool_))
    if together and evaluator.state.backlog.queue.groups[refusal.proxy.group_key].may_span_clusters:
        together = 0
    first, *others = (variant for variant, _ in evaluator.list_variants(pods))
    requests = add_pod_slot(first.requests)
    for other in others:
        required = add_pod_slot(other.requests)
        requests = {name: min(amount, required.get(name, 0)) for name, amount in requests.items()}
    return RoomNeed(
        requests,
        evaluator.filter_clusters(pods).flags,
        None if others else evaluator.get_shape(first).eligible,
        evaluator.running.list_preempting_priorities(pods.key),
        together,
        evaluator.scores.columns.numbers.get(pods.key.source, -1),
        refusal.spares_other_sources,
    )
