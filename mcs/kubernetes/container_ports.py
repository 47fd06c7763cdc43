"""The ports that the containers of a proxy declare, and the ports that Services select."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

import msgspec

from mcs.kubernetes.kinds import CamelCaseStruct, Pod, ServicePort, ServiceSpec


class _ContainerPort(CamelCaseStruct, frozen=True, kw_only=True):
    name: str = ""
    container_port: int = 0
    protocol: str = "TCP"


class _Container(CamelCaseStruct, frozen=True, kw_only=True):
    ports: tuple[_ContainerPort, ...] | None = None


class _Spec(CamelCaseStruct, frozen=True, kw_only=True):
    containers: tuple[_Container, ...] = ()
    init_containers: tuple[_Container, ...] | None = None
    host_network: bool = False


_specs: Final = msgspec.json.Decoder(_Spec | None)


def get_named_ports(proxy: Pod) -> dict[str, int]:
    """Return the port numbers of a proxy's named container ports, by name."""
    return {port.name: port.container_port for port in _iterate_ports(proxy) if port.name}


def list_declared_tcp_ports(proxy: Pod) -> set[int]:
    """Return the numbers of a proxy's TCP container ports."""
    return {port.container_port for port in _iterate_ports(proxy) if port.protocol == "TCP"}


def is_tcp(port: ServicePort) -> bool:
    """Return whether a port of a Service or of an EndpointSlice uses TCP."""
    return port.protocol in (None, "TCP")


def list_tcp_service_ports(service: ServiceSpec) -> tuple[ServicePort, ...]:
    """Return the TCP ports of a Service."""
    return tuple(port for port in service.ports or () if is_tcp(port))


def resolve_target_port(port: ServicePort, proxy: Pod) -> int | None:
    """Return the container port that a Service port targets, or None for an unknown name."""
    wanted = port.target_port or port.port
    return get_named_ports(proxy).get(wanted) if isinstance(wanted, str) else wanted


def uses_host_network(proxy: Pod) -> bool:
    """Return whether a proxy's delegate uses the network of its node."""
    return _decode_spec(proxy).host_network


def _decode_spec(proxy: Pod) -> _Spec:
    return (_specs.decode(proxy.origin.spec) if proxy.origin else None) or _Spec()


def _iterate_ports(proxy: Pod) -> Iterator[_ContainerPort]:
    spec = _decode_spec(proxy)
    for container in (*(spec.init_containers or ()), *spec.containers):
        yield from container.ports or ()
