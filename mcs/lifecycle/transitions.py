"""The table of all changes that an agent makes to a pod in its source cluster.

The reconcilers in this package choose the changes, and `PodStateWriter` refuses a change of the
marks that is not in the table. The simulator compares the effect of every write with the table.

A new pod starts as gated, as delegating if it cannot run in its source, or as ordinary if the
webhook is down. A binding by kube-scheduler turns a waiting pod into a pod that is bound locally,
and a pod that is placed locally into a local pod. A pod can end or be deleted in any state.
"""

from __future__ import annotations

from collections.abc import Set as AbstractSet
from enum import StrEnum
from typing import Final, NamedTuple

from mcs.kubernetes.pod_state import LOCAL_STATES, PROXY_STATES, UNGATED_STATES, PodState

ORDINARY, GATED, WAITING, HELD, BOUND_LOCALLY, PLACED_LOCALLY, LOCAL, DELEGATING, REMOTE = PodState


class PodAction(StrEnum):
    """A kind of request that changes a pod in its source cluster."""

    WAIT_LOCALLY = "let wait"
    HOLD = "hold"
    REPLACE_GATE = "replace gate"
    REQUEUE = "requeue"
    END_HOLD = "end hold"
    RUN_LOCALLY = "run locally"
    PREPARE_BINDING = "prepare"
    BIND = "bind"
    RELEASE = "release"
    SHOW_STATUS = "show status"
    DELETE = "delete"


class Transition(NamedTuple):
    """A row of the table.

    Attributes:
        before: The states in which the agent may take the action.
        action: The request that the agent sends.
        after: The resulting state, or None if the pod stays in its state.
        cause: The event or the time limit that triggers the action.
    """

    before: AbstractSet[PodState]
    action: PodAction
    after: PodState | None
    cause: str


_PLACED_HERE: Final = "The pod is placed in its source."
_STARTED: Final = "The delegate has started, or its cluster is lost."
_NO_CLUSTER: Final = "No cluster takes the pod, or no scheduler is active."

TRANSITIONS: Final = (
    # This includes a pod that mounts a remote claim, which no node of the source can run.
    Transition({ORDINARY}, PodAction.WAIT_LOCALLY, WAITING, "A missed pod has found no node."),
    Transition({GATED}, PodAction.RUN_LOCALLY, PLACED_LOCALLY, _PLACED_HERE),
    Transition({GATED}, PodAction.PREPARE_BINDING, DELEGATING, _STARTED),
    Transition({GATED}, PodAction.WAIT_LOCALLY, WAITING, _NO_CLUSTER),
    Transition({GATED}, PodAction.REPLACE_GATE, HELD, "Another gate stays, or namespaces compete."),
    Transition({WAITING}, PodAction.RUN_LOCALLY, PLACED_LOCALLY, _PLACED_HERE),
    Transition({WAITING}, PodAction.HOLD, HELD, "The pod is placed elsewhere, or must stay out."),
    Transition({HELD}, PodAction.RUN_LOCALLY, PLACED_LOCALLY, _PLACED_HERE),
    Transition({HELD}, PodAction.WAIT_LOCALLY, WAITING, _NO_CLUSTER),
    Transition({HELD}, PodAction.END_HOLD, WAITING, "The pod has ended or is being deleted."),
    Transition({HELD, WAITING}, PodAction.BIND, REMOTE, _STARTED),
    Transition({DELEGATING}, PodAction.BIND, REMOTE, _STARTED),
    Transition({BOUND_LOCALLY}, PodAction.RUN_LOCALLY, LOCAL, "The binding is in the log."),
    Transition({PLACED_LOCALLY}, PodAction.WAIT_LOCALLY, WAITING, "The pod is stuck."),
    Transition({PLACED_LOCALLY}, PodAction.HOLD, None, "A member of a declared group is stuck."),
    Transition(
        {PLACED_LOCALLY}, PodAction.REQUEUE, HELD, "The hold of a stuck group member works."
    ),
    Transition({PLACED_LOCALLY}, PodAction.BIND, REMOTE, "An older scheduler moves a stuck pod."),
    Transition({GATED, HELD}, PodAction.HOLD, None, "A new placement or a gate removal follows."),
    # This request does not depend on the pod's version, so it can arrive after a binding.
    Transition(
        UNGATED_STATES | LOCAL_STATES | {REMOTE},
        PodAction.PREPARE_BINDING,
        None,
        "A binding follows.",
    ),
    Transition({*PodState} - {ORDINARY, HELD}, PodAction.END_HOLD, None, "No hold is needed."),
    Transition({*PodState}, PodAction.RELEASE, None, "No delegate needs the finalizer anymore."),
    Transition({*PodState}, PodAction.SHOW_STATUS, None, "The pod's status is out of date."),
    Transition(
        PROXY_STATES | LOCAL_STATES, PodAction.DELETE, None, "The pod is evicted or released."
    ),
)

_PLACEMENT_OR_LIMIT: Final = "A placement, or a time limit"

WAIT_ENDS: Final = {
    GATED: _PLACEMENT_OR_LIMIT,
    HELD: _PLACEMENT_OR_LIMIT,
    WAITING: "A placement, or a binding by the source's scheduler",
    PLACED_LOCALLY: "A binding by the source's scheduler, or `--stuck-after`",
    DELEGATING: "The start of a delegate. Another cluster is tried after `--stuck-after`.",
}
"""For each state in which an elected pod has no node, the event or timeout that ends the state."""

_BY_STATE_AND_ACTION: Final = {
    (state, row.action): row for row in TRANSITIONS for state in row.before
}


def find_transition(state: PodState, action: PodAction) -> Transition | None:
    """Return the row for an action in a state, or None if the state does not allow the action."""
    return _BY_STATE_AND_ACTION.get((state, action))
