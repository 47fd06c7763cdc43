"""The labels of a namespace, and the deletion of many of its pods at once."""

import json

import pytest

from tests.control_planes.pairs import OURS, Pair, deleting
from tests.control_planes.pods import path, pod, template
from tools.federation import keep_stopped

pytestmark = [pytest.mark.kubernetes, pytest.mark.soak]

# When it deletes a namespace, Kubernetes checks again after half of its pods' longest grace period.
QUICK = {"terminationGracePeriodSeconds": 2}


async def test_a_controller_replaces_a_proxy_whose_delegate_was_deleted(federation, namespace):
    source, target = federation.planes["c1"], federation.planes["c2"]
    await source.apply([replicas(namespace, 2)])
    before = await running(federation, namespace, 2)
    name, *_ = before
    await target.kubectl("delete", "pod", f"c1-{namespace}-{name}", "-n", namespace)

    async def replaced():
        found = await running_now(source, namespace)
        return len(found) == 2 and name not in found

    await federation.wait("another proxy runs", replaced)
    delegates = await target.api.items(path(namespace))
    assert len(delegates) == 2


@pytest.mark.parametrize("value", ["services", "enabled"])
async def test_a_source_without_a_relay_keeps_pods_out_of_a_target_that_its_labels_omit(
    federation, namespace, value
):
    source, label = federation.planes["c1"], "to.multicluster-scheduler/"
    await source.kubectl("label", "namespace", namespace, f"{label}c1={value}")
    await source.apply(pod("pinned", namespace=namespace, cluster="c2"))

    await source.api.wait(
        path(namespace, "pinned"), lambda each: f"{label}c2" in str(each["status"])
    )
    assert await federation.planes["c2"].api.items(path(namespace)) == []

    await source.kubectl("label", "namespace", namespace, f"{label}c2={value}")
    await source.api.wait(
        path(namespace, "pinned"), lambda each: each["status"]["phase"] == "Running"
    )


async def test_deleting_a_source_namespace_deletes_its_delegates(federation, namespace):
    source, target = federation.planes["c1"], federation.planes["c2"]
    await source.apply([replicas(namespace, 3)])
    ended, waiting = Pair(federation, namespace, "ended"), Pair(federation, namespace, "waiting")
    await ended.start(phase="Succeeded", run_for="100ms", **QUICK)
    await waiting.start(phase="Pending", cpu="100", **QUICK)
    await running(federation, namespace, 3)

    await source.kubectl("delete", "namespace", namespace, "--wait=false")

    await source.api.wait_gone(f"/api/v1/namespaces/{namespace}", timeout_s=60)
    assert await target.api.items(path(namespace)) == []
    there = await target.api.get(f"/api/v1/namespaces/{namespace}")
    assert there["status"]["phase"] == "Active"


async def test_after_a_target_namespace_is_deleted_new_pods_that_need_it_stay_pending(
    federation, namespace
):
    source, target = federation.planes["c1"], federation.planes["c2"]
    await source.apply([replicas(namespace, 2)])
    ended = await Pair(federation, namespace, "ended").start(
        phase="Succeeded", run_for="100ms", **QUICK
    )
    before = await running(federation, namespace, 2)

    await target.kubectl("delete", "namespace", namespace, "--wait=false")
    await target.api.wait_gone(f"/api/v1/namespaces/{namespace}", timeout_s=60)

    def is_rejected(item):
        found = item["status"].get("conditions", ())
        return any("c2: namespace not enabled" in each.get("message", "") for each in found)

    async def all_wait():
        found = await source.api.items(f"{path(namespace)}?labelSelector=app%3Dtest")
        fresh = not set(before) & {item["metadata"]["name"] for item in found}
        return len(found) == 2 and fresh and all(map(is_rejected, found))

    await federation.wait("replacements wait for the namespace", all_wait)
    proxy = await source.api.get(ended.proxy)
    assert proxy["status"]["phase"] == "Succeeded"


async def test_mcs_release_lets_a_namespace_deletion_finish_while_the_target_agent_is_down(
    federation, namespace
):
    source, target = federation.planes["c1"], federation.planes["c2"]
    running = await Pair(federation, namespace, "running").start(**QUICK)
    ended = await Pair(federation, namespace, "ended").start(
        phase="Succeeded", run_for="100ms", **QUICK
    )
    await federation.wait(
        "nothing of other tests is left", lambda: nobody_else(federation, namespace)
    )
    federation.agents["c2"].stop()
    async with keep_stopped(federation.agents["c2"]):
        await source.kubectl("delete", "namespace", namespace, "--wait=false")
        pods = [f"c1/{namespace}/{name}" for name in ("ended", "running")]

        async def named():
            found = json.loads(await federation.mcs("status", "--json"))["stuck"]
            return len(found) == len(pods) and found

        stuck = await federation.wait("the status names what waits", named)
        stuck.sort(key=lambda each: each["what"])
        assert [each["what"] for each in stuck] == [f"deletion of {pod}" for pod in pods]
        for name, each in zip(pods, stuck, strict=True):
            assert each["waits_for"] == "c2 (agent stopped) to delete its delegate"
            assert each["commands"] == ["mcs check", f"mcs release {name}", "mcs cluster remove c2"]
        for place in (running, ended):
            assert deleting(await source.api.get(place.proxy))

        for name in pods:
            await federation.mcs("release", name)
        await source.api.wait_gone(f"/api/v1/namespaces/{namespace}", timeout_s=60)
        assert len(await target.api.items(path(namespace))) == 2

    for place in (running, ended):
        await target.api.wait_gone(place.delegate)


def replicas(namespace, count):
    return {
        "apiVersion": "apps/v1",
        "kind": "ReplicaSet",
        "metadata": {"name": "r", "namespace": namespace},
        "spec": {
            "replicas": count,
            "selector": {"matchLabels": {"app": "test"}},
            "template": template(cluster="c2", **QUICK),
        },
    }


async def nobody_else(federation, namespace):
    """Return whether all proxies with the mcs finalizer are in this namespace.

    Proxies of an earlier test may still be terminating, and would also wait for a stopped agent.
    """
    found = [item for p in federation.planes.values() for item in await p.api.items("/api/v1/pods")]
    held = [item["metadata"] for item in found if OURS in item["metadata"].get("finalizers", ())]
    return all(each["namespace"] == namespace for each in held)


async def running(federation, namespace, count):
    """Return the names of the workload's proxies, once this many run."""

    async def enough():
        found = await running_now(federation.planes["c1"], namespace)
        return len(found) == count and found

    return await federation.wait(f"{count} run", enough)


async def running_now(source, namespace):
    found = await source.api.items(f"{path(namespace)}?labelSelector=app%3Dtest")
    return [
        item["metadata"]["name"]
        for item in found
        if item["status"]["phase"] == "Running" and not deleting(item)
    ]
