"""New connections survive a node drain that restarts NATS and a relay at the same time."""

import asyncio

import pytest

from tests.tunnel.peers import Peers, accept_connections, restart_nats

pytestmark = pytest.mark.virtual_time

TENANT = "namespace ml"


async def test_a_replica_without_a_session_also_waits_for_nats():
    async with Peers() as peers:
        a = peers.start("a")
        accept_connections(peers.start("b"))
        await asyncio.sleep(1)
        restart_nats(peers)

        assert (await a.open("b", "test", b"", tenant=TENANT)).is_established


async def test_a_connection_that_has_waited_for_nats_can_still_change_to_another_replica():
    async with Peers() as peers:
        a, old = peers.start("a"), peers.start("b")
        await a.probe("b")
        new = peers.start("b")
        servers = accept_connections(new)
        await asyncio.sleep(1)
        await old.drain()
        restart_nats(peers, outage_s=14)
        # The draining replica is the first to reconnect.
        asyncio.get_running_loop().call_later(13, peers.buses[old].mend)
        asyncio.get_running_loop().call_later(11, peers.buses[a].mend)
        await asyncio.sleep(4)

        await a.open("b", "test", b"", tenant=TENANT)

        assert len(servers) == 1


async def test_a_draining_replica_stays_for_the_connections_that_wait_for_nats():
    async with Peers() as peers:
        a = peers.start("a")
        servers = accept_connections(peers.start("b"))
        await a.probe("b")
        await asyncio.sleep(2)
        restart_nats(peers)
        await asyncio.sleep(4)
        opening = asyncio.create_task(a.open("b", "test", b"", tenant=TENANT))
        draining = asyncio.create_task(a.drain())

        connection = await opening

        assert not draining.done()
        await connection.close()
        await servers[0].close()
        await asyncio.wait_for(draining, 5)
