"""The controller that allows or prevents the binding of a Pending pod in its source cluster.

A pod must never be bound in its source while it has a delegate (invariant I1). A target cannot
create a delegate without the pod's manifest. The source therefore sends a manifest only if
`LocalWaitController.may_send_manifest` agrees, and removes a gate or a hold only while the log
shows no live placement.
"""

from __future__ import annotations

import asyncio
import logging
import math
from datetime import datetime
from typing import Final, assert_never

import msgspec

from mcs.agent.context import AgentContext
from mcs.agent.feedback.feedback import ProxyFeedbackController
from mcs.agent.local_wait.holds import HoldVerifier
from mcs.agent.local_wait.scheduler_activity import SchedulerActivityMonitor
from mcs.errors import Conflict, NotFound
from mcs.events import Decision, Observation
from mcs.kubernetes.json_data import Json
from mcs.kubernetes.kinds import Pod
from mcs.kubernetes.ownership import PodRole, find_hold, is_gated, is_ungated
from mcs.kubernetes.pod_phase import get_phase
from mcs.kubernetes.pods.constraints import list_non_mcs_scheduling_gates
from mcs.kubernetes.status.delegate_start import find_permanent_refusal
from mcs.lifecycle import gate
from mcs.lifecycle.local_wait import (
    UNGATE_AFTER_S,
    CheckAgain,
    EndHold,
    HoldPod,
    VerifyHold,
    WaitLocally,
    WaitStep,
    WaitView,
    exhausts_cluster,
    is_allowed_in_source,
    is_kept_out_by_scheduler,
    reconcile_local_wait,
)
from mcs.lifecycle.proxy_reconciler import FinishProxy, ProxyView
from mcs.lifecycle.proxy_status import build_terminal_phase_patch
from mcs.names import format_virtual_node_name
from mcs.ports import StoredMessage
from mcs.projections.placement import Placement
from mcs.runtime.informers.pods import PodEvent
from mcs.runtime.log_fields import LogFields, get_proxy_log_fields
from mcs.runtime.pod_writes import get_pod_key, patch_pod, require_version
from mcs.runtime.timestamps import format_metav1_time
from mcs.runtime.workqueue import WorkQueue
from mcs.settings import TARGET

WORKERS: Final = 16
# The delay before a pod is reconciled again after a write, in case no watch event arrives.
WATCH_TIMEOUT_S: Final = 10.0

_logger = logging.getLogger(__name__)


class LocalWaitController:
    """The controller that decides when the source's own scheduler may bind a proxy.

    Create it before the agent starts the log readers and informers, so that it misses no event.
    """

    def __init__(self, context: AgentContext, feedback: ProxyFeedbackController) -> None:
        assert context.observer.proxies is not None, "only a source has proxies"
        self._context = context
        self._feedback = feedback
        self._reporter = context.observer.proxies
        self._pods, self._keys, self._clock = context.pods, context.keys, context.clock
        self._holds = HoldVerifier(context.cluster, context.clock, context.keys)
        self._queue = WorkQueue(
            self._reconcile,
            self._clock,
            name="local wait",
            workers=WORKERS,
            describe=self._describe,
        )
        # The uids of the pods whose gate no delayed request can remove. These pods were created
        # after this agent became the leader, and this agent has never tried to remove their gate.
        self._trusted_gates: set[str] = set()
        # The situation of each unbound proxy, and the monotonic time at which that situation began.
        self._idle_since_s: dict[str, tuple[object, float]] = {}
        # The resourceVersion of each pod that this controller has patched, until the watch reports
        # a newer version.
        self._patched: dict[str, str] = {}
        self._scheduler = SchedulerActivityMonitor(context.log, self._clock, self._queue.add)
        # For each pod, the monotonic time at which other pods' reservations stopped blocking it.
        self._unreserved_since_s: dict[str, float] = {}
        context.pods.add_event_handler(self._on_pod)
        feedback.subscribe(self._on_event)
        feedback.subscribe_to_deferrals(self._requeue_if_unbound)

    async def run(self) -> None:
        """Reconcile the unbound proxies until cancelled."""
        await self._feedback.ready.wait()
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self._scheduler.run())
            await self._queue.run()

    def may_send_manifest(self, pod: Pod, placement: Placement) -> bool:
        """Return whether the source cannot run a pod, so that a target may create its delegate."""
        uid = pod.metadata.uid
        if get_phase(pod).ended:
            return False
        if is_gated(pod) and uid in self._trusted_gates:
            return True
        if not (is_gated(pod) or is_ungated(pod, self._keys)):
            return True
        is_held = find_hold(pod, self._keys) == placement.id and not pod.spec.node_name
        return is_held and self._holds.is_verified(uid, placement.id)

    def _on_pod(self, event: PodEvent) -> None:
        uid, pod = event.pod.metadata.uid, event.after
        if event.role is not PodRole.PROXY or pod is None:
            self._forget(uid)
            return
        if event.before is None and self._pods.synced.is_set():
            self._trusted_gates.add(uid)
        if not pod.spec.node_name or is_ungated(pod, self._keys) or find_hold(pod, self._keys):
            self._queue.add(uid)
        else:
            self._forget(uid)

    def _on_event(
        self, _stored: StoredMessage, _event: Decision | Observation, placement: Placement | None
    ) -> None:
        if placement is not None:
            self._requeue_if_unbound(placement.uid)

    def _requeue_if_unbound(self, uid: str) -> None:
        pod = self._pods.proxies.get(uid)
        if pod is not None and not pod.spec.node_name:
            self._queue.add(uid)

    def _forget(self, uid: str) -> None:
        self._trusted_gates.discard(uid)
        self._idle_since_s.pop(uid, None)
        self._patched.pop(uid, None)
        self._scheduler.remove_pod(uid)
        self._unreserved_since_s.pop(uid, None)
        self._holds.forget(uid)

    def _describe(self, uid: str) -> tuple[str, LogFields]:
        pod = self._pods.proxies.get(uid)
        return (f"proxy {get_pod_key(pod)}", get_proxy_log_fields(pod)) if pod else (uid, {})

    async def _reconcile(self, uid: str) -> float | None:
        pod = self._pods.proxies.get(uid)
        if pod is None:
            return None
        if self._patched.pop(uid, None) == pod.metadata.resource_version:
            self._patched[uid] = pod.metadata.resource_version
            return None
        view = self._build_view(self._feedback.build_view(pod))
        step = reconcile_local_wait(view, self._keys)
        try:
            return await self._apply(step, view) if step is not None else None
        except (NotFound, Conflict):
            # The pod was changed or deleted, which the pod watch will report.
            return WATCH_TIMEOUT_S

    async def _apply(self, step: WaitStep, view: WaitView) -> float | None:
        pod, latest, keys = view.log.proxy, view.log.latest, self._keys
        is_supported = self._context.cluster_status.supports_ungated_pods
        match step:
            case CheckAgain():
                return step.after_s
            case VerifyHold():
                assert latest is not None, "a hold is verified for a placement"
                node = format_virtual_node_name(latest.target)
                return await self._holds.verify(pod, step.hold, node)
            case WaitLocally() | HoldPod(replace_gate=True) if not is_supported:
                return UNGATE_AFTER_S
            case WaitLocally():
                await self._patch(pod, gate.build_wait_locally_patch(pod, keys))
            case HoldPod(hold=hold, replace_gate=replace):
                await self._patch(pod, gate.build_hold_patch(pod, hold, keys, replace_gate=replace))
            case EndHold(keep_finalizer=keep):
                await self._patch(pod, gate.build_end_hold_patch(pod, keys, keep_finalizer=keep))
            case FinishProxy():
                await self._fail(pod, step)
            case _:
                assert_never(step)
        _logger.debug("proxy %s: %s", get_pod_key(pod), step, extra=get_proxy_log_fields(pod))
        return None

    async def _patch(self, pod: Pod, patch: Json) -> None:
        uid = pod.metadata.uid
        # The request may take effect at any time from now on, even if it gets no response. Stop
        # relying on the gate and the hold first, so that no manifest is sent in the meantime.
        self._trusted_gates.discard(uid)
        self._holds.forget(uid)
        await patch_pod(self._context.cluster, pod, patch)
        if self._pods.proxies.get(uid) is pod:
            self._patched[uid] = pod.metadata.resource_version

    async def _fail(self, pod: Pod, step: FinishProxy) -> None:
        at = format_metav1_time(self._clock.now())
        patch = build_terminal_phase_patch(
            pod, step.phase, reason=step.reason, message=step.message, at=at
        )
        if patch is not None:
            self._trusted_gates.discard(pod.metadata.uid)
            await patch_pod(self._context.cluster, pod, require_version(patch, pod), "status")
            self._context.recorder.warn(pod, step.reason, step.message)

    def _build_view(self, log: ProxyView) -> WaitView:
        pod, context = log.proxy, self._context
        uid = pod.metadata.uid
        view = WaitView(
            log=log,
            source=context.name,
            idle_s=self._measure_idle_s(log),
            trusts_gate=uid in self._trusted_gates,
            has_scheduler=self._scheduler.is_active,
            unreserved_s=self._measure_unreserved_s(log),
        )
        if pod.spec.node_name or (log.latest is not None and log.latest.live):
            return view
        attempts = self._feedback.ledger.list_attempts(uid)[::-1]
        refusals = (find_permanent_refusal(each.seen) for each in attempts if not each.started)
        grow_after_s = context.cluster_status.grow_after_s
        return msgspec.structs.replace(
            view,
            # A new gated pod is the common case. Its spec is parsed only if the pod has to wait.
            may_stay=(is_gated(pod) and not view.idle_s and not log.latest) or self._may_stay(pod),
            age_s=self._get_age_s(pod) if log.latest else 0.0,
            scale_up_in_s=grow_after_s - self._get_age_s(pod) if grow_after_s else -math.inf,
            falls_back=context.settings.falls_back,
            awaits_node=self._reporter.is_awaiting_node(uid),
            refusal=next(filter(None, refusals), None),
            exhausted=frozenset(each.target for each in attempts if exhausts_cluster(each)),
        )

    def _may_stay(self, pod: Pod) -> bool:
        """Return whether the pod's own rules allow it to run here as an ordinary pod."""
        settings = self._context.settings
        return TARGET in settings.roles and is_allowed_in_source(
            pod, self._keys, settings.cluster, settings.all_labels
        )

    def _measure_idle_s(self, log: ProxyView) -> float:
        """Return for how long a proxy has been waiting without any progress."""
        pod, now_s = log.proxy, self._clock.monotonic()
        situation = (
            (log.latest.id, log.latest.live) if log.latest else None,
            log.deferred is not None,
            bool(list_non_mcs_scheduling_gates(pod.spec)),
            pod.metadata.deletion_timestamp,
        )
        known = self._idle_since_s.get(pod.metadata.uid)
        if known is None or known[0] != situation:
            known = self._idle_since_s[pod.metadata.uid] = situation, now_s
        return now_s - known[1]

    def _measure_unreserved_s(self, log: ProxyView) -> float:
        """Return the seconds since a reservation last stopped blocking a proxy, or infinity.

        This method also registers the proxy with the scheduler monitor while a reservation blocks
        the proxy.
        """
        uid, now_s = log.proxy.metadata.uid, self._clock.monotonic()
        if is_kept_out_by_scheduler(log.deferred, self._context.name):
            self._scheduler.add_pod(uid)
        elif self._scheduler.remove_pod(uid):
            self._unreserved_since_s[uid] = now_s
        return now_s - self._unreserved_since_s.get(uid, -math.inf)

    def _get_age_s(self, pod: Pod) -> float:
        created = pod.metadata.creation_timestamp
        return self._clock.now() - datetime.fromisoformat(created).timestamp() if created else 0.0
