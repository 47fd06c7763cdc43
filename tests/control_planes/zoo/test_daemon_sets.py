"""DaemonSets are rolled out and updated as without mcs, also those that tolerate every taint.

Kubernetes makes a pod of such a DaemonSet for each virtual node, too. As long as one of these is
not available, no other pod of the DaemonSet is updated.
"""

import pytest

from tests.control_planes.pods import condition, path, pods_of
from tests.control_planes.zoo.workloads import (
    EVERYTHING,
    on_real_nodes,
    rollout,
    workload,
)

pytestmark = [pytest.mark.kubernetes, pytest.mark.soak]

LINUX = {"kubernetes.io/os": "linux"}
PLACES = {
    "everywhere": {"tolerations": [EVERYTHING]},
    # kube-proxy is deployed like this.
    "on linux": {"tolerations": [EVERYTHING], "nodeSelector": LINUX},
    "on untainted nodes": {},
}
# This resembles a CNI plugin, with the host network and every optional container field.
NETWORK = {
    "tolerations": [EVERYTHING],
    "hostNetwork": True,
    "priorityClassName": "system-node-critical",
    "initContainers": [
        {"name": "install", "image": "v1"},
        {"name": "sidecar", "image": "v1", "restartPolicy": "Always"},
    ],
    "readinessGates": [{"conditionType": "example.com/ready"}],
}
STRATEGIES = {
    "one after the other": {"rollingUpdate": {"maxUnavailable": 1}},
    "with a surge": {"rollingUpdate": {"maxUnavailable": 0, "maxSurge": 1}},
}


@pytest.mark.parametrize("strategy", STRATEGIES.values(), ids=STRATEGIES)
@pytest.mark.parametrize("pod", PLACES.values(), ids=PLACES)
async def test_a_daemon_set_is_rolled_out_and_updated(zoo, pod, strategy):
    assert await updated(zoo, pod, updateStrategy=strategy) == ["v2"] * 3


async def test_the_daemon_set_of_a_network_plugin_can_be_updated(zoo):
    assert await updated(zoo, NETWORK) == ["v2"] * 3


async def test_a_daemon_set_update_respects_min_ready_seconds(zoo):
    assert await updated(zoo, PLACES["everywhere"], minReadySeconds=2) == ["v2"] * 3


async def updated(zoo, pod, **spec):
    """Return the images on real nodes after an update, equal in both clusters."""

    async def behaviour(plane, namespace):
        await plane.apply(workload("DaemonSet", namespace, pod=pod, **spec))
        first = await rollout(plane, namespace, "daemonset")
        await plane.kubectl("set", "image", "daemonset/w", "main=v2", "-n", namespace)
        second = await rollout(plane, namespace, "daemonset")
        return first, second, await on_real_nodes(plane, namespace)

    *said, pods = await zoo.compare(behaviour)
    assert all("successfully rolled out" in line for line in said)
    return [image for _node, image, _phase in pods]


async def test_the_on_delete_strategy_replaces_pods_only_when_they_are_deleted(zoo):
    async def behaviour(plane, namespace):
        strategy = {"type": "OnDelete"}
        await plane.apply(
            workload("DaemonSet", namespace, pod=PLACES["everywhere"], updateStrategy=strategy)
        )
        await wait_available(plane, namespace, "v1")
        await plane.kubectl("set", "image", "daemonset/w", "main=v2", "-n", namespace)
        before = await on_real_nodes(plane, namespace)
        await plane.kubectl("delete", "pods", "-l", "app=test", "-n", namespace, "--timeout=40s")
        await wait_available(plane, namespace, "v2")
        return before, await on_real_nodes(plane, namespace)

    before, after = await zoo.compare(behaviour)
    assert {image for _node, image, _phase in before} == {"v1"}
    assert {image for _node, image, _phase in after} == {"v2"}


async def wait_available(plane, namespace, image):
    def complete(item):
        status = item["status"]
        wanted = status.get("desiredNumberScheduled")
        return wanted and status.get("numberAvailable") == wanted

    await plane.api.wait(path(namespace, "w", "daemonsets"), complete)
    assert {
        item["spec"]["containers"][0]["image"]
        for item in await pods_of(plane, namespace)
        if "deletionTimestamp" not in item["metadata"]
    } == {image}


async def test_a_daemon_set_that_is_deleted_leaves_no_pod(zoo):
    async def behaviour(plane, namespace):
        await plane.apply(workload("DaemonSet", namespace, pod=PLACES["everywhere"]))
        await rollout(plane, namespace, "daemonset")
        await plane.kubectl(
            *("delete", "daemonset/w", "-n", namespace, "--cascade=foreground", "--timeout=40s")
        )
        return await pods_of(plane, namespace)

    assert await zoo.compare(behaviour) == []


async def test_a_daemon_set_pod_on_a_virtual_node_has_a_status_message_that_nothing_is_running(zoo):
    plane = zoo.joined
    await plane.apply(workload("DaemonSet", "default", name="honest", pod=NETWORK))
    try:
        assert "successfully rolled out" in await rollout(plane, "default", "daemonset", "honest")
        found = [
            item
            for item in await pods_of(plane, "default")
            if item["spec"].get("nodeName") == "mcs-c2"
        ]
        (pod,) = found
        assert pod["status"]["phase"] == "Running"
        assert "nothing runs" in pod["status"]["message"]
        assert "podIP" not in pod["status"]
        assert condition(pod, "Ready")["status"] == "True"
    finally:
        await plane.kubectl("delete", "daemonset/honest", "--timeout=40s")
