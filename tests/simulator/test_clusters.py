"""A simulated cluster garbage collects and evicts pods, and survives an API server outage."""

import asyncio
from random import Random

from mcs.kubernetes.kinds import NODES, PODS
from mcs.names import Keys
from mcs.ports import Patch
from mcs.testing.virtual_time import VirtualClock, run_virtually
from simulator.cluster_plan import ClusterPlan
from simulator.clusters import NAMESPACE, ORPHAN_GC_DELAY_S, SimulatedCluster


def run_scenario(scenario):
    async def main():
        plan = ClusterPlan(name="c1", nodes=(1000, 500))
        cluster = SimulatedCluster(plan, VirtualClock(), Keys(), Random(1))
        await cluster.set_up()
        running = asyncio.create_task(cluster.run())
        await asyncio.sleep(1)
        try:
            await scenario(cluster)
        finally:
            running.cancel()
            await asyncio.wait({running})

    run_virtually(main())


def pod(name, **spec):
    container = {"name": "main", "image": "i", "resources": {"requests": {"cpu": "300m"}}}
    return {"metadata": {"name": name}, "spec": {"containers": [container], **spec}}


async def list_pod_names(cluster):
    return {each.metadata.name for each in (await cluster.api.list(PODS)).items}


def test_pods_of_a_deleted_node_are_garbage_collected():
    async def scenario(cluster):
        await cluster.api.create(PODS, pod("p"), namespace=NAMESPACE)
        await asyncio.sleep(2)
        found = await cluster.api.get(PODS, "p", namespace=NAMESPACE)
        assert found.status.phase == "Running"
        await cluster.remove_node(found.spec.node_name)
        await asyncio.sleep(2)
        assert await list_pod_names(cluster) == {"p"}
        await asyncio.sleep(ORPHAN_GC_DELAY_S + 2)
        assert await list_pod_names(cluster) == set()

    run_scenario(scenario)


def test_pods_are_evicted_when_their_tolerations_expire():
    async def scenario(cluster):
        short = {
            "key": "node.kubernetes.io/not-ready",
            "operator": "Exists",
            "effect": "NoExecute",
            "tolerationSeconds": 10,
        }
        on = {"nodeName": "c1-n1"}
        await cluster.api.create(PODS, pod("a", **on, tolerations=[short]), namespace=NAMESPACE)
        # This pod gets the default toleration of 300 seconds.
        await cluster.api.create(PODS, pod("b", **on), namespace=NAMESPACE)
        condition = {"type": "Ready", "status": "False"}
        patch = {"status": {"conditions": [condition]}}
        await cluster.api.patch(NODES, "c1-n1", patch, subresource="status", type=Patch.STRATEGIC)
        await asyncio.sleep(9)
        assert await list_pod_names(cluster) == {"a", "b"}
        await asyncio.sleep(100)
        assert await list_pod_names(cluster) == {"b"}
        await asyncio.sleep(300)
        assert await list_pod_names(cluster) == set()

    run_scenario(scenario)


def test_cluster_runs_pods_after_an_api_server_outage():
    async def scenario(cluster):
        cluster.api.stop()
        await asyncio.sleep(20)
        cluster.api.start()
        await cluster.api.create(PODS, pod("p"), namespace=NAMESPACE)
        await asyncio.sleep(30)
        found = await cluster.api.get(PODS, "p", namespace=NAMESPACE)
        assert found.status.phase == "Running"

    run_scenario(scenario)
