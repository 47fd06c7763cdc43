"""Kubelet behavior for foreign pods, which are pods on a virtual node that are not proxies.

A DaemonSet that tolerates all taints gets a pod on every node, including virtual nodes. Its rolling
update proceeds only while that pod is available. The agent therefore reports such a pod as running,
with a status message that nothing runs on the node. The agent rejects any other foreign pod, as a
kubelet rejects a pod that it cannot run.
"""

from __future__ import annotations

from collections.abc import Sequence
from enum import Enum
from typing import Final

from mcs.kubernetes.json_data import Json
from mcs.kubernetes.kinds import Condition, Container, Pod
from mcs.kubernetes.ownership import is_daemon_set_pod
from mcs.kubernetes.pod_phase import get_phase
from mcs.kubernetes.pod_state import has_proxy_toleration
from mcs.kubernetes.status.reachability import is_ready
from mcs.kubernetes.status.status_patch import build_status_patch, diff_conditions
from mcs.names import SCHEDULER_NAME

VIRTUAL_NODE_REASON: Final = "VirtualNode"
_CONDITIONS: Final = (
    "PodReadyToStartContainers",
    "Initialized",
    "ContainersReady",
    "Ready",
)


class NonProxyPodAction(Enum):
    """The agent's next action for a pod that is on a virtual node but is not a proxy.

    Attributes:
        BIND: Bind the pod to its virtual node.
        WRITE_STATUS: Write the status from `build_non_proxy_status_patch`.
        REMOVE: Finish the deletion of the pod, as a kubelet does once the containers have stopped.
    """

    BIND = "bind"
    WRITE_STATUS = "show"
    REMOVE = "remove"


def choose_non_proxy_pod_action(pod: Pod) -> NonProxyPodAction | None:
    """Return the next action for a non-proxy pod on a virtual node, or None if there is none."""
    if pod.metadata.deletion_timestamp:
        # If the grace period is already zero, only finalizers keep the pod, and another delete
        # request would have no effect.
        return NonProxyPodAction.REMOVE if pod.metadata.deletion_grace_period_seconds else None
    if not pod.spec.node_name:
        waits = pod.spec.scheduling_gates or pod.spec.scheduler_name == SCHEDULER_NAME
        # Do not bind a pod that has the toleration that mcs gives to proxies. On a virtual node,
        # such a pod would count as a proxy, although it never passed the admission checks for
        # proxies.
        return None if waits or has_proxy_toleration(pod) else NonProxyPodAction.BIND
    return (
        None
        if get_phase(pod).ended or (is_ready(pod) and is_daemon_set_pod(pod))
        else NonProxyPodAction.WRITE_STATUS
    )


def build_non_proxy_status_patch(pod: Pod, *, at: str) -> Json | None:
    """Return the status patch that marks a DaemonSet pod as running and any other pod as failed.

    `at` is the current time in RFC 3339 format.
    """
    node = pod.spec.node_name
    if not is_daemon_set_pod(pod):
        message = (
            f"Pod was rejected: node {node} stands for another cluster, and runs only pods that "
            "mcs has placed"
        )
        changes: Json = {"phase": "Failed", "reason": VIRTUAL_NODE_REASON, "message": message}
        return build_status_patch(pod, changes=changes)
    since = pod.status.start_time or at
    wanted = [Condition(type=type, status="True") for type in _CONDITIONS]
    return build_status_patch(
        pod,
        changes={
            "phase": "Running",
            "message": f"nothing runs here: node {node} stands for another cluster",
            "startTime": since,
            "conditions": diff_conditions(pod, wanted, at=at),
            "containerStatuses": _build_started_statuses(pod.spec.containers, since),
            "initContainerStatuses": _build_started_statuses(
                pod.spec.init_containers or (), since, init=True
            ),
        },
    )


def _build_started_statuses(
    containers: Sequence[Container], since: str, *, init: bool = False
) -> list[Json]:
    """Build container statuses for a successful start, with regular init containers completed."""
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
