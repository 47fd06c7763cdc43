"""Removal of the values that a cloud provider's admission webhooks write into a pod.

These values select a scheduler or a profile that only the source cluster has. In another cluster,
no scheduler would handle the pod. A target that needs such values has a webhook that adds its own.
`managedFields` cannot identify the scheduler name, because the field has a default value.
"""

from __future__ import annotations

from typing import Final

from mcs.kubernetes.json_data import Json
from mcs.kubernetes.pods.proxy import DEFAULT_SCHEDULER

GKE_SCHEDULER: Final = "gke.io/optimize-utilization-scheduler"
"""The scheduler name that GKE sets with the autoscaling profile `optimize-utilization`."""
FARGATE_SCHEDULER: Final = "fargate-scheduler"
FARGATE_PROFILE_LABEL: Final = "eks.amazonaws.com/fargate-profile"

_FARGATE_PRIORITY_CLASS: Final = "system-node-critical"


def remove_cloud_admission_values(spec: Json, labels: dict[str, str]) -> None:
    """Remove the values that GKE and EKS Fargate added to a pod's spec and labels, in place."""
    scheduler = spec.get("schedulerName")
    if scheduler in {GKE_SCHEDULER, FARGATE_SCHEDULER}:
        spec["schedulerName"] = DEFAULT_SCHEDULER
    if scheduler == FARGATE_SCHEDULER:
        labels.pop(FARGATE_PROFILE_LABEL, None)
        # Fargate gives this class to all of its pods, because each pod has its own node. In another
        # cluster, the class would let the pod preempt any other pod.
        if spec.get("priorityClassName") == _FARGATE_PRIORITY_CLASS:
            del spec["priorityClassName"]
            spec.pop("priority", None)
