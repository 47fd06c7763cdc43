"""Keeps the pods of an inferred group in one cluster, without ever preventing them from starting.

No user has asked for such a group, so its pods must not be worse off than plain pods. Unlike a
gang, the group never waits for a number of members, and a member that has started is never evicted.

    situation                                         decision
    ------------------------------------------------  ------------------------------------------
    a member or the members' parent has a cluster     the other members follow, one by one
    further members are still appearing               none yet (see `group_runs`)
    the waiting members fit in one cluster            place them together, preferably where the
                                                      expected members would fit too
    they fit nowhere                                  defer them, so that they wait in the source
    they can never fit, and cannot wait in the source place as many as possible in one cluster

The source's agent lets a deferred member start in the source like any other pod. If that would
split the group, the source gets the verdict `GROUP_ELSEWHERE`, and the agent waits longer first
(see `lifecycle.local_wait`).
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from typing import Final

import msgspec
import numpy as np

from mcs.decisions.capacity.node_chooser import NodeChoice
from mcs.decisions.capacity.node_fit import count_replicas, fits_empty_node
from mcs.decisions.capacity.scale_up import may_scale_up
from mcs.decisions.evaluation.evaluator import Evaluator
from mcs.decisions.evaluation.preemption import PreemptionPlanner
from mcs.decisions.evaluation.small_clusters import TOO_SMALL
from mcs.decisions.groups.gang_capacity import FreeGangCapacity
from mcs.decisions.groups.gang_scheduling import (
    GangOutcome,
    book_members,
    has_lost_member_before_start,
    list_active_placements,
    list_capacities,
    list_clusters_to_skip,
    pin_to_group_cluster,
)
from mcs.events.constraints import Constraints, Toleration
from mcs.events.decisions import Excluded, Exclusion, Insufficient
from mcs.projections.equivalence import EquivalenceClass, VerdictsByCluster
from mcs.projections.groups import GroupMembers
from mcs.projections.placement import WANTED, Placement
from mcs.projections.prospective_nodes import build_prospective_node
from mcs.projections.proxy import WAITING, Proxy
from mcs.projections.state import State
from mcs.projections.tenancy import get_source_rule

MAX_ABSENT_MEMBERS: Final = 256
"""The maximum number of not yet created members to plan for, which bounds the work of a cycle."""

_ANY_NODE: Final = Constraints(tolerations=(Toleration(operator="Exists"),))
"""The assumed constraints of an expected member, of which only the requests are known."""
_OWN_RULES: Final = frozenset({Exclusion.NODE_SELECTOR, Exclusion.NODE_AFFINITY})


def place_inferred_group(
    state: State, evaluator: Evaluator, preemption: PreemptionPlanner, members: GroupMembers
) -> GangOutcome:
    """Evaluate an inferred group. If it has no cluster yet, try to book nodes for its members."""
    active = list_active_placements(state, members)
    if cluster := find_inferred_cluster(state, members, active):
        return GangOutcome(group_cluster=cluster, fits=not _is_leaving_cluster(active))
    if members.is_gathering:
        return GangOutcome(is_gathering=True)
    # A member fits nowhere if an object that it references is missing in its source. Skip such
    # members, so that they do not block the rest of the group.
    proxies = [state.backlog.proxies[uid] for *_, uid in members.waiting]
    proxies = [proxy for proxy in proxies if not proxy.missing]
    waiting = [state.backlog.queue.compute_equivalence_class(proxy) for proxy in proxies]
    expected = _list_expected_members(state, members, waiting[0]) if waiting else []
    if not waiting or (len(waiting) == 1 and not expected):
        return GangOutcome()
    # If the source's autoscaler is already adding a node, no other cluster may add one.
    grows = may_scale_up(state, proxies[0]) and not any(proxy.awaits_node for proxy in proxies)
    if nodes := _book_nodes(state, evaluator, preemption, waiting, expected, grows=grows):
        places = {proxy.uid: node for proxy, node in zip(proxies, nodes, strict=True)}
        return GangOutcome(places=places, starts=len(places) > 1)
    large_enough = _list_large_clusters(state, evaluator, Counter((*waiting, *expected)))
    if not large_enough and not all(proxy.may_wait_locally for proxy in proxies):
        cluster = _choose_cluster_for_most_members(evaluator, Counter(waiting))
        return GangOutcome(group_cluster=cluster, is_provisional=bool(cluster))
    is_source_too_small = large_enough and proxies[0].source not in large_enough
    awaited = large_enough[0] if is_source_too_small else ""
    unsuitable = _list_unsuitable_clusters(state, evaluator, waiting, expected)
    return GangOutcome(
        fits=False, awaited_cluster=awaited, unplaced=tuple(waiting), unsuitable=unsuitable
    )


def find_inferred_cluster(state: State, members: GroupMembers, active: Sequence[Placement]) -> str:
    """Return the cluster to which the waiting members of an inferred group must go, or "".

    Args:
        state: The scheduler's state.
        members: The members of the group.
        active: The placements of the members that run or are about to run.
    """
    proxies = state.backlog.proxies
    member = proxies[next(iter(members.declared))]
    for uid in sorted({group.parent for group in members.declared.values() if group.parent}):
        parent = state.ledger.get_live_placement(uid)
        # Accept only a parent from the same source and namespace. The source supplies the parent's
        # UID, and could otherwise find out where the pods of other sources run.
        if parent and (parent.source, parent.namespace) == (member.source, member.namespace):
            return parent.target
    # If the group is split, follow the oldest member that cannot move, which is usually the leader.
    candidates = [
        (not (each.started or each.is_bound_locally), proxies[each.uid].created, each.target)
        for each in active
    ]
    unrecorded = (proxies[uid] for uid in members.declared if proxies[uid].local_node)
    candidates += [(False, e.created, e.source) for e in unrecorded if e.phase is WAITING]
    return min(candidates)[2] if candidates else ""


def pin_follower(
    evaluator: Evaluator, pods: EquivalenceClass, proxy: Proxy, cluster: str
) -> EquivalenceClass:
    """Return a member's equivalence class, pinned to its group's cluster if its rules allow that.

    A pod whose node selector or affinity excludes both that cluster and its source was meant to run
    apart from its group.
    """
    pinned = pin_to_group_cluster(pods, cluster)
    if pinned is pods or proxy.may_wait_locally or not proxy.is_in_inferred_group:
        return pinned
    verdict = evaluator.get_verdicts(pods).get(cluster)
    return pods if isinstance(verdict, Excluded) and verdict.reason in _OWN_RULES else pinned


def refine_member_verdicts(
    state: State,
    evaluator: Evaluator,
    pods: EquivalenceClass,
    verdicts: VerdictsByCluster,
    outcome: GangOutcome,
) -> VerdictsByCluster:
    """Adjust a member's verdicts, which its agent uses to decide if the pod may start locally.

    Args:
        state: The scheduler's state.
        evaluator: The evaluator of the cycle.
        pods: The member's equivalence class, not pinned to its group's cluster.
        verdicts: The verdicts for the class after it was pinned.
        outcome: The result of evaluating the group.
    """
    refined, source, cluster = dict(verdicts), pods.key.source, outcome.group_cluster
    if isinstance(refined.get(cluster), Insufficient) and not _count_when_empty(
        state, evaluator, pods, cluster
    ):
        refined[cluster] = TOO_SMALL
    if source not in evaluator.clusters:
        return refined
    own = evaluator.filter_clusters(pods).exclusions[evaluator.clusters.index(source)]
    if own is not None and own.reason is not Exclusion.BACKOFF:
        # Report why the source itself is excluded, for example because it is cordoned. Otherwise,
        # the verdict would only say that the pod is pinned to its group's cluster.
        refined[source] = own
    elif outcome.awaited_cluster and _count_when_empty(state, evaluator, pods, source):
        # If this member started in its source, the whole group would have to follow, and the source
        # is too small for the group. A member that fits on no node of the source skips this branch,
        # so that it can still trigger a scale-up in the source.
        refined[source] = Excluded(reason=Exclusion.GROUP_ELSEWHERE, detail=outcome.awaited_cluster)
    return refined


def _is_leaving_cluster(active: Sequence[Placement]) -> bool:
    """Return whether a group is being withdrawn before its start, so that no member may join it."""
    if any(each.started or each.is_bound_locally for each in active):
        return False
    return has_lost_member_before_start(active) or any(each.intent is not WANTED for each in active)


def _list_expected_members(
    state: State, members: GroupMembers, first: EquivalenceClass
) -> list[EquivalenceClass]:
    """Return a class for each member that the group expects, but that cannot be placed yet.

    Such a member either has another controller's scheduling gate, or does not exist yet.
    """
    proxies = [state.backlog.proxies[uid] for uid in sorted(members.declared)]
    gated = [state.backlog.queue.compute_equivalence_class(each) for each in proxies if each.gated]
    stated = max((members.declared[each.uid] for each in proxies), key=lambda group: group.expected)
    absent = first
    if requests := stated.expected_requests:
        shape = msgspec.json.encode((requests, _ANY_NODE), order="sorted")
        absent = EquivalenceClass(
            msgspec.structs.replace(first.key, shape=shape, conflict=""), requests, _ANY_NODE
        )
    return gated + [absent] * min(stated.expected - len(proxies), MAX_ABSENT_MEMBERS)


def _book_nodes(
    state: State,
    evaluator: Evaluator,
    preemption: PreemptionPlanner,
    waiting: Sequence[EquivalenceClass],
    expected: Sequence[EquivalenceClass],
    *,
    grows: bool,
) -> list[NodeChoice]:
    """Book a node in one cluster for each waiting member, or return [] if they do not fit.

    The expected members only influence the choice of the cluster. They keep no booking, and no
    pod is preempted for them.
    """
    unsuitable = _list_unsuitable_clusters(state, evaluator, waiting, expected)
    for excluded in list_clusters_to_skip(evaluator, waiting, ""):
        free = FreeGangCapacity(evaluator, grows=False)
        everyone = (*waiting, *expected)
        if expected and (places := book_members(evaluator, everyone, excluded, free)):
            for pods, place in zip(expected, places[len(waiting) :], strict=True):
                free.cancel_booking(pods, place.cluster, place.node)
            return [NodeChoice(place.cluster, place.node) for place in places[: len(waiting)]]
        for capacity in list_capacities(evaluator, preemption, waiting[0], (), grows=grows):
            if places := book_members(evaluator, waiting, {*excluded, *unsuitable}, capacity):
                return [NodeChoice(place.cluster, place.node) for place in places]
    return []


def _list_unsuitable_clusters(
    state: State,
    evaluator: Evaluator,
    waiting: Sequence[EquivalenceClass],
    expected: Sequence[EquivalenceClass],
) -> Collection[str]:
    """Return the clusters that could not run one of the members even if they were empty.

    The result is empty if that is true of every cluster, or if no further members are expected.
    """
    one_of_each = dict.fromkeys((*waiting, *expected), 1)
    if expected and (suitable := _list_large_clusters(state, evaluator, one_of_each)):
        return set(evaluator.clusters) - set(suitable)
    return ()


def _list_large_clusters(
    state: State, evaluator: Evaluator, counts: Mapping[EquivalenceClass, int]
) -> list[str]:
    """Return the allowed clusters that would fit the pods in `counts` if nothing else ran there.

    The nodes are counted for each class on its own, so the result can include a cluster that is too
    small for all classes together.
    """
    source, resolve = next(iter(counts)).key.source, evaluator.adapt
    names = [
        name
        for name in evaluator.clusters
        if evaluator.limits.could_fit(
            source, name, [(resolve(pods, name).requests, count) for pods, count in counts.items()]
        )
    ]
    for pods, count in counts.items():
        allowed = set(evaluator.list_allowed_clusters(evaluator.get_widest_stage(pods)))
        names = [
            name
            for name in names
            if name in allowed and _count_when_empty(state, evaluator, pods, name) >= count
        ]
    return names


def _count_when_empty(
    state: State, evaluator: Evaluator, pods: EquivalenceClass, cluster: str
) -> int:
    """Return how many identical pods would fit in a cluster if it were empty and scaled up."""
    pods = evaluator.adapt(pods, cluster)
    count = evaluator.scores.count_when_empty(evaluator.get_shape(pods), cluster)
    if not state.inventory.prospects.pools:
        return count
    rule = get_source_rule(state, cluster, pods.key.source)
    for pool in state.inventory.prospects.pools.values():
        if pool.cluster != cluster or not rule.allows_scale_up(pool.seen.name):
            continue
        node = build_prospective_node(cluster, pool.seen, "")
        if fits_empty_node(pods.requests, pods.constraints, node):
            # A pool without a node limit is reported as one large node that has all the capacity
            # that the pool can add.
            new_nodes = max(pool.seen.limit - pool.seen.nodes, 0) if pool.seen.limit else 1
            count += new_nodes * count_replicas(pods.requests, node, {})[0]
    return count


def _choose_cluster_for_most_members(
    evaluator: Evaluator, counts: Mapping[EquivalenceClass, int]
) -> str:
    """Return the cluster in which the most members fit now, or "" if no member fits anywhere."""
    fitting: Counter[str] = Counter()
    for pods, count in counts.items():
        room = np.minimum(evaluator.count_placeable(evaluator.get_widest_stage(pods)), count)
        fitting.update(dict(zip(evaluator.clusters, room.tolist(), strict=True)))
    return min(+fitting, key=lambda name: (-fitting[name], name), default="")
