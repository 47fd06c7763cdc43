"""A target cluster that runs an observer, and placements for that cluster."""

import asyncio
import contextlib

from mcs.agent.observer.observer import ClusterObserver
from mcs.agent.observer.publisher import ObservationPublisher
from mcs.events.decisions import PodPlaced
from mcs.kubernetes.kinds import NODES, PODS
from mcs.log.cluster_status import ClusterStatus
from mcs.log.placement_ledger import PlacementLedger
from mcs.ports import Patch
from mcs.runtime.informers.nodes import NodeInformer
from mcs.runtime.informers.objects import ReferencedObjectInformer
from mcs.runtime.informers.pods import PodInformer
from mcs.testing.api_server.cluster import MemoryCluster
from tests.kubernetes.proxies import admitted as as_proxy
from tests.support.clocks import HandClock, turns
from tests.support.members import KEYS, Log

CONTAINERS = [{"name": "main", "image": "busybox", "resources": {"requests": {"cpu": "200m"}}}]
TO_C1, TO_C3 = "delegate.c1", "delegate.c3"


class Target:
    """Cluster c2 and one epoch of its observer."""

    def __init__(
        self,
        log=None,
        cluster=None,
        *,
        epoch=1,
        roles=("source", "target"),
        pools=(),
        labels=None,
        preferences=None,
        relay=False,
    ):
        self.log = log or Log()
        self.clock = HandClock()
        self.cluster = cluster or MemoryCluster("c2", self.clock)
        self.connection = self.log.broker.connect()
        self.publisher = ObservationPublisher(self.connection.append, self.clock, "c2", epoch)
        self.nodes = NodeInformer(self.cluster, KEYS, self.clock)
        self.pods = PodInformer(
            self.cluster, KEYS, self.clock, home="c1", virtual_nodes=self.nodes.virtual.keys()
        )
        self.cluster_status = ClusterStatus(self.connection)
        self.ledger = None
        self.objects = None
        if "target" in roles:
            self.objects = ReferencedObjectInformer(self.cluster, self.clock)
            self.ledger = PlacementLedger.for_target(self.connection, "c2")
        self.observer = ClusterObserver(
            self.publisher,
            self.clock,
            KEYS,
            self.nodes,
            self.pods,
            cluster=self.cluster,
            cluster_status=self.cluster_status,
            source="source" in roles,
            relay=relay,
            placements=self.ledger,
            objects=self.objects,
            pools=pools,
            labels=labels,
            preferences=preferences and preferences(self.cluster, self.clock),
        )

    @contextlib.asynccontextmanager
    async def running(self, *, complete=True):
        ledgers = [self.ledger] if self.ledger else []
        parts = (self.publisher, self.cluster_status, *ledgers, self.observer)
        runs = [asyncio.create_task(part.run()) for part in parts]
        try:
            if complete:
                async with asyncio.timeout(30):
                    await self.observer.complete.wait()
            yield self
        finally:
            for run in runs:
                run.cancel()
            for result in await asyncio.gather(*runs, return_exceptions=True):
                if not isinstance(result, asyncio.CancelledError):
                    raise result

    def published(self, channel, *types):
        """Return the events on a channel, optionally filtered by type."""
        events = self.log.published("c2", channel)
        return [event for event in events if isinstance(event, types or object)]

    async def settled(self):
        """Wait until everything published so far is in the log."""
        await turns()
        await self.publisher.flush()

    async def node(self, name, **labels):
        manifest = {
            "metadata": {"name": name, "labels": labels},
            "status": {
                "allocatable": {"cpu": "940m", "pods": "110"},
                "conditions": [{"type": "Ready", "status": "True"}],
            },
        }
        await self.cluster.create(NODES, manifest)

    async def pod(self, name, *, labels=None, annotations=None, **spec):
        metadata = {"name": name, "labels": labels or {}, "annotations": annotations or {}}
        manifest = {"metadata": metadata, "spec": {"containers": CONTAINERS} | spec}
        return await self.cluster.create(PODS, manifest, namespace="default")

    async def proxy(self, name, spec=None, **metadata):
        manifest = {
            "metadata": {"name": name, "annotations": {KEYS.elect_annotation: ""}} | metadata
        }
        made = as_proxy(manifest | {"spec": {"containers": CONTAINERS, **(spec or {})}})
        return await self.cluster.create(PODS, made, namespace="default")

    async def delegate(self, name, uid, *, source="c1", **spec):
        labels = {KEYS.proxy_uid_label: uid, KEYS.attempt_label: "1", KEYS.source_label: source}
        return await self.pod(name, labels=labels, **spec)

    async def status(self, name, **status):
        await self.cluster.patch(
            PODS,
            name,
            {"status": status},
            namespace="default",
            subresource="status",
            type=Patch.STRATEGIC,
        )

    async def patch(self, name, metadata):
        await self.cluster.patch(PODS, name, {"metadata": metadata}, namespace="default")

    async def delete(self, name, grace_s=0):
        await self.cluster.delete(PODS, name, namespace="default", grace_s=grace_s)


def placed(log, uid, *, source="c1", requests=None):
    """Append a decision that places a proxy in c2."""
    event = PodPlaced(
        placement=f"{uid}.1",
        uid=uid,
        source=source,
        target="c2",
        namespace="default",
        name=uid,
        delegate=f"{source}-default-{uid}",
        digest="d1",
        node="n1",
        requests=requests or {},
    )
    log.decide(event, target="c2", source=source)
