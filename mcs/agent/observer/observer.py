"""Publication of this cluster's nodes, pods, proxies and delegates to the event log.

Each channel begins with a resync. `ResyncStarted` is stored before the objects are listed, so the
lists are newer than anything that was published earlier. At `ResyncCompleted`, readers drop the
nodes, pods and proxies that the resync did not mention. The end of a delegate is always published
as a separate event, even if only an earlier epoch saw that delegate.

The observer runs the node and pod informers, because their initial lists form the first resync of
the epoch. Other controllers only add event handlers.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable, Iterable, Mapping
from typing import Final

from mcs.agent.observer.capacity import CapacityReporter
from mcs.agent.observer.consent import ConsentReporter
from mcs.agent.observer.delegates import DelegateReporter
from mcs.agent.observer.namespace_preferences import NamespacePreferences
from mcs.agent.observer.new_nodes import PendingPod
from mcs.agent.observer.objects import ReferencedObjectReporter
from mcs.agent.observer.proxies import ProxyReporter
from mcs.agent.observer.publisher import ObservationPublisher
from mcs.agent.observer.quotas import FreedQuotaPoller
from mcs.agent.observer.scale_ups import ScaleUpTracker
from mcs.agent.observer.storage import StorageReporter
from mcs.agent.observer.usage import NodeRequestTotals
from mcs.events import SCHEMA, subjects
from mcs.events.node_pools import NodePoolObserved
from mcs.events.observations import ResyncCompleted, ResyncStarted
from mcs.kubernetes.kinds import Node
from mcs.kubernetes.nodes.cluster_summary import ClusterSummary, summarize_cluster
from mcs.kubernetes.observations import is_unschedulable
from mcs.kubernetes.pods.constraints import extract_scheduling_constraints
from mcs.kubernetes.pods.resource_requests import compute_pod_requests
from mcs.log.cluster_status import ClusterStatus
from mcs.log.placement_ledger import PlacementLedger
from mcs.names import Keys
from mcs.ports import Clock, Cluster
from mcs.runtime.informers.devices import DeviceInformer
from mcs.runtime.informers.nodes import NodeInformer
from mcs.runtime.informers.objects import ReferencedObjectInformer
from mcs.runtime.informers.pods import PodEvent, PodInformer

# The minimum interval between two requested resyncs of the same channel. Resyncs are rate-limited
# because each one publishes every pod again.
MIN_RESYNC_INTERVAL_S: Final = 10.0

_logger = logging.getLogger(__name__)


class ClusterObserver:
    """The controller that publishes the state of the cluster during one epoch.

    The caller must run `publisher`, `cluster_status` and `placements`. `placements` and `objects`
    are None if the cluster is not a target, and `source` is False if it is not a source. `pools`
    are the autoscaling node pools that the operator declared, and `labels` are the cluster labels.
    `relay` says whether the cluster runs a relay.

    Attributes:
        resyncs: For each channel, the sequence at which its last completed resync started.
        complete: Set once the first resync of the epoch has finished.
        before_complete: Awaited after the cluster is listed, and before that resync finishes.
    """

    before_complete: Callable[[], Awaitable[object]] | None = None

    def __init__(
        self,
        publisher: ObservationPublisher,
        clock: Clock,
        keys: Keys,
        nodes: NodeInformer,
        pods: PodInformer,
        *,
        cluster: Cluster,
        cluster_status: ClusterStatus,
        source: bool = True,
        relay: bool = False,
        placements: PlacementLedger | None = None,
        objects: ReferencedObjectInformer | None = None,
        storage: StorageReporter | None = None,
        pools: Iterable[NodePoolObserved] = (),
        labels: Mapping[str, str] | None = None,
        preferences: NamespacePreferences | None = None,
        resync_every_s: float = MIN_RESYNC_INTERVAL_S,
    ) -> None:
        self.resyncs: dict[str, int] = {}
        self.complete = asyncio.Event()
        self.usage = NodeRequestTotals()
        self.capacity = CapacityReporter(publisher, self.usage, clock, pools, labels or {})
        self.objects = ReferencedObjectReporter(publisher, objects) if objects is not None else None
        self._scale_ups = ScaleUpTracker(cluster, clock, pods, self._on_autoscaler_answer)
        self._placements, self._storage = placements, storage
        self.proxies = None
        self._consent = ConsentReporter(publisher, cluster, clock, relay=relay) if source else None
        if source:
            self.proxies = ProxyReporter(publisher, keys, pods, cluster, clock, labels=labels or {})
            self._connect_proxy_reporter(self.proxies, preferences)
        self.delegates = None
        if placements is not None:
            self.delegates = DelegateReporter(
                publisher,
                keys,
                pods,
                placements,
                self.usage,
                clock=clock,
                nodes=nodes.real,
                scale_ups=self._scale_ups,
                format_pool=self.capacity.format_node_pool,
            )
        self._quotas = None
        if placements is not None and self.objects is not None:
            self._quotas = FreedQuotaPoller(cluster, clock, placements, self.objects.on_quota_freed)
        self._preferences = preferences
        self._publisher, self._clock = publisher, clock
        self._nodes, self._pods = nodes, pods
        self._objects = objects
        self._devices = DeviceInformer(cluster, clock, nodes, pods)
        self._cluster_status = cluster_status
        self._every_s = resync_every_s
        # The channels that need a resync, each with the reason.
        self._requested: dict[str, str] = {}
        # The monotonic time at which the last resync of each channel started.
        self._started_s: dict[str, float] = {}
        self._wake = asyncio.Event()

    def request_resync(self, channel: str = "") -> bool:
        """Request a resync of one channel, or of all channels if `channel` is empty.

        Returns:
            False if the channel does not exist, or if its last resync started less than
            `resync_every_s` seconds ago.
        """
        now_s = self._clock.monotonic()
        channels = [
            name
            for name in (subjects.CLUSTER, *self._list_channels())
            if channel in {"", name}
            and now_s >= self._started_s.get(name, -self._every_s) + self._every_s
        ]
        for name in channels:
            self._request(name)
        return bool(channels)

    def set_schema_version(self, schema: int) -> None:
        """Switch to another version of the event schema, and resync all channels if it changed."""
        if self._publisher.set_schema_version(schema):
            for channel in self._list_channels():
                self._request(channel)

    def summarize_capacity(self) -> ClusterSummary:
        """Return the total and free capacity of the cluster, as observed so far."""
        return summarize_cluster(self._nodes.real.values(), self.usage.used, self.usage.pods)

    async def run(self) -> None:
        """Publish the full state of the cluster, then its changes, until cancelled.

        Errors are wrapped in an exception group.

        Raises:
            LogLost: The log was replaced or has lost messages.
            Unavailable: The publisher has stopped.
        """
        # The publisher opens a new channel when this cluster gets its first placement from a
        # source. Every new channel needs a full resync, so request one. The text "after first use"
        # is stored in the log as the reason for the resync.
        self._publisher.on_open = lambda channel: self._request(channel, "after first use")
        self._nodes.add_virtual_node_handler(self._on_node)
        self._nodes.add_real_node_handler(self.capacity.on_node)
        self._pods.add_event_handler(self._on_pod)
        self._pods.add_usage_handler(self.capacity.on_unmanaged_pod)
        async with asyncio.TaskGroup() as tasks:
            if self._placements is not None:
                await self._placements.wait_until_caught_up()
            await self._cluster_status.caught_up.wait()
            # Select the event schema version before the first resync, so that the active scheduler
            # can read all of its events.
            self._publisher.set_schema_version(min(self._cluster_status.schema or SCHEMA, SCHEMA))
            self._cluster_status.subscribe_to_schema_version(self.set_schema_version)
            tasks.create_task(self.capacity.new_nodes.run())
            for reporter in (self.proxies, self.delegates):
                if reporter is not None:
                    tasks.create_task(reporter.throttle.run())
            if self.delegates is not None:
                tasks.create_task(self.delegates.unhandled.run())
            started = await self._start_resyncs(dict.fromkeys(self._list_channels(), "a new epoch"))
            if self.proxies is not None:
                tasks.create_task(self.proxies.missing.run())
                tasks.create_task(self.proxies.overdue.run())
                tasks.create_task(self.proxies.owners.run())
            if self._storage is not None:
                tasks.create_task(self._storage.informer.run())
            tasks.create_task(self._scale_ups.run())
            tasks.create_task(self._devices.run())
            # List the DRA devices before the nodes. A node that is published without its devices
            # could make the scheduler request an unnecessary scale-up.
            await self._devices.synced.wait()
            tasks.create_task(self._nodes.run())
            # Wait until the nodes are listed before starting the pod informer. To classify a pod,
            # the pod informer needs to know whether the pod's node is a virtual node.
            await self._nodes.synced.wait()
            if self._preferences is not None:
                await self._preferences.synced.wait()
            # Read the autoscalers' Events before reporting pods. Otherwise, the scheduler could
            # move a pod for which a machine is already booting.
            await self._scale_ups.synced.wait()
            await self._publish_consent_and_claims(tasks)
            tasks.create_task(self._pods.run())
            await self._pods.synced.wait()
            if self._objects is not None:
                tasks.create_task(self._objects.run())
                await self._objects.wait_until_synced()
            if self.before_complete is not None:
                await self.before_complete()
            await self._finish_resyncs(started)
            self.complete.set()
            if self._quotas is not None:
                tasks.create_task(self._quotas.run())
            while True:
                await self._wake.wait()
                self._wake.clear()
                await self._resync()

    def _connect_proxy_reporter(
        self, proxies: ProxyReporter, preferences: NamespacePreferences | None
    ) -> None:
        proxies.is_target = self._placements is not None
        proxies.is_awaiting_node = self._scale_ups.is_accepted
        if preferences is not None:
            proxies.defaults = preferences.get_defaults
        if self._consent is not None:
            proxies.wait_for_consent(self._consent)
        if self._storage is not None:
            proxies.missing.wait_for_claim = self._storage.informer.wait_for_claim

    async def _publish_consent_and_claims(self, tasks: asyncio.TaskGroup) -> None:
        """Publish the objects that the scheduler must know before it sees a proxy."""
        if self._storage is not None:
            await self._storage.informer.synced.wait()
            self._storage.publish_all()
        if self._consent is not None:
            tasks.create_task(self._consent.run())
            await self._consent.wait_until_synced()
            self._consent.publish_all()

    async def _resync(self) -> None:
        requested, self._requested = self._requested, {}
        started = await self._start_resyncs(requested)
        for channel in requested:
            self._republish(channel)
        await self._finish_resyncs(started)

    def _republish(self, channel: str) -> None:
        """Republish all objects of a channel from the informer caches."""
        source = subjects.delegate_source(channel)
        if channel == subjects.CAPACITY:
            for node in self._nodes.real.values():
                self.capacity.on_node(node, node)
            for used in self._pods.others.values():
                self.capacity.on_unmanaged_pod(used, used)
            for reporter in (self._consent, self._storage):
                if reporter is not None:
                    reporter.publish_all()
        elif channel == subjects.PROXY and self.proxies is not None:
            for _, virtual in sorted(self._nodes.virtual.items()):
                self.proxies.on_node(virtual, virtual)
            for event in self._pods.list_pods_as_events():
                self.proxies.on_pod(event)
        elif source is not None and self.delegates is not None:
            for event in self._pods.list_delegates_from(source):
                self.delegates.on_pod(event)

    async def _start_resyncs(self, reasons: dict[str, str]) -> dict[str, int]:
        """Start a resync of each channel in `reasons`, and return each `ResyncStarted` sequence."""
        started: dict[str, int] = {}
        for channel, reason in reasons.items():
            _logger.info("resync of channel %s: %s", channel, reason)
            self._started_s[channel] = self._clock.monotonic()
            # After the reset, the reporters publish each object only once for this resync. An
            # object that is published before `ResyncStarted` would therefore be missing from the
            # resync. To prevent that, do not add an `await` between the reset and the `publish`
            # call.
            self._reset_reporters(channel)
            event = ResyncStarted(reason=reason)
            started[channel] = await self._publisher.publish(channel, event)
        return started

    def _reset_reporters(self, channel: str) -> None:
        """Reset the reporters of a channel, so that they publish every object again."""
        source = subjects.delegate_source(channel)
        if channel == subjects.CAPACITY:
            self.capacity.start_resync()
            if self.objects is not None:
                self.objects.start_resync()
        elif channel == subjects.PROXY and self.proxies is not None:
            self.proxies.start_resync()
        elif source is not None and self.delegates is not None:
            self.delegates.start_resync(source)

    async def _finish_resyncs(self, started: dict[str, int]) -> None:
        """Complete the resyncs after all objects were passed to the reporters."""
        for channel, sequence in started.items():
            source = subjects.delegate_source(channel)
            if channel == subjects.CAPACITY:
                self.capacity.finish_resync()
                if self.objects is not None:
                    self.objects.finish_resync()
            elif channel == subjects.PROXY and self.proxies is not None:
                # When a resync completes, readers of the log drop every proxy that the resync did
                # not include. A proxy is not published until the objects that it references have
                # been looked up. Wait for these lookups, so that the resync includes all proxies.
                await self.proxies.missing.wait_for_lookups()
            elif source is not None and self.delegates is not None and self._placements is not None:
                # `finish_resync` finds deleted delegates by comparing the ledger with the existing
                # pods. The ledger must be up to date for that comparison, so wait until it has read
                # the log up to the start of this resync.
                await self._placements.observations.wait_for_sequence(sequence)
                self.delegates.finish_resync(source)
            await self._publisher.publish(channel, ResyncCompleted(started=sequence))
            self.resyncs[channel] = sequence

    def _list_channels(self) -> list[str]:
        channels = [subjects.CAPACITY]
        if self.proxies is not None:
            channels.append(subjects.PROXY)
        if self.delegates is not None:
            channels += [
                subjects.delegate_channel(name) for name in self.delegates.list_source_clusters()
            ]
        return channels

    def _request(self, channel: str, reason: str = "on request") -> None:
        self._requested.setdefault(channel, reason)
        self._wake.set()

    def _on_node(self, before: Node | None, after: Node | None) -> None:
        if self.proxies is not None:
            self.proxies.on_node(before, after)
        if before is None or after is None:
            # A virtual node was added or deleted. The role of a pod depends on whether its node is
            # virtual, so classify the pods again.
            self._pods.recompute_pod_roles()

    def _on_autoscaler_answer(self, uid: str) -> None:
        if self.delegates is not None:
            self.delegates.on_autoscaler_answer(uid)
        if self.proxies is not None:
            self.proxies.on_autoscaler_answer(uid)

    def _on_pod(self, event: PodEvent) -> None:
        if self.proxies is not None:
            self.proxies.on_pod(event)
        if self.delegates is not None:
            self.delegates.on_pod(event)
        # The report of a new node is delayed while a Pending delegate is waiting for that node.
        # `set_pending_pod` can end the delay and publish the node. Call it last, so that the
        # delegate's binding is published first and the node does not look empty. A local pod that
        # has become an ungated proxy is reported as an unmanaged pod instead.
        uid = event.pod.metadata.uid
        if event.owner is not None and uid not in self._pods.others:
            pending = None
            if event.after is not None and is_unschedulable(event.after):
                spec = event.after.spec
                pending = PendingPod(
                    compute_pod_requests(spec), extract_scheduling_constraints(spec)
                )
            self.capacity.new_nodes.set_pending_pod(uid, pending)
