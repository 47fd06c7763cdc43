"""An in-memory federation that runs a scheduler and the controllers of its agents."""

import asyncio
import contextlib
import itertools

from mcs.adapters.process.clock import SystemClock
from mcs.admission.elected_pods import admit_pod
from mcs.agent.agent import Agent
from mcs.agent.controllers import CONTROLLERS
from mcs.events import codec
from mcs.events.decisions import Policy
from mcs.kubernetes.kinds import LEASES, NAMESPACES, NODES, PODS
from mcs.names import OPEN_NAMESPACE
from mcs.ports import Patch, Stream
from mcs.scheduler.scheduler import Scheduler
from mcs.settings import SOURCE, TARGET, AgentSettings, LeaseSettings, SchedulerSettings
from mcs.testing.api_server.cluster import MemoryCluster
from mcs.testing.event_log import MemoryBroker
from mcs.testing.kube_scheduler import KubeScheduler
from mcs.testing.kubelet import Kubelet
from mcs.testing.sealing import PlainSealing
from tests.support.members import KEYS, USER_POD
from tools.polling import eventually

DELEGATE = "c1-default-a"
LEASE = LeaseSettings(namespace="kube-system", retry_s=0.05)
BRISK = Policy(backoff_s=1)


async def _webhook(pod, _namespace):
    return admit_pod(pod, KEYS, namespace="default").operations


class Federation:
    def __init__(self):
        self.clock = SystemClock()
        self.broker = MemoryBroker(self.clock)
        self.ids = (f"id-{number}" for number in itertools.count())
        self.source = MemoryCluster("c1", self.clock)
        self.target = MemoryCluster("c2", self.clock)
        self.source.mutators = [_webhook]
        self.tasks = {}

    def agent(self, cluster, *roles, controllers=CONTROLLERS, **options):
        connection = self.broker.connect()
        settings = AgentSettings(
            cluster=cluster.name, roles=roles, lease=LEASE, heartbeat_s=0.1, retry_s=0.05, **options
        )
        return Agent(
            settings,
            cluster=cluster,
            log=connection,
            requests=connection,
            sealing=PlainSealing(cluster.name),
            clock=self.clock,
            draw_id=lambda: next(self.ids),
            controllers=controllers,
        )

    def start(self, name):
        service = {
            "c1": lambda: self.agent(self.source, SOURCE),
            "c2": lambda: self.agent(self.target, TARGET),
            "scheduler": self._scheduler,
            "kube-scheduler": lambda: KubeScheduler(self.target, self.clock),
            "kubelet": lambda: Kubelet(self.target, self.clock, {"n1"}),
        }[name]()
        self.tasks[name] = asyncio.create_task(service.run())

    async def kill(self, name):
        """Kill a process; its Lease is released, so that no test has to wait."""
        task = self.tasks.pop(name)
        task.cancel()
        await asyncio.gather(task, return_exceptions=True)
        if name in {"c1", "c2"}:
            cluster = self.source if name == "c1" else self.target
            await cluster.delete(LEASES, LEASE.name, namespace=LEASE.namespace)

    @contextlib.asynccontextmanager
    async def running(self, *, opted_in=True):
        for cluster in (self.source, self.target):
            labels = {"metadata": {"labels": OPEN_NAMESPACE}}
            if opted_in or cluster is self.source:
                await cluster.patch(NAMESPACES, "default", labels)
        room = {"cpu": "4", "memory": "8Gi", "pods": "110"}
        await self.target.create(NODES, {"metadata": {"name": "n1"}})
        ready = {"conditions": [{"type": "Ready", "status": "True"}]}
        status = {"status": {"capacity": room, "allocatable": room, **ready}}
        await self.target.patch(NODES, "n1", status, subresource="status", type=Patch.STRATEGIC)
        for name in ("scheduler", "kube-scheduler", "kubelet", "c1", "c2"):
            self.start(name)
        try:
            yield self
        finally:
            ended = [task for task in self.tasks.values() if task.done()]
            for task in self.tasks.values():
                task.cancel()
            await asyncio.gather(*self.tasks.values(), return_exceptions=True)
            for task in ended:
                task.result()

    def _scheduler(self):
        connection = self.broker.connect()
        settings = SchedulerSettings(silence_s=0.1, mark_s=0.05, policy=BRISK)
        return Scheduler(
            connection, connection, self.clock, settings, draw_id=lambda: next(self.ids)
        )

    async def submit(self, **annotations):
        metadata = USER_POD["metadata"] | {
            "annotations": {KEYS.elect_annotation: "", **annotations}
        }
        container = {
            "name": "main",
            "image": "busybox",
            "resources": {"requests": {"cpu": "200m"}},
        }
        manifest = USER_POD | {
            "metadata": metadata,
            "spec": {"containers": [container], "restartPolicy": "Never"},
        }
        return await self.source.create(PODS, manifest, namespace="default")

    async def proxy(self):
        return await _named(self.source, "a")

    async def delegate(self):
        return await _named(self.target, DELEGATE)

    async def shows(self, phase):
        async def shown():
            pod = await self.proxy()
            return pod is not None and pod.status.phase == phase and pod

        return await eventually(shown)

    async def both_gone(self):
        async def gone():
            return not await self.proxy() and not await self.delegate()

        await eventually(gone)

    def log(self):
        """Return the tags of all decisions in log order."""
        return [
            event.__struct_config__.tag
            for message in self.broker.streams[Stream.DECISIONS].messages
            for event in codec.decode_decision(message.subject, message.data)[0].events
        ]


async def _named(cluster, name):
    listed = await cluster.list(PODS, namespace="default", fields=f"metadata.name={name}")
    return listed.items[0] if listed.items else None
