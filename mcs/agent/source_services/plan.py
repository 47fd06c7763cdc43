"""The choice of the alias Services that a target maintains for one source."""

from __future__ import annotations

from collections.abc import Collection, Iterable
from typing import Final, NamedTuple

from mcs.kubernetes.kinds import ServicePort
from mcs.networking.alias_services import DNS_PORT, DNS_SERVER, AliasService, make_alias_name
from mcs.networking.open_services import OpenService, ServiceName
from mcs.networking.source_services import ServiceClient, rank_services

# Each alias Service takes a cluster IP of the target, and each of its ports takes a relay port.
MAX_ALIASES_PER_SOURCE: Final = 2_000
MAX_PORTS_PER_SOURCE: Final = 4_000
# Each Service adds about 1 KiB of host aliases and variables to a container.
MAX_SERVICES_PER_POD: Final = 64

NO_TCP_PORT: Final = "it declares no TCP port"
POD_LIMIT: Final = f"a pod gets host aliases for at most {MAX_SERVICES_PER_POD} Services"
SOURCE_LIMIT: Final = (
    f"a source gets at most {MAX_ALIASES_PER_SOURCE} Services with {MAX_PORTS_PER_SOURCE} ports"
)
DNS_SERVICE: Final = OpenService(key=DNS_SERVER, ports=(ServicePort(port=DNS_PORT),))
"""The original of the alias that leads to the relay's DNS server."""


class ServiceSelection(NamedTuple):
    """The Services whose addresses go into a delegate's spec, and why others are unreachable."""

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
        # The pods of a workload are equal clients, and there can be thousands of them.
        self._selections: dict[ServiceClient, ServiceSelection] = {}

    def keep(self, aliases: Collection[AliasService]) -> None:
        """Keep existing aliases if the limits allow it, even if their Services are closed by now.

        The addresses in a pod's spec cannot change. If the address of the alias were released, the
        pod could reach an unrelated Service that gets the address later.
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

    @property
    def has_dns_server(self) -> bool:
        """Whether the plan includes the alias of the relay's DNS server."""
        return make_alias_name(self._source, DNS_SERVER) in self.wanted

    def add_dns_server(self) -> None:
        """Add the alias of the relay's DNS server, which does not count toward the limits."""
        self.wanted[make_alias_name(self._source, DNS_SERVER)] = DNS_SERVICE

    def add_client(self, client: ServiceClient) -> ServiceSelection:
        """Add the aliases that a new delegate names or gets in its spec, and return them."""
        if client in self._selections:
            return self._selections[client]
        selection = self._selections[client] = ServiceSelection([], {})
        for service in rank_services(self._catalog.values(), client):
            is_full = len(selection.services) >= MAX_SERVICES_PER_POD
            has_variables = service.key.namespace == client.namespace and not service.is_headless
            is_needed = client.depends_on(service.key) or (has_variables and not is_full)
            if client.uses_relay_dns and not is_needed:
                continue
            if problem := POD_LIMIT if is_full and not client.uses_relay_dns else self.add(service):
                selection.left_out[service.key] = problem
            else:
                selection.services.append(service)
        return selection

    def add_all(self, existing: Collection[str]) -> dict[ServiceName, str]:
        """Add the aliases for the DNS server's names, and return what is missing.

        At the limits, Services come before the pods of headless Services, and a new Service does
        not displace an alias whose name is in `existing`.
        """

        def rank(service: OpenService) -> tuple[bool, bool]:
            key = service.key
            return bool(key.host), make_alias_name(self._source, key) not in existing

        problems = {
            service.key: self.add(service)
            for service in sorted(self._catalog.values(), key=rank)
            if service.canonical_name is None
        }
        return {key: problem for key, problem in problems.items() if problem == SOURCE_LIMIT}

    def add_namespaces(self, namespaces: Collection[str]) -> dict[ServiceName, str]:
        """Add the aliases for the name Services of these namespaces, and return what is missing."""
        problems = {
            key: self.add(service)
            for key, service in self._catalog.items()
            if key.namespace in namespaces
            and not (service.external_name or service.needs_identity or service.has_generated_host)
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
