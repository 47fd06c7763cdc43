"""A ResourceQuota in a manifest applies to the pods of the same manifest."""

import pytest

from mcs.planning.workloads.discovery import find_workloads
from tests.planning.ask.manifests import GPU, deployment, job, manifest

PODS = [job(2, cpu=2, gpu=1), deployment(1, "web", cpu=1)]


def list_reasons(hard, namespace="default"):
    quota = manifest("v1", "ResourceQuota", spec={"hard": hard})
    quota["metadata"]["namespace"] = namespace
    return [each.reason for each in find_workloads([quota, *PODS]).skipped]


@pytest.mark.parametrize(
    ("key", "needed"),
    [("cpu", 5), ("limits.cpu", 5), (f"requests.{GPU}", 2), ("pods", 3), ("count/pods", 3)],
)
def test_a_quota_is_reported_only_if_all_pods_together_exceed_it(key, needed):
    assert not list_reasons({key: needed, "services": 0})
    assert f"limits {key} to {needed - 1}" in list_reasons({key: needed - 1})[0]


def test_a_quota_on_memory_requires_each_container_to_request_memory():
    assert "set requests.memory" in list_reasons({"memory": "1Ti"})[0]


def test_a_quota_does_not_apply_to_other_namespaces():
    assert not list_reasons({"pods": 0}, "other")
