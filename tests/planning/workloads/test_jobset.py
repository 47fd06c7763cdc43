"""The pods of a JobSet."""

import pytest

from mcs.errors import BadManifest
from mcs.planning.workloads.discovery import find_workloads
from tests.planning.workloads.sample_objects import (
    CLAIM_TEMPLATES,
    build_object,
    build_pod_template,
    count_pods,
    list_dependencies,
    observe_pods,
)


def build_job(name, after=None, replicas=None, container=None, **spec):
    dependencies = [{"name": key, "status": status} for key, status in (after or {}).items()]
    template = {"spec": {"template": build_pod_template(container=container), **spec}}
    return {"name": name, "replicas": replicas, "dependsOn": dependencies, "template": template}


def list_stages(*jobs, **spec):
    templates = find_workloads([build_object("JobSet", replicatedJobs=jobs, **spec)]).templates
    return [(each.stage, each.name.removeprefix("JobSet/x ")) for each in templates]


def test_the_pods_of_all_jobs_form_one_group():
    jobs = [build_job("driver"), build_job("workers", replicas=2, parallelism=4, completions=3)]
    jobset = build_object("JobSet", replicatedJobs=jobs)

    assert count_pods(jobset) == {"JobSet/x driver": 1, "JobSet/x workers": 6}
    assert {pod.group.name for pod in observe_pods(jobset)} == {"JobSet/x"}


def test_jobs_that_only_start_in_order_run_at_the_same_time():
    in_order = {"startupPolicy": {"startupPolicyOrder": "InOrder"}}

    assert list_stages(build_job("a"), build_job("b"), **in_order) == [(0, "a"), (0, "b")]
    assert list_stages(build_job("a"), build_job("b", {"a": "Ready"})) == [(0, "a"), (0, "b")]


def test_a_job_that_waits_for_a_completion_runs_in_a_later_stage():
    stages = list_stages(
        build_job("cache"),
        build_job("download"),
        build_job("launcher", {"download": "Complete"}),
        build_job("workers", {"launcher": "Ready"}),
    )

    assert stages == [(0, "cache"), (0, "download"), (1, "cache"), (1, "launcher"), (1, "workers")]


@pytest.mark.parametrize(
    ("jobs", "message"),
    [
        ([build_job("a", {"b": "Ready"}), build_job("b")], "must name an earlier replicated Job"),
        ([build_job("a"), build_job("a")], "is not unique"),
        ([], "is empty"),
    ],
)
def test_invalid_replicated_jobs_are_refused(jobs, message):
    with pytest.raises(BadManifest, match=message):
        list_stages(*jobs)


def test_a_suspended_jobset_has_no_pods_but_its_jobs_cannot_suspend_themselves():
    assert list_stages(build_job("a"), suspend=True) == []
    assert list_stages(build_job("a", suspend=True)) == [(0, "a")]


def test_only_the_jobs_that_mount_a_claim_of_the_jobset_need_it():
    jobs = [build_job("a", container={"volumeMounts": [{"name": "data"}]}), build_job("b")]
    policies = [{"templates": CLAIM_TEMPLATES}]

    pods = observe_pods(build_object("JobSet", replicatedJobs=jobs, volumeClaimPolicies=policies))

    assert [list_dependencies(pod) for pod in pods] == [["PersistentVolumeClaim/data-x"], []]
