"""Reporting of existing delegates that cannot be updated or deleted.

The reason becomes part of the delegate's observation, so the proxy, `mcs why` and `mcs status` show
it until the problem ends. `delays` reports delegates that cannot be created.
"""

from __future__ import annotations

from typing import Final

from mcs.agent.context import AgentContext
from mcs.errors import ClusterError
from mcs.kubernetes.kinds import Pod
from mcs.lifecycle.rejections import format_creation_error
from mcs.lifecycle.user_messages import BLOCKED, MAX_MESSAGE
from mcs.projections.placement import Placement
from mcs.runtime.lasting_failures import LastingFailureTracker

TERMINATION_MARGIN_S: Final = 30.0
"""How long a delegate may outlast its grace period before it is reported as blocked."""
SILENT_KUBELET_MARGIN_S: Final = 2.0
"""The shorter margin that applies if the delegate's kubelet has never reported a status."""


class DelegateBlockerReporter:
    """The part of the executor that reports why a delegate cannot be updated or deleted."""

    def __init__(self, context: AgentContext) -> None:
        self._clock = context.clock
        self._observer = context.observer
        self._recorder = context.recorder
        self._failures = LastingFailureTracker(context.clock)
        # The monotonic time at which each placement's delegate was first seen terminating. The
        # deletion timestamp is not used, because it comes from the API server's clock.
        self._terminating_since_s: dict[str, float] = {}
        # The reason that was last reported for each placement.
        self._reported: dict[str, str] = {}

    def record_failure(self, placement: Placement, pod: Pod | None, error: ClusterError) -> None:
        """Record that a request for a placement's pod failed, and report a lasting failure."""
        if pod is None:
            return
        is_local = pod.metadata.uid == placement.uid
        action = "updated" if placement.should_delegate_run or is_local else "deleted"
        text = f"cannot be {action}: {format_creation_error(error)}"
        reason = self._failures.record(placement.id, text)
        if reason and self._report(placement.id, reason) and is_local:
            # A local pod has no proxy that would show the observation.
            self._recorder.warn(pod, BLOCKED, f"this pod {reason}")

    def record_success(
        self, placement: Placement, pod: Pod | None, retry_s: float | None
    ) -> float | None:
        """Record a reconciliation without errors, and report a delegate that stays Terminating.

        Args:
            placement: The placement that was reconciled.
            pod: Its delegate, if that exists.
            retry_s: The seconds after which the executor wants to reconcile the placement again.

        Returns:
            `retry_s`, or the time until a terminating delegate is overdue if that is shorter.
        """
        id = placement.id
        self._failures.forget(id)
        if pod is None or not pod.metadata.deletion_timestamp or pod.metadata.uid == placement.uid:
            self._terminating_since_s.pop(id, None)
            self._report(id, "")
            return retry_s
        now_s = self._clock.monotonic()
        grace_s = pod.metadata.deletion_grace_period_seconds or 0
        since_s = self._terminating_since_s.setdefault(id, now_s)
        left_s = since_s + grace_s + _get_margin_s(placement, pod) - now_s
        self._report(id, "" if left_s > 0 else _describe_overdue_deletion(pod))
        return min(left_s, retry_s or left_s) if left_s > 0 else retry_s

    def _report(self, placement: str, reason: str) -> bool:
        """Publish a delegate's blocker, or clear it with "". Return whether it has changed."""
        if reason == self._reported.get(placement, ""):
            return False
        if reason:
            self._reported[placement] = reason
        else:
            del self._reported[placement]
        assert self._observer.delegates is not None, "only a target has an executor"
        self._observer.delegates.set_blocker(placement, reason[:MAX_MESSAGE])
        return True


def _get_margin_s(placement: Placement, pod: Pod) -> float:
    is_stuck = placement.seen is not None and placement.seen.node and placement.seen.problem
    is_accepted = pod.status.start_time or pod.status.host_ip
    return SILENT_KUBELET_MARGIN_S if is_stuck and not is_accepted else TERMINATION_MARGIN_S


def _describe_overdue_deletion(pod: Pod) -> str:
    # The kubelet sets the grace period to zero when the containers have stopped. After that, only
    # finalizers can keep the pod.
    finalizers = pod.metadata.finalizers
    if finalizers and not pod.metadata.deletion_grace_period_seconds:
        return f"cannot be deleted until its finalizers are removed: {', '.join(finalizers)}"
    return (
        f"cannot be deleted until the kubelet of node {pod.spec.node_name} has stopped it. If you "
        "are sure that no container is running, run this in that cluster: "
        f"`kubectl delete pod {pod.metadata.name} -n {pod.metadata.namespace} --force`"
    )
