"""Adds only the equivalence classes that could fit to the queue of a cycle.

A parked class that fits on a changed node is a *candidate*. Hundreds of candidates can compete for
the capacity that one pod has freed. They enter the queue one at a time. Once the capacity is
booked, a single array operation drops the remaining candidates.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Final

import numpy as np

from mcs.decisions.capacity.node_chooser import NodeChoice
from mcs.decisions.constraints.constraint import Hint
from mcs.decisions.evaluation.evaluator import Evaluator
from mcs.decisions.groups.gang_scheduling import GangOutcome
from mcs.decisions.parking.changes import ChangeTracker
from mcs.decisions.parking.refusal import Refusal
from mcs.decisions.queue.active_queue import ActiveQueue
from mcs.decisions.queue.order import RankHeap
from mcs.events.decisions import NodesReserved
from mcs.names import format_placement_id
from mcs.projections.equivalence import EquivalenceClass, QueueOrder
from mcs.projections.groups import GroupKey
from mcs.projections.node_usage import Rows

_CELLS_PER_EVALUATION: Final = 20_000
"""The cost of fully evaluating one class, measured in array comparisons of a class with a node."""


class Wakeups:
    """The step of a cycle that adds new classes, and parked classes that may fit, to the queue."""

    def __init__(self, evaluator: Evaluator, queue: ActiveQueue, *, defers: bool) -> None:
        self._evaluator = evaluator
        self._queue = queue
        # A cycle that records why pods wait (`defers`) needs `Refusal.source_signal`, which other
        # cycles do not compute. Using `defers` as the cache version keeps their refusals apart.
        self._tracker = evaluator.scores.get_cache(ChangeTracker, defers)
        self._tracker.catch_up(evaluator)
        self.lot = self._tracker.lot
        # The parked classes that may fit on a changed node. The heap also has former candidates.
        self._candidates: set[Refusal] = set()
        self._ranked: RankHeap[Refusal] = evaluator.queue.create_heap()
        self._current: EquivalenceClass | None = None
        self._is_local = False
        self._wasted_evaluations = 0
        self._released_rows: set[int] = set()
        hints, rows = self._tracker.compare_reservations(evaluator)
        self._tracker.rows |= rows
        self.signal(hints)

    def is_quiet(self, get_version: Callable[[], object]) -> bool:
        """Return whether the last cycle decided nothing and its inputs are still the same."""
        has_work = self.lot.awake or self._tracker.rows or self.lot.unexplained
        return not has_work and self._tracker.quiet_version == get_version()

    def mark_quiet(self, version: object) -> None:
        """Record that this cycle decided nothing, so cycles with equal inputs can skip work."""
        self._tracker.quiet_version = version

    def begin(self, *, is_local: bool = False) -> None:
        """Queue the classes that must be evaluated, and find the parked classes that may fit.

        With `is_local`, a parked class is retried only if it may fit in its own source.
        """
        self._is_local = is_local
        self._tracker.quiet_version = None
        self._tracker.wake(self.lot.fragile)
        if is_local and self._evaluator.features.stable_owners_pass:
            self._wake_groups_that_can_end_local_pass()
        for pods in self.lot.awake:
            self._queue.add(pods)
        self._find_candidates()

    def wake_unfinished_groups(self) -> None:
        """Retry a group's parked members if its other members still have a turn in this cycle.

        Placing one member can tie the group to a cluster, which changes the waiting reasons of all
        other members.
        """
        self._tracker.wake_groups_of_awake_classes(self._evaluator.state)

    def finish(self) -> None:
        """Record that every class has had the chance to use the changed nodes."""
        self._tracker.rows = self._released_rows

    def signal(self, hints: Iterable[Hint]) -> None:
        """Retry the parked classes that depend on `hints`, after a change within this cycle."""
        for hint in hints:
            for pods in self._tracker.wake(self.lot.by_hint.get(hint, ())):
                self._queue.add(pods)

    def note_placed(self, places: dict[str, NodeChoice]) -> None:
        """Record new placements, and retry the parked classes that a constraint may now allow."""
        backlog = self._evaluator.state.backlog
        for uid, choice in places.items():
            self._tracker.placed[format_placement_id(uid, backlog.proxies[uid].attempts + 1)] = (
                choice
            )
            if self.lot.refusals and (pods := backlog.queue.get_equivalence_class(uid)):
                self.signal(self._evaluator.list_booking_hints(pods))

    def follow_reservations(self) -> None:
        """Retry the parked classes that may fit because this cycle has changed a reservation."""
        hints, rows = self._tracker.compare_reservations(self._evaluator)
        self.signal(hints)
        if rows:
            self._released_rows |= rows
            self._tracker.rows |= rows
            self._evaluator.reserved.honor_reservations_ahead_of(None)
            self._find_candidates()

    def enqueue_next_candidate(self) -> None:
        """Queue the next parked class that may fit, skipping those that the cycle has passed."""
        while self._candidates and (first := self._ranked.peek()) is not None:
            refusal = first[1]
            if refusal in self._candidates and not self._queue.has_passed(refusal.sort_key):
                self._queue.add(refusal.pods)
                return
            self._candidates.discard(refusal)
            self._ranked.pop()

    def begin_turn(self, pods: EquivalenceClass) -> Refusal | None:
        """Unpark a class and return None if it may fit now, or else return its cached refusal."""
        refusal = self.lot.refusals[pods]
        self._current = pods if refusal in self._candidates else None
        self._candidates.discard(refusal)
        if pods not in self.lot.awake:
            if self._current is None:
                return refusal
            for each in self._tracker.wake((refusal,)):
                self._queue.add(each)
        self.lot.remove(refusal)
        return None

    def find_passed_outcome(self, group: GroupKey, sort_key: QueueOrder) -> GangOutcome | None:
        """Return a group's last result if a member ahead of `sort_key` is parked, or else None.

        A group is evaluated only in the turn of its first member. If the cycle has skipped that
        turn, the later members must use the stored result.
        """
        siblings = self.lot.by_group.get(group, ())
        return next((each.group for each in siblings if each.sort_key < sort_key), None)

    def park(self, refusal: Refusal) -> None:
        """Park a class that did not fit, and cancel the retries of classes that no longer fit."""
        # The group may have been evaluated before this cycle released reserved nodes, so the next
        # cycle must retry the group.
        refusal.is_fragile |= refusal.group is not None and bool(self._released_rows)
        self._tracker.park(self._evaluator, refusal)
        if self._current is refusal.pods and not refusal.is_silent:
            self._wasted_evaluations += 1
            cells = len(self._candidates) * len(self._tracker.rows)
            if 0 < cells <= self._wasted_evaluations * _CELLS_PER_EVALUATION:
                self._dismiss_candidates()

    def _wake_groups_that_can_end_local_pass(self) -> None:
        """Wake the groups that may now fit in another cluster, if their source has pods to try.

        Such a group can end the owners' pass for its source (see `OwnersPass.try_accept`). Skipping
        it would let the source's later pods start, unlike in a scheduler without parked classes.
        """
        lot, columns = self.lot, self._evaluator.scores.columns
        numbers = set(columns.place[[*self._tracker.rows]].tolist())
        changed = {columns.clusters[number] for number in numbers}
        slots = [
            lot.slots[each]
            for source in changed | {pods.key.source for pods in lot.awake}
            if changed - {source}
            for each in lot.by_source.get(source, ())
            if each.is_for_whole_group
        ]
        if slots:
            self._tracker.wake(self._select(np.array(slots, np.intp), is_local=False))

    def _find_candidates(self) -> None:
        self._candidates = set()
        if self._tracker.rows and self.lot.refusals:
            slots = np.flatnonzero(self.lot.table.is_used)
            self._set_candidates(self._select(slots, is_local=self._is_local))

    def _dismiss_candidates(self) -> None:
        """Cancel the retries of the parked classes that no longer fit on any changed node.

        The pods ahead of them may have booked or reserved the free capacity during this cycle.
        """
        self._wasted_evaluations = 0
        held, lot = self._evaluator.reserved.held.values(), self.lot
        slots = np.fromiter(map(lot.slots.__getitem__, self._candidates), np.intp)
        kept = self._select(slots, is_local=self._is_local)
        # Keep the classes that may be exempt from a reservation. A pod that ends soon may use
        # nodes that are still draining. A group member may use the nodes that are
        # reserved for its group, or for pods behind its first member.
        if events := [e.event for e in held if e.event.start_by_s or e.event.backfill_until_s]:
            kept.update(self._select_backfilling(events))
        # The owner of a cluster may use the nodes that its guests have reserved.
        if owners := {name for e in held for name in self._evaluator.reserved.get_lenders(e.event)}:
            kept.update(each for each in self._candidates if each.proxy.source in owners)
        if self._released_rows:
            kept.update(
                each
                for each in self._candidates
                if each.group_key
                and any(self._queue.has_passed(other.sort_key) for other in lot.list_siblings(each))
            )
        if self._evaluator.state.policy.fair_sharing:
            kept |= self._select_exempt(self._candidates - kept)
        self._set_candidates(kept)

    def _select_exempt(self, refusals: set[Refusal]) -> set[Refusal]:
        """Return the parked classes that may fit on nodes whose reservation they need not honor.

        In the fair order, a later pod can be exempt from a reservation that blocks an earlier pod.
        """
        reserved, order = self._evaluator.reserved, self._evaluator.queue
        ranks = [
            reserved.held[each.uid].rank for each in reserved.honored if each.uid in reserved.held
        ]
        if not (ranks and refusals):
            return set()
        reserved.honor_reservations_ahead_of(None)
        slots = np.fromiter(map(self.lot.slots.__getitem__, refusals), np.intp)
        fitting = self._select(slots, is_local=self._is_local)
        return {
            sibling
            for each in fitting
            if not all(order.is_behind_reservation(each.sort_key, rank) for rank in ranks)
            for sibling in self.lot.list_siblings(each)
        }

    def _select_backfilling(self, events: list[NodesReserved]) -> list[Refusal]:
        """Return the candidates that could be exempt from a reservation on a changed node."""
        find_row, rows = self._evaluator.scores.columns.find_row, self._tracker.rows
        if not any(find_row(n.cluster, n.name) in rows for event in events for n in event.nodes):
            return []
        return [c for c in self._candidates if c.pods.key.deadline_s or c.pods.key.expected_s]

    def _set_candidates(self, refusals: set[Refusal]) -> None:
        self._candidates, self._ranked = refusals, self._evaluator.queue.create_heap()
        for each in refusals:
            self._ranked.push(each.sort_key, each)

    def _select(self, slots: Rows, *, is_local: bool) -> set[Refusal]:
        """Return the parked classes that may fit on a changed node, with their whole groups."""
        lot, rows = self.lot, np.fromiter(self._tracker.rows, np.intp)
        slots = lot.table.select_fitting(self._evaluator, slots, rows, is_local=is_local)
        is_gang = lot.table.together[slots] > 0
        selected = set(lot.list_in_slots(slots[~is_gang]))
        groups = {each.group_key for each in selected}
        groups |= self._select_gangs(
            {each.group_key for each in lot.list_in_slots(slots[is_gang])}, rows
        )
        return selected.union(*(lot.by_group[key] for key in groups if key is not None))

    def _select_gangs(self, keys: set[GroupKey | None], rows: Rows) -> set[GroupKey | None]:
        """Return the gangs that might now fit completely in a cluster where a node has changed."""
        lot, columns = self.lot, self._evaluator.scores.columns
        clusters = set(columns.place[rows].tolist())
        growing = self._evaluator.state.inventory.prospects.nodes
        # Testing a cluster takes about as long as evaluating a gang, so the test only pays off with
        # more gangs than clusters. The test also cannot rule out a cluster that can scale up.
        if len(keys) <= len(clusters) or any(growing.get(columns.clusters[n]) for n in clusters):
            return keys
        slots = np.array([lot.slots[each] for key in keys if key for each in lot.by_group[key]])
        possible: set[GroupKey | None] = set()
        for number in clusters:
            nodes = np.arange(columns.rows[number].start, columns.rows[number].stop)
            counts = lot.table.count_fitting(self._evaluator, slots, nodes)
            too_large = lot.list_in_slots(slots[counts < lot.table.together[slots]])
            possible |= keys - {each.group_key for each in too_large}
        return possible
