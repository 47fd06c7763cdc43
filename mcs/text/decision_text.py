"""Decisions as sentences. ``mcs log`` shows source and target cluster in columns before them."""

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
    """One decision."""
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
            return _placing(event)
        case ProxyEvicted() | ProxyReleased():
            return _ending(event)
        case ClusterLost() | ClusterRecovered() | ClusterRemoved():
            return _standing(event)
        case _:
            return _compaction(event)


def _standing(event: ClusterLost | ClusterRecovered | ClusterRemoved) -> Phrase:
    name = cluster(event.cluster)
    match event:
        case ClusterLost():
            return phrase("cluster ", name, " is ", bad("lost"), ": no heartbeats")
        case ClusterRecovered():
            return phrase("cluster ", name, " is ", good("back"))
        case ClusterRemoved():
            return phrase("cluster ", name, " is ", bad("removed"))


def _compaction(event: CompactionStarted | PlacementRestated | CompactionCompleted) -> Phrase:
    match event:
        case CompactionStarted():
            if event.erased_by:
                return phrase(bad("erases"), f" earlier events, as {event.erased_by} demanded")
            return phrase(quiet("restates what is still needed of earlier events"))
        case PlacementRestated():
            where: list[Piece] = [" in ", cluster(event.target), quiet(_attempt(event.placement))]
            decided = f", decided at {event.decided}"
            return phrase("restated ", pod(event.namespace, event.name), *where, decided)
        case CompactionCompleted():
            return phrase(quiet(f"the log can begin at decision {event.started}"))


def verdict_words(verdict: Verdict) -> Phrase:
    """One cluster's verdict, coloured."""
    paint = {Fits: good, Excluded: bad}.get(type(verdict), wait)
    return phrase(paint(verdict_text(verdict)))


def reasons_words(reasons: Mapping[str, Verdict]) -> Phrase:
    """Each cluster's reason not to take a pod."""
    if not reasons:
        return phrase(bad(NO_CLUSTER))
    each = [
        phrase(cluster(name), ": ", verdict_words(reasons[name])) for name in by_interest(reasons)
    ]
    return listed(each, "; ")


def policy_words(policy: Policy) -> str:
    """The settings that matter most to operators."""
    return (
        f"{policy.score}; a cluster is lost after {policy.lost_after_s}s without heartbeats, a "
        f"delegate that cannot start tried elsewhere after {policy.stuck_after_s}s"
    )


def _placing(event: PodPlaced | PodDeferred | PlacementWithdrawn | DelegateUpdated) -> Phrase:
    name = pod(event.namespace, event.name)
    match event:
        case PodPlaced():
            pool = pool_to_grow(event.node)
            where: list[Piece] = [" on ", cluster(event.target)]
            where += [f", a new node of pool {pool}"] if pool else [" node ", node(event.node)]
            asks = phrase(", asking ", amounts(event.requests)) if event.requests else ()
            return phrase(verb("placed "), name, *where, quiet(_attempt(event.placement)), asks)
        case PodDeferred():
            if event.group is not None:
                return phrase(name, " ", wait("waits"), f": {group_text(event.group)}")
            return phrase(name, " ", wait("waits"), ": ", reasons_words(event.reasons))
        case PlacementWithdrawn():
            unless = ", unless it has started" if event.unstarted_only else ""
            where = [" from ", cluster(event.target), quiet(_attempt(event.placement))]
            return phrase(verb("withdrew "), name, *where, f": {reason_text(event.reason)}{unless}")
        case DelegateUpdated():
            where = [" in ", cluster(event.target), quiet(_attempt(event.placement))]
            return phrase(verb("updated "), name, *where, ", as its proxy was changed")


def _ending(event: ProxyEvicted | ProxyReleased) -> Phrase:
    name = pod(event.namespace, event.name)
    if isinstance(event, ProxyEvicted):
        return phrase(verb("evicted "), name, f": {reason_text(event.reason)}")
    target: tuple[Piece, ...] = (" of ", cluster(event.target)) if event.target else ()
    return phrase(verb("released "), name, *target, f": {reason_text(event.reason)}")


def _attempt(placement: str) -> str:
    return f" (attempt {split_placement(placement)[1]})"
