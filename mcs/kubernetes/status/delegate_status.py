"""The fields of `pod.status` that a proxy copies from its delegate.

Fields that are valid in only one cluster are omitted: `qosClass`, `observedGeneration`, `hostIP`
and `nominatedNodeName`. Volume mounts are omitted to keep the log small, because the source can
derive them from the proxy's spec.
"""

from __future__ import annotations

from typing import Final

import msgspec

from mcs.kubernetes.kinds import CamelCaseStruct, Condition, Pod, Raw, ResourceRequirements

RESIZE_PENDING: Final = "PodResizePending"
RESIZE_CONDITIONS: Final = (RESIZE_PENDING, "PodResizeInProgress")
"""The conditions that a kubelet removes from a pod when a resize is complete."""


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
    resources: ResourceRequirements | None = None
    allocated_resources: dict[str, str | int | float] | None = None


class PodIP(CamelCaseStruct, frozen=True, kw_only=True):
    """An entry of a pod's `status.podIPs`."""

    ip: str = ""


class DelegateStatus(CamelCaseStruct, frozen=True, kw_only=True):
    """The part of a delegate's status that is stored in `DelegateObserved.status`.

    Attributes:
        resources: The actual pod-level resources, if the pod declares pod-level resources.
        allocated_resources: The allocated pod-level requests, under the same condition.
        spec_digest: The digest of the user's pod spec on which the kubelet has based this status.
            It is "" if that spec is not known, and None if only older agents have handled the
            delegate. Kubernetes does not have this field.
        node_labels: The labels that the delegate got from its node. Kubernetes does not have this
            field.
    """

    phase: str = ""
    reason: str = ""
    message: str = ""
    start_time: str = ""
    conditions: tuple[Condition, ...] = ()
    container_statuses: tuple[ContainerStatus, ...] = ()
    init_container_statuses: tuple[ContainerStatus, ...] = ()
    ephemeral_container_statuses: tuple[ContainerStatus, ...] = ()
    pod_ips: tuple[PodIP, ...] = msgspec.field(name="podIPs", default=())
    resources: ResourceRequirements | None = None
    allocated_resources: dict[str, str | int | float] | None = None
    spec_digest: str | None = None
    node_labels: dict[str, str] = {}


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
        resources=status.resources if pod.spec.resources else None,
        allocated_resources=status.allocated_resources if pod.spec.resources else None,
    )


def decode_delegate_status(raw: Raw) -> DelegateStatus:
    """Decode the JSON in `DelegateObserved.status`.

    Raises:
        msgspec.DecodeError: The JSON is not a valid status.
    """
    return _statuses.decode(raw)
