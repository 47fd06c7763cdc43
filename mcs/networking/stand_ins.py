"""Stand-in pods, which give remote pods an IP address in their source cluster.

The proxy shows the address of its stand-in as `podIP`, so Kubernetes' own controllers write the
endpoints of its Services. The stand-in runs `mcs.stand_in`, which forwards connections to the
relay. The agent stores all that the relay must know about the proxy in an annotation of the
stand-in. The relay therefore watches only stand-ins, and works while no agent runs.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Final, NamedTuple

import msgspec

from mcs.kubernetes.container_ports import (
    get_named_ports,
    list_declared_tcp_ports,
    list_tcp_service_ports,
    parse_port_number,
    resolve_target_port,
)
from mcs.kubernetes.json_data import Json, get_dict, get_list
from mcs.kubernetes.kinds import NOTHING, CamelCaseStruct, Pod, ServiceSpec
from mcs.kubernetes.pod_phase import get_phase
from mcs.kubernetes.pods.scale_down import SAFE_TO_EVICT
from mcs.kubernetes.pods.service_meshes import NO_MESH_ANNOTATIONS, NO_MESH_LABELS
from mcs.names import EXCLUDE_FROM_BACKUP, RELAY_APP, STAND_IN_PORT, Keys, format_stand_in_namespace

STAND_IN_APP: Final = "mcs-stand-in"
STAND_IN_PRIORITY_CLASS: Final = "mcs-stand-in"
STAND_IN_CONTAINER: Final = "stand-in"
# A stand-in opts out of service meshes, because their proxies would hide the client's address.
STAND_IN_LABELS: Final = {
    "app.kubernetes.io/name": STAND_IN_APP,
    **NO_MESH_LABELS,
    **EXCLUDE_FROM_BACKUP,
}
STAND_IN_ANNOTATIONS: Final = {SAFE_TO_EVICT: "true", **NO_MESH_ANNOTATIONS}
READINESS_PORT: Final = 10199
"""The port of a stand-in's readiness probe, which the stand-in cannot forward."""
MAX_PORT: Final = 65535
# A stand-in on a failed node is replaced after this time, instead of the usual five minutes.
_NODE_FAILURE_TOLERATION_S: Final = 5
_NODE_FAILURE_TAINTS: Final = ("node.kubernetes.io/not-ready", "node.kubernetes.io/unreachable")
# An evicted stand-in waits up to this long for its replacement, which may need a new node.
_GRACE_PERIOD_S: Final = 600
_REQUESTS: Final = {"cpu": "50m", "memory": "16Mi"}
_STARTING_REASONS: Final = ("ContainerCreating", "PodInitializing")
# The name also becomes the host name, which has at most 63 characters.
_NAME_PREFIX_LENGTH: Final = 45


class StandInRoute(CamelCaseStruct, frozen=True, kw_only=True):
    """The remote pod to which a stand-in leads. Relays of other versions read this struct.

    Attributes:
        target: The cluster in which the pod runs.
        namespace: The namespace of the proxy.
        name: The name of the proxy.
        labels: The labels of the proxy, which NetworkPolicies select.
        ports: The TCP ports to forward.
        named_ports: The numbers of the named container ports, which NetworkPolicies may use.
        tested_ports: The ports that the target's relay must reach before the pod becomes ready.
        is_target_lost: Whether the target's agent has stopped reporting the pod's readiness. The
            stand-in is then ready only while the target's relay sees a ready pod.
    """

    target: str
    namespace: str
    name: str
    labels: dict[str, str] = {}
    ports: tuple[int, ...] = ()
    named_ports: dict[str, int] = {}
    tested_ports: tuple[int, ...] = ()
    is_target_lost: bool = False


class StandIn(NamedTuple):
    """The state of a stand-in pod.

    Attributes:
        proxy: The uid of the proxy.
        route: The route, or None if the annotation is missing or invalid.
        addresses: One IP address for each IP family. Empty before the start and after the end.
        is_ready: Whether the stand-in listens, and the relays can reach the remote pod.
        waiting_reason: Why Kubernetes cannot start the container, if it has reported a reason.
        lacks_room: Whether kube-scheduler reports that its requests do not fit on a node.
        lacks_cpu_request: Whether its container requests no CPU.
    """

    name: str
    uid: str
    proxy: str
    route: StandInRoute | None
    addresses: tuple[str, ...]
    is_ready: bool
    is_terminating: bool
    has_ended: bool
    waiting_reason: str
    lacks_room: bool
    lacks_cpu_request: bool


class StandInChoice(NamedTuple):
    """The value of a pod's `stand-in` annotation.

    Attributes:
        is_wanted: Whether the pod opted in or out, or None if the annotation is missing or invalid.
        ports: The ports that the annotation lists.
        error: The explanation for an invalid value.
    """

    is_wanted: bool | None = None
    ports: frozenset[int] = frozenset()
    error: str = ""


class _Address(msgspec.Struct):
    ip: str


class _Waiting(msgspec.Struct):
    reason: str = ""


class _ContainerState(msgspec.Struct):
    waiting: _Waiting | None = None


class _ContainerStatus(msgspec.Struct):
    state: _ContainerState | None = None


_addresses: Final = msgspec.json.Decoder(list[_Address] | None)
_container_statuses: Final = msgspec.json.Decoder(list[_ContainerStatus] | None)


def parse_stand_in_choice(proxy: Pod, keys: Keys) -> StandInChoice:
    """Parse a pod's `stand-in` annotation, which is `true`, `false` or a list of ports."""
    value = (proxy.metadata.annotations or {}).get(keys.stand_in_annotation)
    if value is None:
        return StandInChoice()
    if (word := value.strip().lower()) in {"", "true", "false"}:
        return StandInChoice(is_wanted=word != "false")
    ports = frozenset(map(parse_port_number, value.split(",")))
    if all(ports):
        return StandInChoice(is_wanted=True, ports=ports)
    return StandInChoice(
        error=(
            f"the annotation {keys.stand_in_annotation} is invalid, so mcs ignores it. Set it to "
            f'"true", "false" or a list of TCP ports such as "8080,9090"'
        )
    )


def build_route(
    proxy: Pod,
    target: str,
    *,
    services: Iterable[ServiceSpec],
    tested_services: Iterable[ServiceSpec],
    extra_ports: Iterable[int] = (),
    is_target_lost: bool = False,
) -> StandInRoute:
    """Build the route of a proxy's stand-in.

    Args:
        proxy: The proxy.
        target: The cluster in which the pod runs.
        services: All Services that select the pod.
        tested_services: The Services that must be able to reach the pod before it becomes ready.
        extra_ports: The ports from the pod's `stand-in` annotation.
        is_target_lost: Whether the scheduler has declared the target lost.
    """
    ports = {*list_declared_tcp_ports(proxy), *list_target_ports(proxy, services), *extra_ports}
    return StandInRoute(
        target=target,
        namespace=proxy.metadata.namespace,
        name=proxy.metadata.name,
        labels=proxy.metadata.labels or {},
        ports=tuple(sorted(ports - {READINESS_PORT})),
        named_ports=get_named_ports(proxy),
        tested_ports=tuple(sorted(list_target_ports(proxy, tested_services))),
        is_target_lost=is_target_lost,
    )


def list_target_ports(proxy: Pod, services: Iterable[ServiceSpec]) -> set[int]:
    """Return the TCP ports of a proxy to which these Services send traffic."""
    return {
        number
        for service in services
        for port in list_tcp_service_ports(service)
        if (number := resolve_target_port(port, proxy))
    }


def format_stand_in_name(proxy: Pod, number: int) -> str:
    """Return the name of a stand-in. A replacement needs another `number` than its predecessor."""
    prefix = proxy.metadata.name[:_NAME_PREFIX_LENGTH].rstrip(".-")
    return f"{prefix}-{proxy.metadata.uid[-10:].strip('-')}-{number}"


def build_stand_in_command(mcs_namespace: str) -> list[str]:
    """Return the command of a stand-in's container."""
    relay = f"{RELAY_APP}.{mcs_namespace}.svc"
    ports = [str(STAND_IN_PORT), str(READINESS_PORT)]
    return ["python", "-I", "-m", "mcs.stand_in", relay, *ports, "$(POD_UID)"]


def build_stand_in_manifest(
    name: str,
    proxy_uid: str,
    route: StandInRoute,
    keys: Keys,
    *,
    image: str,
    mcs_namespace: str,
    namespace_uid: str,
    relay_spec: Json | None = None,
    has_requests: bool = True,
    has_priority: bool = False,
) -> Json:
    """Build the manifest of a stand-in pod, which meets the Pod Security level `restricted`.

    Args:
        name: The name of the pod.
        proxy_uid: The uid of the proxy.
        route: The remote pod to which the stand-in leads.
        keys: The annotation and label keys of mcs.
        image: The container image of mcs.
        mcs_namespace: The namespace of the relay.
        namespace_uid: The uid of the namespace for stand-ins.
        relay_spec: The spec of a relay pod. The stand-in may run on the same nodes.
        has_requests: Whether the pod requests CPU and memory. Otherwise, it fits on a full node.
        has_priority: Whether the pod has `STAND_IN_PRIORITY_CLASS`, which must then exist.
    """
    namespace = format_stand_in_namespace(mcs_namespace)
    # `kubectl drain` refuses to evict a pod without a controller. The proxy cannot be the owner,
    # because it is in another namespace.
    owner = {"apiVersion": "v1", "kind": "Namespace", "name": namespace, "uid": namespace_uid}
    metadata = {
        "name": name,
        "labels": {**STAND_IN_LABELS, keys.stand_in_label: proxy_uid},
        "annotations": {keys.stand_in_route_annotation: _encode(route), **STAND_IN_ANNOTATIONS},
        "ownerReferences": [owner | {"controller": True}],
    }
    spec = {
        "automountServiceAccountToken": False,
        "enableServiceLinks": False,
        "terminationGracePeriodSeconds": _GRACE_PERIOD_S,
        **({"priorityClassName": STAND_IN_PRIORITY_CLASS} if has_priority else {}),
        **_build_node_constraints(relay_spec or {}),
        # The image sets the user ID. OpenShift assigns its own, and refuses a pod that sets one.
        "securityContext": {
            "runAsNonRoot": True,
            "seccompProfile": {"type": "RuntimeDefault"},
            "sysctls": [{"name": "net.ipv4.ip_unprivileged_port_start", "value": "0"}],
        },
        "containers": [_build_container(image, mcs_namespace, has_requests=has_requests)],
    }
    return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}


def _build_node_constraints(relay_spec: Json) -> Json:
    """Return the node selector, node affinity and tolerations of a stand-in.

    The relay's priority is left out, because users could then preempt other pods with stand-ins.
    """
    briefly = {
        "operator": "Exists",
        "effect": "NoExecute",
        "tolerationSeconds": _NODE_FAILURE_TOLERATION_S,
    }
    inherited = get_list(relay_spec, "tolerations")
    constraints: Json = {
        "nodeSelector": {**get_dict(relay_spec, "nodeSelector"), "kubernetes.io/os": "linux"},
        "tolerations": [
            *({"key": taint, **briefly} for taint in _NODE_FAILURE_TAINTS),
            *(each for each in inherited if each.get("key") not in _NODE_FAILURE_TAINTS),
        ],
    }
    if affinity := get_dict(get_dict(relay_spec, "affinity"), "nodeAffinity"):
        constraints["affinity"] = {"nodeAffinity": affinity}
    return constraints


def _build_container(image: str, mcs_namespace: str, *, has_requests: bool) -> Json:
    # Kubernetes would fill in a missing request from the limit or from a LimitRange.
    requests = dict(_REQUESTS) if has_requests else dict.fromkeys(_REQUESTS, "0")
    return {
        "name": STAND_IN_CONTAINER,
        "image": image,
        "imagePullPolicy": "IfNotPresent",
        "command": build_stand_in_command(mcs_namespace),
        "env": [{"name": "POD_UID", "valueFrom": {"fieldRef": {"fieldPath": "metadata.uid"}}}],
        # The failure threshold gives the stand-in time to switch to another replica of the relay.
        "readinessProbe": {
            "tcpSocket": {"port": READINESS_PORT},
            "periodSeconds": 1,
            "failureThreshold": 5,
        },
        # Common admission policies require this probe. It fails after an hour without readiness.
        "livenessProbe": {
            "tcpSocket": {"port": READINESS_PORT},
            "periodSeconds": 60,
            "failureThreshold": 60,
        },
        "resources": {"requests": requests, "limits": {"memory": "256Mi"}},
        "securityContext": {
            "allowPrivilegeEscalation": False,
            "capabilities": {"drop": ["ALL"]},
            "readOnlyRootFilesystem": True,
        },
    }


def build_route_patch(stand_in: StandIn, route: StandInRoute, keys: Keys) -> Json:
    """Build the merge patch that changes the route of a stand-in."""
    annotations = {keys.stand_in_route_annotation: _encode(route)}
    return {"metadata": {"uid": stand_in.uid, "annotations": annotations}}


def build_cpu_request_patch(stand_in: StandIn) -> Json:
    """Build the strategic patch for `pods/resize` that gives a stand-in its usual CPU request."""
    container = {"name": STAND_IN_CONTAINER, "resources": {"requests": {"cpu": _REQUESTS["cpu"]}}}
    return {"metadata": {"uid": stand_in.uid}, "spec": {"containers": [container]}}


def parse_stand_in(pod: Pod, keys: Keys) -> StandIn:
    """Return the state of a pod in the namespace for stand-ins."""
    meta, has_ended = pod.metadata, get_phase(pod).ended
    try:
        text = (meta.annotations or {}).get(keys.stand_in_route_annotation, "")
        route = msgspec.json.decode(text, type=StandInRoute)
    except msgspec.DecodeError:
        route = None
    conditions = {item.type: item for item in pod.status.conditions or ()}
    statuses = _container_statuses.decode(pod.status.container_statuses or NOTHING) or ()
    reasons = [item.state.waiting.reason for item in statuses if item.state and item.state.waiting]
    if (scheduled := conditions.get("PodScheduled")) and scheduled.status == "False":
        reasons.append(scheduled.reason or "")
    addresses = () if has_ended else list_pod_addresses(pod)
    return StandIn(
        name=meta.name,
        uid=meta.uid,
        proxy=(meta.labels or {}).get(keys.stand_in_label, ""),
        route=route,
        addresses=addresses,
        is_ready=bool(addresses) and "Ready" in conditions and conditions["Ready"].status == "True",
        is_terminating=meta.deletion_timestamp is not None,
        has_ended=has_ended,
        waiting_reason=next((reason for reason in reasons if reason not in _STARTING_REASONS), ""),
        lacks_room=scheduled is not None and "Insufficient" in (scheduled.message or ""),
        lacks_cpu_request=any(
            each.name == STAND_IN_CONTAINER and (each.resources.requests or {}).get("cpu") == "0"
            for each in pod.spec.containers
            if each.resources
        ),
    )


def choose_serving_stand_in(stand_ins: Iterable[StandIn]) -> StandIn | None:
    """Return the stand-in whose address the proxy shows.

    A terminating stand-in keeps serving until its replacement is ready.
    """
    return min(
        (stand_in for stand_in in stand_ins if not stand_in.has_ended),
        key=lambda each: (not each.is_ready, each.is_terminating, each.lacks_room, each.name),
        default=None,
    )


def list_pod_addresses(pod: Pod) -> tuple[str, ...]:
    """Return the IP addresses of a pod, starting with the primary address."""
    if not pod.status.pod_ip:
        return ()
    listed = _addresses.decode(pod.status.pod_ips or NOTHING) or ()
    return (*dict.fromkeys([pod.status.pod_ip, *(address.ip for address in listed)]),)


def build_pod_ip_changes(addresses: Sequence[str]) -> Json:
    """Build the fields of a `pods/status` patch that replace all IP addresses of a pod."""
    return {
        "podIP": addresses[0] if addresses else None,
        "podIPs": [{"$patch": "replace"}, *({"ip": address} for address in addresses)],
    }


def add_addresses_to_patch(patch: Json | None, proxy: Pod, addresses: Sequence[str]) -> Json | None:
    """Extend a `pods/status` patch, so that the proxy shows exactly these IP addresses."""
    if list_pod_addresses(proxy) == tuple(addresses):
        return patch
    patch = patch or {"metadata": {"uid": proxy.metadata.uid}}
    return {**patch, "status": {**get_dict(patch, "status"), **build_pod_ip_changes(addresses)}}


def _encode(route: StandInRoute) -> str:
    return msgspec.json.encode(route, order="sorted").decode()
