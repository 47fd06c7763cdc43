"""Formats observations. Their cluster is in another column."""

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

_ENDS: Final[dict[End, Piece]] = {
    End.SUCCEEDED: good("it succeeded"),
    End.FAILED: bad("it failed"),
    End.DELETED: "it was deleted",
    End.NEVER_CREATED: "it was never created",
    End.UNKNOWN: bad("its result is unknown"),
}


def observed(event: Observation, source: str, channel: str, names: Names) -> Phrase:
    """An observation of the cluster ``source`` on ``channel``."""
    match event:
        case ClusterJoined() | ClusterHeartbeat() | ClusterLeft():
            return _cluster(event)
        case ResyncStarted() | ResyncCompleted():
            return _resync(event, channel)
        case NodeObserved() | NodeGone() | NodePoolObserved() | NodePoolGone():
            return _node(event)
        case PodObserved() | PodsObserved() | PodGone():
            return _use(event, source, names)
        case VirtualNodeObserved() | ObjectObserved() | ObjectGone():
            return _object(event)
        case ProxyObserved() | ProxyDeleting() | ProxyGone():
            return _proxy(event)
        case Ticked() | OperatorCommanded():
            tick = phrase(quiet("tick: no other message for a second"))
            return tick if isinstance(event, Ticked) else commanded(event)
        case _:
            return _delegate(event, names)


def phase_word(phase: Phase) -> Span:
    """A phase, marked as good, bad or waiting."""
    match phase:
        case Phase.SUCCEEDED | Phase.RUNNING:
            return good(phase.value)
        case Phase.FAILED | Phase.UNKNOWN:
            return bad(phase.value)
        case Phase.PENDING:
            return wait(phase.value)


def commanded(event: OperatorCommanded) -> Phrase:
    """An operator's command, as typed."""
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


def _use(event: PodObserved | PodsObserved | PodGone, source: str, names: Names) -> Phrase:
    if isinstance(event, PodGone):
        return phrase("pod ", names.of_pod(source, event.uid), " ended")
    if isinstance(event, PodsObserved):
        nodes = f"{len(event.nodes)} node{'s' if len(event.nodes) != 1 else ''}"
        return phrase(f"{len(event.uid)} pods use capacity, on {nodes}")
    name = pod(event.namespace, event.name)
    return phrase("pod ", name, " uses ", amounts(event.requests), " on ", node(event.node))


def _cluster(event: ClusterJoined | ClusterHeartbeat | ClusterLeft) -> Phrase:
    match event:
        case ClusterJoined():
            version = f" (Kubernetes {event.kubernetes})" if event.kubernetes else ""
            return phrase(verb("joined"), f" as {' and '.join(event.roles) or 'nothing'}{version}")
        case ClusterHeartbeat():
            counts = f"{event.nodes} nodes, {event.pods} pods, "
            read = f", read up to decision {event.decision.sequence}"
            return phrase(quiet("heartbeat: "), counts, amounts(event.free), " free", quiet(read))
        case ClusterLeft():
            return phrase(verb("left"), _because(event.reason))


def _resync(event: ResyncStarted | ResyncCompleted, channel: str) -> Phrase:
    of = subjects.delegate_source(channel)
    about: Phrase = phrase("delegates of ", cluster(of)) if of else phrase(channel)
    if isinstance(event, ResyncStarted):
        return phrase("full resync of ", about, " started", _because(event.reason))
    return phrase("full resync of ", about, f" completed, started at {event.started}")


def _node(event: NodeObserved | NodeGone | NodePoolObserved | NodePoolGone) -> Phrase:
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
            has = f"node pool {event.name} has {event.nodes} nodes"
            most = f"to {event.limit}, each with " if event.limit else "by "
            more = (
                (", and can grow ", most, amounts(event.allocatable)) if event.allocatable else ()
            )
            return phrase(has, *more)
        case NodePoolGone():
            return phrase(f"node pool {event.name} is empty")


def _object(event: VirtualNodeObserved | ObjectObserved | ObjectGone) -> Phrase:
    if isinstance(event, VirtualNodeObserved):
        return _virtual(event)
    place = f"{event.namespace}/" if event.namespace not in {"", event.name} else ""
    name = f"{event.kind} {place}{event.name}"
    if isinstance(event, ObjectGone):
        return phrase(f"{name} no longer counts for delegates")
    return phrase(f"{name} counts for delegates", f" ({event.value})" if event.value else "")


def _virtual(event: VirtualNodeObserved) -> Phrase:
    state: Piece = good("present") if event.present else bad("gone")
    name = node(virtual_node(event.target))
    cordon: tuple[Piece, ...] = (", ", wait("cordoned")) if event.cordoned else ()
    return phrase("virtual node ", name, " for ", cluster(event.target), " is ", state, *cordon)


def _proxy(event: ProxyObserved | ProxyDeleting | ProxyGone) -> Phrase:
    name = pod(event.namespace, event.name)
    match event:
        case ProxyObserved(ended=True):
            return phrase("proxy ", name, " ended")
        case ProxyObserved():
            more: list[Piece] = []
            if event.pinned_to:
                more += [", pinned to ", cluster(event.pinned_to)]
            if event.gates:
                more += [", ", wait(f"gated by {', '.join(event.gates)}")]
            if event.priority:
                more.append(f", priority {event.priority}")
            if event.missing:
                more += [", ", bad(f"lacks {', '.join(map(str, event.missing))}")]
            if event.group is not None:
                spread = ", spread" if event.group.spread else ""
                more.append(f", in group {event.group.name} of {event.group.size}{spread}")
            if event.problem:
                more += [": ", bad(event.problem)]
            return phrase("proxy ", name, " requests ", amounts(event.requests), *more)
        case ProxyDeleting():
            grace = "" if event.grace_s is None else f", grace period {event.grace_s}s"
            return phrase("proxy ", name, f" is being deleted{grace}")
        case ProxyGone():
            return phrase("proxy ", name, " is gone")


def _delegate(
    event: DelegateObserved
    | DelegateReported
    | DelegateConnected
    | DelegateDelayed
    | DelegateRejected
    | DelegateGone,
    names: Names,
) -> Phrase:
    head = names.of_delegate(event.placement)
    match event:
        case DelegateObserved():
            more: list[Piece] = [" on ", node(event.node)] if event.node else []
            if event.problem:
                more += [": ", bad(event.problem)]
            elif not event.node:
                more.append(", not bound to a node yet")
            more += [", ", wait("being deleted")] if event.deleting else []
            return phrase(head, " is ", phase_word(event.phase), *more)
        case DelegateReported():
            reported = [
                phrase((bad if each.warning else good)(each.reason), f" ({each.message})")
                for each in event.events
            ]
            return phrase(head, " has Events: ", listed(reported))
        case DelegateConnected():
            return phrase(head, f" was opened for {event.subresource}")
        case DelegateDelayed():
            return phrase(head, " ", bad("cannot be created yet"), f": {event.message}")
        case DelegateRejected():
            return phrase(head, " was ", bad("rejected"), f": {event.reason}: {event.message}")
        case DelegateGone():
            return phrase(head, " is gone: ", _ENDS[event.end])


def _because(reason: str) -> str:
    return f": {reason}" if reason else ""
