"""Descriptions of decisions for users.

The descriptions can omit the source cluster, because `mcs log` prints the source and the target in
a separate column.
"""

from __future__ import annotations

import textwrap
from collections.abc import Mapping

from mcs.events.decisions import (
    ClusterLost,
    ClusterRecovered,
    ClusterRemoved,
    CompactionCompleted,
    CompactionStarted,
    Decision,
    DelegateUpdated,
    Excluded,
    Fits,
    GroupChanged,
    NodesReleased,
    NodesReserved,
    PlacementRestated,
    PlacementWithdrawn,
    PodDeferred,
    PodPlaced,
    Policy,
    PolicyActivated,
    ProxyEvicted,
    ProxyReleased,
    SchedulerClaimed,
    SchedulerHeartbeat,
    Verdict,
)
from mcs.events.weights import format_weights
from mcs.lifecycle.group_text import format_recovery
from mcs.lifecycle.reason_text import (
    NO_CLUSTER,
    format_deferral,
    format_group_verdict,
    format_reason,
    format_verdict,
    sort_by_relevance,
)
from mcs.names import get_pool_of_prospective_node, split_placement_id
from mcs.text.amounts import format_amounts
from mcs.text.reservations import describe_reservation_event, join_first
from mcs.text.styled_text import (
    StyledText,
    TextPiece,
    bad,
    build_text,
    cluster,
    good,
    join_texts,
    node,
    quiet,
    style_pod_name,
    verb,
    wait,
)


def describe_decision(event: Decision) -> StyledText:
    """Describe a decision in one line of styled text."""
    match event:
        case SchedulerClaimed():
            version = f" (mcs {event.version})" if event.version else ""
            return build_text(
                "a scheduler ", verb("became active"), f": term {event.term}{version}"
            )
        case SchedulerHeartbeat():
            words = "nothing to decide" if event.summary is None else "summarized the clusters"
            return build_text(quiet(words))
        case PolicyActivated():
            rules = f"rules {event.rules}, schema {event.schema}: "
            return build_text(verb("policy"), " activated, ", rules, describe_policy(event.policy))
        case PodPlaced() | PodDeferred() | PlacementWithdrawn() | DelegateUpdated():
            return _describe_placement(event)
        case ProxyEvicted() | ProxyReleased():
            return _describe_proxy_end(event)
        case GroupChanged() | NodesReserved() | NodesReleased():
            return _describe_long_wait(event)
        case ClusterLost() | ClusterRecovered() | ClusterRemoved():
            return _describe_cluster_change(event)
        case _:
            return _describe_compaction(event)


def _describe_long_wait(event: GroupChanged | NodesReserved | NodesReleased) -> StyledText:
    if not isinstance(event, GroupChanged):
        return describe_reservation_event(event)
    progress = format_recovery(event.recovery, event.namespace, event.name)
    return build_text("pod group ", style_pod_name(event.namespace, event.group), f" {progress}")


def _describe_cluster_change(event: ClusterLost | ClusterRecovered | ClusterRemoved) -> StyledText:
    name = cluster(event.cluster)
    match event:
        case ClusterLost():
            return build_text("cluster ", name, " is ", bad("lost"), ": no heartbeats")
        case ClusterRecovered():
            return build_text("cluster ", name, " has ", good("recovered"))
        case ClusterRemoved():
            return build_text("cluster ", name, " was ", bad("removed"))


def _describe_compaction(
    event: CompactionStarted | PlacementRestated | CompactionCompleted,
) -> StyledText:
    match event:
        case CompactionStarted():
            if event.erased_by:
                return build_text(
                    bad("erasing"), f" earlier events, as requested by {event.erased_by}"
                )
            return build_text(
                quiet("compaction started: restating the earlier events still needed")
            )
        case PlacementRestated():
            where: list[TextPiece] = [
                " in ",
                cluster(event.target),
                quiet(_format_attempt(event.placement)),
            ]
            origin = f", originally decision {event.decided}"
            return build_text(
                "restated ", style_pod_name(event.namespace, event.name), *where, origin
            )
        case CompactionCompleted():
            return build_text(
                quiet(f"compaction completed: the log can be trimmed to decision {event.started}")
            )


def describe_verdict(verdict: Verdict, name: str = "", source: str = "") -> StyledText:
    """Describe a verdict like `format_verdict`, colored by its outcome."""
    style = {Fits: good, Excluded: bad}.get(type(verdict), wait)
    return build_text(style(format_verdict(verdict, name, source)))


def describe_deferral_reasons(reasons: Mapping[str, Verdict], source: str = "") -> StyledText:
    """Describe why each cluster cannot run a pod, with remedies if its source is given."""
    if not reasons:
        return build_text(bad(NO_CLUSTER))
    parts = [
        build_text(cluster(name), ": ", describe_verdict(reasons[name], name, source))
        for name in sort_by_relevance(reasons)
    ]
    return join_texts(parts, "; ")


def describe_policy(policy: Policy) -> str:
    """Summarize the policy settings that matter most to operators."""
    after_s = policy.reserve_after_s
    reserves = f"; a waiting pod may reserve nodes after {after_s}s" if after_s else ""
    sharing = "; fair sharing" if policy.fair_sharing else ""
    if sharing and policy.weights:
        sharing += f" with the weights {textwrap.shorten(format_weights(policy.weights), 200)}"
    return (
        f"{policy.score}; a cluster is lost after {policy.lost_after_s}s without heartbeats; a "
        f"delegate that cannot start is rescheduled after {policy.stuck_after_s}s{reserves}"
        f"{sharing}"
    )


def _describe_placement(
    event: PodPlaced | PodDeferred | PlacementWithdrawn | DelegateUpdated,
) -> StyledText:
    name = style_pod_name(event.namespace, event.name)
    match event:
        case PodPlaced():
            creator = quiet(f", created by {event.user}") if event.user else ""
            return build_text(verb("placed "), name, _describe_destination(event), creator)
        case PodDeferred():
            reasons = describe_deferral_reasons(event.reasons, event.source)
            if event.recovery is not None and event.recovery.target:
                reasons = build_text(format_deferral(event))
            elif event.group is not None:
                reasons = build_text(format_group_verdict(event.group))
            scope = quiet(" (also for identical pods)") if event.equivalence_class else ""
            return build_text(name, " ", wait("is waiting"), ": ", reasons, scope)
        case PlacementWithdrawn():
            unless = ", unless it has started" if event.unstarted_only else ""
            if event.is_revoked:
                unless = ", and its manifest was never sent"
            if failure := event.gang_failure:
                unless = f"{', to be evicted' if failure.evicts else unless} ({failure.problem})"
            where: list[TextPiece] = [
                " from ",
                cluster(event.target),
                quiet(_format_attempt(event.placement)),
            ]
            return build_text(
                verb("withdrew "), name, *where, f": {format_reason(event.reason)}{unless}"
            )
        case DelegateUpdated():
            where = [" in ", cluster(event.target), quiet(_format_attempt(event.placement))]
            return build_text(verb("updated "), name, *where, " to match its proxy")


def _describe_destination(event: PodPlaced) -> StyledText:
    """Describe where a pod was placed, what it requests, and which nodes it must not use."""
    pool = get_pool_of_prospective_node(event.node)
    parts: list[TextPiece] = [" on ", cluster(event.target)]
    if pool or not event.node:
        parts += [f", a new node of pool {pool}" if pool else ", to wait for a node there"]
    else:
        parts += [" node ", node(event.node)]
    if event.already_bound:
        parts += [", which its own cluster chose"]
    parts += [quiet(_format_attempt(event.placement))]
    if event.requests:
        parts += [", requesting ", format_amounts(event.requests)]
    if event.claims:
        names = join_first([build_text(name) for name in event.claims])
        parts += [f", with the claim{'s' if len(event.claims) > 1 else ''} ", names]
    if event.avoids:
        names = join_first([build_text(node(name)) for name in event.avoids])
        parts += [f", avoiding the reserved node{'s' if len(event.avoids) > 1 else ''} ", names]
    return build_text(*parts)


def _describe_proxy_end(event: ProxyEvicted | ProxyReleased) -> StyledText:
    name = style_pod_name(event.namespace, event.name)
    if isinstance(event, ProxyEvicted):
        return build_text(verb("evicted "), name, f": {format_reason(event.reason)}")
    target: tuple[TextPiece, ...] = (" from ", cluster(event.target)) if event.target else ()
    return build_text(verb("released "), name, *target, f": {format_reason(event.reason)}")


def _format_attempt(placement: str) -> str:
    return f" (attempt {split_placement_id(placement)[1]})"
