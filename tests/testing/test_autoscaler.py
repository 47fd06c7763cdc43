"""The autoscaler of the simulator and the scenarios."""

from mcs.adapters.process.clock import SystemClock
from mcs.kubernetes.kinds import PODS
from mcs.testing.api_server.cluster import MemoryCluster
from mcs.testing.autoscaler import Autoscaler, SimulatedNodePool

UNSCHEDULABLE = {"type": "PodScheduled", "status": "False", "reason": "Unschedulable"}


async def test_no_node_is_provisioned_for_a_pod_that_preempts_others():
    cluster = MemoryCluster("c1", SystemClock())
    for name, nominated in (("waits", None), ("preempts", "n1")):
        asks = {"requests": {"cpu": "1"}}
        spec = {"containers": [{"name": "main", "image": "busybox", "resources": asks}]}
        await cluster.create(PODS, {"metadata": {"name": name}, "spec": spec}, namespace="default")
        status = {"conditions": [UNSCHEDULABLE], "nominatedNodeName": nominated}
        patch = {"status": status}
        await cluster.patch(PODS, name, patch, namespace="default", subresource="status")
    machines = SimulatedNodePool(
        pool="pool", allocatable={"cpu": "1", "memory": "1Gi", "pods": "9"}, limit=9
    )
    await Autoscaler(cluster, SystemClock(), machines, None)._scan()
    assert machines.bought == {"pool-1": "waits"}
