"""The status that a kubelet reports for a pod whose containers are all in the same state."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from mcs.kubernetes.kinds import Pod


def pod_status(
    pod: Pod, phase: str, state: Mapping[str, Any], started: str | None, now: str
) -> dict[str, Any]:
    """Build a pod status with the phase, conditions and container statuses.

    Args:
        pod: The pod.
        phase: The pod's phase.
        state: The state of every container, such as `{"running": {...}}`.
        started: The pod's start time, if it has one.
        now: The transition time of the conditions.
    """
    ready = "True" if phase == "Running" else "False"
    conditions = [("Initialized", "True"), ("Ready", ready), ("ContainersReady", ready)]
    return {
        "phase": phase,
        "startTime": started,
        "conditions": [
            {"type": type, "status": status, "lastTransitionTime": now}
            for type, status in conditions
        ],
        "containerStatuses": [
            {
                "name": container.name,
                "state": dict(state),
                "ready": phase == "Running",
                "started": phase == "Running",
                "restartCount": 0,
                "image": "",
                "imageID": "",
            }
            for container in pod.spec.containers
        ],
    }
