"""The rollout status of a Deployment or StatefulSet, and the reason why a pod is not running."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, NamedTuple, cast

from mcs.kubernetes.json_data import Json
from mcs.kubernetes.kinds import CamelCaseStruct, Condition, Kind, Metadata, Object, Pod
from mcs.kubernetes.status.delegate_status import extract_delegate_status

_IMAGE_ERRORS: Final = frozenset({"ErrImageNeverPull", "ImagePullBackOff", "InvalidImageName"})
_CRASH_LOOP: Final = "CrashLoopBackOff"
_REVISION_LABELS: Final = ("pod-template-hash", "controller-revision-hash")
_STARTING: Final = frozenset({"ContainerCreating", "PodInitializing"})


class GenerationMetadata(Metadata, frozen=True, kw_only=True):
    """Object metadata including `generation`, which counts the changes to the spec."""

    generation: int = 0


class WorkloadTemplate(Object, frozen=True, kw_only=True):
    """The pod template of a Deployment or StatefulSet."""

    spec: Json = {}


class WorkloadSpec(CamelCaseStruct, frozen=True, kw_only=True):
    """The desired replica count and the pod template of a Deployment or StatefulSet."""

    replicas: int = 1
    paused: bool = False
    template: WorkloadTemplate = WorkloadTemplate()


class WorkloadStatus(CamelCaseStruct, frozen=True, kw_only=True):
    """The replica counts and conditions that the controller of a workload reports."""

    observed_generation: int = 0
    replicas: int = 0
    updated_replicas: int = 0
    ready_replicas: int = 0
    conditions: tuple[Condition, ...] | None = None


class ReplicatedWorkload(Object, frozen=True, kw_only=True):
    """A Deployment or a StatefulSet."""

    metadata: GenerationMetadata = GenerationMetadata()
    spec: WorkloadSpec = WorkloadSpec()
    status: WorkloadStatus = WorkloadStatus()


DEPLOYMENTS: Final = Kind(ReplicatedWorkload, "Deployment", "deployments", api="apps/v1")
STATEFUL_SETS: Final = Kind(ReplicatedWorkload, "StatefulSet", "statefulsets", api="apps/v1")


class PodProblem(NamedTuple):
    """The reason why a pod is not running.

    Image errors and crash loops are permanent, while other problems may resolve themselves.

    Attributes:
        text: The message of the kubelet or of kube-scheduler.
        is_image_error: Whether the image cannot be pulled.
        is_crash_loop: Whether a container is in a crash loop.
    """

    text: str
    is_image_error: bool = False
    is_crash_loop: bool = False


def get_workload_env_vars(workload: ReplicatedWorkload) -> dict[str, str]:
    """Return the environment variables of all containers in a workload's template, by name."""
    containers = cast(list[Json], workload.spec.template.spec.get("containers") or [])
    variables = [
        variable for item in containers for variable in cast(list[Json], item.get("env") or [])
    ]
    return {str(variable["name"]): str(variable.get("value", "")) for variable in variables}


def describe_pending_rollout(workload: ReplicatedWorkload) -> str:
    """Return why a rollout is incomplete, or "" if all pods are up to date and ready."""
    wanted, status = workload.spec.replicas, workload.status
    for condition in status.conditions or ():
        if (condition.type, condition.status) == ("ReplicaFailure", "True"):
            return condition.message or "pods cannot be created"
    is_observed = status.observed_generation >= workload.metadata.generation
    if (
        is_observed
        and status.replicas == status.updated_replicas == status.ready_replicas == wanted
    ):
        return ""
    ready = min(status.ready_replicas, status.updated_replicas) if is_observed else 0
    return f"{ready} of {wanted} pods are ready"


def select_updated_pods(workload: ReplicatedWorkload, pods: Sequence[Pod]) -> list[Pod]:
    """Return the pods of a workload's newest revision, or none if that revision has no pods yet."""
    status = workload.status
    if status.observed_generation < workload.metadata.generation or not status.updated_replicas:
        return []
    newest = max(pods, key=lambda pod: pod.metadata.creation_timestamp or "", default=None)
    return [pod for pod in pods if newest and _get_revision(pod) == _get_revision(newest)]


def _get_revision(pod: Pod) -> list[str | None]:
    labels = pod.metadata.labels or {}
    return [labels.get(key) for key in _REVISION_LABELS]


def find_pod_problem(pod: Pod) -> PodProblem | None:
    """Return why a pod is not running, or None if it is running or starting."""
    for condition in pod.status.conditions or ():
        if (condition.type, condition.status) == ("PodScheduled", "False"):
            return PodProblem(condition.message or "the pod fits on no node")
    status = extract_delegate_status(pod)
    for container in (*status.init_container_statuses, *status.container_statuses):
        waiting = container.state.waiting
        if waiting and waiting.get("reason") not in _STARTING:
            reason = str(waiting.get("reason", ""))
            text = cast(str, waiting.get("message") or reason)
            return PodProblem(
                text, is_image_error=reason in _IMAGE_ERRORS, is_crash_loop=reason == _CRASH_LOOP
            )
    return None
