"""The cycle of fair sharing, in which the ranks change with every placement.

    pass          order                                 result
    ------------  ------------------------------------  ------------------------------------------
    owners        by share (see `queue.fair_order`)     local placements (see `owners`)
    all pods      by share                              all other placements
    reservations  holders first, and then by share      reserved nodes (see `fair_reservations`)

A cycle ends as soon as it changes a reservation, and the next cycle divides the released capacity.
"""

from __future__ import annotations

from typing import cast

from mcs.decisions.parking.refusal import Refusal
from mcs.decisions.placement.fair_reservations import FairReservations
from mcs.decisions.placement.owners import OwnersPass
from mcs.decisions.placement.placement_cycle import PlacementCycle, StopCondition
from mcs.decisions.queue.active_queue import Turn
from mcs.decisions.queue.fair_order import FairQueue
from mcs.decisions.reservations.planner import ReservationPlanner
from mcs.projections.equivalence import EquivalenceClass
from mcs.quantities import Resources


class FairCycle(PlacementCycle):
    """The placement cycle for a `FairQueue`."""

    @property
    def _order(self) -> FairQueue:
        return cast("FairQueue", self.evaluator.queue)

    def take_turns(self, stop: StopCondition | None = None) -> bool:
        """Try to place the waiting pods by share. Return False if the cycle ends early."""
        # The order itself alternates between the namespaces, so none has to be postponed.
        self._shares.is_active = False
        if (owners := OwnersPass(self.evaluator)).is_needed():
            self.placer.owners = owners
            if not self._pass_through_queue(stop):
                return False
            self.placer.owners = None
            self._restart()
        if not self._pass_through_queue(stop):
            return False
        self._wakeups.finish()
        return True

    def place_and_reserve(self) -> bool:
        """Place the pods that fit and update the reservations. Return False if work is left."""
        if self.evaluator.reserved.held and (
            move := ReservationPlanner(self._state, self.evaluator).find_gang_move()
        ):
            self._budget.try_add_decision(move)
            return False
        if not self.take_turns():
            if self._state.features.checked_early_ends:
                # A withdrawn holder waits again, and another pod may have reserved its nodes since.
                for release in self._reservations.finish(is_complete=False):
                    self._budget.try_add_decision(release)
            return False
        reviews = FairReservations(self.evaluator, self._wakeups.lot, self._reservations)
        decisions = reviews.decide(self._reserve, self.placed)
        return all(map(self._budget.try_add_decision, decisions)) and not decisions

    def is_postponed(self, pods: EquivalenceClass) -> bool:
        """Return whether a class will get another turn, even if the cycle has passed its rank."""
        return self.placer.owners is not None or super().is_postponed(pods)

    def _pass_through_queue(self, stop: StopCondition | None) -> bool:
        wakeups = self._wakeups
        wakeups.begin(is_local=self.placer.owners is not None)
        while not self._reservations.change_count:
            wakeups.enqueue_next_candidate()
            if (turn := self._queue.pop()) is None:
                return True
            if stop is not None and stop(turn):
                return False
            is_parked = turn.pods in wakeups.lot.refusals and wakeups.begin_turn(turn.pods)
            if not is_parked and not self._evaluate(turn):
                return False
        return False

    def _restart(self) -> None:
        proxies, groups = self._state.backlog.proxies, self.placer.groups
        # Drop the results of the groups that the owners' pass did not place. Which groups it
        # evaluated depends on the cache of parked classes, which must not affect decisions.
        for key in groups.keys() - {proxies[uid].group_key for uid in self.placed}:
            del groups[key]
        if self._state.features.stable_owners_pass:
            self._wakeups.wake_unfinished_groups()
        self.evaluator.reserved.honor_reservations_ahead_of(None)
        self._order.rewind()
        self._queue.restart(self.placed)

    def _count_toward_share(self, turn: Turn, requests: Resources) -> None:
        super()._count_toward_share(turn, requests)
        self._order.count_placement(turn.sort_key, requests)

    def _handle_refusal(self, refusal: Refusal) -> None:
        self._park(refusal)

    def _get_version(self) -> object:
        usage = self._state.inventory.placed_changes.count
        reviews = FairReservations(self.evaluator, self._wakeups.lot, self._reservations)
        return super()._get_version(), usage, self._order.tie_period, reviews.list_exempt_sources()
