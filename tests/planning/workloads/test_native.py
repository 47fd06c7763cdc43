"""The pods of the workloads of Kubernetes itself."""

import json

import pytest

from mcs.errors import BadManifest
from mcs.kubernetes.pods.proxy import build_proxy_spec
from mcs.names import GATE
from mcs.planning.workloads.discovery import find_workloads
from tests.planning.workloads.sample_objects import (
    CLAIM_TEMPLATES,
    KEYS,
    build_object,
    build_pod,
    build_pod_template,
    count_pods,
    list_dependencies,
    list_notes,
    observe_pods,
)

TEMPLATE = build_pod_template()


@pytest.mark.parametrize(
    "kind", ["Deployment", "ReplicaSet", "ReplicationController", "StatefulSet"]
)
@pytest.mark.parametrize(("replicas", "pods"), [(None, 1), (3, 3), (16.0, 16)])
def test_replicas_give_the_number_of_pods(kind, replicas, pods):
    assert count_pods(build_object(kind, replicas=replicas, template=TEMPLATE)) == {
        f"{kind}/x": pods
    }


@pytest.mark.parametrize("value", ["16", -1, "${N}", 1.5, True, [16], 2**31, float("nan")])
@pytest.mark.parametrize(
    ("kind", "field"), [("Deployment", "replicas"), ("Job", "parallelism"), ("Job", "completions")]
)
def test_a_count_that_is_not_a_whole_number_is_refused(kind, field, value):
    with pytest.raises(BadManifest, match=f"{kind}/x: spec.{field} is .*: use a whole number"):
        count_pods(build_object(kind, template=TEMPLATE, **{field: value}))


@pytest.mark.parametrize(
    ("spec", "pods"),
    [
        ({}, 1),
        ({"completions": 9}, 1),
        ({"parallelism": 4}, 4),
        ({"parallelism": 4, "completions": 2, "completionMode": "Indexed"}, 2),
    ],
)
def test_a_job_runs_no_more_pods_than_its_parallelism_or_its_completions(spec, pods):
    job = build_object("Job", template=TEMPLATE, **spec)
    cron_job = build_object("CronJob", jobTemplate={"spec": job["spec"]})

    assert count_pods(job, cron_job) == {"Job/x": pods, "CronJob/x": pods}


@pytest.mark.parametrize(
    ("workload", "reason"),
    [
        (build_object("Deployment", replicas=0, template=TEMPLATE), "zero replicas"),
        (build_object("Deployment", paused=True, template=TEMPLATE), "paused"),
        (build_object("Job", parallelism=0, template=TEMPLATE), "zero replicas"),
        (build_object("Job", suspend=True, template=TEMPLATE), "suspended"),
        (
            build_object("CronJob", suspend=True, jobTemplate={"spec": {"template": TEMPLATE}}),
            "suspended",
        ),
        (
            build_object("CronJob", jobTemplate={"spec": {"suspend": True, "template": TEMPLATE}}),
            "suspended",
        ),
    ],
)
def test_a_workload_without_pods_gets_a_note(workload, reason):
    assert count_pods(workload) == {}
    assert reason in list_notes(workload)


def test_a_daemon_set_has_one_pod_for_each_node():
    [template] = find_workloads([build_object("DaemonSet", template=TEMPLATE)]).templates

    assert template.per_node
    assert template.metadata["ownerReferences"][0]["kind"] == "DaemonSet"


def test_each_pod_of_a_stateful_set_needs_its_own_claim():
    replaced = {"name": "data", "persistentVolumeClaim": {"claimName": "shared"}}
    stateful_set = build_object(
        "StatefulSet",
        replicas=2,
        ordinals={"start": 5},
        template=build_pod_template(volumes=[replaced]),
        volumeClaimTemplates=CLAIM_TEMPLATES,
    )

    objects = find_workloads([stateful_set]).objects
    created = objects.list_objects(("", "PersistentVolumeClaim"))

    assert [each.title for each in objects.list_all_objects()] == ["StatefulSet/x"]
    assert [each.name for each in created] == ["data-x-5", "data-x-6"]
    assert [list_dependencies(pod) for pod in observe_pods(stateful_set)] == [
        [each.title] for each in created
    ]


def test_two_jobs_with_the_same_gang_name_have_different_owners():
    annotations = {KEYS.group_annotation: "train", KEYS.group_size_annotation: "1"}
    template = {**TEMPLATE, "metadata": {"annotations": annotations}}
    job = build_object("Job", None, {"generateName": "train-"}, template=template)

    first, second = observe_pods(job, job)

    assert first.group.owner_kind == "Job"
    assert first.group.owner != second.group.owner


def test_an_existing_pod_is_checked_without_its_node_and_the_gate_of_mcs():
    pod = build_pod(nodeName="n1", schedulingGates=[{"name": GATE}])
    pod["metadata"]["uid"] = "u"

    [template] = find_workloads([pod]).templates

    assert not {"nodeName", "schedulingGates"} & template.spec.keys()
    assert "already exists" in list_notes(pod)


def test_a_proxy_is_checked_with_the_spec_that_its_user_wrote():
    pod = build_pod(nodeSelector={"disk": "ssd"})
    spec, aside = build_proxy_spec(pod["spec"])
    annotations = {KEYS.removed_fields_annotation: json.dumps(aside)}
    proxy = build_object("Pod", "x", {"annotations": annotations}, **spec)

    assert observe_pods(proxy) == observe_pods(pod)
