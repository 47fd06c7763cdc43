"""Two clusters whose relays connect a remote pod to a Service of its source."""

import asyncio
import contextlib

import msgspec

from mcs.errors import Refused, Unavailable
from mcs.events.decisions import PodPlaced
from mcs.kubernetes.kinds import NAMESPACES, NETWORK_POLICIES, PODS, SERVICES
from mcs.networking.alias_services import build_alias_manifest
from mcs.networking.open_services import ServiceName
from mcs.relay.alias_listeners import AliasListeners
from mcs.relay.context import RelayContext
from mcs.relay.relay import Relay
from mcs.relay.service_connections import ServiceConnector
from mcs.relay.service_requests import SERVICE_TOPIC, ServiceConnectRequest
from mcs.settings import SOURCE, TARGET, RelaySettings
from mcs.testing.api_server.cluster import MemoryCluster
from mcs.testing.sealing import PlainSealing
from mcs.testing.tcp import MemoryTcpNetwork
from mcs.testing.udp import MemoryUdpNetwork
from mcs.tunnel.tunnels import Tunnels
from tests.support.members import KEYS, USER_POD, Log, running
from tests.support.service_objects import (
    build_endpoint,
    create_service,
    open_namespace,
    set_endpoints,
)

DB = ServiceName("default", "db")
CLIENT, RELAY_PORT = "10.2.0.5", 20_000
UPSTREAM = "10.96.0.10"
CONTROLLERS = [
    (TARGET, lambda context: AliasListeners(context).run()),
    (SOURCE, lambda context: ServiceConnector(context).run()),
]


async def create_pod(cluster, name, address="", labels=None, namespace="default", **spec):
    manifest = {"metadata": {"name": name, "labels": labels}, "spec": USER_POD["spec"] | spec}
    pod = await cluster.create(PODS, manifest, namespace=namespace)
    if address:
        await set_status(cluster, name, namespace, phase="Running", podIP=address)
    return pod.metadata.uid


async def set_status(cluster, name, namespace="default", **status):
    await cluster.patch(PODS, name, {"status": status}, namespace=namespace, subresource="status")


class Relays:
    """A source `c1` with the open Service `db`, and a pod of that source that runs in `c2`."""

    def __init__(self):
        self.log = Log()
        self.clusters = {name: MemoryCluster(name, self.log.clock) for name in ("c1", "c2", "c3")}
        self.contexts = {name: self._build_context(name) for name in self.clusters}
        self.source, self.target = self.clusters["c1"], self.clusters["c2"]
        self.stack = contextlib.AsyncExitStack()
        self.controllers = {}

    def _build_context(self, name):
        bus, clock = self.log.broker.connect(), self.log.clock
        tunnels = Tunnels(
            name, "relay", bus=bus, sealing=PlainSealing(name), clock=clock, draw_id=lambda: name
        )
        return RelayContext(
            RelaySettings(cluster=name, cluster_dns=(UPSTREAM,)),
            cluster=self.clusters[name],
            log=bus,
            tunnels=tunnels,
            network=MemoryTcpNetwork("relay"),
            udp=MemoryUdpNetwork("relay"),
            clock=clock,
        )

    async def __aenter__(self):
        await open_namespace(self.source)
        await create_service(self.source)
        self.backend = await self.add_backend("db-0", "10.1.0.1")
        await set_endpoints(self.source, "db", [self.backend])
        self.proxy = await self.place("client")
        await self.add_delegate("delegate", CLIENT)
        await self.target.create(NAMESPACES, {"metadata": {"name": "mcs-system"}})
        await self.add_alias(DB)
        self.relays = {
            name: Relay(context, self.controllers.get(name, CONTROLLERS))
            for name, context in self.contexts.items()
        }
        await self.stack.enter_async_context(running(*self.relays.values()))
        return self

    async def __aexit__(self, *_):
        await self.stack.aclose()

    async def place(self, name, **fields):
        uid = await create_pod(self.source, name, labels={"app": "client"}, nodeName="mcs-c2")
        self.decide(uid, name, **fields)
        return uid

    def decide(self, uid, name, **fields):
        """Write the decision that places a proxy in `c2`, and return its sequence."""
        placed = PodPlaced(
            placement=f"{uid}.1",
            uid=uid,
            source="c1",
            target="c2",
            namespace="default",
            name=name,
            delegate=name,
            digest="",
            node="n",
            **fields,
        )
        return self.log.decide(placed, target="c2", source="c1")

    async def add_delegate(self, name, address, source="c1", *, proxy="", labels=(), **spec):
        labels = {
            **dict(labels),
            KEYS.proxy_uid_label: proxy or self.proxy,
            KEYS.attempt_label: "1",
            KEYS.source_label: source,
        }
        await create_pod(self.target, name, address, labels, **spec)

    async def add_alias(self, key):
        manifest = build_alias_manifest("c1", key, {5432: RELAY_PORT}, {}, KEYS)
        await self.target.create(SERVICES, manifest, namespace="mcs-system")

    async def listen(self, name, address, port=5432, cluster="c1"):
        """Start a server that sends its name, and then echoes."""

        async def serve(connection, _):
            await connection.write(name.encode())
            while data := await connection.read():
                await connection.write(data)

        host = self.contexts[cluster].network.add_host(address)
        await self.stack.enter_async_context(host.listen(port, serve))

    async def add_backend(self, name, address, namespace="default"):
        ports = [{"name": "sql", "containerPort": 5432}]
        containers = [{"name": "db", "image": "db", "ports": ports}]
        uid = await create_pod(
            self.source, name, address, {"app": "db"}, namespace, containers=containers
        )
        await self.listen(name, address)
        return build_endpoint(address, uid, hostname=name)

    async def connect(self, address=CLIENT):
        """Connect to the alias from an address in the target."""
        await asyncio.sleep(0.5)
        return await self.contexts["c2"].network.add_host(address).connect("relay", RELAY_PORT)

    async def greet(self, address=CLIENT):
        """Return the name of the backend that a client reaches, or "reset"."""
        connection = await self.connect(address)
        try:
            return (await connection.read()).decode()
        except Unavailable:
            return "reset"
        finally:
            connection.abort()

    async def request(self, key=DB, port=5432, proxy="", cluster="c2"):
        """Send any request as a target's relay, and return the backend's name or the refusal."""
        await asyncio.sleep(0.5)
        request = ServiceConnectRequest(proxy=proxy or self.proxy, service=key, port=port)
        tunnels = self.contexts[cluster].tunnels
        try:
            connection = await tunnels.open("c1", SERVICE_TOPIC, msgspec.msgpack.encode(request))
        except Refused as error:
            return str(error)
        name = await connection.read()
        connection.abort()
        return name.decode()

    async def add_policy(self, app, direction, rules):
        spec = {"podSelector": {"matchLabels": {"app": app}}, "policyTypes": [direction]}
        manifest = {"metadata": {"name": app}, "spec": spec | {direction.lower(): rules}}
        await self.source.create(NETWORK_POLICIES, manifest, namespace="default")
