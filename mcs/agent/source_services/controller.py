"""The target's controller that lets delegates reach the Services of their source.

Before a delegate is created, the controller fetches the source's catalog and creates the alias
Services. The delegate then gets host aliases, which cannot change. While delegates run, the
controller polls the catalog, and makes later Services reachable through name Services.

Each source has its own worker, so an unresponsive source does not delay others (invariant I8).
"""

from __future__ import annotations

import logging
import math
from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Mapping
from typing import Final, NamedTuple, cast

import msgspec

from mcs.agent.context import AgentContext
from mcs.agent.copies.messages import map_concurrently
from mcs.agent.source_services.alias_writer import AliasWriter
from mcs.agent.source_services.catalog import (
    CATALOG_TOPIC,
    MAX_CATALOG_SIZE,
    MAX_PROXIES_PER_REQUEST,
    CatalogRequest,
    CatalogResponse,
)
from mcs.agent.source_services.name_quota import QUOTA_SHARE, NameQuota
from mcs.agent.source_services.name_writer import DnsRecord, NameWriter
from mcs.agent.source_services.plan import (
    NO_TCP_PORT,
    POD_LIMIT,
    AliasPlan,
    ServiceSelection,
    plan_dns_records,
)
from mcs.errors import NoAnswer, NotFound, Unavailable
from mcs.kubernetes.json_data import Json, get_dict
from mcs.kubernetes.kinds import SERVICES, Pod, Service
from mcs.kubernetes.objects.copies import COPY_KINDS_BY_NAME
from mcs.kubernetes.pod_phase import get_phase
from mcs.networking.alias_services import make_alias_name
from mcs.networking.open_services import BACKEND_SLICES, OpenService, ServiceName
from mcs.networking.source_services import (
    EnvSource,
    ServiceClient,
    add_host_aliases,
    add_service_variables,
    build_service_variables,
    list_containers,
    list_env_sources,
    list_mentioned_names,
)
from mcs.projections.placement import Placement
from mcs.runtime.endless_tasks import EndlessTaskGroup
from mcs.runtime.informers.informer import Informer
from mcs.runtime.informers.pods import PodEvent
from mcs.runtime.workqueue import WorkQueue

# The number of sources that can be synced concurrently.
WORKERS: Final = 64
POLL_S: Final = 2.0
# The interval for a source that has opened nothing so far, or that runs no relay.
IDLE_POLL_S: Final = 20.0
# Unused objects are kept for this long, so that consecutive pods do not wait for new aliases.
LINGER_S: Final = 60.0
# The delay between a change of an alias Service and the sync that updates its name Service.
DEBOUNCE_S: Final = 0.1
# A delegate waits for the aliases of Services that appear up to this long after its first aliases
# were written. Without a limit, a steady stream of new Services would keep it from starting.
NEW_SERVICES_WINDOW_S: Final = 3.0
NOT_REACHABLE: Final = "ServiceNotReachable"
_MAX_LISTED_NAMES: Final = 4

_logger = logging.getLogger(__name__)


class ServiceDelay(NamedTuple):
    """The reason why a delegate cannot get its Services yet.

    Attributes:
        problem: The text to show to the user if the delay persists.
        is_notified: Whether the subscriber is called when the delay ends.
    """

    problem: str
    is_notified: bool = True


class _WaitingDelegate(msgspec.Struct):
    """A delegate that is about to be created.

    Attributes:
        selection: The delegate's Services, once their aliases are written.
        awaited: The Services whose aliases must work before the delegate is created.
        window_end_s: The monotonic time after which `awaited` stops growing.
    """

    placement: Placement
    client: ServiceClient
    has_peers: bool = False
    selection: ServiceSelection | None = None
    awaited: set[ServiceName] = set()
    window_end_s: float = math.inf

    def update_awaited(self, services: Collection[OpenService], now_s: float) -> None:
        """Await the Services that have appeared in time, and those that the pod names."""
        self.window_end_s = min(self.window_end_s, now_s + NEW_SERVICES_WINDOW_S)
        self.awaited.update(
            item.key
            for item in services
            if now_s <= self.window_end_s or self.client.depends_on(item.key)
        )


class _SourceState(msgspec.Struct):
    """What the controller knows about one source.

    Attributes:
        catalog: The open Services, or None before the first response.
        error: Why the last request for the catalog failed.
        running: The delegates that have not ended, by placement id.
        waiting: The delegates that are about to be created, by placement id.
        namespace_used_s: When each namespace last had a delegate.
        alias_used_s: When each existing alias Service was last needed.
        warned: The names that cannot be resolved and for which an Event has been recorded.
    """

    catalog: list[OpenService] | None = None
    version: str = ""
    domain: str = ""
    error: str = ""
    running: dict[str, Pod] = {}
    waiting: dict[str, _WaitingDelegate] = {}
    namespace_used_s: dict[str, float] = {}
    alias_used_s: dict[str, float] = {}
    warned: set[ServiceName] = set()


class SourceServiceController:
    """A controller for the alias Services and name Services in a target. It needs a relay.

    The executor runs it after reading the log and listing all pods. Any earlier, aliases that are
    in use would appear unused.
    """

    def __init__(self, context: AgentContext) -> None:
        self._context = context
        self._clock = clock = context.clock
        self._annotation = context.keys.service_aliases_annotation
        self._notify: Callable[[str], None] = lambda _: None
        self._sources: defaultdict[str, _SourceState] = defaultdict(_SourceState)
        self._aliases = AliasWriter(context)
        self._services = Informer(
            context.cluster, SERVICES, clock, keep=lambda item: item, on_change=self._on_service
        )
        # The EndpointSlices of an alias Service inherit its labels.
        self._slices = Informer(
            context.cluster,
            BACKEND_SLICES,
            clock,
            keep=lambda item: item,
            on_change=self._aliases.on_slice,
            labels=context.keys.source_label,
        )
        self._names = NameWriter(context, self._services.objects, self._slices.objects)
        self._quota = NameQuota(context, self._services.objects)
        self._queue = WorkQueue(
            self._sync_source,
            clock,
            name="source-services",
            workers=WORKERS,
            describe=lambda source: (f"aliases for the Services of {source}", {}),
        )
        if context.settings.relay:
            context.pods.add_event_handler(self._on_pod)

    async def run(self, notify: Callable[[str], None]) -> None:
        """Sync all sources until cancelled. `notify` receives placements to `prepare` again."""
        if not self._context.settings.relay:
            return
        self._notify = notify
        async with EndlessTaskGroup() as tasks:
            caches = self._services, self._slices, self._quota
            for cache in caches:
                tasks.create_task(cache.run())
            for cache in caches:
                await cache.synced.wait()
            tasks.create_task(self._queue.run())

    async def prepare(self, placement: Placement, manifest: Json) -> ServiceDelay | None:
        """Add the source's Services to the manifest of a delegate, or return why it must wait.

        Raises:
            ClusterError: A ConfigMap or Secret of the delegate cannot be read.
        """
        if not _uses_source(placement) or not self._context.settings.relay:
            return None
        source, spec = placement.source, cast(Json, manifest["spec"])
        state = self._sources[source]
        waiting = state.waiting.get(placement.id)
        if waiting is None:
            mentioned = list_mentioned_names(spec)
            client = ServiceClient(placement.namespace, mentioned, placement.uses_source_identity)
            waiting = state.waiting[placement.id] = _WaitingDelegate(placement, client)
            self._queue.add(source)
        if waiting.selection is None:
            cause = state.error or "the request is still in progress"
            return ServiceDelay(f"cannot fetch the Services of cluster {source}: {cause}")
        services, left_out = waiting.selection
        for key, problem in left_out.items():
            # Without its alias, the pod could connect to the target's Service of the same name.
            if problem not in (NO_TCP_PORT, POD_LIMIT) and waiting.client.depends_on(key):
                return ServiceDelay(f"cannot make Service {key} reachable: {problem}")
        addresses = {item.key: self._aliases.get_routed_address(source, item) for item in services}
        addresses = {key: ip for key, ip in addresses.items() if ip or key in waiting.awaited}
        if not all(addresses.values()):
            problem = f"no relay is ready in cluster {placement.target}. Run `mcs check` there"
            return ServiceDelay(problem, is_notified=False)
        if addresses:
            annotations = cast(Json, cast(Json, manifest["metadata"])["annotations"])
            annotations[self._annotation] = ",".join(make_alias_name(source, k) for k in addresses)
            add_host_aliases(spec, placement.namespace, addresses, state.domain)
            await self._add_variables(placement.namespace, spec, services, addresses)
        return None

    async def _add_variables(
        self,
        namespace: str,
        spec: Json,
        services: Collection[OpenService],
        addresses: Mapping[ServiceName, str],
    ) -> None:
        variables: dict[str, str] = {}
        for service in services if spec.get("enableServiceLinks") is not False else ():
            if service.key.namespace == namespace and service.key in addresses:
                variables |= build_service_variables(service, addresses[service.key])
        if not variables:
            return

        async def read_keys(item: EnvSource) -> Collection[str]:
            kind = COPY_KINDS_BY_NAME[item.kind]
            try:
                content = await self._context.cluster.read(kind, item.name, namespace=namespace)
            except NotFound:
                return ()
            return list(get_dict(content, "data"))

        sources = sorted(
            {item for each in list_containers(spec) for item in list_env_sources(each)}
        )
        keys = await map_concurrently(read_keys, sources)
        add_service_variables(spec, variables, dict(zip(sources, keys, strict=True)))

    def _on_service(self, before: Service | None, after: Service | None) -> None:
        self._aliases.on_service(before, after)
        labels = (after.metadata.labels if after else None) or {}
        # This also finds the objects that a previous agent has left behind.
        if source := labels.get(self._context.keys.source_label):
            self._queue.add_after(source, DEBOUNCE_S)

    def _on_pod(self, event: PodEvent) -> None:
        if event.owner is None or event.owner.source == self._context.name:
            return
        source, placement = event.owner
        state = self._sources[source]
        if event.after is None or get_phase(event.after).ended:
            state.running.pop(placement, None)
            self._quota.forget(event.pod)
            return
        if placement not in state.running:
            self._queue.add_after(source, IDLE_POLL_S)
        state.running[placement] = event.after
        waiting = state.waiting.pop(placement, None)
        if waiting is not None and waiting.selection is not None:
            left_out = {
                key: problem
                for key, problem in waiting.selection.left_out.items()
                if problem != NO_TCP_PORT or waiting.client.depends_on(key)
            }
            self._warn(event.after, left_out)

    async def _sync_source(self, source: str) -> float | None:
        """Write the alias Services and name Services of a source, and release waiting delegates."""
        state = self._sources[source]
        state.waiting = {
            id: waiting
            for id, waiting in state.waiting.items()
            if waiting.placement.live
            and waiting.placement.should_delegate_run
            and id not in state.running
        }
        if (state.running or state.waiting) and not await self._fetch_catalog(source, state):
            return self._get_poll_interval_s(state)
        plan = AliasPlan(source, state.catalog or ())
        existing = dict(self._aliases.aliases[source])
        pinned = {name for pod in state.running.values() for name in self._list_aliases(pod)}
        plan.keep([existing[name] for name in sorted(pinned & existing.keys())])
        ready = [waiting for waiting in state.waiting.values() if waiting.has_peers]
        selections = [plan.add_client(waiting.client) for waiting in ready]
        namespaces = self._update_used_namespaces(state)
        missing = plan.add_namespaces(namespaces)
        now_s = self._clock.monotonic()
        state.alias_used_s = {
            name: now_s if name in plan.kept else state.alias_used_s.get(name, now_s)
            for name in existing
        }
        recent = [name for name, used_s in state.alias_used_s.items() if now_s < used_s + LINGER_S]
        plan.keep([existing[name] for name in recent])
        unused = [alias for name, alias in existing.items() if name not in plan.kept]
        await map_concurrently(self._aliases.delete, unused)
        services = list(plan.wanted.values())
        problems = await map_concurrently(lambda item: self._aliases.write(source, item), services)
        refused = {item.key: text for item, text in zip(services, problems, strict=True) if text}
        missing |= refused | await self._write_names(source, namespaces)
        self._warn_about_names(source, state, missing)
        for waiting, (selected, left_out) in zip(ready, selections, strict=True):
            left_out |= {item.key: refused[item.key] for item in selected if item.key in refused}
            usable = [item for item in selected if item.key not in refused]
            waiting.update_awaited(usable, self._clock.monotonic())
            if waiting.selection != (usable, left_out):
                waiting.selection = ServiceSelection(usable, left_out)
                self._notify(waiting.placement.id)
        is_in_use = state.running or state.waiting or namespaces or plan.kept
        return self._get_poll_interval_s(state) if is_in_use else None

    def _get_poll_interval_s(self, state: _SourceState) -> float:
        return POLL_S if state.catalog or self._expects_catalog(state) else IDLE_POLL_S

    def _expects_catalog(self, state: _SourceState) -> bool:
        """Return whether the scheduler knew of the source's consent for any current delegate."""
        assert self._context.placements is not None, "only a target has delegates"
        placements = map(self._context.placements.ledger.placements.get, state.running)
        return bool(state.waiting) or any(item and _uses_source(item) for item in placements)

    async def _fetch_catalog(self, source: str, state: _SourceState) -> bool:
        """Update the catalog and the peers of waiting delegates. Return False if that fails."""
        new = [waiting for waiting in state.waiting.values() if not waiting.has_peers]
        if len(new) > MAX_PROXIES_PER_REQUEST:
            del new[MAX_PROXIES_PER_REQUEST:]
            self._queue.add(source)
        proxies = tuple(waiting.placement.uid for waiting in new)
        request = msgspec.msgpack.encode(CatalogRequest(version=state.version, proxies=proxies))
        try:
            response = _decode(await self._context.sealed.ask(source, CATALOG_TOPIC, request))
        except Unavailable as error:
            # A source without a relay never responds, which is not a fault.
            if state.error != str(error) and self._expects_catalog(state):
                _logger.warning("cannot fetch the open Services of cluster %s: %s", source, error)
            state.error = str(error)
            return False
        state.error, state.version, state.domain = "", response.version, response.domain
        if response.services is not None:
            services = response.services[:MAX_CATALOG_SIZE]
            state.catalog = [service for service in services if service.key.is_valid]
        for waiting in new:
            peers = response.peers.get(waiting.placement.uid, ())
            waiting.client, waiting.has_peers = waiting.client._replace(peers=peers), True
        return True

    def _update_used_namespaces(self, state: _SourceState) -> set[str]:
        """Return the namespaces that have a delegate of a source, or recently had one."""
        now_s = self._clock.monotonic()
        current = {pod.metadata.namespace for pod in state.running.values()}
        current |= {waiting.placement.namespace for waiting in state.waiting.values()}
        recent = {
            ns: at_s for ns, at_s in state.namespace_used_s.items() if now_s < at_s + LINGER_S
        }
        state.namespace_used_s = recent | dict.fromkeys(current, now_s)
        return set(state.namespace_used_s)

    async def _write_names(
        self, source: str, namespaces: Collection[str]
    ) -> dict[ServiceName, str]:
        """Create or update the name Services that let delegates resolve a source's Services.

        Some name Services are skipped if they would use too much of a ResourceQuota. Return the
        reason for each Service that got no name Service.
        """
        state, records = self._sources[source], self._plan_names(source, namespaces)
        excess = await self._quota.list_excess(
            source,
            records,
            running=state.running.values(),
            waiting=[each.client for each in state.waiting.values()],
            source_counts=Counter(
                ns for each in self._sources.values() for ns in each.namespace_used_s
            ),
        )
        for key in excess:
            del records[key]
        return dict.fromkeys(excess, QUOTA_SHARE) | await self._names.write(source, records)

    def _plan_names(self, source: str, namespaces: Collection[str]) -> dict[ServiceName, DnsRecord]:
        settings = self._context.settings
        domain = f"{settings.lease.namespace}.svc.{settings.cluster_domain}"
        by_namespace: defaultdict[str, list[OpenService]] = defaultdict(list)
        for service in self._sources[source].catalog or ():
            if service.key.namespace in namespaces:
                by_namespace[service.key.namespace].append(service)
        records: dict[ServiceName, DnsRecord] = {}
        for services in by_namespace.values():
            records |= plan_dns_records(
                services, lambda service: self._aliases.get(source, service), domain
            )
        return records

    def _list_aliases(self, delegate: Pod) -> list[str]:
        return (delegate.metadata.annotations or {}).get(self._annotation, "").split(",")

    def _warn_about_names(
        self, source: str, state: _SourceState, problems: Mapping[ServiceName, str]
    ) -> None:
        """Record one Event for each name that a delegate has neither in DNS nor as a host alias."""
        state.warned &= problems.keys()
        new = {key: make_alias_name(source, key) for key in problems if key not in state.warned}
        for pod in state.running.values():
            if not new:
                return
            aliases = self._list_aliases(pod)
            lacking = {
                key: problems[key]
                for key, alias in new.items()
                if key.namespace == pod.metadata.namespace and alias not in aliases
            }
            self._warn(pod, lacking)
            state.warned.update(lacking)
            new = {key: alias for key, alias in new.items() if key not in lacking}

    def _warn(self, delegate: Pod, problems: Mapping[ServiceName, str]) -> None:
        """Record an Event for each reason why a delegate cannot reach some Services."""
        for problem in dict.fromkeys(problems.values()):
            names = [str(key) for key, text in problems.items() if text == problem]
            listed = ", ".join(names[:_MAX_LISTED_NAMES])
            if len(names) > _MAX_LISTED_NAMES:
                listed += f" and {len(names) - _MAX_LISTED_NAMES} more"
            message = (
                f"In cluster {self._context.name}, the pod does not reach Service {listed} of its "
                f"source: {problem}"
            )
            self._context.recorder.warn(delegate, NOT_REACHABLE, message)


def _uses_source(placement: Placement) -> bool:
    return placement.uses_source_services or placement.uses_source_identity


def _decode(response: bytes) -> CatalogResponse:
    try:
        return msgspec.msgpack.decode(response, type=CatalogResponse)
    except msgspec.DecodeError as error:
        raise NoAnswer("the list of Services is malformed") from error
