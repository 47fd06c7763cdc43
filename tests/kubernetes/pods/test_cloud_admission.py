"""Tests that values from a cloud provider's webhooks stay in the source cluster."""

import json

import pytest

from mcs.kubernetes.pods.user_pod import reconstruct_user_pod
from tests.kubernetes.proxies import ELECTED, KEYS, admitted, as_read

PROFILE = {"eks.amazonaws.com/fargate-profile": "batch"}
CRITICAL = {"priorityClassName": "system-node-critical", "priority": 2000001000}


def get_user_pod(home="", **spec):
    metadata = {"name": "a", "annotations": ELECTED, "labels": {"app": "web", **PROFILE}}
    pod = {"metadata": metadata, "spec": {"containers": [{"name": "main"}], **spec}}
    return json.loads(reconstruct_user_pod(as_read(admitted(pod, home=home)), KEYS).text)


@pytest.mark.parametrize("home", ["", "c1"], ids=["remote only", "gated"])
@pytest.mark.parametrize(
    ("name", "expected"),
    [
        ("gke.io/optimize-utilization-scheduler", "default-scheduler"),
        ("fargate-scheduler", "default-scheduler"),
        ("volcano", "volcano"),
    ],
)
def test_only_the_scheduler_names_of_clouds_are_replaced(name, expected, home):
    assert get_user_pod(home, schedulerName=name)["spec"]["schedulerName"] == expected


def test_a_pod_from_fargate_loses_the_profile_and_the_priority_that_fargate_added():
    pod = get_user_pod(schedulerName="fargate-scheduler", **CRITICAL)

    assert pod["metadata"]["labels"] == {"app": "web"}
    assert not CRITICAL.keys() & pod["spec"].keys()


def test_a_pod_from_another_cluster_keeps_its_fargate_profile_and_its_priority():
    pod = get_user_pod(**CRITICAL)

    assert PROFILE.items() <= pod["metadata"]["labels"].items()
    assert CRITICAL.items() <= pod["spec"].items()
