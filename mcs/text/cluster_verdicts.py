"""Explanations of each cluster's verdict on a waiting pod, including the relevant numbers.

The log stores reasons without numbers, because the numbers change with every pod while the reasons
rarely do. This module computes the numbers from the state at the requested point in time, using the
scheduler's own code.
"""

from __future__ import annotations

from collections.abc import Container, Mapping, Sequence

import msgspec

from mcs.accelerators import list_accelerators
from mcs.decisions.constraints.runtime_classes import resolve_runtime_class
from mcs.decisions.cycle import create_placement_cycle
from mcs.decisions.cycle_budget import CycleBudget
from mcs.decisions.evaluation.evaluator import Evaluator
from mcs.decisions.groups.gang_scheduling import (
    GangOutcome,
    list_active_placements,
    mark_group_too_large,
    place_group,
)
from mcs.decisions.groups.inferred_placement import (
    find_inferred_cluster,
    pin_follower,
    refine_member_verdicts,
)
from mcs.decisions.placement.placement_cycle import PlacementCycle
from mcs.decisions.placement.verdict_basis import (
    FactsBehindVerdict,
    build_booking_for_pod_ahead,
    find_facts_behind_verdict,
    find_node_with_most_free_capacity,
    get_free_capacity_by_node,
)
from mcs.events.decisions import (
    Excluded,
    Exclusion,
    Fits,
    GroupTooLarge,
    Insufficient,
    NodesReserved,
    PodPlaced,
    Verdict,
)
from mcs.projections.equivalence import EquivalenceClass, VerdictsByCluster
from mcs.projections.proxy import Proxy
from mcs.projections.state import State
from mcs.quantities import CPU, MEMORY, PODS
from mcs.text.amounts import format_amount, format_duration
from mcs.text.decision_text import describe_verdict
from mcs.text.namespace_verdicts import restrict_verdict_to_namespace
from mcs.text.oversized_requests import correct_older_verdicts, describe_oversized_request
from mcs.text.reservations import describe_holder, get_holder_group, join_first
from mcs.text.styled_text import StyledText, build_text, good, node, wait
from mcs.text.tenancy import describe_closed_pools, describe_source_limit


class ClusterVerdict(msgspec.Struct, frozen=True, kw_only=True):
    """One cluster's verdict on one pod, with its explanation.

    Attributes:
        cluster: The name of the cluster.
        verdict: Whether the pod fits, or why it does not.
        score: The number of pods like this one that fit in the cluster.
        words: The explanation for users, including numbers.
        chosen: Whether the scheduler would choose this cluster.
        tie: The other clusters that share the highest score. The first name in sort order wins.
        basis: The facts and bookings behind the verdict, if they were requested.
        blocking: The reservations that keep the pod off some of the cluster's nodes.
        chosen_because: The reason for the choice, if that reason is not the best `score`.
    """

    cluster: str
    verdict: Verdict
    score: int
    words: StyledText
    chosen: bool = False
    tie: tuple[str, ...] = ()
    basis: FactsBehindVerdict = FactsBehindVerdict((), ())
    blocking: tuple[NodesReserved, ...] = ()
    chosen_because: str = ""


def explain_verdicts_in_queue_order(
    state: State, uid: str, *, own_namespace_only: bool = False
) -> tuple[ClusterVerdict, ...]:
    """Return each cluster's verdict on a waiting proxy, given the pods ahead in the queue.

    Those pods are first placed or reserve nodes, as they would in a scheduling cycle.

    The result is empty if the proxy is not waiting. `explain_verdicts` describes
    `own_namespace_only`.
    """
    if state.backlog.queue.get_equivalence_class(uid) is None:
        return ()
    proxy, gang = state.backlog.proxies[uid], None
    first = find_first_waiting_member(state, proxy)
    if proxy.group is not None and not proxy.is_in_inferred_group and not proxy.problem:
        # Evaluating a gang books nodes, which would distort the verdicts. Use a separate trial
        # cycle for the gang.
        trial, _ = _try_pods_ahead_of(state, first)
        gang = place_group(state, trial.evaluator, trial.placer.preemption, proxy.group_key)
    is_judged_with_gang = gang is not None and (uid in gang.places or not gang.fits)
    cycle, placed = _try_pods_ahead_of(state, first if is_judged_with_gang else proxy)
    evaluator, placed_uids = cycle.evaluator, {each.uid for each in placed}
    rows = explain_verdicts(
        state, evaluator, proxy, gang, placed_uids, own_namespace_only=own_namespace_only
    )
    return tuple(
        msgspec.structs.replace(row, basis=_build_basis(state, evaluator, proxy, row, placed))
        for row in rows
    )


def find_first_waiting_member(state: State, proxy: Proxy) -> Proxy:
    """Return the member of a waiting pod's group that is first in the queue, or else the pod."""
    members = state.backlog.queue.groups.get(proxy.group_key) if proxy.group else None
    return state.backlog.proxies[members.waiting[0][2]] if members and members.waiting else proxy


def explain_verdicts(
    state: State,
    selector: Evaluator,
    proxy: Proxy,
    gang: GangOutcome | None = None,
    placed_uids: Container[str] = (),
    *,
    own_namespace_only: bool = False,
) -> tuple[ClusterVerdict, ...]:
    """Return each cluster's verdict on a waiting proxy, sorted by cluster name.

    Args:
        state: The state to read.
        selector: The evaluator, whose bookings count as used capacity.
        proxy: The waiting pod.
        gang: The result of evaluating the pod's gang. Without it, only the pod itself is judged.
        placed_uids: The waiting pods for which the selector has booked nodes.
        own_namespace_only: Whether `verdict` and `words` must not describe other namespaces.
    """
    line = state.backlog.queue.get_equivalence_class(proxy.uid)
    if line is None or proxy.source not in state.membership.members:
        return ()
    first_uid = next((uid for *_, uid in line.orders if uid not in placed_uids), proxy.uid)
    selector.reserved.honor_reservations_ahead_of(proxy)
    line, verdicts = _compute_verdicts(state, selector, proxy, line, gang)
    blocking = _find_blocking_reservations(selector, line, verdicts)
    # The scheduler sets the flag `reserved` once for all identical pods, based on the first one
    # that it cannot place. That pod can be ahead of a reservation that blocks this pod, so compute
    # the flag for that pod, as the scheduler does.
    selector.reserved.honor_reservations_ahead_of(state.backlog.proxies[first_uid])
    verdicts = selector.reserved.mark_verdicts(line, verdicts)
    selector.reserved.honor_reservations_ahead_of(proxy)
    rankings = map(selector.score_clusters, selector.list_stages(line))
    ranking = {
        name: score
        for name, score in next(filter(None, rankings), dict[str, int]()).items()
        if not isinstance(verdicts[name], Insufficient | GroupTooLarge)
    }
    best = min(ranking, key=lambda name: (-ranking[name], name), default="")
    tied = [name for name in sorted(ranking) if ranking[name] == ranking[best]]
    weights = selector.scores.get_affinity_weights(line.constraints)
    because = _explain_packing(state, selector, proxy, ranking) if ranking else ""
    if gang is not None and proxy.uid in gang.places:
        best, tied, because = gang.places[proxy.uid].target, [], "for its whole gang"
    if own_namespace_only:
        verdicts = {name: restrict_verdict_to_namespace(each) for name, each in verdicts.items()}
    reader = proxy if own_namespace_only else None
    rows, described = [], correct_older_verdicts(state, proxy, verdicts)
    for name, verdict in sorted(verdicts.items()):
        words = build_text(
            *_describe_verdict(state, selector, proxy, name, described[name]),
            _describe_blocking(state, blocking.get(name, ()), name, reader),
            describe_closed_pools(state, proxy, name, verdict),
            f", preferred with weight {weight}" if (weight := weights.get_weight(name)) else "",
        )
        row = ClusterVerdict(
            cluster=name,
            verdict=verdict,
            score=selector.compute_cluster_fit(proxy, name).total if name in ranking else 0,
            words=words,
            chosen=name == best,
            tie=tuple(other for other in tied if other != name) if name in tied else (),
            blocking=blocking.get(name, ()),
            chosen_because=because if name == best else "",
        )
        rows.append(row)
    return tuple(rows)


def _find_blocking_reservations(
    selector: Evaluator, pods: EquivalenceClass, verdicts: VerdictsByCluster
) -> dict[str, tuple[NodesReserved, ...]]:
    """Return the reservations that block the pods, for each cluster that lacks capacity."""
    return {
        name: tuple(selector.reserved.find_blocking(pods, name))
        for name, verdict in verdicts.items()
        if isinstance(verdict, Insufficient | GroupTooLarge)
    }


def _compute_verdicts(
    state: State,
    selector: Evaluator,
    proxy: Proxy,
    pods: EquivalenceClass,
    gang: GangOutcome | None,
) -> tuple[EquivalenceClass, VerdictsByCluster]:
    """Return the equivalence class by which a pod is judged, and the scheduler's verdicts on it."""
    if proxy.is_in_inferred_group:
        pods, verdicts = judge_follower(state, selector, proxy, pods)
    else:
        pods = pin_follower(selector, pods, proxy, gang.group_cluster) if gang else pods
        verdicts = selector.get_verdicts(pods)
    if proxy.group is not None and not proxy.group.spread:
        verdicts = selector.limits.add_group_verdicts(proxy, verdicts)
    if gang is not None and not gang.fits:
        verdicts = mark_group_too_large(verdicts)
    return pods, verdicts


def judge_follower(
    state: State, selector: Evaluator, proxy: Proxy, pods: EquivalenceClass
) -> tuple[EquivalenceClass, VerdictsByCluster]:
    """Pin a waiting member of an inferred group to the group's cluster, if the group has one.

    Returns:
        The pinned equivalence class, and each cluster's verdict on it.
    """
    members = state.backlog.queue.groups[proxy.group_key]
    cluster = find_inferred_cluster(state, members, list_active_placements(state, members))
    pinned, outcome = (
        pin_follower(selector, pods, proxy, cluster),
        GangOutcome(group_cluster=cluster),
    )
    verdicts = selector.get_verdicts(pinned)
    return pinned, refine_member_verdicts(state, selector, pods, verdicts, outcome)


def _try_pods_ahead_of(state: State, proxy: Proxy) -> tuple[PlacementCycle, list[PodPlaced]]:
    """Run a cycle up to the turn of a waiting pod, and return the cycle and its placements."""
    budget = CycleBudget(state.policy)
    cycle = create_placement_cycle(state, budget, is_private=True)
    rank = cycle.evaluator.queue.get_rank(proxy.queue_sort_key)
    cycle.take_turns(lambda turn: turn.rank >= rank)
    cycle.evaluator.reserved.honor_reservations_ahead_of(proxy)
    return cycle, [each for each in budget.accepted_decisions if isinstance(each, PodPlaced)]


def _build_basis(
    state: State,
    evaluator: Evaluator,
    proxy: Proxy,
    row: ClusterVerdict,
    placed: Sequence[PodPlaced],
) -> FactsBehindVerdict:
    basis = find_facts_behind_verdict(state, evaluator, proxy, row.cluster, row.verdict)
    if isinstance(row.verdict, Excluded):
        return basis
    ahead = (
        build_booking_for_pod_ahead(
            resolve_runtime_class(state, state.backlog.proxies[each.uid], each.target), each.node
        )
        for each in placed
        if each.target == row.cluster and each.node
    )
    return FactsBehindVerdict(basis.facts, (*basis.bookings, *ahead))


def _explain_packing(
    state: State, selector: Evaluator, proxy: Proxy, ranking: Mapping[str, int]
) -> str:
    """Say why the policy `auto` prefers a cluster for a pod with accelerators, or return ""."""
    if not selector.real.is_packed(proxy.requests):
        return ""
    if state.policy.score != "auto" or proxy.constraints.preferred:
        return "best combined score"
    resource = list_accelerators(proxy.requests)[0]
    reason = f"leaves the fewest {'GPUs' if resource.endswith('/gpu') else 'accelerators'} free"
    left = [_count_left_on_node(state, selector, proxy, name, resource) for name in ranking]
    if left.count(min(left)) > 1:
        return f"{reason} on its node, then in its cluster"
    return f"{reason} on its node"


def _count_left_on_node(
    state: State, selector: Evaluator, proxy: Proxy, name: str, resource: str
) -> int:
    """Return how much of a resource would stay free on the node that a pod gets in a cluster."""
    chosen = selector.compute_cluster_fit(proxy, name).node
    used = selector.scores.get_used_resources(name, chosen).get(resource, 0)
    offered = state.inventory.nodes[name][chosen].allocatable.get(resource, 0)
    return offered - used - proxy.requests[resource]


def _describe_fit(state: State, selector: Evaluator, proxy: Proxy, name: str) -> StyledText:
    fit = selector.compute_cluster_fit(proxy, name)
    words = build_text(
        good("fits"), f": capacity for {fit.total} such pod{'s' if fit.total != 1 else ''}"
    )
    if not (fit.node and selector.real.is_packed(proxy.requests)):
        return words
    resource = list_accelerators(proxy.requests)[0]
    left = format_amount(resource, _count_left_on_node(state, selector, proxy, name, resource))
    return build_text(words, f", and leaves {left} {resource} free on ", node(fit.node))


def _describe_blocking(
    state: State, blocking: Sequence[NodesReserved], name: str, reader: Proxy | None
) -> StyledText:
    """Return a clause that names the holders of the reserved nodes in a cluster, if any.

    If `reader` is given, only the holders with the same source and namespace are named.
    """
    if not blocking:
        return ()
    holders = [
        describe_holder(each.namespace, each.name, get_holder_group(state, each))
        for each in blocking
        if reader is None or (each.source, each.namespace) == (reader.source, reader.namespace)
    ]
    if len(holders) < len(blocking):
        holders.insert(0, build_text("a pod of another namespace"))
    nodes = [each.name for event in blocking for each in event.nodes if each.cluster == name]
    names = join_first([build_text(node(each)) for each in nodes])
    return build_text(
        "; capacity on ", names, " is ", wait("reserved"), " for ", join_first(holders)
    )


def _describe_verdict(
    state: State, evaluator: Evaluator, proxy: Proxy, name: str, verdict: Verdict
) -> StyledText:
    match verdict:
        case Fits():
            return _describe_fit(state, evaluator, proxy, name)
        case Insufficient(resource=resource, source_limit=True):
            return describe_source_limit(state, evaluator.limits, proxy, name, resource)
        case Insufficient(resource=resource, exceeds_nodes=True):
            return describe_oversized_request(state, proxy, name, resource)
        case Insufficient(resource=resource):
            return _describe_shortage(state, evaluator, proxy, name, resource)
        case Excluded(reason=Exclusion.BACKOFF):
            targets = state.rests.get_active(state.elapsed_ms)
            pools = state.rests.get_node_pool_backoffs(state.elapsed_ms).items()
            backoffs = (
                proxy.backoff.get(name),
                targets.get((name, proxy.source, proxy.namespace)),
                *(pool_backoff for (cluster, _), pool_backoff in pools if cluster == name),
            )
            left_ms = (
                max(backoff.until_ms for backoff in backoffs if backoff is not None)
                - state.elapsed_ms
            )
            return build_text(
                describe_verdict(verdict), f", next attempt in {format_duration(left_ms / 1000)}"
            )
        case GroupTooLarge():
            # The caller names the holders of reserved nodes, so the general remark is left out.
            return describe_verdict(GroupTooLarge())
        case Excluded():
            return describe_verdict(verdict)


def _describe_shortage(
    state: State, evaluator: Evaluator, proxy: Proxy, name: str, resource: str
) -> StyledText:
    """Describe how much of a resource a pod requests, and the most that any node has free."""
    proxy = resolve_runtime_class(state, proxy, name)
    free = get_free_capacity_by_node(state, evaluator, proxy, name, resource)
    summary = build_text(wait(f"not enough {resource}"))
    if not free:
        return summary
    best = find_node_with_most_free_capacity(state, evaluator, proxy, name, resource)
    label = "the only eligible node" if len(free) == 1 else f"the best of {len(free)} nodes"
    if resource == PODS:
        return build_text(
            summary, f": {label} (", node(best), f") can run {max(0, free[best])} more pods"
        )
    requested = format_amount(resource, proxy.requests.get(resource, 0))
    unit = resource if resource in {CPU, MEMORY} else ""
    available = format_amount(resource, max(0, free[best]))
    return build_text(
        summary,
        f": requests {requested} {unit}".rstrip(),
        f", {label} (",
        node(best),
        f") has {available} free",
    )
