"""The pipeline that takes the waiting pods through one cycle.

    step     module                  result
    -------  ----------------------  ---------------------------------------------------------
    wake     `parking`               the classes that are new, or that a change could help
    order    `queue`                 their pods, one turn after another
    place    `placer`                a booked node, or a refusal that parks the rest of the class
    reserve  `reservations`          nodes for a refused pod that has waited too long
    defer    `deferrals`             the reasons why the refused pods wait

A parked class is skipped only if an evaluation would refuse it again. The cycle therefore decides
exactly what it would decide if it evaluated every class, and freed capacity goes to the first pod
that can use it.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterator
from functools import cached_property
from typing import ClassVar, Final

from mcs.decisions.capacity.node_chooser import NodeChoice
from mcs.decisions.capacity.scale_up import may_scale_up
from mcs.decisions.constraints.constraint import FleetView, Hint
from mcs.decisions.constraints.hints import NODE_PROPERTIES
from mcs.decisions.cycle_budget import CycleBudget
from mcs.decisions.evaluation.evaluator import Evaluator
from mcs.decisions.evaluation.preemption import PreemptionPlanner
from mcs.decisions.evaluation.reserved import get_reservation_time_s
from mcs.decisions.groups.gang_scheduling import pin_to_group_cluster
from mcs.decisions.groups.group_lifecycle import GroupLifecycle
from mcs.decisions.parking.refusal import Refusal
from mcs.decisions.parking.wakeups import Wakeups
from mcs.decisions.placement.deferrals import DeferralWriter
from mcs.decisions.placement.placer import Attempt, Placer
from mcs.decisions.placement.relocation import relocate_stuck_pods
from mcs.decisions.placement.shares import NamespaceShares
from mcs.decisions.placement.verdicts import set_source_signal
from mcs.decisions.queue.active_queue import ActiveQueue, Turn
from mcs.decisions.queue.reviews import ReviewWindow, get_review_window
from mcs.decisions.reservations.demand import Demand
from mcs.decisions.reservations.planner import ReservationPlanner
from mcs.projections.equivalence import EquivalenceClass
from mcs.quantities import Resources

MAX_WORK: Final = 1000
"""The limit on the estimated time for one cycle's placements, in units of about 0.1 ms."""

MAX_UNPARKED_CLASSES: Final = 16
"""The number of waiting classes up to which simulations skip parking, as retrying is faster."""

StopCondition = Callable[[Turn], bool]
"""A function that says whether a cycle should stop before it tries the given pod."""


class PlacementCycle:
    """The part of a scheduling cycle that places, defers and moves pods.

    To defer a pod is to record why it waits. If `defers` is false, the cycle skips that step. Its
    other decisions are then the same, unless the deferrals would have filled the cycle.

    Attributes:
        placed: The node of each pod that the cycle has placed so far, by UID.
    """

    create_preemption_planner: ClassVar[type[PreemptionPlanner]] = PreemptionPlanner

    def __init__(self, evaluator: Evaluator, budget: CycleBudget, *, defers: bool = True) -> None:
        self.evaluator = evaluator
        self.placed: dict[str, NodeChoice] = {}
        self._state = state = evaluator.state
        self._budget = budget
        self._work = 0
        self._defers = defers
        self._reservations = ReservationPlanner(state, evaluator)
        self._queue = ActiveQueue(evaluator.queue)
        self._shares = NamespaceShares(evaluator, self._count_namespaces())
        self._end = budget.bytes + self._shares.total
        preemption = self.create_preemption_planner(evaluator)
        self.placer = Placer(evaluator, preemption, self._queue, self._shares, budget)

    def run(self) -> bool:
        """Place, defer and move pods. Return False if work is left for the next cycle."""
        if not self._place_and_defer():
            return False
        self.evaluator.reserved.honor_reservations_ahead_of(None)
        # Relocation gets its own planner, whose results do not depend on the classes tried so far.
        preemption = self.create_preemption_planner(self.evaluator)
        groups = GroupLifecycle(self.evaluator, preemption)
        return (
            groups.run(self._budget, self.placed)
            and relocate_stuck_pods(
                self._state, self.evaluator, preemption, self._budget, groups.handled
            )
            and not groups.has_changed
        )

    def place_and_reserve(self) -> bool:
        """Place the pods that fit and update the reservations. Return False if work is left."""
        is_complete = self.take_turns()
        # Record the changes of reservations even if the cycle ends early, because the placements so
        # far rely on those changes.
        decisions = self._reservations.finish(is_complete=is_complete)
        return all(map(self._budget.try_add_decision, decisions)) and is_complete

    def take_turns(self, stop: StopCondition | None = None) -> bool:
        """Try to place the waiting pods in queue order. Return False if the cycle ends early."""
        wakeups, parked = self._wakeups, self._wakeups.lot.refusals
        for turn in self._list_turns():
            if stop is not None and stop(turn):
                return False
            if turn.pods in parked and (refusal := wakeups.begin_turn(turn.pods)) is not None:
                self._reserve(refusal)
            elif not self._evaluate(turn):
                return False
        wakeups.finish()
        return True

    def list_refusals(self) -> list[Refusal]:
        """Return the refusals of the pods whose reasons for waiting should be reported.

        Call `take_turns` first.
        """
        return [each for each in self._wakeups.lot.refusals.values() if not each.is_silent]

    def is_postponed(self, pods: EquivalenceClass) -> bool:
        """Return whether a class will get another turn, even if the cycle has passed its rank."""
        return any(turn.pods is pods for turn in self._shares.postponed)

    @cached_property
    def _wakeups(self) -> Wakeups:
        return Wakeups(self.evaluator, self._queue, defers=self._defers)

    @cached_property
    def _reviews(self) -> ReviewWindow:
        return get_review_window(self._state)

    def _count_namespaces(self) -> int:
        return len(self._state.backlog.queue.namespaces)

    def _place_and_defer(self) -> bool:
        if not self._defers:
            return not self._state.backlog.queue.classes or self.place_and_reserve()
        wakeups, before = self._wakeups, self._budget.bytes
        if not self._state.backlog.queue.classes or wakeups.is_quiet(self._get_version):
            return True
        if not self.place_and_reserve():
            return False
        if self._reservations.change_count:
            wakeups.follow_reservations()
        if not DeferralWriter(self.evaluator, self._budget, self.placed).defer_due(
            wakeups.lot, self._reviews
        ):
            return False
        if self._budget.bytes == before:
            wakeups.mark_quiet(self._get_version())
        return True

    def _get_version(self) -> object:
        """Return a value that changes whenever the periodic reviews could have another result."""
        state, evaluator, lot = self._state, self.evaluator, self._wakeups.lot
        return (
            (state.backlog.queue.changes.count, evaluator.scores.columns.reported.count),
            (evaluator.read_hint(NODE_PROPERTIES), get_reservation_time_s(state)),
            # Hints report only changes that can help a pod. Another pod's new volume cannot help,
            # but it changes the reason for waiting if it uses up a storage limit.
            (state.objects.version, state.backlog.claim_users.changes.recent.count),
            (
                lot.list_due(self._reviews),
                lot.list_due(self._reservations.reviews, by_namespace=True),
            ),
        )

    def _list_turns(self) -> Iterator[Turn]:
        """Yield, in queue order, the pods that could fit or whose reservations need a review."""
        queue, wakeups, reservations = self._queue, self._wakeups, self._reservations
        wakeups.begin()
        if reservations.is_active and wakeups.lot.refusals:
            self._enqueue_for_reservations()
        seen_changes, parked, held = 0, wakeups.lot.refusals, self.evaluator.reserved.held
        while True:
            if seen_changes != reservations.change_count:
                seen_changes = reservations.change_count
                wakeups.follow_reservations()
                self._enqueue_for_reservations()
            if parked:
                wakeups.enqueue_next_candidate()
            # Check the reservations of skipped pods before taking the next pod. The check can
            # release nodes, on which a parked class right behind the holder may then fit.
            if held and (rank := reservations.keep_skipped_holder(queue.get_next_rank())):
                queue.advance(rank)
            elif (turn := queue.pop()) is not None:
                yield turn
            elif self._shares.postponed:
                self._shares.end(queue)
            else:
                return

    def _enqueue_for_reservations(self) -> None:
        """Queue the parked pods that may keep, review or begin a reservation."""
        lot, reservations = self._wakeups.lot, self._reservations
        get_class, holder_keys = self._state.backlog.queue.get_equivalence_class, {}
        for _, holder, event in self.evaluator.reserved.held.values():
            holder_keys[holder.source, holder.namespace] = holder.queue_sort_key
            if (reservations.change_count or reservations.is_due(event)) and (
                pods := get_class(holder.uid)
            ):
                self._queue.add(pods)
        for refusal in lot.paused:
            self._queue.add(refusal.pods)
        due = (
            lot.refusals.values()
            if reservations.spare_reviews
            else lot.list_due(reservations.reviews, by_namespace=True)
        )
        for refusal in due:
            # A pod cannot reserve nodes while a pod ahead of it in its namespace has a reservation.
            namespace = refusal.proxy.source, refusal.proxy.namespace
            if refusal.sort_key <= holder_keys.get(namespace, refusal.sort_key):
                self._queue.add(refusal.pods)

    def _evaluate(self, turn: Turn) -> bool:
        """Place, postpone or park the current pod. Return False if the cycle must end."""
        pods, wakeups, proxies = turn.pods, self._wakeups, self._state.backlog.proxies
        if not self.evaluator.filter.is_source_alive(pods.key.source):
            proxy = proxies[turn.uid]
            self._add_to_lot(
                Refusal(
                    proxy=proxy, sort_key=turn.sort_key, pods=pods, variant=pods, is_silent=True
                )
            )
            return True
        if (
            self._shares.over_share
            and self._shares.is_over_share(pods)
            and self._shares.try_postpone(turn)
        ):
            return True
        if pods.key.group:
            key = proxies[turn.uid].group_key
            if (outcome := wakeups.find_passed_outcome(key, turn.sort_key)) is not None:
                self.placer.groups.setdefault(key, outcome)
        work_before = self.evaluator.work
        if (attempt := self._try_pod(turn)) is None:
            return False
        if attempt.places:
            if wakeups.lot.refusals:
                wakeups.note_placed(attempt.places)
            # Count only successful evaluations toward the cycle's work limit. The cost of failed
            # evaluations depends on the cache of parked classes, and a cache must not influence
            # where a cycle ends.
            if work := self.evaluator.work - work_before:
                self._work += work
                self._shares.charge(pods, work * self._shares.total // MAX_WORK)
            return self._budget.bytes < self._end and self._work < MAX_WORK
        if attempt.refusal is not None:
            self._handle_refusal(attempt.refusal)
        elif attempt.must_yield and self._shares.postponed:
            self._queue.requeue(turn)
            self._shares.end(self._queue)
        return True

    def _handle_refusal(self, refusal: Refusal) -> None:
        if self._defers or len(self._state.backlog.queue.classes) > MAX_UNPARKED_CLASSES:
            self._park(refusal)
        self._reserve(refusal)

    def _try_pod(self, turn: Turn) -> Attempt | None:
        before = self._budget.bytes
        attempt = self.placer.try_pod(turn)
        if attempt is not None and attempt.places:
            self.placed |= attempt.places
            self._shares.charge(turn.pods, self._budget.bytes - before)
            if self.evaluator.reserved.held:
                self._reservations.note_placed(attempt.places)
            for uid, choice in attempt.places.items() if self._state.policy.fair_sharing else ():
                pods = self._state.backlog.queue.get_equivalence_class(uid) or turn.pods
                self._count_toward_share(turn, self.evaluator.adapt(pods, choice.target).requests)
        return attempt

    def _count_toward_share(self, turn: Turn, requests: Resources) -> None:
        self.evaluator.preemption_shares.placed[turn.pods.key.source].append(requests)

    def _park(self, refusal: Refusal) -> None:
        evaluator, proxy = self.evaluator, refusal.proxy
        for pods in {refusal.pods, refusal.variant}:
            refusal.hints |= evaluator.list_hints(pods)
        if not may_scale_up(self._state, proxy):
            refusal.hints.add(Hint(_is_old_enough_to_scale_up, (proxy.uid,)))
        if proxy.is_in_inferred_group:
            # The group depends on which clusters would be large enough if they were empty.
            refusal.hints.add(NODE_PROPERTIES)
        if self.placer.preemption.may_preempt(refusal.pods):
            self._watch_preemption_share(refusal)
        if self._defers and not refusal.is_silent:
            set_source_signal(evaluator, refusal)
        self._add_to_lot(refusal)

    def _watch_preemption_share(self, refusal: Refusal) -> None:
        source, shares = refusal.proxy.source, self.evaluator.preemption_shares
        demand = shares.get_demand(refusal.pods, self.evaluator.reserved.placed_gangs)
        if not shares.may_preempt_others(source, demand):
            refusal.spares_other_sources = True
            refusal.hints.add(shares.watch(source, demand))

    def _add_to_lot(self, refusal: Refusal) -> None:
        # To save time, placements are not tracked while no class is parked. Record them before
        # parking the first class, because its refusal is valid only if they reach the event log.
        if not self._wakeups.lot.refusals:
            self._wakeups.note_placed(self.placed)
        self._wakeups.park(refusal)

    def _reserve(self, refusal: Refusal) -> None:
        """Create or review the reservation of a pod that did not fit, if a review is due.

        For a gang, only the first waiting member reserves nodes.
        """
        proxy, outcome = refusal.proxy, refusal.group
        if refusal.is_silent:
            return
        if outcome is None or not refusal.is_for_whole_group:
            if self._reservations.is_candidate(proxy):
                widest = self.evaluator.get_widest_stage(refusal.variant)
                self._reservations.review(proxy, Demand({widest: 1}))
            return
        members = self._state.backlog.queue.groups[proxy.group_key]
        if members.waiting[0][2] == proxy.uid and self._reservations.is_candidate(proxy):
            counts = {
                pin_to_group_cluster(pods, outcome.group_cluster): count
                for pods, count in Counter(outcome.unplaced).items()
            }
            demand = Demand(
                counts, members.may_span_clusters, outcome.unsuitable, outcome.conflicts
            )
            self._reservations.review(proxy, demand if counts else None)


def _is_old_enough_to_scale_up(fleet: FleetView, uid: str) -> bool:
    return may_scale_up(fleet.state, fleet.state.backlog.proxies[uid])
