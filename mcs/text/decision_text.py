"""Descriptions of decisions for users.

The descriptions can omit the source cluster, because `mcs log` prints the source and the target in
a separate column.
"""

from __future__ import annotations

from collections.abc import Mapping

from mcs.decisions.reason_text import NO_CLUSTER, by_interest, group_text, reason_text, verdict_text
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
from mcs.names import pool_to_grow, split_placement
from mcs.text.amounts import amounts
from mcs.text.phrases import (
    Phrase,
    Piece,
    bad,
    cluster,
    good,
    listed,
    node,
    phrase,
    pod,
    quiet,
    verb,
    wait,
)


def decided(event: Decision) -> Phrase:
    """Describe a decision in one line of styled text."""
    match event:
        case SchedulerClaimed():
            version = f" (mcs {event.version})" if event.version else ""
            return phrase("a scheduler ", verb("became active"), f": term {event.term}{version}")
        case SchedulerHeartbeat():
            return phrase(quiet("nothing to decide"))
        case PolicyActivated():
            rules = f"rules {event.rules}, schema {event.schema}: "
            return phrase(verb("policy"), " activated, ", rules, policy_words(event.policy))
        case PodPlaced() | PodDeferred() | PlacementWithdrawn() | DelegateUpdated():
            return _describe_placement(event)
        case ProxyEvicted() | ProxyReleased():
            return _describe_proxy_end(event)
        case ClusterLost() | ClusterRecovered() | ClusterRemoved():
            return _describe_cluster_change(event)
        case _:
            return _describe_compaction(event)


def _describe_cluster_change(event: ClusterLost | ClusterRecovered | ClusterRemoved) -> Phrase:
    name = cluster(event.cluster)
    match event:
        case ClusterLost():
            return phrase("cluster ", name, " is ", bad("lost"), ": no heartbeats")
        case ClusterRecovered():
            return phrase("cluster ", name, " has ", good("recovered"))
        case ClusterRemoved():
            return phrase("cluster ", name, " was ", bad("removed"))


def _describe_compaction(
    event: CompactionStarted | PlacementRestated | CompactionCompleted,
) -> Phrase:
    match event:
        case CompactionStarted():
            if event.erased_by:
                return phrase(bad("erasing"), f" earlier events, as requested by {event.erased_by}")
            return phrase(quiet("compaction started: restating the earlier events still needed"))
        case PlacementRestated():
            where: list[Piece] = [
                " in ",
                cluster(event.target),
                quiet(_format_attempt(event.placement)),
            ]
            origin = f", originally decision {event.decided}"
            return phrase("restated ", pod(event.namespace, event.name), *where, origin)
        case CompactionCompleted():
            return phrase(
                quiet(f"compaction completed: the log can be trimmed to decision {event.started}")
            )


def verdict_words(verdict: Verdict) -> Phrase:
    """Describe a cluster's verdict on a pod, colored by its outcome."""
    style = {Fits: good, Excluded: bad}.get(type(verdict), wait)
    return phrase(style(verdict_text(verdict)))


def reasons_words(reasons: Mapping[str, Verdict]) -> Phrase:
    """Describe why each cluster cannot run a pod."""
    if not reasons:
        return phrase(bad(NO_CLUSTER))
    parts = [
        phrase(cluster(name), ": ", verdict_words(reasons[name])) for name in by_interest(reasons)
    ]
    return listed(parts, "; ")


def policy_words(policy: Policy) -> str:
    """Summarize the policy settings that matter most to operators."""
    return (
        f"{policy.score}; a cluster is lost after {policy.lost_after_s}s without heartbeats; a "
        f"delegate that cannot start is rescheduled after {policy.stuck_after_s}s"
    )


def _describe_placement(
    event: PodPlaced | PodDeferred | PlacementWithdrawn | DelegateUpdated,
) -> Phrase:
    name = pod(event.namespace, event.name)
    match event:
        case PodPlaced():
            pool = pool_to_grow(event.node)
            where: list[Piece] = [" on ", cluster(event.target)]
            where += [f", a new node of pool {pool}"] if pool else [" node ", node(event.node)]
            requests = phrase(", requesting ", amounts(event.requests)) if event.requests else ()
            return phrase(
                verb("placed "), name, *where, quiet(_format_attempt(event.placement)), requests
            )
        case PodDeferred():
            if event.group is not None:
                return phrase(name, " ", wait("is waiting"), f": {group_text(event.group)}")
            return phrase(name, " ", wait("is waiting"), ": ", reasons_words(event.reasons))
        case PlacementWithdrawn():
            unless = ", unless it has started" if event.unstarted_only else ""
            where = [" from ", cluster(event.target), quiet(_format_attempt(event.placement))]
            return phrase(verb("withdrew "), name, *where, f": {reason_text(event.reason)}{unless}")
        case DelegateUpdated():
            where = [" in ", cluster(event.target), quiet(_format_attempt(event.placement))]
            return phrase(verb("updated "), name, *where, " to match its proxy")


def _describe_proxy_end(event: ProxyEvicted | ProxyReleased) -> Phrase:
    name = pod(event.namespace, event.name)
    if isinstance(event, ProxyEvicted):
        return phrase(verb("evicted "), name, f": {reason_text(event.reason)}")
    target: tuple[Piece, ...] = (" from ", cluster(event.target)) if event.target else ()
    return phrase(verb("released "), name, *target, f": {reason_text(event.reason)}")


def _format_attempt(placement: str) -> str:
    return f" (attempt {split_placement(placement)[1]})"
