"""The pods of the objects of KubeRay."""

import pytest

from mcs.planning.workloads.discovery import find_workloads
from tests.planning.workloads.sample_objects import (
    MI,
    build_object,
    build_pod_template,
    list_dependencies,
    list_notes,
    observe_pods,
)


def build_cluster_spec(workers=None, **spec):
    group = {"groupName": "gpu", "template": build_pod_template(), **(workers or {"replicas": 2})}
    head = {"template": build_pod_template({"cpu": 1})}
    return {"headGroupSpec": head, "workerGroupSpecs": [group], **spec}


@pytest.mark.parametrize(
    ("workers", "pods"),
    [
        ({"replicas": 2, "numOfHosts": 16}, 32),
        ({"replicas": None}, 0),
        ({"minReplicas": 3, "numOfHosts": 2}, 6),
        ({"replicas": 9, "maxReplicas": 4}, 4),
        ({"replicas": 2, "suspend": True}, 0),
    ],
)
def test_the_replicas_of_a_worker_group_are_clamped_and_multiplied_by_its_hosts(workers, pods):
    found = observe_pods(build_object("RayCluster", **build_cluster_spec(workers)))

    assert [pod.group.name for pod in found] == ["RayCluster/x"] * (1 + pods)


def test_a_worker_requests_at_least_as_much_as_its_init_container():
    worker = observe_pods(build_object("RayCluster", **build_cluster_spec()))[-1]

    assert worker.requests == {"cpu": 200, "memory": 256 * MI}


@pytest.mark.parametrize(
    ("options", "requests"),
    [
        ({}, {"cpu": 1500, "memory": 512 * MI}),
        ({"resources": {"limits": {"cpu": 2}}}, {"cpu": 3000}),
    ],
)
def test_the_autoscaler_adds_a_sidecar_and_a_service_account_to_the_head(options, requests):
    spec = build_cluster_spec(enableInTreeAutoscaling=True, autoscalerOptions=options)
    cluster = build_object("RayCluster", **spec)

    head = observe_pods(cluster)[0]

    assert (head.requests, list_dependencies(head)) == (requests, ["ServiceAccount/x"])
    assert find_workloads([cluster]).objects.find(("", "ServiceAccount"), "x", "default")
    assert "autoscaler" in list_notes(cluster)


@pytest.mark.parametrize(
    ("mode", "cpu"),
    [
        (None, [1000, 200, 200, 500]),
        ("SidecarMode", [1500, 200, 200]),
        ("HTTPMode", [1000, 200, 200]),
    ],
)
def test_the_submitter_of_a_ray_job_depends_on_the_submission_mode(mode, cpu):
    job = build_object("RayJob", rayClusterSpec=build_cluster_spec(), submissionMode=mode)

    pods = observe_pods(job)

    assert [pod.requests["cpu"] for pod in pods] == cpu
    assert len({pod.group.name for pod in pods}) == 1


def test_a_ray_job_for_an_existing_cluster_creates_only_its_submitter():
    job = build_object(
        "RayJob",
        clusterSelector={"ray.io/cluster": "shared"},
        submitterPodTemplate=build_pod_template({"cpu": 3}),
    )

    [submitter] = observe_pods(job)

    assert (submitter.requests, submitter.group.name) == ({"cpu": 3000}, "RayCluster/shared")


@pytest.mark.parametrize(
    ("kind", "spec", "pods"),
    [
        ("RayCluster", build_cluster_spec(), 3),
        ("RayService", {"rayClusterConfig": build_cluster_spec()}, 3),
        ("RayJob", {"rayClusterSpec": build_cluster_spec()}, 4),
        ("RayCronJob", {"jobTemplate": {"rayClusterSpec": build_cluster_spec()}}, 4),
    ],
)
def test_each_kind_creates_a_cluster_unless_it_is_suspended(kind, spec, pods):
    assert len(observe_pods(build_object(kind, **spec))) == pods
    assert "suspended" in list_notes(build_object(kind, suspend=True, **spec))
