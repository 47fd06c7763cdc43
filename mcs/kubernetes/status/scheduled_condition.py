"""The condition that shows why a proxy is waiting, which is normally `PodScheduled`.

The condition has reasons that are specific to mcs. It never has the reason `Unschedulable`, because
that would make cluster autoscalers add nodes in the source.

A proxy that is bound or has lost its gate uses the `Ready` condition instead. The source's own
scheduler writes `PodScheduled` for a pod without a gate, and autoscalers depend on that condition.
"""

from __future__ import annotations

from typing import Final

from mcs.kubernetes.json_data import Json
from mcs.kubernetes.kinds import Condition, Pod
from mcs.kubernetes.pod_phase import get_phase
from mcs.kubernetes.pod_state import is_hidden_from_kube_scheduler
from mcs.kubernetes.pods.constraints import list_non_mcs_scheduling_gates
from mcs.kubernetes.status import delegate_status
from mcs.kubernetes.status.container_statuses import diff_container_statuses
from mcs.kubernetes.status.delegate_start import POD_SCHEDULED
from mcs.kubernetes.status.delegate_status import DelegateStatus
from mcs.kubernetes.status.reachability import READY
from mcs.kubernetes.status.status_patch import build_status_patch, diff_conditions

WAITING_FOR_CLUSTER: Final = "WaitingForCluster"
WAITING_FOR_DELEGATE: Final = "WaitingForDelegate"
DELEGATE_REJECTED: Final = "DelegateRejected"
_MAX_MESSAGE: Final = 1000


def build_waiting_condition(proxy: Pod, reason: str, message: str) -> Condition:
    """Build the condition of a waiting proxy, which is either `PodScheduled` or `Ready`."""
    type = POD_SCHEDULED if is_hidden_from_kube_scheduler(proxy) else READY
    return Condition(type=type, status="False", reason=reason, message=message[:_MAX_MESSAGE])


def build_waiting_condition_patch(proxy: Pod, *, reason: str, message: str, at: str) -> Json | None:
    """Return the patch that shows why a proxy waits, and clears an earlier attempt's containers.

    Return None if the proxy is up to date or has finished. Also return None if another controller
    gates the proxy, because Kubernetes reports that itself.
    """
    if list_non_mcs_scheduling_gates(proxy.spec) or get_phase(proxy).ended:
        return None
    changes = diff_container_statuses(
        proxy, delegate_status.extract_delegate_status(proxy), DelegateStatus()
    )
    if changed := diff_conditions(proxy, [build_waiting_condition(proxy, reason, message)], at=at):
        changes["conditions"] = changed
    return build_status_patch(proxy, changes=changes)
