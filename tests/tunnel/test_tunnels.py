"""Tests for opening connections, for their limits, and for replicas that stop."""

import asyncio
from collections import Counter

import pytest

from mcs.errors import NoAnswer, Refused, Unavailable
from mcs.runtime.counters import COUNTERS
from mcs.tunnel.limits import MIB, PEER_BURST_S, TunnelLimits
from mcs.tunnel.messages import MAX_REQUEST_BYTES
from mcs.tunnel.session import ABANDON_AFTER_S, IDLE_AFTER_S
from tests.tunnel.peers import Peers, accept_connections, read_all, transfer
from tools.polling import eventually

pytestmark = pytest.mark.virtual_time

ROUND_TRIP_S = 0.06


def delay_frames(peers):
    peers.broker.route = lambda *_: (ROUND_TRIP_S / 2,)


async def test_the_handler_gets_the_peer_and_its_request_and_can_refuse():
    async def refuse(cluster, request):
        raise Refused(f"{cluster} may not reach {request.decode()}")

    async with Peers() as peers:
        peers.start("b").add_handler("test", refuse)

        with pytest.raises(Refused, match=r"^a may not reach db$"):
            await peers.start("a").open("b", "test", b"db")


async def test_many_long_refusals_fit_into_nats_messages():
    reason = "x" * 1_100_000

    async def refuse(*_):
        raise Refused(reason)

    async with Peers() as peers:
        peers.start("b").add_handler("test", refuse)
        a = peers.start("a")
        await a.probe("b")

        attempts = [a.open("b", "test", b"") for _ in range(400)]
        errors = await asyncio.gather(*attempts, return_exceptions=True)

        assert {type(error) for error in errors} == {Refused}


async def test_a_failing_handler_reveals_only_the_type_of_its_error():
    async def fail(*_):
        raise KeyError("secret")

    async with Peers() as peers:
        peers.start("b").add_handler("test", fail)

        with pytest.raises(Refused, match=r"cannot handle the request: KeyError$"):
            await peers.start("a").open("b", "test", b"")


@pytest.mark.parametrize(
    ("topic", "size", "message"),
    [("other", 0, "does not offer this kind"), ("test", MAX_REQUEST_BYTES, "the limit is 65536")],
)
async def test_an_unknown_topic_and_an_oversized_request_are_refused(topic, size, message):
    async with Peers() as peers:
        accept_connections(peers.start("b"))

        with pytest.raises(Refused, match=message):
            await peers.start("a").open("b", topic, bytes(size))


async def test_opening_takes_one_round_trip():
    async with Peers() as peers:
        accept_connections(peers.start("b"))
        a = peers.start("a")
        await a.probe("b")
        delay_frames(peers)

        started_s = peers.clock.monotonic()
        await a.open("b", "test", b"")

        assert peers.clock.monotonic() - started_s == pytest.approx(ROUND_TRIP_S)


async def test_the_handler_is_cancelled_when_the_opener_gives_up():
    handlers = []

    async def hang(*_):
        handlers.append(asyncio.current_task())
        await asyncio.Event().wait()

    async with Peers() as peers:
        peers.start("b").add_handler("test", hang)
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(peers.start("a").open("b", "test", b""), 20)
        await asyncio.sleep(0.1)

        assert [handler.cancelled() for handler in handlers] == [True]


async def test_a_probe_fails_within_seconds_once_the_only_replica_is_dead():
    async with Peers() as peers:
        a, b = peers.start("a"), peers.start("b")
        await a.probe("b")
        await peers.kill(b)

        with pytest.raises(NoAnswer, match="cluster b does not respond"):
            await asyncio.wait_for(a.probe("b"), 8)


@pytest.mark.parametrize(("end", "within_s"), [("kill", 3.5), ("stop", 0.5)])
async def test_new_connections_go_to_another_replica(end, within_s):
    async with Peers() as peers:
        a, first = peers.start("a"), peers.start("b")
        accept_connections(first)
        old = await a.open("b", "test", b"")
        servers = accept_connections(peers.start("b"))

        await getattr(peers, end)(first)

        await asyncio.wait_for(a.open("b", "test", b""), within_s)
        assert len(servers) == 1
        with pytest.raises(Unavailable):
            await asyncio.wait_for(old.read(), ABANDON_AFTER_S + 2 if end == "kill" else 0.1)


async def test_a_draining_replica_finishes_its_connections_and_gets_no_new_ones():
    async with Peers() as peers:
        a, first = peers.start("a"), peers.start("b")
        old_servers = accept_connections(first)
        old = await a.open("b", "test", b"")
        new_servers = accept_connections(peers.start("b"))

        draining = asyncio.create_task(first.drain())
        await asyncio.sleep(0)
        await a.open("b", "test", b"")
        await asyncio.sleep(600)
        assert (len(old_servers), len(new_servers), draining.done()) == (1, 1, False)

        await transfer(old, old_servers[0], 10)
        await transfer(old_servers[0], old, 10)
        await asyncio.wait_for(draining, 2)


async def test_a_draining_replica_waits_for_data_that_was_lost_after_the_connection_ended():
    async with Peers() as peers:
        a, b = peers.start("a"), peers.start("b")
        servers = accept_connections(b)
        client = await a.open("b", "test", b"")
        await client.finish_writing()
        await read_all(servers[0])
        peers.buses[a].cut()
        await servers[0].write(b"last words")
        await servers[0].close()
        asyncio.get_running_loop().call_later(10, peers.buses[a].mend)

        await b.drain()
        await peers.stop(b)

        assert await read_all(client) == b"last words"


@pytest.mark.parametrize("side", [0, 1])
@pytest.mark.parametrize(("cut_s", "survives"), [(60, True), (70, False)])
async def test_a_connection_survives_a_cut_of_a_minute_and_is_reset_later(side, cut_s, survives):
    async with Peers() as peers:
        a, b = peers.start("a"), peers.start("b")
        servers = accept_connections(b)
        client = await a.open("b", "test", b"")
        bus = peers.buses[(a, b)[side]]
        bus.cut()
        asyncio.get_running_loop().call_later(cut_s, bus.mend)

        results = await asyncio.gather(
            transfer(client, servers[0], MIB),
            transfer(servers[0], client, MIB),
            return_exceptions=True,
        )

        assert [isinstance(each, Unavailable) for each in results] == [not survives] * 2


@pytest.mark.parametrize("peer_delay_s", [0, 5])
async def test_new_connections_wait_for_a_restart_of_nats(peer_delay_s):
    async with Peers() as peers:
        a, b = peers.start("a"), peers.start("b")
        accept_connections(b)
        for _ in range(2):
            await a.probe("b")
            for tunnels, outage_s in (a, 14), (b, 14 + peer_delay_s):
                peers.buses[tunnels].cut()
                asyncio.get_running_loop().call_later(outage_s, peers.buses[tunnels].mend)
            openings = []
            for _ in range(30):
                openings.append(asyncio.create_task(a.open("b", "test", b"")))
                await asyncio.sleep(1)

            assert all(each.is_established for each in await asyncio.gather(*openings))


async def test_new_connections_fail_within_seconds_during_a_long_outage_of_nats():
    async with Peers() as peers:
        a, _ = peers.start("a"), peers.start("b")
        await a.probe("b")
        peers.buses[a].cut()

        for limit_s in 26, 5, 5:
            with pytest.raises(NoAnswer):
                await asyncio.wait_for(a.probe("b"), limit_s)


async def test_an_idle_connection_stays_open_but_an_unused_session_falls_silent():
    frames = []
    async with Peers() as peers:
        servers = accept_connections(peers.start("b"))
        peers.start("b")
        client = await peers.start("a").open("b", "test", b"")
        await asyncio.sleep(2 * IDLE_AFTER_S)
        await transfer(client, servers[0], 10)
        await client.close()
        await servers[0].close()
        await asyncio.sleep(IDLE_AFTER_S + 5)

        peers.broker.route = lambda _, data: frames.append(data) or (0,)
        await asyncio.sleep(60)
        assert frames == []


@pytest.mark.parametrize("stalled", [0, 100])
async def test_stalled_readers_do_not_slow_down_a_transfer_at_60_ms(stalled):
    async with Peers() as peers, asyncio.TaskGroup() as tasks:
        delay_frames(peers)
        servers = accept_connections(peers.start("b"))
        a = peers.start("a")
        clients = [await a.open("b", "test", b"") for _ in range(1 + stalled)]
        writers = [tasks.create_task(each.write(bytes(MIB))) for each in servers[1:]]
        await asyncio.sleep(5)

        assert 96 / await transfer(servers[0], clients[0], 96 * MIB) > 50
        assert not any(writer.done() for writer in writers)
        for writer in writers:
            writer.cancel()


@pytest.mark.parametrize("buffered_kib", [200, 400])
@pytest.mark.parametrize("interval_s", [0, 0.5])
async def test_readers_that_only_fill_a_socket_buffer_leave_memory_for_a_transfer(
    buffered_kib, interval_s
):
    async def fill_socket_buffer(client):
        room = buffered_kib * 1024
        while room > 0:
            room -= len(await client.read())

    async with Peers() as peers:
        delay_frames(peers)
        servers = accept_connections(peers.start("b"))
        a, response, tasks = peers.start("a"), bytes(2 * MIB), []
        clients = [await a.open("b", "test", b"") for _ in range(301)]
        for client, server in zip(clients[1:], servers[1:], strict=True):
            tasks += map(asyncio.create_task, [server.write(response), fill_socket_buffer(client)])
            await asyncio.sleep(interval_s)
        await asyncio.sleep(10)

        mib_per_s = 96 / await transfer(servers[0], clients[0], 96 * MIB)
        for task in tasks:
            task.cancel()

    assert mib_per_s > 25


async def test_idle_connections_give_their_large_windows_back():
    async with Peers() as peers:
        delay_frames(peers)
        servers = accept_connections(peers.start("b"))
        a = peers.start("a", limits=TunnelLimits(buffer_bytes=2 * MIB))
        durations_s = []
        for number in range(5):
            client = await a.open("b", "test", b"")
            durations_s.append(await transfer(servers[number], client, 8 * MIB, finish=False))
            await asyncio.sleep(3)

        assert durations_s[-1] < 1.2 * durations_s[0]


@pytest.mark.parametrize("limited", ["a", "b"])
async def test_connections_are_limited_for_each_peer(limited):
    limits = {limited: {"limits": TunnelLimits(max_connections_by_cluster=(("a", 2), ("b", 2)))}}
    async with Peers() as peers:
        a, b, c = (peers.start(name, **limits.get(name, {})) for name in "abc")
        servers = accept_connections(b)
        clients = [await a.open("b", "test", b"") for _ in range(2)]

        with pytest.raises(Refused, match=f"cluster {limited} already has 2 .* --peer-connections"):
            await a.open("b", "test", b"")
        await a.probe("b")
        for _ in range(3):
            await c.open("b", "test", b"")
        clients[0].abort()
        with pytest.raises(Unavailable):
            await servers[0].read()
        await a.open("b", "test", b"")


@pytest.mark.parametrize("limited", ["a", "b"])
async def test_the_sender_and_the_receiver_each_limit_the_bandwidth(limited):
    limits = {limited: {"limits": TunnelLimits(bytes_per_second=MIB)}}
    async with Peers() as peers:
        a, b = (peers.start(name, **limits.get(name, {})) for name in "ab")
        servers = accept_connections(b)
        clients = [await a.open("b", "test", b"") for _ in range(2)]

        durations_s = await asyncio.gather(
            *(transfer(*ends, 5 * MIB) for ends in zip(clients, servers, strict=True))
        )

        assert max(durations_s) == pytest.approx(10 - PEER_BURST_S, abs=0.5)


async def test_a_closed_connection_is_reset_if_the_peer_never_takes_its_last_data():
    async with Peers() as peers:
        accept_connections(peers.start("b"))
        a = peers.start("a")
        client = await a.open("b", "test", b"")
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(client.write(bytes(MIB)), 5)
        await client.close()

        await asyncio.wait_for(a.drain(), 120)


async def test_a_reset_reaches_a_server_that_neither_reads_nor_writes():
    async with Peers() as peers:
        b = peers.start("b")
        accept_connections(b)
        client = await peers.start("a").open("b", "test", b"")
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(client.write(bytes(MIB)), 5)
        client.abort()

        await asyncio.wait_for(b.drain(), 5)


async def test_stopping_does_not_wait_for_a_server_that_does_not_read():
    async with Peers() as peers:
        b = peers.start("b")
        accept_connections(b)
        client = await peers.start("a").open("b", "test", b"")
        await client.write(bytes(100_000))
        await client.close()
        await asyncio.sleep(1)

        await asyncio.wait_for(peers.stop(b), 0.5)


async def test_a_process_that_starts_without_nats_serves_once_nats_is_back():
    async with Peers() as peers:
        b = peers.start("b")
        peers.buses[b].cut()
        await asyncio.sleep(30)
        peers.buses[b].mend()

        await peers.start("a").probe("b")


async def test_bytes_connections_resets_and_refusals_are_counted_by_peer():
    before = Counter(COUNTERS)

    def count(name):
        return COUNTERS[f"tunnel_{name}", "a"] - before[f"tunnel_{name}", "a"]

    async with Peers() as peers:
        servers = accept_connections(peers.start("b"))
        a = peers.start("a")
        client = await a.open("b", "test", b"")
        await a.probe("b")
        await transfer(client, servers[0], 1000)
        await transfer(servers[0], client, 50, finish=False)
        with pytest.raises(Refused):
            await a.open("b", "other", b"")
        assert [*map(count, ("received_bytes", "sent_bytes", "connections"))] == [1000, 50, 1]

        client.abort()

        await eventually(lambda: count("connections") == 0, timeout_s=5)
        assert (count("resets"), count("refusals")) == (1, 1)
