"""The target's controller that lets delegates reach the Services of their source.

Before a delegate is created, the controller fetches the source's catalog, creates the alias
Services, and stores the zone for the relay's DNS server. While delegates run, the controller polls
the catalog, and keeps the aliases and the zone current.

Each source has its own worker, so an unresponsive source does not delay others (invariant I8).
"""

from __future__ import annotations

import logging
from collections import defaultdict
from collections.abc import Callable, Mapping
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
from mcs.agent.source_services.dns_access import DnsAccessChecker
from mcs.agent.source_services.name_conflicts import NameConflictGuard
from mcs.agent.source_services.name_services.controller import NameServiceController
from mcs.agent.source_services.plan import (
    DNS_SERVICE,
    NO_TCP_PORT,
    POD_LIMIT,
    AliasPlan,
    ServiceSelection,
)
from mcs.agent.source_services.source_state import (
    SourceState,
    WaitingDelegate,
    list_pinned_aliases,
    uses_relay_dns,
)
from mcs.agent.source_services.unreachable_services import warn_new_delegate, warn_running_delegates
from mcs.agent.source_services.variables import add_variables
from mcs.agent.source_services.zone_writer import ZoneWriter
from mcs.errors import NoAnswer, Unavailable
from mcs.events.observations import DelegateRejected
from mcs.kubernetes.json_data import Json, get_dict
from mcs.kubernetes.kinds import SERVICES, Service
from mcs.kubernetes.pod_phase import get_phase
from mcs.networking.alias_services import DNS_SERVER, make_alias_name
from mcs.networking.open_services import BACKEND_SLICES, BackendSlice, ServiceName
from mcs.networking.source_services import (
    ServiceClient,
    add_host_aliases,
    list_mentioned_names,
    set_dns_server,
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
# The delay between a change of an alias Service and the next sync.
DEBOUNCE_S: Final = 0.1

_logger = logging.getLogger(__name__)


class ServiceDelay(NamedTuple):
    """The reason why a delegate cannot get its Services yet.

    Attributes:
        problem: The text to show to the user if the delay persists, or "" to show nothing.
        is_notified: Whether the subscriber is called when the delay ends.
    """

    problem: str
    is_notified: bool = True


class SourceServiceController:
    """A controller for the alias Services and DNS zones in a target. It needs a relay.

    The executor runs it after reading the log and listing all pods. Any earlier, aliases that are
    in use would appear unused.
    """

    def __init__(self, context: AgentContext) -> None:
        self._context = context
        self._clock = clock = context.clock
        self._notify: Callable[[str], None] = lambda _: None
        self._is_synced = False
        self._sources: defaultdict[str, SourceState] = defaultdict(SourceState)
        self._aliases = aliases = AliasWriter(context)
        self._services = Informer(
            context.cluster, SERVICES, clock, keep=lambda item: item, on_change=self._on_service
        )
        # The EndpointSlices of an alias Service inherit its labels.
        self._slices = Informer(
            context.cluster,
            BACKEND_SLICES,
            clock,
            keep=lambda item: item,
            on_change=self._on_slice,
            labels=context.keys.source_label,
        )
        services = self._services.objects
        self._access = DnsAccessChecker(context)
        self._conflicts = NameConflictGuard(context, self._access, services)
        self._zones = ZoneWriter(context, aliases, services)
        self._names = NameServiceController(context, aliases, services, self._slices.objects)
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
            caches = self._services, self._slices, self._names.quota, self._zones.stored
            for cache in (*caches, *self._access.caches):
                tasks.create_task(cache.run())
            await self._aliases.adapt_to_platform()
            for cache in (*caches, *self._access.caches):
                await cache.synced.wait()
            self._is_synced = True
            tasks.create_task(self._queue.run())

    async def prepare(
        self, placement: Placement, manifest: Json
    ) -> ServiceDelay | DelegateRejected | None:
        """Add the source's Services to a delegate's manifest, or return why it cannot start now.

        Raises:
            ClusterError: A ConfigMap or Secret of the delegate cannot be read.
        """
        if not self._context.settings.relay:
            return None
        keys, source = self._context.keys, placement.source
        annotations = cast(Json, cast(Json, manifest["metadata"])["annotations"])
        # The relay trusts these annotations, so the values of a user must not survive.
        for key in keys.service_aliases_annotation, keys.peer_services_annotation:
            annotations.pop(key, None)
        if not _uses_source(placement):
            return None
        if not self._is_synced:
            return ServiceDelay("the agent is still listing the Services", is_notified=False)
        state = self._sources[source]
        waiting = state.waiting.get(placement.id) or self._add_waiting(placement, manifest)
        if waiting.selection is None:
            cause = state.error or "the request is still in progress"
            return ServiceDelay(f"cannot fetch the Services of cluster {source}: {cause}")
        if rejection := self._conflicts.admit(waiting, state):
            return rejection
        services, left_out = waiting.selection
        for name, problem in left_out.items():
            if problem not in (NO_TCP_PORT, POD_LIMIT) and waiting.client.depends_on(name):
                return ServiceDelay(f"cannot make Service {name} reachable: {problem}")
        addresses = self._get_addresses(state, waiting, waiting.selection)
        if addresses is None:
            problem = f"no relay is ready in cluster {placement.target}. Run `mcs check` there"
            is_settling = all(self._aliases.has_ready_relay(source, key) for key in waiting.awaited)
            return ServiceDelay("" if is_settling else problem, is_notified=False)
        if addresses:
            aliases = (make_alias_name(source, name) for name in addresses)
            annotations[keys.service_aliases_annotation] = ",".join(aliases)
        spec, settings = cast(Json, manifest["spec"]), self._context.settings
        if waiting.client.uses_relay_dns:
            domains = settings.cluster_domain, settings.search_domains
            set_dns_server(spec, addresses[DNS_SERVER], placement.namespace, *domains)
            if waiting.client.peers:
                annotations[keys.peer_services_annotation] = ",".join(waiting.client.peers)
        else:
            add_host_aliases(spec, placement.namespace, addresses, state.domain)
        await add_variables(self._context.cluster, placement.namespace, spec, services, addresses)
        return None

    def _add_waiting(self, placement: Placement, manifest: Json) -> WaitingDelegate:
        labels = cast(dict[str, str], get_dict(get_dict(manifest, "metadata"), "labels"))
        spec = get_dict(manifest, "spec")
        obstacle = self._access.find_obstacle(placement.namespace, labels, spec)
        client = ServiceClient(
            placement.namespace,
            list_mentioned_names(spec),
            placement.uses_source_identity,
            uses_relay_dns=not obstacle,
        )
        waiting = WaitingDelegate(placement, labels, client, obstacle)
        self._sources[placement.source].waiting[placement.id] = waiting
        self._queue.add(placement.source)
        return waiting

    def _get_addresses(
        self, state: SourceState, waiting: WaitingDelegate, selection: ServiceSelection
    ) -> dict[ServiceName, str] | None:
        """Return the addresses for a delegate's spec, or None while it must wait for an alias."""
        source, services = waiting.placement.source, selection.services
        if waiting.client.uses_relay_dns:
            if waiting.awaited & state.unresolved:
                return None
            services = [DNS_SERVICE, *services]
        routed = {item.key: self._aliases.get_routed_address(source, item) for item in services}
        if any(not ip and key in waiting.awaited for key, ip in routed.items()):
            return None
        return {key: ip for key, ip in routed.items() if ip}

    def _on_service(self, before: Service | None, after: Service | None) -> None:
        self._aliases.on_service(before, after)
        # This also finds the objects that a previous agent has left behind.
        self._sync_soon(after)

    def _on_slice(self, before: BackendSlice | None, after: BackendSlice | None) -> None:
        self._aliases.on_slice(before, after)
        if after is not None and after.metadata.namespace == self._context.settings.lease.namespace:
            self._sync_soon(after)

    def _sync_soon(self, item: Service | BackendSlice | None) -> None:
        labels = (item.metadata.labels if item else None) or {}
        if source := labels.get(self._context.keys.source_label):
            self._queue.add_after(source, DEBOUNCE_S)

    def _on_pod(self, event: PodEvent) -> None:
        if event.owner is None or event.owner.source == self._context.name:
            return
        source, placement = event.owner
        state = self._sources[source]
        if event.after is None or get_phase(event.after).ended:
            state.running.pop(placement, None)
            self._names.quota.forget(event.pod)
            return
        if placement not in state.running:
            self._queue.add_after(source, IDLE_POLL_S)
        state.running[placement] = event.after
        if waiting := state.waiting.pop(placement, None):
            warn_new_delegate(self._context, event.after, waiting)
            if not waiting.client.uses_relay_dns:
                # Report name conflicts before a short pod has ended.
                self._queue.add_after(source, DEBOUNCE_S)

    async def _sync_source(self, source: str) -> float | None:
        """Write the aliases, the zone and the name Services, and release waiting delegates."""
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
        self._update_usage(source, state)
        plan = AliasPlan(source, state.catalog or ())
        ready = [waiting for waiting in state.waiting.values() if waiting.has_peers]
        missing = self._fill_plan(source, plan, ready)
        refused = await self._write_aliases(source, plan)
        unnamed = await self._names.sync(source, self._sources)
        problem = await self._write_zone(source, plan, refused)
        self._release(state, plan, ready, refused)
        if problem:
            self._fall_back_to_host_aliases(source, problem)
        refused.pop(DNS_SERVER, None)
        warn_running_delegates(
            self._context, source, state, without_alias=missing | refused, without_name=unnamed
        )
        self._conflicts.warn_running_delegates(source, state)
        if not (
            state.running or state.waiting or state.namespace_used_s or plan.kept or plan.wanted
        ):
            return None
        settling_s = self._aliases.get_settling_s() if state.unresolved else None
        return max(settling_s, DEBOUNCE_S) if settling_s else self._get_poll_interval_s(state)

    def _update_usage(self, source: str, state: SourceState) -> None:
        """Record whether delegates use the DNS server, and which namespaces need name Services."""
        keys, now_s = self._context.keys, self._clock.monotonic()
        clients = {
            (pod.metadata.namespace, uses_relay_dns(pod, source, keys))
            for pod in state.running.values()
        }
        clients |= {(w.client.namespace, w.client.uses_relay_dns) for w in state.waiting.values()}
        used_s = state.namespace_used_s
        state.namespace_used_s = {
            ns: at_s for ns, at_s in used_s.items() if now_s < at_s + LINGER_S
        }
        for namespace, uses_dns in sorted(clients):
            if uses_dns:
                state.dns_used_s = now_s
            else:
                state.namespace_used_s[namespace] = now_s

    def _fill_plan(
        self, source: str, plan: AliasPlan, ready: list[WaitingDelegate]
    ) -> dict[ServiceName, str]:
        """Add the aliases that must exist to a plan, and return those that exceed the limits."""
        state, keys, now_s = self._sources[source], self._context.keys, self._clock.monotonic()
        existing = {
            name: alias
            for name, alias in self._aliases.aliases[source].items()
            if alias.original != DNS_SERVER
        }
        pinned = {name for pod in state.running.values() for name in list_pinned_aliases(pod, keys)}
        plan.keep([existing[name] for name in sorted(pinned & existing.keys())])
        for waiting in ready:
            plan.add_client(waiting.client)
        missing = plan.add_namespaces(state.namespace_used_s)
        if now_s < state.dns_used_s + LINGER_S:
            plan.add_dns_server()
            missing |= plan.add_all(existing)
        state.alias_used_s = {
            name: now_s if name in plan.kept else state.alias_used_s.get(name, now_s)
            for name in existing
        }
        recent = [name for name, used_s in state.alias_used_s.items() if now_s < used_s + LINGER_S]
        plan.keep([existing[name] for name in recent])
        return missing

    async def _write_aliases(self, source: str, plan: AliasPlan) -> dict[ServiceName, str]:
        """Make the aliases match a plan, and return why the API server has refused any of them."""
        aliases = self._aliases
        # Delete the zone before the DNS alias. A new agent finds leftovers only through aliases.
        if not plan.has_dns_server:
            await self._zones.delete(source)
        needed = plan.kept.keys() | plan.wanted.keys()
        unused = [alias for name, alias in aliases.aliases[source].items() if name not in needed]
        await map_concurrently(aliases.delete, unused)
        services = [item for item in plan.wanted.values() if not aliases.is_current(source, item)]
        # Create the DNS alias first, so that the other aliases cannot use up a quota before it.
        services.sort(key=lambda item: item != DNS_SERVICE)
        problems = await map_concurrently(lambda item: aliases.write(source, item), services)
        return {item.key: text for item, text in zip(services, problems, strict=True) if text}

    async def _write_zone(
        self, source: str, plan: AliasPlan, refused: Mapping[ServiceName, str]
    ) -> str:
        """Store the source's DNS zone if any delegate uses the relay's DNS server.

        Returns:
            The error if the API server has refused the zone or the DNS alias, and otherwise "".
        """
        state = self._sources[source]
        if not plan.has_dns_server:
            state.unresolved = set()
            return ""
        if problem := refused.get(DNS_SERVER) or await self._zones.write(source, state):
            return problem
        addresses = self._zones.written[source].addresses
        state.unresolved = {
            key
            for service in plan.wanted.values()
            if (key := service.key) not in refused
            and not (
                (key == DNS_SERVER or str(key) in addresses)
                and self._aliases.get_routed_address(source, service)
            )
        }
        return ""

    def _fall_back_to_host_aliases(self, source: str, problem: str) -> None:
        state = self._sources[source]
        if state.zone_error != problem:
            _logger.warning("cannot set up DNS for the Services of cluster %s: %s", source, problem)
        state.zone_error = problem
        for waiting in state.waiting.values():
            if waiting.client.uses_relay_dns:
                waiting.client = waiting.client._replace(uses_relay_dns=False)
                waiting.dns_obstacle = f"the agent there cannot set up DNS: {problem}"
                waiting.selection = None
                self._queue.add(source)

    def _release(
        self,
        state: SourceState,
        plan: AliasPlan,
        ready: list[WaitingDelegate],
        refused: Mapping[ServiceName, str],
    ) -> None:
        """Give each waiting delegate its Services, and notify the executor of changes."""
        for waiting in ready:
            selected, left_out = plan.add_client(waiting.client)
            lost = {item.key: refused[item.key] for item in selected if item.key in refused}
            usable = [item for item in selected if item.key not in refused]
            needed = [item.key for item in usable]
            if waiting.client.uses_relay_dns:
                needed += [DNS_SERVER, *state.unresolved]
            waiting.update_awaited(needed, self._clock.monotonic())
            if waiting.selection != (selection := ServiceSelection(usable, left_out | lost)):
                waiting.selection = selection
                self._notify(waiting.placement.id)

    def _get_poll_interval_s(self, state: SourceState) -> float:
        return POLL_S if state.catalog or self._expects_catalog(state) else IDLE_POLL_S

    def _expects_catalog(self, state: SourceState) -> bool:
        """Return whether the scheduler knew of the source's consent for any current delegate."""
        assert self._context.placements is not None, "only a target has delegates"
        placements = map(self._context.placements.ledger.placements.get, state.running)
        return bool(state.waiting) or any(item and _uses_source(item) for item in placements)

    async def _fetch_catalog(self, source: str, state: SourceState) -> bool:
        """Update the catalog and the peers of waiting delegates. Return False if that fails."""
        new = [waiting for waiting in state.waiting.values() if not waiting.has_peers]
        if len(new) > MAX_PROXIES_PER_REQUEST:
            del new[MAX_PROXIES_PER_REQUEST:]
            self._queue.add(source)
        proxies = tuple(waiting.placement.uid for waiting in new)
        request = msgspec.msgpack.encode(
            CatalogRequest(version=state.version, proxies=proxies, for_dns=True)
        )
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
            state.policies = response.policies
        for waiting in new:
            peers = tuple(response.peers.get(waiting.placement.uid, ()))
            waiting.client, waiting.has_peers = waiting.client._replace(peers=peers), True
        return True


def _uses_source(placement: Placement) -> bool:
    return placement.uses_source_services or placement.uses_source_identity


def _decode(response: bytes) -> CatalogResponse:
    try:
        return msgspec.msgpack.decode(response, type=CatalogResponse)
    except msgspec.DecodeError as error:
        raise NoAnswer("the list of Services is malformed") from error
