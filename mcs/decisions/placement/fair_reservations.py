"""Decides which pods may reserve nodes under fair sharing, and in which order.

Every team must honor a reservation, so a pod begins no reservation while it has a rival (see
`evaluation.rivals`). That rule alone would starve a team whose share consists of pods that never
end. Each source therefore gets an *exemption* for its oldest pod, every two hours by default. The
next exemption also waits until that job has ended, or endless pods would gradually take the fleet.

A large job gets its share only by reserving, because capacity becomes free in small pieces. If the
pieces go to a team that has more, the job reserves after one tick instead of `reserve_after_s`.
"""

from __future__ import annotations

import heapq
from collections import Counter
from collections.abc import Callable, Collection, Iterator, Mapping
from enum import IntEnum, auto
from functools import cached_property
from typing import Final, cast

import msgspec

from mcs.decisions.capacity.drained import add_pod_slot
from mcs.decisions.capacity.node_chooser import NodeChoice
from mcs.decisions.capacity.placed_pods import add_pod_requests
from mcs.decisions.capacity.scale_up import was_created_by
from mcs.decisions.evaluation.evaluator import Evaluator
from mcs.decisions.evaluation.reserved import get_reservation_time_s, get_tick_s
from mcs.decisions.evaluation.rivals import Rivals
from mcs.decisions.parking.lot import ParkingLot
from mcs.decisions.parking.refusal import Refusal
from mcs.decisions.queue.fair_order import FairQueue
from mcs.decisions.queue.order import Rank
from mcs.decisions.reservations.node_plan import sum_requests
from mcs.decisions.reservations.planner import ReservationPlanner
from mcs.events.decisions import NodesReleased, NodesReserved
from mcs.projections.team_shares import read_team_usage
from mcs.projections.team_usage import TeamUsage
from mcs.quantities import Resources

WAITS_PER_EXEMPTION: Final = 4
"""An exempt pod's age and the time between two exemptions, as a multiple of `reserve_after_s`."""

WAITS_UNTIL_STARVING: Final = 96
"""The age at which an exempt pod reserves even before gangs, as a multiple of `reserve_after_s`."""

_MAX_OLDEST: Final = 32
"""The number of a source's oldest classes that try in turn to use its exemption."""


class _Tier(IntEnum):
    """The order in which pods without a reservation try to reserve nodes."""

    # The review of a paused pod marks its released nodes as taken, so that no other pod reserves
    # those nodes during the pause.
    PAUSED = auto()
    STARVING = auto()
    # A small fleet serves one reservation at a time, and a single pod often starts without one.
    GANG = auto()
    EXEMPT = auto()
    OTHER = auto()


class FairReservations:
    """The last step of a `FairCycle`, which reviews the reservations of the pods in `lot`."""

    def __init__(self, evaluator: Evaluator, lot: ParkingLot, planner: ReservationPlanner) -> None:
        self._evaluator, self._lot, self._planner = evaluator, lot, planner
        self._state = evaluator.state
        self._now_s = get_reservation_time_s(self._state)
        self._period_s = WAITS_PER_EXEMPTION * self._state.policy.reserve_after_s
        # The UID of the pod that has used each source's exemption in this cycle.
        self._exempted: dict[str, str] = {}

    def decide(
        self, review: Callable[[Refusal], None], placed: Mapping[str, NodeChoice]
    ) -> list[NodesReserved | NodesReleased]:
        """Return the cycle's changes of reservations. `review` passes one pod to the planner."""
        if self._planner.is_active:
            if self._state.features.overridden_reservations:
                self._release_overridden(placed)
            self._review_due(review, placed)
        return [
            msgspec.structs.replace(each, is_exempt=True)
            if self._exempted.get(each.source) == each.uid
            else each
            for each in self._planner.finish(is_complete=True)
        ]

    def list_exempt_sources(self) -> set[str]:
        """Return the sources that may use their exemption in this cycle."""
        state, planner = self._state, self._planner
        if planner.reviews.is_empty and not planner.spare_reviews:
            return set()
        cutoff_ms = state.elapsed_ms - 1000 * self._period_s
        return {
            source
            for source in self._lot.by_source
            if state.exempted_ms.get(source, cutoff_ms) <= cutoff_ms
            and (planner.spare_reviews or planner.reviews.includes(source))
            and not any(map(self._holds_capacity, state.exempted_uids.get(source, ())))
        }

    def _holds_capacity(self, uid: str) -> bool:
        state = self._state
        placement = state.ledger.get_live_placement(uid)
        is_running = placement is not None and placement.id in state.inventory.placed
        return is_running or uid in state.node_reservations

    def _release_overridden(self, placed: Mapping[str, NodeChoice]) -> None:
        """End the reservations through which other pods of the holder's source got ahead.

        Some of those pods may use the reserved nodes, for example because of a higher priority. A
        large gang could otherwise keep the whole fleet free for those pods.
        """
        proxies, order = self._state.backlog.proxies, self._evaluator.queue
        sources = {proxies[uid].source for uid in placed}
        held = (e for e in self._evaluator.reserved.held.values() if e.holder.source in sources)
        for rank, holder, event in sorted(held):
            nodes = {(node.cluster, node.name) for node in event.nodes}
            users = (proxies[uid] for uid, choice in placed.items() if choice in nodes)
            own = (each for each in users if each.source == holder.source)
            if all(order.is_behind_reservation(each.queue_sort_key, rank) for each in own):
                continue
            size = self._usage.compute_share(sum_requests(event.nodes))
            if Rivals(self._evaluator, placed, ignored=holder.uid).find(holder, size=size):
                self._planner.review(holder, None)

    def _review_due(self, review: Callable[[Refusal], None], placed: Collection[str]) -> None:
        planner, held = self._planner, self._evaluator.reserved.held
        due, oldest = self._list_due(), set(self._list_oldest())
        if not (due or oldest):
            return
        # `_may_begin` decides which pods may reserve before they are `reserve_after_s` old.
        planner.min_age_s = get_tick_s(self._state)
        rivals = Rivals(self._evaluator, placed)
        exempt = {
            each
            for each in oldest
            if self._is_starving(each) or rivals.find(each.proxy, size=self._compute_size(each))
        }
        for rank, refusal in self._sort(due | exempt | self._lot.paused, exempt):
            while planner.keep_skipped_holder(rank):
                pass
            proxy = refusal.proxy
            if proxy.uid in held:
                review(refusal)
                continue
            if is_exempt := refusal in exempt and proxy.source not in self._exempted:
                # The pod must not have to wait for the periodic review of its namespace too.
                planner.spare_reviews += 1
            if planner.is_candidate(proxy) and (is_exempt or self._may_begin(refusal, rivals)):
                review(refusal)
            if proxy.uid in held:
                rivals.count_reservation(held[proxy.uid].event)
                if is_exempt:
                    self._exempted[proxy.source] = proxy.uid

    def _may_begin(self, refusal: Refusal, rivals: Rivals) -> bool:
        """Return whether a pod has no rival, and either is old enough or may reserve early."""
        proxy = refusal.proxy
        is_old = was_created_by(proxy, self._now_s - self._state.policy.reserve_after_s)
        if rivals.find(proxy, size=self._compute_size(refusal) if is_old else 0):
            return False
        return is_old or rivals.is_overtaken_by_larger_team(proxy, _compute_demand(refusal))

    def _compute_size(self, refusal: Refusal) -> int:
        """Return the dominant share of a pod or gang, or 0 if the log's schema ignores sizes."""
        if not self._state.features.share_tolerance:
            return 0
        return self._usage.compute_share(_compute_demand(refusal))

    @cached_property
    def _usage(self) -> TeamUsage:
        return read_team_usage(self._state)

    def _list_due(self) -> set[Refusal]:
        lot, planner = self._lot, self._planner
        if planner.spare_reviews:
            return set(lot.refusals.values())
        due = set(lot.list_due(planner.reviews, by_namespace=True))
        for uid, held in self._evaluator.reserved.held.items():
            if planner.is_due(held.event):
                due.update(each for each in lot.by_uid.get(uid, ()) if each.proxy.uid == uid)
        return due

    def _list_oldest(self) -> Iterator[Refusal]:
        for source in self.list_exempt_sources():
            for each in heapq.nsmallest(_MAX_OLDEST, self._lot.by_source[source], key=_get_age):
                if not was_created_by(each.proxy, self._now_s - self._period_s):
                    break
                yield each

    def _sort(
        self, refusals: set[Refusal], exempt: set[Refusal]
    ) -> Iterator[tuple[Rank | None, Refusal]]:
        """Yield each pod with its rank among the reservations, or with None if it is behind all."""
        order = cast("FairQueue", self._evaluator.queue)
        positioned, others = [], []
        for each in refusals:
            if (position := order.find_position(each.sort_key)) is not None:
                positioned.append(((position, *each.sort_key), each))
                continue
            tier = self._get_tier(each, is_exempt=each in exempt)
            is_by_share = tier in {_Tier.GANG, _Tier.OTHER}
            key = order.get_rank(each.sort_key) if is_by_share else _get_age(each)
            if tier is _Tier.STARVING:
                # The sources take turns, or the source with the oldest backlog would always win.
                key = self._state.exempted_ms.get(each.proxy.source, 0), *key
            others.append(((tier, *key), each))
        yield from sorted(positioned)
        yield from ((None, each) for _, each in sorted(others))

    def _get_tier(self, refusal: Refusal, *, is_exempt: bool) -> _Tier:
        if self._now_s < refusal.proxy.paused_until_s:
            return _Tier.PAUSED
        if is_exempt and self._is_starving(refusal):
            return _Tier.STARVING
        is_gang = refusal.group is not None and len(refusal.group.unplaced) > 1
        if is_gang and self._state.features.gangs_reserve_first:
            return _Tier.GANG
        return _Tier.EXEMPT if is_exempt else _Tier.OTHER

    def _is_starving(self, refusal: Refusal) -> bool:
        cutoff_s = self._now_s - WAITS_UNTIL_STARVING * self._state.policy.reserve_after_s
        return self._state.features.gangs_reserve_first and was_created_by(refusal.proxy, cutoff_s)


def _get_age(refusal: Refusal) -> tuple[str, str]:
    return refusal.sort_key[1:]


def _compute_demand(refusal: Refusal) -> Resources:
    if refusal.group is None or not refusal.group.unplaced:
        return add_pod_slot(refusal.pods.requests)
    total: Counter[str] = Counter()
    for pods, count in Counter(refusal.group.unplaced).items():
        add_pod_requests(total, pods.requests, count)
    return total
