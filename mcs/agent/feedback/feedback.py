"""Keeps the proxies of a source in line with the log: binds them, shows them their delegates'
status, records Events, and releases them.

Feedback folds the decisions about this cluster's proxies and what the targets observe of their
delegates, and reconciles each proxy with that. It writes nothing before it has read both streams to
the end and has listed all pods.

A write that is not urgent (a pod starts, or still waits) is delayed, and longer in a burst: mostly
the next observation makes it superfluous, and each write costs the API server more than all of
feedback's own work.
"""

from __future__ import annotations

import asyncio
import logging
from typing import Final

from mcs.agent.context import AgentContext
from mcs.agent.feedback.proxy_views import ProxyViews
from mcs.agent.feedback.proxy_writer import ProxyWriter
from mcs.agent.feedback.unelected import UnelectedPods
from mcs.agent.gateway.gateway import ServiceGateway
from mcs.agent.peers.results import ResultCollector
from mcs.decisions.proxy_reconciler import Collect, Explain, Finish, Show, View, reflect
from mcs.decisions.user_messages import IGNORED, WHEREABOUTS, Notice, announce, relayed
from mcs.errors import Conflict, NotFound
from mcs.events import Decision, Observation, subjects
from mcs.events.decisions import Cause, PlacementWithdrawn, PodDeferred, PodPlaced, ProxyEvicted
from mcs.events.observations import DelegateDelayed, DelegateRejected, DelegateReported
from mcs.kubernetes.pods.constraints import gates
from mcs.kubernetes.pods.ownership import Role
from mcs.kubernetes.status.reachability import CONNECTING, joined, lost, shows
from mcs.log.placement_ledger import Listener, PlacementLedger
from mcs.names import PodKey
from mcs.ports import Stored
from mcs.projections.ledger import Ledger
from mcs.projections.placement import Placement
from mcs.runtime.control.forecasts import Forecasts, receive_forecasts
from mcs.runtime.event_recorder import RecordedEvent
from mcs.runtime.informers.pods import PodEvent
from mcs.runtime.informers.services import Served, ServiceInformer
from mcs.runtime.log_fields import Fields, proxy_fields
from mcs.runtime.pod_writes import key_of
from mcs.runtime.workqueue import WorkQueue

WORKERS: Final = 32  # concurrent writes: more would only queue in the API server
STATUS_DELAY_S: Final = 2.0  # of a status that is not urgent
BURST_DELAY_S: Final = 10.0  # of the same, while more than ``BURST`` of them wait
BURST: Final = 10
CONFLICT_S: Final = 1.0  # before retrying a proxy that changed meanwhile
IGNORED_S: Final = 20.0  # a first decision takes less, even in a large burst
RECENT_S: Final = 300.0  # after a restart, older decisions are not recorded as Events
FORGET_S: Final = 60.0  # a deleted proxy is remembered for one or two of these

_logger = logging.getLogger(__name__)


class Feedback:
    """Reconciles the proxies of this source. The agent runs ``cluster_status`` and ``pods``;
    create feedback before they run, so that it misses no event.

    ``ready`` is set once feedback may write. ``services`` are those that select pods.
    """

    def __init__(self, context: AgentContext) -> None:
        self.ready = asyncio.Event()
        self._name = name = context.name
        self._clock = clock = context.clock
        self._requests = context.requests
        self._cluster_status = cluster_status = context.cluster_status
        self._pods = pods = context.pods
        self._keys = keys = context.keys
        self._joined = (name, *context.settings.joined_networks)
        self._placements = PlacementLedger.of_source(context.log, name)
        self._queue = WorkQueue(
            self._reconcile,
            clock,
            name="feedback",
            workers=WORKERS,
            describe=self._describe,
        )
        self._recorder = context.recorder
        self._recorder.busy = lambda: len(self._queue) > 0
        self._recorder.obsolete = self._obsolete
        self._unelected = UnelectedPods(context)
        self._results = ResultCollector(
            context,
            changed=self._queue.add,
            late=lambda proxy, message: self._recorder.warn(proxy, "ResultsAwaited", message),
        )
        self._views = ProxyViews(name, self._placements.ledger, cluster_status, self._results)
        self._writer = ProxyWriter(context.cluster, pods, keys, clock)
        self.services = ServiceInformer(context.cluster, clock, self._on_service)
        self._gateway = ServiceGateway(context, self.services, self._queue.add)
        self._new: dict[str, float] = {}  # proxies without any decision, since when (monotonic)
        self._delayed: dict[str, float] = {}  # since when a status is delayed (monotonic), by uid
        self._placements.subscribe(self._on_event)
        pods.add_event_handler(self._on_pod)
        cluster_status.subscribe(self._on_cluster)

    @property
    def ledger(self) -> Ledger:
        """The placements of this cluster's proxies."""
        return self._placements.ledger

    def subscribe(self, listener: Listener) -> None:
        """Call ``listener`` for every event that this cluster reads about its proxies."""
        self._placements.subscribe(listener)

    async def run(self) -> None:
        """Read the log, then reconcile, until cancelled.

        Raises (in an exception group):
            LogLost: the log is not the one that was known.
        """
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self._placements.run())
            tasks.create_task(self._results.run())
            tasks.create_task(self._forget_deleted())
            tasks.create_task(self._find_ignored())
            tasks.create_task(self.services.run())
            tasks.create_task(self._gateway.run())
            tasks.create_task(self._unelected.run())
            tasks.create_task(receive_forecasts(self._requests, self._name, self._on_forecasts))
            await self._placements.caught_up()
            await self._cluster_status.caught_up.wait()
            await self._pods.synced.wait()
            await self.services.synced.wait()
            for uid in self._pods.proxies:
                self._queue.add(uid)
            self.ready.set()
            await self._queue.run()

    def _on_event(
        self, stored: Stored, event: Decision | Observation, placement: Placement | None
    ) -> None:
        if isinstance(event, DelegateReported):
            self._relay(stored, event)
            return
        uid = self._views.apply(event, placement)
        self._new.pop(uid, None)
        if uid and (uid in self._pods.proxies or not self.ready.is_set()):
            self._record(stored, event, uid, placement)
            self._queue.add(uid)

    def _record(self, stored: Stored, event: object, uid: str, placement: Placement | None) -> None:
        """Record a decision as an Event, if it is one that users should see."""
        match event:
            case PlacementWithdrawn(reason=Cause.PROXY_DELETED):
                return  # the user deleted the pod
            case PodPlaced() if event.in_place:
                return  # it becomes an ordinary pod
            case PodPlaced() | PodDeferred() | PlacementWithdrawn() | ProxyEvicted():
                pod = PodKey(event.namespace, event.name)
            case DelegateDelayed() | DelegateRejected() if placement and placement.name:
                pod = PodKey(placement.namespace, placement.name)
            case _:
                return
        self._announce(stored, pod, uid, announce(event, placement))

    def _relay(self, stored: Stored, event: DelegateReported) -> None:
        """Record what components of the target reported about a delegate."""
        placement = self._placements.ledger.placements.get(event.placement)
        if placement is None or not placement.decided or placement.uid not in self._pods.proxies:
            return
        channel = subjects.delegate_channel(self._name)
        if stored.subject != subjects.observation(placement.target, channel):
            return  # another cluster has no say about it
        pod = PodKey(placement.namespace, placement.name)
        for number, each in enumerate(event.events):
            self._announce(stored, pod, placement.uid, relayed(each, placement), number)

    def _announce(
        self, stored: Stored, pod: PodKey, uid: str, notice: Notice, number: int = 0
    ) -> None:
        """Record a notice, the ``number``-th of an observation: they are shown in order of time."""
        at_s = stored.time_ns / 1e9 + number / 1000
        if self.ready.is_set() or self._clock.now() - at_s < RECENT_S:
            self._recorder.record(pod, uid, notice, at_s=at_s)

    def _on_pod(self, event: PodEvent) -> None:
        uid = event.pod.metadata.uid
        if event.role is Role.PROXY:
            if event.before is None and not event.pod.spec.node_name:
                self._new[uid] = self._clock.monotonic()
            self._writer.on_pod(uid, event.after)
            self._queue.add(uid)
        elif event.role is Role.HOME:
            self._writer.on_pod(uid, None)  # it is no proxy any more

    def _on_cluster(self, cluster: str) -> None:
        """A cluster was lost, has recovered or was removed: reconcile the proxies placed there."""
        for uid in self._pods.proxies:
            latest = self._placements.ledger.latest(uid)
            if latest is not None and latest.target == cluster:
                self._queue.add(uid)

    def _on_forecasts(self, forecasts: Forecasts) -> None:
        """Show when proxies are expected to start, unless they show about the same."""
        now_s = self._clock.now()
        for uid, forecast in forecasts.items():
            if uid in self._pods.proxies and self._views.expect(uid, forecast, now_s):
                self._queue.add(uid)

    def _on_service(self, service: Served) -> None:
        """A Service may select other pods: reconcile the proxies in its namespace."""
        self._gateway.on_service(service)
        if not self.ready.is_set():
            return
        for uid, proxy in self._pods.proxies.items():
            if proxy.metadata.namespace == service.namespace:
                self._queue.add(uid)

    def _describe(self, uid: str) -> tuple[str, Fields]:
        proxy = self._pods.proxies.get(uid)
        return (f"proxy {key_of(proxy)}", proxy_fields(proxy)) if proxy else (f"proxy {uid}", {})

    async def _reconcile(self, uid: str) -> float | None:
        proxy = self._writer.current(uid)
        if proxy is None:
            self._delayed.pop(uid, None)
            return None
        try:
            return await self._apply(self._views.of(proxy))
        except NotFound:
            return None  # it is gone: the watch will show it
        except Conflict as error:
            text, fields = "proxy %s changed meanwhile, retrying: %s", proxy_fields(proxy)
            _logger.info(text, key_of(proxy), error, extra=fields)
            self._writer.forget(uid)
            return CONFLICT_S

    async def _apply(self, view: View) -> float | None:
        """Carry out the steps, each on the state that the one before returned."""
        proxy, uid = view.proxy, view.proxy.metadata.uid
        target = view.latest.target if view.latest is not None else ""
        reachable = joined(target, self._joined)
        unready = None if reachable else self._gateway.unready(proxy, target)
        if view.latest is not None and self._views.target_is_lost(view.latest):
            unready = lost(target)
        for step in reflect(view, self._keys):
            if isinstance(step, Collect) and view.latest is not None:
                self._results.want(proxy, view.latest)
            patch = self._writer.patch(step, proxy, reachable=reachable, unready=unready)
            if isinstance(step, Show | Explain):
                later = isinstance(step, Show) and not step.urgent and patch is not None
                if later and (delay_s := self._delay_s(uid)) > 0:
                    return delay_s
                self._delayed.pop(uid, None)
                if patch is None:
                    continue
            before, proxy = proxy, await self._writer.write(step, proxy, patch)
            news = unready is not None and unready.reason != CONNECTING
            if unready and news and shows(proxy, unready) and not shows(before, unready):
                self._recorder.warn(proxy, unready.reason or "", unready.message or "")
            if isinstance(step, Finish) and step.reason:
                self._recorder.warn(proxy, step.reason, step.message)
        return None

    def _obsolete(self, event: RecordedEvent) -> bool:
        """Whether an Event says where a proxy goes that is being deleted, or gone."""
        if event.notice.reason not in WHEREABOUTS:
            return False
        proxy = self._writer.current(event.uid)
        if proxy is None:
            return self.ready.is_set()  # before, it may not have been listed yet
        return proxy.metadata.deletion_timestamp is not None

    def _delay_s(self, uid: str) -> float:
        """Seconds for which a status that is not urgent is still delayed."""
        now_s = self._clock.monotonic()
        since_s = self._delayed.setdefault(uid, now_s)
        burst = len(self._delayed) > BURST
        left_s = since_s + (BURST_DELAY_S if burst else STATUS_DELAY_S) - now_s
        return min(left_s, STATUS_DELAY_S)  # the burst may be over by then

    async def _find_ignored(self) -> None:
        """Let new proxies say that nobody decides about them."""
        while True:
            await self._clock.sleep(IGNORED_S / 2)
            before_s = self._clock.monotonic() - IGNORED_S
            for uid in [uid for uid, since_s in self._new.items() if since_s <= before_s]:
                del self._new[uid]
                proxy = self._pods.proxies.get(uid)
                if proxy is not None and gates(proxy.spec):
                    self._new[uid] = self._clock.monotonic()
                elif proxy is not None:
                    self._views.ignored.add(uid)
                    if self._views.of(proxy).ignored:
                        self._recorder.warn(proxy, "WaitingForScheduler", IGNORED)
                        self._queue.add(uid)

    async def _forget_deleted(self) -> None:
        """Forget deleted proxies, some time later: a decision about a new proxy may be read before
        the watch shows that proxy.
        """
        absent_before: set[str] = set()
        while True:
            await self._clock.sleep(FORGET_S)
            absent = self._views.known() - self._pods.proxies.keys()
            for uid in absent & absent_before if self._pods.synced.is_set() else ():
                self._views.forget(uid)
                self._results.forget(uid)
            absent_before = absent
