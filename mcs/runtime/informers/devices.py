"""Informer of devices: counts what nodes offer and pods have, where Kubernetes allocates them."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Iterator, Mapping
from typing import Final, TypeVar

from mcs.errors import ClusterError, Forbidden, NotFound
from mcs.kubernetes.kinds import Kind, Object
from mcs.kubernetes.objects.devices import (
    DEVICE_CLASSES,
    DEVICE_KINDS,
    RESOURCE_CLAIMS,
    RESOURCE_SLICES,
    DeviceId,
    Offer,
    current,
    devices,
    of_nodes,
    of_pods,
    offers,
    selection,
    use,
)
from mcs.ports import Clock, Cluster
from mcs.runtime.informers.informer import Informer
from mcs.runtime.informers.nodes import NodeInformer
from mcs.runtime.informers.pods import PodInformer

ABSENT_S: Final = 60.0  # until the next look whether there is such an API, and a right to read it
RETRY_S: Final = 1.0
PAUSE_S: Final = 0.5  # between two counts: each is of all devices

T = TypeVar("T", bound=Object)
V = TypeVar("V")
_logger = logging.getLogger(__name__)


class DeviceInformer:
    """Sets the devices of ``nodes`` and ``pods``. ``synced`` is set once they are counted, or
    cannot be. Without any DeviceClass, nothing else is read.
    """

    def __init__(
        self, cluster: Cluster, clock: Clock, nodes: NodeInformer, pods: PodInformer
    ) -> None:
        self.synced = asyncio.Event()
        self._cluster = cluster
        self._clock = clock
        self._nodes = nodes
        self._pods = pods
        self._changed = asyncio.Event()
        self._offers: Mapping[DeviceId, Offer] | None = None  # None: to be computed anew
        self._classes = self._informer(DEVICE_CLASSES, selection, self._renew)
        self._slices = self._informer(RESOURCE_SLICES, devices, self._renew)
        self._claims = self._informer(RESOURCE_CLAIMS, use, self._changed.set)

    async def run(self) -> None:
        """Count, until cancelled."""
        while pause_s := await self._look():
            await self._clock.sleep(pause_s)
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self._classes.run())
            await self._classes.synced.wait()
            while not self._classes.objects:
                self._pods.set_devices({})
                self.synced.set()
                self._changed.clear()
                await self._changed.wait()
            for informer in (self._slices, self._claims):
                tasks.create_task(informer.run())
                await informer.synced.wait()
            while True:
                self._changed.clear()
                self._count()
                self.synced.set()
                await self._changed.wait()
                await self._clock.sleep(PAUSE_S)

    async def _look(self) -> float:
        """Seconds until the next look whether devices can be counted; 0: they can."""
        try:
            for kind in DEVICE_KINDS:
                await self._cluster.list(kind, fields="metadata.name=none")
        except (NotFound, Forbidden):  # an older Kubernetes, or an administrator withheld the right
            self.synced.set()
            return ABSENT_S
        except ClusterError as error:
            _logger.warning("devices are not counted yet: %s", error)
            return RETRY_S
        return 0.0

    def _count(self) -> None:
        if self._offers is None:
            found = current(_values(self._slices))
            self._offers = offers(found, [*_values(self._classes)])
            self._nodes.set_devices(of_nodes(self._offers))
        self._pods.set_devices(of_pods(self._offers, _values(self._claims)))

    def _renew(self) -> None:
        self._offers = None
        self._changed.set()

    def _informer(
        self, kind: Kind[T], keep: Callable[[T], V | None], changed: Callable[[], None]
    ) -> Informer[T, V]:
        return Informer(
            self._cluster, kind, self._clock, keep=keep, on_change=lambda _before, _after: changed()
        )


def _values(informer: Informer[T, V]) -> Iterator[V]:
    for named in informer.objects.values():
        yield from named.values()
