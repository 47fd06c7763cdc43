"""Descriptions of observations for users.

The descriptions omit the observing cluster, because `mcs log` prints it in a separate column.
"""

from __future__ import annotations

from typing import Final

from mcs.events import subjects
from mcs.events.observations import (
    ClusterHeartbeat,
    ClusterJoined,
    ClusterLeft,
    DelegateConnected,
    DelegateDelayed,
    DelegateGone,
    DelegateObserved,
    DelegateRejected,
    DelegateReported,
    End,
    NodeGone,
    NodeObserved,
    NodePoolGone,
    NodePoolObserved,
    ObjectGone,
    ObjectObserved,
    Observation,
    OperatorCommanded,
    Phase,
    PodGone,
    PodObserved,
    PodsObserved,
    ProxyDeleting,
    ProxyGone,
    ProxyObserved,
    ResyncCompleted,
    ResyncStarted,
    Ticked,
    Verb,
    VirtualNodeObserved,
)
from mcs.names import virtual_node
from mcs.text.amounts import amounts
from mcs.text.phrases import (
    Phrase,
    Piece,
    Span,
    bad,
    cluster,
    command,
    good,
    listed,
    node,
    phrase,
    pod,
    quiet,
    verb,
    wait,
)
from mcs.text.pod_names import Names

_END_DESCRIPTIONS: Final[dict[End, Piece]] = {
    End.SUCCEEDED: good("it succeeded"),
    End.FAILED: bad("it failed"),
    End.DELETED: "it was deleted",
    End.NEVER_CREATED: "it was never created",
    End.UNKNOWN: bad("its result is unknown"),
}


def observed(event: Observation, source: str, channel: str, names: Names) -> Phrase:
    """Describe an observation that cluster `source` published on `channel`, as styled text."""
    match event:
        case ClusterJoined() | ClusterHeartbeat() | ClusterLeft():
            return _describe_cluster(event)
        case ResyncStarted() | ResyncCompleted():
            return _describe_resync(event, channel)
        case NodeObserved() | NodeGone() | NodePoolObserved() | NodePoolGone():
            return _describe_node(event)
        case PodObserved() | PodsObserved() | PodGone():
            return _describe_usage(event, source, names)
        case VirtualNodeObserved() | ObjectObserved() | ObjectGone():
            return _describe_object(event)
        case ProxyObserved() | ProxyDeleting() | ProxyGone():
            return _describe_proxy(event)
        case Ticked() | OperatorCommanded():
            tick = phrase(quiet("tick: no other message for a second"))
            return tick if isinstance(event, Ticked) else commanded(event)
        case _:
            return _describe_delegate(event, names)


def phase_word(phase: Phase) -> Span:
    """Return a pod phase as a span, colored as good, bad or waiting."""
    match phase:
        case Phase.SUCCEEDED | Phase.RUNNING:
            return good(phase.value)
        case Phase.FAILED | Phase.UNKNOWN:
            return bad(phase.value)
        case Phase.PENDING:
            return wait(phase.value)


def commanded(event: OperatorCommanded) -> Phrase:
    """Describe an operator's command, showing who ran it and the equivalent command line."""
    match event.verb:
        case Verb.CORDON | Verb.UNCORDON:
            typed = f"mcs cluster {event.verb} {event.cluster}"
        case Verb.REMOVE:
            typed = f"mcs cluster remove {event.cluster} --confirm-dead"
        case Verb.RELEASE:
            typed = f"mcs release {event.cluster}/{event.namespace}/{event.name}"
        case Verb.ERASE:
            typed = "mcs erase --confirm"
    return phrase(event.by or "unknown user", " ran ", command(typed))


def _describe_usage(
    event: PodObserved | PodsObserved | PodGone, source: str, names: Names
) -> Phrase:
    if isinstance(event, PodGone):
        return phrase("pod ", names.of_pod(source, event.uid), " ended")
    if isinstance(event, PodsObserved):
        nodes = f"{len(event.nodes)} node{'s' if len(event.nodes) != 1 else ''}"
        return phrase(f"{len(event.uid)} pods use capacity on {nodes}")
    name = pod(event.namespace, event.name)
    return phrase("pod ", name, " uses ", amounts(event.requests), " on ", node(event.node))


def _describe_cluster(event: ClusterJoined | ClusterHeartbeat | ClusterLeft) -> Phrase:
    match event:
        case ClusterJoined():
            version = f" (Kubernetes {event.kubernetes})" if event.kubernetes else ""
            return phrase(verb("joined"), f" as {' and '.join(event.roles) or 'nothing'}{version}")
        case ClusterHeartbeat():
            counts = f"{event.nodes} nodes, {event.pods} pods, "
            read = f", read up to decision {event.decision.sequence}"
            return phrase(quiet("heartbeat: "), counts, amounts(event.free), " free", quiet(read))
        case ClusterLeft():
            return phrase(verb("left"), _format_reason(event.reason))


def _describe_resync(event: ResyncStarted | ResyncCompleted, channel: str) -> Phrase:
    source = subjects.delegate_source(channel)
    scope: Phrase = phrase("delegates of ", cluster(source)) if source else phrase(channel)
    if isinstance(event, ResyncStarted):
        return phrase("full resync of ", scope, " started", _format_reason(event.reason))
    return phrase("full resync of ", scope, f" completed, started at observation {event.started}")


def _describe_node(event: NodeObserved | NodeGone | NodePoolObserved | NodePoolGone) -> Phrase:
    match event:
        case NodeObserved():
            state: list[Piece] = [good("ready") if event.ready else bad("not ready")]
            state += [", ", wait("cordoned")] if event.cordoned else []
            state += [f", tainted {taint.key}:{taint.effect}" for taint in event.taints]
            return phrase(
                "node ", node(event.name), " has ", amounts(event.allocatable), ", ", *state
            )
        case NodeGone():
            return phrase("node ", node(event.name), " is gone")
        case NodePoolObserved():
            size = f"node pool {event.name} has {event.nodes} nodes"
            limit = f"to {event.limit} nodes, each with " if event.limit else "by "
            growth = (
                (" and can scale up ", limit, amounts(event.allocatable))
                if event.allocatable
                else ()
            )
            return phrase(size, *growth)
        case NodePoolGone():
            return phrase(f"node pool {event.name} is empty")


def _describe_object(event: VirtualNodeObserved | ObjectObserved | ObjectGone) -> Phrase:
    if isinstance(event, VirtualNodeObserved):
        return _describe_virtual_node(event)
    prefix = f"{event.namespace}/" if event.namespace not in {"", event.name} else ""
    name = f"{event.kind} {prefix}{event.name}"
    if isinstance(event, ObjectGone):
        return phrase(f"{name} is no longer available to delegates")
    return phrase(f"{name} is available to delegates", f" ({event.value})" if event.value else "")


def _describe_virtual_node(event: VirtualNodeObserved) -> Phrase:
    state: Piece = good("present") if event.present else bad("gone")
    name = node(virtual_node(event.target))
    cordon: tuple[Piece, ...] = (", ", wait("cordoned")) if event.cordoned else ()
    return phrase("virtual node ", name, " for ", cluster(event.target), " is ", state, *cordon)


def _describe_proxy(event: ProxyObserved | ProxyDeleting | ProxyGone) -> Phrase:
    name = pod(event.namespace, event.name)
    match event:
        case ProxyObserved(ended=True):
            return phrase("proxy ", name, " ended")
        case ProxyObserved():
            details: list[Piece] = []
            if event.pinned_to:
                details += [", pinned to ", cluster(event.pinned_to)]
            if event.gates:
                details += [", ", wait(f"gated by {', '.join(event.gates)}")]
            if event.priority:
                details.append(f", priority {event.priority}")
            if event.missing:
                details += [", ", bad(f"missing {', '.join(map(str, event.missing))}")]
            if event.group is not None:
                spread = ", spread" if event.group.spread else ""
                details.append(f", in group {event.group.name} of {event.group.size} pods{spread}")
            if event.problem:
                details += [": ", bad(event.problem)]
            return phrase("proxy ", name, " requests ", amounts(event.requests), *details)
        case ProxyDeleting():
            grace = "" if event.grace_s is None else f", grace period {event.grace_s}s"
            return phrase("proxy ", name, f" is being deleted{grace}")
        case ProxyGone():
            return phrase("proxy ", name, " is gone")


def _describe_delegate(
    event: DelegateObserved
    | DelegateReported
    | DelegateConnected
    | DelegateDelayed
    | DelegateRejected
    | DelegateGone,
    names: Names,
) -> Phrase:
    name = names.of_delegate(event.placement)
    match event:
        case DelegateObserved():
            details: list[Piece] = [" on ", node(event.node)] if event.node else []
            if event.problem:
                details += [": ", bad(event.problem)]
            elif not event.node:
                details.append(", not bound to a node yet")
            details += [", ", wait("being deleted")] if event.deleting else []
            return phrase(name, " is ", phase_word(event.phase), *details)
        case DelegateReported():
            reported = [
                phrase((bad if report.warning else good)(report.reason), f" ({report.message})")
                for report in event.events
            ]
            return phrase(name, " reported Events: ", listed(reported))
        case DelegateConnected():
            return phrase(name, f" received a connection for {event.subresource}")
        case DelegateDelayed():
            return phrase(name, " ", bad("cannot be created yet"), f": {event.message}")
        case DelegateRejected():
            return phrase(name, " was ", bad("rejected"), f": {event.reason}: {event.message}")
        case DelegateGone():
            return phrase(name, " is gone: ", _END_DESCRIPTIONS[event.end])


def _format_reason(reason: str) -> str:
    return f": {reason}" if reason else ""
