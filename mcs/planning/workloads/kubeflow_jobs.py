"""The pods that the jobs of the Kubeflow Training Operator and of the MPI Operator create.

Sources: pkg/apis/kubeflow.org/v1/*_defaults.go and pkg/controller.v1 in Training Operator 1.9;
pkg/apis/kubeflow/v2beta1/default.go and pkg/controller in MPI Operator 0.8.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final, NamedTuple

from mcs.kubernetes.json_data import Json
from mcs.kubernetes.objects.dependencies import SERVICE_ACCOUNT
from mcs.planning.workloads.containers import add_default_port, append_to_spec, update_spec
from mcs.planning.workloads.lifecycle import has_finished, is_suspended
from mcs.planning.workloads.manifest_objects import Fields, ManifestObject
from mcs.planning.workloads.native import build_job_template
from mcs.planning.workloads.pod_schema import get_pod_template
from mcs.planning.workloads.rules import RuleContext, RuleTable
from mcs.planning.workloads.templates import PodTemplate, build_template


class _Framework(NamedTuple):
    """The differences between the kinds of jobs.

    Attributes:
        replicas_field: The field of the spec that maps each role to its replicas.
        other_fields: The other fields of the spec, except `runPolicy`.
        port: The container name, port name and number of the port that the controller adds.
    """

    replicas_field: str
    other_fields: str = ""
    port: tuple[str, str, int] | None = None


_FRAMEWORKS: Final = {
    "JAXJob": _Framework("jaxReplicaSpecs", "", ("jax", "jaxjob-port", 6666)),
    "MPIJob": _Framework(
        "mpiReplicaSpecs",
        """cleanPodPolicy launcherCreationPolicy mainContainer mpiImplementation
        runLauncherAsWorker slotsPerWorker sshAuthMountPath""",
    ),
    "PaddleJob": _Framework("paddleReplicaSpecs", "elasticPolicy", ("paddle", "master", 36543)),
    "PyTorchJob": _Framework(
        "pytorchReplicaSpecs", "elasticPolicy nprocPerNode", ("pytorch", "pytorchjob-port", 23456)
    ),
    "TFJob": _Framework(
        "tfReplicaSpecs", "enableDynamicWorker successPolicy", ("tensorflow", "tfjob-port", 2222)
    ),
    "XGBoostJob": _Framework("xgbReplicaSpecs", "", ("xgboost", "xgboostjob-port", 9999)),
}
_WAIT_FOR_MASTER: Final[Json] = {
    "name": "init-pytorch",
    "resources": {
        "requests": {"cpu": "50m", "memory": "10Mi"},
        "limits": {"cpu": "100m", "memory": "20Mi"},
    },
}
_DELIVER_KUBECTL: Final[Json] = {
    "name": "kubectl-delivery",
    "resources": {"limits": {"cpu": "100m", "memory": "512Mi", "ephemeral-storage": "5Gi"}},
}


def _expand_job(job: ManifestObject, context: RuleContext) -> Iterator[PodTemplate]:
    framework = _FRAMEWORKS[job.kind]
    spec = context.get_spec(job, f"runPolicy {framework.replicas_field} {framework.other_fields}")
    if has_finished(job, context) or is_suspended(
        spec.get_object("runPolicy"), context, queued=job
    ):
        return
    roles = spec.get_object(framework.replicas_field, required=True)
    if not roles.data:
        raise spec.build_error(framework.replicas_field, "is empty: add a role such as Worker")
    has_master = any(role.lower() == "master" for role in roles.data)
    for role in roles.data:
        template = _build_role(job, role, roles.get_object(role), context)
        if job.kind == "PyTorchJob" and role.lower() == "worker" and has_master:
            template = append_to_spec(template, "initContainers", _WAIT_FOR_MASTER)
        yield add_default_port(template, *framework.port) if framework.port else template
    if spec.get_object("elasticPolicy").has("metrics"):
        context.notes.append(
            "an autoscaler can change the number of workers, and mcs checks the declared replicas"
        )


def _build_role(
    job: ManifestObject, role: str, replicas: Fields, context: RuleContext
) -> PodTemplate:
    context.report_unknown_fields(replicas, "replicas restartPolicy template")
    declared, is_mpi = get_pod_template(replicas), job.kind == "MPIJob"
    is_launcher = is_mpi and role.lower() == "launcher"
    pods = replicas.get_count("replicas", 0 if is_mpi and not is_launcher else 1)
    labels = {
        "training.kubeflow.org/job-name": job.unique_name,
        "training.kubeflow.org/replica-type": role.lower(),
    }
    template = build_template(job, declared, 1 if is_launcher else pods, role=role, labels=labels)
    launcher_name = f"{job.unique_name}-launcher"
    if is_launcher and job.api_version == "kubeflow.org/v1":
        template = append_to_spec(template, "initContainers", _DELIVER_KUBECTL)
        account = str(template.spec.get("serviceAccountName") or launcher_name)
        context.create_object(SERVICE_ACCOUNT, account)
        template = update_spec(template, serviceAccountName=account)
    elif is_launcher:
        template = build_job_template(
            job, declared, 1, name=launcher_name, role=role, labels=labels
        )
    # The role's `restartPolicy` replaces that of the pod template. For `ExitCode`, the controller
    # itself replaces failed pods. The defaults differ by kind, but none of them is `Always`.
    policy = replicas.get_text("restartPolicy", "Never")
    return update_spec(template, restartPolicy="Never" if policy == "ExitCode" else policy)


RULES: Final[RuleTable] = {("kubeflow.org", kind): _expand_job for kind in _FRAMEWORKS}
