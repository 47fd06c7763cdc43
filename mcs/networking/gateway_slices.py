"""The EndpointSlice that routes the connections of a Service to the gateway.

Each Service gets a single slice, with one gateway port for each Service port. Several slices would
not work, because older versions of Cilium lose one of two slices that have the same address
(https://github.com/cilium/cilium/issues/22446).

The EndpointSlice controller of Kubernetes maintains the Service's other slices. It omits remote
pods, because their proxies have no IP address.
"""

from __future__ import annotations

import ipaddress
from collections.abc import Mapping
from typing import Final

import msgspec

from mcs.kubernetes.container_ports import list_tcp_service_ports
from mcs.kubernetes.json_data import Json
from mcs.kubernetes.kinds import CamelCaseStruct, Kind, Object, ServicePort, ServiceSpec
from mcs.kubernetes.objects.shared_services import HEADLESS
from mcs.names import EXCLUDE_FROM_BACKUP

MANAGED_BY_LABEL: Final = "endpointslice.kubernetes.io/managed-by"
GATEWAY_MANAGER: Final = "mcs-gateway"
SERVICE_NAME_LABEL: Final = "kubernetes.io/service-name"


class EndpointPort(CamelCaseStruct, frozen=True, kw_only=True):
    """A port of an EndpointSlice. Its `name` must match the name of the Service port."""

    name: str | None = None
    protocol: str | None = None
    port: int = 0
    app_protocol: str | None = None


class EndpointConditions(CamelCaseStruct, frozen=True, kw_only=True):
    """The conditions of an endpoint in an EndpointSlice."""

    ready: bool | None = None


class SliceEndpoint(CamelCaseStruct, frozen=True, kw_only=True):
    """An endpoint in an EndpointSlice, which for mcs is always the gateway."""

    addresses: tuple[str, ...] = ()
    conditions: EndpointConditions = EndpointConditions()


class EndpointSlice(Object, frozen=True, kw_only=True):
    """The fields of an EndpointSlice (`discovery.k8s.io/v1`) that the gateway writes."""

    address_type: str = ""
    endpoints: tuple[SliceEndpoint, ...] | None = None
    ports: tuple[EndpointPort, ...] | None = None


ENDPOINT_SLICES: Final = Kind(
    EndpointSlice, "EndpointSlice", "endpointslices", api="discovery.k8s.io/v1"
)


def make_endpoint_slice_name(service: str) -> str:
    """Return the name of the gateway's EndpointSlice for a Service."""
    return f"{service}-{GATEWAY_MANAGER}"


def list_forwardable_ports(spec: ServiceSpec) -> tuple[ServicePort, ...]:
    """Return the ports of a Service that the gateway can serve, which are its TCP ports.

    A headless Service has no such ports, because each of its pods needs its own address.
    """
    return () if spec.cluster_ip == HEADLESS else list_tcp_service_ports(spec)


def build_endpoint_slice_spec(address: str, ports: Mapping[ServicePort, int]) -> EndpointSlice:
    """Build the content of the EndpointSlice for a gateway at `address`.

    `ports` maps each Service port to the gateway port that serves it.
    """
    return EndpointSlice(
        address_type=f"IPv{ipaddress.ip_address(address).version}",
        endpoints=(SliceEndpoint(addresses=(address,), conditions=EndpointConditions(ready=True)),),
        ports=tuple(
            EndpointPort(
                name=service_port.name or "",
                protocol="TCP",
                port=port,
                app_protocol=service_port.app_protocol,
            )
            for service_port, port in ports.items()
        ),
    )


def build_endpoint_slice_manifest(service: str, uid: str, spec: EndpointSlice) -> Json:
    """Build the manifest of an EndpointSlice, owned by the Service with this name and UID."""
    owner = {"apiVersion": "v1", "kind": "Service", "name": service, "uid": uid}
    labels = {MANAGED_BY_LABEL: GATEWAY_MANAGER, SERVICE_NAME_LABEL: service, **EXCLUDE_FROM_BACKUP}
    metadata = {
        "name": make_endpoint_slice_name(service),
        "labels": labels,
        "ownerReferences": [owner],
    }
    return {**msgspec.to_builtins(spec), "metadata": metadata}
