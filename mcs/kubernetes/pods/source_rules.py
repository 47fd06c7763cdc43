"""The rules that determine whether an elected pod may run or wait in its source cluster.

The scheduler and the source's agent must agree on these rules, so both call these functions.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Final

from mcs.events.constraints import Dependency
from mcs.events.groups import Group
from mcs.events.observations import ProxyObserved
from mcs.kubernetes.cluster_labels import needs_cluster_labels
from mcs.kubernetes.json_data import Json
from mcs.kubernetes.kinds import Pod
from mcs.kubernetes.objects.dependencies import (
    CONFIG_MAP,
    PRIORITY_CLASS,
    SECRET,
    SERVICE_ACCOUNT,
    STORAGE_CLASS,
)
from mcs.names import SCHEDULER_NAME

MISSING_OBJECT_S: Final = 30.0
"""How long a pod waits for a missing object before its source may schedule the pod anyway.

A pod whose object appears within this time can still run in any cluster. Some objects appear only
after the pod has a node, such as the Secrets of the Secrets Store CSI driver.
"""

DISPENSABLE_KINDS: Final = frozenset({SERVICE_ACCOUNT, PRIORITY_CLASS, STORAGE_CLASS})
"""The kinds of objects whose absence need not keep an admitted pod from starting in its source."""


def can_run_without_delegate(pod: Pod, user_spec: Json, labels: Mapping[str, str]) -> bool:
    """Return whether a real node of the source, which has the cluster `labels`, can run a proxy."""
    # Another webhook or a queue can add a cluster label to the pod's node selector after the pod
    # was gated. No real node has that label, so the pod then needs a delegate.
    return pod.spec.scheduler_name != SCHEDULER_NAME and not needs_cluster_labels(user_spec, labels)


def may_wait_in_source(source: str, pinned_to: str, group: Group | None) -> bool:
    """Return whether a pod's annotations let its source bind the pod without a decision of mcs."""
    return pinned_to in {"", source} and (group is None or group.inferred)


def can_be_bound_without(missing: Iterable[Dependency]) -> bool:
    """Return whether kube-scheduler binds a pod even if these objects are missing."""
    return all(each.kind in {CONFIG_MAP, SECRET} for each in missing)


def can_become_overdue(proxy: ProxyObserved) -> bool:
    """Return whether a missing object could keep the mcs scheduler from trying a pod's source.

    This concerns only the members of groups, because any other pod simply loses its gate.
    """
    group = proxy.group
    if group is None or not proxy.may_stay:
        return False
    if proxy.missing:
        # If a missing object keeps this pod from being bound, the rest of its gang or inferred
        # group would start without it.
        return can_be_bound_without(proxy.missing) or not (group.inferred or group.size > 1)
    return not group.inferred and any(each.kind in DISPENSABLE_KINDS for each in proxy.dependencies)
