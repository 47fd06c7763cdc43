"""Short descriptions of events, writes and pods. Periodic heartbeats are described as None."""

import msgspec

from mcs.events.decisions import (
    DelegateUpdated,
    PlacementWithdrawn,
    PodDeferred,
    PodPlaced,
    PolicyActivated,
    ProxyEvicted,
    ProxyReleased,
    SchedulerClaimed,
    SchedulerHeartbeat,
)
from mcs.events.node_pools import NodePoolObserved
from mcs.events.observations import (
    ClusterHeartbeat,
    ClusterJoined,
    ClusterLeft,
    DelegateDelayed,
    DelegateGone,
    DelegateObserved,
    DelegateRejected,
    DelegateReported,
    NodeObserved,
    ObjectGone,
    ObjectObserved,
    OperatorCommanded,
    PodGone,
    PodObserved,
    PodsObserved,
    ProxyDeleting,
    ProxyObserved,
    ResyncCompleted,
    ResyncStarted,
    Ticked,
    VirtualNodeObserved,
)
from mcs.kubernetes.kinds import EVENTS, LEASES, NODES, PODS
from mcs.kubernetes.status.delegate_status import decode_delegate_status
from mcs.lifecycle.reason_text import format_group_verdict, format_reason, format_verdict
from mcs.names import Keys, split_placement_id
from mcs.text.amounts import format_amounts
from mcs.text.styled_text import to_plain_text

NOISE = (ClusterHeartbeat, Ticked, SchedulerHeartbeat)
RESYNCS = (ResyncStarted, ResyncCompleted)


def event_text(event, names, *, resyncs=False):
    """Describe an event, and the start and end of a resync only if `resyncs` is true.

    `names` caches the names of pods by uid.
    """
    if isinstance(event, NOISE) or (isinstance(event, RESYNCS) and not resyncs):
        return None
    if hasattr(event, "namespace"):
        names.setdefault(getattr(event, "uid", ""), _named(event))
    parts = (event.__struct_config__.tag, *_observed(event, names))
    return " ".join(part for part in parts if part)


def _observed(event, names):
    """Return the content of an observation."""
    parts = ()
    match event:
        case ClusterJoined():
            parts = (f"as {' and '.join(event.roles)}",)
        case ClusterLeft() | ResyncStarted():
            parts = (event.reason,)
        case NodeObserved():
            state = (not event.ready and "not ready", event.cordoned and "cordoned")
            parts = _list(event.name, _has(event.allocatable), *state)
        case NodePoolObserved():
            more = (
                event.allocatable and f"can grow to {event.limit}, each {_has(event.allocatable)}"
            )
            parts = _list(f"{event.name}, of {event.nodes}", more)
        case ObjectObserved() | ObjectGone():
            parts = (f"{event.kind} {event.name}",)
        case PodObserved():
            parts = (f"{_named(event)} uses {_has(event.requests)} on {event.node}",)
        case PodsObserved():
            parts = _list(*(f"{_named(each)} on {each.node}" for each in event.each()))
        case PodGone():
            parts = (names.get(event.uid, "?"),)
        case VirtualNodeObserved():
            gone = not event.present and "gone"
            parts = _list(f"for {event.target}", event.cordoned and "cordoned", gone)
        case ProxyObserved():
            parts = _proxy(event)
        case ProxyDeleting():
            parts = _list(_named(event), _grace(event) or "its own grace")
        case DelegateObserved() | DelegateReported():
            parts = _delegate(event)
        case DelegateDelayed() | DelegateRejected():
            reason = f" {event.reason}" if isinstance(event, DelegateRejected) else ""
            parts = (f"{_named(event)}{reason}: {event.message}",)
        case DelegateGone():
            parts = (f"{_named(event)}: {event.end.value}",)
        case OperatorCommanded():
            pod = f"/{_named(event)}" if event.name else ""
            parts = (f"{event.verb} {event.cluster}{pod}",)
        case _:
            parts = _decided(event)
    return parts


def _decided(event):
    """Return the content of a decision, or of a short event."""
    parts = (getattr(event, "cluster", "") or (_named(event) if hasattr(event, "name") else ""),)
    match event:
        case SchedulerClaimed():
            parts = (f"term {event.term}",)
        case PolicyActivated():
            parts = (f"rules {event.rules}",)
        case PodPlaced():
            where = f"{_named(event)} on {event.target}/{event.node} as {event.delegate}"
            parts = _list(where, _attempt(event), f"books {_has(event.requests)}")
        case PodDeferred():
            if event.group is not None:
                return (f"{_named(event)}:", format_group_verdict(event.group))
            why = [
                f"{name}: {format_verdict(it, name, event.source)}"
                for name, it in sorted(event.reasons.items())
            ]
            parts = (f"{_named(event)}:", "; ".join(why))
        case DelegateUpdated():
            parts = _list(f"{_named(event)} in {event.target}", "as its proxy was changed")
        case PlacementWithdrawn():
            where = f"{_named(event)} from {event.target}"
            unstarted = event.unstarted_only and "if it has not started"
            why = f"({format_reason(event.reason)})"
            parts = (*_list(where, _attempt(event), unstarted, _grace(event)), why)
        case ProxyEvicted() | ProxyReleased():
            parts = (_named(event), f"({format_reason(event.reason)})")
    return parts


def _grace(event):
    return "" if event.grace_s is None else f"grace {event.grace_s}s"


def _named(event):
    namespace = getattr(event, "namespace", "")
    return f"{namespace}/{event.name}" if namespace else event.name


def _list(*parts):
    return (", ".join(part for part in parts if part),)


def _has(resources):
    return to_plain_text(format_amounts(resources))


def _attempt(event):
    _, attempt = split_placement_id(event.placement)
    return f"attempt {attempt}" if attempt > 1 else ""


def _proxy(event):
    return _list(
        f"{_named(event)} asks {_has(event.requests)}",
        event.pinned_to and f"only in {event.pinned_to}",
        event.ungated and (f"bound to {event.local_node}" if event.local_node else "ungated"),
        event.gates and f"gated by {', '.join(event.gates)}",
        event.priority and f"priority {event.priority}",
        event.ended and "ended",
    )


def _delegate(event):
    if isinstance(event, DelegateReported):
        return _list(*(f"{each.reason} ({each.message})" for each in event.events))
    status = msgspec.to_builtins(decode_delegate_status(event.status))
    node = event.node and f"on {event.node}"
    return _list(
        f"{_named(event)} {event.phase.value}" + (f" {node}" if node else ""),
        event.problem and f"cannot start ({event.problem})",
        event.deleting and "being deleted",
        *_containers(status),
    )


def _containers(status):
    """Describe each container's state, such as `main running`, in start order."""
    groups = ("initContainerStatuses", "containerStatuses")
    found = [item for group in groups for item in status.get(group) or ()]
    return [f"{item['name']} {_state(item['state'])}" for item in found if "name" in item]


def _state(state):
    for word, more in state.items():
        if word == "terminated":
            return f"exit {more['exitCode']}"
        if word == "waiting":
            return f"waiting {more.get('reason', '')}".strip()
        return word
    return "?"


def write_text(verb, kind, namespace, name, subresource, body):
    """Return a write to an API server."""
    path = f"{namespace}/{name}" if namespace else name
    word = f"{verb} {kind.name.lower()} {path}"
    if kind is LEASES or (kind is NODES and subresource and "conditions" not in body["status"]):
        return None
    if kind is EVENTS:
        about = body["involvedObject"]
        return f"event on {about['namespace']}/{about['name']}: {body['reason']}"
    if verb == "bind":
        return f"bind {path} to {body['target']['name']}"
    if verb == "delete":
        grace = "" if body["grace_s"] is None else f" grace {body['grace_s']}s"
        return word + grace + (" as last read" if body["as_read"] else "")
    if verb == "patch" and kind is PODS and not subresource and (change := _gate_change(body)):
        return f"{change} {path}"
    if kind is PODS and subresource == "status":
        return f"show {path}: {', '.join(_status(body)) or 'nothing'}"
    if verb == "patch" and kind is NODES:
        found = body.get("status") or body.get("metadata") or body.get("spec") or {}
        parts = _conditions(found) if subresource else sorted(found)
        # The other conditions change together with Ready.
        return f"{word}: {parts[0]}"
    return word


def _status(body):
    metadata, status = body.get("metadata") or {}, body.get("status") or {}
    parts = [status["phase"]] if status.get("phase") else []
    parts += [f"reason {status['reason']}"] if status.get("reason") else []
    parts += _conditions(status) + _containers(status)
    parts += [f"annotation {key}" for key in sorted(metadata.get("annotations") or {})]
    if any("finalizers" in key for key in metadata):
        parts.append("finalizer off")
    return parts


def _conditions(status):
    return [
        " ".join(
            part
            for part in (
                f"{item['type']}={item['status']}",
                item.get("reason") or "",
                f"({item['message']})" if item.get("message") else "",
            )
            if part
        )
        for item in status.get("conditions") or ()
        if "type" in item
    ]


def pod_text(found):
    """Return a pod as its user sees it."""
    status = msgspec.to_builtins(found["status"])
    metadata = found["metadata"]
    node = found["spec"].get("nodeName")
    return ", ".join(
        [
            f"{metadata['namespace']}/{metadata['name']} {status.get('phase')}"
            + (f" on {node}" if node else ""),
            *_conditions(status),
            *_containers(status),
            *(["being deleted"] if "deletionTimestamp" in metadata else []),
        ]
    )


def _gate_change(patch):
    """Return a verb for a patch that changes a pod's gate, hold or waiting mark, or else ""."""
    if "schedulingGates" in (patch.get("spec") or {}):
        return "leave" if "nodeSelector" in patch["spec"] else "open"
    keys, metadata = Keys(), patch.get("metadata") or {}
    labels, annotations = metadata.get("labels") or {}, metadata.get("annotations") or {}
    if keys.hold_label in labels:
        return "hold" if labels[keys.hold_label] else "end the hold of"
    return (
        "mark as waiting"
        if (annotations.get(keys.placement_annotation) or "").endswith("waiting")
        else ""
    )
