"""The rules that determine whether an elected pod may run or wait in its source cluster.

The scheduler and the source's agent must agree on these rules, so both call these functions.
"""

from __future__ import annotations

from collections.abc import Mapping

from mcs.events.groups import Group
from mcs.kubernetes.cluster_labels import needs_cluster_labels
from mcs.kubernetes.json_data import Json
from mcs.kubernetes.kinds import Pod
from mcs.names import SCHEDULER_NAME


def can_run_without_delegate(pod: Pod, user_spec: Json, labels: Mapping[str, str]) -> bool:
    """Return whether a real node of the source, which has the cluster `labels`, can run a proxy."""
    # Another webhook or a queue can add a cluster label to the pod's node selector after the pod
    # was gated. No real node has that label, so the pod then needs a delegate.
    return pod.spec.scheduler_name != SCHEDULER_NAME and not needs_cluster_labels(user_spec, labels)


def may_wait_in_source(source: str, pinned_to: str, group: Group | None) -> bool:
    """Return whether a pod's annotations let its source bind the pod without a decision of mcs."""
    return pinned_to in {"", source} and (group is None or group.inferred)
