"""Classifies a change to the message of a waiting pod, so that minor changes can be delayed."""

from __future__ import annotations

from enum import Enum, auto
from typing import Final

from mcs.events.decisions import Excluded, Exclusion, Insufficient, PodDeferred, Verdict
from mcs.kubernetes.status.scheduled_condition import WAITING_FOR_DELEGATE, build_waiting_condition
from mcs.lifecycle.group_text import format_recovery
from mcs.lifecycle.proxy_reconciler import ProxyView, ShowWaitReason
from mcs.lifecycle.reason_text import RESERVED_NOTE, format_verdict
from mcs.lifecycle.user_messages import NO_DECISION_MESSAGE

_RESTARTING: Final = frozenset({Exclusion.AGENT_STOPPED, Exclusion.CAPACITY_UNKNOWN})


class MessageChange(Enum):
    """The difference between the message that a pod shows and the message that it should show.

    Attributes:
        NEW_STATE: The pod shows no reason yet, or an attempt to start it has made progress.
        GROUP_STATE: The pod's group has a new state, which another member shows at once.
        AGENT_RESTART: The new message says that a cluster's agent has stopped, or that its capacity
            is unknown. Both happen briefly whenever an agent restarts.
        RESERVATION_NOTE: The old message is still true, and lacks only the note on reserved nodes.
        OTHER: The reasons or the forecast have changed in another way.
    """

    NEW_STATE = auto()
    GROUP_STATE = auto()
    AGENT_RESTART = auto()
    RESERVATION_NOTE = auto()
    OTHER = auto()


def classify_change(view: ProxyView, step: ShowWaitReason) -> MessageChange:
    """Classify how the message of `step` differs from the message that a proxy shows now."""
    wanted = build_waiting_condition(view.proxy, step.reason, step.message)
    messages = {
        (each.type, each.status, each.reason): each.message
        for each in view.proxy.status.conditions or ()
    }
    shown = messages.get((wanted.type, wanted.status, wanted.reason))
    if not shown or shown == NO_DECISION_MESSAGE or step.reason == WAITING_FOR_DELEGATE:
        return MessageChange.NEW_STATE
    if (deferred := view.deferred) is not None and deferred.recovery is not None:
        pod = view.proxy.metadata
        if format_recovery(deferred.recovery, pod.namespace, pod.name) not in shown:
            # Only the pod that the deferral names is updated at once. Updates of the other members
            # are rate-limited, because a group can have thousands of waiting members.
            return MessageChange.NEW_STATE if deferred.uid == pod.uid else MessageChange.GROUP_STATE
    for cluster, verdict in view.deferred.reasons.items() if view.deferred else ():
        if isinstance(verdict, Excluded) and verdict.reason in _RESTARTING:
            text = f" {cluster}: {format_verdict(verdict)}"
            if text in (wanted.message or "") and text not in shown:
                return MessageChange.AGENT_RESTART
    plain = step.message.replace(RESERVED_NOTE, "")
    if shown == build_waiting_condition(view.proxy, step.reason, plain).message != wanted.message:
        return MessageChange.RESERVATION_NOTE
    return MessageChange.OTHER


def extract_causes(deferred: PodDeferred) -> frozenset[object]:
    """Return a value that is equal for deferrals that differ only in details.

    The details are the lacking resource, reserved nodes, and which cluster has which verdict.
    """
    if deferred.recovery is not None and deferred.recovery.target:
        return frozenset({deferred.recovery})
    if deferred.group is not None:
        return frozenset({deferred.group})
    return frozenset(map(_extract_cause, deferred.reasons.values()))


def _extract_cause(verdict: Verdict) -> object:
    if isinstance(verdict, Insufficient):
        return verdict.source_limit, verdict.exceeds_nodes
    return verdict if isinstance(verdict, Excluded) else type(verdict)
