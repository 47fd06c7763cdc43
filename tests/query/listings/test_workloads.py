"""The workload of a pod, as the log records it or as the pod's name suggests it."""

import pytest

from mcs.events.groups import Group
from mcs.projections.serialization import deserialize_state, serialize_state
from mcs.query.listings.workloads import belongs_to_workload, get_workload
from tests.log_builder import World, proxy


def observe(name, **fields):
    world = World()
    world.join("c1", proxies=[proxy("u1", name=name, **fields)])
    return world.state, world.state.backlog.proxies["u1"]


@pytest.mark.parametrize(
    ("name", "workload"),
    [
        ("train-llm-jdgch", "train-llm"),
        ("web-7d9f8b6c5d-x2x4z", "web"),
        ("db-0", "db"),
        ("my-agent", ""),
        ("nginx", ""),
    ],
)
def test_an_unrecorded_workload_is_the_pod_name_without_its_generated_suffix(name, workload):
    assert get_workload(*observe(name)) == workload


@pytest.mark.parametrize(
    ("name", "recorded", "reference", "expected"),
    [
        ("train-x2x4z", "Job/train", "job/train", True),
        ("train-x2x4z", "Job/train", "Jobs.v1.batch/train", True),
        ("train-x2x4z", "Job/train", "train", True),
        ("train-x2x4z", "Job/train", "deploy/train", False),
        ("train-2-x2x4z", "Job/train-2", "job/train", False),
        ("train-llm-x2x4z", "Job/train-llm", "job/train", False),
        ("train-llm-x2x4z", "", "job/train", False),
        ("train-llm-x2x4z", "", "job/train-llm", True),
        ("train-2-x2x4z", "", "job/train", True),
        ("web-7d9f8b6c5d-x2x4z", "Deployment/web", "deploy/web", True),
        ("web-7d9f8b6c5d-x2x4z", "Deployment/web", "rs/web-7d9f8b6c5d", True),
        ("web-7d9f8b6c5d-x2x4z", "Deployment/web", "rs/web-5c5c5c5c5c", False),
        ("night-29000000-x2x4z", "Job/night-29000000", "cj/night", True),
        ("night-run-x2x4z", "Job/night-run", "cronjob/night", False),
        ("db-0", "StatefulSet/db", "sts/db", True),
        ("nginx", "", "job/", False),
    ],
)
def test_kubectl_style_workload_names_match_their_own_pods(name, recorded, reference, expected):
    assert belongs_to_workload(*observe(name, workload=recorded), reference) is expected


def test_a_pod_of_a_job_that_a_jobset_created_belongs_to_the_jobset():
    group = Group(name="JobSet/tune", size=1, inferred=True)
    state, pod = observe("tune-workers-0-0-x2x4z", workload="Job/tune-workers-0", group=group)

    assert belongs_to_workload(state, pod, "jobset/tune")
    assert not belongs_to_workload(state, pod, "job/tune")


def test_a_pods_workload_is_kept_when_the_state_is_saved_and_restored():
    state, pod = observe("other-name", workload="Job/train")

    assert get_workload(deserialize_state(serialize_state(state)), pod) == "Job/train"
