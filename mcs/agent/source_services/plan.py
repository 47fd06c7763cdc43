"""The choice of the alias Services and name Services that a target maintains for one source."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Mapping
from typing import Final, NamedTuple

from mcs.agent.source_services.name_writer import DnsRecord
from mcs.networking.alias_services import AliasService, make_alias_name
from mcs.networking.open_services import (
    BackendConditions,
    BackendEndpoint,
    OpenService,
    ServiceName,
)
from mcs.networking.source_services import ServiceClient, rank_services

# Each alias Service takes a cluster IP of the target, and each of its ports takes a relay port.
MAX_ALIASES_PER_SOURCE: Final = 256
MAX_PORTS_PER_SOURCE: Final = 1_000
# Each Service adds about 1 KiB of host aliases and variables to a container.
MAX_SERVICES_PER_POD: Final = 64
MAX_EXTERNAL_NAMES_PER_NAMESPACE: Final = 64

NO_TCP_PORT: Final = "it declares no TCP port"
POD_LIMIT: Final = f"a pod gets at most {MAX_SERVICES_PER_POD} Services"
SOURCE_LIMIT: Final = (
    f"a source gets at most {MAX_ALIASES_PER_SOURCE} Services with {MAX_PORTS_PER_SOURCE} ports"
)


class ServiceSelection(NamedTuple):
    """The Services for which a new delegate gets host aliases, and why it lacks each other one."""

    services: list[OpenService]
    left_out: dict[ServiceName, str]


class AliasPlan:
    """The alias Services of one source. Add them in the order of their importance.

    Attributes:
        wanted: The Service of each alias that must exist, by the name of the alias.
        kept: The number of ports of each alias within the limits, even if its Service is closed.
    """

    def __init__(self, source: str, catalog: Iterable[OpenService]) -> None:
        self.wanted: dict[str, OpenService] = {}
        self.kept: dict[str, int] = {}
        self._source = source
        self._catalog = {service.key: service for service in catalog}
        self._port_count = 0

    def keep(self, aliases: Collection[AliasService]) -> None:
        """Keep existing aliases if the limits allow it, even if their Services are closed by now.

        A pod's host aliases cannot change. If the address of the alias were released, the pod could
        reach an unrelated Service that gets the address later.
        """
        # Reserve the existing ports first, so that the new ports of one Service displace no alias.
        for alias in aliases:
            if alias.name not in self.kept:
                self._reserve(alias.name, len(alias.relay_ports))
        for alias in aliases:
            if (service := self._catalog.get(alias.original)) is not None:
                self.add(service)

    def add(self, service: OpenService) -> str:
        """Add the alias of a Service, and return why that is impossible, or ""."""
        name, ports = make_alias_name(self._source, service.key), service.tcp_ports
        if not ports:
            return NO_TCP_PORT
        if not self._reserve(name, len(ports)):
            return SOURCE_LIMIT
        self.wanted[name] = service
        return ""

    def add_client(self, client: ServiceClient) -> ServiceSelection:
        """Add the aliases for a new delegate, and return them."""
        selection = ServiceSelection([], {})
        for service in rank_services(self._catalog.values(), client):
            is_full = len(selection.services) >= MAX_SERVICES_PER_POD
            if problem := POD_LIMIT if is_full else self.add(service):
                selection.left_out[service.key] = problem
            else:
                selection.services.append(service)
        return selection

    def add_namespaces(self, namespaces: Collection[str]) -> dict[ServiceName, str]:
        """Add the aliases for the name Services of these namespaces, and return what is missing."""
        problems = {
            key: self.add(service)
            for key, service in self._catalog.items()
            if key.namespace in namespaces
            and not (service.external_name or service.needs_identity)
            and not (service.is_headless and service.is_copied)
        }
        return {key: problem for key, problem in problems.items() if problem == SOURCE_LIMIT}

    def _reserve(self, name: str, port_count: int) -> bool:
        total = self._port_count - self.kept.get(name, 0) + port_count
        has_room = name in self.kept or len(self.kept) < MAX_ALIASES_PER_SOURCE
        if not has_room or total > MAX_PORTS_PER_SOURCE:
            return False
        self.kept[name], self._port_count = port_count, total
        return True


def plan_dns_records(
    services: Iterable[OpenService],
    find_alias: Callable[[OpenService], AliasService | None],
    alias_domain: str,
) -> Mapping[ServiceName, DnsRecord]:
    """Return what the name Services of one namespace must resolve to.

    Args:
        services: The open Services of the namespace.
        find_alias: Returns the existing alias of a Service.
        alias_domain: The DNS suffix of the Services in the namespace of mcs.
    """
    external: dict[ServiceName, DnsRecord] = {}
    records: dict[ServiceName, DnsRecord] = {}
    hosts: dict[ServiceName, list[BackendEndpoint]] = {}
    for service in services:
        key = service.key
        if service.is_copied or service.needs_identity:
            continue
        if service.external_name:
            if len(external) < MAX_EXTERNAL_NAMES_PER_NAMESPACE:
                external[key] = DnsRecord(service.external_name)
        elif (alias := find_alias(service)) is None:
            continue
        elif not service.is_headless:
            records[key] = DnsRecord(f"{alias.name}.{alias_domain}")
        else:
            endpoint = BackendEndpoint(
                addresses=(alias.address,),
                conditions=BackendConditions(ready=service.is_ready),
                hostname=key.host or None,
            )
            if key.host:
                hosts.setdefault(key._replace(host=""), []).append(endpoint)
            else:
                records[key] = DnsRecord(endpoints=(endpoint,))
    # As in the source, a headless Service with named pods resolves to one address for each pod.
    by_host = {key: DnsRecord(endpoints=tuple(endpoints)) for key, endpoints in hosts.items()}
    return external | records | by_host
