"""The relays of a source and a target in memory, with one stand-in and one delegate."""

import asyncio
import contextlib
import json

from mcs.kubernetes.kinds import NAMESPACES, NETWORK_POLICIES, PODS
from mcs.names import STAND_IN_PORT, Keys
from mcs.networking.stand_ins import StandInRoute, build_stand_in_manifest
from mcs.ports import Patch
from mcs.relay.context import RelayContext
from mcs.relay.delegate_ports import DelegatePortServer
from mcs.relay.relay import Relay
from mcs.relay.stand_ins import StandInListener
from mcs.settings import SOURCE, TARGET, RelaySettings
from mcs.testing.api_server.cluster import MemoryCluster
from mcs.testing.sealing import PlainSealing
from mcs.testing.tcp import MemoryTcpNetwork
from mcs.testing.udp import MemoryUdpNetwork
from mcs.tunnel.limits import TunnelLimits
from mcs.tunnel.tunnels import Tunnels
from tests.tunnel.peers import Peers, read_all

KEYS = Keys()
NAMESPACE = "mcs-system-stand-ins"
PROXY = "11111111-1111-1111-1111-111111111111"
RELAY, STAND_IN, CLIENT, DELEGATE = "10.0.0.1", "10.0.0.2", "10.0.0.3", "10.2.0.1"
ROUTE = StandInRoute(
    target="c2",
    namespace="default",
    name="web",
    labels={"app": "web"},
    ports=(80, 81),
    named_ports={"http": 80},
    tested_ports=(80,),
)
_CONTROLLERS = (
    (SOURCE, lambda context: StandInListener(context).run()),
    (TARGET, lambda context: DelegatePortServer(context).run()),
)
FROM_CLIENTS = {"from": [{"podSelector": {"matchLabels": {"app": "client"}}}]}


class RecordingNetwork(MemoryTcpNetwork):
    """A network that records the relay's connections, and can drop their packets."""

    def __init__(self):
        super().__init__(RELAY)
        self.dialed = []
        self.drops = False

    async def connect(self, host, port):
        self.dialed.append((host, port))
        if self.drops:
            await asyncio.Event().wait()
        return await super().connect(host, port)


class RelayCluster:
    """A cluster with a relay."""

    def __init__(self, peers, name, role):
        self.name = name
        self.api = MemoryCluster(name, peers.clock)
        self.network = RecordingNetwork()
        self._peers, self._settings = peers, RelaySettings(cluster=name, roles=(role,))
        self._tasks = []

    def start_relay(self, **limits):
        name, clock, bus = self._settings.cluster, self._peers.clock, self._peers.broker.connect()
        id = f"{name}-{clock.monotonic()}"
        tunnels = Tunnels(
            name,
            "relay",
            bus=bus,
            sealing=PlainSealing(name),
            clock=clock,
            draw_id=lambda: id,
            limits=TunnelLimits(**limits),
        )
        self._peers.buses[tunnels] = bus
        context = RelayContext(
            self._settings,
            cluster=self.api,
            log=bus,
            tunnels=tunnels,
            network=self.network,
            udp=MemoryUdpNetwork(),
            clock=clock,
        )
        self._tasks.append(asyncio.create_task(Relay(context, _CONTROLLERS).run()))

    async def stop_relay(self):
        while self._tasks:
            task = self._tasks.pop()
            task.cancel()
            with contextlib.suppress(asyncio.CancelledError):
                await task

    async def add_pod(self, name, address, labels, namespace="default", **spec):
        manifest = {
            "metadata": {"name": name, "labels": labels},
            "spec": {"containers": [{"name": "main", "image": "a"}], **spec},
        }
        pod = await self.api.create(PODS, manifest, namespace=namespace)
        await self.set_address(name, address, namespace)
        return pod

    async def set_address(self, name, address, namespace="default", phase="Running"):
        where = {"namespace": namespace, "subresource": "status", "type": Patch.STRATEGIC}
        await self.api.patch(PODS, name, {"status": {"phase": phase, "podIP": address}}, **where)
        await asyncio.sleep(0.1)

    async def allow_only(self, *rules):
        """Create a NetworkPolicy with these ingress rules for all pods in `default`."""
        policy = {"metadata": {"name": "only"}, "spec": {"podSelector": {}, "ingress": [*rules]}}
        await self.api.create(NETWORK_POLICIES, policy, namespace="default")
        await asyncio.sleep(0.1)


def build_delegate_labels(proxy=PROXY, source="c1"):
    return {KEYS.proxy_uid_label: proxy, KEYS.attempt_label: "1", KEYS.source_label: source}


class StandInPath:
    """The path from a stand-in in `c1` to a delegate in `c2` that shouts back on port 80."""

    def __init__(self, peers):
        self.peers = peers
        self.source = RelayCluster(peers, "c1", SOURCE)
        self.target = RelayCluster(peers, "c2", TARGET)
        self.uid = ""

    async def add_delegate(self, proxy=PROXY):
        await self.target.add_pod("web", DELEGATE, build_delegate_labels(proxy))

    async def greet(self, data=b"", *, address=STAND_IN, **fields):
        """Connect to the source's relay like a stand-in."""
        connection = await self.source.network.add_host(address).connect(RELAY, STAND_IN_PORT)
        await connection.write(json.dumps({"uid": self.uid, **fields}).encode() + b"\n" + data)
        return connection

    async def request(self, *, port=80, client=CLIENT, **options):
        """Send `hello` through the relays, half-close the connection, and return the response."""
        connection = await self.greet(b"hel", port=port, client=client, **options)
        await connection.write(b"lo")
        await connection.finish_writing()
        return await read_all(connection)


async def read_instruction(connection, after_s=1):
    """Wait for some seconds, and return the newest instruction from the relay."""
    await asyncio.sleep(after_s)
    return json.loads((await connection.read()).splitlines()[-1])


async def _shout(connection, _address):
    await connection.write((await read_all(connection)).upper())


@contextlib.asynccontextmanager
async def run_path():
    async with Peers() as peers:
        path = StandInPath(peers)
        for cluster in path.source, path.target:
            for name in "mcs-system", NAMESPACE:
                await cluster.api.create(NAMESPACES, {"metadata": {"name": name}})
            cluster.start_relay()
        options = {"image": "mcs", "mcs_namespace": "mcs-system", "namespace_uid": "u"}
        manifest = build_stand_in_manifest("web", PROXY, ROUTE, KEYS, **options)
        del manifest["metadata"]["ownerReferences"]
        try:
            stand_in = await path.source.api.create(PODS, manifest, namespace=NAMESPACE)
            path.uid = stand_in.metadata.uid
            await path.source.set_address("web", STAND_IN, NAMESPACE)
            await path.add_delegate()
            async with path.target.network.add_host(DELEGATE).listen(80, _shout):
                yield path
        finally:
            await path.source.stop_relay()
            await path.target.stop_relay()
