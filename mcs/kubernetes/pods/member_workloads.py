"""The facts about a group member's workload that determine whether the group can restart.

Sources: `reconcilePods` in KubeRay; `ReconcilePods` in the Kubeflow Training Operator.
"""

from __future__ import annotations

from typing import Final

import msgspec

from mcs.events.groups import ALWAYS_REPLACED, Group
from mcs.kubernetes.json_data import Json
from mcs.kubernetes.kinds import Pod
from mcs.kubernetes.pods.delegate_sets import find_controller, find_workload
from mcs.kubernetes.pods.inferred_groups import ELASTIC_KINDS, RAY_CLUSTER, find_workload_name
from mcs.kubernetes.pods.peer_addresses import has_elastic_size

# A kind has at most 63 characters and a name 253, but the API server does not check this in an
# owner reference.
MAX_WORKLOAD_LENGTH: Final = 63 + 1 + 253

_REVISION_LABELS: Final = (
    "pod-template-hash",
    "controller-revision-hash",
    "rollouts-pod-template-hash",
)
_RAY_SUBMITTER: Final = "ray-job-submitter"


def add_workload(group: Group | None, pod: Pod, spec: Json) -> Group | None:
    """Return `group` with its workload fields filled in from the pod's owner, labels and spec.

    `retries` stays 0 for the pod of a Job, because only the Job shows how many retries are left.
    `spec` is the complete spec of the pod, or is empty if the agent no longer has it.
    """
    if group is None:
        return None
    labels = pod.metadata.labels or {}
    name = group.name if group.inferred else find_workload_name(labels, {})
    return msgspec.structs.replace(
        group,
        workload=_format_workload(pod)[:MAX_WORKLOAD_LENGTH],
        job_set=labels.get("jobset.sigs.k8s.io/jobset-name", ""),
        revision=next((labels[key] for key in _REVISION_LABELS if key in labels), ""),
        retries=ALWAYS_REPLACED if _is_always_replaced(pod) else 0,
        elastic=name.partition("/")[0] in ELASTIC_KINDS or has_elastic_size(spec),
    )


def _format_workload(pod: Pod) -> str:
    """Return the workload of a pod as kubectl names it, or "" for a bare pod."""
    owner, workload = find_controller(pod.metadata), find_workload(pod.metadata)
    if owner is None:
        return ""
    kind, api_group = workload.kind.lower(), owner.api_version.rpartition("/")[0]
    # Volcano and OpenKruise reuse the names of built-in kinds, which kubectl would prefer.
    if kind in {"job", "statefulset"} and "." in api_group:
        kind = f"{kind}.{api_group}"
    return f"{kind}/{workload.name}"


def _is_always_replaced(pod: Pod) -> bool:
    """Return whether a pod's controller replaces any number of evicted pods."""
    owner, policy = find_controller(pod.metadata), pod.spec.restart_policy or "Always"
    if owner is None or owner.kind == "Job":
        return False
    if owner.api_version == "v1":
        # A pod or a ConfigMap can own a pod, but does not recreate it.
        return owner.kind == "ReplicationController"
    if owner.kind == RAY_CLUSTER:
        # KubeRay does not recreate a head that runs the submitter of its RayJob as a sidecar.
        return all(container.name != _RAY_SUBMITTER for container in pod.spec.containers)
    if owner.api_version.startswith("kubeflow.org/"):
        # Losing a worker can fail an MPIJob's launcher, or a job with `restartPolicy: Never`.
        return owner.kind != "MPIJob" and policy != "Never"
    return policy == "Always"
