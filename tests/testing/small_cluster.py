"""A cluster in memory with its scheduler and kubelets, for tests on virtual time."""

import asyncio
from contextlib import asynccontextmanager

from mcs.kubernetes.kinds import PODS
from mcs.testing.api_server.cluster import MemoryCluster
from mcs.testing.kube_scheduler import KubeScheduler
from mcs.testing.kubelet import Kubelet
from mcs.testing.nodes import add_node
from mcs.testing.virtual_time import VirtualClock
from tools.polling import eventually

# The timeout for waiting on a pod, in simulated time.
PATIENCE_S = 1_000.0


class SmallCluster:
    """A cluster with three nodes by default."""

    def __init__(self, *, nodes=3, cpu="940m"):
        self.clock = VirtualClock()
        self.cluster = MemoryCluster("c1", self.clock)
        self.nodes = [f"node-{number}" for number in range(nodes)]
        self.cpu = cpu
        self.kubelet = Kubelet(self.cluster, self.clock, self.nodes)
        self.scheduler = KubeScheduler(self.cluster, self.clock)

    @asynccontextmanager
    async def running(self, *parts):
        for node in self.nodes:
            allocatable = {"cpu": self.cpu, "memory": "4Gi", "pods": "110"}
            await add_node(self.cluster, node, allocatable, clock=self.clock)
        chosen = parts or (self.kubelet, self.scheduler)
        tasks = [asyncio.create_task(part.run()) for part in chosen]
        try:
            yield self
        finally:
            for task in tasks:
                task.cancel()
            results = await asyncio.gather(*tasks, return_exceptions=True)
        assert all(isinstance(result, asyncio.CancelledError) for result in results), results

    async def create(self, name, *, annotations=None, cpu="200m", **spec):
        container = {"name": "main", "image": "i", "resources": {"requests": {"cpu": cpu}}}
        manifest = {
            "metadata": {"name": name, "annotations": annotations or {}},
            "spec": {"restartPolicy": "Never", "containers": [container], **spec},
        }
        return await self.cluster.create(PODS, manifest, namespace="default")

    async def get(self, name):
        return await self.cluster.get(PODS, name, namespace="default")

    async def pods(self):
        return (await self.cluster.list(PODS, namespace="default")).items

    async def reaches(self, name, phase):
        async def there():
            found = await self.get(name)
            return found if found.status.phase == phase else None

        return await eventually(there, timeout_s=PATIENCE_S, interval_s=0.1)
