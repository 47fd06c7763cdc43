"""Tests that connections stay intact when NATS loses, duplicates and delays frames."""

import asyncio
import contextlib
import itertools
import random

import pytest

from mcs.adapters.nats.event_log import connect
from mcs.adapters.process.sealing import HpkeEncryption
from mcs.deployment.nats_accounts import NatsMember, NatsRole
from mcs.errors import NoAnswer, NoResponders, Unavailable
from mcs.runtime.counters import COUNTERS
from mcs.tunnel.limits import MIB
from mcs.tunnel.link import FRAME_BYTES, MIN_IN_FLIGHT_BYTES
from tests.attacks.federation import CLUSTERS, running_server
from tests.tunnel.peers import Peers, accept_connections, read_all, transfer
from tools.polling import eventually
from tools.servers.nats_cluster import NatsCluster
from tools.servers.nats_credentials import FederationCredentials
from tools.servers.partitionable_link import PartitionableLink


def disturb_frames(peers, rng):
    loss, duplication, delay = (rng.choice((0, 0.02, 0.2)) for _ in range(3))

    def route(_subject, _data):
        copies = (rng.random() >= loss) + (rng.random() < duplication)
        return [0.01 + (rng.random() < delay) * rng.expovariate(2) for _ in range(copies)]

    peers.broker.route = route


def limit_rate(peers, recipient, rate):
    """Limit the bytes per second to a cluster. Return lists of the frames' sizes and delays."""
    sizes, delays_s, busy_until_s = [], [], 0.0

    def route(subject, data):
        nonlocal busy_until_s
        if not subject.startswith(f"mcs.ctl.{recipient}."):
            return (0,)
        now_s = peers.clock.monotonic()
        busy_until_s = max(busy_until_s, now_s) + len(data) / rate
        sizes.append(len(data))
        delays_s.append(busy_until_s - now_s)
        return (delays_s[-1],)

    peers.broker.route = route
    return sizes, delays_s


@pytest.mark.virtual_time
@pytest.mark.parametrize("seed", range(40))
async def test_each_direction_arrives_complete_or_ends_with_an_error(seed):
    rng = random.Random(seed)

    async def use(client, server):
        is_aborted = rng.random() < 0.3
        if is_aborted:
            victim = rng.choice((client, server))
            asyncio.get_running_loop().call_later(rng.expovariate(5), victim.abort)
        results = await asyncio.gather(
            *(
                transfer(*ends, int(2 ** rng.uniform(0, 21)), seed=rng.random())
                for ends in ((client, server), (server, client))
            ),
            return_exceptions=True,
        )
        await client.close()
        await server.close()
        for result in results:
            assert isinstance(result, float | Unavailable if is_aborted else float), result

    async with Peers() as peers:
        a, b = peers.start("a"), peers.start("b")
        servers = accept_connections(b)
        clients = [await a.open("b", "test", b"") for _ in range(rng.randint(1, 8))]
        disturb_frames(peers, rng)

        await asyncio.gather(*map(use, clients, servers))

        await asyncio.wait_for(asyncio.gather(a.drain(), b.drain()), 60)
        for budget in a._budgets["b"], b._budgets["a"]:
            assert budget.borrowed_bytes == budget.unacknowledged_bytes == 0
        for client in clients:
            assert client._usage.borrowed_bytes == client._usage.borrowed_early_bytes == 0


@pytest.mark.virtual_time
async def test_a_slow_network_causes_no_retransmission_and_only_a_short_queue():
    async with Peers() as peers:
        servers = accept_connections(peers.start("b"))
        client = await peers.start("a").open("b", "test", b"")
        sent, queued_s = limit_rate(peers, "b", 200_000)
        await transfer(client, servers[0], 10 * MIB)

    assert sum(sent) < 10.1 * MIB
    assert max(queued_s) < 4


@pytest.mark.virtual_time
async def test_a_session_stays_usable_during_a_transfer_over_a_very_slow_network():
    async with Peers() as peers:
        servers = accept_connections(peers.start("b"))
        a = peers.start("a")
        client = await a.open("b", "test", b"")
        limit_rate(peers, "a", 40_000)
        transferring = asyncio.create_task(transfer(servers[0], client, 4 * MIB))

        for _ in range(5):
            await asyncio.sleep(5)
            await a.open("b", "test", b"", retry=False)

        await transferring
        assert len(a._list_sessions()) == 1


@pytest.mark.virtual_time
@pytest.mark.parametrize("free_mib", [0, 0.5, 1, 2])
@pytest.mark.parametrize("connections", [1, 2])
async def test_a_nearly_used_up_send_buffer_does_not_stall_a_transfer(free_mib, connections):
    chunk, arrivals_s = bytes(FRAME_BYTES), []

    async def write(client):
        for _ in range(48):
            await client.write(chunk)
        await client.finish_writing()

    async def read(server):
        while await server.read():
            arrivals_s.append(peers.clock.monotonic())

    async with Peers() as peers:
        peers.broker.route = lambda *_: (0.005,)
        a, servers = peers.start("a"), accept_connections(peers.start("b"))
        clients = [await a.open("b", "test", b"") for _ in range(connections)]
        # Sessions with silent replicas hold the rest of the buffer.
        budget = a._budgets["b"]
        budget.unacknowledged_bytes += budget.buffer_bytes - int(free_mib * MIB)

        await asyncio.gather(*map(write, clients), *map(read, servers))

    assert max(later - earlier for earlier, later in itertools.pairwise(arrivals_s)) < 0.1


@pytest.mark.virtual_time
async def test_many_senders_together_stay_below_the_slow_consumer_limit_of_nats():
    senders, pending = 12, []
    async with Peers() as peers:
        peers.broker.route = lambda *_: (0.03,)
        receiver = peers.start("b")
        servers = accept_connections(receiver)
        clients = [await peers.start(f"a{each}").open("b", "test", b"") for each in range(senders)]
        chunk = bytes(MIB)

        async def write(client):
            while True:
                await client.write(chunk)

        async def read(server):
            while await server.read():
                pass

        tasks = [*map(asyncio.create_task, (*map(write, clients), *map(read, servers)))]
        await asyncio.sleep(0.6)
        # From now on, the frames for the receiver pile up in NATS.
        peers.broker.route = lambda subject, data: (
            pending.append(len(data)) or () if subject.startswith("mcs.ctl.b.") else (0.03,)
        )
        await asyncio.sleep(2)
        for task in tasks:
            task.cancel()

    assert 8 * MIB < sum(pending) < 32 * MIB + senders * (MIN_IN_FLIGHT_BYTES + FRAME_BYTES)


@pytest.mark.live
@pytest.mark.parametrize("fault", ["restart", "cut"])
async def test_a_transfer_survives_a_fault_of_a_real_nats_server(tmp_path, fault):
    one, other = (member.name for member in CLUSTERS[:2])
    async with contextlib.AsyncExitStack() as stack:
        nats = await stack.enter_async_context(running_server(tmp_path))
        link = await stack.enter_async_context(PartitionableLink(nats.server.port))
        credentials = nats.credentials(CLUSTERS[0])
        bus = await connect(f"nats://127.0.0.1:{link.port}", credentials=credentials, timeout_s=60)
        stack.push_async_callback(bus.close)
        other_bus = await nats.connect(CLUSTERS[1])
        peers = await stack.enter_async_context(Peers())
        servers = accept_connections(peers.start(other, bus=other_bus, sealing=HpkeEncryption()))
        client = await peers.start(one, bus=bus, sealing=HpkeEncryption()).open(other, "test", b"")
        goal = COUNTERS["tunnel_received_bytes", one] + MIB
        transfers = asyncio.gather(
            transfer(client, servers[0], 48 * MIB), transfer(servers[0], client, 48 * MIB, seed=1)
        )
        await eventually(lambda: COUNTERS["tunnel_received_bytes", one] > goal, interval_s=0.001)

        if fault == "restart":
            await nats.server.kill()
            assert not transfers.done()
            await nats.server.start()
        else:
            link.silence()
            link.heal(forget=True)

        await asyncio.wait_for(transfers, 60)
        assert bus.disconnects > 0


@pytest.mark.live
async def test_replicas_on_different_servers_of_a_nats_cluster_take_over_from_each_other(tmp_path):
    credentials = FederationCredentials(tmp_path / "credentials", "ab")
    async with contextlib.AsyncExitStack() as stack:
        nats = await stack.enter_async_context(
            NatsCluster(tmp_path, configuration=credentials.configuration())
        )
        buses = []
        for cluster, server in zip("abb", nats.servers, strict=True):
            login = credentials.folder.get_login(NatsMember(NatsRole.CLUSTER, cluster))
            buses.append(await connect(server.url, credentials=login.credentials, timeout_s=60))
            stack.push_async_callback(buses[-1].close)
        peers = await stack.enter_async_context(Peers())
        a = peers.start("a", bus=buses[0])
        # Agents recognize a peer without a tunnel by this error.
        with pytest.raises(NoAnswer) as caught:
            await a.open("b", "test", b"", retry=False)
        assert isinstance(caught.value.__cause__, NoResponders)
        replicas = [peers.start("b", bus=bus) for bus in buses[1:]]
        servers = {replica: accept_connections(replica) for replica in replicas}

        for _ in replicas:
            client = await eventually(lambda: a.open("b", "test", b""), ignoring=(NoAnswer,))
            chosen = next(replica for replica in servers if servers[replica])
            await transfer(client, servers.pop(chosen)[-1], 8 * MIB)
            await peers.stop(chosen)


@pytest.mark.virtual_time
async def test_a_fast_transfer_needs_fewer_acknowledgements_than_frames():
    async with Peers() as peers:
        a, b = peers.start("a"), peers.start("b")
        servers, sizes = accept_connections(b), []
        client = await a.open("b", "test", b"")
        peers.broker.route = lambda _, data: sizes.append(len(data)) or (0.001,)
        reading = asyncio.create_task(read_all(servers[0]))

        for number in range(100):
            if number == 40:
                # The windows have reached their full size.
                sizes.clear()
            await client.write(bytes(FRAME_BYTES))
        await client.finish_writing()

        assert len(await reading) == 100 * FRAME_BYTES
        assert sum(size < 1024 for size in sizes) <= 40
