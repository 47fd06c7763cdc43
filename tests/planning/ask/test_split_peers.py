"""`mcs ask` keeps peers in one cluster, and adds a note if they would still be split."""

import pytest

from tests.planning.ask.manifests import (
    ELECT,
    KEYS,
    deployment,
    federation,
    job,
    manifest,
    nodes,
    submit,
    template,
)

PEERS = {"subdomain": "workers"}
SPREAD = {**ELECT, KEYS.group_placement_annotation: "spread"}


def predict(*documents):
    """Return the clusters in which the pods start, and whether the answer mentions a split."""
    result = submit(federation(a=nodes(3, cpu=8, gpu=1), b=nodes(1, cpu=32, gpu=4)), *documents)
    assert result.answer == "starts"
    has_note = any("different clusters (a, b)" in n for each in result.answers for n in each.notes)
    return {cluster for each in result.answers for cluster in each.starts}, has_note


def kubeflow_job(kind, field, leader, annotations=ELECT):
    roles = {
        leader: {"template": template(annotations=annotations, gpu=1)},
        "Worker": {"replicas": 3, "template": template(gpu=1)},
    }
    version = "v2beta1" if kind == "MPIJob" else "v1"
    return manifest(f"kubeflow.org/{version}", kind, spec={f"{field}ReplicaSpecs": roles})


@pytest.mark.parametrize(
    "document",
    [
        job(4, spec=PEERS, gpu=1),
        kubeflow_job("PyTorchJob", "pytorch", "Master"),
        kubeflow_job("TFJob", "tf", "Chief"),
        kubeflow_job("MPIJob", "mpi", "Launcher"),
    ],
)
def test_peers_start_in_the_cluster_that_fits_them_all(document):
    assert predict(document) == ({"b"}, False)


def test_independent_pods_and_separate_runs_use_several_clusters():
    runs = job(4, "one", PEERS, gpu=1), job(3, "two", PEERS, gpu=1)

    assert predict(job(7, gpu=1)) == predict(*runs) == ({"a", "b"}, False)


@pytest.mark.parametrize(
    "document",
    [
        job(7, spec=PEERS, annotations=SPREAD, gpu=1),
        deployment(7, kind="StatefulSet", more={"serviceName": "db"}, gpu=1),
        kubeflow_job("PyTorchJob", "pytorch", "Master", annotations={}),
    ],
)
def test_split_peers_get_a_note(document):
    assert predict(document) == ({"a", "b"}, True)
