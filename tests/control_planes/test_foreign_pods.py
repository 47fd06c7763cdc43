"""Virtual nodes do not run pods that mcs did not place."""

import pytest

from tests.control_planes.pods import DOMAIN, condition, path, plain, pod

pytestmark = [pytest.mark.kubernetes, pytest.mark.soak]

# This toleration matches every taint.
EVERYTHING = {"operator": "Exists"}


async def test_an_ordinary_pod_that_is_bound_to_a_virtual_node_is_marked_as_failed(
    federation, namespace
):
    """The pod fails as if a kubelet had refused to run it."""
    source = federation.planes["c1"]
    foreign = plain("foreign", namespace, nodeName="mcs-c2")
    foreign["spec"]["terminationGracePeriodSeconds"] = 3600
    await source.apply([foreign])

    rejected = await source.api.wait_pod("foreign", "Failed", namespace=namespace)

    assert "stands for another cluster" in rejected["status"]["message"]
    await source.kubectl("delete", "pod", "foreign", "-n", namespace, "--timeout=30s")


async def test_pods_that_tolerate_all_taints_are_not_scheduled_to_a_virtual_node(
    federation, namespace
):
    """Applies to delegates and foreign pods; kube-scheduler prefers the emptiest node."""
    source, target = federation.planes["c1"], federation.planes["c2"]
    load = [plain(f"load-{n}", namespace, cpu="1500m") for n in range(3)]
    await target.apply(load)
    for item in load:
        await target.api.wait_pod(item["metadata"]["name"], "Running", namespace=namespace)

    for n in range(3):
        spec = {"namespace": namespace, "tolerations": [EVERYTHING]}
        await source.apply([pod(f"p-{n}", cluster="c2", **spec)])
        await target.apply([plain(f"theirs-{n}", **spec)])

    for n in range(3):
        await source.api.wait_pod(f"p-{n}", "Running", namespace=namespace)
        for name in (f"theirs-{n}", f"c1-{namespace}-p-{n}"):
            made = await target.api.wait_pod(name, "Running", namespace=namespace)
            assert made["spec"]["nodeName"].startswith("node-")


async def test_an_ordinary_pod_with_a_high_priority_does_not_preempt_proxies(federation, namespace):
    """Otherwise kube-scheduler would preempt proxies for a pod of higher priority."""
    source = federation.planes["c1"]
    names = [f"p-{n}" for n in range(3)]
    await source.apply(
        [pod(name, namespace=namespace, cluster="c2", cpu="3900m") for name in names]
    )
    before = [await source.api.wait_pod(name, "Running", namespace=namespace) for name in names]

    critical = {"priorityClassName": "system-node-critical", "tolerations": [EVERYTHING]}
    here = {"nodeSelector": {f"{DOMAIN}/target": "c2"}}
    await source.apply([plain("important", namespace, cpu="500m", **critical, **here)])
    judged = await source.api.wait(
        path(namespace, "important"),
        lambda item: "preemption:" in condition(item, "PodScheduled").get("message", ""),
    )

    assert "Too many pods" in condition(judged, "PodScheduled")["message"]
    assert "nominatedNodeName" not in judged["status"]
    for name, proxy in zip(names, before, strict=True):
        after = await source.api.get(path(namespace, name))
        assert after["metadata"]["uid"] == proxy["metadata"]["uid"]
        assert "deletionTimestamp" not in after["metadata"]
