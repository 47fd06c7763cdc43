"""The pods of a LeaderWorkerSet."""

import pytest

from mcs.errors import BadManifest
from tests.planning.workloads.sample_objects import (
    CLAIM_TEMPLATES,
    build_object,
    build_pod_template,
    count_pods,
    list_skipped,
    observe_pods,
)


def build_set(metadata=None, replicas=2, **group):
    group = {"size": 3, "workerTemplate": build_pod_template({"cpu": 8}), **group}
    return build_object(
        "LeaderWorkerSet", "x", metadata, replicas=replicas, leaderWorkerTemplate=group
    )


def test_each_replica_is_a_group_of_one_leader_and_its_workers():
    pods = observe_pods(build_set(leaderTemplate=build_pod_template({"cpu": 1})))

    for index in (0, 1):
        members = [pod for pod in pods if pod.group.name == f"LeaderWorkerSet/x/{index}"]
        assert [pod.requests["cpu"] for pod in members] == [1000, 8000, 8000]
    assert [pod.group.expected for pod in pods] == [3] * 6


@pytest.mark.parametrize(("size", "pods"), [(None, 1), (16, 16)])
def test_the_leader_uses_the_worker_template_by_default(size, pods):
    found = observe_pods(build_set(replicas=None, size=size))

    assert [pod.requests for pod in found] == [{"cpu": 8000}] * pods


def test_each_pod_gets_its_own_claim_and_stays_in_its_group():
    pods = observe_pods(build_set(volumeClaimTemplates=CLAIM_TEMPLATES))

    assert {pod.dependencies[0].name: pod.group.name[-1] for pod in pods} == {
        f"data-x-{group}{worker}": group for group in "01" for worker in ("", "-1", "-2")
    }


def test_a_size_of_zero_is_refused():
    with pytest.raises(BadManifest, match="size is 0: use a whole number from 1"):
        count_pods(build_set(size=0))


def test_an_unknown_field_is_reported():
    assert "spec.leaderWorkerTemplate.sizes" in list_skipped(build_set(sizes=16))


def test_exclusive_placement_is_reported_as_unchecked():
    annotations = {"leaderworkerset.sigs.k8s.io/exclusive-topology": "rack"}

    assert "exclusive-topology" in list_skipped(build_set({"annotations": annotations}))
