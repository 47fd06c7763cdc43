"""A source cluster with open Services, and a target that creates aliases for them."""

import asyncio
import contextlib
import itertools

import msgspec

from mcs.agent.copies import shared_services
from mcs.agent.executor.executor import PlacementExecutor
from mcs.agent.source_services.catalog import CatalogResponder
from mcs.agent.source_services.unreachable_services import NOT_REACHABLE
from mcs.deployment.workloads import build_app_labels
from mcs.errors import Forbidden, Invalid
from mcs.kubernetes.kinds import EVENTS, NAMESPACES, PODS, SERVICES
from mcs.names import RELAY_APP
from mcs.networking.alias_services import DNS_SERVER, DNS_SERVER_LABELS
from mcs.networking.dns_zones import ZONE_CONFIG_MAPS, parse_zone
from mcs.settings import AgentSettings
from mcs.testing.api_server.cluster import MemoryCluster
from tests.support.copying_clusters import sealed
from tests.support.executor_target import Target
from tests.support.members import KEYS, USER_POD, Log, running
from tests.support.service_objects import (
    build_endpoint,
    create_service,
    open_namespace,
    set_endpoints,
)
from tests.support.shared_services import Cluster
from tools.polling import eventually

MCS = "mcs-system"


class AllocatingCluster(MemoryCluster):
    """A cluster that assigns cluster IPs from 10.96.0.0/16, and gives aliases an endpoint."""

    def __init__(self, name, clock):
        super().__init__(name, clock)
        self.is_relay_ready = True
        self.refused_names = set()
        self._addresses = (f"10.96.{200 + n // 250}.{1 + n % 250}" for n in itertools.count())

    async def create(self, kind, manifest, **options):
        if kind is not SERVICES or manifest["spec"].get("type") == "ExternalName":
            return await super().create(kind, manifest, **options)
        if manifest["metadata"]["name"].rpartition("-")[0] in self.refused_names:
            raise Forbidden("exceeded quota")
        address = manifest["spec"].get("clusterIP") or next(self._addresses)
        if not address.startswith(("10.96.", "fd00:", "None")):
            raise Invalid("the provided IP is not in the valid range")
        spec = manifest["spec"] | {"clusterIP": address}
        service = await super().create(kind, manifest | {"spec": spec}, **options)
        if service.metadata.namespace == MCS:
            await self.route(service)
        return service

    async def route(self, alias):
        endpoints = [build_endpoint("10.1.0.1", ready=self.is_relay_ready)]
        ports = [port.target_port for port in alias.spec.ports]
        await set_endpoints(self, alias.metadata.name, endpoints, ports, MCS, alias.metadata.labels)


class Clusters:
    """A source `c1` that has opened the namespace `default`, and a target `c2`.

    With `has_dns=False`, the target's relay is of an earlier version, so pods get host aliases.
    """

    def __init__(self, *, has_dns=True):
        self.has_dns = has_dns
        self.log = Log()
        self.source = Cluster(self.log)
        settings = AgentSettings(cluster="c1", relay=True, cluster_domain="source.example")
        context = self.source.context(settings=settings)
        self.catalog = CatalogResponder(context, self.source.ledger.ledger, self.source.ready)
        self.asker = sealed(self.log, "c2")
        self.cluster = AllocatingCluster("c2", self.log.clock)
        self.target = None
        self.agent = contextlib.AsyncExitStack()

    async def start_target_agent(self):
        await self.agent.aclose()
        target = self.target = Target(self.log, self.cluster, asker=self.asker)
        settings = AgentSettings(cluster="c2", relay=True)
        context = target.context(placements=target.placements, sealed=self.asker, settings=settings)
        target.executor = PlacementExecutor(context)
        copies = shared_services.ServiceCopyController(context)
        await self.agent.enter_async_context(target.acting())
        await self.agent.enter_async_context(running(copies))

    @contextlib.asynccontextmanager
    async def running(self):
        await open_namespace(self.source.cluster)
        await self.cluster.create(NAMESPACES, {"metadata": {"name": MCS}})
        await self.add_relay_pod("relay", has_dns=self.has_dns)
        await create_service(self.cluster, "kubernetes", clusterIP="10.96.0.1", selector=None)
        async with self.source.running(self.source.ledger, self.source, self.catalog), self.agent:
            await self.start_target_agent()
            yield self

    async def serve(self, name="db", **fields):
        return await create_service(self.source.cluster, name, **fields)

    async def place(self, spec=USER_POD["spec"], *, uses_services=True, **options):
        decide = self.log.decide
        self.log.decide = lambda event, **subject: decide(
            msgspec.structs.replace(event, uses_source_services=uses_services), **subject
        )
        try:
            return await self.source.place(spec, **options)
        finally:
            self.log.decide = decide

    async def start_pod(self, spec=USER_POD["spec"], **options):
        """Place a pod, and return the spec of its delegate."""
        placed = await self.place(spec, **options)
        await eventually(lambda: self.target.pod(placed.delegate))
        return (await self.cluster.read(PODS, placed.delegate, namespace="default"))["spec"]

    async def end_pod(self, name="a"):
        await self.cluster.delete(PODS, f"c1-default-{name}", namespace="default", grace_s=0)

    async def list_aliases(self, *, with_dns=False):
        items = (await self.cluster.list(SERVICES, namespace=MCS)).items
        aliases = {item.metadata.annotations[KEYS.copy_of_annotation]: item for item in items}
        return aliases if with_dns else {k: v for k, v in aliases.items() if k != str(DNS_SERVER)}

    async def get_zone(self):
        return parse_zone(await self.cluster.get(ZONE_CONFIG_MAPS, "mcs-dns-c1", namespace=MCS))

    async def add_relay_pod(self, name, *, has_dns):
        labels = build_app_labels(RELAY_APP) | (DNS_SERVER_LABELS if has_dns else {})
        manifest = {"metadata": {"name": name, "labels": labels}, "spec": USER_POD["spec"]}
        await self.cluster.create(PODS, manifest, namespace=MCS)

    async def list_names(self):
        items = (await self.cluster.list(SERVICES, namespace="default")).items
        return {item.metadata.name: item.spec for item in items if item.metadata.labels}

    async def list_warnings(self, *, about_dns=False):
        """Return the Events about single Services, or else those about the missing DNS server."""
        await asyncio.sleep(1)
        events = (await self.cluster.list(EVENTS)).items
        messages = [event.message for event in events if event.reason == NOT_REACHABLE]
        return [message for message in messages if ("/etc/hosts" in message) is about_dns]


def get_hosts(spec):
    return {name: item["ip"] for item in spec.get("hostAliases", ()) for name in item["hostnames"]}


def get_variables(spec):
    return {item["name"]: item.get("value") for item in spec["containers"][0].get("env", ())}


def with_command(*words):
    return {"containers": [{"name": "main", "image": "busybox", "command": list(words)}]}
