"""The target's alias Services, and the relay ports that they use."""

from __future__ import annotations

import contextlib
import itertools
from collections import defaultdict
from functools import partial
from typing import Final

from mcs.agent.context import AgentContext
from mcs.deployment.workloads import build_app_labels
from mcs.errors import AlreadyExists, ClusterError, Conflict, Forbidden, Invalid, NotFound
from mcs.kubernetes.json_data import Json, get_dict
from mcs.kubernetes.kinds import SERVICES, Service
from mcs.kubernetes.platforms import Platform
from mcs.names import ALIAS_PORTS, RELAY_APP
from mcs.networking.alias_services import (
    DNS_SERVER,
    DNS_SERVER_LABELS,
    RELAY_SELECTOR_LABELS,
    AliasService,
    build_alias_manifest,
    build_alias_ports,
    choose_selector_labels,
    make_alias_name,
    may_reuse_cluster_ip,
    parse_alias_service,
)
from mcs.networking.gateway_slices import SERVICE_NAME_LABEL
from mcs.networking.open_services import (
    API_SERVER,
    BackendSlice,
    OpenService,
    ServiceName,
)
from mcs.runtime.platforms import read_platform
from mcs.runtime.retry import retry

# The time that nodes get to route a new alias Service after its endpoints have appeared. By
# default, kube-proxy updates its rules at most once per second. A connection that starts before the
# update keeps its untranslated destination, and hangs until it times out.
SETTLE_S: Final = 2.0
# On GKE, kube-proxy updates its rules at most every ten seconds.
GKE_SETTLE_S: Final = 12.0


class AliasWriter:
    """A writer of alias Services. Pass it every change of a Service and of an EndpointSlice.

    Attributes:
        aliases: The existing alias Services, by source and name.
    """

    def __init__(self, context: AgentContext) -> None:
        self.aliases: defaultdict[str, dict[str, AliasService]] = defaultdict(dict)
        self._cluster = context.cluster
        self._clock = context.clock
        self._keys = context.keys
        self._namespace = context.settings.lease.namespace
        self._retry_s = context.settings.retry_s
        self._api_server_address = ""
        # The names of the aliases that use each relay port. A port has several users only if a
        # former leader's request has taken effect late.
        self._port_users: defaultdict[int, set[str]] = defaultdict(set)
        # Ports are assigned in rotation. A new alias that is not in the cache yet therefore keeps
        # its ports, and the port of a deleted alias stays unused for as long as possible.
        self._ports = itertools.cycle(ALIAS_PORTS)
        # For each alias and each of its slices, since when each port has had a ready endpoint.
        self._routed_since_s: dict[str, dict[str, dict[int, float]]] = {}
        self._settle_s = SETTLE_S

    async def adapt_to_platform(self) -> None:
        """Choose how long to wait for kube-proxy, which is slower on GKE."""
        platform = await retry(
            partial(read_platform, self._cluster),
            self._clock,
            on=ClusterError,
            what="cannot detect the platform yet",
            wait_s=self._retry_s,
        )
        if platform is Platform.GKE:
            self._settle_s = GKE_SETTLE_S

    def on_service(self, before: Service | None, after: Service | None) -> None:
        """Update the cache after a change of any Service in this cluster."""
        if before and (old := parse_alias_service(before, self._namespace, self._keys)):
            del self.aliases[old.source][old.name]
            for port in old.relay_ports.values():
                self._port_users[port].discard(old.name)
        if after is None:
            return
        if new := parse_alias_service(after, self._namespace, self._keys):
            self.aliases[new.source][new.name] = new
            for port in new.relay_ports.values():
                self._port_users[port].add(new.name)
        elif (after.metadata.namespace, after.metadata.name, "") == API_SERVER:
            self._api_server_address = after.spec.cluster_ip or ""

    def on_slice(self, before: BackendSlice | None, after: BackendSlice | None) -> None:
        """Record which ports of an alias Service lead to a ready relay."""
        item = after or before
        if item is None or item.metadata.namespace != self._namespace:
            return
        alias = (item.metadata.labels or {}).get(SERVICE_NAME_LABEL, "")
        slices = self._routed_since_s.setdefault(alias, {})
        known, now_s = slices.pop(item.metadata.name, {}), self._clock.monotonic()
        if after is not None and any(endpoint.is_ready for endpoint in after.endpoints or ()):
            ports = [port.port for port in after.ports or ()]
            slices[item.metadata.name] = {port: known.get(port, now_s) for port in ports}
        if not slices:
            del self._routed_since_s[alias]

    def get(self, source: str, service: OpenService) -> AliasService | None:
        """Return the alias of a source's Service, if the alias exists."""
        return self.aliases[source].get(make_alias_name(source, service.key))

    def has_ready_relay(self, source: str, service: ServiceName) -> bool:
        """Return whether a Service's alias has a ready endpoint. kube-proxy may not use it yet."""
        return make_alias_name(source, service) in self._routed_since_s

    def get_routed_address(self, source: str, service: OpenService) -> str:
        """Return the cluster IP of a Service's alias, or "" if connections to it would fail."""
        alias = self.get(source, service)
        if alias is None or sorted(alias.relay_ports) != service.tcp_ports:
            return ""
        settled_s = self._clock.monotonic() - self._settle_s
        routed = {
            port
            for ports in self._routed_since_s.get(alias.name, {}).values()
            for port, since_s in ports.items()
            if since_s <= settled_s
        }
        return alias.address if routed.issuperset(alias.relay_ports.values()) else ""

    def is_current(self, source: str, service: OpenService) -> bool:
        """Return whether the alias of a Service exists and needs no update."""
        alias = self.get(source, service)
        return (
            alias is not None
            and not alias.is_terminating
            and sorted(alias.relay_ports) == service.tcp_ports
            and all(len(self._port_users[port]) == 1 for port in alias.relay_ports.values())
        )

    def get_settling_s(self) -> float | None:
        """Return the time until the next alias counts as routed, or None if none is settling."""
        settled_s = self._clock.monotonic() - self._settle_s
        left_s = (
            since_s - settled_s
            for slices in self._routed_since_s.values()
            for ports in slices.values()
            for since_s in ports.values()
        )
        return min((each for each in left_s if each > 0), default=None)

    async def write(self, source: str, service: OpenService) -> str:
        """Create or update the alias of a Service, and return why that is impossible, or "".

        Raises:
            ClusterError: The request failed for a transient reason.
        """
        alias = self.get(source, service)
        kept = {
            port: relay_port
            for port, relay_port in (alias.relay_ports.items() if alias else ())
            if alias and min(self._port_users[relay_port]) == alias.name
        }
        ports = {port: kept.get(port) or self._assign_port() for port in service.tcp_ports}
        if not all(ports.values()):
            return f"all {len(ALIAS_PORTS)} ports of the relay are in use"
        if alias is not None and alias.is_terminating:
            return (
                f"its alias {self._namespace}/{alias.name} is being deleted. Check its finalizers"
            )
        try:
            await self._apply(source, service, ports)
        except (AlreadyExists, Conflict, NotFound):
            # The cache is behind. The next sync sees the current state.
            pass
        except (Forbidden, Invalid) as error:
            return error.message
        return ""

    async def delete(self, alias: AliasService) -> None:
        """Delete an alias Service."""
        if alias.is_terminating:
            return
        with contextlib.suppress(NotFound, Conflict):
            await self._cluster.delete(
                SERVICES, alias.name, namespace=self._namespace, uid=alias.uid
            )

    async def _apply(self, source: str, service: OpenService, ports: dict[int, int]) -> None:
        """Create or update the alias Service for an open Service.

        All aliases normally select the relay's pods with the same selector, which also matches
        relays of earlier mcs versions. If an admission policy refuses that selector, for example as
        a duplicate, this alias gets a unique selector.
        """
        alias = self.get(source, service)
        if alias is not None and ports == alias.relay_ports:
            return
        write = partial(self._update, alias) if alias else partial(self._create, source, service)
        if not (alias and alias.has_distinct_selector):
            try:
                await write(ports, {})
            except (Forbidden, Invalid) as error:
                if "selector" not in error.message.lower():
                    raise
            else:
                return
        await write(ports, choose_selector_labels(ports))

    async def _update(
        self, alias: AliasService, ports: dict[int, int], labels: dict[str, str]
    ) -> None:
        selector = {key: labels.get(key) for key in RELAY_SELECTOR_LABELS}
        patch = {
            "metadata": {"uid": alias.uid, "resourceVersion": alias.resource_version},
            "spec": {"ports": build_alias_ports(alias.original, ports), "selector": selector},
        }
        await self._cluster.patch(SERVICES, alias.name, patch, namespace=self._namespace)

    def _assign_port(self) -> int:
        """Return an unused relay port, or 0 if all ports are in use."""
        candidates = itertools.islice(self._ports, len(ALIAS_PORTS))
        return next((port for port in candidates if not self._port_users.get(port)), 0)

    async def _create(
        self, source: str, service: OpenService, ports: dict[int, int], labels: dict[str, str]
    ) -> None:
        selector = build_app_labels(RELAY_APP) | labels
        if service.key == DNS_SERVER:
            selector |= DNS_SERVER_LABELS
        manifest = build_alias_manifest(source, service.key, ports, selector, self._keys)
        # With the same cluster IP, the alias also serves clients that read the address of the
        # Service from the source's API. The API server refuses an address that is in use or that is
        # outside its range.
        if may_reuse_cluster_ip(service.cluster_ip, self._api_server_address):
            spec: Json = {**get_dict(manifest, "spec"), "clusterIP": service.cluster_ip}
            with contextlib.suppress(Invalid):
                same_address = {**manifest, "spec": spec}
                await self._cluster.create(SERVICES, same_address, namespace=self._namespace)
                return
        await self._cluster.create(SERVICES, manifest, namespace=self._namespace)
