"""Virtual nodes on real API servers: their fields, the binding of pods, and deletions by others."""

import asyncio

import pytest

from tests.control_planes.conftest import opt_in, remove
from tests.control_planes.pods import condition, path, plain, pod
from tools.cluster.api import ApiError

pytestmark = [pytest.mark.kubernetes, pytest.mark.soak]

NODE = "/api/v1/nodes/mcs-c2"
LEASE = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases/mcs-c2"


def ready(node):
    return condition(node, "Ready").get("status") == "True"


@pytest.fixture(scope="module")
def survivor(federation):
    """A proxy whose virtual node was deleted repeatedly with `--force`. `control` is a
    pod on a node that never existed, which disappears when Kubernetes deletes the pods of missing
    nodes.
    """
    namespace = "test-survivor"
    source = federation.planes["c1"]

    async def begin():
        await opt_in(federation, namespace)
        await source.apply([plain("control", namespace, nodeName="nowhere")])
        # The virtual node lacks this label, which must not matter once the pod is bound to it.
        linux = {"kubernetes.io/os": "linux"}
        await source.apply([pod("p", namespace=namespace, cluster="c2", nodeSelector=linux)])
        proxy = await source.api.wait_pod("p", "Running", namespace=namespace)
        uids = {(await source.api.wait(NODE, ready))["metadata"]["uid"]}
        for _ in range(5):
            await source.kubectl("delete", "node", "mcs-c2", "--wait=false", "--force")
            node = await source.api.wait(NODE, lambda node: node["metadata"]["uid"] not in uids)
            uids.add(node["metadata"]["uid"])
        return proxy

    proxy = asyncio.run(begin())
    yield {"namespace": namespace, "before": proxy, "control": path(namespace, "control")}
    asyncio.run(remove(federation, namespace))


async def test_a_virtual_node_that_is_deleted_by_force_is_created_again(federation, survivor):
    source = federation.planes["c1"]
    node = await source.api.wait(NODE, ready)
    assert "virtual-kubelet.io/provider" in {taint["key"] for taint in node["spec"]["taints"]}
    proxy = await source.api.get(path(survivor["namespace"], "p"))
    assert proxy["status"]["phase"] == "Running"


async def test_every_source_has_one_virtual_node_for_each_target(federation):
    for plane in federation.planes.values():
        for name in ("mcs-c1", "mcs-c2"):
            await plane.api.wait(f"/api/v1/nodes/{name}", ready)
        nodes = await plane.api.items("/api/v1/nodes")
        names = sorted(node["metadata"]["name"] for node in nodes)
        assert names == ["mcs-c1", "mcs-c2", "node-0", "node-1", "node-2"]


async def test_a_virtual_node_has_no_capacity_and_no_labels_of_real_nodes(federation):
    """Not even the labels that all nodes of its target share are copied."""
    source, target = federation.planes["c1"], federation.planes["c2"]
    ours = {"key": "virtual-kubelet.io/provider", "value": "mcs", "effect": "NoSchedule"}

    # Kubernetes taints a new node until it is ready.
    def settled(node):
        return ready(node) and node["spec"]["taints"] == [ours]

    node = await source.api.wait(NODE, settled)
    assert node["status"]["allocatable"] == {"pods": "0"}
    assert node["status"]["nodeInfo"]["kubeletVersion"] == source.version
    labels = node["metadata"]["labels"]
    assert labels["node.kubernetes.io/exclude-from-external-load-balancers"] == "true"
    real = await target.api.get("/api/v1/nodes/node-0")
    assert not labels.keys() & real["metadata"]["labels"].keys()


async def test_a_virtual_nodes_lease_is_renewed_and_deleted_with_it(federation):
    source = federation.planes["c1"]
    node = await source.api.wait(NODE, ready)

    def its_own(lease):
        (owner,) = lease["metadata"]["ownerReferences"]
        return (owner["kind"], owner["uid"]) == ("Node", node["metadata"]["uid"])

    # The Lease of an earlier node of this name stays until Kubernetes deletes it.
    lease = await source.api.wait(LEASE, its_own)
    before = lease["spec"]["renewTime"]
    await source.api.wait(LEASE, lambda lease: lease["spec"]["renewTime"] > before)


async def test_the_agent_restores_its_labels_and_taints_on_a_virtual_node_and_keeps_user_changes(
    federation,
):
    source = federation.planes["c1"]
    await source.kubectl("label", "node", "mcs-c2", "mine=x")
    await source.kubectl("taint", "node", "mcs-c2", "mine=x:PreferNoSchedule")
    try:
        await source.kubectl("taint", "node", "mcs-c2", "virtual-kubelet.io/provider-")
        await source.kubectl(
            "label", "node", "mcs-c2", "type-", "kubernetes.io/role=worker", "--overwrite"
        )

        def whole(node):
            labels, taints = node["metadata"]["labels"], node["spec"]["taints"]
            keys = {taint["key"] for taint in taints}
            ours = (labels.get("type"), labels["kubernetes.io/role"]) == (
                "virtual-kubelet",
                "cluster",
            )
            return ours and "virtual-kubelet.io/provider" in keys

        node = await source.api.wait(NODE, whole)
        assert node["metadata"]["labels"]["mine"] == "x"
        assert "mine" in {taint["key"] for taint in node["spec"]["taints"]}
    finally:
        await source.kubectl("label", "node", "mcs-c2", "mine-")
        await source.kubectl("taint", "node", "mcs-c2", "mine-")


async def test_a_proxy_is_bound_to_a_virtual_node_only_after_its_delegate_is_bound(
    federation, namespace
):
    source, target = federation.planes["c1"], federation.planes["c2"]
    delegate = path(namespace, f"c1-{namespace}-p")
    target.processes["scheduler"].pause()
    try:
        await source.apply([pod("p", namespace=namespace, cluster="c2")])
        await target.api.wait(delegate, lambda _: True)

        async def observed():
            events = await federation.events("--pod", f"{namespace}/p")
            return any(each["event"]["type"] == "delegate.observed" for each in events)

        await federation.wait("the delegate is observed", observed)
        proxy = await source.api.get(path(namespace, "p"))
        assert "nodeName" not in proxy["spec"]
        assert "nodeName" not in (await target.api.get(delegate))["spec"]
    finally:
        target.processes["scheduler"].resume()

    proxy = await source.api.wait_pod("p", "Running", namespace=namespace)
    assert proxy["spec"]["nodeName"] == "mcs-c2"
    assert (await target.api.get(delegate))["spec"]["nodeName"].startswith("node-")
    assert condition(proxy, "PodScheduled")["status"] == "True"


async def test_a_proxy_survives_deletions_of_its_virtual_node(federation, survivor):
    source, target = federation.planes["c1"], federation.planes["c2"]
    namespace, before = survivor["namespace"], survivor["before"]
    await source.api.wait_gone(survivor["control"], timeout_s=120)

    proxy = await source.api.get(path(namespace, "p"))
    assert proxy["metadata"]["uid"] == before["metadata"]["uid"]
    assert proxy["status"]["phase"] == "Running"
    assert condition(proxy, "Ready")["status"] == "True"
    delegate = await target.api.get(path(namespace, f"c1-{namespace}-p"))
    assert delegate["status"]["phase"] == "Running"


async def test_a_ready_virtual_node_cannot_be_deleted_without_force(federation):
    source = federation.planes["c1"]
    await source.api.wait(NODE, ready)

    with pytest.raises(ApiError, match="deleting this virtual node would delete its pods"):
        await source.api.delete(NODE)
