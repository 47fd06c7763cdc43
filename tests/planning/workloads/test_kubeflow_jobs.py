"""The pods of the jobs of the Kubeflow Training Operator and the MPI Operator."""

import pytest

from mcs.planning.workloads.discovery import find_workloads
from tests.planning.workloads.sample_objects import (
    MI,
    build_object,
    build_pod_template,
    count_pods,
    observe_pods,
)

ROLE = {"template": build_pod_template()}


@pytest.mark.parametrize(
    ("kind", "prefix"),
    [
        ("JAXJob", "jax"),
        ("PaddleJob", "paddle"),
        ("PyTorchJob", "pytorch"),
        ("TFJob", "tf"),
        ("XGBoostJob", "xgb"),
    ],
)
def test_each_role_has_its_replicas_unless_the_job_is_suspended(kind, prefix):
    spec = {f"{prefix}ReplicaSpecs": {"Master": ROLE, "Worker": {**ROLE, "replicas": 8}}}

    assert count_pods(build_object(kind, **spec)) == {f"{kind}/x Master": 1, f"{kind}/x Worker": 8}
    assert count_pods(build_object(kind, runPolicy={"suspend": True}, **spec)) == {}


def test_a_pytorch_worker_has_an_init_container_only_if_there_is_a_master():
    def get_worker_requests(**roles):
        return observe_pods(build_object("PyTorchJob", pytorchReplicaSpecs=roles))[-1].requests

    assert get_worker_requests(Master=ROLE, Worker=ROLE) == {"cpu": 50, "memory": 10 * MI}
    assert get_worker_requests(Worker=ROLE) == {}


@pytest.mark.parametrize(("version", "storage"), [("v1", 5 * 1024 * MI), ("v2beta1", None)])
def test_an_mpi_job_has_no_workers_by_default(version, storage):
    job = build_object("MPIJob", mpiReplicaSpecs={"Launcher": ROLE, "Worker": ROLE})

    [launcher] = observe_pods(job | {"apiVersion": f"kubeflow.org/{version}"})

    assert launcher.requests.get("ephemeral-storage") == storage


def test_pods_on_the_host_network_use_the_port_that_the_controller_adds():
    roles = {"Worker": {"template": build_pod_template(hostNetwork=True)}}

    [template] = find_workloads([build_object("PyTorchJob", pytorchReplicaSpecs=roles)]).templates

    assert template.spec["containers"][0]["ports"][0]["hostPort"] == 23456
