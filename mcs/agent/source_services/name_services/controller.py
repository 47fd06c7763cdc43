"""The choice of the name Services that a target maintains for one source."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Iterable, Mapping
from typing import Final

from mcs.agent.context import AgentContext
from mcs.agent.source_services.alias_writer import AliasWriter
from mcs.agent.source_services.name_services.quota import QUOTA_SHARE, NameQuota
from mcs.agent.source_services.name_services.writer import DnsRecord, NameWriter
from mcs.agent.source_services.source_state import SourceState
from mcs.kubernetes.kinds import Service
from mcs.networking.alias_services import AliasService
from mcs.networking.open_services import (
    BackendConditions,
    BackendEndpoint,
    BackendSlice,
    OpenService,
    ServiceName,
)

MAX_EXTERNAL_NAMES_PER_NAMESPACE: Final = 64


class NameServiceController:
    """The part of `SourceServiceController` that maintains name Services.

    Args:
        context: The context of the agent.
        aliases: The alias Services, to which the names lead.
        services: A live view of all Services in this cluster, by namespace and name.
        slices: A live view of the EndpointSlices that have the label of a source.

    Attributes:
        quota: The cache of ResourceQuotas, which the caller must run.
    """

    def __init__(
        self,
        context: AgentContext,
        aliases: AliasWriter,
        services: Mapping[str, Mapping[str, Service]],
        slices: Mapping[str, Mapping[str, BackendSlice]],
    ) -> None:
        settings = context.settings
        self.quota = NameQuota(context, services)
        self._aliases = aliases
        self._writer = NameWriter(context, services, slices)
        self._alias_domain = f"{settings.lease.namespace}.svc.{settings.cluster_domain}"

    async def sync(self, source: str, sources: Mapping[str, SourceState]) -> dict[ServiceName, str]:
        """Write the name Services of a source, and return the reason for each that is missing."""
        state = sources[source]
        records = self._plan(source, state.catalog or (), state.namespace_used_s)
        excess = await self.quota.list_excess(
            source,
            records,
            running=state.running.values(),
            waiting=[each.client for each in state.waiting.values()],
            source_counts=Counter(ns for each in sources.values() for ns in each.namespace_used_s),
        )
        for key in excess:
            del records[key]
        return dict.fromkeys(excess, QUOTA_SHARE) | await self._writer.write(source, records)

    def _plan(
        self, source: str, catalog: Iterable[OpenService], namespaces: Collection[str]
    ) -> dict[ServiceName, DnsRecord]:
        by_namespace: defaultdict[str, list[OpenService]] = defaultdict(list)
        for service in catalog:
            if service.key.namespace in namespaces:
                by_namespace[service.key.namespace].append(service)
        records: dict[ServiceName, DnsRecord] = {}
        for services in by_namespace.values():
            records |= _plan_dns_records(
                services, lambda service: self._aliases.get(source, service), self._alias_domain
            )
        return records


def _plan_dns_records(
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
        if service.is_copied or service.needs_identity or service.has_generated_host:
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
