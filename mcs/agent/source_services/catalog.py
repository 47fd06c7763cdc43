"""The source's list of the Services that are open to a target, which is called its *catalog*.

A target requests the catalog before it creates a delegate that uses its source's Services, and
polls the catalog while delegates run. Agents of different versions exchange these messages.
"""

from __future__ import annotations

import asyncio
import hashlib
from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping
from typing import Final

import msgspec

from mcs.agent.context import AgentContext
from mcs.kubernetes.kinds import Object, Pod, Service
from mcs.kubernetes.objects.shared_services import HEADLESS
from mcs.kubernetes.pods.pod_groups import parse_pod_group_leniently
from mcs.networking.open_services import (
    API_SERVER,
    EXTERNAL_NAME,
    OpenService,
    ServiceName,
    list_client_ports,
)
from mcs.projections.ledger import Ledger
from mcs.runtime.endless_tasks import EndlessTaskGroup
from mcs.runtime.informers.open_services import OpenServiceInformer

CATALOG_TOPIC: Final = "open-services"
MAX_CATALOG_SIZE: Final = 5_000
MAX_PROXIES_PER_REQUEST: Final = 500


class CatalogRequest(msgspec.Struct, frozen=True, kw_only=True):
    """A target's request for its catalog.

    Attributes:
        version: The version of the catalog that the target already has.
        proxies: The uids of the proxies whose delegates the target is about to create.
    """

    version: str = ""
    proxies: tuple[str, ...] = ()


class CatalogResponse(msgspec.Struct, frozen=True, kw_only=True):
    """A source's response to a `CatalogRequest`.

    Attributes:
        domain: The cluster domain of the source.
        services: The catalog, or None if the target already has this version.
        peers: For each requested proxy, the Services through which its pod finds its peers.
    """

    version: str
    domain: str
    services: list[OpenService] | None = None
    peers: dict[str, list[str]] = {}


class _LabelIndex:
    """The pods of one namespace by label, to find those that a Service selects."""

    def __init__(self) -> None:
        self._pods: defaultdict[tuple[str, str], list[Mapping[str, str]]] = defaultdict(list)

    def add(self, pod: Pod) -> None:
        labels = pod.metadata.labels or {}
        for item in labels.items():
            self._pods[item].append(labels)

    def is_selected_by(self, service: Service) -> bool:
        selector = (service.spec.selector or {}).items()
        candidates = min((self._pods.get(item, ()) for item in selector), key=len, default=())
        return any(selector <= labels.items() for labels in candidates)


class CatalogResponder:
    """The source's handler for catalog requests. It responds once `ready` is set."""

    def __init__(self, context: AgentContext, ledger: Ledger, ready: asyncio.Event) -> None:
        self._context = context
        self._ledger = ledger
        self._ready = ready
        self._services = OpenServiceInformer(context.cluster, context.clock, context.namespaces)

    async def run(self) -> None:
        """Watch the Services and respond to requests until cancelled."""
        async with EndlessTaskGroup() as tasks:
            tasks.create_task(self._services.run())
            tasks.create_task(self._context.sealed.answer(CATALOG_TOPIC, self._handle_request))

    async def _handle_request(self, target: str, payload: bytes) -> bytes:
        request = msgspec.msgpack.decode(payload, type=CatalogRequest)
        for event in (self._ready, *self._services.synced):
            await event.wait()
        placements = [self._ledger.placements[id] for id in self._ledger.living.get(target, ())]
        proxies = self._context.pods.proxies
        placed = {
            item.uid: proxies[item.uid]
            for item in placements
            if item.holds_capacity and item.uid in proxies
        }
        services = self._list_services(target, placed)
        needs_api_server = any(item.uses_source_identity for item in placements)
        if needs_api_server and (api_server := self._describe_api_server(target)):
            services.insert(0, api_server)
        del services[MAX_CATALOG_SIZE:]
        version = hashlib.blake2b(msgspec.msgpack.encode(services), digest_size=16).hexdigest()
        requested = [placed[uid] for uid in {*request.proxies} if uid in placed]
        return msgspec.msgpack.encode(
            CatalogResponse(
                version=version,
                domain=self._context.settings.cluster_domain,
                services=None if version == request.version else services,
                peers=self._find_peer_services(target, requested, placed),
            )
        )

    def _list_services(self, target: str, placed: Mapping[str, Pod]) -> list[OpenService]:
        """Return the open Services, starting with the namespaces that have pods in the target."""
        indexes: defaultdict[str, _LabelIndex] = defaultdict(_LabelIndex)
        for proxy in placed.values():
            indexes[proxy.metadata.namespace].add(proxy)
        services: list[OpenService] = []
        for service in self._services.list_open(target):
            index = indexes.get(service.metadata.namespace)
            is_copied = index is not None and index.is_selected_by(service)
            services += self._describe(_get_name(service), target, placed, is_copied=is_copied)
        return sorted(
            services,
            key=lambda item: (item.key.namespace not in indexes, bool(item.key.host), item.key),
        )

    def _describe(
        self, key: ServiceName, target: str, placed: Collection[str], *, is_copied: bool
    ) -> Iterator[OpenService]:
        """Yield the entry of a Service, and those of its named pods if the Service is headless."""
        resolved = self._services.resolve(key, target)
        if resolved is None:
            return
        destination, service = resolved
        spec, slices = service.spec, self._services.get_slices(destination)
        if spec.type == EXTERNAL_NAME:
            yield OpenService(key=key, external_name=spec.external_name or "")
            return
        ports = list_client_ports(spec, slices)
        cluster_ip = (spec.cluster_ip or "") if destination == key else ""
        yield OpenService(key=key, ports=ports, cluster_ip=cluster_ip, is_copied=is_copied)
        if cluster_ip != HEADLESS:
            return
        # The copy of the Service resolves the names of the pods that run in the target.
        hosts = {
            endpoint.hostname: endpoint.is_ready
            for item in slices
            for endpoint in item.endpoints or ()
            if endpoint.hostname and endpoint.pod_uid not in placed
        }
        for host, is_ready in hosts.items():
            yield OpenService(
                key=key._replace(host=host),
                ports=ports,
                cluster_ip=HEADLESS,
                is_ready=is_ready,
                is_copied=is_copied,
            )

    def _describe_api_server(self, target: str) -> OpenService | None:
        """Return the entry of the Service `kubernetes`, unless it is open to every pod anyway."""
        service = self._services.get(API_SERVER)
        if service is None or self._services.is_open(service, target):
            return None
        return OpenService(key=API_SERVER, ports=service.spec.ports or (), needs_identity=True)

    def _find_peer_services(
        self, target: str, requested: Collection[Pod], placed: Collection[str]
    ) -> dict[str, list[str]]:
        """Return the Services through which each of these pods finds its peers in the target.

        Such a Service selects a pod of the same group. The selected pod may not exist yet, like the
        head of a new Ray cluster. A Service therefore also counts if it has the same owner as the
        requested pod, and has no endpoints outside the target.
        """
        keys, namespaces = self._context.keys, {pod.metadata.namespace for pod in requested}
        groups: defaultdict[tuple[str, str], _LabelIndex] = defaultdict(_LabelIndex)
        group_of: dict[str, _LabelIndex] = {}
        for uid, proxy in self._context.pods.proxies.items() if requested else ():
            if proxy.metadata.namespace not in namespaces:
                continue
            group = parse_pod_group_leniently(proxy, keys)
            if group is not None and not group.spread:
                group_of[uid] = groups[proxy.metadata.namespace, group.name]
                group_of[uid].add(proxy)

        def is_for_peers(service: Service, pod: Pod) -> bool:
            group = group_of.get(pod.metadata.uid)
            if group is not None and group.is_selected_by(service):
                return True
            return bool(service.spec.selector and _get_owners(service) & _get_owners(pod)) and all(
                endpoint.pod_uid in placed
                for item in self._services.get_slices(_get_name(service))
                for endpoint in item.endpoints or ()
            )

        return {
            pod.metadata.uid: [
                service.metadata.name
                for service in self._services.list_services(pod.metadata.namespace)
                if is_for_peers(service, pod) and self._services.is_open(service, target)
            ]
            for pod in requested
        }


def _get_name(service: Service) -> ServiceName:
    return ServiceName(service.metadata.namespace, service.metadata.name)


def _get_owners(item: Object) -> set[str]:
    return {owner.uid for owner in item.metadata.owner_references or ()}
