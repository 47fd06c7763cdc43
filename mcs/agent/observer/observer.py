"""Publishes the nodes, pods, proxies and delegates of this cluster: first all, then changes.

Each channel begins with a resync. ``ResyncStarted`` is stored before the lists are read, so what
they contain is newer than anything published before. ``ResyncCompleted`` ends it: readers drop the
nodes, pods and proxies that were not named in between. The end of a delegate is always published as
an event of its own, even if only an earlier epoch saw the delegate.

The observer runs the node and pod informers, since their first lists belong to the epoch's first
resync; the other controllers only add event handlers.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Iterable, Mapping
from typing import Final

from mcs.agent.observer.capacity import CapacityReporter
from mcs.agent.observer.delegates import DelegateReporter
from mcs.agent.observer.namespace_preferences import NamespacePreferences
from mcs.agent.observer.objects import ObjectReporter
from mcs.agent.observer.proxies import ProxyReporter
from mcs.agent.observer.publisher import Publisher
from mcs.agent.observer.quotas import QuotaReporter
from mcs.agent.observer.usage import NodeUsage
from mcs.events import SCHEMA, subjects
from mcs.events.observations import NodePoolObserved, ResyncCompleted, ResyncStarted
from mcs.kubernetes.kinds import Node
from mcs.kubernetes.nodes.cluster_summary import Summary, summary
from mcs.kubernetes.observations import lacks_node
from mcs.kubernetes.pods.resource_requests import effective_requests
from mcs.log.cluster_status import ClusterStatus
from mcs.log.placement_ledger import PlacementLedger
from mcs.names import Keys
from mcs.ports import Clock, Cluster
from mcs.runtime.informers.devices import DeviceInformer
from mcs.runtime.informers.nodes import NodeInformer
from mcs.runtime.informers.objects import ObjectInformer
from mcs.runtime.informers.pods import PodEvent, PodInformer

RESYNC_EVERY_S: Final = 10.0  # a resync publishes all pods: on request no more often than this

_logger = logging.getLogger(__name__)


class Observer:
    """Publishes the observations of one epoch. ``placements`` and ``objects`` are None in a cluster
    that is no target, ``source`` False in one that is no source. The agent runs ``placements`` and
    ``cluster_status``.

    ``pools``: node pools that can grow, as the operator stated them. ``labels``: the cluster's.
    ``preferences``: what its namespaces prefer for their pods.

    ``resyncs``: sequence of the ``ResyncStarted`` of each channel's last completed resync.
    ``complete`` is set after the epoch's first resync.
    """

    def __init__(
        self,
        publisher: Publisher,
        clock: Clock,
        keys: Keys,
        nodes: NodeInformer,
        pods: PodInformer,
        *,
        cluster: Cluster,
        cluster_status: ClusterStatus,
        source: bool = True,
        placements: PlacementLedger | None = None,
        objects: ObjectInformer | None = None,
        pools: Iterable[NodePoolObserved] = (),
        labels: Mapping[str, str] | None = None,
        preferences: NamespacePreferences | None = None,
        resync_every_s: float = RESYNC_EVERY_S,
    ) -> None:
        self.resyncs: dict[str, int] = {}
        self.complete = asyncio.Event()
        self.usage = NodeUsage()
        self.capacity = CapacityReporter(publisher, self.usage, clock, pools, labels or {})
        self.objects = ObjectReporter(publisher, objects) if objects is not None else None
        self.proxies = ProxyReporter(publisher, keys, pods, cluster, clock) if source else None
        if self.proxies is not None and preferences is not None:
            self.proxies.defaults = preferences.of
        self.delegates = None
        if placements is not None:
            self.delegates = DelegateReporter(
                publisher,
                keys,
                pods,
                placements,
                self.usage,
                clock=clock,
                pool_text=self.capacity.pool_text,
            )
        self._quotas = None
        if placements is not None and self.objects is not None:
            self._quotas = QuotaReporter(cluster, clock, placements, self.objects.on_room)
        self._preferences = preferences
        self._publisher = publisher
        self._clock = clock
        self._nodes = nodes
        self._pods = pods
        self._objects = objects
        self._devices = DeviceInformer(cluster, clock, nodes, pods)
        self._cluster_status = cluster_status
        self._placements = placements
        self._every_s = resync_every_s
        self._requested: dict[str, str] = {}  # channels to resync, and why
        self._begun_s: dict[str, float] = {}  # when each channel's last resync began (monotonic)
        self._wake = asyncio.Event()

    def request_resync(self, channel: str = "") -> bool:
        """Request a resync of a channel (empty: of all); False if there is no such channel, or if
        its last resync began less than ``resync_every_s`` ago.
        """
        now_s = self._clock.monotonic()
        channels = [
            name
            for name in (subjects.CLUSTER, *self._channels())
            if channel in {"", name}
            and now_s >= self._begun_s.get(name, -self._every_s) + self._every_s
        ]
        for name in channels:
            self._request(name)
        return bool(channels)

    def set_schema(self, schema: int) -> None:
        """Publish events of ``schema`` from now on, after a resync if that is a change."""
        if self._publisher.set_schema(schema):
            for channel in self._channels():
                self._request(channel)

    def summary(self) -> Summary:
        """The cluster's capacity, as far as it was observed."""
        return summary(self._nodes.real.values(), self.usage.used, self.usage.pods)

    async def run(self) -> None:
        """Publish everything, then changes, until cancelled.

        Raises (in an exception group):
            LogLost: as ``StreamConsumer.run``.
            Unavailable: the publisher stopped.
        """
        # A source's first placement here opens its channel.
        self._publisher.on_open = lambda channel: self._request(channel, "after first use")
        self._nodes.add_event_handler(self._on_node)
        self._nodes.add_real_node_handler(self.capacity.on_node)
        self._pods.add_event_handler(self._on_pod)
        self._pods.add_usage_handler(self.capacity.on_usage)
        async with asyncio.TaskGroup() as tasks:
            if self._placements is not None:
                await self._placements.caught_up()
            await self._cluster_status.caught_up.wait()
            # The first resync already uses the schema of the active scheduler.
            self._publisher.set_schema(min(self._cluster_status.schema or SCHEMA, SCHEMA))
            self._cluster_status.subscribe_schema(self.set_schema)
            tasks.create_task(self.capacity.new_nodes.run())
            for reporter in (self.proxies, self.delegates):
                if reporter is not None:
                    tasks.create_task(reporter.throttle.run())
            started = await self._start(dict.fromkeys(self._channels(), "a new epoch"))
            if self.proxies is not None:
                tasks.create_task(self.proxies.missing.run())
            tasks.create_task(self._devices.run())
            await self._devices.synced.wait()  # a node without its devices would be one more to buy
            tasks.create_task(self._nodes.run())
            await self._nodes.synced.wait()  # virtual nodes decide which pods are foreign
            if self._preferences is not None:
                await self._preferences.synced.wait()
            tasks.create_task(self._pods.run())
            await self._pods.synced.wait()
            if self._objects is not None:
                tasks.create_task(self._objects.run())
                await self._objects.synced()
            await self._finish(started)
            self.complete.set()
            if self._quotas is not None:
                tasks.create_task(self._quotas.run())
            while True:
                await self._wake.wait()
                self._wake.clear()
                await self._resync()

    async def _resync(self) -> None:
        requested, self._requested = self._requested, {}
        started = await self._start(requested)
        for channel in requested:
            self._publish_again(channel)
        await self._finish(started)

    def _publish_again(self, channel: str) -> None:
        """Publish all that the informers have for a channel."""
        source = subjects.delegate_source(channel)
        if channel == subjects.CAPACITY:
            for node in self._nodes.real.values():
                self.capacity.on_node(node, node)
            for used in self._pods.others.values():
                self.capacity.on_usage(used, used)
        elif channel == subjects.PROXY and self.proxies is not None:
            for virtual in self._nodes.virtual.values():
                self.proxies.on_node(virtual, virtual)
            for event in self._pods.events():
                self.proxies.on_pod(event)
        elif source is not None and self.delegates is not None:
            for event in self._pods.delegates_of(source):
                self.delegates.on_pod(event)

    async def _start(self, reasons: dict[str, str]) -> dict[str, int]:
        """Begin resyncs, each with its reason; returns the sequence of each ``ResyncStarted``."""
        started: dict[str, int] = {}
        for channel, reason in reasons.items():
            _logger.info("resync of channel %s: %s", channel, reason)
            self._begun_s[channel] = self._clock.monotonic()
            self._begin(channel)
            event = ResyncStarted(reason=reason)
            started[channel] = await self._publisher.publish(channel, event)
        return started

    def _begin(self, channel: str) -> None:
        """Have everything published again, from the moment ``ResyncStarted`` is offered."""
        source = subjects.delegate_source(channel)
        if channel == subjects.CAPACITY:
            self.capacity.begin()
            if self.objects is not None:
                self.objects.begin()
        elif channel == subjects.PROXY and self.proxies is not None:
            self.proxies.begin()
        elif source is not None and self.delegates is not None:
            self.delegates.begin(source)

    async def _finish(self, started: dict[str, int]) -> None:
        """End resyncs: everything was published."""
        for channel, sequence in started.items():
            source = subjects.delegate_source(channel)
            if channel == subjects.CAPACITY:
                self.capacity.complete()
                if self.objects is not None:
                    self.objects.complete()
            elif channel == subjects.PROXY and self.proxies is not None:
                await self.proxies.missing.settled()
            elif source is not None and self.delegates is not None and self._placements is not None:
                await self._placements.observations.reached(sequence)
                self.delegates.complete(source)
            await self._publisher.publish(channel, ResyncCompleted(started=sequence))
            self.resyncs[channel] = sequence

    def _channels(self) -> list[str]:
        channels = [subjects.CAPACITY]
        if self.proxies is not None:
            channels.append(subjects.PROXY)
        if self.delegates is not None:
            channels += [subjects.delegate_channel(name) for name in self.delegates.sources()]
        return channels

    def _request(self, channel: str, reason: str = "on request") -> None:
        self._requested.setdefault(channel, reason)
        self._wake.set()

    def _on_node(self, before: Node | None, after: Node | None) -> None:
        if self.proxies is not None:
            self.proxies.on_node(before, after)
        if before is None or after is None:
            self._pods.reclassify()

    def _on_pod(self, event: PodEvent) -> None:
        if self.proxies is not None:
            self.proxies.on_pod(event)
        if self.delegates is not None:
            self.delegates.on_pod(event)
        if event.owner is not None:  # a new node is published after the delegate that it came for
            waits = event.after is not None and lacks_node(event.after)
            requests = effective_requests(event.pod.spec) if waits else None
            self.capacity.new_nodes.set_waiting(event.pod.metadata.uid, requests)
