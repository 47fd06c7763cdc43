"""The ports that a proxy declares, and the ports that Services select."""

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
    """Return the TCP ports that a proxy declares as container ports or for Prometheus."""
    ports = {port.container_port for port in _iterate_ports(proxy) if port.protocol == "TCP"}
    annotations = proxy.metadata.annotations or {}
    scraped_port = parse_port_number(annotations.get("prometheus.io/port", ""))
    if scraped_port and annotations.get("prometheus.io/scrape") != "false":
        ports.add(scraped_port)
    return ports


def parse_port_number(text: str) -> int:
    """Return the port number in a text, or 0 if the text is not a valid port number."""
    digits = text.strip()
    return int(digits) if digits.isdecimal() and len(digits) <= 5 and int(digits) < 2**16 else 0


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
