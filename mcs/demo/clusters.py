"""The demo's two in-memory clusters, modelled on an example from the Admiralty project.

Each cluster has three nodes with 940m of CPU. System pods leave 980m free in cluster1 and 1080m in
cluster2. Because this capacity is split across nodes, three steps of 200m fit into cluster1 and
four into cluster2, although the totals suggest four and five.
"""

from __future__ import annotations

import asyncio
from typing import Final

import msgspec

from mcs.kubernetes.kinds import NAMESPACES, PODS, Pod
from mcs.kubernetes.pod_phase import get_phase
from mcs.kubernetes.pods.pod_decoding import decode_pod
from mcs.names import OPEN_NAMESPACE, Keys
from mcs.ports import Clock
from mcs.testing.api_server.cluster import MemoryCluster
from mcs.testing.kube_scheduler import KubeScheduler
from mcs.testing.kubelet import Kubelet
from mcs.testing.nodes import add_node
from mcs.testing.webhook import build_proxy_mutator

NODE_ALLOCATABLE: Final = {"cpu": "940m", "memory": "2700Mi", "pods": "110"}
NAMESPACE: Final = "default"
MCS_NAMESPACE: Final = "mcs-system"

SYSTEM_PODS: Final = {
    "cluster1": (
        {"kube-proxy": 100, "fluentbit": 100, "kube-dns": 260, "event-exporter": 140},
        {"kube-proxy": 100, "fluentbit": 100, "kube-dns": 260, "metrics-server": 160},
        {"kube-proxy": 100, "fluentbit": 100, "ingress": 260, "konnectivity": 160},
    ),
    "cluster2": (
        {"kube-proxy": 100, "fluentbit": 100, "kube-dns": 260, "autoscaler": 40},
        {"kube-proxy": 100, "fluentbit": 100, "kube-dns": 260, "metrics-server": 160},
        {"kube-proxy": 100, "fluentbit": 100, "ingress": 260, "konnectivity": 160},
    ),
}
"""The CPU requests of the system pods in millicores, for each node of each cluster."""


class DemoCluster:
    """An in-memory cluster with an API server, kubelets and a kube-scheduler."""

    def __init__(self, name: str, clock: Clock, keys: Keys) -> None:
        self.name = name
        self.api = MemoryCluster(name, clock)
        self.api.mutators.append(build_proxy_mutator(keys, home=name, user="demo"))
        self.nodes = [f"{name}-n{number}" for number in (1, 2, 3)]
        self._clock = clock

    async def set_up(self) -> None:
        """Create nodes, namespaces and system pods."""
        for name in self.nodes:
            await add_node(self.api, name, NODE_ALLOCATABLE, clock=self._clock)
        await self.api.create(NAMESPACES, {"metadata": {"name": MCS_NAMESPACE}})
        opt_in = {"metadata": {"labels": OPEN_NAMESPACE}}
        await self.api.patch(NAMESPACES, NAMESPACE, opt_in)
        for node, pods in zip(self.nodes, SYSTEM_PODS[self.name], strict=True):
            for pod, milli in pods.items():
                manifest = _build_system_pod(f"{pod}-{node}", node, milli)
                await self.api.create(PODS, manifest, namespace="kube-system")

    def list_active_pods(self) -> list[Pod]:
        """Return the pods that are bound to this cluster's real nodes and have not terminated."""
        pods = [decode_pod(msgspec.json.encode(each)) for each in self.api.objects(PODS)]
        return [
            pod for pod in pods if pod.spec.node_name in self.nodes and not get_phase(pod).ended
        ]

    async def run(self) -> None:
        """Schedule and run pods until cancelled."""
        kubelet = Kubelet(self.api, self._clock, self.nodes)
        scheduler = KubeScheduler(self.api, self._clock)
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(kubelet.run())
            tasks.create_task(scheduler.run())


def _build_system_pod(name: str, node: str, milli: int) -> dict[str, object]:
    resources = {"requests": {"cpu": f"{milli}m"}}
    container = {"name": "main", "image": "system", "resources": resources}
    return {"metadata": {"name": name}, "spec": {"nodeName": node, "containers": [container]}}
