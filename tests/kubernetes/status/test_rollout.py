"""The rollout status of a workload, and the reasons why its pods are not running."""

import msgspec
import pytest

from mcs.kubernetes.kinds import Condition, Metadata, Pod, PodStatus
from mcs.kubernetes.status.rollout import (
    GenerationMetadata,
    ReplicatedWorkload,
    WorkloadSpec,
    WorkloadStatus,
    describe_pending_rollout,
    find_pod_problem,
    select_updated_pods,
)


def workload(generation=1, **status):
    return ReplicatedWorkload(
        metadata=GenerationMetadata(name="a", generation=generation),
        spec=WorkloadSpec(replicas=2),
        status=WorkloadStatus(observed_generation=1, **status),
    )


def pod(version="v1", created="2026-01-01T00:00:00Z", waiting=None, **status):
    labels = {"pod-template-hash": version}
    if waiting:
        state = {"waiting": dict(zip(("reason", "message"), waiting, strict=False))}
        containers = msgspec.json.encode([{"name": "main", "state": state}])
        status["container_statuses"] = msgspec.Raw(containers)
    return Pod(
        metadata=Metadata(name=version, labels=labels, creation_timestamp=created),
        status=PodStatus(**status),
    )


def test_a_workload_is_ready_when_all_its_pods_are_of_the_newest_version_and_ready():
    ready = {"replicas": 2, "updated_replicas": 2, "ready_replicas": 2}

    assert describe_pending_rollout(workload(**ready)) == ""
    assert (
        describe_pending_rollout(workload(**ready | {"ready_replicas": 1}))
        == "1 of 2 pods are ready"
    )
    assert describe_pending_rollout(workload(**ready | {"replicas": 3})) == "2 of 2 pods are ready"
    assert (
        describe_pending_rollout(workload(**ready | {"updated_replicas": 1}))
        == "1 of 2 pods are ready"
    )
    assert describe_pending_rollout(workload(2, **ready)) == "0 of 2 pods are ready"


def test_a_replica_failure_is_reported_with_its_message():
    refused = Condition(type="ReplicaFailure", status="True", message="exceeded quota")

    assert describe_pending_rollout(workload(conditions=(refused,))) == "exceeded quota"


def test_only_pods_of_the_newest_revision_count_as_updated():
    pods = [pod("old"), pod("new", "2026-01-02T00:00:00Z"), pod("new", "2026-01-02T00:00:01Z")]

    assert select_updated_pods(workload(updated_replicas=2), pods) == pods[1:]
    # The pods of the newest revision have not been created yet.
    assert select_updated_pods(workload(updated_replicas=0), pods) == []
    assert select_updated_pods(workload(2, updated_replicas=2), pods) == []


@pytest.mark.parametrize(
    ("reason", "image", "crashes"),
    [
        ("ImagePullBackOff", True, False),
        ("CrashLoopBackOff", False, True),
        ("CreateContainerConfigError", False, False),
    ],
)
def test_the_rollout_check_reports_the_kubelet_message_for_a_waiting_container(
    reason, image, crashes
):
    assert find_pod_problem(pod(waiting=(reason, "it says why"))) == ("it says why", image, crashes)


def test_the_rollout_check_reports_the_kube_scheduler_message_for_an_unscheduled_pod():
    condition = Condition(type="PodScheduled", status="False", message="0/1 nodes are available")

    assert find_pod_problem(pod(conditions=(condition,))) == (
        "0/1 nodes are available",
        False,
        False,
    )


def test_the_rollout_check_reports_no_problem_for_a_pod_that_is_still_starting():
    assert find_pod_problem(pod()) is None
    assert find_pod_problem(pod(waiting=("ContainerCreating",))) is None
