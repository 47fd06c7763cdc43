"""The messages that users see on a proxy, in Kubernetes Events and in its waiting condition."""

from __future__ import annotations

import shlex
from typing import Final, Literal, assert_never

import msgspec

from mcs.events.decisions import (
    PlacementWithdrawn,
    PodDeferred,
    PodPlaced,
    ProxyEvicted,
    TerminationCause,
)
from mcs.events.observations import DelegateDelayed, DelegateRejected, KubernetesEvent
from mcs.lifecycle.reason_text import format_deferral, format_reason
from mcs.names import OUT_OF_SERVICE_TAINT, PROVIDER, format_virtual_node_name
from mcs.projections.placement import Placement

PLACEMENT_EVENT_REASONS: Final = frozenset({"Placed", "Scheduled"})
"""The reasons of the Events that name the cluster or node of a pod."""
MAX_MESSAGE: Final = 1024
"""The longest message that the API server accepts in an Event (see `ValidateEvent`)."""
RECREATE_POD: Final = "Recreate the pod to run it in"
"""The remedy for a pod that can no longer change its cluster. A cluster's name follows."""

BLOCKED: Final = "Blocked"
"""The reason of the Event, and the name of the condition, for a pod that mcs cannot change."""

DISPLACED: Final = "Displaced"
"""The reason of the Event and of the condition for a guest that its target has removed."""

WITHDRAWN: Final = "Withdrawn"
"""The `reason` of the Kubernetes Event that reports a pod's move to another cluster.

If the pod starts during the move, its `DisruptionTarget` condition has this `reason` too.
"""

NO_DECISION_MESSAGE: Final = (
    "no scheduler has decided about this pod yet: run `mcs check` to see whether this cluster "
    "reaches NATS and a scheduler is active"
)
STALLED_CREATION_MESSAGE: Final = (
    "the agent has received the pod, but makes no progress: check the agent's log, the API server "
    "and the admission webhooks of that cluster"
)

AnnouncedEvent = (
    PodPlaced | PodDeferred | PlacementWithdrawn | ProxyEvicted | DelegateDelayed | DelegateRejected
)
"""The decisions and observations that cause an Event on the proxy."""


class ProxyNotice(msgspec.Struct, frozen=True, kw_only=True):
    """A Kubernetes Event to record on a proxy.

    Attributes:
        reason: One CamelCase word.
        about: The id of the placement or decision that the Event concerns, if any.
        component: The component that is shown as the Event's source.
    """

    type: Literal["Normal", "Warning"]
    reason: str
    message: str
    about: str = ""
    component: str = PROVIDER
    count: int = 1


def convert_delegate_event_to_notice(event: KubernetesEvent, placement: Placement) -> ProxyNotice:
    """Convert an Event about a delegate to the corresponding Event on its proxy."""
    return ProxyNotice(
        type="Warning" if event.warning else "Normal",
        reason=event.reason,
        message=event.message[:MAX_MESSAGE],
        about=placement.id,
        component=f"{event.component} in {placement.target}",
        count=event.count,
    )


def build_proxy_notice(event: AnnouncedEvent, placement: Placement | None = None) -> ProxyNotice:
    """Build the Kubernetes Event that shows a decision or observation on the proxy.

    The Event includes details of the placement, if that is known.
    """
    match event:
        case PodPlaced():
            where = f"{event.target}, as {event.namespace}/{event.delegate}"
            return _build_notice("Normal", "Placed", f"goes to cluster {where}", event.placement)
        case PodDeferred():
            return _build_notice("Warning", "Deferred", format_deferral(event))
        case PlacementWithdrawn():
            why = (placement.problem if placement else "") or format_reason(event.reason)
            text = f"leaves cluster {event.target}: {why}"
            return _build_notice("Normal", WITHDRAWN, text, event.placement)
        case ProxyEvicted(reason=TerminationCause.DELEGATE_DELETED) if (
            placement and placement.is_guest
        ):
            text = format_displacement(placement.target)
            return _build_notice("Warning", DISPLACED, text, event.placement)
        case ProxyEvicted():
            text = f"deleted with its delegate: {format_reason(event.reason)}"
            return _build_notice("Warning", "Evicted", text, event.placement)
        case DelegateDelayed():
            text = format_delayed_creation(placement) if placement else event.message
            return _build_notice("Warning", "DelegateDelayed", text, event.placement)
        case DelegateRejected():
            text = format_rejection(event.reason, event.message, placement)
            return _build_notice("Warning", "DelegateRejected", text, event.placement)
        case _:
            assert_never(event)


def format_displacement(target: str) -> str:
    """Describe why a guest has stopped."""
    return f"cluster {target} took back the capacity that it had lent to this preemptible pod"


def format_late_start(target: str) -> str:
    """Describe why a pod was stopped right after its start."""
    return f"the pod started in cluster {target} while mcs was deleting it to try another cluster"


def format_delayed_creation(placement: Placement) -> str:
    """Describe why a delegate could not be created yet."""
    where = f"{placement.target} as pod {placement.namespace}/{placement.delegate}"
    return f"cannot be created yet in cluster {where}: {placement.problem}"


def format_unknown_creation(placement: Placement) -> str:
    """Describe what to do about a withdrawn placement whose delegate may or may not exist."""
    namespace, name = placement.namespace, placement.name
    return (
        "the agent cannot confirm that it has not created the pod, so the pod cannot move to "
        f"another cluster. Repair the API server of {placement.target}. To give up the pod "
        f"instead, although it may be running, run this in {placement.source}: "
        f"`kubectl delete pod {name} -n {namespace} --wait=false && "
        f"mcs release {placement.source}/{namespace}/{name}`"
    )


def format_delegate_blocker(placement: Placement) -> str:
    """Describe why a delegate cannot be updated or deleted, or return "" if nothing blocks it."""
    if not placement.blocker:
        return ""
    delegate = f"{placement.namespace}/{placement.delegate}"
    return f"its delegate {delegate} in cluster {placement.target} {placement.blocker}"


def format_release_advice(placement: Placement) -> str:
    """Return a sentence with the commands that finish the deletion of a pod in a lost cluster."""
    pod = shlex.quote(f"{placement.source}/{placement.namespace}/{placement.name}")
    node = format_virtual_node_name(placement.target)
    return (
        f"If you are sure that the pod has stopped, finish its deletion with `mcs release {pod}`, "
        f"or give up all pods on its node with "
        f"`kubectl taint node {node} {OUT_OF_SERVICE_TAINT}=nodeshutdown:NoExecute`."
    )


def format_fixed_target(target: str) -> str:
    """Return the remedy for a waiting pod whose binding ties it to a target."""
    node = format_virtual_node_name(target)
    return f"the pod is already bound to node {node}. {RECREATE_POD} another cluster"


def format_rejection(reason: str, message: str, placement: Placement | None) -> str:
    """Describe why a cluster rejected a delegate, with the API server's message."""
    where = placement.target if placement and placement.target else "the target"
    return f"cluster {where} rejected it: {reason}: {message}"


def _build_notice(
    type: Literal["Normal", "Warning"], reason: str, message: str, about: str = ""
) -> ProxyNotice:
    if len(message) > MAX_MESSAGE:
        message = message[: MAX_MESSAGE - 1] + "…"
    return ProxyNotice(type=type, reason=reason, message=message, about=about)
