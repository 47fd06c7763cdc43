"""Tries to place the next pod in the queue, alone or together with its group.

A pod goes to the cluster with the highest score, and books capacity on a node there. If the pod
fits nowhere, it goes to a cluster where it can preempt lower-priority pods, or else to a cluster
that can scale up.
"""

from __future__ import annotations

from collections.abc import Iterable
from itertools import chain
from typing import Final

import msgspec

from mcs.decisions.capacity.node_chooser import NodeChoice
from mcs.decisions.capacity.scale_up import may_scale_up
from mcs.decisions.constraints.backoff import list_search_stages
from mcs.decisions.cycle_budget import CycleBudget
from mcs.decisions.evaluation.evaluator import Evaluator
from mcs.decisions.evaluation.preemption import PreemptionPlanner
from mcs.decisions.groups.gang_scheduling import (
    GangOutcome,
    choose_source_without_node,
    mark_gang_start,
    place_during_restart,
    place_group,
)
from mcs.decisions.groups.inferred_placement import pin_follower, place_inferred_group
from mcs.decisions.groups.source_trial import try_source
from mcs.decisions.parking.refusal import Refusal
from mcs.decisions.placement.long_lived_packing import (
    choose_beside_long_lived,
    is_packed_as_long_lived,
)
from mcs.decisions.placement.owners import OwnersPass
from mcs.decisions.placement.placement_builder import PlacementBuilder
from mcs.decisions.placement.shares import NamespaceShares
from mcs.decisions.queue.active_queue import ActiveQueue, Turn
from mcs.events.decisions import GroupExceedsCycleBudget
from mcs.projections.equivalence import EquivalenceClass, WaitingReasons
from mcs.projections.groups import GroupKey
from mcs.projections.proxy import Proxy

_CLUSTERS_PER_UNIT_OF_WORK: Final = 5


class Attempt(msgspec.Struct, gc=False):
    """The result of one attempt to place a pod.

    If all fields are empty, the pod was already placed together with its group.

    Attributes:
        places: The node of each pod that was placed, by UID.
        refusal: The record of the failed attempt, if the pod must wait.
        must_yield: Whether the pod fits, but must wait for a later turn. The pod could take the
            room of a postponed pod (see `shares`), or would be remote during the owners' pass.
    """

    places: dict[str, NodeChoice]
    refusal: Refusal | None = None
    must_yield: bool = False


class Placer:
    """The step of a cycle that chooses and books nodes for a pod or its group.

    Attributes:
        groups: The result for each group that the cycle has evaluated.
        owners: The current `OwnersPass`, which accepts only local placements, or None.
    """

    def __init__(
        self,
        evaluator: Evaluator,
        preemption: PreemptionPlanner,
        queue: ActiveQueue,
        shares: NamespaceShares,
        budget: CycleBudget,
    ) -> None:
        self.preemption = preemption
        self._queue = queue
        self._shares = shares
        self.groups: dict[GroupKey, GangOutcome] = {}
        self.owners: OwnersPass | None = None
        self._state = evaluator.state
        self._evaluator = evaluator
        self._budget = budget
        self._without_silent: dict[EquivalenceClass, EquivalenceClass] = {}
        self._builder = PlacementBuilder(evaluator, self.preemption)

    def try_pod(self, turn: Turn) -> Attempt | None:
        """Place a pod or its group, or refuse the pod. Return None if the cycle is full."""
        pods, proxy = turn.pods, self._state.backlog.proxies[turn.uid]
        self._evaluator.reserved.honor_reservations_ahead_of(proxy)
        if self.owners is not None and self.owners.can_only_preempt(pods, self.preemption):
            return Attempt({}, must_yield=True)
        if pods.key.group and not pods.key.problem:
            return self._try_member(turn, proxy)
        if (choice := self.choose(pods, proxy)) is None:
            return Attempt(
                {}, Refusal(proxy=proxy, sort_key=turn.sort_key, pods=pods, variant=pods)
            )
        if self.owners is not None and choice.target != proxy.source:
            self.preemption.pop_victims(choice)
            choice = self.owners.choose_local_node(pods, proxy) or choice
        return self._place(turn, proxy, pods, choice)

    def choose(self, pods: EquivalenceClass, proxy: Proxy) -> NodeChoice | None:
        """Choose a node for a pod, trying its variants from the most to the least restricted."""
        evaluator = self._evaluator
        has_order = pods.key.tried or evaluator.silent
        for stage in self.list_stages(pods) if has_order else evaluator.list_stages(pods):
            if stage.constraints is not pods.constraints:
                # A stage with its own node constraints, such as the zones of a spread rule, is
                # expensive. It is built again for every pod, and needs its own node filter.
                evaluator.work += len(evaluator.clusters) // _CLUSTERS_PER_UNIT_OF_WORK
            if (choice := self.choose_in_stage(stage, proxy)) is not None:
                return choice
        return None

    def choose_in_stage(self, stage: EquivalenceClass, proxy: Proxy) -> NodeChoice | None:
        """Choose a node by free capacity, by preemption or by scale-up, in that order."""
        evaluator = self._evaluator
        choice = evaluator.choose(stage)
        if choice and is_packed_as_long_lived(evaluator, proxy):
            return choose_beside_long_lived(evaluator, stage, choice)
        choice = choice or self.preemption.choose(stage)
        # If the source's autoscaler is already adding a node, no other cluster may add one.
        may_grow = choice is None and not proxy.awaits_node and evaluator.prospective
        if may_grow and may_scale_up(self._state, proxy):
            choice = evaluator.choose(stage, grows=True)
        if choice is None and proxy.group is not None:
            choice = choose_source_without_node(self._state, evaluator, stage, proxy)
        return choice

    def list_stages(self, pods: EquivalenceClass) -> Iterable[EquivalenceClass]:
        """Yield a class's variants to try. Early variants skip failed or unresponsive clusters."""
        evaluator, variants = self._evaluator, self._without_silent
        stages = chain.from_iterable(map(evaluator.list_stages, list_search_stages(pods)))
        # Clusters that have missed heartbeats are skipped only after the constraints have built
        # their stages, because the replicas in those clusters still count for topology rules.
        silent, postponed = evaluator.silent - {pods.key.source}, []
        for stage in stages:
            if silent:
                postponed.append(stage)
                # Reuse the same variant for all pods of a class, because the evaluator caches its
                # results by variant.
                if stage not in variants:
                    variants[stage] = stage.skip_clusters(silent)
            yield variants.get(stage, stage)
        yield from postponed

    def _place(
        self, turn: Turn, proxy: Proxy, variant: EquivalenceClass, choice: NodeChoice
    ) -> Attempt | None:
        is_restricted = self._shares.postponed or self.owners is not None
        if is_restricted and not self._may_go_alone(turn.pods, variant, choice):
            self.preemption.pop_victims(choice)
            return Attempt({}, must_yield=True)
        if not self._budget.try_add_decision(self._builder.build(proxy, turn.pods, choice)):
            return None
        self._evaluator.book(turn.pods, choice)
        self._queue.enqueue_next_pod(turn)
        return Attempt({proxy.uid: choice})

    def _may_go_alone(
        self, pods: EquivalenceClass, variant: EquivalenceClass, choice: NodeChoice
    ) -> bool:
        if self.owners is not None and self.owners.is_limited_to_remote(variant, choice):
            return False
        return self._may_go_now([(pods, choice)])

    def _may_go_now(self, places: list[tuple[EquivalenceClass, NodeChoice]]) -> bool:
        if self.owners is not None:
            return self.owners.try_accept(places)
        return self._shares.try_overtake(places)

    def _try_member(self, turn: Turn, proxy: Proxy) -> Attempt | None:
        key, bookings = proxy.group_key, self._evaluator.booking_count
        is_first = key not in self.groups
        outcome = self.place_group(key) if is_first else self.groups[key]
        if not isinstance(outcome, GangOutcome):
            return outcome
        self.groups[key] = outcome
        members = self._state.backlog.queue.groups[key]
        if outcome.places:
            # If a gang has more waiting members than its size, the extra members are placed when
            # the queue reaches them. In older event logs, they are placed in the next cycle.
            has_followers = (
                self._state.features.whole_queue
                and len(members.waiting) > len(outcome.places)
                and not members.is_inferred
            )
            if proxy.uid in outcome.places or not has_followers:
                if has_followers:
                    self._evaluator.reserved.placed_gangs.add(members)
                    self._queue.enqueue_next_pod(turn)
                return Attempt(outcome.places if is_first else {})
            outcome = outcome.to_follower_outcome(members)
        pods, cluster = turn.pods, outcome.group_cluster
        variant = pin_follower(self._evaluator, pods, proxy, cluster)
        has_tried_nodes = self._evaluator.booking_count > bookings
        refusal = Refusal(
            proxy=proxy,
            sort_key=turn.sort_key,
            pods=pods,
            variant=variant,
            group=outcome,
            group_key=key,
            hints=set(outcome.hints),
            is_silent=outcome.is_gathering,
            is_fragile=has_tried_nodes
            or outcome.is_provisional
            or bool(cluster and not variant.key.pin),
        )
        is_alone = not (refusal.is_silent or refusal.is_for_whole_group)
        if not is_alone or (choice := self.choose(variant, proxy)) is None:
            return Attempt({}, refusal)
        attempt = self._place(turn, proxy, variant, choice)
        if attempt and attempt.places and not (cluster or members.may_span_clusters):
            self.groups[key] = GangOutcome(group_cluster=choice.target)
        return attempt

    def evaluate_group(self, key: GroupKey) -> GangOutcome:
        """Evaluate a gang or an inferred group, and book nodes for its members if it fits."""
        members = self._state.backlog.queue.groups[key]
        if outcome := place_during_restart(self._state, self._evaluator, self.preemption, key):
            return outcome
        if members.is_inferred:
            return place_inferred_group(self._state, self._evaluator, self.preemption, members)
        outcome = place_group(self._state, self._evaluator, self.preemption, key)
        return outcome if outcome.fits else try_source(self._evaluator, members, outcome)

    def place_group(self, key: GroupKey) -> GangOutcome | Attempt | None:
        """Evaluate a group, and place it if it fits.

        Returns:
            The group's outcome, an `Attempt` if the group fits but must wait for postponed pods, or
            None if the cycle is full.
        """
        state, budget = self._state, self._budget
        members, outcome = state.backlog.queue.groups[key], self.evaluate_group(key)
        booked = [
            (state.backlog.proxies[uid], pods, choice)
            for uid, choice in outcome.places.items()
            if (pods := state.backlog.queue.get_equivalence_class(uid))
        ]
        if booked and not self._may_go_now([each[1:] for each in booked]):
            self._cancel(booked)
            return Attempt({}, must_yield=True)
        events = mark_gang_start(state, outcome, [self._builder.build(*each) for each in booked])
        events = self._builder.shrink_to_fit_cycle(events, budget)
        if not events or budget.try_add_all_decisions(events):
            return outcome
        self._cancel(booked)
        if budget.fits_empty_cycle(events):
            return None
        if members.is_inferred:
            return GangOutcome(group_cluster=events[0].target)
        return GangOutcome(waiting_for=WaitingReasons({}, GroupExceedsCycleBudget()))

    def _cancel(self, booked: list[tuple[Proxy, EquivalenceClass, NodeChoice]]) -> None:
        for _, pods, choice in booked:
            self.preemption.pop_victims(choice)
            self._evaluator.unbook(pods, choice, is_joint=True)
