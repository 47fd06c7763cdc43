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
from dataclasses import dataclass
from typing import Final, assert_never

import msgspec

from mcs.admission.claim_election import ELECTED_BY_CLAIM
from mcs.admission.hold_policy import HOLD_POLICY
from mcs.agent.context import AgentContext
from mcs.agent.feedback.feedback import ProxyFeedbackController
from mcs.agent.holds.verifier import SETTLE_S
from mcs.agent.local_wait.backlog import SourceBacklog, build_backlog_entry
from mcs.agent.local_wait.scheduler_activity import SchedulerActivityMonitor
from mcs.agent.pod_state_writer import PodStateWriter
from mcs.errors import Conflict, NotFound
from mcs.events import Decision, Observation
from mcs.kubernetes.kinds import Pod
from mcs.kubernetes.ownership import PodRole
from mcs.kubernetes.pod_phase import get_phase
from mcs.kubernetes.pod_state import UNDECIDED_STATES, PodState, find_hold, get_pod_state
from mcs.kubernetes.pods.constraints import list_non_mcs_scheduling_gates
from mcs.kubernetes.status.delegate_start import find_permanent_refusal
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
    waits_for_full_source,
)
from mcs.lifecycle.proxy_reconciler import FinishProxy, ProxyView
from mcs.lifecycle.proxy_status import build_terminal_phase_patch
from mcs.names import format_virtual_node_name
from mcs.ports import StoredMessage
from mcs.projections.placement import Placement, PlacementStage
from mcs.runtime.informers.pods import PodEvent
from mcs.runtime.log_fields import LogFields, get_proxy_log_fields
from mcs.runtime.pod_writes import get_pod_key, patch_pod, require_version
from mcs.runtime.timestamps import format_metav1_time, measure_age_s
from mcs.runtime.workqueue import WorkQueue
from mcs.settings import TARGET

WORKERS: Final = 16
# The delay before a pod is reconciled again after a write, in case no watch event arrives.
WATCH_TIMEOUT_S: Final = 10.0

_logger = logging.getLogger(__name__)


@dataclass(slots=True)
class _WaitRecord:
    """The facts about a proxy that neither the pod nor the log shows. The times are monotonic.

    Attributes:
        trusts_gate: Whether the gate is safe from a delayed removal. The pod was created after this
            agent became the leader, and this agent has never tried to remove its gate.
        situation: A summary of the pod's placement, deferral, other gates and deletion.
        idle_since_s: The time at which `situation` last changed.
        readmitted_at_s: The time at which the scheduler stopped keeping the pod out of its source.
        patched_version: The last resourceVersion that this controller has patched.
        ended_hold: The value of the hold label that this controller has removed for good.
        held_since_s: The time since which the pod has had a hold, or infinity if it has none.
    """

    trusts_gate: bool = False
    situation: object = None
    idle_since_s: float = 0.0
    readmitted_at_s: float = -math.inf
    patched_version: str | None = None
    ended_hold: str | None = None
    held_since_s: float = math.inf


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
        self._holds = context.holds
        self._queue = WorkQueue(
            self._reconcile,
            self._clock,
            name="local wait",
            workers=WORKERS,
            describe=self._describe,
        )
        self._writer = PodStateWriter(context.cluster, context.keys)
        self._records: dict[str, _WaitRecord] = {}
        self._scheduler = SchedulerActivityMonitor(context.log, self._clock, self._queue.add)
        self._backlog = SourceBacklog(self._queue.add)
        context.cluster_status.subscribe_to_queue_order(self._requeue_all)
        context.pods.add_event_handler(self._on_pod)
        context.switch.subscribe(self._requeue_all)
        feedback.subscribe(self._on_event)
        feedback.subscribe_to_deferrals(self._requeue_if_unbound)

    async def run(self) -> None:
        """Reconcile the unbound proxies until cancelled."""
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self._holds.run())
            await self._feedback.ready.wait()
            tasks.create_task(self._scheduler.run())
            await self._queue.run()

    def may_send_manifest(self, pod: Pod, placement: Placement) -> bool:
        """Return whether the source cannot run a pod, so that a target may create its delegate."""
        uid = pod.metadata.uid
        if get_phase(pod).ended:
            return False
        if placement.stage is PlacementStage.DECIDED and not self._may_delegate(placement.target):
            return False
        state, record = get_pod_state(pod, self._keys), self._records.get(uid)
        if state is PodState.GATED and record is not None and record.trusts_gate:
            return True
        if state not in UNDECIDED_STATES:
            return True
        is_held = find_hold(pod, self._keys) == placement.id and not pod.spec.node_name
        return is_held and self._holds.is_verified(uid, placement.id)

    def _may_delegate(self, target: str) -> bool:
        # `mcs cluster off` uses the virtual nodes to find the clusters that may have delegates.
        has_node = format_virtual_node_name(target) in self._context.nodes.virtual
        # The scheduler may have placed a pod before the log showed that mcs is switched off.
        return has_node and not self._context.switch.is_off

    def _on_pod(self, event: PodEvent) -> None:
        uid, pod = event.pod.metadata.uid, event.after
        if event.role is PodRole.LOCAL and pod is not None and find_hold(pod, self._keys):
            # `LocalPodMover` is verifying this hold.
            return
        if event.role is not PodRole.PROXY or pod is None:
            self._forget(uid)
            return
        if event.before is None and self._pods.synced.is_set():
            self._records[uid] = _WaitRecord(trusts_gate=True)
        if get_pod_state(pod, self._keys) is not PodState.REMOTE or find_hold(pod, self._keys):
            self._queue.add(uid)
        else:
            self._forget(uid)

    def _on_event(
        self, _stored: StoredMessage, _event: Decision | Observation, placement: Placement | None
    ) -> None:
        if placement is not None:
            self._requeue_if_unbound(placement.uid)

    def _requeue_all(self) -> None:
        for uid in self._records:
            self._queue.add(uid)

    def _requeue_if_unbound(self, uid: str) -> None:
        pod = self._pods.proxies.get(uid)
        if pod is not None and not pod.spec.node_name:
            self._queue.add(uid)

    def _forget(self, uid: str) -> None:
        self._records.pop(uid, None)
        self._backlog.update(uid, None)
        self._scheduler.remove_pod(uid)
        self._holds.forget(uid)

    def _describe(self, uid: str) -> tuple[str, LogFields]:
        pod = self._pods.proxies.get(uid)
        return (f"proxy {get_pod_key(pod)}", get_proxy_log_fields(pod)) if pod else (uid, {})

    async def _reconcile(self, uid: str) -> float | None:
        pod = self._pods.proxies.get(uid)
        if pod is None:
            return None
        record = self._records.setdefault(uid, _WaitRecord())
        if record.patched_version == pod.metadata.resource_version:
            # The watch has not reported the result of the last patch yet.
            return None
        view = self._build_view(self._feedback.build_view(pod), record)
        step = reconcile_local_wait(view, self._keys)
        try:
            return await self._apply(step, view, record) if step is not None else None
        except (NotFound, Conflict):
            # The pod was changed or deleted, which the pod watch will report.
            return WATCH_TIMEOUT_S

    async def _apply(self, step: WaitStep, view: WaitView, record: _WaitRecord) -> float | None:
        pod, latest = view.log.proxy, view.log.latest
        is_supported = self._context.cluster_status.supports_ungated_pods
        match step:
            case CheckAgain():
                return step.after_s
            case VerifyHold():
                assert latest is not None, "a hold is verified for a placement"
                node = format_virtual_node_name(latest.target)
                return await self._verify_hold(pod, step.hold, node)
            case WaitLocally() | HoldPod(replace_gate=True) if not is_supported:
                return UNGATE_AFTER_S
            case WaitLocally() | HoldPod(replace_gate=True) if not self._backlog.try_admit(
                pod.metadata.uid
            ):
                return None
            case EndHold(keep_finalizer=True) if record.ended_hold == find_hold(pod, self._keys):
                # The watch is still delivering versions from before the removal. The admission
                # policy would refuse a second patch, because the pod is no longer held.
                return None
            case HoldPod(replace_gate=True) if not find_hold(pod, self._keys):
                # The API server enforces a hold with a delay, in which kube-scheduler could bind an
                # ungated pod. So set the hold first, and remove the gate later.
                await self._patch(pod, HoldPod(), record)
            case HoldPod(replace_gate=True) if (
                self._clock.monotonic() < record.held_since_s + SETTLE_S
            ):
                return SETTLE_S / 4
            case WaitLocally() | HoldPod() | EndHold():
                await self._patch(pod, step, record)
            case FinishProxy():
                await self._fail(pod, step, record)
            case _:
                assert_never(step)
        _logger.debug("proxy %s: %s", get_pod_key(pod), step, extra=get_proxy_log_fields(pod))
        return None

    async def _verify_hold(self, pod: Pod, hold: str, virtual_node: str) -> float | None:
        """Verify a hold, or else bind the pod to a virtual node, so that it cannot run here."""
        delay_s = await self._holds.verify(pod, hold, virtual_node)
        if self._holds.is_ineffective(pod.metadata.uid):
            _logger.warning(
                "pod %s cannot be held, because the admission policy %s is missing or the hold "
                "list of the namespace is outdated, so the pod is bound to %s and can try no other "
                "cluster; run `mcs install` or `helm upgrade` again",
                *(get_pod_key(pod), HOLD_POLICY, virtual_node),
            )
            await self._writer.bind_instead_of_holding(pod, virtual_node)
        return delay_s

    async def _patch(
        self, pod: Pod, step: WaitLocally | HoldPod | EndHold, record: _WaitRecord
    ) -> None:
        # The request may take effect at any time from now on, even if it gets no response. Stop
        # relying on the gate and the hold first, so that no manifest is sent in the meantime.
        record.trusts_gate = False
        self._holds.forget(pod.metadata.uid)
        match step:
            case WaitLocally():
                await self._writer.wait_locally(pod)
            case HoldPod():
                await self._writer.hold(pod, step.placement, replace_gate=step.replace_gate)
            case EndHold():
                await self._writer.end_hold(pod, keep_finalizer=step.keep_finalizer)
                record.ended_hold = find_hold(pod, self._keys)
        record.patched_version = pod.metadata.resource_version

    async def _fail(self, pod: Pod, step: FinishProxy, record: _WaitRecord) -> None:
        at = format_metav1_time(self._clock.now())
        patch = build_terminal_phase_patch(
            pod, step.phase, reason=step.reason, message=step.message, at=at
        )
        if patch is not None:
            record.trusts_gate = False
            await patch_pod(self._context.cluster, pod, require_version(patch, pod), "status")
            self._context.recorder.warn(pod, step.reason, step.message)

    def _build_view(self, log: ProxyView, record: _WaitRecord) -> WaitView:
        pod, context = log.proxy, self._context
        uid, now_s = pod.metadata.uid, self._clock.monotonic()
        self._update_backlog(log)
        self._update_record(record, log, now_s)
        view = WaitView(
            log=log,
            source=context.name,
            idle_s=now_s - record.idle_since_s,
            is_off=context.switch.is_off,
            trusts_gate=record.trusts_gate,
            has_scheduler=self._scheduler.is_active,
            readmitted_s=now_s - record.readmitted_at_s,
            waits_for_share=self._backlog.must_wait_for_share(uid),
        )
        if pod.spec.node_name or (log.latest is not None and log.latest.live):
            return view
        attempts = self._feedback.ledger.list_attempts(uid)[::-1]
        refusals = (find_permanent_refusal(each.seen) for each in attempts if not each.started)
        age_s = measure_age_s(pod.metadata.creation_timestamp, self._clock.now())
        grow_after_s = context.cluster_status.grow_after_s
        is_gated = get_pod_state(pod, self._keys) is PodState.GATED
        election = (pod.metadata.annotations or {}).get(self._keys.elect_annotation, "")
        is_new = is_gated and not (view.idle_s or log.latest or view.is_off)
        return msgspec.structs.replace(
            view,
            # A new gated pod is the common case. Its spec is parsed only if the pod has to wait.
            may_stay=is_new or self._may_stay(pod),
            is_elected_by_claim=election.startswith(ELECTED_BY_CLAIM) and not is_gated,
            age_s=age_s,
            scale_up_in_s=grow_after_s - age_s if grow_after_s else -math.inf,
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

    def _update_backlog(self, log: ProxyView) -> None:
        pod, context = log.proxy, self._context
        uid = pod.metadata.uid
        is_shared = context.cluster_status.fair_sharing and not context.switch.is_off
        if not (is_shared and log.deferred and waits_for_full_source(log, context.name)):
            self._backlog.update(uid, None)
            return
        entry = build_backlog_entry(
            pod, log.deferred.equivalence_class, awaits_node=self._reporter.is_awaiting_node(uid)
        )
        self._backlog.update(uid, entry, is_gated=get_pod_state(pod, self._keys) is PodState.GATED)

    def _update_record(self, record: _WaitRecord, log: ProxyView, now_s: float) -> None:
        """Update a proxy's timers, and track whether the scheduler keeps it out of its source."""
        pod = log.proxy
        situation = (
            (log.latest.id, log.latest.live) if log.latest else None,
            log.deferred is not None,
            bool(list_non_mcs_scheduling_gates(pod.spec)),
            pod.metadata.deletion_timestamp,
        )
        if record.situation != situation:
            record.situation, record.idle_since_s = situation, now_s
        is_held = find_hold(pod, self._keys)
        record.held_since_s = min(record.held_since_s, now_s) if is_held else math.inf
        waits_for_share = self._backlog.must_wait_for_share(pod.metadata.uid)
        if waits_for_share or is_kept_out_by_scheduler(log.deferred, self._context.name):
            self._scheduler.add_pod(pod.metadata.uid)
        elif self._scheduler.remove_pod(pod.metadata.uid):
            record.readmitted_at_s = now_s
