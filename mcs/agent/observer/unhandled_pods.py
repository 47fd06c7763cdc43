"""Detection of delegates that make no progress, although their cluster reports no error.

A pod whose scheduler is missing or down gets neither a node, nor a condition, nor an Event. A
delegate can also be stuck with a `nominatedNodeName`, which Kubernetes sets during preemption and,
since 1.35, while the pod waits for a volume. A hung kubelet or container runtime is silent too.
Without this check, such a delegate would seem to be starting forever.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Mapping
from typing import Final

from mcs.events.observations import DelegateObserved, NodeObserved
from mcs.kubernetes.kinds import Pod
from mcs.kubernetes.observations import is_unschedulable
from mcs.kubernetes.status.provisioning import ProvisioningStage, ProvisioningStatus
from mcs.names import split_placement_id
from mcs.ports import Clock
from mcs.runtime.workqueue import WorkQueue

REPORT_AFTER_S: Final = 10.0
"""The time until an unhandled delegate is reported. A busy scheduler can lag by seconds."""
BINDING_WAIT_S: Final = 60.0
"""The time until a delegate is reported if it has a nominated node, but is not bound."""
PREEMPTION_WAIT_S: Final = 600.0
"""The time until an unschedulable delegate with a nominated node is reported.

Such a delegate may be waiting for preempted pods to terminate.
"""
KUBELET_WAIT_S: Final = 60.0
"""How long a kubelet may take to write a delegate's first status before that is reported.

This exceeds the 50 seconds after which Kubernetes marks an unreachable node as not ready.
"""
CREATION_WAIT_S: Final = 300.0
"""How long a kubelet may show no progress with the containers before its delegate is reported."""
PULL_WAIT_S: Final = 1800.0
"""The time that replaces `CREATION_WAIT_S` during an image pull, which reports no progress."""
PROVISIONING_WAIT_S: Final = 900.0
"""How long a provisioner may work on a volume before its delegate is reported."""
_MAX_DOUBLINGS: Final = 10
_WAIT_AFTER_EVENT_S: Final = {
    "Pulling": PULL_WAIT_S,
    "Pulled": CREATION_WAIT_S,
    # A container runs during its postStart hook, although the status does not show that yet.
    "Started": math.inf,
}


class UnhandledPodTimer:
    """A timer that detects delegates that make no progress, although they show no error.

    `republish` is called with a placement id when that placement's timer expires or an Event resets
    the timer, so that the caller can report the delegate again.
    """

    def __init__(
        self, clock: Clock, nodes: Mapping[str, NodeObserved], republish: Callable[[str], None]
    ) -> None:
        self._nodes = nodes
        self._clock = clock
        self._republish = republish
        # For each placement, this holds the timeout in seconds and the monotonic deadline.
        self._waits: dict[str, tuple[float, float]] = {}
        # The time limit of the step that each placement's kubelet is working on.
        self._step_limits_s: dict[str, float] = {}
        self._provisioning: dict[str, ProvisioningStatus] = {}
        self._timers = WorkQueue(self._on_timer, clock, name="unhandled pods", workers=1)

    async def run(self) -> None:
        """Report the delegates whose time has run out, until cancelled."""
        await self._timers.run()

    def find_problem(self, pod: Pod, observed: DelegateObserved) -> str:
        """Return a message if a delegate has made no progress for too long, or ""."""
        placement = observed.placement
        is_handled = observed.started or observed.phase.ended
        if is_handled or (observed.deleting and not observed.node):
            self.forget(placement)
            return ""
        limit_s, message = self._find_limit(pod, placement)
        if observed.problem:
            self._waits.pop(placement, None)
            return ""
        if placement not in self._waits or self._waits[placement][0] != limit_s:
            self._start_timer(placement, limit_s)
        volume = None if observed.node else self._provisioning.get(placement)
        # The timer keeps running after a failure, because the next retry may only time out.
        if volume is not None and volume.stage is ProvisioningStage.FAILED:
            return message
        if self._get_remaining_s(placement) > 0:
            return ""
        node = self._nodes.get(observed.node)
        if observed.node and not observed.deleting and not (node and node.ready):
            # A kubelet that cannot reach its API server may be running the pod. Kubernetes evicts
            # the pods of such a node, and their controllers replace them.
            self._start_timer(placement, limit_s)
            return ""
        return message

    def record_event(self, placement: str, reason: str) -> None:
        """Restart a delegate's timer if the reason of a Kubernetes Event shows progress."""
        if (
            reason in _WAIT_AFTER_EVENT_S
            and self._step_limits_s.get(placement, math.inf) < math.inf
        ):
            self._step_limits_s[placement] = _WAIT_AFTER_EVENT_S[reason]
            self._waits.pop(placement, None)
            self._republish(placement)

    def set_provisioning(self, placement: str, status: ProvisioningStatus | None) -> None:
        """Record the worst status of a delegate's claims, or None if no claim awaits a volume."""
        previous = self._provisioning.pop(placement, None)
        if status is not None:
            self._provisioning[placement] = status
        if status != previous:
            self._republish(placement)

    def is_awaiting_volume(self, observed: DelegateObserved) -> bool:
        """Return whether a delegate cannot get a node until a volume is provisioned."""
        is_waiting = not (observed.node or observed.deleting or observed.phase.ended)
        return is_waiting and observed.placement in self._provisioning

    def forget(self, placement: str) -> None:
        """Stop the timer of a placement's delegate."""
        self._waits.pop(placement, None)
        self._step_limits_s.pop(placement, None)
        self._provisioning.pop(placement, None)

    def _find_limit(self, pod: Pod, placement: str) -> tuple[float, str]:
        """Return the time limit of a delegate's current stage, and the message for exceeding it."""
        node, status = pod.spec.node_name, pod.status
        is_accepted = bool(status.start_time or status.host_ip)
        # If the kubelet accepted the delegate before this epoch, the agent has missed its Events.
        # An image pull may be in progress, so use the longer limit.
        first_s = PULL_WAIT_S if is_accepted else CREATION_WAIT_S
        step_s = self._step_limits_s.setdefault(placement, first_s)
        if node and (is_accepted or step_s != first_s):
            message = f"node {node} makes no progress with its containers"
            return _scale_limit_s(step_s, placement), message
        if node:
            return KUBELET_WAIT_S, f"the kubelet of node {node} has not reported any status for it"
        if volume := self._provisioning.get(placement):
            if volume.stage is ProvisioningStage.UNHANDLED:
                return REPORT_AFTER_S, volume.problem
            return _scale_limit_s(PROVISIONING_WAIT_S, placement), volume.problem
        if status.nominated_node_name:
            return (
                PREEMPTION_WAIT_S if is_unschedulable(pod) else BINDING_WAIT_S,
                "it is not bound to its nominated node: a volume or a preempted pod may be stuck",
            )
        name = pod.spec.scheduler_name or "default-scheduler"
        text = f"its scheduler {name} has not handled it, and may not be running in that cluster"
        return REPORT_AFTER_S, text

    def _start_timer(self, placement: str, limit_s: float) -> None:
        self._waits[placement] = limit_s, self._clock.monotonic() + limit_s
        self._timers.add_after(placement, min(limit_s, KUBELET_WAIT_S))

    def _get_remaining_s(self, placement: str) -> float:
        return self._waits[placement][1] - self._clock.monotonic()

    async def _on_timer(self, placement: str) -> float | None:
        if placement not in self._waits:
            return None
        if (remaining_s := self._get_remaining_s(placement)) > 0:
            # The minimum delay keeps rounding errors from causing a busy loop.
            return min(max(remaining_s, 0.001), KUBELET_WAIT_S)
        self._republish(placement)
        return None


def _scale_limit_s(limit_s: float, placement: str) -> float:
    """Double a time limit for each earlier attempt, so that a slow step eventually completes."""
    return math.ldexp(limit_s, min(split_placement_id(placement)[1] - 1, _MAX_DOUBLINGS))
