"""Explanations of each cluster's verdict on a waiting pod, including the relevant numbers.

The log stores reasons without numbers, because the numbers change with every pod while the reasons
rarely do. This module formats the evaluation that `decisions.explanation` recovers from a state.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

import msgspec
from msgspec.structs import replace

from mcs.accelerators import list_accelerators
from mcs.decisions.evaluation.evaluator import Evaluator
from mcs.decisions.explanation import (
    ClusterChoice,
    ClusterEvaluation,
    Demotion,
    PodEvaluation,
    RoomKind,
    TrialCycle,
    can_evaluate,
    evaluate_in_queue_order,
)
from mcs.decisions.placement.verdict_basis import (
    FactsBehindVerdict,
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
    Verdict,
)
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

_DEMOTIONS: Final = {
    Demotion.RETRY_ORDER: ", but an earlier attempt failed here, so {target} comes first",
    Demotion.SILENT: ", but it has missed heartbeats, so {target} comes first",
    Demotion.STAGES: ", but {target} comes first because of the {rules}",
    Demotion.GROUP_SIZE: ", but not for the whole group",
    Demotion.OTHER_MEMBERS: ", but {target} comes first because of the group's other members",
    Demotion.OWNER: ", but the fleet is full, so the pod's own cluster {target} comes first",
}
_ROOM_KINDS: Final = {
    RoomKind.FREE: "",
    RoomKind.CONTESTED: "by its priority, although other nodes are overcommitted",
    RoomKind.PREEMPTION: "by preempting lower-priority pods",
    RoomKind.SCALE_UP: "by scaling up",
    RoomKind.NONE: "to wait for a node in its source cluster",
}


class ClusterVerdict(msgspec.Struct, frozen=True, kw_only=True):
    """One cluster's verdict on one pod, with its explanation.

    Attributes:
        cluster: The name of the cluster.
        verdict: Whether the pod fits, or why it does not.
        adapted: The pod with the requests and node constraints that it has in the cluster.
        score: The number of pods like this one that fit in the cluster.
        words: The explanation for users, including numbers.
        chosen: Whether the next cycle places the pod in this cluster.
        tie: The other clusters that share the highest score. The first name in sort order wins.
        basis: The facts and bookings behind the verdict, if they were requested.
        blocking: The reservations that keep the pod off some of the cluster's nodes.
        chosen_because: The reason for the choice, if that reason is not the best `score`.
    """

    cluster: str
    verdict: Verdict
    adapted: Proxy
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

    The result is empty if the proxy is not waiting. With `own_namespace_only`, `verdict` and
    `words` do not describe other namespaces.
    """
    if not can_evaluate(state, uid):
        return ()
    trial, result = evaluate_in_queue_order(state, state.backlog.proxies[uid])
    return tuple(
        replace(row, basis=trial.find_basis(row.cluster, result.clusters[row.cluster]))
        for row in _build_rows(trial.evaluator, result, own_namespace_only=own_namespace_only)
    )


def explain_verdicts(
    trial: TrialCycle, proxy: Proxy, *, own_namespace_only: bool = False
) -> tuple[ClusterVerdict, ...]:
    """Return each cluster's verdict on a waiting proxy, without placing the pods ahead of it."""
    if not can_evaluate(trial.evaluator.state, proxy.uid):
        return ()
    result = trial.evaluate(proxy)
    return tuple(_build_rows(trial.evaluator, result, own_namespace_only=own_namespace_only))


def _build_rows(
    evaluator: Evaluator, result: PodEvaluation, *, own_namespace_only: bool
) -> Iterator[ClusterVerdict]:
    state, proxy, choice = evaluator.state, result.proxy, result.choice
    verdicts = {name: each.verdict for name, each in result.clusters.items()}
    if own_namespace_only:
        verdicts = {name: restrict_verdict_to_namespace(each) for name, each in verdicts.items()}
    described = correct_older_verdicts(state, proxy, verdicts)
    has_preferences = bool(result.pods.constraints.preferred)
    scores = choice.scores if choice else {}
    best = max(scores.values(), default=0)
    tied = [name for name in scores if scores[name] == best]
    for name, each in result.clusters.items():
        weight = evaluator.compute_class_fit(result.pods, name).weight if has_preferences else 0
        words = build_text(
            *_describe_verdict(evaluator, name, each._replace(verdict=described[name])),
            _describe_blocking(state, each.blocking, name, proxy if own_namespace_only else None),
            describe_closed_pools(state, each.adapted, name, verdicts[name]),
            f", preferred with weight {weight}" if weight else "",
            _describe_demotion(choice, name) if choice else "",
        )
        row = ClusterVerdict(
            cluster=name,
            verdict=verdicts[name],
            adapted=each.adapted,
            score=each.replicas,
            words=words,
            tie=tuple(other for other in tied if other != name) if name in tied else (),
            blocking=each.blocking,
        )
        if choice is not None and name == choice.target:
            because = _describe_choice(evaluator, result, choice)
            row = replace(row, chosen=True, chosen_because=because)
        yield row


def _describe_demotion(choice: ClusterChoice, name: str) -> str:
    """Return a clause that says why a cluster lost despite its better score, or ""."""
    if name not in choice.demoted:
        return ""
    rules = " and ".join(choice.stage_rules) or "scheduling rules"
    return _DEMOTIONS[choice.demoted[name]].format(target=choice.target, rules=rules)


def _describe_choice(evaluator: Evaluator, result: PodEvaluation, choice: ClusterChoice) -> str:
    """Say why a cluster was chosen, or return "" if it simply has the best `score`."""
    group, reason = result.group, ""
    if group is not None and group.places:
        reason = f"for its whole {'group' if result.proxy.is_in_inferred_group else 'gang'}"
    elif group is not None and result.pods.key.led:
        reason = (
            "fits the most members of its group" if group.is_provisional else "follows its group"
        )
    elif Demotion.OWNER in choice.demoted.values():
        reason = "its own cluster comes first in a full fleet"
    elif choice.demoted and choice.scores:
        reason = "best of the clusters that come first for this pod"
    elif choice.scores:
        reason = _describe_score(evaluator, result, choice)
    return ", ".join(filter(None, (reason, _ROOM_KINDS[choice.room])))


def _describe_score(evaluator: Evaluator, result: PodEvaluation, choice: ClusterChoice) -> str:
    """Say why the policy prefers a cluster, or return "" if the most pods fit there."""
    proxy, clusters, policy = result.proxy, result.clusters, evaluator.state.policy.score
    if not evaluator.real.is_packed(proxy.requests):
        most = max(each.replicas for each in clusters.values())
        return "" if clusters[choice.target].replicas == most else "best combined score"
    resource = list_accelerators(proxy.requests)[0]
    left = {n: _count_left_on_node(evaluator, n, clusters[n], resource) for n in choice.scores}
    fewest = min(left.values())
    if policy != "auto" or proxy.constraints.preferred or left[choice.target] > fewest:
        return "best combined score"
    reason = f"leaves the fewest {'GPUs' if resource.endswith('/gpu') else 'accelerators'} free"
    if [*left.values()].count(fewest) > 1:
        return f"{reason} on its node, then in its cluster"
    return f"{reason} on its node"


def _count_left_on_node(
    evaluator: Evaluator, name: str, result: ClusterEvaluation, resource: str
) -> int:
    """Return how much of a resource would stay free on the node that a pod gets in a cluster."""
    used = evaluator.scores.get_used_resources(name, result.node).get(resource, 0)
    offered = evaluator.state.inventory.nodes[name][result.node].allocatable.get(resource, 0)
    return offered - used - result.adapted.requests.get(resource, 0)


def _describe_fit(evaluator: Evaluator, name: str, result: ClusterEvaluation) -> StyledText:
    count, requests = result.replicas, result.adapted.requests
    words = build_text(good("fits"), f": capacity for {count} such pod{'s' if count != 1 else ''}")
    if not (result.node and evaluator.real.is_packed(requests)):
        return words
    resource = list_accelerators(requests)[0]
    left = format_amount(resource, _count_left_on_node(evaluator, name, result, resource))
    return build_text(words, f", and leaves {left} {resource} free on ", node(result.node))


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


def _describe_verdict(evaluator: Evaluator, name: str, result: ClusterEvaluation) -> StyledText:
    state, proxy, verdict = evaluator.state, result.adapted, result.verdict
    match verdict:
        case Fits():
            return _describe_fit(evaluator, name, result)
        case Insufficient(resource=resource, source_limit=True):
            return describe_source_limit(evaluator.limits, proxy, name, resource)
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
            return describe_verdict(verdict, name, proxy.source)


def _describe_shortage(
    state: State, evaluator: Evaluator, proxy: Proxy, name: str, resource: str
) -> StyledText:
    """Describe how much of a resource a pod requests, and the most that any node has free."""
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
