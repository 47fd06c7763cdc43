"""Tests for HTTP exchanges between agents, including agents that have no tunnel."""

import asyncio
import contextlib
import itertools

import pytest

from mcs.adapters.process.sealing import HpkeEncryption
from mcs.agent.peers.pod_streams import TextResponse
from mcs.agent.sealed import exchanges
from mcs.agent.sealed.exchanges import AgentExchanges
from mcs.agent.sealed.streams import MAX_STREAMS, SealedStreams
from mcs.errors import NoAnswer, Refused, Unavailable
from mcs.events import codec, subjects
from mcs.events.frames import ObservationFrame
from mcs.events.observations import ClusterJoined
from mcs.runtime.counters import COUNTERS
from mcs.testing.event_log import MemoryBroker
from mcs.testing.virtual_time import VirtualClock
from tests.agent.sealed.pipe import Pipe
from tests.attacks.federation import CLUSTERS, running_server
from tests.tunnel.peers import read_all
from tools.polling import eventually

VERSIONS = {"new to new": (False, False), "new to old": (False, True), "old to new": (True, False)}
SOURCE, TARGET = CLUSTERS[0].name, CLUSTERS[1].name


class Agents(contextlib.AsyncExitStack):
    """Agents whose handlers respond with `upstream`, and record their requests."""

    def __init__(self, upstream=None):
        super().__init__()
        self.upstream = upstream or Pipe(upgraded=True)
        self.requests = []
        self.broker = MemoryBroker(VirtualClock())
        self.buses = {}
        self._ids = map(str, itertools.count())

    async def start(self, name, *, is_old=False, joins=True, serves=True, bus=None):
        bus = self.buses[name] = bus or self.broker.connect()
        sealing = HpkeEncryption()
        joined = ClusterJoined(id=next(self._ids), uid=name, key=sealing.renew())
        if joins:
            frame = ObservationFrame(cluster=name, channel="cluster", events=(joined,))
            await bus.append([(subjects.observation(name, "cluster"), codec.encode(frame))])
        shared = {"sealing": sealing, "clock": VirtualClock(), "draw_id": self._ids.__next__}
        if is_old:
            agent = SealedStreams(name, log=bus, requests=bus, **shared)
        else:
            agent = AgentExchanges(name, log=bus, bus=bus, **shared)
            self.spawn(agent.run())
        if serves:
            self.spawn(agent.serve(self.handle))
        await asyncio.sleep(0.2)
        return agent

    def spawn(self, work):
        task = asyncio.create_task(work)
        self.push_async_callback(asyncio.wait, {task})
        self.callback(task.cancel)

    async def handle(self, cluster, payload):
        self.requests.append((cluster, payload))
        return self.upstream


async def check_exchange(agents, source, *, uses_tunnel):
    before = COUNTERS["tunnel_sent_bytes", TARGET]
    exchange = await source.open(TARGET, b"request")
    await exchange.write(b"typed")

    assert exchange.response == agents.upstream.response
    assert await exchange.read() == b"typed"
    assert agents.requests == [(SOURCE, b"request")]
    assert (COUNTERS["tunnel_sent_bytes", TARGET] > before) == uses_tunnel
    await exchange.close()
    await eventually(lambda: agents.upstream.closed, timeout_s=10)


@pytest.mark.parametrize("versions", VERSIONS.values(), ids=VERSIONS)
async def test_agents_use_the_tunnel_unless_one_of_them_is_old(versions):
    async with Agents() as agents:
        source = await agents.start(SOURCE, is_old=versions[0])
        await agents.start(TARGET, is_old=versions[1])

        await check_exchange(agents, source, uses_tunnel=not any(versions))


@pytest.mark.live
@pytest.mark.parametrize("versions", VERSIONS.values(), ids=VERSIONS)
async def test_old_agents_are_recognized_through_the_real_nats_accounts(tmp_path, versions):
    async with running_server(tmp_path) as nats, Agents() as agents:
        source, _ = [
            await agents.start(member.name, is_old=is_old, bus=await nats.connect(member))
            for member, is_old in zip(CLUSTERS, versions, strict=False)
        ]

        await check_exchange(agents, source, uses_tunnel=not any(versions))


async def test_a_log_that_breaks_off_ends_with_an_error():
    class Broken(Pipe):
        async def read(self):
            if self.queue.empty():
                raise Unavailable("the API server has stopped")
            return await super().read()

    async with Agents(Broken(b"half of it")) as agents:
        await agents.start(TARGET)
        exchange = await (await agents.start(SOURCE)).open(TARGET, b"")

        assert await exchange.read() == b"half of it"
        with pytest.raises(Unavailable, match=f"reset in cluster {TARGET}"):
            await exchange.read()


async def test_the_output_of_a_command_is_complete_although_it_has_stopped_reading_its_input():
    class Exited(Pipe):
        async def write(self, data):
            raise Unavailable("broken pipe")

    async with Agents(Exited(*[bytes(100_000)] * 10, b"", upgraded=True)) as agents:
        await agents.start(TARGET)
        exchange = await (await agents.start(SOURCE)).open(TARGET, b"")
        await exchange.write(b"input")
        await asyncio.sleep(30)

        assert len(await read_all(exchange)) == 1_000_000


@pytest.mark.parametrize("impostor", [SOURCE, TARGET])
async def test_a_process_without_the_key_of_the_join_event_gets_no_exchange(impostor):
    async with Agents() as agents:
        started = {name: await agents.start(name) for name in (SOURCE, TARGET)}
        agents.buses[impostor].cut()
        started[impostor] = await agents.start(impostor, joins=False)

        with pytest.raises(NoAnswer):
            await started[SOURCE].open(TARGET, b"")
        assert agents.requests == []


@pytest.mark.parametrize("replaced", [SOURCE, TARGET])
async def test_an_exchange_ends_within_seconds_when_another_agent_joins(replaced):
    async with Agents() as agents:
        await agents.start(TARGET)
        exchange = await (await agents.start(SOURCE)).open(TARGET, b"")
        await agents.start(replaced)

        with pytest.raises(Unavailable):
            await asyncio.wait_for(exchange.read(), 5)
        await eventually(lambda: agents.upstream.closed, timeout_s=5)


async def test_a_command_is_not_repeated_if_its_response_is_lost():
    async with Agents() as agents:
        await agents.start(TARGET)
        source = await agents.start(SOURCE)
        agents.broker.route = lambda subject, _: () if f".{SOURCE}.{TARGET}." in subject else (0,)

        with pytest.raises(NoAnswer, match=f"cluster {TARGET} does not respond"):
            await asyncio.wait_for(source.open(TARGET, b"rm"), 5)
        assert len(agents.requests) == 1


async def test_a_stopped_agent_is_reported_within_five_seconds():
    async with Agents() as agents:
        await agents.start(TARGET)
        agents.buses[TARGET].cut()

        with pytest.raises(NoAnswer):
            await asyncio.wait_for((await agents.start(SOURCE)).open(TARGET, b""), 5)


async def test_an_exchange_waits_for_an_agent_that_has_just_become_the_leader():
    async with Agents(TextResponse(200, "late")) as agents:
        target = await agents.start(TARGET, serves=False)
        opening = asyncio.create_task((await agents.start(SOURCE)).open(TARGET, b""))
        await asyncio.sleep(3)
        agents.spawn(target.serve(agents.handle))

        assert await read_all(await opening) == b"late"


async def test_an_exchange_with_the_own_cluster_needs_no_nats():
    async with Agents() as agents:
        agent = await agents.start(SOURCE)
        agents.buses[SOURCE].cut()

        assert await agent.open(SOURCE, b"") is agents.upstream


async def test_the_number_of_exchanges_with_one_cluster_is_limited():
    async with Agents() as agents:
        await agents.start(TARGET)
        source = await agents.start(SOURCE)
        for _ in range(MAX_STREAMS):
            await source.open(TARGET, b"")

        with pytest.raises(Refused, match=f"already has {MAX_STREAMS} connections"):
            await source.open(TARGET, b"")


@pytest.mark.parametrize("head", [b"\xff\xff\xff\xff", b"\0\0\0\1\xc1", b"\0\0\0\x09short"])
async def test_invalid_http_headers_from_a_target_are_an_error(monkeypatch, head):
    parts = [b"", head]

    async def read(_):
        return parts.pop()

    monkeypatch.setattr(exchanges._ServedExchange, "read", read)
    async with Agents() as agents:
        await agents.start(TARGET)

        with pytest.raises(NoAnswer, match="sent no valid response"):
            await (await agents.start(SOURCE)).open(TARGET, b"")
