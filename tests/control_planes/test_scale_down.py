"""Remote pods when their workload shrinks, or when their node is removed."""

import pytest

from mcs.kubernetes.pods.scale_down import DELETION_COST, SAFE_TO_EVICT
from tests.control_planes.extra_nodes import extra_nodes
from tests.control_planes.pods import DOMAIN, condition, path, pods_of, template
from tools.polling import eventually

pytestmark = pytest.mark.kubernetes


def build_workload(kind, namespace, **spec):
    api = "batch/v1" if kind == "Job" else "apps/v1"
    metadata = {"name": "web", "namespace": namespace}
    return {"apiVersion": api, "kind": kind, "metadata": metadata, "spec": spec}


async def wait_for_ready_pods(plane, namespace, count):
    def are_ready(pods):
        return len(pods) == count and all(
            condition(pod, "Ready").get("status") == "True" for pod in pods
        )

    return await eventually(lambda: pods_of(plane, namespace), accept=are_ready)


async def test_a_deployment_that_is_scaled_down_loses_its_remote_replicas_first(
    federation, namespace
):
    """Without a deletion cost, a ReplicaSet first deletes from the node with the most replicas."""
    source, target = federation.planes["c1"], federation.planes["c2"]
    pool = {"pool": "scale-down"}
    pods = template(cpu="1", nodeSelector=pool)
    selector = {"matchLabels": pods["metadata"]["labels"]}
    deployment = build_workload(
        "Deployment", namespace, replicas=6, selector=selector, template=pods
    )
    async with (
        extra_nodes(source, "owned", cpu="4", labels=pool),
        extra_nodes(target, "rented", cpu="2", labels=pool),
    ):
        await source.apply([deployment])
        before = await wait_for_ready_pods(source, namespace, 6)
        delegates = await pods_of(target, namespace)

        await source.kubectl("scale", "deployment/web", "--replicas=4", "--namespace", namespace)

        after = await wait_for_ready_pods(source, namespace, 4)
        await source.api.delete(path(namespace, "web", "deployments"))

    assert sorted(pod["spec"]["nodeName"] for pod in before) == ["mcs-c2"] * 2 + ["owned-0"] * 4
    assert [pod["spec"]["nodeName"] for pod in after] == ["owned-0"] * 4
    for delegate in delegates:
        assert delegate["metadata"]["annotations"][SAFE_TO_EVICT] == "true"
        assert DELETION_COST not in delegate["metadata"]["annotations"]
    assert not any(SAFE_TO_EVICT in pod["metadata"]["annotations"] for pod in before)


@pytest.mark.soak
async def test_a_job_that_ignores_disruptions_counts_no_failure_when_a_remote_node_disappears(
    federation, namespace
):
    source, target = federation.planes["c1"], federation.planes["c2"]
    ignore = {"action": "Ignore", "onPodConditions": [{"type": "DisruptionTarget"}]}
    pods = template(cluster="c2", restartPolicy="Never")
    job = build_workload(
        "Job", namespace, backoffLimit=0, podFailurePolicy={"rules": [ignore]}, template=pods
    )
    await source.apply([job])
    await wait_for_ready_pods(source, namespace, 1)
    (delegate,) = await pods_of(target, namespace)

    # These are the requests that Kubernetes sends for a pod whose node no longer exists.
    disrupted = {"type": "DisruptionTarget", "status": "True", "reason": "DeletionByPodGC"}
    delegate_path = path(namespace, delegate["metadata"]["name"])
    status = {"status": {"phase": "Failed", "conditions": [disrupted]}}
    await target.api.merge(f"{delegate_path}/status", status)
    await target.api.delete(delegate_path, {"gracePeriodSeconds": 0})

    replaced = delegate["metadata"]["labels"][f"{DOMAIN}/proxy-uid"]
    await eventually(
        lambda: pods_of(source, namespace),
        accept=lambda pods: any(pod["metadata"]["uid"] != replaced for pod in pods),
    )
    assert "failed" not in (await source.api.get(path(namespace, "web", "jobs")))["status"]
