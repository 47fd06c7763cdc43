"""The start and the shutdown of a relay process."""

import asyncio
from contextlib import asynccontextmanager

import pytest

from mcs.errors import NoAnswer
from mcs.kubernetes.kinds import PODS
from mcs.relay.context import RelayContext
from mcs.relay.relay import ENDPOINT_REMOVAL_S, Relay
from mcs.settings import SOURCE, TARGET, RelaySettings
from mcs.testing.api_server.cluster import MemoryCluster
from mcs.testing.sealing import PlainSealing
from mcs.testing.udp import MemoryUdpNetwork
from mcs.tunnel.tunnels import Tunnels
from tests.tunnel.peers import Peers, accept_connections

pytestmark = pytest.mark.virtual_time


@asynccontextmanager
async def run_relay(peers, controllers, **settings):
    log = peers.broker.connect()
    tunnels = Tunnels(
        "c1", "relay", bus=log, sealing=PlainSealing("c1"), clock=peers.clock, draw_id=lambda: "c1"
    )
    context = RelayContext(
        RelaySettings(cluster="c1", **settings),
        cluster=MemoryCluster("c1", peers.clock),
        log=log,
        tunnels=tunnels,
        network=None,
        pod_name="relay",
        udp=MemoryUdpNetwork(),
        clock=peers.clock,
    )
    relay = Relay(context, controllers)
    running = asyncio.create_task(relay.run())
    try:
        await asyncio.sleep(1)
        yield relay
    finally:
        running.cancel()
        await asyncio.wait({running})


async def create_relay_pod(cluster):
    spec = {"nodeName": "n", "containers": [{"name": "main", "image": "a"}]}
    await cluster.create(PODS, {"metadata": {"name": "relay"}, "spec": spec}, namespace="default")
    await asyncio.sleep(1)


async def test_a_relay_accepts_no_connection_before_the_caches_of_its_controllers_are_filled():
    synced = asyncio.Event()

    async def controller(context):
        context.prerequisites.append(synced)
        await asyncio.Event().wait()

    async with Peers() as peers, run_relay(peers, [(SOURCE, controller)]) as relay:
        other = peers.start("c2")
        assert relay.get_unready_reason()
        with pytest.raises(NoAnswer):
            await other.probe("c1")

        synced.set()
        await asyncio.sleep(1)

        assert not relay.get_unready_reason()
        await other.probe("c1")


async def test_a_relay_runs_only_the_controllers_for_the_roles_of_its_cluster():
    started = []

    def record(role):
        async def controller(_context):
            started.append(role)
            await asyncio.Event().wait()

        return role, controller

    async with (
        Peers() as peers,
        run_relay(peers, [record(SOURCE), record(TARGET)], roles=(TARGET,)),
    ):
        assert started == [TARGET]


@pytest.mark.parametrize(
    ("grace_s", "closes_after_s", "drained_after_s"),
    [(None, 20, 20), (None, 60, 25), (30, 60, 25), (600, 60, 60), (600, 900, 595)],
)
async def test_a_stopping_relay_waits_a_limited_time_for_open_connections(
    grace_s, closes_after_s, drained_after_s
):
    accepted = []

    async def controller(context):
        accepted.append((context.cluster, accept_connections(context.tunnels)))
        await asyncio.Event().wait()

    async with (
        Peers() as peers,
        run_relay(peers, [(SOURCE, controller)], namespace="default") as relay,
    ):
        client = await peers.start("c2").open("c1", "test", b"")
        [(cluster, [server])] = accepted
        await create_relay_pod(cluster)
        if grace_s:
            await cluster.delete(PODS, "relay", namespace="default", grace_s=grace_s)
        started_s = peers.clock.monotonic()
        draining = asyncio.create_task(relay.drain())
        await asyncio.sleep(ENDPOINT_REMOVAL_S + 1)
        await client.write(b"still open")
        assert await server.read() == b"still open"

        await asyncio.wait({draining}, timeout=closes_after_s - ENDPOINT_REMOVAL_S - 1)
        client.abort()
        await draining

        assert peers.clock.monotonic() - started_s == pytest.approx(drained_after_s, abs=1)


async def test_an_idle_relay_serves_local_clients_until_the_nodes_have_removed_its_endpoint():
    contexts = []

    async def controller(context):
        contexts.append(context)
        await asyncio.Event().wait()

    async with (
        Peers() as peers,
        run_relay(peers, [(TARGET, controller)], namespace="default") as relay,
    ):
        [context], other = contexts, peers.start("c2")
        await create_relay_pod(context.cluster)
        draining = asyncio.create_task(relay.drain())
        await asyncio.sleep(12)

        assert not draining.done()
        await context.tunnels.probe("c2")
        with pytest.raises(NoAnswer):
            await other.probe("c1")
        await asyncio.wait_for(draining, 5)
