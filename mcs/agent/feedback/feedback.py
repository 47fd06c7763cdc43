"""The reconciliation loop that updates the proxies of a source according to the event log.

Feedback folds the decisions about this cluster's proxies and the targets' observations of their
delegates. It binds each proxy, copies its delegate's status to it, records Events, and finally
releases it. It writes nothing until it has read both streams to the end and listed all pods.

A status update that is not urgent, such as for a pod that is still starting, is delayed, and for
longer during a burst. The next observation usually makes the update unnecessary, and each write
costs the API server more than the whole reconciliation costs the agent.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable
from functools import partial
from typing import Final

from mcs.agent.context import AgentContext
from mcs.agent.feedback.blockers import ProxyBlockerWriter
from mcs.agent.feedback.claim_followers import ClaimFollowerController
from mcs.agent.feedback.deferrals import DeferralNotifier
from mcs.agent.feedback.feature_events import record_feature_events
from mcs.agent.feedback.pod_access import RemotePodAccess
from mcs.agent.feedback.proxy_views import ProxyStateTracker
from mcs.agent.feedback.proxy_writer import ProxyWriter
from mcs.agent.feedback.unelected import UnelectedPodReporter
from mcs.agent.feedback.wait_messages import WaitMessageLimiter
from mcs.agent.peers.probe_outputs import ProbeOutputFetcher
from mcs.agent.peers.results import TaskResultCollector
from mcs.agent.peers.unsent_manifests import UnsentManifestTracker
from mcs.errors import ClusterError, Conflict, NotFound
from mcs.events import Decision, Observation, subjects
from mcs.events.decisions import (
    PlacementWithdrawn,
    PodDeferred,
    PodPlaced,
    ProxyEvicted,
    TerminationCause,
)
from mcs.events.observations import (
    DelegateDelayed,
    DelegateRejected,
    DelegateReported,
    KubernetesEvent,
)
from mcs.kubernetes.kinds import Pod
from mcs.kubernetes.ownership import PodRole
from mcs.kubernetes.pods.constraints import list_non_mcs_scheduling_gates
from mcs.kubernetes.status.reachability import (
    CONNECTING_REASON,
    build_target_lost_condition,
    has_condition,
)
from mcs.lifecycle.local_wait import NO_DECISION_S
from mcs.lifecycle.proxy_reconciler import (
    CollectWorkflowResults,
    FinishProxy,
    ProxyView,
    ShowDelegateStatus,
    ShowWaitReason,
    reconcile_proxy,
)
from mcs.lifecycle.user_messages import (
    NO_DECISION_MESSAGE,
    PLACEMENT_EVENT_REASONS,
    ProxyNotice,
    build_proxy_notice,
    convert_delegate_event_to_notice,
)
from mcs.log.placement_ledger import LedgerListener, PlacementLedger
from mcs.names import PodKey
from mcs.ports import StoredMessage
from mcs.projections.ledger import Ledger
from mcs.projections.placement import Placement
from mcs.runtime.control.forecasts import Forecasts, receive_forecasts
from mcs.runtime.event_recorder import QueuedKubernetesEvent
from mcs.runtime.informers.pods import PodEvent
from mcs.runtime.informers.services import CachedService, ServiceInformer
from mcs.runtime.log_fields import LogFields, get_proxy_log_fields
from mcs.runtime.pod_writes import get_pod_key
from mcs.runtime.workqueue import WorkQueue

# The number of concurrent writes to the API server. A higher number would not be faster, because
# the additional requests would wait in the API server's queue.
WORKERS: Final = 32
# The delay of a status update that is not urgent.
STATUS_DELAY_S: Final = 2.0
# The delay of a non-urgent status update while more than `BURST_THRESHOLD` updates are pending.
BURST_DELAY_S: Final = 10.0
BURST_THRESHOLD: Final = 10
# The delay before a write that conflicted is retried.
CONFLICT_RETRY_S: Final = 1.0
# When the agent replays the log after a restart, it records no Kubernetes Events for log messages
# that are older than this.
MAX_REPLAYED_EVENT_AGE_S: Final = 300.0
# The interval between checks for deleted proxies. After a proxy is deleted, the agent keeps its
# in-memory data about the proxy until the second check.
CLEANUP_INTERVAL_S: Final = 60.0

_logger = logging.getLogger(__name__)


class ProxyFeedbackController:
    """The controller that updates the proxies of a source according to the event log.

    Create it before the agent starts the log readers and informers, so that it misses no event.

    Attributes:
        ready: Set once the controller has read the log and listed all pods, and may write.
        services: The informer for the Services of this cluster that select pods.
        unsent: The record of the placements whose manifest has not been sent.
    """

    def __init__(self, context: AgentContext) -> None:
        self.ready = asyncio.Event()
        self._context = context
        self._name = name = context.name
        self._clock = clock = context.clock
        self._requests = context.requests
        self._cluster_status = cluster_status = context.cluster_status
        self._pods = pods = context.pods
        self._keys = context.keys
        self._placements = PlacementLedger.for_source(context.log, name, context.log_start)
        self._queue = WorkQueue(
            self._reconcile,
            clock,
            name="feedback",
            workers=WORKERS,
            describe=self._describe,
        )
        self._recorder = context.recorder
        self._recorder.busy = lambda: len(self._queue) > 0
        self._recorder.obsolete = self._is_obsolete
        self._followers = ClaimFollowerController(context)
        self._unelected = UnelectedPodReporter(context)
        self._results = TaskResultCollector(
            context,
            changed=self._queue.add,
            late=lambda proxy, message: self._recorder.warn(proxy, "ResultsAwaited", message),
        )
        self.unsent = UnsentManifestTracker(
            context, self.ledger, self.ready.is_set, self._queue.add
        )
        self._views = ProxyStateTracker(
            name, self._placements.ledger, cluster_status, self._results, self.unsent
        )
        self._writer = ProxyWriter(context)
        self._blockers = ProxyBlockerWriter(context)
        self._outputs = ProbeOutputFetcher(context.sealed, clock)
        self.services = ServiceInformer(context.cluster, clock, self._on_service)
        self._access = RemotePodAccess(context, self.services, self._queue.add)
        # The monotonic time since which each new proxy has been waiting for its first decision.
        self._undecided_since_s: dict[str, float] = {}
        # The monotonic time since which each proxy's status update has been delayed.
        self._delayed_since_s: dict[str, float] = {}
        self._messages = WaitMessageLimiter(context, self._queue)
        self._deferrals = DeferralNotifier(clock)
        self.subscribe_to_deferrals(self._queue.add)
        self._placements.subscribe(self.unsent.on_event)
        self._placements.subscribe(self._on_event)
        pods.add_event_handler(self._on_pod)
        cluster_status.subscribe(self._on_cluster)

    @property
    def ledger(self) -> Ledger:
        """The placements of this cluster's proxies."""
        return self._placements.ledger

    def subscribe(self, listener: LedgerListener) -> None:
        """Register a listener for every log event about the proxies of this cluster."""
        self._placements.subscribe(listener)

    def subscribe_to_deferrals(self, listener: Callable[[str], None]) -> None:
        """Register a listener that is called with the uid of each proxy that a deferral affects.

        The listener is not called for the deferrals that are replayed before `ready` is set.
        """
        self._deferrals.listeners.append(listener)

    def build_view(self, proxy: Pod) -> ProxyView:
        """Return a proxy together with its latest placement and the decisions about it."""
        return self._views.build_view(proxy)

    async def run(self) -> None:
        """Catch up with the log, then reconcile proxies until cancelled.

        Raises:
            LogLost: The log was replaced or has lost messages. It is wrapped in an exception group.
        """
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self._placements.run())
            tasks.create_task(self._results.run())
            tasks.create_task(self.unsent.run())
            tasks.create_task(self._outputs.run())
            tasks.create_task(self._forget_deleted())
            tasks.create_task(self._warn_about_undecided())
            tasks.create_task(self.services.run())
            tasks.create_task(self._access.run())
            tasks.create_task(self._unelected.run())
            tasks.create_task(self._followers.run())
            tasks.create_task(self._messages.run())
            tasks.create_task(self._deferrals.run())
            tasks.create_task(receive_forecasts(self._requests, self._name, self._on_forecasts))
            await self._placements.wait_until_caught_up()
            await self._cluster_status.caught_up.wait()
            await self._pods.synced.wait()
            await self.services.synced.wait()
            await self._access.synced.wait()
            for uid, proxy in self._pods.proxies.items():
                self._views.restore_forecast(proxy)
                self._queue.add(uid)
            self.ready.set()
            await self._queue.run()

    def _on_event(
        self, stored: StoredMessage, event: Decision | Observation, placement: Placement | None
    ) -> None:
        if isinstance(event, DelegateReported):
            self._relay_delegate_events(stored, event)
            return
        uids = self._views.apply(event, placement)
        if isinstance(event, PodDeferred):
            # All proxies are reconciled after the replay of the log anyway, and a restated
            # deferral changes nothing for an agent that has read the original.
            if self.ready.is_set() and not event.is_restated:
                self._deferrals.notify(uids)
            self._undecided_since_s.pop(event.uid, None)
            return
        for uid in uids:
            self._undecided_since_s.pop(uid, None)
            if uid in self._pods.proxies or not self.ready.is_set():
                self._record(stored, event, uid, placement)
                self._queue.add(uid)

    def _record(
        self, stored: StoredMessage, event: object, uid: str, placement: Placement | None
    ) -> None:
        """Record a log event as a Kubernetes Event on the proxy, if it is relevant to users."""
        match event:
            case PlacementWithdrawn(reason=TerminationCause.PROXY_DELETED):
                # The placement was withdrawn because the user deleted the pod. The user already
                # knows that, so record no Kubernetes Event.
                return
            case PodPlaced() if event.in_place:
                # The pod was placed in its own cluster, where it runs as an ordinary pod.
                # Kubernetes records the usual Events for such a pod, so mcs records none.
                return
            case PodPlaced() | PlacementWithdrawn() | ProxyEvicted():
                pod = PodKey(event.namespace, event.name)
                placement = placement or self._placements.ledger.placements.get(event.placement)
            case DelegateDelayed() | DelegateRejected() if placement and placement.name:
                pod = PodKey(placement.namespace, placement.name)
            case _:
                return
        self._record_notice(stored, pod, uid, build_proxy_notice(event, placement))

    def _relay_delegate_events(self, stored: StoredMessage, event: DelegateReported) -> None:
        """Record on a proxy the Kubernetes Events that the target reported for its delegate."""
        placement = self._placements.ledger.placements.get(event.placement)
        if placement is None or not placement.decided or placement.uid not in self._pods.proxies:
            return
        channel = subjects.delegate_channel(self._name)
        if stored.subject != subjects.observation(placement.target, channel):
            # Only the target of a placement may report Events for it.
            return
        pod = PodKey(placement.namespace, placement.name)

        def record(number: int, complete: KubernetesEvent) -> None:
            notice = convert_delegate_event_to_notice(complete, placement)
            self._record_notice(stored, pod, placement.uid, notice, number)

        if self.ready.is_set() or self._is_recent(stored):
            for number, reported in enumerate(event.events):
                self._outputs.complete(placement, reported, partial(record, number))

    def _is_recent(self, stored: StoredMessage) -> bool:
        return self._clock.now() - stored.time_ns / 1e9 < MAX_REPLAYED_EVENT_AGE_S

    def _record_notice(
        self, stored: StoredMessage, pod: PodKey, uid: str, notice: ProxyNotice, number: int = 0
    ) -> None:
        """Record a Kubernetes Event with the timestamp of the log message.

        Events are displayed in order of time, so each Event of one message is offset by `number`
        milliseconds to keep their order.
        """
        if self.ready.is_set() or self._is_recent(stored):
            self._recorder.record(pod, uid, notice, at_s=stored.time_ns / 1e9 + number / 1000)

    def _on_pod(self, event: PodEvent) -> None:
        uid = event.pod.metadata.uid
        if event.role is PodRole.PROXY:
            if event.before is None and not event.pod.spec.node_name:
                self._undecided_since_s[uid] = self._clock.monotonic()
                record_feature_events(self._context, event.pod)
            self._writer.on_pod(uid, event.after)
            self._queue.add(uid)
        elif event.role is PodRole.LOCAL:
            # The pod now runs in its source cluster and is no longer a proxy. Passing None makes
            # the proxy writer forget the pod.
            self._writer.on_pod(uid, None)
            self._messages.forget(uid)

    def _on_cluster(self, cluster: str) -> None:
        """Requeue the proxies placed in a cluster that was lost, has recovered or was removed."""
        for uid in self._pods.proxies:
            latest = self._placements.ledger.get_latest_placement(uid)
            if latest is not None and latest.target == cluster:
                self._queue.add(uid)

    def _on_forecasts(self, forecasts: Forecasts) -> None:
        """Requeue the proxies whose expected start time has changed significantly."""
        now_s = self._clock.now()
        for uid, forecast in forecasts.items():
            if uid in self._pods.proxies and self._views.update_forecast(uid, forecast, now_s):
                self._queue.add(uid)

    def _on_service(self, service: CachedService) -> None:
        """Requeue all proxies in a changed Service's namespace, since its selector may differ."""
        self._access.on_service(service)
        if not self.ready.is_set():
            return
        for uid, proxy in self._pods.proxies.items():
            if proxy.metadata.namespace == service.namespace:
                self._queue.add(uid)

    def _describe(self, uid: str) -> tuple[str, LogFields]:
        proxy = self._pods.proxies.get(uid)
        return (
            (f"proxy {get_pod_key(proxy)}", get_proxy_log_fields(proxy))
            if proxy
            else (f"proxy {uid}", {})
        )

    async def _reconcile(self, uid: str) -> float | None:
        proxy = self._writer.get_latest_proxy(uid)
        if proxy is None:
            self._delayed_since_s.pop(uid, None)
            self._blockers.forget(uid)
            self._messages.forget(uid)
            self._writer.refused.forget(uid)
            return None
        try:
            view = self._views.build_view(proxy)
            if (reporter := self._context.observer.proxies) and view.latest is not None:
                reporter.set_withdrawal_blocked(uid, is_blocked=view.latest.is_withdrawal_blocked)
            delay_s = await self._apply(view)
            if delay_s is None:
                await self._blockers.show_delegate_blocker(view)
        except NotFound:
            # The proxy has been deleted. No retry is needed, because the pod watch will report the
            # deletion.
            return None
        except Conflict as error:
            text, fields = (
                "conflict while updating proxy %s, retrying: %s",
                get_proxy_log_fields(proxy),
            )
            _logger.info(text, get_pod_key(proxy), error, extra=fields)
            self._writer.forget(uid)
            return CONFLICT_RETRY_S
        except ClusterError as error:
            await self._blockers.show_failure(proxy, error)
            raise
        return delay_s or self._writer.refused.get_remaining_s(uid)

    async def _apply(self, view: ProxyView) -> float | None:
        """Perform the reconciliation steps that a proxy needs, such as binding or a status update.

        Each step works on the pod that the previous step returned.
        """
        proxy, uid = view.proxy, view.proxy.metadata.uid
        target = view.latest.target if view.latest is not None else ""
        reachable = self._access.is_joined(target)
        unready = self._access.get_unready_condition(proxy, target)
        is_lost = view.latest is not None and self._views.is_target_lost(view.latest)
        if is_lost and not self._access.serves_in_lost_target(proxy, target):
            unready = build_target_lost_condition(target)
        for step in reconcile_proxy(view, self._keys):
            if isinstance(step, CollectWorkflowResults) and view.latest is not None:
                self._results.request_results(proxy, view.latest)
            if self._access.must_await_address(step, proxy, target):
                continue
            patch = self._writer.build_patch(step, proxy, reachable=reachable, unready=unready)
            patch = self._access.add_addresses(patch, step, proxy, target)
            patch = self._writer.refused.omit_refused_keys(proxy, patch)
            if isinstance(step, ShowWaitReason):
                if patch and not self._messages.admit_write(view, step, self._views.waiting_count):
                    # Returning here skips nothing, because `ShowWaitReason` is always the last
                    # step.
                    return None
                self._messages.record_event(view, is_shown=patch is None)
            if isinstance(step, ShowDelegateStatus | ShowWaitReason):
                can_delay = (
                    isinstance(step, ShowDelegateStatus) and not step.urgent and patch is not None
                )
                if can_delay and (delay_s := self._get_remaining_delay_s(uid)) > 0:
                    return delay_s
                self._delayed_since_s.pop(uid, None)
                if patch is None:
                    continue
            before, proxy = proxy, await self._writer.write(step, proxy, patch)
            # Warn when the pod becomes unreachable, but not while mcs is still connecting.
            should_warn = unready is not None and unready.reason != CONNECTING_REASON
            if (
                unready
                and should_warn
                and has_condition(proxy, unready)
                and not has_condition(before, unready)
            ):
                self._recorder.warn(proxy, unready.reason or "", unready.message or "")
            if isinstance(step, FinishProxy) and step.reason:
                self._recorder.warn(proxy, step.reason, step.message)
        self._messages.cancel_write(uid)
        return None

    def _is_obsolete(self, event: QueuedKubernetesEvent) -> bool:
        """Return whether a queued Kubernetes Event is about placing a proxy that is now deleted."""
        if event.notice.reason not in PLACEMENT_EVENT_REASONS:
            return False
        proxy = self._writer.get_latest_proxy(event.uid)
        if proxy is None:
            # Until the pod informer has synced, a proxy that is missing from its cache may still
            # exist.
            return self.ready.is_set()
        return proxy.metadata.deletion_timestamp is not None

    def _get_remaining_delay_s(self, uid: str) -> float:
        """Return for how many more seconds to delay a status update that is not urgent."""
        now_s = self._clock.monotonic()
        since_s = self._delayed_since_s.setdefault(uid, now_s)
        burst = len(self._delayed_since_s) > BURST_THRESHOLD
        left_s = since_s + (BURST_DELAY_S if burst else STATUS_DELAY_S) - now_s
        # During a burst of status updates, each update gets the longer `BURST_DELAY_S`. The burst
        # might end before that delay is over, so check again after at most `STATUS_DELAY_S`.
        return min(left_s, STATUS_DELAY_S)

    async def _warn_about_undecided(self) -> None:
        """Warn about proxies that have had no scheduling decision for `NO_DECISION_S`."""
        while True:
            await self._clock.sleep(NO_DECISION_S / 2)
            before_s = self._clock.monotonic() - NO_DECISION_S
            for uid in [
                uid for uid, since_s in self._undecided_since_s.items() if since_s <= before_s
            ]:
                del self._undecided_since_s[uid]
                proxy = self._pods.proxies.get(uid)
                if proxy is not None and list_non_mcs_scheduling_gates(proxy.spec):
                    # The pod has other scheduling gates, so no decision is expected yet.
                    self._undecided_since_s[uid] = self._clock.monotonic()
                elif proxy is not None:
                    self._views.ignored.add(uid)
                    if self._views.build_view(proxy).ignored:
                        self._recorder.warn(proxy, "WaitingForScheduler", NO_DECISION_MESSAGE)
                        self._queue.add(uid)

    async def _forget_deleted(self) -> None:
        """Periodically forget deleted proxies, once two consecutive checks have not found them.

        One pass is not enough, because a decision about a new proxy can arrive before its watch
        event.
        """
        absent_before: set[str] = set()
        while True:
            await self._clock.sleep(CLEANUP_INTERVAL_S)
            # Keep the placements of a local pod, because mcs may evict it when its group moves.
            absent = {uid for uid in self._views.list_proxy_uids() if self._pods.get(uid) is None}
            for uid in absent & absent_before if self._pods.synced.is_set() else ():
                self._views.forget(uid)
                self._results.forget(uid)
            absent_before = absent
