"""A member's owner and restart policy show whether a controller would replace the member."""

import msgspec
import pytest

from mcs.events.groups import ALWAYS_REPLACED, Group
from mcs.kubernetes.kinds import Pod
from mcs.kubernetes.pods.member_workloads import add_workload

GANG = Group(name="gang", size=2)


def describe(api, kind, labels=None, **spec):
    owner = {"apiVersion": api, "kind": kind, "name": "web-5d", "controller": True}
    pod = {"metadata": {"ownerReferences": [owner], "labels": labels}, "spec": spec}
    return add_workload(GANG, msgspec.convert(pod, Pod), spec)


def test_a_bare_pod_has_no_workload_and_no_retries():
    assert add_workload(GANG, Pod(), {}) == GANG


@pytest.mark.parametrize(
    ("api", "kind", "policy", "retries"),
    [
        ("apps/v1", "StatefulSet", "Always", ALWAYS_REPLACED),
        ("example.com/v1", "Database", "Always", ALWAYS_REPLACED),
        ("example.com/v1", "Task", "OnFailure", 0),
        ("argoproj.io/v1alpha1", "Workflow", "Never", 0),
        ("v1", "Pod", "Always", 0),
        ("batch/v1", "Job", "OnFailure", 0),
        ("ray.io/v1", "RayCluster", "Never", ALWAYS_REPLACED),
        ("kubeflow.org/v1", "PyTorchJob", "OnFailure", ALWAYS_REPLACED),
        ("kubeflow.org/v1", "TFJob", "Never", 0),
        ("kubeflow.org/v2beta1", "MPIJob", "OnFailure", 0),
    ],
)
def test_only_some_controllers_replace_every_evicted_pod(api, kind, policy, retries):
    assert describe(api, kind, restartPolicy=policy).retries == retries


def test_a_ray_head_with_a_submitter_sidecar_is_not_replaced():
    assert not describe(
        "ray.io/v1", "RayCluster", containers=[{"name": "ray-job-submitter"}]
    ).retries


@pytest.mark.parametrize(
    ("api", "kind", "labels", "workload", "revision"),
    [
        ("apps/v1", "ReplicaSet", {"pod-template-hash": "5d"}, "deployment/web", "5d"),
        ("apps/v1", "StatefulSet", {"controller-revision-hash": "7"}, "statefulset/web-5d", "7"),
        ("batch.volcano.sh/v1alpha1", "Job", {}, "job.batch.volcano.sh/web-5d", ""),
    ],
)
def test_the_workload_has_the_name_that_kubectl_accepts(api, kind, labels, workload, revision):
    group = describe(api, kind, labels)

    assert (group.workload, group.revision) == (workload, revision)


@pytest.mark.parametrize(("nodes", "is_elastic"), [("2:4", True), ("4:4", False), ("4", False)])
def test_torchrun_with_a_range_of_sizes_is_elastic(nodes, is_elastic):
    for container in (
        {"args": ["--nnodes", nodes]},
        {"env": [{"name": "PET_NNODES", "value": nodes}]},
    ):
        assert describe("batch/v1", "Job", containers=[container]).elastic == is_elastic
