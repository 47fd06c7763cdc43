"""An informer that counts the Dynamic Resource Allocation (DRA) devices of nodes and pods."""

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
    DeviceWithClasses,
    count_devices_by_node,
    count_devices_by_pod,
    match_devices_to_classes,
    parse_device_class,
    parse_resource_claim,
    parse_resource_slice,
    select_current_devices,
)
from mcs.ports import Clock, Cluster
from mcs.runtime.informers.informer import Informer
from mcs.runtime.informers.nodes import NodeInformer
from mcs.runtime.informers.pods import PodInformer

# The delay before checking the DRA API again, if it is missing or the agent may not read it.
API_PROBE_INTERVAL_S: Final = 60.0
RETRY_S: Final = 1.0
# The minimum interval between two recounts of the DRA devices, because each recount processes all
# devices.
RECOUNT_INTERVAL_S: Final = 0.5

T = TypeVar("T", bound=Object)
V = TypeVar("V")
_logger = logging.getLogger(__name__)


class DeviceInformer:
    """An informer that passes DRA device counts to the node informer and the pod informer.

    As long as the cluster has no DeviceClass, ResourceSlices and ResourceClaims are not watched.

    Attributes:
        synced: Set once the devices have been counted, or the DRA API has proved unavailable.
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
        # The cached devices that ResourceSlices offer, classified by DeviceClass. None means that
        # they must be recomputed.
        self._offers: Mapping[DeviceId, DeviceWithClasses] | None = None
        self._classes = self._create_informer(
            DEVICE_CLASSES, parse_device_class, self._invalidate_offers
        )
        self._slices = self._create_informer(
            RESOURCE_SLICES, parse_resource_slice, self._invalidate_offers
        )
        self._claims = self._create_informer(
            RESOURCE_CLAIMS, parse_resource_claim, self._changed.set
        )

    async def run(self) -> None:
        """Keep the device counts up to date until cancelled."""
        while pause_s := await self._probe_api():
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
                await self._clock.sleep(RECOUNT_INTERVAL_S)

    async def _probe_api(self) -> float:
        """Return 0 if the DRA API is readable, and otherwise the seconds until the next probe."""
        try:
            for kind in DEVICE_KINDS:
                await self._cluster.list(kind, fields="metadata.name=none")
        except (NotFound, Forbidden):
            # The DRA API is unavailable, because Kubernetes is too old or the agent lacks the RBAC
            # permission. Do not make the other controllers wait for it.
            self.synced.set()
            return API_PROBE_INTERVAL_S
        except ClusterError as error:
            _logger.warning("cannot count DRA devices yet: %s", error)
            return RETRY_S
        return 0.0

    def _count(self) -> None:
        if self._offers is None:
            current_devices = select_current_devices(_values(self._slices))
            self._offers = match_devices_to_classes(current_devices, [*_values(self._classes)])
            self._nodes.set_devices(count_devices_by_node(self._offers))
        self._pods.set_devices(count_devices_by_pod(self._offers, _values(self._claims)))

    def _invalidate_offers(self) -> None:
        self._offers = None
        self._changed.set()

    def _create_informer(
        self, kind: Kind[T], keep: Callable[[T], V | None], changed: Callable[[], None]
    ) -> Informer[T, V]:
        return Informer(
            self._cluster, kind, self._clock, keep=keep, on_change=lambda _before, _after: changed()
        )


def _values(informer: Informer[T, V]) -> Iterator[V]:
    for by_name in informer.objects.values():
        yield from by_name.values()
