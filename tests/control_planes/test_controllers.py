"""Executor, feedback and virtual nodes on real API servers: rejections, Events, deletions."""

import pytest

from tests.control_planes.pods import path, pod

pytestmark = pytest.mark.kubernetes


async def wait_events(plane, namespace, reason):
    """Return the messages of Events with this reason; waits for the first one."""

    def found(listed):
        return [item for item in listed["items"] if item["reason"] == reason]

    listed = await plane.api.wait(f"/api/v1/namespaces/{namespace}/events", found)
    return [item["message"] for item in found(listed)]


async def test_a_placement_creates_an_event_on_the_proxy(federation, namespace):
    source = federation.planes["c1"]
    await source.apply([pod("p", namespace=namespace, cluster="c2")])
    await source.api.wait_pod("p", "Running", namespace=namespace)

    assert "cluster c2" in (await wait_events(source, namespace, "Placed"))[0]


async def test_deleting_a_delegate_by_hand_deletes_its_proxy(federation, namespace):
    source, target = federation.planes["c1"], federation.planes["c2"]
    await source.apply([pod("p", namespace=namespace, cluster="c2")])
    await source.api.wait_pod("p", "Running", namespace=namespace)
    await target.kubectl("delete", "pod", f"c1-{namespace}-p", "-n", namespace, "--wait=false")

    await source.api.wait_gone(path(namespace, "p"))
    await target.api.wait_gone(path(namespace, f"c1-{namespace}-p"))


async def test_a_deleted_virtual_node_is_created_again_and_ready(federation):
    source = federation.planes["c1"]
    before = await source.api.wait("/api/v1/nodes/mcs-c2", ready)
    await source.kubectl("delete", "node", "mcs-c2", "--wait=false", "--force")

    after = await source.api.wait(
        "/api/v1/nodes/mcs-c2",
        lambda node: ready(node) and node["metadata"]["uid"] != before["metadata"]["uid"],
    )
    lease = await source.api.wait(
        "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases/mcs-c2", lambda _: True
    )
    assert after["spec"]["taints"][0]["key"] == "virtual-kubelet.io/provider"
    assert lease["spec"]["renewTime"]


def ready(node):
    return any(
        (condition["type"], condition["status"]) == ("Ready", "True")
        for condition in node["status"].get("conditions", ())
    )
