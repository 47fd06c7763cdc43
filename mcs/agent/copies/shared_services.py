"""Services exist in each target where pods run that they select.

A target asks each source whose delegates run here, again and again: a Service may come later than
its pods, and change. The source answers with all Services that select pods placed there. The target
writes those, and deletes what it wrote before and is not among them. What it has under the same
name for itself stays as it is, and so does a copy that the target has taken over.
"""

from __future__ import annotations

import asyncio
import logging
from collections import Counter, defaultdict
from collections.abc import Mapping
from typing import Final, NamedTuple

import msgspec

from mcs.agent.context import AgentContext
from mcs.errors import AlreadyExists, Conflict, Forbidden, Invalid, NoAnswer, NotFound, Unavailable
from mcs.kubernetes.kinds import LAST_APPLIED, SERVICES, Service, ServiceSpec
from mcs.kubernetes.objects.shared_services import (
    copied_from,
    copy_manifest,
    copy_patch,
    is_reserved_name,
    narrowed,
    portable,
)
from mcs.kubernetes.observations import phase_of
from mcs.kubernetes.status.reachability import selects
from mcs.projections.ledger import Ledger
from mcs.runtime.informers.informer import Informer
from mcs.runtime.informers.pods import PodEvent
from mcs.runtime.informers.services import ServiceInformer
from mcs.runtime.log_fields import Fields
from mcs.runtime.workqueue import WorkQueue

TOPIC: Final = "services"
SOURCES: Final = 64  # asked at the same time
SOON_S: Final = 0.2  # after a delegate was created: of many, one question is enough
POLL_S: Final = 20.0
# Each copy takes a cluster IP and a name. The limit for one source in one namespace grows with its
# pods, because tools such as Kubeflow and JupyterHub create a Service for each pod.
BASE_COPIES: Final = 16
COPIES_PER_POD: Final = 4

_logger = logging.getLogger(__name__)


class Place(NamedTuple):
    """Namespace and name of a Service."""

    namespace: str
    name: str


class Shared(msgspec.Struct, frozen=True, array_like=True):
    """A Service that selects pods which run in the asker's cluster."""

    namespace: str
    name: str
    spec: ServiceSpec


_shared: Final = msgspec.msgpack.Decoder(list[Shared])


class ServiceOriginals:
    """Answers by the ``services`` of this cluster; ``ledger`` has the placements of its proxies.
    Before ``ready``, both may lack some, and a target would delete what its pods still use.
    """

    def __init__(
        self,
        context: AgentContext,
        ledger: Ledger,
        services: ServiceInformer,
        ready: asyncio.Event,
    ) -> None:
        self._pods = context.pods
        self._ledger = ledger
        self._services = services
        self._ready = ready

    async def answer(self, asker: str, _question: bytes) -> bytes:
        """The Services that select proxies placed in cluster ``asker``, as a list of ``Shared``."""
        await self._ready.wait()
        pods: defaultdict[str, list[Mapping[str, str]]] = defaultdict(list)  # labels, by namespace
        for placement in self._ledger.living.get(asker, ()):
            placed = self._ledger.placements[placement]
            proxy = self._pods.proxies.get(placed.uid)
            if proxy is not None and placed.holds:
                pods[proxy.metadata.namespace].append(proxy.metadata.labels or {})
        return msgspec.msgpack.encode(
            [
                Shared(namespace, name, spec)
                for namespace, labels in pods.items()
                for name, spec in self._services.selecting_any(namespace, labels)
            ]
        )


class _Known(NamedTuple):
    """A Service of this cluster; ``source`` is empty unless it is a copy."""

    uid: str
    resource_version: str
    source: str
    spec: ServiceSpec | None
    has_last_applied: bool


class ServiceController:
    """Keeps copies of Services in a target."""

    def __init__(self, context: AgentContext) -> None:
        self._name = context.name
        self._cluster = context.cluster
        self._clock = context.clock
        self._sealed = context.sealed
        self._pods = context.pods
        self._recorder = context.recorder
        self._keys = context.keys
        self._running: defaultdict[str, dict[str, str]] = defaultdict(dict)
        """Namespaces of the delegates that run, or will, by source and placement."""
        self._silent: dict[str, str] = {}  # why a source does not answer
        self._warned: defaultdict[str, set[Place]] = defaultdict(set)  # by source
        self._services = Informer(
            context.cluster, SERVICES, context.clock, keep=self._known, on_change=self._on_service
        )
        self._queue = WorkQueue(
            self._follow, context.clock, name="services", workers=SOURCES, describe=_describe
        )
        context.pods.add_event_handler(self._on_pod)

    async def run(self) -> None:
        """Keep them, until cancelled."""
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self._services.run())
            await self._pods.synced.wait()
            await self._services.synced.wait()
            for source in {*self._running, *(each.source for each in self._copies().values())}:
                self._queue.add(source)
            await self._queue.run()

    def _known(self, service: Service) -> _Known:
        metadata = service.metadata
        return _Known(
            uid=metadata.uid,
            resource_version=metadata.resource_version,
            source=copied_from(service, self._keys),
            spec=portable(service.spec),
            has_last_applied=LAST_APPLIED in (metadata.annotations or {}),
        )

    def _on_service(self, _before: _Known | None, after: _Known | None) -> None:
        # Sources with delegates are polled. For any other source, this is the only retry of a
        # deletion that conflicted with a harmless change.
        if after is not None and after.source and not self._running[after.source]:
            self._queue.add_after(after.source, SOON_S)

    def _copies(self, source: str = "") -> dict[Place, _Known]:
        """The copies from one source, or from all."""
        return {
            Place(namespace, name): known
            for namespace, named in self._services.objects.items()
            for name, known in named.items()
            if known.source and source in ("", known.source)
        }

    def _on_pod(self, event: PodEvent) -> None:
        if event.owner is None or event.owner.source == self._name:
            return
        source, placement = event.owner
        running = self._running[source]
        if event.after is None or phase_of(event.after).ended:
            running.pop(placement, None)
        elif placement not in running:
            running[placement] = event.after.metadata.namespace
            self._queue.add_after(source, SOON_S)

    async def _follow(self, source: str) -> float | None:
        """Bring the copies from one source up to date."""
        namespaces = set(self._running[source].values())
        try:
            wanted = await self._wanted(source) if namespaces else {}
        except Unavailable as error:
            if self._silent.get(source) != str(error):
                _logger.warning("%s does not send its Services: %s", source, error)
            self._silent[source] = str(error)
            return POLL_S
        self._silent.pop(source, None)
        copies = self._copies(source)
        self._warned[source] &= wanted.keys() | copies.keys()
        allowed = self._select_allowed(source, wanted, copies)
        for place, known in copies.items():
            if place not in allowed:
                await self._delete(place, known)
        for place, spec in wanted.items():
            if place in allowed and place.namespace in namespaces:
                await self._write(source, place, spec)
        return POLL_S if namespaces else None

    def _select_allowed(
        self, source: str, wanted: Mapping[Place, ServiceSpec], copies: Mapping[Place, _Known]
    ) -> set[Place]:
        """Return the Services that may be copied, and warn about the others."""
        pods, counts = Counter(self._running[source].values()), Counter[str]()
        allowed = set()
        # Existing copies come first, so that a new Service never displaces one that is in use.
        for place in sorted(wanted, key=lambda place: (place not in copies, place)):
            if is_reserved_name(place.name):
                why = "its name is reserved, because pods use it to find the API server. Rename it"
                self._warn(source, place, wanted[place], why)
                continue
            limit = BASE_COPIES + COPIES_PER_POD * pods[place.namespace]
            counts[place.namespace] += 1
            if counts[place.namespace] <= limit:
                allowed.add(place)
            elif counts[place.namespace] == limit + 1:
                why = (
                    f"the pods of {source} in this namespace have reached the limit of {limit} "
                    "copied Services. Select them with fewer Services"
                )
                self._warn(source, place, wanted[place], why)
        return allowed

    async def _wanted(self, source: str) -> dict[Place, ServiceSpec]:
        """What the source shares with this cluster. Raises Unavailable."""
        answer = await self._sealed.ask(source, TOPIC, b"")
        try:
            shared = _shared.decode(answer)
        except msgspec.DecodeError as error:
            raise NoAnswer("its answer is unreadable") from error
        found = {}
        for each in shared:
            if spec := portable(each.spec):
                found[Place(each.namespace, each.name)] = narrowed(spec, source, self._keys)
        return found

    async def _write(self, source: str, place: Place, spec: ServiceSpec) -> None:
        known = self._services.objects.get(place.namespace, {}).get(place.name)
        if known is None:
            await self._create(source, place, spec)
        elif known.source != source:
            own = known.spec.selector if known.spec else None
            why = "it has a Service of that name for other pods. Rename one of the two"
            self._warn(source, place, spec, why, but=own)
        elif known.spec is None or known.spec.cluster_ip != spec.cluster_ip:
            # The cluster IP is immutable, so the next pass creates the copy again.
            if await self._delete(place, known):
                self._queue.add_after(source, SOON_S)
        elif known.spec != spec or not known.has_last_applied:
            manifest = copy_manifest(place.name, spec, source, self._keys)
            version = known.resource_version
            patch = copy_patch(manifest, known.spec, uid=known.uid, resource_version=version)
            try:
                await self._cluster.patch(SERVICES, place.name, patch, namespace=place.namespace)
            except (NotFound, Conflict):
                pass  # the informer will show it
            except (Forbidden, Invalid) as error:  # as in ``_create``
                self._warn(source, place, spec, error.message)

    async def _create(self, source: str, place: Place, spec: ServiceSpec) -> None:
        manifest = copy_manifest(place.name, spec, source, self._keys)
        try:
            await self._cluster.create(SERVICES, manifest, namespace=place.namespace)
        except AlreadyExists:
            pass  # the informer will show it
        except (Forbidden, Invalid) as error:  # by a quota or policy, which concerns no other one
            self._warn(source, place, spec, error.message)

    async def _delete(self, place: Place, known: _Known) -> bool:
        """Delete a copy; False if that is refused."""
        try:
            await self._cluster.delete(
                SERVICES,
                place.name,
                namespace=place.namespace,
                uid=known.uid,
                resource_version=known.resource_version,
            )
        except (NotFound, Conflict):
            pass  # the informer will show it
        except Forbidden as error:  # as in a namespace that takes delegates no longer
            if place not in self._warned[known.source]:
                self._warned[known.source].add(place)
                _logger.warning("the copy of Service %s remains: %s", "/".join(place), error)
            return False
        return True

    def _warn(
        self,
        source: str,
        place: Place,
        spec: ServiceSpec,
        why: str,
        but: Mapping[str, str] | None = None,
    ) -> None:
        """Say once why there is no copy, on a delegate that the Service selects. ``but``: those
        with these labels do without.
        """
        for placement in self._running[source] if place not in self._warned[source] else ():
            pod = self._pods.delegates.get(placement)
            if pod is None or pod.metadata.namespace != place.namespace:
                continue
            labels = pod.metadata.labels or {}
            if selects(spec.selector or {}, labels) and not (but and selects(but, labels)):
                self._warned[source].add(place)
                state = "is out of date" if place in self._copies(source) else "does not exist"
                message = f"Service {place.name} {state} in cluster {self._name}: {why}"
                self._recorder.warn(pod, "ServiceNotCopied", message)
                return


def _describe(source: str) -> tuple[str, Fields]:
    return f"copies of Services of {source}", {}
