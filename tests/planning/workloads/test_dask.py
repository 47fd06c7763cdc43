"""Tests of the pods that the Dask operator creates."""

from tests.planning.workloads.workflow_manifests import (
    ELECT,
    build_object,
    find_pods,
    is_elected,
    list_stages,
    list_stages_and_reasons,
)

POD = "spec: {containers: [{name: c, image: i}]}"
CLUSTER = f"{{scheduler: {{{POD}}}, worker: {{replicas: 3, {POD}}}}}"


def dask(kind, spec, **metadata):
    """Return an object of the Dask operator."""
    return build_object("kubernetes.dask.org/v1", kind, spec, **metadata)


def test_a_job_runs_its_pod_beside_a_scheduler_and_the_workers():
    job = dask("DaskJob", f"{{job: {{{POD}}}, cluster: {{spec: {CLUSTER}}}}}")
    assert list_stages(job) == [{"scheduler": 1, "worker": 3, "job": 1}]
    assert list_stages(job | {"status": {"jobStatus": "Successful"}}) == []


def test_a_worker_group_has_one_worker_by_default_and_inherits_its_own_annotations():
    group = dask("DaskWorkerGroup", f"{{cluster: c, worker: {{{POD}}}}}", annotations={ELECT: ""})
    assert list_stages(group) == [{"worker": 1}]
    assert is_elected(find_pods(group)["worker"])


def test_inner_metadata_overrides_the_metadata_of_the_job():
    job = dask(
        "DaskJob",
        f"{{job: {{{POD}}}, cluster: {{spec: {CLUSTER}}}}}",
        labels={"from": "job"},
    )
    job["spec"]["cluster"]["metadata"] = {"labels": {"from": "cluster"}}
    job["spec"]["cluster"]["spec"]["worker"]["metadata"] = {"labels": {"from": "worker"}}
    labels = {role: pod.metadata["labels"]["from"] for role, pod in find_pods(job).items()}
    assert labels == {"job": "job", "scheduler": "cluster", "worker": "worker"}


def test_an_autoscaler_raises_the_workers_to_its_minimum():
    autoscaler = dask("DaskAutoscaler", "{cluster: x, minimum: 5, maximum: 9}")
    assert list_stages(dask("DaskCluster", CLUSTER), autoscaler) == [{"scheduler": 1, "worker": 5}]
    stages, (reason,) = list_stages_and_reasons(dask("DaskCluster", CLUSTER, name="y"), autoscaler)
    assert stages == [{"scheduler": 1, "worker": 3}]
    assert "DaskCluster/x" in reason
