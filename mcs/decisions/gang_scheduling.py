"""Decides whether a pod group is complete, whether it fits, and where its members go.

A cycle evaluates a group once, when its first waiting member reaches the head of the queue. Until
the group has as many placed members as its size, the missing members are placed together or not at
all. Later members follow one by one to the cluster where the others run, unless the group may
spread.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from typing import NamedTuple

from mcs.decisions.capacity.selection import ClusterSelector, NodeChoice
from mcs.decisions.gang_placement import (
    GangCapacity,
    GangMember,
    choose_group_cluster,
    count_needed_members,
    place_gang,
)
from mcs.decisions.preemption import PreemptionPlanner
from mcs.decisions.scale_up import may_scale_up
from mcs.events.decisions import Fits, GroupIncomplete, GroupTooLarge
from mcs.events.observations import End, Phase
from mcs.projections.equivalence import EquivalenceClass, VerdictsByCluster, WaitingReasons
from mcs.projections.groups import GroupKey, GroupMembers
from mcs.projections.placement import Placement
from mcs.projections.state import State
from mcs.projections.tables import SCHEMA_WITH_GUARANTEE


class GangOutcome(NamedTuple):
    """The result of evaluating a pod group in one cycle.

    If neither `places` nor `waiting_for` is set and the group fits, its members are placed one by
    one.

    Attributes:
        places: The reserved cluster and node for each member, by UID.
        waiting_for: The reason why the whole group waits, regardless of capacity.
        fits: False if the group does not fit.
        group_cluster: The cluster that members must follow, if any.
    """

    places: dict[str, NodeChoice] = {}
    waiting_for: WaitingReasons | None = None
    fits: bool = True
    group_cluster: str = ""


class FreeGangCapacity:
    """The capacity that a pod group can reserve without preempting other pods.

    Real nodes come first. If `grows` is true, prospective nodes are used as well.
    """

    def __init__(self, selection: ClusterSelector, *, grows: bool) -> None:
        self._selection = selection
        growth = selection.scale_up_selector if grows else None
        self._selectors = [selection] if growth is None else [selection, growth]

    def count_replicas(self, shape: EquivalenceClass, cluster: str) -> int:
        """Return how many more pods of an equivalence class fit in a cluster."""
        return sum(each.count_replicas(shape, cluster) for each in self._selectors)

    def choose_cluster(self, shape: EquivalenceClass, clusters: Sequence[str]) -> str:
        """Return the cluster that the policy chooses for one pod, or "" if the pod fits in none."""
        choices = (each.choose(shape, tuple(clusters)) for each in self._selectors)
        return next((choice.target for choice in choices if choice is not None), "")

    def reserve(self, shape: EquivalenceClass, cluster: str) -> str:
        """Reserve capacity for one pod in a cluster where it fits, and return the node's name."""
        fits = (each.compute_class_fit(shape, cluster) for each in self._selectors)
        node = next(fit.node for fit in fits if fit.node)
        self._selection.reserve(NodeChoice(cluster, node), shape.requests)
        return node

    def cancel_reservation(self, shape: EquivalenceClass, cluster: str, node: str) -> None:
        """Cancel the reservation for one pod on a node."""
        self._selection.cancel_reservation(NodeChoice(cluster, node), shape.requests)


def place_group(
    state: State, selection: ClusterSelector, preemption: PreemptionPlanner, gang: GroupKey
) -> GangOutcome:
    """Evaluate a pod group, and reserve nodes for its members if it fits.

    Free capacity is tried first, then preemption, and then scaling up.
    """
    members = state.backlog.queue.groups[gang]
    waiting = [uid for *_, uid in members.waiting]
    count = count_needed_members(
        members.size, placed=_count_placed_members(state, members), waiting=len(waiting)
    )
    if count is None:
        return GangOutcome(waiting_for=WaitingReasons({}, GroupIncomplete(size=members.size)))
    group_cluster = "" if members.may_span_clusters else _find_group_cluster(state, members)
    if not count:
        return GangOutcome(group_cluster=group_cluster)
    classes = [
        pods
        for uid in waiting[:count]
        if (pods := state.backlog.queue.get_equivalence_class(uid)) is not None
    ]
    candidates = [
        GangMember(shape=pods, clusters=_list_allowed_clusters(selection, pods, group_cluster))
        for pods in classes
    ]
    places = place_gang(
        candidates, FreeGangCapacity(selection, grows=False), spread=members.may_span_clusters
    )
    if places is None and preemption.may_preempt(classes[0]):
        places = place_gang(candidates, preemption, spread=members.may_span_clusters)
    if (
        places is None
        and selection.scale_up_selector
        and may_scale_up(state, state.backlog.proxies[waiting[0]])
    ):
        places = place_gang(
            candidates, FreeGangCapacity(selection, grows=True), spread=members.may_span_clusters
        )
    if places is None:
        return GangOutcome(fits=False, group_cluster=group_cluster)
    chosen = [NodeChoice(place.cluster, place.node) for place in places]
    return GangOutcome(places=dict(zip(waiting[:count], chosen, strict=True)))


def reserve_in_other_cluster(
    selection: ClusterSelector,
    pods: Sequence[EquivalenceClass],
    target: str,
    capacity: GangCapacity[EquivalenceClass],
) -> str:
    """Reserve nodes for all pods in one cluster other than `target`.

    Returns:
        The name of that cluster, or an empty string if the pods fit in no other cluster.
    """
    candidates = [
        GangMember(
            shape=pod,
            clusters=tuple(n for n in selection.list_allowed_clusters(pod) if n != target),
        )
        for pod in pods
    ]
    places = place_gang(candidates, capacity, spread=False)
    return places[0].cluster if places else ""


def pin_to_group_cluster(pods: EquivalenceClass, cluster: str) -> EquivalenceClass:
    """Return a copy of the equivalence class that is pinned to the cluster of its pod group."""
    if not cluster or pods.key.pin:
        return pods
    return EquivalenceClass(
        pods.key._replace(pin=cluster, led=True), pods.requests, pods.constraints
    )


def mark_group_too_large(reasons: VerdictsByCluster) -> VerdictsByCluster:
    """Return a member's verdicts with `Fits` replaced by `GroupTooLarge`."""
    return {name: GroupTooLarge() if why == Fits() else why for name, why in reasons.items()}


def _list_allowed_clusters(
    selection: ClusterSelector, pods: EquivalenceClass, group_cluster: str
) -> tuple[str, ...]:
    return tuple(
        name
        for name in selection.list_allowed_clusters(pods)
        if not group_cluster or name == group_cluster
    )


def list_active_placements(state: State, members: GroupMembers) -> list[Placement]:
    """Return the placements of the members that run or are about to run, sorted by UID."""
    uids = sorted(members.served.keys() - members.ended)
    placements = (state.ledger.get_live_placement(uid) for uid in uids)
    return [each for each in placements if each is not None and not each.deleting]


def _count_placed_members(state: State, members: GroupMembers) -> int:
    """Return the number of members that count toward the size of their group.

    A member that has succeeded counts, because nothing replaces it. A member that has failed counts
    only while other members run, so that the replacements of a whole gang start together.
    """
    if state.schema < SCHEMA_WITH_GUARANTEE:
        return len(members.served)
    running = sum(each.should_delegate_run for each in list_active_placements(state, members))
    ended = (state.ledger.get_latest_placement(uid) for uid in members.ended)
    return running + sum(
        each is None or _has_succeeded(each) or (running > 0 and not each.deleting)
        for each in ended
    )


def _has_succeeded(placement: Placement) -> bool:
    return placement.phase is Phase.SUCCEEDED or placement.end is End.SUCCEEDED


def _find_group_cluster(state: State, members: GroupMembers) -> str:
    """Return the target in which the most members of a group run, or "" if no member runs."""
    if state.schema >= SCHEMA_WITH_GUARANTEE:
        placements = list_active_placements(state, members)
    else:
        placements = list(filter(None, map(state.ledger.get_live_placement, members.declared)))
    return choose_group_cluster(Counter(placement.target for placement in placements))
