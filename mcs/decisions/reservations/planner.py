"""Decides which waiting pods reserve nodes, and when a reservation moves, stalls or ends.

A cycle tries the waiting pods in queue order. Each pod or gang that fits nowhere gets its turn here
before any pod behind it is placed. The oldest pods therefore choose their nodes first.

    situation of the pod                                 decision
    ---------------------------------------------------  ---------------------------------------
    younger than `reserve_after_s`                       none
    a pod ahead of it in its namespace has reserved      none, or release its nodes
    pods ahead of it hold too many nodes that suit it    none, or release its nodes
    it would not fit beside long-lived pods              none, or release its nodes
    no later pod can overtake it                         none
    no reservation yet, or its nodes became unusable     reserve the nodes that lack least
    other nodes now lack less                            move the reservation (see `moves`)
    its known or expected start has become earlier       renew the reservation
    time for a review, and pods have ended on its nodes  renew the reservation
    time for a review, and no pod has ended              try other nodes, or else pause

In a long queue, a pod searches for nodes only during the periodic review of its namespace (see
`queue.reviews`). With the default policy, that review takes place about once a minute.

Some pods never end, and mcs cannot tell them from pods that run for long. A reservation that stalls
therefore gives up its nodes, and its timeout doubles after every second stall. The reservation thus
eventually waits long enough for any pod that does end. Once it has tried all nodes, the pods that
outlasted it count as long-lived (see `capacity.long_lived`), so their nodes are not drained again.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Sequence
from functools import cached_property
from typing import Final

import msgspec

from mcs.decisions.capacity.long_lived import (
    MAX_KNOWN_WAIT_S,
    LongLivedPods,
    compute_cutoff_s,
    compute_wait_s,
)
from mcs.decisions.capacity.node_chooser import NodeChoice
from mcs.decisions.capacity.scale_up import was_created_by
from mcs.decisions.evaluation.evaluator import Evaluator
from mcs.decisions.evaluation.reserved import (
    HeldReservation,
    get_backfill_end_s,
    get_reservation_time_s,
    get_tick_s,
)
from mcs.decisions.queue.order import Rank
from mcs.decisions.queue.reviews import ReviewWindow, get_review_phase, get_review_window
from mcs.decisions.reservations.assignment import NodeId
from mcs.decisions.reservations.backfill import DrainEstimate, estimate_drain
from mcs.decisions.reservations.demand import Demand
from mcs.decisions.reservations.known_start import compute_known_start_s
from mcs.decisions.reservations.moves import MAX_STALLED_NODES, accept_as_progress
from mcs.decisions.reservations.node_plan import NodePlan
from mcs.decisions.reservations.node_search import NodeSearch, count_reservable_nodes
from mcs.decisions.reservations.overtaking import can_be_overtaken
from mcs.decisions.reservations.releases import build_nodes_released, find_release_cause
from mcs.events.decisions import NodesReleased, NodesReserved, ReleaseCause
from mcs.projections.proxy import Proxy
from mcs.projections.state import State
from mcs.quantities import MAX_AMOUNT

MAX_RESERVATIONS: Final = 32
"""The maximum number of reservations in the federation, which bounds the work of a cycle."""

MIN_PATIENCE_S: Final = 60
"""The shortest time for which a reservation waits for a pod to end."""

_STALLS_PER_DOUBLING: Final = 2
_STALLS_PER_PAUSE: Final = 4
"""The number of stalls after which a pod must pause reserving, so that other pods can reserve."""
_MAX_STALLS_WITH_BACKFILL: Final = 2
"""The number of stalls after which a reservation stops relying on estimated run times."""
_SUCCESSORS: Final = 4
"""The number of pods that may try to reserve nodes as soon as another reservation ends."""

_SEARCHES_PER_NAMESPACE: Final = 8
_MAX_DOUBLINGS: Final = 20
_MAX_NODES_TO_CHANGE_AT_ONCE: Final = 16
"""The node count above which a reservation changes at most once per tick (see `get_tick_s`).

Each change writes all reserved nodes to the event log.
"""


class ReservationPlanner:
    """The planner of node reservations for one cycle.

    Attributes:
        is_active: Whether the policy allows reservations. If not, callers may skip this object.
        change_count: How often a reservation has begun, moved or ended in this cycle.
        spare_reviews: How many more pods may search for nodes without waiting for their periodic
            review, because a reservation has just ended.
        min_age_s: The age at which a pod becomes a candidate for a reservation.
    """

    def __init__(self, state: State, evaluator: Evaluator) -> None:
        self.is_active = state.policy.reserve_after_s > 0
        self.change_count = 0
        self.min_age_s = state.policy.reserve_after_s
        has_ended = any(
            uid not in evaluator.reserved.held and find_release_cause(state, uid)
            for uid in state.node_reservations
        )
        self.spare_reviews = _SUCCESSORS if has_ended else 0
        self._has_more_nodes = False
        self._searches: Counter[tuple[str, str]] = Counter()
        self._state = state
        self._evaluator = evaluator
        self._held = evaluator.reserved.held
        self._now_s = get_reservation_time_s(state)
        # The holders whose reservations this cycle has not checked yet, in reverse queue order.
        self._unreviewed = sorted(
            ((each.rank, uid) for uid, each in self._held.items()), reverse=True
        )
        self._reviewed: set[str] = set()
        self._namespaces: set[tuple[str, str]] = set()
        self._tried: set[str] = set()
        self._taken: dict[str, set[str]] = {}
        self._taken_rows: list[int] = []
        self._decisions: dict[str, NodesReserved | NodesReleased] = {}

    @cached_property
    def reviews(self) -> ReviewWindow:
        """The window that selects the namespaces whose reservations this cycle reviews."""
        return get_review_window(self._state, get_tick_s(self._state))

    def keep_skipped_holder(self, until: Rank | None) -> Rank | None:
        """Keep or release the reservation of the next holder that the cycle has skipped.

        Only holders ahead of the queue position `until` are considered. A skipped holder loses its
        nodes only to the pods ahead of it, or if its source is unavailable.

        Returns:
            The rank of that holder, or None if there is no such holder.
        """
        while self._unreviewed and (until is None or self._unreviewed[-1][0] < until):
            rank, uid = self._unreviewed.pop()
            held = self._held.get(uid)
            if held is None or uid in self._reviewed:
                continue
            self._reviewed.add(uid)
            decision: NodesReserved | NodesReleased = held.event
            if not self._evaluator.filter.is_source_alive(held.holder.source):
                decision = build_nodes_released(held.event, ReleaseCause.NOT_WAITING)
            elif not (self._has_slot(held.holder) and self._are_nodes_available(held.event)):
                decision = _build_loss_of_nodes(held.event)
            self._record(held.holder, decision)
            return rank
        return None

    def finish(self, *, is_complete: bool) -> list[NodesReserved | NodesReleased]:
        """Return the decisions of this cycle. `is_complete` is False if its budget ran out."""
        while self.keep_skipped_holder(None):
            pass
        for uid, held in list(self._held.items()) if is_complete else ():
            # Release an overdue reservation if the cycle did not try its holder. An older pod of
            # the same class or gang is tried instead, so the reservation would never be reviewed.
            if uid not in self._tried and self._now_s >= held.event.review_at_s:
                self._record(held.holder, _build_loss_of_nodes(held.event))
        # Put releases first, so that no node has two holders if the cycle's size limit cuts off the
        # later decisions.
        return sorted(self._decisions.values(), key=lambda each: isinstance(each, NodesReserved))

    def note_placed(self, places: dict[str, NodeChoice]) -> None:
        """End the reservations of the pods that were just placed."""
        for uid in places.keys() & self._held.keys():
            del self._held[uid]
            self.change_count += 1
            self.spare_reviews = _SUCCESSORS
            self._decisions.pop(uid, None)
            if uid in self._state.node_reservations:
                self._evaluator.reserved.starting.update(places.values())

    def is_candidate(self, proxy: Proxy) -> bool:
        """Return whether a pod that fits nowhere has a reservation or is old enough for one."""
        self._tried.add(proxy.uid)
        if not self.is_active or proxy.uid in self._reviewed:
            return False
        if proxy.uid in self._held:
            # The pods ahead of a holder may just have reserved its nodes, or used up the limit on
            # the number of reserved nodes.
            event = self._held[proxy.uid].event
            is_displaced = self.change_count > 0 and not self._are_nodes_available(event)
            return self._has_more_nodes or is_displaced or self.is_due(event)
        if self._now_s < proxy.paused_until_s:
            self._mark_taken(proxy.paused_nodes)
        cutoff_s = self._now_s - self.min_age_s
        return (
            self._has_slot(proxy)
            and proxy.reserves_from_s <= self._now_s
            and (self.spare_reviews > 0 or self._has_review(proxy))
            and was_created_by(proxy, cutoff_s)
        )

    def review(self, proxy: Proxy, demand: Demand | None) -> None:
        """Create, move, renew or end the reservation of a candidate (see `is_candidate`).

        Args:
            proxy: A pod that fits nowhere, or the first waiting member of such a gang.
            demand: The pods that need nodes, or None if free nodes would not help.
        """
        self._reviewed.add(proxy.uid)
        held = self._held.get(proxy.uid)
        self._searches[proxy.source, proxy.namespace] += 1
        if held is None and self.spare_reviews:
            self.spare_reviews -= 1
        decision: NodesReserved | NodesReleased | None = None
        if demand is not None and self._has_slot(proxy) and not proxy.awaits_node:
            search = self._create_search(proxy, demand)
            if held is not None and self._may_keep_until_review(held.event, search):
                decision = held.event
            elif search.max_nodes > 0:
                self._evaluator.reserved.honor_reservations_ahead_of(proxy)
                decision = self._decide(proxy, held.event if held else None, search)
        if decision is None and held is not None:
            decision = _build_loss_of_nodes(held.event)
        if decision is not None:
            self._record(proxy, decision)

    def find_gang_move(self) -> NodesReserved | None:
        """Return a move of the first gang's reservation to nodes that have just become free.

        The fair order reviews reservations after its placements. By then, single pods would have
        taken the nodes that another gang has left. Discard the planner after this call.
        """
        queue = self._state.backlog.queue
        gangs = (each for each in self._held.values() if each.is_for_gang and each.holder.group)
        if (held := min(gangs, default=None)) is None or not self.is_due(held.event):
            return None
        proxy, current, members = held.holder, held.event, queue.groups[held.holder.group_key]
        if members.served or members.is_inferred or len(members.waiting) != members.size:
            return None
        for other in (each.event for each in self._held.values() if each.rank < held.rank):
            self._mark_taken((node.cluster, node.name) for node in other.nodes)
        classes = (queue.get_equivalence_class(uid) for *_, uid in members.waiting)
        demand = Demand(Counter(filter(None, classes)), members.may_span_clusters)
        search = self._create_search(proxy, demand)
        is_alive = self._evaluator.filter.is_source_alive(proxy.source)
        if not (is_alive and search.is_still_usable(current.nodes)):
            return None
        self._evaluator.reserved.honor_reservations_ahead_of(proxy)
        move = self._decide(proxy, current, search)
        self._evaluator.reserved.honor_reservations_ahead_of(None)
        if not isinstance(move, NodesReserved) or move.nodes == current.nodes:
            return None
        # Only the full review may take nodes from later holders, or use the nodes of a paused pod.
        for other in (each.event for each in self._held.values() if each.rank > held.rank):
            self._mark_taken((node.cluster, node.name) for node in other.nodes)
        for pods in queue.classes.values():
            first = self._state.backlog.proxies[pods.orders[0][2]]
            self._mark_taken(first.paused_nodes if self._now_s < first.paused_until_s else ())
        return move if self._are_nodes_available(move) else None

    def _create_search(self, proxy: Proxy, demand: Demand) -> NodeSearch:
        cutoff_s = compute_cutoff_s(proxy, self._now_s)
        long_lived = LongLivedPods(self._state, self._evaluator.scores, cutoff_s, self._now_s)
        return NodeSearch(self._evaluator, long_lived, demand, self._taken, self._taken_rows)

    def _may_keep_until_review(self, event: NodesReserved, search: NodeSearch) -> bool:
        is_within_limits = len(event.nodes) <= search.max_nodes and self._are_nodes_available(event)
        return is_within_limits and not self.is_due(event)

    def _decide(
        self, proxy: Proxy, current: NodesReserved | None, search: NodeSearch
    ) -> NodesReserved | NodesReleased | None:
        """Return the pod's current or new reservation, a release, or None if no nodes qualify."""
        if current is None:
            stalls, stalled = proxy.reservation_stalls, proxy.stalled_nodes
            plan = search.find_best_plan((), stalled)
            is_checked = self._state.features.needed_reservations
            if plan and is_checked and not can_be_overtaken(self._evaluator, proxy, plan):
                plan = None
            return plan and self._build_reservation(proxy, plan, stalls, stalled)
        stalls, stalled = current.stalls, current.stalled_nodes
        if not search.is_still_usable(current.nodes):
            plan = search.find_best_plan(current.nodes, stalled)
            return plan and self._build_reservation(proxy, plan, stalls, stalled)
        return self._review_usable(proxy, current, search)

    def _review_usable(
        self, proxy: Proxy, current: NodesReserved, search: NodeSearch
    ) -> NodesReserved | NodesReleased:
        """Keep, move, renew or pause a reservation whose nodes still suit its holder."""
        stalls, stalled = current.stalls, current.stalled_nodes
        is_from_this_tick = current.review_at_s == self._compute_review_time_s(proxy, stalls)
        is_large = len(current.nodes) > _MAX_NODES_TO_CHANGE_AT_ONCE
        if is_from_this_tick and is_large:
            return current
        present = search.evaluate(current.nodes, stalled)
        # Backfilled pods use the reserved nodes, but end before the holder is due to start. The
        # capacity that they take is therefore no reason to move the reservation.
        has_known_start = self._now_s < current.start_by_s
        to_beat = (
            min(present.shortfall, current.shortfall) if has_known_start else present.shortfall
        )
        best = search.find_best_plan(current.nodes, stalled)
        if best is not None and best.is_better_than(present._replace(shortfall=to_beat)):
            move = self._build_reservation(proxy, best, stalls, stalled)
            if accepted := accept_as_progress(self._state, current, move):
                return accepted
            if self._now_s < current.review_at_s and not is_large:
                return msgspec.structs.replace(
                    move, shortfall=current.shortfall, review_at_s=current.review_at_s
                )
        if has_known_start and 0 < self._compute_known_start_s(present) < current.start_by_s:
            return self._build_reservation(proxy, present, stalls, stalled)
        if self._now_s < current.review_at_s:
            return self._update_estimate(proxy, current, present)
        starts_soon = has_known_start and current.start_by_s <= self._now_s + MAX_KNOWN_WAIT_S
        if present.shortfall < current.shortfall or starts_soon:
            return self._build_reservation(proxy, present, stalls, stalled)
        return self._handle_stall(proxy, current, present.blocked, search)

    def _update_estimate(
        self, proxy: Proxy, current: NodesReserved, plan: NodePlan
    ) -> NodesReserved:
        """Return the reservation, with a new time for backfilling if the awaited pod has ended."""
        if self._now_s >= current.backfill_until_s or get_backfill_end_s(self._state, current):
            return current
        until_s, awaited = self._estimate_drain(proxy, plan, current.since_s)
        # The reservation has already used its source's exemption, if it needed one.
        return msgspec.structs.replace(
            current, backfill_until_s=until_s, awaited=awaited, is_exempt=False
        )

    def _handle_stall(
        self, proxy: Proxy, current: NodesReserved, blocked: Sequence[NodeId], search: NodeSearch
    ) -> NodesReserved | NodesReleased:
        """Move a stalled reservation to nodes that it has not tried yet, or else pause it."""
        stalled = tuple(dict.fromkeys((*blocked, *current.stalled_nodes)))[:MAX_STALLED_NODES]
        plan = search.find_best_plan(current.nodes, stalled)
        stalls = current.stalls + 1
        has_alternative = bool(blocked) and plan is not None and not plan.stalled_count
        if has_alternative and plan is not None and stalls % _STALLS_PER_PAUSE:
            return self._build_reservation(proxy, plan, stalls, stalled)
        retry_at_s = min(self._now_s + self._get_timeout_s(current.stalls), MAX_AMOUNT)
        has_outlasting_pods = self._state.features.pod_lifetimes and not has_alternative
        return msgspec.structs.replace(
            build_nodes_released(current, ReleaseCause.STALLED),
            retry_at_s=retry_at_s,
            # No pod may reserve the nodes in the first half of the pause. Otherwise two large pods
            # could take turns on nodes that never drain, and block all other pods forever.
            paused_nodes=tuple((node.cluster, node.name) for node in current.nodes),
            paused_until_s=(self._now_s + retry_at_s) // 2,
            stalls=stalls,
            # Once all nodes have been tried, the next reservation starts again with the best ones.
            stalled_nodes=stalled if has_alternative else (),
            # A pod that has only just started did not cause the stall.
            long_lived_by_s=self._now_s - self._get_timeout_s(0) // 2 if has_outlasting_pods else 0,
        )

    def _build_reservation(
        self, proxy: Proxy, plan: NodePlan, stalls: int, stalled: Sequence[NodeId]
    ) -> NodesReserved:
        start_by_s, since_s, drain = self._compute_known_start_s(plan), 0, DrainEstimate()
        if self._state.features.pod_lifetimes:
            held = self._held.get(proxy.uid)
            since_s = held.event.since_s if held else self._now_s
            # A known start is a guarantee, which a wrong estimate must not break.
            if not start_by_s and stalls < _MAX_STALLS_WITH_BACKFILL:
                drain = self._estimate_drain(proxy, plan, since_s)
        return NodesReserved(
            uid=proxy.uid,
            source=proxy.source,
            namespace=proxy.namespace,
            name=proxy.name,
            nodes=plan.nodes,
            position=self._evaluator.queue.get_new_position(proxy.queue_sort_key),
            shortfall=min(plan.shortfall, MAX_AMOUNT),
            review_at_s=self._compute_review_time_s(proxy, stalls),
            start_by_s=start_by_s,
            since_s=since_s,
            backfill_until_s=drain.until_s,
            awaited=drain.awaited,
            stalls=stalls,
            stalled_nodes=tuple(stalled),
        )

    def _estimate_drain(self, proxy: Proxy, plan: NodePlan, since_s: int) -> DrainEstimate:
        cutoff_s = compute_cutoff_s(proxy, self._now_s)
        return estimate_drain(self._evaluator, plan.nodes, (cutoff_s, since_s))

    def _compute_known_start_s(self, plan: NodePlan) -> int:
        if plan.awaits_limit:
            return 0
        return compute_known_start_s(self._state, self._evaluator, plan.nodes)

    def _compute_review_time_s(self, proxy: Proxy, stalls: int) -> int:
        timeout_s = self._get_timeout_s(stalls)
        if proxy.long_lived_by_s:
            # Each stall now delays the holder until the blocking pods have ended. Among long jobs,
            # doubling alone would need too many stalls to reach their run time.
            timeout_s = max(timeout_s, compute_wait_s(proxy, self._now_s) // 4)
        return min(self._now_s + timeout_s, MAX_AMOUNT)

    def _get_timeout_s(self, stalls: int) -> int:
        patience_s = max(2 * self._state.policy.reserve_after_s, MIN_PATIENCE_S)
        return patience_s << min(stalls // _STALLS_PER_DOUBLING, _MAX_DOUBLINGS)

    def _has_review(self, proxy: Proxy) -> bool:
        """Return whether a pod without a reservation may search for nodes in this cycle.

        The first `_SEARCHES_PER_NAMESPACE` candidates of a namespace may search in each of its
        reviews. If they find no nodes, each review also admits a different subset of the others.
        """
        reviews, namespace = self.reviews, (proxy.source, proxy.namespace)
        if not reviews.includes(proxy.namespace):
            return False
        if not reviews.period_ms or self._searches[namespace] < _SEARCHES_PER_NAMESPACE:
            return True
        turns = 1 + len(self._state.backlog.queue.namespaces[namespace]) // _SEARCHES_PER_NAMESPACE
        period = (reviews.until_ms - get_review_phase(proxy.namespace)) // reviews.period_ms
        return (period + get_review_phase(proxy.uid)) % turns == 0

    def is_due(self, event: NodesReserved) -> bool:
        """Return whether a reservation must be reviewed in this cycle."""
        return self._now_s >= event.review_at_s or self.reviews.includes(event.namespace)

    def _has_slot(self, proxy: Proxy) -> bool:
        is_first_in_namespace = (proxy.source, proxy.namespace) not in self._namespaces
        return is_first_in_namespace and len(self._namespaces) < MAX_RESERVATIONS

    def _are_nodes_available(self, event: NodesReserved) -> bool:
        names: dict[str, list[str]] = {}
        for node in event.nodes:
            names.setdefault(node.cluster, []).append(node.name)
        for cluster, wanted in names.items():
            taken = self._taken.get(cluster, set())
            if not taken.isdisjoint(wanted) or len(wanted) > count_reservable_nodes(
                self._state, cluster, len(taken)
            ):
                return False
        return True

    def _record(self, proxy: Proxy, decision: NodesReserved | NodesReleased) -> None:
        if decision is not self._state.node_reservations.get(proxy.uid):
            self._decisions[proxy.uid] = decision
            self.change_count += 1
            held = self._held.get(proxy.uid)
            if isinstance(decision, NodesReserved):
                self._has_more_nodes |= held is None or len(decision.nodes) > len(held.event.nodes)
        if isinstance(decision, NodesReleased):
            del self._held[proxy.uid]
            self._mark_taken(decision.paused_nodes)
            if decision.reason is ReleaseCause.STALLED:
                self.spare_reviews = _SUCCESSORS
            return
        if proxy.uid in self._decisions:
            self._held[proxy.uid] = HeldReservation(
                self._evaluator.queue.get_reservation_rank(proxy.queue_sort_key, decision),
                proxy,
                decision,
            )
        self._namespaces.add((proxy.source, proxy.namespace))
        self._mark_taken((node.cluster, node.name) for node in decision.nodes)

    def _mark_taken(self, nodes: Iterable[NodeId]) -> None:
        """Keep the pods behind the current pod from reserving these nodes."""
        for cluster, name in nodes:
            names = self._taken.setdefault(cluster, set())
            row = self._evaluator.scores.columns.find_row(cluster, name)
            if row is not None and name not in names:
                self._taken_rows.append(row)
            names.add(name)


def _build_loss_of_nodes(event: NodesReserved) -> NodesReleased:
    """Release the nodes of a pod that still waits, and keep its record of stalled reservations."""
    released = build_nodes_released(event, ReleaseCause.UNAVAILABLE)
    return msgspec.structs.replace(released, stalls=event.stalls, stalled_nodes=event.stalled_nodes)
