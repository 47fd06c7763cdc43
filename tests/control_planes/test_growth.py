"""A target with a declared node pool scales up for a pod that fits nowhere.

The test adds the node, as an autoscaler does when it sees an unschedulable pod.
`tests/controllers/test_karpenter.py` covers a real autoscaler.
"""

import pytest

from tests.control_planes.pod_messages import find_condition
from tests.control_planes.pods import condition, path, pod
from tools.federation import Federation, keep_stopped

pytestmark = pytest.mark.kubernetes

GPU = "example.com/pool-gpu"
ONE_GPU = {"resources": {"limits": {GPU: "1"}}}


async def test_a_pod_that_fits_nowhere_waits_in_the_target_that_can_add_a_node():
    async with Federation("c1", "c2") as federation:
        source, target = federation.planes["c1"], federation.planes["c2"]
        async with keep_stopped(federation.agents["c2"]) as agent:
            agent.command += ["--pool", f"gpus=1x{GPU},4cpu,16Gi,max=1"]

        await source.apply([pod("train", namespace="default", container=ONE_GPU)])

        await source.api.wait(
            path("default", "train"), lambda found: find_condition(found, "new node")
        )
        await target.api.wait(
            path("default"),
            lambda found: any(
                condition(each, "PodScheduled").get("reason") == "Unschedulable"
                for each in found["items"]
            ),
        )
        await target.add_nodes(1, prefix="gpus", extended={GPU: "1"})

        running = await source.api.wait_pod("train", "Running")
        assert running["spec"]["nodeName"] == "mcs-c2"
