"""Operators cordon and drain virtual nodes like any other node."""

import contextlib

import pytest

from tests.control_planes.pods import DOMAIN, condition, path, pod, pods_of, template
from tools.cluster.controlplane import KubectlFailed

pytestmark = [pytest.mark.kubernetes, pytest.mark.soak]

# Every delegate has this label.
ATTEMPT = f"{DOMAIN}/attempt"


async def test_cordoning_a_virtual_node_in_one_source_does_not_block_pods_from_other_sources(
    federation, namespace
):
    source, other = federation.planes["c1"], federation.planes["c2"]
    await source.apply([pod("before", namespace=namespace, cluster="c2")])
    await source.api.wait_pod("before", "Running", namespace=namespace)
    async with cordoned(federation, "c1", "mcs-c2"):
        await source.apply([pod("p", namespace=namespace, cluster="c2")])
        await other.apply([pod("theirs", namespace=namespace, cluster="c2")])

        waiting = await source.api.wait(
            path(namespace, "p"),
            lambda item: (
                "virtual node cordoned" in condition(item, "PodScheduled").get("message", "")
            ),
        )
        assert "nodeName" not in waiting["spec"]
        await other.api.wait_pod("theirs", "Running", namespace=namespace)
        before = await source.api.get(path(namespace, "before"))
        assert before["status"]["phase"] == "Running"

    await source.api.wait_pod("p", "Running", namespace=namespace)


async def test_a_drain_respects_disruption_budgets_and_pods_are_replaced_elsewhere(
    federation, namespace
):
    source, target = federation.planes["c1"], federation.planes["c2"]
    async with cordoned(federation, "c1", "mcs-c1"):
        await source.apply([budget(namespace, 2), deployment(namespace, 2)])
        before = await running(federation, source, namespace, 2, "mcs-c2")
    pdb = f"/apis/policy/v1/namespaces/{namespace}/poddisruptionbudgets/b"
    await source.api.wait(pdb, lambda item: item.get("status", {}).get("currentHealthy") == 2)
    drain = ("drain", "mcs-c2", "--ignore-daemonsets", "--pod-selector=app=test")
    try:
        with pytest.raises(KubectlFailed, match="violate the pod's disruption budget"):
            await source.kubectl(*drain, "--timeout=3s")
        assert uids(await running(federation, source, namespace, 2, "mcs-c2")) == uids(before)

        await source.api.merge(pdb, {"spec": {"minAvailable": 1}})
        drained = await source.kubectl(*drain, "--timeout=90s")

        assert drained.count("evicted") == 2
        # The replacements run in the source cluster.
        await running(federation, source, namespace, 2, "node-")
        for item in before:
            name = f"c1-{namespace}-{item['metadata']['name']}"
            await target.api.wait_gone(path(namespace, name))
    finally:
        await source.kubectl("uncordon", "mcs-c2")
        await wait_observed(federation, "c1", "mcs-c2", cordoned=False)


async def test_draining_a_node_in_a_target_respects_the_disruption_budgets_in_the_source(
    federation, namespace
):
    source, target = federation.planes["c1"], federation.planes["c2"]
    await source.apply([budget(namespace, 2), deployment(namespace, 2, cluster="c2")])
    await running(federation, source, namespace, 2, "mcs-c2")
    pdb = f"/apis/policy/v1/namespaces/{namespace}/poddisruptionbudgets/b"
    await source.api.wait(pdb, lambda item: item.get("status", {}).get("currentHealthy") == 2)
    nodes = {item["spec"]["nodeName"] for item in await target.api.items(path(namespace))}
    drain = ("drain", *nodes, "--ignore-daemonsets", "--force", f"--pod-selector={ATTEMPT}")
    try:
        with pytest.raises(KubectlFailed, match="violate the pod's disruption budget"):
            await target.kubectl(*drain, "--timeout=3s")
        left = await pods_of(source, namespace)
        assert not any("deletionTimestamp" in item["metadata"] for item in left)

        await source.api.merge(pdb, {"spec": {"minAvailable": 1}})
        await target.kubectl(*drain, "--timeout=90s")

        await running(federation, source, namespace, 2, "mcs-c2")
        after = {item["spec"]["nodeName"] for item in await target.api.items(path(namespace))}
        assert not after & nodes
    finally:
        await target.kubectl("uncordon", *nodes)


@contextlib.asynccontextmanager
async def cordoned(federation, cluster, node):
    """Cordon a virtual node inside the block, once the log has it."""
    await federation.planes[cluster].kubectl("cordon", node)
    await wait_observed(federation, cluster, node, cordoned=True)
    try:
        yield
    finally:
        await federation.planes[cluster].kubectl("uncordon", node)
        await wait_observed(federation, cluster, node, cordoned=False)


async def wait_observed(federation, cluster, node, **state):
    """Wait until the cluster's newest observation of its virtual node has this `state`."""

    async def observed():
        events = [each["event"] for each in await federation.events("--cluster", cluster)]
        words = [
            event
            for event in events
            if event["type"] == "virtualnode.observed" and f"mcs-{event['target']}" == node
        ]
        return bool(words) and all(words[-1].get(k, False) == v for k, v in state.items())

    await federation.wait(f"{cluster} observes {node}: {state}", observed)


async def running(federation, plane, namespace, count, node):
    """Wait until the workload has exactly `count` pods, all Running on nodes with this prefix."""

    async def all_there():
        found = await pods_of(plane, namespace)
        there = [
            item
            for item in found
            if item["spec"].get("nodeName", "").startswith(node)
            and item["status"]["phase"] == "Running"
            and "deletionTimestamp" not in item["metadata"]
        ]
        return len(there) == len(found) == count and found

    return await federation.wait(f"{count} pods running on {node}", all_there)


def uids(pods):
    return {item["metadata"]["uid"] for item in pods}


def deployment(namespace, replicas, **fields):
    return {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"name": "d", "namespace": namespace},
        "spec": {
            "replicas": replicas,
            "selector": {"matchLabels": {"app": "test"}},
            "template": template(**fields),
        },
    }


def budget(namespace, least):
    return {
        "apiVersion": "policy/v1",
        "kind": "PodDisruptionBudget",
        "metadata": {"name": "b", "namespace": namespace},
        "spec": {"minAvailable": least, "selector": {"matchLabels": {"app": "test"}}},
    }
