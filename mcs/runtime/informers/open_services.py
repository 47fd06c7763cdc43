"""A cache of a source's Services and endpoints, which decides what a target may reach.

The source's agent uses the cache to list the open Services, and the source's relay uses it to check
each connection. Both therefore apply the same rules.
"""

from __future__ import annotations

from collections.abc import Collection, Hashable, Iterator
from typing import Final

import msgspec

from mcs.kubernetes.consent import includes_target, list_targets_of_object
from mcs.kubernetes.kinds import SERVICES, Service
from mcs.networking.gateway_slices import SERVICE_NAME_LABEL
from mcs.networking.open_services import (
    BACKEND_SLICES,
    EXTERNAL_NAME,
    BackendSlice,
    ServiceName,
    list_targets_of_service,
    parse_cluster_dns_name,
)
from mcs.ports import Clock, Cluster
from mcs.runtime.endless_tasks import EndlessTaskGroup
from mcs.runtime.informers.informer import Informer
from mcs.runtime.informers.namespaces import NamespaceInformer

# ExternalName Services can refer to each other in a cycle, so only this many are followed.
MAX_EXTERNAL_NAME_HOPS: Final = 4


class OpenServiceInformer:
    """A cache of the Services and EndpointSlices of a source. The caller runs `namespaces`.

    Attributes:
        synced: The cache is complete when all of these events are set.
    """

    def __init__(self, cluster: Cluster, clock: Clock, namespaces: NamespaceInformer) -> None:
        self._namespaces = namespaces
        self._change_count = 0
        self._services = Informer(
            cluster, SERVICES, clock, keep=_trim_metadata, on_change=self._on_service
        )
        self._slices = Informer(
            cluster, BACKEND_SLICES, clock, keep=lambda item: item, on_change=self._on_slice
        )
        self._slices_by_service: dict[tuple[str, str], dict[str, BackendSlice]] = {}
        self.synced = (namespaces.synced, self._services.synced, self._slices.synced)

    async def run(self) -> None:
        """Watch the Services and EndpointSlices until cancelled."""
        async with EndlessTaskGroup() as tasks:
            tasks.create_task(self._services.run())
            tasks.create_task(self._slices.run())

    def get_version(self) -> Hashable:
        """Return a cache key that changes whenever the open Services or their endpoints change."""
        namespaces = map(self._namespaces.get, self._services.objects)
        return self._change_count, *(each and each.metadata.resource_version for each in namespaces)

    def get(self, key: ServiceName) -> Service | None:
        """Return the Service that a name belongs to, whether or not the Service is open."""
        return self._services.objects.get(key.namespace, {}).get(key.name)

    def list_services(self, namespace: str) -> Collection[Service]:
        """Return all Services of a namespace."""
        return self._services.objects.get(namespace, {}).values()

    def get_slices(self, key: ServiceName) -> Collection[BackendSlice]:
        """Return the EndpointSlices of the Service that a name belongs to."""
        return self._slices_by_service.get((key.namespace, key.name), {}).values()

    def list_open(self, target: str) -> Iterator[Service]:
        """Yield the Services that are open to a target."""
        for services in self._services.objects.values():
            yield from (service for service in services.values() if self.is_open(service, target))

    def is_open(self, service: Service, target: str) -> bool:
        """Return whether a Service is open to a target."""
        namespace = self._namespaces.get(service.metadata.namespace)
        labels = namespace.metadata.labels if namespace else None
        return includes_target(list_targets_of_service(service, labels), target)

    def resolve(self, key: ServiceName, target: str) -> tuple[ServiceName, Service] | None:
        """Follow ExternalName Services within the cluster, and return the name that they lead to.

        Returns:
            The last name and its Service, or None if any Service on the way is missing or closed.
            The Service has the type ExternalName only if it leads out of the cluster.
        """
        for _ in range(MAX_EXTERNAL_NAME_HOPS):
            service = self.get(key)
            if service is None or not self.is_open(service, target):
                return None
            if service.spec.type != EXTERNAL_NAME:
                return key, service
            following = parse_cluster_dns_name(service.spec.external_name or "")
            if following is None or self._namespaces.get(following.namespace) is None:
                return key, service
            key = following
        return None

    def _on_service(self, _before: Service | None, _after: Service | None) -> None:
        self._change_count += 1

    def _on_slice(self, before: BackendSlice | None, after: BackendSlice | None) -> None:
        self._change_count += 1
        if before is not None:
            slices = self._slices_by_service[_get_service_key(before)]
            del slices[before.metadata.name]
            if not slices:
                del self._slices_by_service[_get_service_key(before)]
        if after is not None:
            slices = self._slices_by_service.setdefault(_get_service_key(after), {})
            slices[after.metadata.name] = after


def has_own_consent(service: Service, target: str) -> bool:
    """Return whether a label on the Service itself opens it to a target."""
    return includes_target(list_targets_of_object(service.metadata.labels), target)


def _get_service_key(item: BackendSlice) -> tuple[str, str]:
    return item.metadata.namespace, (item.metadata.labels or {}).get(SERVICE_NAME_LABEL, "")


def _trim_metadata(service: Service) -> Service:
    metadata = msgspec.structs.replace(service.metadata, annotations=None, managed_fields=None)
    return msgspec.structs.replace(service, metadata=metadata)
