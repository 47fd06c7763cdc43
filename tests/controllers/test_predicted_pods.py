"""A real API server and real controllers create the pods that `mcs ask` predicts.

The cluster has no nodes, so the pods stay Pending.
"""

import asyncio
import itertools
import json

import msgspec
import pytest

from mcs.errors import BadManifest
from mcs.kubernetes.kinds import Pod
from mcs.kubernetes.objects.dependencies import list_pod_dependencies
from mcs.kubernetes.pods.inferred_groups import find_workload_name
from mcs.kubernetes.pods.resource_requests import compute_pod_requests
from mcs.planning.workloads.discovery import find_workloads
from tests.control_planes.pods import path
from tests.planning.workloads.sample_objects import GPU, build_object, observe_pods
from tools.cluster.controlplane import ControlPlane, KubectlFailed
from tools.polling import eventually
from tools.third_party.jobset import JobSet
from tools.third_party.kuberay import KubeRay
from tools.third_party.lws import LeaderWorkerSet
from tools.third_party.trainer import Trainer, load_trainer_manifests

pytestmark = [pytest.mark.kubernetes, pytest.mark.soak]
_numbers = itertools.count(1)

STORAGE = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
CLAIMS = [{"metadata": {"name": "data"}, "spec": STORAGE}]


@pytest.fixture(scope="module")
def plane():
    made = ControlPlane("predictions")
    try:
        asyncio.run(made.start())
        yield made
    finally:
        made.close()


def build_template(resources=None, pod_resources=None, **spec):
    main = {"name": "main", "image": "main", "resources": resources or {}}
    pod_level = {"resources": pod_resources} if pod_resources else {}
    return {
        "metadata": {"labels": {"app": "x"}},
        "spec": {"containers": [main], **pod_level, **spec},
    }


def summarize(requests, group, dependencies):
    return sorted(requests.items()), group, [(each.kind, each.name) for each in dependencies]


def summarize_real_pod(data):
    pod = msgspec.json.decode(json.dumps(data), type=Pod)
    group = find_workload_name(pod.metadata.labels or {}, data["spec"])
    return summarize(compute_pod_requests(pod.spec), group, list_pod_dependencies(data["spec"]))


async def assert_prediction_holds(plane, *documents):
    """Create the documents in a new namespace, and wait until exactly the predicted pods exist."""
    namespace = f"test-{next(_numbers)}"
    predicted = sorted(
        summarize(pod.requests, pod.group.name if pod.group else "", pod.dependencies)
        for pod in observe_pods(*documents)
    )
    await plane.apply({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": namespace}})
    await plane.api.wait(f"/api/v1/namespaces/{namespace}/serviceaccounts/default", bool)
    for document in documents:
        await plane.kubectl("create", "-n", namespace, "-f", "-", stdin=json.dumps(document))
    real = []

    async def is_as_predicted():
        real[:] = sorted(map(summarize_real_pod, await plane.api.items(path(namespace))))
        return real == predicted

    await eventually(is_as_predicted, details=lambda: f"predicted: {predicted}\nreal: {real}")


async def test_the_workloads_of_kubernetes_create_the_predicted_pods(plane):
    selector = {"matchLabels": {"app": "x"}}
    defaults = {"type": "Container", "max": {"cpu": 300}, "defaultRequest": {"cpu": "100m"}}
    runtime = {"apiVersion": "node.k8s.io/v1", "kind": "RuntimeClass", "metadata": {"name": "kata"}}
    job = build_template({"limits": {GPU: 8}}, restartPolicy="Never", runtimeClassName="kata")

    await assert_prediction_holds(
        plane,
        build_object("LimitRange", limits=[defaults]),
        runtime | {"handler": "kata", "overhead": {"podFixed": {"cpu": "250m"}}},
        build_object("Deployment", "a", replicas=3.0, selector=selector, template=build_template()),
        build_object("Deployment", "b", paused=True, selector=selector, template=build_template()),
        build_object("Job", parallelism=4, completions=2, template=job),
        build_object(
            "StatefulSet",
            replicas=2,
            ordinals={"start": 5},
            podManagementPolicy="Parallel",
            selector=selector,
            template=build_template(),
            volumeClaimTemplates=CLAIMS,
        ),
    )


@pytest.mark.parametrize(
    ("container", "pod_level"),
    [
        ({}, {"limits": {"cpu": 200}}),
        ({"limits": {"cpu": 1}}, {"limits": {"cpu": 200, "memory": "8Mi"}}),
        ({"requests": {"cpu": 0}}, {"limits": {"cpu": 200}}),
        ({"limits": {"cpu": 1, "hugepages-2Mi": "2Mi"}}, {"limits": {"hugepages-2Mi": "8Mi"}}),
        ({"requests": {"cpu": None}, "limits": {"cpu": " 2 "}}, None),
        ({"requests": {"cpu": 2}, "limits": {"cpu": 1}}, None),
        ({"requests": {GPU: 1}, "limits": {GPU: 2}}, None),
        ({"requests": {"memory": "8GB"}}, None),
        ({"requests": {"cpu": -1}}, None),
        ({"limits": {GPU: 0.5}}, None),
        ({"limits": {"gpu": 1}}, None),
        ({GPU: 16}, None),
        ({}, {"limits": {GPU: 1}}),
        ({"requests": {"cpu": 2}}, {"requests": {"cpu": 1}}),
        ({"requests": {"cpu": 1}, "limits": {"cpu": 3}}, {"limits": {"cpu": 2}}),
    ],
)
async def test_the_api_server_agrees_on_the_requests_of_a_pod_or_on_refusing_it(
    plane, container, pod_level
):
    pod = build_object("Pod", **build_template(container, pod_level)["spec"])

    try:
        stored = await plane.kubectl(
            "create", "--dry-run=server", "-o", "json", "-f", "-", stdin=json.dumps(pod)
        )
    except KubectlFailed:
        with pytest.raises(BadManifest):
            find_workloads([pod])
    else:
        assert observe_pods(pod)[0].requests == dict(summarize_real_pod(json.loads(stored))[0])


@pytest.mark.needs("helm", "lws")
async def test_a_leader_worker_set_creates_the_predicted_pods(plane):
    group = {
        "size": 3,
        "leaderTemplate": build_template({"limits": {"cpu": 1}}),
        "workerTemplate": build_template({"limits": {GPU: 8}}),
        "volumeClaimTemplates": CLAIMS,
    }

    async with LeaderWorkerSet(plane):
        await assert_prediction_holds(
            plane, build_object("LeaderWorkerSet", replicas=2, leaderWorkerTemplate=group)
        )


@pytest.mark.needs("kuberay")
async def test_a_ray_cluster_creates_the_predicted_pods(plane):
    group = {"rayStartParams": {}, "template": build_template({"limits": {"cpu": "100m"}})}
    cluster = build_object(
        "RayCluster",
        enableInTreeAutoscaling=True,
        headGroupSpec=group,
        workerGroupSpecs=[
            {**group, "groupName": "a", "replicas": 9, "maxReplicas": 2, "numOfHosts": 3},
            {**group, "groupName": "b", "minReplicas": 1},
        ],
    )

    async with KubeRay(plane):
        await assert_prediction_holds(plane, cluster)


@pytest.mark.needs("helm", "jobset", "trainer")
async def test_a_jobset_and_a_train_job_create_the_predicted_pods(plane):
    job = {"parallelism": 4, "completions": 3, "template": build_template({"limits": {"cpu": 1}})}
    jobset = build_object(
        "JobSet", "set", replicatedJobs=[{"name": "a", "replicas": 2, "template": {"spec": job}}]
    )
    trainer = {"numNodes": 3, "resourcesPerNode": {"limits": {GPU: 8}}}
    train_job = build_object("TrainJob", runtimeRef={"name": "torch-distributed"}, trainer=trainer)

    async with JobSet(plane), Trainer(plane):
        [runtime] = load_trainer_manifests("runtimes/torch_distributed.yaml")
        await assert_prediction_holds(plane, jobset, runtime, train_job)
