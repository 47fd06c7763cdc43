"""The condition and the Event that show on a proxy why mcs cannot make progress with it.

A proxy is blocked if its target cannot update or delete the delegate, or if this agent's own
requests for the proxy keep failing. The condition exists only while the proxy is blocked. The Event
is recorded too, because the failing request may be the one that writes the status.
"""

from __future__ import annotations

import contextlib
from http import HTTPStatus

from mcs.agent.context import AgentContext
from mcs.errors import ClusterError
from mcs.kubernetes.json_data import Json
from mcs.kubernetes.kinds import Condition, Pod
from mcs.kubernetes.status.status_patch import build_status_patch, diff_conditions
from mcs.lifecycle.proxy_reconciler import ProxyView
from mcs.lifecycle.user_messages import (
    BLOCKED,
    MAX_MESSAGE,
    format_delegate_blocker,
    format_release_advice,
)
from mcs.runtime.lasting_failures import LastingFailureTracker
from mcs.runtime.pod_writes import patch_pod
from mcs.runtime.timestamps import format_metav1_time


class ProxyBlockerWriter:
    """The part of the feedback controller that shows what blocks a proxy."""

    def __init__(self, context: AgentContext) -> None:
        self._cluster = context.cluster
        self._clock = context.clock
        self._recorder = context.recorder
        self._type = f"{context.keys.domain}/{BLOCKED}"
        self._failures = LastingFailureTracker(context.clock)

    async def show_failure(self, proxy: Pod, error: ClusterError) -> None:
        """Record that a request for a proxy failed, and show the error if the failure lasts."""
        # An API server that is unreachable or overloaded would not accept the report either.
        if error.code in {0, HTTPStatus.TOO_MANY_REQUESTS}:
            return
        text = f"the agent of mcs cannot update this pod: {error.message}"
        if message := self._failures.record(proxy.metadata.uid, text):
            with contextlib.suppress(ClusterError):
                await self._show(proxy, "RequestFailed", message)

    async def show_delegate_blocker(self, view: ProxyView) -> None:
        """Show what blocks the delegate of a reconciled proxy, or remove the condition.

        Raises:
            ClusterError: The request failed.
        """
        proxy, latest = view.proxy, view.latest
        self.forget(proxy.metadata.uid)
        is_deleted = proxy.metadata.deletion_timestamp and not view.can_be_revoked
        if is_deleted and latest and latest.live and latest.target in view.lost:
            advice = format_release_advice(latest)
            await self._show(proxy, "ClusterLost", f"cluster {latest.target} is lost. {advice}")
        elif message := format_delegate_blocker(latest) if latest else "":
            await self._show(proxy, "DelegateBlocked", message)
        elif any(each.type == self._type for each in proxy.status.conditions or ()):
            await self._patch_conditions(proxy, [{"type": self._type, "$patch": "delete"}])

    def forget(self, uid: str) -> None:
        """Forget the failed requests for a proxy."""
        self._failures.forget(uid)

    async def _show(self, proxy: Pod, reason: str, message: str) -> None:
        wanted = Condition(
            type=self._type, status="True", reason=reason, message=message[:MAX_MESSAGE]
        )
        if changed := diff_conditions(proxy, [wanted], at=format_metav1_time(self._clock.now())):
            self._recorder.warn(proxy, BLOCKED, message)
            await self._patch_conditions(proxy, changed)

    async def _patch_conditions(self, proxy: Pod, conditions: list[Json]) -> None:
        if patch := build_status_patch(proxy, changes={"conditions": conditions}):
            await patch_pod(self._cluster, proxy, patch, "status")
