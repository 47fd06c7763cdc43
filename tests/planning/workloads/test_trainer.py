"""The pods of a TrainJob of Kubeflow Trainer."""

import pytest

from mcs.planning.workloads.discovery import find_workloads
from tests.planning.workloads.sample_objects import (
    GPU,
    KEYS,
    build_object,
    build_pod_template,
    list_notes,
    list_skipped,
    observe_pods,
)
from tests.planning.workloads.workflow_manifests import is_elected

ELECTED = {"metadata": {"annotations": {KEYS.elect_annotation: ""}}}


def build_job(name, ancestor=None, requests=None, **fields):
    labels = {"trainer.kubeflow.org/trainjob-ancestor-step": ancestor} if ancestor else {}
    pod = build_pod_template(requests, {"name": "node"})
    template = {"metadata": {"labels": labels}, "spec": {"template": pod}}
    return {"name": name, "template": template, **fields}


def build_runtime(*jobs, kind="ClusterTrainingRuntime", **policy):
    template = {"spec": {"replicatedJobs": jobs or [build_job("node", "trainer")]}}
    return build_object(kind, "torch", {"namespace": "other"}, mlPolicy=policy, template=template)


def build_train_job(kind=None, **spec):
    return build_object("TrainJob", runtimeRef={"name": "torch", "kind": kind}, **spec)


@pytest.mark.parametrize("kind", ["ClusterTrainingRuntime", "TrainingRuntime"])
def test_a_train_job_is_skipped_without_its_runtime(kind):
    in_other_namespace = build_runtime(kind="TrainingRuntime")

    skipped = list_skipped(build_train_job(kind), in_other_namespace)

    assert f"{kind}/torch, which is not in the manifest" in skipped


@pytest.mark.parametrize(("nodes", "default", "pods"), [(16, 2, 16), (None, 2, 2), (None, None, 1)])
def test_the_number_of_nodes_comes_from_the_train_job_or_else_from_the_runtime(
    nodes, default, pods
):
    trainer = {"numNodes": nodes, "resourcesPerNode": {"limits": {GPU: 8}}}

    found = observe_pods(
        build_train_job(trainer=trainer), build_runtime(numNodes=default, torch={})
    )

    assert [(pod.requests, pod.group.name) for pod in found] == [({GPU: 8}, "JobSet/x")] * pods


@pytest.mark.parametrize(("is_node", "gpus"), [(True, [8, 8, 8, 8]), (False, [8, 0, 0, 0, 0])])
def test_an_mpi_launcher_can_count_as_one_of_the_nodes(is_node, gpus):
    jobs = build_job("launcher", "trainer"), build_job("node")
    runtime = build_runtime(*jobs, mpi={"runLauncherAsNode": is_node})
    job = build_train_job(trainer={"numNodes": 4, "resourcesPerNode": {"limits": {GPU: 8}}})

    assert [pod.requests.get(GPU, 0) for pod in observe_pods(job, runtime)] == gpus


def test_initializers_run_in_an_earlier_stage():
    runtime = build_runtime(
        build_job("data", "dataset-initializer", replicas=5),
        build_job("node", "trainer", dependsOn=[{"name": "data", "status": "Complete"}]),
    )

    templates = find_workloads([runtime, build_train_job(trainer={"numNodes": 3})]).templates

    assert [(each.stage, each.pods) for each in templates] == [(0, 1), (1, 3)]


def test_a_note_says_that_versions_differ_if_the_runtime_has_other_resources():
    runtime = build_runtime(build_job("node", "trainer", {"cpu": 2}))
    job = build_train_job(trainer={"resourcesPerNode": {"limits": {GPU: 8}}})

    assert observe_pods(job, runtime)[0].requests == {"cpu": 2000, GPU: 8}
    assert "Trainer 2.2" in list_notes(job, runtime)


def test_patches_and_overrides_change_only_their_own_train_job():
    pod = {**ELECTED, "spec": {"nodeSelector": {"gpu": "h100"}}}
    jobs = [{"name": "node", "template": {"spec": {"template": pod}}}]
    patch = {"trainingRuntimeSpec": {"template": {"spec": {"replicatedJobs": jobs}}}}
    documents = [
        build_train_job(name="a", runtimePatches=[patch]),
        build_train_job(name="b", podTemplateOverrides=[{"targetJobs": [{"name": "node"}], **pod}]),
        build_train_job(name="c"),
        build_runtime(),
    ]

    templates = find_workloads(documents).templates

    assert [is_elected(each) for each in templates] == [True, True, False]
    assert ["nodeSelector" in each.spec for each in templates] == [True, True, False]


def test_the_coscheduling_policy_names_the_gang_of_a_train_job():
    runtime = build_runtime()
    runtime["spec"]["podGroupPolicy"] = {"coscheduling": {}}
    size = {"metadata": {"annotations": {KEYS.group_size_annotation: "1"}}}
    job = build_train_job(podTemplateOverrides=[{"targetJobs": [{"name": "node"}], **size}])

    assert observe_pods(job, runtime)[0].group.name == "x"
