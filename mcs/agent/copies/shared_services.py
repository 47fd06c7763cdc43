"""Copying of each Service to the targets that run the pods which the Service selects.

A target polls each source whose delegates it runs, because a Service can be created after its pods
and can change. The source responds with all Services that select pods placed in that target. The
target writes those Services and deletes its earlier copies that are not in the response.

The target's own Services are never changed, even if they have the same name. The same applies to a
copy that another client in the target has taken over.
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
from mcs.kubernetes.drift import contains
from mcs.kubernetes.json_data import get_dict
from mcs.kubernetes.kinds import LAST_APPLIED, SERVICES, Service, ServiceSpec
from mcs.kubernetes.objects.shared_services import (
    build_service_copy,
    build_service_copy_patch,
    find_source_of_service_copy,
    is_reserved_service_name,
    make_portable_service_spec,
    restrict_selector_to_source,
)
from mcs.kubernetes.pod_phase import get_phase
from mcs.kubernetes.status.reachability import service_selector_matches
from mcs.networking.alias_services import find_source_of_name_service
from mcs.projections.ledger import Ledger
from mcs.runtime.informers.informer import Informer
from mcs.runtime.informers.pods import PodEvent
from mcs.runtime.informers.services import ServiceInformer
from mcs.runtime.log_fields import LogFields
from mcs.runtime.workqueue import WorkQueue

TOPIC: Final = "services"
# The number of sources that can be polled concurrently.
WORKERS: Final = 64
# The delay between a change and the next sync, so that a burst of delegates causes one request.
DEBOUNCE_S: Final = 0.2
POLL_S: Final = 20.0
# Each Service copy takes a cluster IP and a name, so their number is limited. In each namespace, a
# source is allowed `BASE_COPIES` copies plus `COPIES_PER_POD` for each of its pods. The limit grows
# with the pods because tools such as Kubeflow and JupyterHub create a Service for every pod.
BASE_COPIES: Final = 16
COPIES_PER_POD: Final = 4

_logger = logging.getLogger(__name__)


class ServiceKey(NamedTuple):
    """The namespace and name of a Service."""

    namespace: str
    name: str


class SharedService(msgspec.Struct, frozen=True, array_like=True):
    """A Service as a source sends it to a target that runs some of the Service's pods."""

    namespace: str
    name: str
    spec: ServiceSpec


_services_decoder: Final = msgspec.msgpack.Decoder(list[SharedService])


class ServiceRequestHandler:
    """A handler that sends each target the Services that select the pods placed in that target.

    It responds only after `ready` is set. Until then, `services` and `ledger` may be incomplete,
    and a target would delete Services that its pods still use.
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

    async def handle_request(self, requester: str, _payload: bytes) -> bytes:
        """Return the encoded list of Services that select proxies placed in `requester`."""
        await self._ready.wait()
        # The labels of the proxies that are placed in the requesting cluster, by namespace.
        pods: defaultdict[str, list[Mapping[str, str]]] = defaultdict(list)
        for placement in self._ledger.living.get(requester, ()):
            placed = self._ledger.placements[placement]
            proxy = self._pods.proxies.get(placed.uid)
            if proxy is not None and placed.holds_capacity:
                pods[proxy.metadata.namespace].append(proxy.metadata.labels or {})
        return msgspec.msgpack.encode(
            [
                SharedService(namespace, name, spec)
                for namespace, labels in pods.items()
                for name, spec in self._services.find_services_for_labels(namespace, labels)
            ]
        )


class _CachedService(NamedTuple):
    """The cached fields of a Service in this cluster.

    Attributes:
        source: The cluster that the Service was copied from, or "" if it is not a copy.
        name_source: The source of a name Service (see `alias_services`), or "" for other Services.
    """

    uid: str
    resource_version: str
    source: str
    spec: ServiceSpec | None
    last_applied: str
    is_terminating: bool
    name_source: str


class ServiceCopyController:
    """A controller that maintains the copies of Services in a target."""

    def __init__(self, context: AgentContext) -> None:
        self._name = context.name
        self._cluster = context.cluster
        self._clock = context.clock
        self._sealed = context.sealed
        self._pods = context.pods
        self._namespaces = context.namespaces
        self._recorder = context.recorder
        self._keys = context.keys
        self._running: defaultdict[str, dict[str, str]] = defaultdict(dict)
        """The namespace of each running or pending delegate, by source and placement id."""
        # The last error of each unresponsive source.
        self._source_errors: dict[str, str] = {}
        # The Services for which a warning was already recorded, by source.
        self._warned: defaultdict[str, set[ServiceKey]] = defaultdict(set)
        self._services = Informer(
            context.cluster,
            SERVICES,
            context.clock,
            keep=self._to_cached,
            on_change=self._on_service,
        )
        self._queue = WorkQueue(
            self._sync_source, context.clock, name="services", workers=WORKERS, describe=_describe
        )
        context.pods.add_event_handler(self._on_pod)

    async def run(self) -> None:
        """Keep the copies of Services up to date until cancelled."""
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self._services.run())
            await self._pods.synced.wait()
            await self._services.synced.wait()
            # Sync every source that has delegates or Service copies in this cluster. If a source
            # has only copies, a previous agent left them behind, and the sync deletes them.
            for source in {*self._running, *(copy.source for copy in self._get_copies().values())}:
                self._queue.add(source)
            await self._queue.run()

    def _to_cached(self, service: Service) -> _CachedService:
        metadata = service.metadata
        return _CachedService(
            uid=metadata.uid,
            resource_version=metadata.resource_version,
            source=find_source_of_service_copy(service, self._keys),
            spec=make_portable_service_spec(service.spec),
            last_applied=(metadata.annotations or {}).get(LAST_APPLIED, ""),
            is_terminating=metadata.deletion_timestamp is not None,
            name_source=find_source_of_name_service(service, self._keys),
        )

    def _on_service(self, before: _CachedService | None, after: _CachedService | None) -> None:
        # A name Service is deleted when its original starts to select pods in this cluster. The
        # copy must then take its place without delay.
        if before is not None and before.name_source and after is None:
            self._queue.add(before.name_source)
        # Deleting a Service copy fails with a conflict if another client has just modified the
        # copy. A source with running delegates is synced periodically, which retries the deletion.
        # A source without delegates is not, so sync it whenever one of its copies changes.
        if after is not None and after.source and not self._running[after.source]:
            self._queue.add_after(after.source, DEBOUNCE_S)

    def _get_copies(self, source: str = "") -> dict[ServiceKey, _CachedService]:
        """Return the copies from one source, or from all sources if `source` is empty."""
        return {
            ServiceKey(namespace, name): cached
            for namespace, named in self._services.objects.items()
            for name, cached in named.items()
            if cached.source and source in ("", cached.source)
        }

    def _on_pod(self, event: PodEvent) -> None:
        if event.owner is None or event.owner.source == self._name:
            return
        source, placement = event.owner
        running = self._running[source]
        if event.after is None or get_phase(event.after).ended:
            running.pop(placement, None)
        elif placement not in running:
            running[placement] = event.after.metadata.namespace
            self._queue.add_after(source, DEBOUNCE_S)

    async def _sync_source(self, source: str) -> float | None:
        """Create, update and delete the copies from one source."""
        namespaces = set(self._running[source].values())
        try:
            wanted = await self._fetch_services(source) if namespaces else {}
        except Unavailable as error:
            if self._source_errors.get(source) != str(error):
                _logger.warning("cannot fetch Services from cluster %s: %s", source, error)
            self._source_errors[source] = str(error)
            return POLL_S
        self._source_errors.pop(source, None)
        copies = self._get_copies(source)
        self._warned[source] &= wanted.keys() | copies.keys()
        allowed = self._select_allowed(source, wanted, copies)
        for key, cached in copies.items():
            if key not in allowed:
                await self._delete(key, cached)
        for key, spec in wanted.items():
            if key in allowed and key.namespace in namespaces:
                await self._write(source, key, spec)
        return POLL_S if namespaces else None

    def _select_allowed(
        self,
        source: str,
        wanted: Mapping[ServiceKey, ServiceSpec],
        copies: Mapping[ServiceKey, _CachedService],
    ) -> set[ServiceKey]:
        """Return the Services that may be copied, and record warnings for those that may not."""
        pods, counts = Counter(self._running[source].values()), Counter[str]()
        allowed = set()
        # The number of Service copies is limited. Count the Services that already have a copy
        # first, so that a new Service never displaces a copy that is in use.
        for key in sorted(wanted, key=lambda key: (key not in copies, key)):
            if is_reserved_service_name(key.name):
                reason = (
                    "its name is reserved, because pods use it to find the API server. Rename it"
                )
                self._warn(source, key, wanted[key], reason)
                continue
            limit = BASE_COPIES + COPIES_PER_POD * pods[key.namespace]
            counts[key.namespace] += 1
            if counts[key.namespace] <= limit:
                allowed.add(key)
            elif counts[key.namespace] == limit + 1:
                reason = (
                    f"the pods of {source} in this namespace have reached the limit of {limit} "
                    "copied Services. Select them with fewer Services"
                )
                self._warn(source, key, wanted[key], reason)
        return allowed

    async def _fetch_services(self, source: str) -> dict[ServiceKey, ServiceSpec]:
        """Fetch the Services that a source shares with this cluster.

        Raises:
            Unavailable: The source does not respond, or its response is malformed.
        """
        response = await self._sealed.ask(source, TOPIC, b"")
        try:
            shared = _services_decoder.decode(response)
        except msgspec.DecodeError as error:
            raise NoAnswer(f"the list of Services from cluster {source} is malformed") from error
        specs = {}
        for service in shared:
            if spec := make_portable_service_spec(service.spec):
                specs[ServiceKey(service.namespace, service.name)] = restrict_selector_to_source(
                    spec, source, self._keys
                )
        return specs

    async def _write(self, source: str, key: ServiceKey, spec: ServiceSpec) -> None:
        cached = self._services.objects.get(key.namespace, {}).get(key.name)
        if self._namespaces.is_disabled(key.namespace):
            return
        if cached is None:
            await self._create(source, key, spec)
        elif cached.name_source == source:
            # The name Service still leads to the source. Its deletion causes another sync.
            await self._delete(key, cached)
        elif cached.source != source:
            own_selector = cached.spec.selector if cached.spec else None
            reason = "a Service with that name already selects other pods. Rename one of the two"
            self._warn(source, key, spec, reason, existing_selector=own_selector)
        elif cached.spec is None or cached.spec.cluster_ip != spec.cluster_ip:
            # The `clusterIP` field is immutable, so delete the Service copy and let the next sync
            # create it again.
            if await self._delete(key, cached):
                self._queue.add_after(source, DEBOUNCE_S)
        else:
            manifest = build_service_copy(key.name, spec, source, self._keys)
            # An extra field in the stored spec may have been added by a webhook, or removed from
            # the original Service. The last-applied annotation detects the second case.
            applied = get_dict(get_dict(manifest, "metadata"), "annotations")[LAST_APPLIED]
            if cached.last_applied == applied and contains(cached.spec, spec):
                return
            version = cached.resource_version
            patch = build_service_copy_patch(
                manifest, cached.spec, uid=cached.uid, resource_version=version
            )
            try:
                await self._cluster.patch(SERVICES, key.name, patch, namespace=key.namespace)
            except (NotFound, Conflict):
                # The Service copy was changed or deleted after the informer cached it. The next
                # sync will use the updated cache.
                pass
            # The API server refused the update of this Service copy. Record a warning instead of
            # raising the error, so that the other Services are still synced.
            except (Forbidden, Invalid) as error:
                self._warn(source, key, spec, error.message)

    async def _create(self, source: str, key: ServiceKey, spec: ServiceSpec) -> None:
        manifest = build_service_copy(key.name, spec, source, self._keys)
        try:
            await self._cluster.create(SERVICES, manifest, namespace=key.namespace)
        except AlreadyExists:
            # A Service with this name exists, but is not in the informer's cache yet. The next sync
            # will find it in the cache.
            pass
        # A quota or policy refused the new Service copy. Record a warning instead of raising the
        # error, so that the other Services are still synced.
        except (Forbidden, Invalid) as error:
            self._warn(source, key, spec, error.message)

    async def _delete(self, key: ServiceKey, cached: _CachedService) -> bool:
        """Delete a Service copy unless it changed after it was cached. Return False if it stays."""
        if cached.is_terminating:
            return False
        try:
            await self._cluster.delete(
                SERVICES,
                key.name,
                namespace=key.namespace,
                uid=cached.uid,
                resource_version=cached.resource_version,
            )
        except (NotFound, Conflict):
            # The Service has changed or is gone. The informer will report its new state.
            pass
        # Deleting a Service copy is forbidden, for example, after its namespace has stopped
        # accepting delegates.
        except Forbidden as error:
            if key not in self._warned[cached.source]:
                self._warned[cached.source].add(key)
                _logger.warning("cannot delete the copy of Service %s: %s", "/".join(key), error)
            return False
        return True

    def _warn(
        self,
        source: str,
        key: ServiceKey,
        spec: ServiceSpec,
        reason: str,
        existing_selector: Mapping[str, str] | None = None,
    ) -> None:
        """Record one warning Event that explains why a Service is missing or outdated.

        The Event is attached to a delegate that the Service selects. Delegates that match
        `existing_selector` are skipped, because the target's own Service already selects them.
        """
        for placement in self._running[source] if key not in self._warned[source] else ():
            pod = self._pods.delegates.get(placement)
            if pod is None or pod.metadata.namespace != key.namespace:
                continue
            labels = pod.metadata.labels or {}
            if service_selector_matches(spec.selector or {}, labels) and not (
                existing_selector and service_selector_matches(existing_selector, labels)
            ):
                self._warned[source].add(key)
                state = "is out of date" if key in self._get_copies(source) else "does not exist"
                message = f"Service {key.name} {state} in cluster {self._name}: {reason}"
                self._recorder.warn(pod, "ServiceNotCopied", message)
                return


def _describe(source: str) -> tuple[str, LogFields]:
    return f"copies of Services of {source}", {}
