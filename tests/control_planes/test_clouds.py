"""Cloud controllers do not delete virtual nodes while their agent is down.

A cloud controller deletes nodes that have no machine, and Kubernetes then deletes their pods.
"""

import asyncio

import pytest

from mcs.adapters.kubernetes.cluster import connect
from tests.cloud_controllers import aws, azure, gce, initialize, monitor, vsphere
from tests.control_planes.pods import condition, path, plain, pod
from tools.cluster.commands import Options
from tools.federation import Federation

pytestmark = [pytest.mark.kubernetes, pytest.mark.soak]

NODE = "/api/v1/nodes/mcs-c2"
DELEGATES = "multicluster.admiralty.io/source=c1"


@pytest.fixture(scope="module")
def federation():
    federation = Federation("c1", "c2", options=Options(node_monitor_grace_period_s=18))

    async def start():
        await federation.start()
        for plane in federation.planes.values():
            await plane.add_nodes(1)

    try:
        asyncio.run(start())
        yield federation
    finally:
        federation.close()


async def test_cloud_controllers_do_not_cause_remote_pods_to_be_deleted_while_the_agent_is_down_i7(
    federation,
):
    source, target = (federation.planes[name] for name in ("c1", "c2"))
    await source.apply([pod("p", namespace="default", cluster="c2")])
    before = await source.api.wait_pod("p", "Running")
    federation.agents["c1"].kill()
    await source.api.wait(NODE, lambda node: condition(node, "Ready").get("status") == "Unknown")

    cloud = await connect(str(source.kubeconfig))
    refused = [await monitor(cloud, exists) for exists in (gce, aws, azure, vsphere)]
    await cloud.close()
    # Only the last cloud, vSphere, tries to delete nodes with a providerID that is not its own.
    assert [len(each) for each in refused] == [0, 0, 0, 2]
    # The deletion of a pod on a missing node shows that the pod garbage collector has run.
    await source.apply([plain("control", "default", nodeName="nowhere")])
    await source.api.wait_gone(path("default", "control"), 120)
    await federation.agents["c1"].start()
    await source.api.wait(NODE, lambda node: condition(node, "Ready").get("status") == "True")

    after = await source.api.get(path("default", "p"))
    assert after["metadata"]["uid"] == before["metadata"]["uid"]
    assert "deletionTimestamp" not in after["metadata"]
    (delegate,) = await target.api.items(f"{path('default')}?labelSelector={DELEGATES}")
    assert delegate["status"]["phase"] == "Running"
    assert "deletionTimestamp" not in delegate["metadata"]


async def test_a_virtual_node_has_no_region_label_even_after_a_cloud_controller_initializes_it(
    federation,
):
    source = federation.planes["c1"]
    # Older versions of mcs set this label.
    old = "failure-domain.beta.kubernetes.io/region=c2"
    await source.kubectl("label", "node", "mcs-c2", old, "topology.kubernetes.io/region=c2")

    def mended(node):
        return not [key for key in node["metadata"]["labels"] if key.endswith("/region")]

    await source.api.wait(NODE, mended)
    cloud = await connect(str(source.kubeconfig))
    await initialize(cloud)
    await cloud.close()
    assert mended(await source.api.get(NODE))
