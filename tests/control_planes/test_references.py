"""A pod runs only in a cluster that has the objects that it refers to."""

import pytest

from tests.control_planes.conftest import opt_in, remove
from tests.control_planes.extra_nodes import extra_nodes
from tests.control_planes.placement_waits import runs, waits
from tests.control_planes.pods import path, pod, template
from tests.support.manifests import made

pytestmark = pytest.mark.kubernetes


def volume(name, claim, namespace):
    """Return a volume for one claim, as a provisioner would make it."""
    spec = {
        "capacity": {"storage": "1Gi"},
        "accessModes": ["ReadWriteOnce"],
        "hostPath": {"path": "/data"},
        "claimRef": {"name": claim, "namespace": namespace},
        "storageClassName": "manual",
    }
    return made("PersistentVolume", name, spec=spec)


CLAIM = {
    "accessModes": ["ReadWriteOnce"],
    "storageClassName": "manual",
    "resources": {"requests": {"storage": "1Gi"}},
}
WITH_CLAIM = {"volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]}


def database(namespace, *, elected):
    """Return a StatefulSet of one pod with a claim."""
    pods = template()
    if not elected:
        del pods["metadata"]["annotations"]
    spec = {
        "serviceName": "db",
        "selector": {"matchLabels": {"app": "test"}},
        "template": pods,
        "volumeClaimTemplates": [{"metadata": {"name": "data"}, "spec": CLAIM}],
    }
    return made("StatefulSet", "db", namespace, "apps/v1", spec=spec)


async def test_a_stateful_set_uses_its_own_pvc_although_another_cluster_has_one_of_that_name(
    federation, namespace
):
    source, target = federation.planes["c1"], federation.planes["c2"]
    for plane, elected in (target, False), (source, True):
        await plane.apply([volume(f"{namespace}-db", "data-db-0", namespace)])
        # The extra nodes give the target more free capacity than the source.
        async with extra_nodes(target, "more"):
            await plane.apply([database(namespace, elected=elected)])
            await plane.api.wait_pod("db-0", "Running", namespace=namespace)

    found = await source.api.get(path(namespace, "db-0"))
    assert found["spec"]["nodeName"].startswith("node-")
    assert [item["metadata"]["name"] for item in await target.api.items(path(namespace))] == [
        "db-0"
    ]


async def test_a_pod_pinned_to_another_cluster_waits_until_its_pvc_is_labelled_as_shared(
    federation, namespace
):
    for plane in federation.planes.values():
        claim = made("PersistentVolumeClaim", "data", namespace, spec=CLAIM)
        await plane.apply([volume(f"{namespace}-data", "data", namespace), claim])
    await federation.planes["c1"].apply([pod("p", namespace=namespace, cluster="c2", **WITH_CLAIM)])
    words = f"c2: claim of another cluster (PersistentVolumeClaim {namespace}/data of c1)"
    await waits(federation, namespace, words.removeprefix("c2: "))

    shared = "from.multicluster-scheduler/c1=enabled"
    await federation.planes["c2"].kubectl("label", "pvc", "data", "-n", namespace, shared)

    await runs(federation, namespace, "c2")


async def test_a_pod_waits_for_its_service_account(federation, namespace):
    account = made("ServiceAccount", "build", namespace)
    await federation.planes["c1"].apply([account])
    elected = pod("p", namespace=namespace, cluster="c2", serviceAccountName="build")
    await federation.planes["c1"].apply([elected])
    await waits(federation, namespace, f"missing object (ServiceAccount {namespace}/build)")

    await federation.planes["c2"].apply([account])
    label = "from.multicluster-scheduler/c1=enabled"
    command = f"kubectl --namespace {namespace} label serviceaccount build {label}"
    await waits(federation, namespace, f"source not accepted ({command})")

    await federation.planes["c2"].kubectl(*command.split()[1:])

    await runs(federation, namespace, "c2")


async def test_a_pod_waits_for_a_missing_priority_class(federation, namespace):
    name = f"{namespace}-high"
    high = made("PriorityClass", name, api="scheduling.k8s.io/v1", value=1000)
    await federation.planes["c1"].apply([high])
    elected = pod("p", namespace=namespace, cluster="c2", priorityClassName=name)
    await federation.planes["c1"].apply([elected])
    await waits(federation, namespace, f"missing object (PriorityClass {name})")

    await federation.planes["c2"].apply([high])

    await runs(federation, namespace, "c2")


async def test_a_pod_waits_until_its_namespace_accepts_delegates(federation):
    name = "half-enabled"
    await opt_in(federation, name, "c1")
    await federation.planes["c1"].apply([pod("p", namespace=name, cluster="c2")])
    await waits(federation, name, f"namespace not enabled ({name})")

    await opt_in(federation, name, "c2")

    await runs(federation, name, "c2")
    await remove(federation, name)


async def test_a_pod_waits_until_a_missing_configmap_is_created_in_its_source_cluster(
    federation, namespace
):
    reference = [{"configMapRef": {"name": "settings"}}]
    elected = pod("p", namespace=namespace, cluster="c2", container={"envFrom": reference})
    await federation.planes["c1"].apply([elected])
    words = f"missing in its own cluster (ConfigMap {namespace}/settings of c1)"
    await waits(federation, namespace, words)

    await federation.planes["c1"].apply([made("ConfigMap", "settings", namespace, data={})])

    await runs(federation, namespace, "c2")


async def test_a_pod_that_pod_security_rejects_runs_once_its_namespace_allows_it(
    federation, namespace
):
    level = "pod-security.kubernetes.io/enforce"
    target = federation.planes["c2"]
    await target.kubectl("label", "namespace", namespace, f"{level}=restricted")
    await federation.planes["c1"].apply([pod("p", namespace=namespace, cluster="c2")])
    await waits(federation, namespace, "violates PodSecurity")

    await target.kubectl("label", "namespace", namespace, f"{level}-")

    await runs(federation, namespace, "c2")
