"""The EndpointSlices that direct a Service's traffic to the gateway, one for each Service."""

from __future__ import annotations

import contextlib
from collections.abc import Callable
from typing import NamedTuple

import msgspec

from mcs.agent.context import AgentContext
from mcs.agent.copies.shared_services import ServiceKey
from mcs.errors import AlreadyExists, Conflict, NotFound
from mcs.kubernetes.kinds import Metadata
from mcs.networking.gateway_slices import (
    ENDPOINT_SLICES,
    GATEWAY_MANAGER,
    MANAGED_BY_LABEL,
    EndpointSlice,
    build_endpoint_slice_manifest,
    make_endpoint_slice_name,
)
from mcs.runtime.informers.informer import Informer


class _CachedSlice(NamedTuple):
    """The cached fields of a gateway EndpointSlice, with the key of its Service."""

    service: ServiceKey
    uid: str
    spec: EndpointSlice


class EndpointSliceWriter:
    """A client that watches, writes and deletes the gateway's EndpointSlices.

    `changed` is called with the Service of each slice that is created, updated or deleted.
    """

    def __init__(self, context: AgentContext, changed: Callable[[ServiceKey], None]) -> None:
        def notify(before: _CachedSlice | None, after: _CachedSlice | None) -> None:
            if cached := after or before:
                changed(cached.service)

        self._cluster = context.cluster
        self._informer: Informer[EndpointSlice, _CachedSlice] = Informer(
            context.cluster,
            ENDPOINT_SLICES,
            context.clock,
            keep=_to_cached,
            on_change=notify,
            labels=f"{MANAGED_BY_LABEL}={GATEWAY_MANAGER}",
        )
        self.synced = self._informer.synced

    async def run(self) -> None:
        """Watch the gateway's EndpointSlices until cancelled."""
        await self._informer.run()

    async def apply(self, key: ServiceKey, service_uid: str, spec: EndpointSlice) -> bool:
        """Create or update the EndpointSlice of a Service. Return False to request a retry."""
        manifest, cached = (
            build_endpoint_slice_manifest(key.name, service_uid, spec),
            self._get_cached(key),
        )
        if cached is None:
            try:
                await self._cluster.create(ENDPOINT_SLICES, manifest, namespace=key.namespace)
            except AlreadyExists:
                return False
        elif cached.spec.address_type != spec.address_type:
            # The `addressType` field is immutable, so delete the EndpointSlice and let the retry
            # create it again.
            await self.delete(key)
            return False
        elif cached.spec != spec:
            patch = {**manifest, "metadata": {"uid": cached.uid}}
            name = make_endpoint_slice_name(key.name)
            try:
                await self._cluster.patch(ENDPOINT_SLICES, name, patch, namespace=key.namespace)
            except (NotFound, Conflict):
                return False
        return True

    async def delete(self, key: ServiceKey) -> None:
        """Delete the gateway's EndpointSlice of a Service, if it exists."""
        if cached := self._get_cached(key):
            name = make_endpoint_slice_name(key.name)
            # NotFound or Conflict means that the informer cache is stale. The next watch event
            # triggers another sync.
            with contextlib.suppress(NotFound, Conflict):
                await self._cluster.delete(
                    ENDPOINT_SLICES, name, namespace=key.namespace, uid=cached.uid
                )

    def list_ports(self) -> set[int]:
        """Return all gateway ports that the existing EndpointSlices refer to."""
        return {
            port.port
            for named in self._informer.objects.values()
            for cached in named.values()
            for port in cached.spec.ports or ()
        }

    def _get_cached(self, key: ServiceKey) -> _CachedSlice | None:
        return self._informer.objects.get(key.namespace, {}).get(make_endpoint_slice_name(key.name))


def _to_cached(endpoint_slice: EndpointSlice) -> _CachedSlice:
    meta = endpoint_slice.metadata
    key = ServiceKey(meta.namespace, meta.name.removesuffix(f"-{GATEWAY_MANAGER}"))
    return _CachedSlice(key, meta.uid, msgspec.structs.replace(endpoint_slice, metadata=Metadata()))
