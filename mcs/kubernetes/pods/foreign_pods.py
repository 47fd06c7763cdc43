"""Pods of others on a virtual node, for which the agent acts as the kubelet.

Kubernetes makes a pod for each node for a DaemonSet that tolerates all taints. It updates the other
pods of the DaemonSet only while this one is available too. So the agent shows such a pod as
running, and says in its status that nothing runs there. It rejects any other pod, as a kubelet
rejects one that it cannot run.
"""

from __future__ import annotations

from collections.abc import Sequence
from enum import Enum
from typing import Final

from mcs.kubernetes.json_data import Json
from mcs.kubernetes.kinds import Condition, Container, Pod
from mcs.kubernetes.observations import phase_of
from mcs.kubernetes.pods.ownership import of_daemon_set, tolerates_as_proxy
from mcs.kubernetes.status.reachability import is_ready
from mcs.kubernetes.status.status_patch import condition_changes, patch_of
from mcs.names import SCHEDULER_NAME

REJECTED: Final = "VirtualNode"
_CONDITIONS: Final = (
    "PodReadyToStartContainers",
    "Initialized",
    "ContainersReady",
    "Ready",
)


class Step(Enum):
    """What a kubelet would do next with a pod."""

    BIND = "bind"
    SHOW = "show"  # its status, see ``shown``
    REMOVE = "remove"  # its containers have ended, so delete the object


def next_step(pod: Pod) -> Step | None:
    """The next step for a pod of others on a virtual node; None: there is nothing to do."""
    if pod.metadata.deletion_timestamp:
        # Without a grace period, only finalizers keep the object.
        return Step.REMOVE if pod.metadata.deletion_grace_period_seconds else None
    if not pod.spec.node_name:
        waits = pod.spec.scheduling_gates or pod.spec.scheduler_name == SCHEDULER_NAME
        # With the toleration of proxies, the Binding would make the pod a proxy without admission.
        return None if waits or tolerates_as_proxy(pod) else Step.BIND
    return None if phase_of(pod).ended or (is_ready(pod) and of_daemon_set(pod)) else Step.SHOW


def shown(pod: Pod, *, at: str) -> Json | None:
    """The status patch for ``Step.SHOW``. ``at``: the present time."""
    node = pod.spec.node_name
    if not of_daemon_set(pod):
        message = f"Pod was rejected: node {node} stands for another cluster: only mcs uses it"
        changes: Json = {"phase": "Failed", "reason": REJECTED, "message": message}
        return patch_of(pod, changes=changes)
    since = pod.status.start_time or at
    wanted = [Condition(type=type, status="True") for type in _CONDITIONS]
    return patch_of(
        pod,
        changes={
            "phase": "Running",
            "message": f"nothing runs here: node {node} stands for another cluster",
            "startTime": since,
            "conditions": condition_changes(pod, wanted, at=at),
            "containerStatuses": _running(pod.spec.containers, since),
            "initContainerStatuses": _running(pod.spec.init_containers or (), since, init=True),
        },
    )


def _running(containers: Sequence[Container], since: str, *, init: bool = False) -> list[Json]:
    """Statuses as after a successful start; ordinary init containers have ended."""
    ended = {"exitCode": 0, "reason": "Completed", "startedAt": since, "finishedAt": since}
    statuses: list[Json] = []
    for container in containers:
        runs = not init or container.restart_policy == "Always"
        statuses.append(
            {
                "name": container.name,
                "image": container.image,
                "imageID": "",
                "restartCount": 0,
                "ready": True,
                "started": runs,
                "state": {"running": {"startedAt": since}} if runs else {"terminated": ended},
            }
        )
    return statuses
