"""Connections through a dead replica are reset soon, but those of a live replica never are."""

import asyncio
import contextlib
from types import SimpleNamespace

import pytest

from mcs.deployment.workloads import build_app_labels
from mcs.errors import Unavailable
from mcs.kubernetes.kinds import NAMESPACES, PODS
from mcs.names import RELAY_APP
from mcs.relay.context import RelayContext
from mcs.relay.dead_replicas import ReplicaMonitor
from mcs.relay.relay import RELAY_CONTROLLERS, Relay
from mcs.runtime.counters import COUNTERS
from mcs.settings import SOURCE, RelaySettings
from mcs.testing.sealing import PlainSealing
from mcs.testing.tcp import MemoryTcpNetwork
from mcs.testing.udp import MemoryUdpNetwork
from mcs.tunnel.tunnels import Tunnels
from tests.relay.stand_in_paths import RelayCluster
from tests.tunnel.peers import Peers, accept_connections, transfer

pytestmark = pytest.mark.virtual_time

FIRST, SECOND = "10.0.0.1", "10.0.0.2"


def start_replica(peers, cluster, ip, controllers=RELAY_CONTROLLERS):
    name, clock, bus = cluster.name, peers.clock, peers.broker.connect()
    id = f"{name}-{ip}-{clock.monotonic()}"
    tunnels = Tunnels(name, "relay", bus=bus, sealing=PlainSealing(id), clock=clock, draw_id=str)
    context = RelayContext(
        RelaySettings(cluster=name),
        cluster=cluster.api,
        log=bus,
        tunnels=tunnels,
        network=cluster.network.add_host(ip),
        udp=MemoryUdpNetwork(),
        clock=clock,
    )
    peers.buses[tunnels] = bus
    peers.tasks[tunnels] = asyncio.create_task(Relay(context, controllers).run())
    return tunnels


@contextlib.asynccontextmanager
async def connect_to_replica(*, pods=(FIRST, SECOND), is_inbound=False, **options):
    """Connect the relay of `a` to the replica at `FIRST` in `b`. `near` is the end in `a`."""
    async with Peers() as peers:
        peers.broker.route = lambda *_: (0.03,)
        a, b = (RelayCluster(peers, name, SOURCE) for name in "ab")
        await b.api.create(NAMESPACES, {"metadata": {"name": "mcs-system"}})
        for ip in pods:
            await b.add_pod(ip, ip, build_app_labels(RELAY_APP), "mcs-system")
        own, replica = start_replica(peers, a, FIRST), start_replica(peers, b, FIRST, **options)
        servers = accept_connections(own if is_inbound else replica)
        if is_inbound:
            far, near = await replica.open("a", "test", b""), servers[0]
        else:
            near, far = await own.open("b", "test", b""), servers[0]
        yield SimpleNamespace(peers=peers, cluster=b, replica=replica, near=near, far=far)


def drop_packets_to(monkeypatch, ip):
    connect = MemoryTcpNetwork.connect

    async def connect_or_hang(network, host, port):
        return await (asyncio.Future() if host == ip else connect(network, host, port))

    monkeypatch.setattr(MemoryTcpNetwork, "connect", connect_or_hang)


@pytest.mark.parametrize("is_inbound", [False, True])
@pytest.mark.parametrize("age_s", [5.0, 5.3, 5.6, 5.9, 600])
@pytest.mark.parametrize("lost", ["process", "pod", "node"])
async def test_connections_are_reset_within_five_seconds_if_another_replica_runs(
    lost, age_s, is_inbound, monkeypatch
):
    async with connect_to_replica(is_inbound=is_inbound) as path:
        start_replica(path.peers, path.cluster, SECOND)
        await asyncio.sleep(age_s)
        lost_before = COUNTERS["tunnel_lost_connections", "b"]

        await path.peers.kill(path.replica)
        if lost != "process":
            drop_packets_to(monkeypatch, FIRST)
        if lost == "pod":
            await path.cluster.api.delete(PODS, FIRST, namespace="mcs-system")

        with pytest.raises(Unavailable):
            await asyncio.wait_for(path.near.read(), 5)
        assert COUNTERS["tunnel_lost_connections", "b"] == lost_before + 1


async def test_the_connections_of_the_only_replica_are_reset_when_it_has_restarted():
    async with connect_to_replica(pods=[FIRST]) as path:
        await path.peers.kill(path.replica)
        await asyncio.sleep(10)

        start_replica(path.peers, path.cluster, FIRST)

        with pytest.raises(Unavailable, match="has died"):
            await asyncio.wait_for(path.near.read(), 2)


@pytest.mark.parametrize("state", ["healthy", "busy", "older", "behind a firewall", "not a pod"])
async def test_the_connections_of_a_replica_that_has_only_lost_nats_survive(state, monkeypatch):
    options = {"older": {"controllers": ()}, "not a pod": {"pods": ()}}.get(state, {})
    is_responsive, accept = asyncio.Event(), ReplicaMonitor._accept

    async def accept_if_responsive(*arguments):
        await is_responsive.wait()
        await accept(*arguments)

    is_responsive.set()
    monkeypatch.setattr(ReplicaMonitor, "_accept", accept_if_responsive)
    if state == "behind a firewall":
        drop_packets_to(monkeypatch, FIRST)
    async with connect_to_replica(**options) as path:
        start_replica(path.peers, path.cluster, SECOND)
        await asyncio.sleep(5)
        if state == "busy":
            is_responsive.clear()

        path.peers.buses[path.replica].cut()
        await asyncio.sleep(60)
        path.peers.buses[path.replica].mend()

        assert await transfer(path.near, path.far, 1000) < 5
