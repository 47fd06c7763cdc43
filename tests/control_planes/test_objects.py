"""A real API server accepts the objects and patches that mcs writes, and returns them unchanged."""

import asyncio
import contextlib
import json

import pytest

from mcs.adapters.kubernetes.cluster import connect
from mcs.events.observations import Phase
from mcs.kubernetes.kinds import LEASES, NODES, PODS
from mcs.kubernetes.nodes.virtual_nodes import (
    LEASE_NAMESPACE,
    build_lease_manifest,
    build_lease_patch,
    build_node_manifest,
    build_node_patch,
    build_node_status_patch,
)
from mcs.kubernetes.observations import observe_delegate, observe_pod, observe_proxy
from mcs.kubernetes.pods.delegate import build_delegate_manifest
from mcs.kubernetes.status import scheduled_condition
from mcs.lifecycle import proxy_status
from mcs.names import Keys, PodKey
from mcs.ports import Patch
from tests.kubernetes.proxies import admitted as as_proxy
from tools.cluster.controlplane import ControlPlane

pytestmark = pytest.mark.kubernetes

KEYS = Keys()
AT = "2026-01-01T00:00:00Z"
PATH = "/api/v1/namespaces/default/pods"


@pytest.fixture(scope="module")
def plane():
    made = ControlPlane("objects")
    try:
        asyncio.run(made.start())
        asyncio.run(made.add_nodes(2))
        yield made
    finally:
        made.close()


@contextlib.asynccontextmanager
async def connected(plane):
    cluster = await connect(str(plane.kubeconfig))
    try:
        yield cluster
    finally:
        await cluster.close()


def pod(name, **spec):
    spec.setdefault("containers", [{"name": "main", "image": "none"}])
    return {"metadata": {"name": name, "labels": {"app.io/x": "y"}}, "spec": spec}


async def admitted(plane, body):
    """Return the pod as admitted: with defaults, token volume, tolerations and priority."""
    nameless = {**body, "metadata": {"generateName": "a-", "labels": body["metadata"]["labels"]}}
    return json.dumps(await plane.api.create(f"{PATH}?dryRun=All", nameless))


async def delegate_of(plane, name, **spec):
    manifest = build_delegate_manifest(
        await admitted(plane, pod(name, **spec)),
        keys=KEYS,
        source="c1",
        target="c2",
        pod=PodKey(namespace="default", name=name),
        uid=f"u-{name}",
        attempt=1,
        name=f"c1-default-{name}",
    )
    return await plane.api.create(PATH, manifest)


async def test_a_delegate_gets_a_service_account_token_from_the_target_cluster(plane):
    made = await delegate_of(
        plane,
        "whole",
        containers=[{"name": "main", "image": "none"}, {"name": "more", "image": "none"}],
        initContainers=[
            {"name": "i", "image": "none"},
            {"name": "s", "image": "none", "restartPolicy": "Always"},
        ],
        priorityClassName="system-cluster-critical",
        tolerations=[{"key": "gpu", "operator": "Exists"}],
        schedulingGates=[{"name": "kueue"}],
    )

    assert "schedulingGates" not in made["spec"]
    tokens = [
        volume["name"]
        for volume in made["spec"]["volumes"]
        if volume["name"].startswith("kube-api-access-")
    ]
    assert len(tokens) == 1
    for container in made["spec"]["containers"] + made["spec"]["initContainers"]:
        assert [mount["name"] for mount in container["volumeMounts"]] == tokens
    assert made["spec"]["priority"] == 2_000_000_000
    assert made["metadata"]["labels"]["app.io/x"] == "y"


async def bound_proxy(plane, cluster, name, **spec):
    """Return a proxy as the webhook creates it, bound to a virtual node."""
    body = pod(name, **spec)
    body["metadata"]["annotations"] = {KEYS.elect_annotation: ""}
    await plane.api.create(PATH, as_proxy(body))
    return await cluster.get(PODS, name, namespace="default")


async def bind(plane, name):
    target = {"apiVersion": "v1", "kind": "Node", "name": "mcs-elsewhere"}
    body = {"apiVersion": "v1", "kind": "Binding", "metadata": {"name": name}, "target": target}
    await plane.api.create(f"{PATH}/{name}/binding", body)


async def write(cluster, name, patch):
    return await cluster.patch(
        PODS, name, patch, namespace="default", subresource="status", type=Patch.STRATEGIC
    )


async def observed(cluster, name):
    pod = await cluster.get(PODS, f"c1-default-{name}", namespace="default")
    return observe_delegate(pod, "u-0.1", KEYS)


@pytest.mark.parametrize("reachable", [False, True])
async def test_one_patch_brings_the_status_of_a_proxy_up_to_date_in_every_phase(plane, reachable):
    name = f"fed-{reachable}".lower()
    spec = {"restartPolicy": "Never", "initContainers": [{"name": "i", "image": "none"}]}
    async with connected(plane) as cluster:
        proxy = await bound_proxy(plane, cluster, name, **spec)
        waits = scheduled_condition.build_waiting_condition_patch(
            proxy, reason="R", message="m", at=AT
        )
        proxy = await write(cluster, name, waits)
        assert (
            scheduled_condition.build_waiting_condition_patch(
                proxy, reason="R", message="m", at="later"
            )
            is None
        )

        await delegate_of(plane, name, **spec)
        await plane.api.wait_pod(f"c1-default-{name}", "Running")
        await bind(plane, name)
        proxy = await cluster.get(PODS, name, namespace="default")
        running = await observed(cluster, name)
        patch = proxy_status.build_proxy_status_patch(
            proxy, running, KEYS, at=AT, reachable=reachable
        )
        proxy = await write(cluster, name, patch)

        assert proxy.status.phase == "Running"
        assert (proxy.status.pod_ip is not None) is reachable
        again = proxy_status.build_proxy_status_patch(
            proxy, running, KEYS, at="later", reachable=reachable
        )
        assert again is None, again
        conditions = {item.type: item for item in proxy.status.conditions}
        assert conditions["Ready"].status == conditions["PodScheduled"].status == "True"
        assert observe_proxy(proxy, KEYS).requests == {}

        ended = {
            "phase": "Failed",
            "containerStatuses": [
                {
                    "name": "main",
                    "image": "none",
                    "imageID": "",
                    "ready": False,
                    "restartCount": 0,
                    "state": {"terminated": {"exitCode": 3, "message": "<out> & gone"}},
                }
            ],
        }
        await plane.api.merge(f"{PATH}/c1-default-{name}/status", {"status": ended})
        last = await observed(cluster, name)
        assert last.phase is Phase.FAILED
        patch = proxy_status.build_release_patch(proxy, KEYS, at=AT, delegate=last)
        proxy = await write(cluster, name, patch)

        assert proxy.status.phase == "Failed"
        assert b'"exitCode":3' in bytes(proxy.status.container_statuses)
        assert not proxy.metadata.finalizers
        assert proxy_status.build_release_patch(proxy, KEYS, at="later", delegate=last) is None
        assert proxy_status.build_proxy_status_patch(proxy, last, KEYS, at="later") is None


async def test_a_status_patch_is_rejected_if_the_pod_has_a_different_uid(plane):
    async with connected(plane) as cluster:
        proxy = await bound_proxy(plane, cluster, "replaced")
        patch = proxy_status.build_terminal_phase_patch(
            proxy, Phase.FAILED, reason="R", message="m", at=AT
        )
        other = {**patch, "metadata": {"uid": "another"}}

        with pytest.raises(Exception, match="uid"):
            await write(cluster, "replaced", other)


async def test_one_patch_brings_a_virtual_node_up_to_date_and_its_lease_can_be_renewed(plane):
    async with connected(plane) as cluster:
        await cluster.create(NODES, build_node_manifest("c2", KEYS))

        async def look():
            return await cluster.get(NODES, "mcs-c2")

        for lost in (False, True):
            assert build_node_patch(await look(), "c2", KEYS) is None
            patch = build_node_status_patch(await look(), "v1.36.3", lost=lost, at=AT)
            await cluster.patch(NODES, "mcs-c2", patch, subresource="status", type=Patch.STRATEGIC)
            node = await look()
            assert build_node_status_patch(node, "v1.36.3", lost=lost, at="later") is None
            assert (node.status.capacity, node.status.allocatable) == ({"pods": "1"}, {"pods": "0"})

        lease = build_lease_manifest(node, holder="agent-1", at="2026-01-01T00:00:00.000000Z")
        await cluster.create(LEASES, lease, namespace=LEASE_NAMESPACE)
        renewal = build_lease_patch(holder="agent-2", at="2026-01-01T00:00:10.000000Z")
        renewed = await cluster.patch(LEASES, "mcs-c2", renewal, namespace=LEASE_NAMESPACE)
        assert renewed.spec.holder_identity == "agent-2"
        assert renewed.spec.lease_duration_seconds == 40


async def test_mcs_computes_the_same_pod_requests_as_kubectl_describe_node_shows(plane):
    containers = [
        {"name": "a", "image": "none", "resources": {"requests": {"cpu": "100m"}}},
        {"name": "b", "image": "none", "resources": {"limits": {"memory": "1Gi"}}},
    ]
    sidecar = {
        "name": "s",
        "image": "none",
        "restartPolicy": "Always",
        "resources": {"requests": {"cpu": "1"}},
    }
    first = {"name": "i", "image": "none", "resources": {"requests": {"cpu": "2"}}}
    body = pod("used", containers=containers, initContainers=[sidecar, first])
    await plane.api.create(PATH, body)
    bound = await plane.api.wait_pod("used", "Running")

    async with connected(plane) as cluster:
        observed_pod = observe_pod(await cluster.get(PODS, "used", namespace="default"))

    assert observed_pod.requests == {"cpu": 3000, "memory": 2**30}
    shown = await plane.kubectl("describe", "node", bound["spec"]["nodeName"])
    [line] = [line for line in shown.splitlines() if line.split()[:2] == ["default", "used"]]
    assert line.split()[2] == "3"
    assert "1Gi" in line
