"""Decides whether a pod group is complete, whether it fits, and where its members go.

A *run* is one use of a group's name, such as by one Job of a CronJob. A cycle evaluates each run
once, when its first waiting member reaches the head of the queue. Until the run has as many placed
members as its size, the missing members are placed together or not at all. Later members follow one
by one to the cluster where the others run, unless the group may spread.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterator, Mapping, Sequence
from itertools import compress, product
from typing import NamedTuple

import msgspec
import numpy as np

from mcs.decisions.capacity.node_chooser import NodeChoice
from mcs.decisions.capacity.scale_up import may_scale_up
from mcs.decisions.constraints.backoff import list_search_stages
from mcs.decisions.constraints.constraint import Hint
from mcs.decisions.evaluation.evaluator import Evaluator
from mcs.decisions.evaluation.preemption import PreemptionPlanner
from mcs.decisions.groups.gang_capacity import (
    ConstrainedGangCapacity,
    FreeGangCapacity,
    GroupCapacity,
)
from mcs.decisions.groups.gang_placement import (
    GangMember,
    MemberPlacement,
    choose_group_cluster,
    count_needed_members,
    place_gang,
)
from mcs.events.decisions import Excluded, Fits, GroupIncomplete, GroupTooLarge, PodPlaced
from mcs.events.groups import GangStart, GroupState
from mcs.projections.equivalence import EquivalenceClass, VerdictsByCluster, WaitingReasons
from mcs.projections.groups import GroupKey, GroupMembers
from mcs.projections.missing_members import (
    count_placed_members,
    replace_outdated,
)
from mcs.projections.placement import Placement
from mcs.projections.proxy import Proxy
from mcs.projections.state import State
from mcs.projections.volumes import find_data_cluster
from mcs.quantities import PODS


class GangOutcome(NamedTuple):
    """The result of evaluating a pod group in one cycle.

    If neither `places` nor `waiting_for` is set and the group fits, its members are placed one by
    one.

    Attributes:
        places: The booked cluster and node for each member, by UID.
        waiting_for: The reason why the whole group waits, regardless of capacity.
        fits: False if the group does not fit.
        group_cluster: The cluster in which the waiting members must be placed, if any.
        starts: Whether `places` begins a new start of the gang, because no member runs yet.
        is_gathering: Whether an inferred group waits for further members to be created. No reason
            for waiting is recorded in that time.
        unplaced: The class of each member that needs a node, if the members did not fit together.
        unsuitable: The clusters to which the `unplaced` members must not go, because the expected
            members of an inferred group could not follow them.
        conflicts: The `Group.conflict` and the node of each placed member, if some are `unplaced`.
        is_provisional: Whether any change of the capacity can alter this result, for example
            because `group_cluster` was chosen only for its current free capacity.
        source_verdict: The verdict that keeps the members of an inferred group out of a source that
            is too small for the whole group.
        hints: Further parts of the state whose change can alter this result.
    """

    places: dict[str, NodeChoice] = {}
    waiting_for: WaitingReasons | None = None
    fits: bool = True
    group_cluster: str = ""
    starts: bool = False
    is_gathering: bool = False
    unplaced: tuple[EquivalenceClass, ...] = ()
    unsuitable: Collection[str] = ()
    conflicts: Sequence[tuple[str, NodeChoice]] = ()
    is_provisional: bool = False
    source_verdict: Excluded | None = None
    hints: tuple[Hint, ...] = ()

    def to_follower_outcome(self, members: GroupMembers) -> GangOutcome:
        """Return the result for the waiting members that are not among `places`."""
        target = next(iter(self.places.values())).target
        return GangOutcome(group_cluster="" if members.may_span_clusters else target)


def place_group(
    state: State, evaluator: Evaluator, preemption: PreemptionPlanner, gang: GroupKey
) -> GangOutcome:
    """Evaluate a pod group, and book nodes for its members if it fits."""
    members, recovery = state.backlog.queue.groups[gang], state.groups.get_recovery(gang)
    waiting, active = (
        [uid for *_, uid in members.waiting],
        members.list_active_placements(state.ledger),
    )
    if recovery is not None and recovery.state is GroupState.MOVING and active:
        return GangOutcome(group_cluster=recovery.target)
    placed = count_placed_members(state, gang, active)
    count = count_needed_members(members.size, placed=placed, waiting=len(waiting))
    if count is None and recovery is not None and recovery.is_overdue and _has_shrunk(members):
        count = len(waiting)
    if count is None or (
        has_lost_member_before_start(state, active) and not members.may_span_clusters
    ):
        return GangOutcome(waiting_for=WaitingReasons({}, GroupIncomplete(size=members.size)))
    group_cluster = "" if members.may_span_clusters else _find_group_cluster(state, members, active)
    data_cluster = _find_data_cluster(state, members) if not active and count < len(waiting) else ""
    if not (active or data_cluster) and (
        planned := book_as_planned(evaluator, preemption, waiting[: count or 1])
    ):
        return planned
    group_cluster = data_cluster or group_cluster
    if count == 0 or (count == 1 and evaluator.features.group_runs):
        return GangOutcome(group_cluster=group_cluster, is_provisional=bool(data_cluster))
    outcome = book_together(evaluator, preemption, waiting[:count], active, group_cluster)
    if outcome.fits or not (successors := replace_outdated(members, waiting)):
        return outcome._replace(is_provisional=True) if data_cluster else outcome
    # A controller replaces the outdated members only after the updated members have started.
    updated = book_together(evaluator, preemption, successors[:count], active, group_cluster)
    return updated if updated.fits and not data_cluster else updated._replace(is_provisional=True)


def place_during_restart(
    state: State, evaluator: Evaluator, preemption: PreemptionPlanner, key: GroupKey
) -> GangOutcome | None:
    """Evaluate a restarting group, or return None if no old member remains to be evicted.

    The waiting members must not take the capacity that the evictions free. If the evictions are
    denied, the waiting members may complete the group in its old cluster instead.
    """
    record, members = state.groups.recovering.get(key), state.backlog.queue.groups[key]
    if record is None or record.recovery.state is not GroupState.RESTARTING:
        return None
    active, waiting = (
        members.list_active_placements(state.ledger),
        [uid for *_, uid in members.waiting],
    )
    if not any(map(record.must_leave, active)):
        return None
    cluster = _find_group_cluster(state, members, active)
    if record.recovery.obstacle is None or len(active) + len(waiting) < record.size:
        return GangOutcome(fits=False, group_cluster=cluster)
    return book_together(evaluator, preemption, waiting, active, cluster)


def book_as_planned(
    evaluator: Evaluator, preemption: PreemptionPlanner, uids: Sequence[str]
) -> GangOutcome | None:
    """Book the first replacements of a restarted group in its planned cluster, or return None.

    Without this step, the first replacements could return to the group's old cluster, which has no
    room for the remaining members.
    """
    state = evaluator.state
    key = state.backlog.proxies[uids[0]].group_key
    planned = state.groups.get_planned_cluster(key, state.elapsed_ms)
    if not planned or planned in evaluator.silent:
        return None
    outcome = book_together(evaluator, preemption, uids, (), planned)
    return outcome if outcome.fits else None


def book_together(
    evaluator: Evaluator,
    preemption: PreemptionPlanner,
    uids: Sequence[str],
    active: Sequence[Placement],
    group_cluster: str,
) -> GangOutcome:
    """Book nodes for all of the waiting members in `uids`, or for none of them.

    Clusters in which the group has not failed come first. Among those, free capacity is tried
    first, then preemption, and then scaling up. A repeated UID stands for a future pod of the same
    kind, which must fit too, but keeps no booking.
    """
    state, queue = evaluator.state, evaluator.state.backlog.queue
    first = state.backlog.proxies[uids[0]]
    members, grows = queue.groups[first.group_key], may_scale_up(state, first)
    classes = [pods for uid in uids if (pods := queue.get_equivalence_class(uid))]
    taken = list_taken_nodes(members, active)
    for excluded in list_clusters_to_skip(evaluator, classes, group_cluster):
        for capacity in list_capacities(evaluator, preemption, classes[0], taken, grows=grows):
            spread = members.may_span_clusters
            places = book_members(evaluator, classes, excluded, capacity, spread=spread)
            if places is None and spread and state.features.volumes:
                # Members that share a claim must all join the first member, whose cluster may be
                # too small. Try again, and look for one cluster that fits all members.
                places = book_members(evaluator, classes, excluded, capacity)
            if places is None:
                continue
            booked: dict[str, NodeChoice] = {}
            for uid, pods, place in zip(uids, classes, places, strict=True):
                if uid in booked:
                    capacity.cancel_booking(pods, place.cluster, place.node)
                else:
                    booked[uid] = NodeChoice(place.cluster, place.node)
            return GangOutcome(places=booked, starts=state.features.group_runs and not active)
    return GangOutcome(
        fits=False, group_cluster=group_cluster, unplaced=tuple(classes), conflicts=taken
    )


def list_taken_nodes(
    members: GroupMembers, active: Sequence[Placement]
) -> list[tuple[str, NodeChoice]]:
    """Return the `Group.conflict` and the node of each placed member."""
    return [
        (members.declared[each.uid].conflict, NodeChoice(each.target, each.current_node))
        for each in active
        if each.seen is not None
    ]


def _has_shrunk(members: GroupMembers) -> bool:
    """Return whether a running gang with too few members seems to have been scaled down.

    This is assumed if every member has a controller and no member is gated.
    """
    has_gated_member = len(members.waiting) + len(members.served) < len(members.declared)
    return members.is_partly_placed and "" not in members.owners and not has_gated_member


def list_clusters_to_skip(
    evaluator: Evaluator, classes: Sequence[EquivalenceClass], group_cluster: str
) -> Iterator[set[str]]:
    """Yield the set of clusters to skip in each successive attempt to place a group.

    Early attempts skip the clusters that are silent or have failed (see `constraints.backoff`).
    """
    clusters = set(evaluator.clusters)
    others = clusters - {group_cluster} if group_cluster else set()
    # The members of a gang fail together, so the member with the most failures has a record of
    # every cluster that failed.
    oldest = max(classes, key=lambda pods: len(pods.key.tried))
    # A member can prefer some clusters, as the leader of a group with a spread constraint does (see
    # `Constraint.list_stages`). The first such member determines which clusters are tried first.
    # `book_members` also limits each member to the clusters of its least restricted stage.
    stages = (list(evaluator.list_stages(pods))[:-1] for pods in dict.fromkeys(classes))
    narrower = dict.fromkeys(map(evaluator.list_allowed_clusters, next(filter(None, stages), [])))
    without_silent = dict.fromkeys((evaluator.silent - {oldest.key.source}, frozenset[str]()))
    for silent, stage in product(without_silent, list_search_stages(oldest)):
        skipped = others | silent
        if stage is not oldest:
            skipped |= clusters - set(evaluator.list_allowed_clusters(stage))
        for allowed in narrower:
            yield skipped | clusters.difference(allowed)
        yield skipped


def list_capacities(
    evaluator: Evaluator,
    preemption: PreemptionPlanner,
    first: EquivalenceClass,
    taken: Sequence[tuple[str, NodeChoice]],
    *,
    grows: bool,
) -> Iterator[GroupCapacity]:
    """Yield the free capacity, and then the capacity after preemption and after scaling up."""
    yield FreeGangCapacity(evaluator, grows=False, taken=taken)
    if preemption.may_preempt(first):
        yield preemption
    if evaluator.prospective and grows:
        yield FreeGangCapacity(evaluator, grows=True, taken=taken)


def book_members(
    evaluator: Evaluator,
    classes: Sequence[EquivalenceClass],
    excluded: Collection[str],
    capacity: GroupCapacity,
    *,
    spread: bool = False,
) -> tuple[MemberPlacement, ...] | None:
    """Book nodes for one pod of each class outside the excluded clusters, or return None."""
    clusters = _list_member_clusters(evaluator, Counter(classes), excluded, capacity, spread=spread)
    if clusters is None:
        return None
    conflicts = Counter(pods.key.conflict for pods in classes)

    def is_allowed(pods: EquivalenceClass, cluster: str) -> bool:
        if spread or not (pods.key.conflict and isinstance(capacity, PreemptionPlanner)):
            return True
        # The preemption planner ignores that conflicting members need separate nodes. As an
        # approximation, exclude the clusters that have fewer nodes than conflicting members.
        if evaluator.features.whole_queue:
            rivals = {each for each in classes if each.key.conflict == pods.key.conflict}
            return capacity.count_nodes(rivals, cluster) >= conflicts[pods.key.conflict]
        constraints = evaluator.adapt(pods, cluster).constraints
        nodes = evaluator.scores.list_nodes_with_room({}, constraints, cluster)
        return len(nodes) >= conflicts[pods.key.conflict]

    members = {
        pods: GangMember(
            shape=pods,
            clusters=tuple(n for n in clusters[pods] if is_allowed(pods, n)),
            # Kubernetes rejects a request named `pods`, but the log can contain one. Such a pod
            # takes several pod slots, so the fitting pods must be recounted after each booking.
            has_exact_count=PODS not in pods.requests,
        )
        for pods in dict.fromkeys(classes)
    }
    capacities = [capacity]
    # Members of one shape can fill the preferred nodes, although only those nodes suit another
    # shape. A preference must not keep a gang from starting.
    has_preferences = len(members) > 1 and any(pods.constraints.preferred for pods in members)
    may_retry = has_preferences and evaluator.features.free_preferred_nodes
    if may_retry and isinstance(capacity, FreeGangCapacity):
        capacities.append(capacity.ignore_node_preferences())
    for each in capacities:
        places = place_gang(
            [members[pods] for pods in classes],
            ConstrainedGangCapacity(evaluator, each),
            spread=spread,
            tries_second_order=evaluator.features.second_gang_order,
        )
        if places is not None:
            return places
    return None


def _list_member_clusters(
    evaluator: Evaluator,
    counts: Mapping[EquivalenceClass, int],
    excluded: Collection[str],
    capacity: GroupCapacity,
    *,
    spread: bool,
) -> dict[EquivalenceClass, list[str]] | None:
    """Return the clusters that are worth trying for each class, or None if a class cannot fit."""
    possible, flags = ~evaluator.filter.to_flags(excluded), {}
    for pods, count in counts.items():
        stage = evaluator.get_widest_stage(pods) if evaluator.features.topology_everywhere else pods
        flags[pods] = evaluator.filter_clusters(stage).flags
        # This check only saves time. Older schemas must skip it, because their preemption search
        # has a limit on its work, and saving work would change their decisions.
        if evaluator.features.whole_queue:
            room = np.minimum(capacity.count_at_most(pods), evaluator.count_allowed(pods))
            room *= flags[pods] & possible
            if (room.sum() if spread else room.max(initial=0)) < count:
                return None
            possible &= spread or room >= count
    return {pods: list(compress(evaluator.clusters, flags[pods] & possible)) for pods in counts}


def book_in_other_cluster(
    evaluator: Evaluator,
    classes: Sequence[EquivalenceClass],
    excluded: Collection[str],
    capacity: GroupCapacity,
) -> str:
    """Book nodes for one pod of each class in a single cluster that is not excluded or silent.

    Returns:
        The name of that cluster, or an empty string if the pods fit in no other cluster.
    """
    if evaluator.features.topology_everywhere:
        variants = {pods: pods.skip_clusters(excluded) for pods in classes}
        classes = [variants[pods] for pods in classes]
        if len(classes) == 1:
            classes = [evaluator.get_widest_stage(classes[0])]
    places = book_members(evaluator, classes, evaluator.silent.union(excluded), capacity)
    return places[0].cluster if places else ""


def mark_gang_start(state: State, outcome: GangOutcome, events: list[PodPlaced]) -> list[PodPlaced]:
    """Return `events`, with their `gang` field set if these placements start a new gang."""
    if not outcome.starts:
        return events
    members = state.backlog.queue.groups[state.backlog.proxies[events[0].uid].group_key]
    # If a gang may span clusters, each member can be moved separately. Its delegates are therefore
    # not gated, and do not wait for each other.
    start = GangStart(
        id=events[0].placement,
        size=len(events),
        at_ms=state.elapsed_ms,
        gated=not members.may_span_clusters,
    )
    return [msgspec.structs.replace(event, gang=start) for event in events]


def has_lost_member_before_start(state: State, active: Sequence[Placement]) -> bool:
    """Return whether a gang has lost one of its first members, and can still be withdrawn."""
    if any(each.is_immovable for each in active):
        return False
    starts = Counter(each.gang for each in active if each.gang is not None)
    if starts and state.features.group_recovery:
        members = state.backlog.queue.groups[state.backlog.proxies[active[0].uid].group_key]
        # A member that started and then ended shows that the gang did start. Failed members count
        # too, because the source can report a pod's end before its result is known.
        ended = filter(None, map(state.ledger.get_latest_placement, members.ended))
        if any(each.started and each.gang in starts for each in ended):
            return False
    return any(count < start.size for start, count in starts.items())


def choose_source_without_node(
    state: State, evaluator: Evaluator, pods: EquivalenceClass, proxy: Proxy
) -> NodeChoice | None:
    """Choose the source cluster, without a node, for a group member that fits nowhere.

    Return None if the pod may not wait in its source. Otherwise, the placement makes the pod
    visible to the source's schedulers and autoscalers. Unlike a pod that only loses its gate, the
    member has a placement, which keeps the rest of its group in the same cluster. A member of an
    inferred group only loses its gate, so that its group can still go elsewhere.
    """
    if proxy.is_in_inferred_group:
        return None
    if not (proxy.can_be_held and proxy.can_run_locally and may_scale_up(state, proxy)):
        return None
    is_allowed = proxy.source in compress(evaluator.clusters, evaluator.get_open_flags(pods))
    return NodeChoice(proxy.source, "") if is_allowed else None


def pin_to_group_cluster(pods: EquivalenceClass, cluster: str) -> EquivalenceClass:
    """Return a copy of the equivalence class that is pinned to the cluster of its pod group."""
    if not cluster or pods.key.pin:
        return pods
    return pods.create_variant(pin=cluster, led=True)


def mark_group_too_large(reasons: VerdictsByCluster) -> VerdictsByCluster:
    """Return a member's verdicts with `Fits` replaced by `GroupTooLarge`."""
    return {name: GroupTooLarge() if why == Fits() else why for name, why in reasons.items()}


def _find_data_cluster(state: State, members: GroupMembers) -> str:
    """Return the cluster to which the volumes of some members tie the whole group, or ""."""
    backlog = state.backlog
    if members.may_span_clusters or not (state.features.volumes and backlog.claim_users.keys):
        return ""
    waiting = (backlog.proxies[uid] for *_, uid in members.waiting)
    return find_data_cluster(state, (each for each in waiting if not each.pinned_to))


def _find_group_cluster(state: State, members: GroupMembers, active: Sequence[Placement]) -> str:
    """Return the target in which the most members of a group run, or "" if no member runs."""
    if not state.features.group_runs:
        active = list(filter(None, map(state.ledger.get_live_placement, members.declared)))
    return choose_group_cluster(Counter(placement.target for placement in active))
