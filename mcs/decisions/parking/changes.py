"""Detects changes since the last cycle, and marks the affected parked classes for a retry."""

from __future__ import annotations

from collections.abc import Iterable
from typing import NamedTuple

import numpy as np

from mcs.decisions.capacity.node_chooser import NodeChoice
from mcs.decisions.capacity.node_columns import CapacityColumns
from mcs.decisions.capacity.shapes import PassFlags
from mcs.decisions.constraints.constraint import Hint
from mcs.decisions.constraints.hints import CLUSTER_STATUS
from mcs.decisions.constraints.registry import CONSTRAINTS
from mcs.decisions.constraints.source_limits import watch_limit
from mcs.decisions.evaluation.evaluator import Evaluator
from mcs.decisions.evaluation.reserved import get_backfill_end_s
from mcs.decisions.parking.lot import ParkingLot
from mcs.decisions.parking.refusal import Refusal
from mcs.decisions.queue.order import Rank
from mcs.events.decisions import ReservedNode
from mcs.projections.changes import ChangeLog
from mcs.projections.equivalence import EquivalenceClass
from mcs.projections.nodes import NodeState
from mcs.projections.scheduling_queue import SchedulingQueue
from mcs.projections.state import State
from mcs.quantities import Resources


class _SeenReservation(NamedTuple):
    """The properties of a reservation that affect other pods."""

    source: str
    rank: Rank
    start_by_s: int
    backfill_until_s: int
    longest_estimate_s: int
    nodes: tuple[ReservedNode, ...]
    node_states: list[NodeState | None]


class ChangeTracker:
    """A cache of the parked classes that tracks changes to the state between cycles.

    Attributes:
        rows: The real nodes that have changed since a cycle last reached the end of the queue.
        placed: The node of each placement that the last cycle has decided, by placement ID.
        quiet_version: The version of the inputs of the last cycle, if that cycle decided nothing.
            Later cycles with the same version can skip the queue (see `Wakeups.is_quiet`).
    """

    def __init__(self) -> None:
        self.lot = ParkingLot(0)
        self.rows: set[int] = set()
        self.placed: dict[str, NodeChoice] = {}
        self.quiet_version: object = None
        self._settings: object = None
        self._seen_deferrals = self._seen_pods = self._seen_rows = self._seen_new_rows = -1
        self._seen_scopes: list[int] = []
        self._overcommitments: dict[int, list[Resources]] = {}
        self._unrecorded: dict[int, list[Resources]] = {}
        self._has_victims: dict[tuple[int, ...], PassFlags] = {}
        self._reservations: dict[str, _SeenReservation] = {}

    def catch_up(self, evaluator: Evaluator) -> None:
        """Mark the parked classes that state changes affect for a retry, and note changed nodes."""
        state, growth = evaluator.state, evaluator.prospective
        queue, columns = state.backlog.queue, evaluator.scores.columns
        uids = queue.changes.list_since(self._seen_pods)
        if uids is None or not self.lot.refusals or not self._is_lot_valid(evaluator):
            if uids is None or self._settings is not None:
                self.lot = ParkingLot(len(evaluator.clusters))
            self.lot.awake = set(queue.classes.values())
            self._settings = None
            self.rows.clear()
            self._has_victims.clear()
        else:
            self._follow_pods(state, set(uids))
            self._follow_deferrals(queue, set(uids))
            self._follow_placements(state)
            self._follow_hints(evaluator)
            self._follow_real_nodes(evaluator)
            if growth is not None:
                self._follow_new_nodes(growth.scores.columns)
        self.placed, self._seen_deferrals = {}, queue.deferrals.count
        self._seen_pods, self._seen_rows = queue.changes.count, columns.reported.count
        self._seen_new_rows = growth.scores.columns.reported.count if growth else -1
        self._seen_scopes = [log.count for log in _list_scope_logs(state)]
        self._overcommitments = columns.overcommitments
        self._unrecorded = evaluator.unrecorded

    def park(self, evaluator: Evaluator, refusal: Refusal) -> None:
        """Park a class that could not be placed, and track the changes that could let it fit."""
        self.lot.add(evaluator, refusal)
        self._settings = self._settings or _describe_settings(evaluator)
        for each in filter(None, self.lot.table.priorities.keys() - self._has_victims.keys()):
            self._has_victims[each] = evaluator.running.get_preemptible(each).has_victims.copy()

    def wake(self, refusals: Iterable[Refusal]) -> list[EquivalenceClass]:
        """Wake refused classes and all other classes of the same pod groups, and return them."""
        classes = [each.pods for refusal in refusals for each in self.lot.list_siblings(refusal)]
        self.lot.awake.update(classes)
        return classes

    def compare_reservations(self, evaluator: Evaluator) -> tuple[set[Hint], set[int]]:
        """Find the reservations that have changed or ended since the last call.

        Return the hints for the source limits that those reservations counted against, and the rows
        of the nodes that they held.
        """
        nodes, before = evaluator.state.inventory.nodes, self._reservations
        if not (before or evaluator.reserved.held):
            return set(), set()
        self._reservations = {
            uid: _SeenReservation(
                event.source,
                rank,
                event.start_by_s,
                get_backfill_end_s(evaluator.state, event),
                evaluator.reserved.get_longest_estimate_s(event),
                event.nodes,
                [nodes.get(node.cluster, {}).get(node.name) for node in event.nodes],
            )
            for uid, (rank, _, event) in evaluator.reserved.held.items()
        }
        hints, rows = set[Hint](), set[int]()
        for uid, old in before.items():
            if self._reservations.get(uid) == old:
                continue
            self.lot.forget_blocking_holder((node.cluster for node in old.nodes), uid)
            for node in old.nodes:
                hints.add(watch_limit(old.source, node.cluster))
                if (row := evaluator.scores.columns.find_row(node.cluster, node.name)) is not None:
                    rows.add(row)
        for uid, new in self._reservations.items():
            if before.get(uid) != new:
                self.lot.forget_blocking_holder((node.cluster for node in new.nodes), "")
        return hints, rows

    def _is_lot_valid(self, evaluator: Evaluator) -> bool:
        state = evaluator.state
        # Classes were parked on the assumption that the last cycle's placements take effect. If a
        # placement did not reach the event log, its capacity is still free for those classes.
        for id, choice in self.placed.items():
            stored = state.ledger.placements.get(id)
            if stored is None or (stored.target, stored.node) != choice:
                return False
        is_bloated = self.lot.table.has_many_unused_profiles
        return not is_bloated and self._settings == _describe_settings(evaluator)

    def _follow_pods(self, state: State, uids: set[str]) -> None:
        lot, stale = self.lot, set[Refusal]()
        for uid in uids:
            stale.update(lot.by_uid.get(uid, ()))
            proxy = state.backlog.proxies.get(uid)
            if proxy is not None and proxy.group is not None:
                stale.update(lot.by_group.get(proxy.group_key, ()))
            if (pods := state.backlog.queue.get_equivalence_class(uid)) is not None:
                lot.awake.add(pods)
                # The changed pod may now be the first in its class. The cached refusal would then
                # have the wrong queue position, so discard it.
                if pods in lot.refusals:
                    stale.add(lot.refusals[pods])
        for refusal in stale:
            lot.remove(refusal)
        lot.awake = {pods for pods in lot.awake if pods.orders}
        self.wake_groups_of_awake_classes(state)

    def wake_groups_of_awake_classes(self, state: State) -> None:
        """Wake all classes of a group if one is awake, because a group is evaluated as a whole."""
        lot = self.lot
        for pods in [each for each in lot.awake if each.key.group]:
            self.wake(lot.by_group.get(state.backlog.proxies[pods.orders[0][2]].group_key, ()))

    def _follow_deferrals(self, queue: SchedulingQueue, changed: set[str]) -> None:
        """Flag the classes with newly recorded waiting reasons, so that the cycle rechecks them."""
        lot, uids = self.lot, queue.deferrals.list_since(self._seen_deferrals)
        if uids == []:
            return
        self.quiet_version = None
        # A deferral updates the reasons of a whole class. If the deferred pod has changed since
        # then, it may be in another class now. The updated class is then unknown, so all classes
        # must be checked.
        is_known = uids is not None and changed.isdisjoint(uids)
        classes = map(queue.get_equivalence_class, uids or ())
        affected = lot.refusals.keys() & classes if is_known else lot.refusals
        lot.unexplained.update(lot.refusals[pods] for pods in affected)

    def _follow_placements(self, state: State) -> None:
        """Retry the pods that a source limit blocks, if a new placement has ended or shrunk.

        The hint for the limit misses this change, because `PlacedPods` has not indexed the
        placements of the last cycle yet.
        """
        for id in self.placed:
            placement, charged = state.ledger.placements[id], state.inventory.placed.get(id)
            if charged is None or not placement.live or charged.requests != placement.requests:
                self.wake(self.lot.by_hint.get(watch_limit(placement.source, placement.target), ()))

    def _follow_hints(self, evaluator: Evaluator) -> None:
        lot, scopes = self.lot, {""}
        for log, seen in zip(_list_scope_logs(evaluator.state), self._seen_scopes, strict=True):
            changed = log.list_since(seen)
            scopes.update(lot.hint_values if changed is None else changed)
        for scope in scopes:
            if before := lot.hint_values.get(scope):
                lot.hint_values[scope] = {hint: evaluator.read_hint(hint) for hint in before}
                for hint, value in lot.hint_values[scope].items():
                    is_due = value if hint.is_condition else value != before[hint]
                    if is_due:
                        self.wake(lot.by_hint[hint])

    def _follow_real_nodes(self, evaluator: Evaluator) -> None:
        columns = evaluator.scores.columns
        # Two changes affect all nodes of a cluster: its overcommitted nodes need less room
        # elsewhere, or it gets the first pod that can be preempted.
        clusters = [
            number
            for number, excess in self._overcommitments.items()
            if columns.overcommitments.get(number) != excess
        ]
        before, self._has_victims = self._has_victims, {}
        for each in filter(None, self.lot.table.priorities):
            now = self._has_victims[each] = evaluator.running.get_preemptible(
                each
            ).has_victims.copy()
            clusters += np.flatnonzero(now & ~before[each]).tolist()
        for number in clusters:
            self.rows.update(range(columns.rows[number].start, columns.rows[number].stop))
        self.rows.update(_list_changed_rows(columns, self._seen_rows))
        if self._unrecorded != evaluator.unrecorded:
            self.rows.update(row for row in self._unrecorded if columns.nodes[row] is not None)

    def _follow_new_nodes(self, columns: CapacityColumns) -> None:
        if rows := _list_changed_rows(columns, self._seen_new_rows):
            slots = self.lot.table.select_fitting_new_nodes(columns, np.array(rows, np.intp))
            self.wake(self.lot.list_in_slots(slots))


def _list_scope_logs(state: State) -> tuple[ChangeLog[str], ...]:
    """Return the logs of the namespaces, claims and selectors that have changed (see `Hint`)."""
    tables = state.objects, state.backlog.claim_users, state.backlog.replicas
    return tuple(each.changes.recent for each in tables)


def _list_changed_rows(columns: CapacityColumns, seen: int) -> list[int]:
    changed = columns.reported.list_since(seen)
    rows = range(len(columns.nodes)) if changed is None else set(changed)
    return [row for row in rows if columns.nodes[row] is not None]


def _describe_settings(evaluator: Evaluator) -> object:
    """Return the rarely changing inputs whose change invalidates all parked classes."""
    return (
        evaluator.state.policy,
        evaluator.running.version,
        evaluator.read_hint(CLUSTER_STATUS),
        evaluator.prospective and evaluator.prospective.scores,
        evaluator.queue.get_version(),
        tuple(CONSTRAINTS),
    )
