"""The container statuses that a proxy copies from its delegate."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, cast

import msgspec

from mcs.kubernetes.json_data import Json
from mcs.kubernetes.kinds import NOTHING, Container, Pod, PodSpec
from mcs.kubernetes.status.delegate_status import ContainerStatus, DelegateStatus

_EPHEMERAL: Final = "ephemeral_containers"
_GROUPS: Final = (
    ("containerStatuses", "container_statuses", "containers"),
    ("initContainerStatuses", "init_container_statuses", "init_containers"),
    ("ephemeralContainerStatuses", "ephemeral_container_statuses", _EPHEMERAL),
)
"""For each kind of container: its JSON key, its status attribute and its spec attribute."""


def diff_container_statuses(proxy: Pod, current: DelegateStatus, observed: DelegateStatus) -> Json:
    """Return the container status lists of a proxy that must change to match its delegate.

    Containers that the target injected are omitted. An unbound proxy loses the statuses of an
    earlier delegate.

    Args:
        proxy: The proxy.
        current: The current status of the proxy.
        observed: The status of the delegate.
    """
    changes: Json = {}
    for key, field, group in _GROUPS:
        containers = {item.name: item for item in getattr(proxy.spec, group) or ()}
        old = {item.name: item for item in cast(Sequence[ContainerStatus], getattr(current, field))}
        statuses = []
        for item in cast(Sequence[ContainerStatus], getattr(observed, field)):
            if item.name not in containers:
                continue
            before = old.get(item.name)
            final = before is not None and _is_final(
                before, containers[item.name], proxy.spec, ephemeral=group is _EPHEMERAL
            )
            # The API server would reject the whole patch if a finished container changed state.
            statuses.append(before if before and final and item.state.terminated is None else item)
        if statuses != list(old.values()) and (statuses or not proxy.spec.node_name):
            changes[key] = [_to_complete_json(item) for item in statuses] or None
    return changes


def _is_final(
    status: ContainerStatus, container: Container, spec: PodSpec, *, ephemeral: bool
) -> bool:
    """Return whether a container has terminated and cannot restart.

    The API server rejects any other state for such a container (`ContainerShouldRestart` in
    k8s.io/kubernetes/pkg/api/v1/pod/util.go). A container with restart rules can always restart.
    """
    if status.state.terminated is None:
        return False
    if ephemeral:
        return True
    if container.restart_policy_rules != NOTHING:
        return False
    match container.restart_policy or spec.restart_policy:
        case "Never":
            return True
        case "OnFailure":
            return not status.state.terminated.get("exitCode")
        case _:
            return False


def _to_complete_json(item: ContainerStatus) -> Json:
    """Return a container status as JSON, with all fields that the API server always includes."""
    defaults: Json = {"ready": False, "restartCount": 0, "image": "", "imageID": ""}
    return defaults | {"state": {}, "lastState": {}} | cast(Json, msgspec.to_builtins(item))
