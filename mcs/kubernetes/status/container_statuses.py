"""The container statuses that a proxy copies from its delegate."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, cast

import msgspec

from mcs.kubernetes.json_data import Json
from mcs.kubernetes.kinds import NOTHING, CamelCaseStruct, Container, Pod, PodSpec
from mcs.kubernetes.status.delegate_status import ContainerState, ContainerStatus, DelegateStatus
from mcs.kubernetes.status.resource_status import limit_resources

_EPHEMERAL: Final = "ephemeral_containers"
_GROUPS: Final = (
    ("containerStatuses", "container_statuses", "containers"),
    ("initContainerStatuses", "init_container_statuses", "init_containers"),
    ("ephemeralContainerStatuses", "ephemeral_container_statuses", _EPHEMERAL),
)
"""For each kind of container: its JSON key, its status attribute and its spec attribute."""
_OUTDATED_AGENT: Final = ContainerState(
    waiting={
        "reason": "WaitingForTarget",
        "message": "an older version of mcs started this pod, and cannot add debug containers. If "
        "this container does not start, upgrade the mcs agent in the cluster where the pod runs",
    }
)


class _VolumeMount(CamelCaseStruct, frozen=True, kw_only=True):
    """The fields that a volume mount has both in a container's spec and in its status."""

    name: str = ""
    mount_path: str = ""
    read_only: bool = False
    recursive_read_only: str | None = None


class _ContainerMounts(CamelCaseStruct, frozen=True, kw_only=True):
    name: str = ""
    volume_mounts: tuple[_VolumeMount, ...] | None = None


class _PodMounts(CamelCaseStruct, frozen=True, kw_only=True):
    containers: tuple[_ContainerMounts, ...] | None = None
    init_containers: tuple[_ContainerMounts, ...] | None = None
    ephemeral_containers: tuple[_ContainerMounts, ...] | None = None


_pod_mounts: Final = msgspec.json.Decoder(_PodMounts | None)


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
            if before and final and item.state.terminated is None:
                statuses.append(before)
            else:
                statuses.append(limit_resources(item, before, containers[item.name].resources))
        if group is _EPHEMERAL and observed.spec_digest is None:
            # An older agent ignores debug containers, so `kubectl debug` would wait in silence.
            ignored = sorted(containers.keys() - {item.name for item in statuses})
            statuses += [ContainerStatus(name=name, state=_OUTDATED_AGENT) for name in ignored]
        if statuses != list(old.values()) and (statuses or not proxy.spec.node_name):
            mounts = _build_mount_statuses(proxy, group)
            changes[key] = [
                _to_complete_json(item) | mounts.get(item.name, {}) for item in statuses
            ] or None
    return changes


def _build_mount_statuses(proxy: Pod, group: str) -> dict[str, Json]:
    """Return the status field `volumeMounts` for the containers of one kind, by container name.

    A kubelet also derives this field from the pod's spec (`convertToAPIContainerStatuses`).
    """
    spec = _pod_mounts.decode(proxy.origin.spec) if proxy.origin else None
    containers = cast(Sequence[_ContainerMounts], getattr(spec, group, None) or ())
    return {
        item.name: {"volumeMounts": [_build_mount_status(mount) for mount in item.volume_mounts]}
        for item in containers
        if item.volume_mounts
    }


def _build_mount_status(mount: _VolumeMount) -> Json:
    status: Json = {"name": mount.name, "mountPath": mount.mount_path}
    if mount.read_only:
        status["readOnly"] = True
        # The result of `IfPossible` depends on the delegate's node, so it is not known here.
        if mount.recursive_read_only != "IfPossible":
            status["recursiveReadOnly"] = mount.recursive_read_only or "Disabled"
    return status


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
