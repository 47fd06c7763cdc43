"""Writes the EndpointSlices of the gateway, one for each Service that needs it."""

from __future__ import annotations

import contextlib
from collections.abc import Callable
from typing import NamedTuple

import msgspec

from mcs.agent.context import AgentContext
from mcs.agent.copies.shared_services import ServiceKey
from mcs.errors import AlreadyExists, Conflict, NotFound
from mcs.kubernetes.kinds import Metadata
from mcs.kubernetes.objects.gateway_slices import (
    GATEWAY,
    MANAGED_BY,
    SLICES,
    EndpointSlice,
    slice_manifest,
    slice_name,
)
from mcs.runtime.informers.informer import Informer


class _Known(NamedTuple):
    place: ServiceKey  # of its Service
    uid: str
    spec: EndpointSlice


class ServiceSlices:
    """``changed`` is called with the Service of each slice that appears, changes or goes."""

    def __init__(self, context: AgentContext, changed: Callable[[ServiceKey], None]) -> None:
        def notify(before: _Known | None, after: _Known | None) -> None:
            if known := after or before:
                changed(known.place)

        self._cluster = context.cluster
        self._informer: Informer[EndpointSlice, _Known] = Informer(
            context.cluster,
            SLICES,
            context.clock,
            keep=_known,
            on_change=notify,
            labels=f"{MANAGED_BY}={GATEWAY}",
        )
        self.synced = self._informer.synced

    async def run(self) -> None:
        """Follow them, until cancelled."""
        await self._informer.run()

    async def offer(self, place: ServiceKey, service: str, spec: EndpointSlice) -> bool:
        """Give a Service, whose uid is ``service``, its slice; False: it changes just now."""
        manifest, known = slice_manifest(place.name, service, spec), self._known(place)
        if known is None:
            try:
                await self._cluster.create(SLICES, manifest, namespace=place.namespace)
            except AlreadyExists:
                return False
        elif known.spec.address_type != spec.address_type:  # it cannot change
            await self.withdraw(place)
            return False
        elif known.spec != spec:
            patch = {**manifest, "metadata": {"uid": known.uid}}
            name = slice_name(place.name)
            try:
                await self._cluster.patch(SLICES, name, patch, namespace=place.namespace)
            except (NotFound, Conflict):
                return False
        return True

    async def withdraw(self, place: ServiceKey) -> None:
        """Delete the slice of a Service, if it has one."""
        if known := self._known(place):
            name = slice_name(place.name)
            with contextlib.suppress(NotFound, Conflict):  # ``changed`` will be called
                await self._cluster.delete(SLICES, name, namespace=place.namespace, uid=known.uid)

    def ports(self) -> set[int]:
        """The gateway's ports in all slices."""
        return {
            port.port
            for named in self._informer.objects.values()
            for known in named.values()
            for port in known.spec.ports or ()
        }

    def _known(self, place: ServiceKey) -> _Known | None:
        return self._informer.objects.get(place.namespace, {}).get(slice_name(place.name))


def _known(found: EndpointSlice) -> _Known:
    meta = found.metadata
    place = ServiceKey(meta.namespace, meta.name.removesuffix(f"-{GATEWAY}"))
    return _Known(place, meta.uid, msgspec.structs.replace(found, metadata=Metadata()))
