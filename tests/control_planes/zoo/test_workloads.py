"""Deployments, StatefulSets and Jobs, their budgets and autoscalers, run as without mcs."""

import pytest

from tests.control_planes.pods import condition, path
from tests.control_planes.zoo.workloads import (
    APP,
    EVERYTHING,
    on_real_nodes,
    rollout,
    spread,
    unbound,
    workload,
)

pytestmark = [pytest.mark.kubernetes, pytest.mark.soak]

ANTI_AFFINITY = {
    "podAntiAffinity": {
        "requiredDuringSchedulingIgnoredDuringExecution": [
            {"labelSelector": APP, "topologyKey": "kubernetes.io/hostname"}
        ]
    }
}
DEPLOYMENTS = {
    "spread by host": spread("kubernetes.io/hostname"),
    "spread by host, tolerating everything": {
        **spread("kubernetes.io/hostname"),
        "tolerations": [EVERYTHING],
    },
    "spread by zone": spread("topology.kubernetes.io/zone"),
    "spread by region": spread("topology.kubernetes.io/region"),
    "spread by operating system": spread("kubernetes.io/os"),
    "spread by architecture": spread("kubernetes.io/arch"),
    "spread by machine type": spread("node.kubernetes.io/instance-type"),
    "spread by a label of one's own": spread("rack"),
    "spread over three domains at least": spread("topology.kubernetes.io/zone", minDomains=3),
    "one for each host": {"affinity": ANTI_AFFINITY},
    "for a zone": {"nodeSelector": {"topology.kubernetes.io/zone": "b"}},
    "for an operating system": {"nodeSelector": {"kubernetes.io/os": "linux"}},
    "tolerating everything": {"tolerations": [EVERYTHING]},
}


@pytest.mark.parametrize("pod", DEPLOYMENTS.values(), ids=DEPLOYMENTS)
async def test_a_deployment_rolls_out_to_the_same_nodes_as_without_mcs(zoo, pod):
    async def behaviour(plane, namespace):
        # Without anti-affinity, each node gets two replicas.
        replicas = 3 if "affinity" in pod else 6
        await plane.apply(workload("Deployment", namespace, pod=pod, replicas=replicas))
        said = await rollout(plane, namespace, "deployment")
        nodes = {node for node, _image, _phase in await on_real_nodes(plane, namespace)}
        exact = "topologySpreadConstraints" in pod or "affinity" in pod or "nodeSelector" in pod
        return said, len(nodes) if exact else None, await unbound(plane, namespace)

    said, _, waiting = await zoo.compare(behaviour)
    assert "successfully rolled out" in said
    assert waiting == 0


async def test_a_stateful_set_starts_in_order_and_is_updated(zoo):
    async def behaviour(plane, namespace):
        await plane.apply(
            workload("StatefulSet", namespace, replicas=3, pod=spread("kubernetes.io/hostname"))
        )
        first = await rollout(plane, namespace, "statefulset")
        await plane.kubectl("set", "image", "statefulset/w", "main=v2", "-n", namespace)
        second = await rollout(plane, namespace, "statefulset")
        images = [image for _node, image, _phase in await on_real_nodes(plane, namespace)]
        return [line.partition(" at revision")[0] for line in (first, second)], images

    _, images = await zoo.compare(behaviour)
    assert images == ["v2"] * 3


async def test_a_job_completes_with_and_without_mcs(zoo):
    async def behaviour(plane, namespace):
        job = workload(
            "Job",
            namespace,
            pod={"restartPolicy": "Never", **spread("kubernetes.io/hostname")},
            metadata={"annotations": {"kwok.mcs/run-for": "1s"}, "labels": {"app": "test"}},
            completions=6,
            parallelism=3,
        )
        await plane.apply(job)
        done = await plane.api.wait(
            path(namespace, "w", "jobs"),
            lambda item: condition(item, "Complete").get("status") == "True",
        )
        return done["status"]["succeeded"]

    assert await zoo.compare(behaviour) == 6


async def test_a_drained_nodes_pods_move_within_their_disruption_budget(zoo):
    async def behaviour(plane, namespace):
        budget = {
            "apiVersion": "policy/v1",
            "kind": "PodDisruptionBudget",
            "metadata": {"name": "b", "namespace": namespace},
            "spec": {"selector": APP, "minAvailable": 2},
        }
        anywhere = spread("kubernetes.io/hostname", nodeTaintsPolicy="Honor")
        await plane.apply([budget, workload("Deployment", namespace, pod=anywhere, replicas=3)])
        await rollout(plane, namespace, "deployment")
        seen = await plane.api.wait(
            f"/apis/policy/v1/namespaces/{namespace}/poddisruptionbudgets/b",
            lambda item: item.get("status", {}).get("currentHealthy") == 3,
        )
        try:
            drain = ("drain", "node-a-0", "--ignore-daemonsets", "--timeout=40s")
            await plane.kubectl(*drain, "--pod-selector=app=test")
            said = await rollout(plane, namespace, "deployment")
            left = await on_real_nodes(plane, namespace)
        finally:
            await plane.kubectl("uncordon", "node-a-0")
        allowed = seen["status"]["disruptionsAllowed"], seen["status"]["expectedPods"]
        # Compare only the set of nodes, because it is random which node gets two pods.
        nodes = {node for node, _image, _phase in left}
        return allowed, said, len(left), nodes

    allowed, _, count, nodes = await zoo.compare(behaviour)
    assert (allowed, count) == ((1, 3), 3)
    assert nodes == {"node-b-0", "node-c-0"}


async def test_an_hpa_scales_its_deployment_to_min_replicas_with_and_without_mcs(zoo):
    async def behaviour(plane, namespace):
        reference = {"apiVersion": "apps/v1", "kind": "Deployment", "name": "w"}
        scaler = {
            "apiVersion": "autoscaling/v2",
            "kind": "HorizontalPodAutoscaler",
            "metadata": {"name": "w", "namespace": namespace},
            "spec": {"scaleTargetRef": reference, "minReplicas": 3, "maxReplicas": 5},
        }
        await plane.apply([workload("Deployment", namespace, replicas=1), scaler])
        deployment = await plane.api.wait(
            path(namespace, "w", "deployments"),
            lambda item: item["status"].get("availableReplicas") == 3,
        )
        return deployment["spec"]["replicas"]

    assert await zoo.compare(behaviour) == 3
