"""The cycle before schema 12, which evaluated only some of the equivalence classes.

Each namespace got an equal share of the classes, and the next cycle continued with other classes.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from mcs.decisions.cycle_budget import CycleBudget
from mcs.decisions.evaluation.evaluator import Evaluator
from mcs.decisions.evaluation.reserved import get_reservation_time_s
from mcs.decisions.older_rules.capped_preemption import CappedPreemptionPlanner
from mcs.decisions.parking.refusal import Refusal
from mcs.decisions.placement.deferrals import DeferralWriter
from mcs.decisions.placement.placement_cycle import PlacementCycle, StopCondition
from mcs.decisions.queue.active_queue import Turn
from mcs.projections.equivalence import EquivalenceClass
from mcs.projections.state import State

MAX_CLASSES: Final = 512


class RotatingCycle(PlacementCycle):
    """The placement cycle of logs before schema 12, which does not cache unschedulable classes.

    Once a namespace has used its share of the cycle, the pods of all other namespaces go first.
    """

    create_preemption_planner = CappedPreemptionPlanner

    def __init__(self, evaluator: Evaluator, budget: CycleBudget) -> None:
        self._classes = _select_classes(evaluator)
        self._refusals: list[Refusal] = []
        super().__init__(evaluator, budget)

    def take_turns(self, stop: StopCondition | None = None) -> bool:
        """Try to place the waiting pods in queue order. Return False if the cycle ends early."""
        for turn in self._list_turns():
            if not self._shares.is_active and self._budget.bytes >= self._end:
                return False
            while self._reservations.keep_skipped_holder(turn.rank):
                pass
            if (stop is not None and stop(turn)) or (attempt := self._try_pod(turn)) is None:
                return False
            if attempt.refusal is not None and not attempt.refusal.is_silent:
                self._refusals.append(attempt.refusal)
                self._reserve(attempt.refusal)
        return True

    def _list_turns(self) -> Iterator[Turn]:
        for pods in self._classes:
            self._queue.add(pods)
        while (turn := self._queue.pop()) is not None:
            if self._shares.is_over_share(turn.pods):
                self._shares.postponed.append(turn)
            else:
                yield turn
        self._shares.end(self._queue)
        yield from iter(self._queue.pop, None)

    def _count_namespaces(self) -> int:
        return len({(pods.key.source, pods.key.namespace) for pods in self._classes})

    def _place_and_defer(self) -> bool:
        writer = DeferralWriter(self.evaluator, self._budget, self.placed)
        return self.place_and_reserve() and all(map(writer.defer, self._refusals))


def _select_classes(evaluator: Evaluator) -> list[EquivalenceClass]:
    """Return the equivalence classes that an older scheduler evaluated in this cycle."""
    state, is_alive = evaluator.state, evaluator.filter.is_source_alive
    by_namespace: dict[tuple[str, str], list[EquivalenceClass]] = {}
    for key, pods in state.backlog.queue.classes.items():
        if is_alive(key.source):
            by_namespace.setdefault((key.source, key.namespace), []).append(pods)
    share = max(1, MAX_CLASSES // max(1, len(by_namespace)))
    selected: list[EquivalenceClass] = []
    for classes in by_namespace.values():
        if len(classes) > share:
            classes.sort(key=lambda pods: pods.orders[0])
            begin = state.cycle * share % len(classes)
            rotated = classes[begin:] + classes[:begin]
            classes[:] = (*rotated[:share], *_select_paused(state, rotated[share:]))
        selected += classes
    holders = map(state.backlog.queue.get_equivalence_class, evaluator.reserved.held)
    alive = (pods for pods in holders if pods is not None and is_alive(pods.key.source))
    return list(dict.fromkeys((*selected, *alive)))


def _select_paused(state: State, classes: list[EquivalenceClass]) -> list[EquivalenceClass]:
    """Return the classes whose first pod has a paused reservation.

    With schema 11 of the event log, a cycle never skips these classes.
    """
    if not state.features.stable_pauses:
        return []
    proxies, now_s = state.backlog.proxies, get_reservation_time_s(state)
    return [pods for pods in classes if now_s < proxies[pods.orders[0][2]].paused_until_s]
