"""Places waiting pods by filtering and scoring clusters, and booking a node.

Pods are handled in queue order. Each pod goes to the cluster with the highest score and books
capacity on a node there, so the next pod sees only the remainder. If the pod fits nowhere, it goes
to a cluster where it can preempt lower-priority pods, or else to one that can scale up.

A pod that fits nowhere and has waited too long reserves nodes (see `reservations`).

Free capacity only shrinks within a cycle. Once a pod fits nowhere, the cycle therefore skips the
rest of its equivalence class. At the end, the remaining pods are deferred with the reasons that
apply at that point. A pod's reasons are recorded again only if they changed.

Each namespace first gets an equal share of the cycle's budget, and can use more only after the
others. A hundred thousand pods in one namespace thus do not delay the first pods of another. The
number of equivalence classes per cycle is shared in the same way, and the next cycle continues with
the classes that were left out.
"""

from __future__ import annotations

import math
from collections import Counter
from itertools import chain
from typing import Final, NamedTuple

import msgspec

from mcs.decisions.capacity.scale_up import may_scale_up
from mcs.decisions.constraints.backoff import list_search_stages
from mcs.decisions.constraints.consent import get_source_access
from mcs.decisions.constraints.runtime_classes import resolve_runtime_class
from mcs.decisions.constraints.topology import TopologyPlanner
from mcs.decisions.cycle_budget import CycleBudget
from mcs.decisions.decision_limits import shorten_verdicts
from mcs.decisions.evaluation.evaluator import ClusterSelector, NodeChoice
from mcs.decisions.evaluation.preemption import PreemptionPlanner
from mcs.decisions.evaluation.refusals import exclude_too_small_clusters
from mcs.decisions.evaluation.reserved import MAX_AVOIDED_NODES
from mcs.decisions.groups.gang_scheduling import (
    GangOutcome,
    choose_source_without_node,
    mark_gang_start,
    mark_group_too_large,
    pin_to_group_cluster,
    place_group,
)
from mcs.decisions.groups.inferred_placement import (
    pin_follower,
    place_inferred_group,
    refine_member_verdicts,
)
from mcs.decisions.placement.pod_decisions import (
    build_pod_deferred,
    build_pod_placed,
    shorten_details,
)
from mcs.decisions.placement.relocation import relocate_stuck_pods
from mcs.decisions.queue.active_queue import ActiveQueue
from mcs.decisions.reservations.demand import Demand
from mcs.decisions.reservations.planner import ReservationPlanner
from mcs.events.decisions import GroupExceedsCycleBudget, PodPlaced
from mcs.names import PodKey, format_delegate_name
from mcs.projections.equivalence import EquivalenceClass, QueueOrder, WaitingReasons
from mcs.projections.groups import GroupKey
from mcs.projections.prospective_nodes import is_prospective_node
from mcs.projections.proxy import Proxy
from mcs.projections.state import State

MAX_CLASSES: Final = 512
"""The most equivalence classes that a cycle evaluates. A new class costs up to a millisecond."""

PLACING_BYTES: Final = 256 * 1024
"""The bytes of single-pod placements per cycle, which bounds the duration of a cycle.

A pod group may use the whole budget instead. Each pair of source and target needs its own frame in
a cycle, so with many pairs, halving this value would raise the cost per pod by a quarter.
"""


class PlacementOptions(NamedTuple):
    """The ways in which a simulated cycle can differ from a cycle of the real scheduler.

    Attributes:
        max_classes: The most equivalence classes that the cycle evaluates.
        updates_reasons: Whether a pod that was deferred is deferred again if its reasons change.
            The first deferral always takes place, because the search for preemption victims
            depends on which pods have been deferred.
    """

    max_classes: int
    updates_reasons: bool


def place_pods(state: State, budget: CycleBudget, options: PlacementOptions | None = None) -> bool:
    """Place or defer every waiting pod, and then move the pods that cannot start.

    Even without waiting pods, this updates the capacity caches, so that the next pod is placed
    quickly.

    Returns:
        False if the budget ran out first.
    """
    cycle = PlacementCycle(state, budget, options)
    if not cycle.run():
        return False
    # A preemption planner examines only a limited number of nodes. Placing pods uses up part of
    # that limit, unless a cache lets the scheduler skip the work. Relocation gets a new planner
    # with the full limit, so that its decisions do not depend on the state of a cache.
    return relocate_stuck_pods(
        state, cycle.selection, PreemptionPlanner(state, cycle.selection), budget
    )


class UnplacedPods(NamedTuple):
    """An equivalence class whose next pod could not be placed.

    Attributes:
        pods: The class.
        judged_as: The class whose verdicts apply. It differs if the pods must follow their group.
        reasons: The reason why the whole group waits, if that is the cause.
        proxy: The pod that could not be placed.
    """

    proxy: Proxy
    pods: EquivalenceClass
    judged_as: EquivalenceClass
    reasons: WaitingReasons | None


class PlacementCycle:
    """The part of a scheduling cycle that places or defers the waiting pods.

    A reader sets `apart`, so that the cycle does not change the scores that the state caches.
    """

    def __init__(
        self,
        state: State,
        budget: CycleBudget,
        options: PlacementOptions | None = None,
        *,
        apart: bool = False,
    ) -> None:
        self._state = state
        self._options = options or PlacementOptions(MAX_CLASSES, updates_reasons=True)
        self._budget = budget
        self._end = budget.bytes + PLACING_BYTES
        self.selection = ClusterSelector(state, apart=apart)
        self.preemption = PreemptionPlanner(state, self.selection)
        self._topology = TopologyPlanner(state, self.selection)
        self._reservations = ReservationPlanner(state, self.selection)
        self._names: set[tuple[str, str, str]] = set()
        self._placed_uids: set[str] = set()
        self._unplaced: list[UnplacedPods] = []
        self._groups: dict[GroupKey, GangOutcome] = {}

    def run(self) -> bool:
        """Place the pods that fit and defer the others. Return False if the budget runs out."""
        scores = self.selection.scores
        # Skip the work if nothing has changed since a cycle that decided nothing.
        if scores.settled in self._get_versions():
            return True
        classes, has_all_classes = self._select_classes()
        before = self._budget.bytes
        if not (self._place_and_reserve(classes) and all(map(self._defer, self._unplaced))):
            return False
        self.selection.reserved.honor_reservations_ahead_of(None)
        if self._budget.bytes == before:
            # This cycle decided nothing. Record the version of the state, so that later cycles can
            # skip their work until the state changes. The version must be computed again, because
            # the temporary bookings of this cycle have changed it.
            version, partial_version = self._get_versions()
            is_complete = has_all_classes and self.preemption.is_search_complete
            is_lasting = is_complete and not self._reservations.has_searched
            scores.settled = version if is_lasting else partial_version
        return True

    def _get_versions(self) -> tuple[object, object]:
        """Return the two keys under which a cycle without decisions can be remembered.

        The first key is for a complete cycle, and the second for a partial cycle.

        A partial cycle evaluates only some classes or clusters. Its key includes the cycle
        number, because the next cycle evaluates others. A cycle that searched for nodes to reserve
        uses the second key too, because its result depends on which pods use a node, and not only
        on the free capacity. A known start also depends on the start times of those pods.
        """
        version = self.selection.get_cache_key(self._state), self._options
        usage_changes = sum(each.change_count for each in self._state.inventory.usage.values())
        has_known_start = any(each.start_by_s for each in self._state.node_reservations.values())
        observed = has_known_start and self._state.observed.sequence
        return version, (version, self._state.cycle, usage_changes, observed)

    def place_without_deferring(self, *, seeks_better_nodes: bool = True) -> bool:
        """Place pods and reserve nodes, but defer no pod. Return False if the budget runs out.

        For `seeks_better_nodes`, see `ReservationPlanner`.
        """
        self._reservations.seeks_better_nodes = seeks_better_nodes
        is_complete = self._place_and_reserve(self._select_classes()[0])
        self.selection.reserved.honor_reservations_ahead_of(None)
        return is_complete

    def _place_and_reserve(self, classes: list[EquivalenceClass]) -> bool:
        """Place the pods that fit and update reservations. Return False if the budget runs out."""
        is_complete = self._place(classes)
        # The placements of a full cycle rely on its reservations too, so those are always recorded.
        decisions = self._reservations.finish(is_complete=is_complete)
        return all(map(self._budget.try_add_decision, decisions)) and is_complete

    def try_pods_ahead_of(self, proxy: Proxy) -> None:
        """Place or reserve nodes for the pods ahead of a waiting pod, and then begin its turn."""
        queue = ActiveQueue(self._select_classes()[0])
        for number, pods, order in queue:
            if order >= proxy.queue_sort_key or not self._place_next(queue, number, pods, order[2]):
                break
        self._reservations.begin_turn(proxy)

    def _select_classes(self) -> tuple[list[EquivalenceClass], bool]:
        """Return the equivalence classes for this cycle, and whether no class was omitted."""
        by_namespace: dict[tuple[str, str], list[EquivalenceClass]] = {}
        for key, pods in self._state.backlog.queue.classes.items():
            if self.selection.filter.is_source_alive(key.source):
                by_namespace.setdefault((key.source, key.namespace), []).append(pods)
        share = max(1, self._options.max_classes // max(1, len(by_namespace)))
        count = sum(map(len, by_namespace.values()))
        selected: list[EquivalenceClass] = []
        for classes in by_namespace.values():
            if len(classes) > share:
                classes.sort(key=lambda pods: pods.orders[0])
                begin = self._state.cycle * share % len(classes)
                rotated = classes[begin:] + classes[:begin]
                classes[:] = (*rotated[:share], *self._reservations.select_paused(rotated[share:]))
            selected += classes
        if len(selected) < count:
            # A holder must start as soon as its nodes have room, because they are idle until then.
            holders = map(
                self._state.backlog.queue.get_equivalence_class, self.selection.reserved.held
            )
            is_alive = self.selection.filter.is_source_alive
            alive = (pods for pods in holders if pods is not None and is_alive(pods.key.source))
            selected = list(dict.fromkeys((*selected, *alive)))
        return selected, len(selected) == count

    def _place(self, classes: list[EquivalenceClass]) -> bool:
        """Place all pods that fit in queue order. Return False if the budget runs out.

        The first pass limits each namespace to its share of the budget, and the second pass has no
        shares.
        """
        queue, over_share = ActiveQueue(classes), list[tuple[QueueOrder, int]]()
        spent: Counter[tuple[str, str]] = Counter()
        share = self._compute_share({(pods.key.source, pods.key.namespace) for pods in classes})
        while True:
            for number, pods, order in queue:
                namespace = (pods.key.source, pods.key.namespace)
                if spent[namespace] > share:
                    over_share.append((order, number))
                    continue
                before = self._budget.bytes
                if share == math.inf and before >= self._end:
                    return False
                if not self._place_next(queue, number, pods, order[2]):
                    return False
                spent[namespace] += self._budget.bytes - before
            if not over_share:
                return True
            for order, number in over_share:
                queue.requeue(order, number)
            over_share, share = [], math.inf

    def _compute_share(self, namespaces: set[tuple[str, str]]) -> float:
        return min(PLACING_BYTES, self._state.policy.cycle_bytes) // max(1, len(namespaces))

    def _place_next(
        self, queue: ActiveQueue, number: int, pods: EquivalenceClass, uid: str
    ) -> bool:
        """Try to place the next pod of an equivalence class. Return False if the cycle is full."""
        followed, proxy = pods, self._state.backlog.proxies[uid]
        if self.selection.reserved.held or self.selection.reserved.nodes:
            self._reservations.begin_turn(proxy)
        if pods.key.group and not pods.key.problem:
            outcome = self._evaluate_group(proxy.group_key)
            if outcome is None:
                return False
            # The required members of the pod group were just placed together. Any additional
            # members are placed in the next cycle.
            if outcome.places or outcome.is_gathering:
                return True
            followed = pin_follower(self.selection, pods, proxy, outcome.group_cluster)
            if outcome.waiting_for is not None or not outcome.fits:
                self._unplaced.append(UnplacedPods(proxy, pods, followed, outcome.waiting_for))
                self._reserve_for_gang(proxy, outcome)
                return True
        choice = self._choose(followed, proxy)
        if choice is None:
            self._unplaced.append(UnplacedPods(proxy, pods, followed, None))
            self._reserve_for_pod(proxy, followed)
            return True
        event = self._build_decision(proxy, choice)
        if not self._budget.try_add_decision(event):
            return False
        if choice.node:
            self.selection.book(choice, event.requests)
        if self.selection.limits.is_active:
            self.selection.limits.book(proxy.source, choice.target, event.requests)
        if proxy.constraints.topology:
            self._topology.count_placement(proxy, choice)
        if proxy.group is not None:
            self._pin_group(proxy, choice.target)
        if uid in self.selection.reserved.held:
            self._reservations.note_placed({uid: choice})
        self._placed_uids.add(uid)
        queue.enqueue_next_pod(number)
        return True

    def _reserve_for_pod(self, proxy: Proxy, pods: EquivalenceClass) -> None:
        """Let a single pod that fits nowhere reserve a node, if it has waited long enough."""
        if self._reservations.is_candidate(proxy):
            # The last variant allows every node that the pod's topology rules allow.
            widest = list(self._topology.list_variants(pods))[-1:]
            self._reservations.review(proxy, Demand({widest[0]: 1}) if widest else None)

    def _reserve_for_gang(self, proxy: Proxy, outcome: GangOutcome) -> None:
        """Let a gang that fits nowhere reserve nodes, if `proxy` is its first waiting member."""
        members = self._state.backlog.queue.groups[proxy.group_key]
        if members.waiting[0][2] != proxy.uid or not self._reservations.is_candidate(proxy):
            return
        counts = {
            pin_to_group_cluster(pods, outcome.group_cluster): count
            for pods, count in Counter(outcome.unplaced).items()
        }
        demand = Demand(counts, members.may_span_clusters, outcome.unsuitable, outcome.conflicts)
        self._reservations.review(proxy, demand if counts else None)

    def _choose(self, pods: EquivalenceClass, proxy: Proxy) -> NodeChoice | None:
        """Choose a node by free capacity, preemption or scale-up, preferring untried clusters."""
        stages = list_search_stages(pods)
        if pods.constraints.topology:
            stages = chain.from_iterable(map(self._topology.list_variants, stages))
        for stage in stages:
            choice = self.selection.choose(stage) or self.preemption.choose(stage)
            # If the source's autoscaler is already adding a node, no other cluster may add one.
            growth = None if choice or proxy.awaits_node else self.selection.scale_up_selector
            if growth is not None and may_scale_up(self._state, proxy):
                choice = growth.choose(stage)
            if choice is None and proxy.group is not None:
                choice = choose_source_without_node(self._state, self.selection, stage, proxy)
            if choice is not None:
                return choice
        return None

    def _pin_group(self, proxy: Proxy, target: str) -> None:
        """Pin a pod group to this member's target, unless the group is pinned or may spread."""
        members = self._state.backlog.queue.groups[proxy.group_key]
        if not self._groups[proxy.group_key].group_cluster and not members.may_span_clusters:
            self._groups[proxy.group_key] = GangOutcome(group_cluster=target)

    def _evaluate_group(self, gang: GroupKey) -> GangOutcome | None:
        """Place a pod group once per cycle and return the result, or None if the cycle is full."""
        cached = self._groups.get(gang)
        if cached is not None:
            return cached
        members = self._state.backlog.queue.groups[gang]
        if members.is_inferred:
            outcome = place_inferred_group(self._state, self.selection, self.preemption, members)
        else:
            outcome = place_group(self._state, self.selection, self.preemption, gang)
        proxies = self._state.backlog.proxies
        events = [
            self._build_decision(proxies[uid], choice) for uid, choice in outcome.places.items()
        ]
        events = self._shrink_to_fit_cycle(mark_gang_start(self._state, outcome, events))
        if events and not self._budget.try_add_all_decisions(events):
            for event in events:
                self.selection.cancel_booking(outcome.places[event.uid], event.requests)
                self.selection.limits.book(event.source, event.target, event.requests, -1)
            if self._budget.fits_empty_cycle(events):
                return None
            outcome = GangOutcome(waiting_for=WaitingReasons({}, GroupExceedsCycleBudget()))
            if members.is_inferred:
                outcome = GangOutcome(group_cluster=events[0].target)
        self._groups[gang] = outcome
        self._reservations.note_placed(outcome.places)
        self._placed_uids.update(outcome.places)
        return outcome

    def _shrink_to_fit_cycle(self, events: list[PodPlaced]) -> list[PodPlaced]:
        """Let a group's pods prefer their nodes if the lists of avoided nodes are too large."""
        if not any(event.avoids for event in events) or self._budget.fits_empty_cycle(events):
            return events
        return [
            msgspec.structs.replace(event, avoids=(), prefers_node=_is_real_node(event.node))
            for event in events
        ]

    def _build_decision(self, proxy: Proxy, choice: NodeChoice) -> PodPlaced:
        """Build the decision to place a pod, and mark its delegate's name as used in this cycle."""
        name = self._choose_delegate_name(proxy, choice.target)
        self._names.add((choice.target, proxy.namespace, name))
        proxy = resolve_runtime_class(self._state, proxy, choice.target)
        target = self._state.membership.members[choice.target]
        access = get_source_access(self._state.objects, proxy, target)
        victims, avoids = self.preemption.pop_victims(choice), self._list_avoided(proxy, choice)
        # If the list of avoided nodes has to be cut, the preferred node keeps the pod off the rest.
        prefers_node = self.selection.is_packed(proxy.requests) or len(avoids) > MAX_AVOIDED_NODES
        return build_pod_placed(
            proxy,
            choice,
            name,
            victims,
            access,
            prefers_node=prefers_node and _is_real_node(choice.node),
            avoids=avoids[:MAX_AVOIDED_NODES],
        )

    def _list_avoided(self, proxy: Proxy, choice: NodeChoice) -> tuple[str, ...]:
        """Return the nodes of the chosen target that are reserved for other pods."""
        reserved = self.selection.reserved
        if not (reserved.nodes or reserved.starting):
            return ()
        pods = self._state.backlog.queue.get_equivalence_class(proxy.uid)
        assert pods is not None, "only a waiting pod can be placed"
        names = reserved.list_nodes_to_avoid(pods, choice.target)
        return tuple(name for name in names if name != choice.node)

    def _defer(self, unplaced: UnplacedPods) -> bool:
        """Defer each unplaced pod whose reasons changed. Return False if the cycle is full."""
        if not (self._options.updates_reasons or unplaced.pods.has_pods_without_reasons):
            return True
        reasons, proxies = unplaced.reasons, self._state.backlog.proxies
        if reasons is None:
            self.selection.reserved.honor_reservations_ahead_of(unplaced.proxy)
            verdicts = self.selection.get_verdicts(unplaced.judged_as)
            first = proxies[unplaced.pods.orders[0][2]]
            if first.is_in_inferred_group and not first.problem:
                outcome = self._groups[first.group_key]
                verdicts = refine_member_verdicts(
                    self._state, self.selection, unplaced.pods, verdicts, outcome
                )
            if unplaced.pods.key.blocked:
                verdicts = exclude_too_small_clusters(self._state, first, verdicts)
            verdicts = self._topology.add_exclusions(unplaced.pods, verdicts)
            if unplaced.pods.key.group:
                verdicts = self.selection.limits.add_group_verdicts(first, verdicts)
                verdicts = mark_group_too_large(verdicts)
            waiting_count = self._state.backlog.queue.count - len(self._placed_uids)
            verdicts = self.selection.reserved.mark_verdicts_for_log(
                unplaced.proxy, unplaced.pods, verdicts, waiting_count
            )
            if self._state.features.short_details:
                verdicts = shorten_details(verdicts)
            if self._state.features.size_limits:
                verdicts = shorten_verdicts(verdicts)
            reasons = WaitingReasons(verdicts)
        changed = (
            proxies[uid]
            for uid in unplaced.pods.list_pods_with_stale_reasons(reasons)
            if uid not in self._placed_uids
        )
        return all(
            self._budget.try_add_decision(build_pod_deferred(proxy, reasons)) for proxy in changed
        )

    def _choose_delegate_name(self, proxy: Proxy, target: str) -> str:
        """Return a delegate name that no live placement and no decision of this cycle uses."""
        # A pod that runs in its source cluster needs no separate delegate, so the placement uses
        # the name of the pod itself.
        if target == proxy.source and proxy.can_run_locally:
            return proxy.name
        key = PodKey(proxy.namespace, proxy.name)
        name = format_delegate_name(proxy.source, key)
        full_name = (target, proxy.namespace, name)
        if full_name in self._state.ledger.names or full_name in self._names:
            return format_delegate_name(proxy.source, key, salt=proxy.uid)
        return name


def _is_real_node(name: str) -> bool:
    return bool(name) and not is_prospective_node(name)
