"""Objects that are owned, finished, suspended or repeated, and Helm hooks."""

import pytest

from tests.planning.workloads.sample_objects import (
    QUEUED,
    build_object,
    build_pod,
    build_pod_template,
    count_pods,
    list_notes,
    list_skipped,
    observe_pods,
)

TEMPLATE = build_pod_template()
DEPLOYMENT = build_object("Deployment", replicas=2, template=TEMPLATE)
JOB = build_object("Job", template=TEMPLATE)


def build_owned(kind, name, owner, labels=None, **spec):
    reference = {key: owner[key] for key in ("apiVersion", "kind")}
    reference |= {"name": owner["metadata"]["name"], "controller": True}
    return build_object(kind, name, {"ownerReferences": [reference], "labels": labels}, **spec)


REPLICA_SET = build_owned("ReplicaSet", "x-1", DEPLOYMENT, replicas=2, template=TEMPLATE)
POD = build_owned("Pod", "x-1-a", REPLICA_SET, {"pod-template-hash": "1"}, **TEMPLATE["spec"])


@pytest.mark.parametrize("owned", [[POD, REPLICA_SET], [POD]], ids=["all", "no ReplicaSet"])
def test_objects_are_not_counted_again_if_their_owner_is_in_the_manifest(owned):
    assert count_pods(*owned, DEPLOYMENT) == {"Deployment/x": 2}
    assert "Pod/x-1-a: it belongs to Deployment/x" in list_notes(*owned, DEPLOYMENT)


def test_the_pods_of_a_jobset_are_not_counted_again_even_without_their_jobs():
    jobset = build_object(
        "JobSet", replicatedJobs=[{"name": "a", "template": {"spec": JOB["spec"]}}]
    )
    pod = build_owned("Pod", "p", JOB, {"jobset.sigs.k8s.io/jobset-name": "x"}, **TEMPLATE["spec"])

    assert count_pods(jobset, pod) == {"JobSet/x a": 1}


@pytest.mark.parametrize("owner", [build_pod(), build_object("ConfigMap"), build_object("Unknown")])
def test_a_pod_counts_if_no_rule_counts_it_for_its_owner(owner):
    assert "Pod/p" in count_pods(owner, build_owned("Pod", "p", owner, **TEMPLATE["spec"]))


def test_objects_that_own_each_other_are_both_counted():
    deployment = build_owned("Deployment", "x", REPLICA_SET, template=TEMPLATE)

    assert len(count_pods(deployment, REPLICA_SET)) == 2


@pytest.mark.parametrize(
    ("hook", "pods"),
    [("test", 0), ("test-success", 0), ("pre-delete", 0), ("test, post-install", 1)],
)
def test_a_helm_hook_counts_only_if_it_runs_during_an_installation(hook, pods):
    job = build_object("Job", "x", {"annotations": {"helm.sh/hook": hook}}, template=TEMPLATE)

    assert len(observe_pods(job)) == pods
    assert ("Helm" in list_notes(job)) == (not pods)


@pytest.mark.parametrize(
    ("item", "status", "pods"),
    [
        (build_pod(), {"phase": "Succeeded"}, 0),
        (build_pod(), {"phase": "Running"}, 1),
        (JOB, {"conditions": [{"type": "Failed", "status": "True"}]}, 0),
        (JOB, {"conditions": [{"type": "Complete", "status": "False"}]}, 1),
    ],
)
def test_a_finished_object_has_no_pods(item, status, pods):
    assert len(observe_pods({**item, "status": status})) == pods


def test_an_object_that_is_being_deleted_has_no_pods():
    job = build_object("Job", "x", {"deletionTimestamp": "2026-01-01T00:00:00Z"}, template=TEMPLATE)

    assert count_pods(job) == {}


def test_only_the_last_definition_of_an_object_counts():
    later = build_object("Deployment", replicas=5, template=TEMPLATE)
    elsewhere = build_object("Deployment", "x", {"namespace": "other"}, template=TEMPLATE)

    assert len(observe_pods(DEPLOYMENT, later, elsewhere)) == 5 + 1


def test_a_suspended_job_counts_if_kueue_will_resume_it():
    job = build_object("Job", "x", QUEUED, suspend=True, template=TEMPLATE)

    assert count_pods(job) == {"Job/x": 1}
    assert "does not check the quota of queue team" in list_notes(job)


@pytest.mark.parametrize(
    ("manager", "pods"), [("kueue.x-k8s.io/multikueue", 0), ("kubernetes.io/job-controller", 1)]
)
def test_a_job_that_another_controller_manages_is_skipped(manager, pods):
    job = build_object("Job", managedBy=manager, template=TEMPLATE)

    assert len(observe_pods(job)) == pods
    assert (f"managed by {manager}" in list_skipped(job)) == (not pods)
