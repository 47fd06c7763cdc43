"""Tenants share the limits of a peer cluster, and their connections use all of its replicas."""

import asyncio
import contextlib

import msgspec
import pytest

from mcs.errors import Refused
from mcs.runtime.counters import COUNTERS
from mcs.tunnel.limits import MIB, TunnelLimits
from mcs.tunnel.messages import Greeting, Record
from mcs.tunnel.tunnels import DISCOVERY_INTERVAL_S
from tests.tunnel.peers import Peers, accept_connections, transfer

pytestmark = pytest.mark.virtual_time


async def connect(tunnels, tenant, count):
    """Try to open `count` connections to the cluster `b`, and return those that were accepted."""
    clients = []
    for _ in range(count):
        with contextlib.suppress(Refused):
            clients.append(await tunnels.open("b", "test", b"", tenant=tenant))
        await asyncio.sleep(0.01)
    return clients


def start_pair(peers, limited, **limits):
    """Return the tunnels of `a`, and the server ends in `b`. One of the clusters has the limits."""
    options = {limited: {"limits": TunnelLimits(**limits)}}
    a, b = (peers.start(name, **options.get(name, {})) for name in "ab")
    return a, accept_connections(b)


@pytest.mark.parametrize(("limited", "peer"), ["ab", "ba"])
async def test_a_tenant_leaves_connections_for_other_tenants(limited, peer):
    refusals = COUNTERS["tunnel_limit_refusals", peer]
    async with Peers() as peers:
        a, _ = start_pair(peers, limited, max_connections=100)

        first, second = [await connect(a, tenant, 100) for tenant in ("team x", "team y")]

        assert (len(first), len(second)) == (80, 16)
        assert COUNTERS["tunnel_limit_refusals", peer] == refusals + 104
        with pytest.raises(Refused, match=r"has 80 connections of team x .* --peer-connections"):
            await a.open("b", "test", b"", tenant="team x")
        for each in first:
            each.abort()
        await asyncio.sleep(1)
        assert len(await connect(a, "team y", 100)) == 80 - 16


async def test_a_tenant_gets_no_larger_share_by_connecting_through_two_replicas():
    async with Peers() as peers:
        a, servers = start_pair(peers, "b", max_connections=100)

        for replica in a, peers.start("a"):
            await connect(replica, "x", 60)

        assert len(servers) == 80


@pytest.mark.parametrize("limited", ["a", "b"])
async def test_many_connections_of_one_tenant_do_not_take_the_bandwidth_of_another(limited):
    async with Peers() as peers:
        a, servers = start_pair(peers, limited, bytes_per_second=MIB)
        clients = await connect(a, "x", 1) + await connect(a, "y", 20)

        single_s, *others_s = await asyncio.gather(
            *(transfer(*ends, MIB) for ends in zip(clients, servers, strict=True))
        )

        assert single_s < 4
        assert max(others_s) == pytest.approx(21, abs=1)


async def test_connections_are_spread_over_all_replicas_including_a_new_one():
    async with Peers() as peers:
        replicas = [accept_connections(peers.start("b")) for _ in range(3)]
        a = peers.start("a")
        await connect(a, "x", 30)
        assert [*map(len, replicas)] == [10, 10, 10]

        added = accept_connections(peers.start("b"))
        await asyncio.sleep(DISCOVERY_INTERVAL_S + 1)
        await connect(a, "x", 10)

        assert len(added) == 9


@pytest.mark.parametrize("ending", ["drain", "kill"])
async def test_new_connections_succeed_while_one_of_two_used_replicas_ends(ending):
    async with Peers() as peers:
        a, first, second = (peers.start(name) for name in "abb")
        accept_connections(first)
        servers = accept_connections(second)
        await connect(a, "x", 10)
        task = asyncio.create_task(first.drain() if ending == "drain" else peers.kill(first))
        await asyncio.sleep(0.1)

        await connect(a, "x", 10)

        assert len(servers) == 15
        task.cancel()


@pytest.mark.parametrize(
    "message", [Record(0, 1, tenant="x"), Greeting("0" * 16, 1, b"", known=("1" * 16,))]
)
def test_a_version_without_tenants_exchanges_messages_with_this_version(message):
    older_type = msgspec.defstruct("Older", message.__struct_fields__[:4], array_like=True)

    older = msgspec.msgpack.decode(msgspec.msgpack.encode(message), type=older_type)
    decoded = msgspec.msgpack.decode(msgspec.msgpack.encode(older), type=type(message))

    assert decoded == type(message)(*msgspec.structs.astuple(message)[:4])


@pytest.mark.parametrize(("stalled", "read_kib"), [(12, 16 * 1024), (100, 600), (100, 400)])
async def test_the_stalled_downloads_of_one_tenant_leave_memory_for_another(stalled, read_kib):
    async with Peers() as peers:
        peers.broker.route = lambda *_: (0.03,)
        a, servers = peers.start("a"), accept_connections(peers.start("b"))
        response, writers = bytes(4 * read_kib * 1024), []
        for _ in range(stalled):
            client, missing = await a.open("b", "test", b"", tenant="slow"), read_kib * 1024
            writers.append(asyncio.create_task(servers[-1].write(response)))
            while missing > 0:
                missing -= len(await client.read())

        client = await a.open("b", "test", b"", tenant="fast")
        small_s = await transfer(servers[-1], client, MIB // 2, finish=False)
        large_s = await transfer(servers[-1], client, 20 * MIB)
        for writer in writers:
            writer.cancel()

    assert small_s < 0.5
    assert large_s < 2
