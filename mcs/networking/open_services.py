"""The Services that a source opens to a target, and the endpoints behind them."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from typing import Final, NamedTuple

import msgspec

from mcs.kubernetes.consent import Labels, list_targets_of_object, list_targets_of_services
from mcs.kubernetes.container_ports import is_tcp
from mcs.kubernetes.kinds import (
    CamelCaseStruct,
    Kind,
    Object,
    ObjectReference,
    Service,
    ServicePort,
    ServiceSpec,
)
from mcs.kubernetes.objects.shared_services import HEADLESS

EXTERNAL_NAME: Final = "ExternalName"
_DNS_LABEL: Final = re.compile(r"[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?")


class ServiceName(NamedTuple):
    """The DNS name of a Service, or of one pod of a headless Service.

    Attributes:
        host: The host name of the pod, such as `db-0`, or "" for the Service itself.
    """

    namespace: str
    name: str
    host: str = ""

    def __str__(self) -> str:
        return f"{self.short}.{self.namespace}"

    @property
    def short(self) -> str:
        """The name that pods in the same namespace can use, such as `db` or `db-0.db`."""
        return f"{self.host}.{self.name}" if self.host else self.name

    @property
    def is_valid(self) -> bool:
        """Whether each part is a DNS label. A name from another cluster needs this check."""
        return all(map(_DNS_LABEL.fullmatch, self if self.host else self[:2]))


API_SERVER: Final = ServiceName("default", "kubernetes")


class OpenService(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """A name that a source opens to a target. Agents of different versions exchange this struct.

    Attributes:
        ports: The ports that clients connect to.
        cluster_ip: The cluster IP in the source, `HEADLESS`, or "" for an ExternalName Service.
        external_name: The name outside the cluster to which an ExternalName Service resolves.
        is_ready: Whether the source's DNS server resolves the name of this pod.
        is_copied: Whether the Service selects pods in the target, which therefore has a copy of it.
        needs_identity: Whether only pods that keep their identity may connect.
        canonical_name: The name in the source to which an ExternalName Service leads.
        selector: The selector of a headless Service, with which a target finds its own backends.
        publishes_unready: Whether a headless Service also resolves to pods that are not ready.
        srv_ports: The `spec.ports` of a headless Service, or the ports of one pod's EndpointSlice.
        has_generated_host: Whether the pod has no host name, so that its name is its IP address.
        proxy: The uid of the pod, if the pod runs in the target.
    """

    key: ServiceName
    ports: tuple[ServicePort, ...] = ()
    cluster_ip: str = ""
    external_name: str = ""
    is_ready: bool = True
    is_copied: bool = False
    needs_identity: bool = False
    canonical_name: ServiceName | None = None
    selector: dict[str, str] | None = None
    publishes_unready: bool = False
    srv_ports: tuple[ServicePort, ...] = ()
    has_generated_host: bool = False
    proxy: str = ""

    @property
    def tcp_ports(self) -> list[int]:
        """The sorted numbers of the TCP ports, which are the only ports that a relay serves."""
        return sorted({port.port for port in self.ports if is_tcp(port)})

    @property
    def is_headless(self) -> bool:
        """Whether the name belongs to a headless Service."""
        return self.cluster_ip == HEADLESS


class BackendConditions(CamelCaseStruct, frozen=True, kw_only=True):
    """The conditions of an endpoint. Kubernetes treats a missing `ready` or `serving` as true."""

    ready: bool | None = None
    serving: bool | None = None
    terminating: bool | None = None


class BackendEndpoint(CamelCaseStruct, frozen=True, kw_only=True):
    """An endpoint in an EndpointSlice."""

    addresses: tuple[str, ...] = ()
    conditions: BackendConditions = BackendConditions()
    hostname: str | None = None
    target_ref: ObjectReference | None = None

    @property
    def is_ready(self) -> bool:
        """Whether the endpoint accepts new connections."""
        return self.conditions.ready is not False

    @property
    def is_draining(self) -> bool:
        """Whether the endpoint's pod is terminating, but still passes its readiness probe."""
        return bool(self.conditions.terminating) and self.conditions.serving is not False

    @property
    def host(self) -> str:
        """The first label of the endpoint's DNS name in a headless Service."""
        return self.hostname or format_address_as_host(self.addresses[0])

    @property
    def pod_uid(self) -> str:
        """The uid of the endpoint's pod, or "" if the endpoint does not name a pod."""
        return self.target_ref.uid if self.target_ref else ""


class BackendSlice(Object, frozen=True, kw_only=True):
    """An EndpointSlice with the fields that are needed to choose a backend."""

    address_type: str = ""
    endpoints: tuple[BackendEndpoint, ...] | None = None
    ports: tuple[ServicePort, ...] | None = None


BACKEND_SLICES: Final = Kind(
    BackendSlice, "EndpointSlice", "endpointslices", api="discovery.k8s.io/v1"
)


def format_address_as_host(address: str) -> str:
    """Return the DNS label of a pod without a host name, as CoreDNS generates it."""
    host = address.replace(".", "-").replace(":", "-")
    return f"{'0' * host.startswith('-')}{host}{'0' * host.endswith('-')}"


def is_covered_by_namespace_label(spec: ServiceSpec) -> bool:
    """Return whether the label of its namespace suffices to open a Service.

    A Service without a selector needs its own label, because its endpoints are written by hand and
    can be any address that the relay reaches. The relay never connects to an external name.
    """
    return bool(spec.selector) or spec.type == EXTERNAL_NAME


def list_targets_of_service(service: Service, namespace_labels: Labels) -> frozenset[str]:
    """Return the targets to which a Service is open, through its labels or its namespace's."""
    targets = list_targets_of_object(service.metadata.labels)
    if is_covered_by_namespace_label(service.spec):
        targets |= list_targets_of_services(namespace_labels)
    return targets


def list_client_ports(spec: ServiceSpec, slices: Iterable[BackendSlice]) -> tuple[ServicePort, ...]:
    """Return the ports to which the clients of a Service connect.

    The clients of a headless Service connect directly to its pods, and so use the target ports.
    """
    if spec.cluster_ip != HEADLESS:
        return spec.ports or ()
    numbers = {port.port for item in slices for port in item.ports or () if is_tcp(port)}
    # A Service has no endpoints before its first pod starts, so also use its declared ports.
    numbers |= {
        port.target_port if isinstance(port.target_port, int) else port.port
        for port in spec.ports or ()
        if is_tcp(port)
    }
    return tuple(ServicePort(port=number) for number in sorted(numbers) if number)


def list_endpoints(
    spec: ServiceSpec, slices: Iterable[BackendSlice]
) -> Iterator[tuple[BackendEndpoint, tuple[ServicePort, ...]]]:
    """Yield each endpoint of a Service with its ports. A dual-stack pod appears only once."""
    families = (spec.ip_families or ("IPv4", "IPv6"))[: 1 if spec.selector else 2]
    for item in slices:
        if item.address_type in families:
            yield from ((each, item.ports or ()) for each in item.endpoints or () if each.addresses)


def list_backends(
    spec: ServiceSpec, slices: Iterable[BackendSlice], host: str, port: int
) -> list[tuple[BackendEndpoint, int]]:
    """Return the endpoints that may receive a new TCP connection, each with its port.

    Like kube-proxy, this function falls back to terminating endpoints if no endpoint is ready.

    Args:
        spec: The spec of the Service.
        slices: The EndpointSlices of the Service.
        host: The host name of one pod of a headless Service, or "" for any endpoint.
        port: The port to which the client has connected.
    """
    is_headless = spec.cluster_ip == HEADLESS
    names = {item.name or "" for item in spec.ports or () if is_tcp(item) and item.port == port}
    backends = [
        (endpoint, offered.port)
        for endpoint, ports in list_endpoints(spec, slices)
        if not host or (is_headless and endpoint.host == host)
        for offered in ports
        if is_tcp(offered)
        and (offered.port == port if is_headless else (offered.name or "") in names)
    ]
    ready = [backend for backend in backends if backend[0].is_ready]
    return ready or [backend for backend in backends if backend[0].is_draining]


def parse_cluster_dns_name(name: str) -> ServiceName | None:
    """Return the Service in a name such as `db.data.svc.cluster.local`, or None for other names."""
    prefix, separator, _ = f"{name}.".partition(".svc.")
    labels = prefix.split(".")
    return ServiceName(*reversed(labels)) if separator and len(labels) in (2, 3) else None
