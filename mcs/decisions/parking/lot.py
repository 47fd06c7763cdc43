"""Stores the parked classes, indexed by the pods, groups and hints on which they depend."""

from __future__ import annotations

from collections.abc import Collection, Iterable
from typing import TypeVar

import numpy as np

from mcs.decisions.constraints.constraint import Hint
from mcs.decisions.evaluation.evaluator import Evaluator
from mcs.decisions.parking.refusal import Refusal
from mcs.decisions.parking.room_table import RoomTable, compute_room_need
from mcs.decisions.queue.reviews import ReviewWindow, get_review_phase
from mcs.projections.equivalence import EquivalenceClass
from mcs.projections.groups import GroupKey
from mcs.projections.node_usage import Rows

_K = TypeVar("_K")


class RefusalIndex(dict[_K, set[Refusal]]):
    """An index from a key, such as a pod UID, to a set of refusals. Empty sets are dropped."""

    def add(self, keys: Iterable[_K], refusal: Refusal) -> None:
        """Index a refusal under several distinct keys."""
        for key in keys:
            self.setdefault(key, set()).add(refusal)

    def remove(self, keys: Iterable[_K], refusal: Refusal) -> None:
        """Remove a refusal from the index under each of `keys`."""
        for key in keys:
            self[key].remove(refusal)
            if not self[key]:
                del self[key]


class ParkingLot:
    """The last failed placement attempt of each equivalence class, and the classes to retry.

    Every waiting class is in `refusals`, in `awake`, or in both.

    Attributes:
        refusals: The refusals by class.
        awake: The classes that must be evaluated in their next turn.
        slots: The index of each refusal in the arrays of `table`.
        by_slot: The refusal in each slot.
        by_uid: The refusals to discard when a pod changes, by the UID of the refused pod and of
            each member or parent of its group.
        hint_values: The value that each hint had when it was last read, by the hint's scope.
        fragile: The refusals to retry after any change (see `Refusal.is_fragile`).
        paused: The refusals of the pods whose reservation has stalled.
        unexplained: The refusals whose reasons may have to be recorded before their next review.
    """

    def __init__(self, cluster_count: int) -> None:
        self.refusals: dict[EquivalenceClass, Refusal] = {}
        self.awake: set[EquivalenceClass] = set()
        self.table = RoomTable(cluster_count)
        self.slots: dict[Refusal, int] = {}
        self.by_slot: dict[int, Refusal] = {}
        self.by_uid: RefusalIndex[str] = RefusalIndex()
        self.by_group: RefusalIndex[GroupKey] = RefusalIndex()
        self.by_source: RefusalIndex[str] = RefusalIndex()
        self.by_hint: RefusalIndex[Hint] = RefusalIndex()
        self.hint_values: dict[str, dict[Hint, object]] = {}
        self.fragile: set[Refusal] = set()
        self.paused: set[Refusal] = set()
        self.unexplained: set[Refusal] = set()
        self._uids: dict[Refusal, set[str]] = {}

    def add(self, evaluator: Evaluator, refusal: Refusal) -> None:
        """Park the class of `refusal`. The lot must not already hold a refusal for that class."""
        proxy = refusal.proxy
        self.refusals[refusal.pods] = refusal
        self.awake.discard(refusal.pods)
        phases = get_review_phase(proxy.uid), get_review_phase(proxy.namespace)
        slot = self.table.add(compute_room_need(evaluator, refusal), phases)
        self.slots[refusal], self.by_slot[slot] = slot, refusal
        uids = self._uids[refusal] = {proxy.uid}
        if refusal.group is not None:
            declared = evaluator.state.backlog.queue.groups[proxy.group_key].declared
            uids.update(declared, (each.parent for each in declared.values() if each.parent))
            self.by_group.add((proxy.group_key,), refusal)
        self.by_uid.add(uids, refusal)
        self.by_source.add((proxy.source,), refusal)
        self.unexplained.add(refusal)
        self.by_hint.add(refusal.hints, refusal)
        for hint in refusal.hints:
            self.hint_values.setdefault(hint.scope, {})[hint] = evaluator.read_hint(hint)
        if refusal.is_fragile:
            self.fragile.add(refusal)
        if proxy.paused_until_s:
            self.paused.add(refusal)

    def remove(self, refusal: Refusal) -> None:
        """Remove a refusal, so that the scheduler tries to place its class again."""
        del self.refusals[refusal.pods]
        self.awake.add(refusal.pods)
        slot = self.slots.pop(refusal)
        del self.by_slot[slot]
        self.table.remove(slot)
        self.by_uid.remove(self._uids.pop(refusal), refusal)
        self.by_source.remove((refusal.proxy.source,), refusal)
        self.by_hint.remove(refusal.hints, refusal)
        for hint in (each for each in refusal.hints if each not in self.by_hint):
            del self.hint_values[hint.scope][hint]
            if not self.hint_values[hint.scope]:
                del self.hint_values[hint.scope]
        if refusal.group_key is not None:
            self.by_group.remove((refusal.group_key,), refusal)
        for each in (self.fragile, self.paused, self.unexplained):
            each.discard(refusal)

    def forget_blocking_holder(self, clusters: Iterable[str], holder: str) -> None:
        """Clear the cached result that the reservation of `holder` blocks a parked pod.

        This affects only the pods whose source is in `clusters`. An empty `holder` selects the pods
        that no reservation has blocked so far.
        """
        for cluster in set(clusters):
            for refusal in self.by_source.get(cluster, ()):
                if refusal.blocking_holder == holder:
                    refusal.blocking_holder = None
                    self.unexplained.add(refusal)

    def list_siblings(self, refusal: Refusal) -> Collection[Refusal]:
        """Return the refusals of all classes in the same group, including this refusal."""
        return (refusal,) if refusal.group_key is None else self.by_group[refusal.group_key]

    def list_in_slots(self, slots: Rows) -> list[Refusal]:
        """Return the refusals of the parked classes at the given indexes of the `RoomTable`."""
        return list(map(self.by_slot.__getitem__, slots.tolist()))

    def list_due(self, window: ReviewWindow, *, by_namespace: bool = False) -> list[Refusal]:
        """Return the refusals whose periodic review is due (see `queue.reviews`).

        By default, this is the review of the reasons for waiting. With `by_namespace`, it is the
        review of the namespace's reservation.
        """
        if not self.refusals or window.is_empty:
            return []
        is_due = window.select(self.table.phases[:, int(by_namespace)])
        return self.list_in_slots(np.flatnonzero(is_due & self.table.is_used))
