"""The fields of `pod.status` that a proxy copies from its delegate.

Fields that are valid in only one cluster are omitted: `qosClass`, `observedGeneration`, `resize`,
`nominatedNodeName` and resource allocations.
"""

from __future__ import annotations

import msgspec

from mcs.kubernetes.kinds import CamelCaseStruct, Condition, Pod, Raw


class ContainerState(CamelCaseStruct, frozen=True, kw_only=True):
    """The state of a container. At most one of the three fields is set."""

    waiting: dict[str, object] | None = None
    running: dict[str, object] | None = None
    terminated: dict[str, object] | None = None


class ContainerStatus(CamelCaseStruct, frozen=True, kw_only=True):
    """The fields of a container's status that a proxy copies."""

    name: str = ""
    state: ContainerState = ContainerState()
    last_state: ContainerState = ContainerState()
    ready: bool = False
    restart_count: int = 0
    image: str = ""
    image_id: str = msgspec.field(name="imageID", default="")
    container_id: str = msgspec.field(name="containerID", default="")
    started: bool | None = None


class PodIP(CamelCaseStruct, frozen=True, kw_only=True):
    """An entry of a pod's `status.podIPs`."""

    ip: str = ""


class DelegateStatus(CamelCaseStruct, frozen=True, kw_only=True):
    """The part of a delegate's status that is stored in `DelegateObserved.status`."""

    phase: str = ""
    reason: str = ""
    message: str = ""
    start_time: str = ""
    conditions: tuple[Condition, ...] = ()
    container_statuses: tuple[ContainerStatus, ...] = ()
    init_container_statuses: tuple[ContainerStatus, ...] = ()
    ephemeral_container_statuses: tuple[ContainerStatus, ...] = ()
    pod_ips: tuple[PodIP, ...] = msgspec.field(name="podIPs", default=())


_containers = msgspec.json.Decoder(tuple[ContainerStatus, ...] | None)
_addresses = msgspec.json.Decoder(tuple[PodIP, ...] | None)
_statuses = msgspec.json.Decoder(DelegateStatus)


def encode_delegate_status(status: DelegateStatus) -> Raw:
    """Encode a delegate's status as the JSON for `DelegateObserved.status`."""
    return Raw(msgspec.json.encode(status))


def extract_delegate_status(pod: Pod) -> DelegateStatus:
    """Return the fields of a pod's status that a proxy copies from its delegate."""
    status = pod.status
    addresses = _addresses.decode(status.pod_ips) or ()
    if not addresses and status.pod_ip:
        addresses = (PodIP(ip=status.pod_ip),)
    return DelegateStatus(
        phase=status.phase or "",
        reason=status.reason or "",
        message=status.message or "",
        start_time=status.start_time or "",
        conditions=status.conditions or (),
        container_statuses=_containers.decode(status.container_statuses) or (),
        init_container_statuses=_containers.decode(status.init_container_statuses) or (),
        ephemeral_container_statuses=_containers.decode(status.ephemeral_container_statuses) or (),
        pod_ips=addresses,
    )


def decode_delegate_status(raw: Raw) -> DelegateStatus:
    """Decode the JSON in `DelegateObserved.status`.

    Raises:
        msgspec.DecodeError: The JSON is not a valid status.
    """
    return _statuses.decode(raw)
