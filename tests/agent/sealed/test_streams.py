"""Tests that streams between agents are complete and ordered, and close on both sides."""

import asyncio
import itertools

import msgspec
import pytest

from mcs.adapters.nats.event_log import connect
from mcs.adapters.nats.streams import create_or_validate_streams
from mcs.adapters.process.clock import SystemClock
from mcs.adapters.process.sealing import HpkeEncryption
from mcs.agent.sealed import streams as sealed_streams
from mcs.agent.sealed.streams import ABANDON_AFTER_S, IDLE_S, MAX_STREAMS, PART_BYTES, SealedStreams
from mcs.errors import NoAnswer, Refused, Unavailable
from mcs.events import codec, subjects
from mcs.events.frames import ObservationFrame
from mcs.events.observations import ClusterJoined
from mcs.testing.event_log import MemoryBroker
from mcs.testing.virtual_time import VirtualClock
from tests.agent.sealed.pipe import Pipe
from tests.scheduler.terms import Agents
from tools.polling import eventually
from tools.servers.nats import NatsServer


class Network:
    """An unreliable network for the requests of c1.

    `silent` drops requests, `deaf` drops responses, and `twice` duplicates requests.
    """

    def __init__(self, connection):
        self.connection = connection
        self.answer = connection.answer
        self.silent = self.deaf = self.twice = False

    async def ask(self, subject, data=b"", *, timeout_s=2.0):
        try:
            async with asyncio.timeout(timeout_s):
                if not self.silent:
                    for _ in range(1 + self.twice):
                        answer = await self.connection.ask(subject, data, timeout_s=timeout_s)
                    if not self.deaf:
                        return answer
                return await asyncio.get_running_loop().create_future()
        except TimeoutError:
            raise Unavailable("no reply") from None


class Pair:
    """A client cluster c1, and a server cluster c2 that serves `pipe`."""

    def __init__(self, *parts, **options):
        self.pipe = Pipe(*parts, **options)
        self.questions = []
        self.broker = MemoryBroker(VirtualClock())
        self.network = None
        agents = Agents(self.broker)
        self.streams = {}
        for name in ("c1", "c2"):
            sealing = HpkeEncryption()
            joined = ClusterJoined(id=name, uid=name, key=sealing.renew(), roles=("source",))
            agents.observe(name, "cluster", joined, epoch=0, number=0)
            connection = self.broker.connect()
            ids = iter(f"{name}-{number}" for number in range(1000))
            self.network = Network(connection) if name == "c1" else self.network
            self.streams[name] = SealedStreams(
                name,
                log=connection,
                requests=self.network if name == "c1" else connection,
                sealing=sealing,
                clock=VirtualClock(),
                draw_id=lambda ids=ids: next(ids),
            )

    async def answer(self, asker, question):
        self.questions.append((asker, question))
        return self.pipe

    async def __aenter__(self):
        self.serving = asyncio.create_task(self.streams["c2"].serve(self.answer))
        await asyncio.sleep(1)
        return self

    async def __aexit__(self, *_):
        self.serving.cancel()
        await asyncio.gather(self.serving, return_exceptions=True)

    async def open(self):
        return await self.streams["c1"].open("c2", b"question")


async def whole(stream):
    found = b""
    while data := await stream.read():
        found += data
    return found


async def test_a_long_byte_stream_arrives_complete_and_in_order():
    parts = [bytes([number]) * 1000 for number in range(200)]
    async with Pair(*parts, b"") as pair:
        stream = await pair.open()

        assert (stream.response.status, pair.questions) == (200, [("c1", b"question")])
        assert await whole(stream) == b"".join(parts)
        await stream.close()
        await asyncio.sleep(1)
        assert pair.pipe.closed


async def test_a_byte_stream_survives_hours_of_inactivity():
    async with Pair(upgraded=True) as pair:
        stream = await pair.open()
        reading = asyncio.create_task(stream.read())
        await asyncio.sleep(4 * 3600)
        await stream.write(b"typed")

        assert await reading == b"typed"


async def test_a_byte_stream_survives_inactivity_after_a_burst_of_output():
    async with Pair(*[b"line"] * 20, upgraded=True) as pair:
        stream = await pair.open()
        for _ in range(20):
            await stream.read()
        reading = asyncio.create_task(stream.read())
        await asyncio.sleep(3600)
        await stream.write(b"typed")

        assert await reading == b"typed"


@pytest.mark.parametrize("silence_s", [2, 5, 20, 45])
@pytest.mark.parametrize("lost", ["silent", "deaf"])
async def test_a_byte_stream_survives_a_network_partition(silence_s, lost):
    async with Pair(upgraded=True) as pair:
        stream = await pair.open()
        reading = asyncio.create_task(whole(stream))
        expected = b""
        for number in range(100):
            setattr(pair.network, lost, 20 <= number < 20 + silence_s)
            expected += bytes([number])
            pair.pipe.queue.put_nowait(bytes([number]))
            await asyncio.sleep(1)
        pair.pipe.queue.put_nowait(b"")

        assert await reading == expected


@pytest.mark.parametrize("lost", ["silent", "deaf"])
async def test_data_written_during_a_network_partition_arrives_exactly_once(lost):
    async with Pair(upgraded=True) as pair:
        stream = await pair.open()
        setattr(pair.network, lost, True)
        writing = asyncio.create_task(stream.write(b"rm x"))
        await asyncio.sleep(20)
        setattr(pair.network, lost, False)
        await writing
        await stream.write(b"; ls")
        await asyncio.sleep(1)

        assert await stream.read() + await stream.read() == b"rm x; ls"


async def test_duplicate_byte_stream_requests_are_executed_only_once():
    parts = [bytes([number]) * 1000 for number in range(200)]
    async with Pair(*parts, b"") as pair:
        stream = await pair.open()
        pair.network.twice = True

        assert await whole(stream) == b"".join(parts)


async def test_a_byte_stream_fails_with_an_error_if_a_network_partition_is_permanent():
    async with Pair(b"half of it", upgraded=True) as pair:
        stream = await pair.open()
        assert await stream.read() == b"half of it"
        pair.network.silent = True

        with pytest.raises(NoAnswer, match="cluster c2 does not respond"):
            await stream.read()


async def test_an_unresponsive_cluster_is_reported_within_five_seconds():
    async with Pair(b"never sent") as pair:
        pair.network.silent = True

        with pytest.raises(NoAnswer, match="cluster c2 does not respond"):
            await asyncio.wait_for(pair.open(), 5)


async def test_byte_stream_requests_to_an_agent_of_an_older_mcs_version_are_not_retried(
    monkeypatch,
):
    """An older agent responds to a retry with the next part, so one part would be lost."""
    monkeypatch.setattr(sealed_streams, "_Opened", lambda _: msgspec.Raw(b""))
    async with Pair(b"one", b"two", upgraded=True) as pair:
        stream = await pair.open()
        pair.network.deaf = True

        with pytest.raises(NoAnswer):
            await stream.read()


async def test_cancelling_a_read_from_a_byte_stream_loses_no_data():
    async with Pair(upgraded=True) as pair:
        stream = await pair.open()
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(stream.read(), IDLE_S / 2)
        await stream.write(b"late")

        assert await stream.read() == b"late"


async def test_the_server_closes_a_byte_stream_when_the_client_stops_sending_requests():
    async with Pair(b"more") as pair:
        await pair.open()
        await asyncio.sleep(2 * ABANDON_AFTER_S)

        assert pair.pipe.closed


async def test_closing_a_byte_stream_also_closes_it_in_the_other_agent():
    async with Pair(b"more") as pair:
        stream = await pair.open()
        await stream.close()
        await asyncio.sleep(1)

        assert pair.pipe.closed


async def test_a_byte_stream_can_be_opened_while_the_serving_agent_restarts():
    pair = Pair(b"late", b"")
    opening = asyncio.create_task(pair.open())
    await asyncio.sleep(3)
    async with pair:
        assert await whole(await opening) == b"late"


async def test_opening_a_stream_to_a_stopped_agent_fails_within_seconds():
    async with asyncio.timeout(5):
        with pytest.raises(NoAnswer, match=r"c2 does not respond: .* no responders"):
            await Pair().open()


async def test_reads_from_a_byte_stream_fail_after_the_serving_agent_has_stopped():
    async with Pair(upgraded=True) as pair:
        stream = await pair.open()
        pair.serving.cancel()
        await asyncio.sleep(1)

        with pytest.raises(NoAnswer, match="cluster c2 does not respond"):
            await stream.read()


async def test_pending_byte_stream_reads_fail_immediately_when_the_serving_agent_stops():
    async with Pair(upgraded=True) as pair:
        stream = await pair.open()
        reading = asyncio.create_task(stream.read())
        await asyncio.sleep(1)
        pair.serving.cancel()

        with pytest.raises(NoAnswer, match="the request failed"):
            await asyncio.wait_for(reading, 1)


async def test_the_number_of_byte_streams_per_cluster_is_limited():
    async with Pair(upgraded=True) as pair:
        for _ in range(MAX_STREAMS):
            await pair.open()

        with pytest.raises(Refused, match=f"c2, .* already serves {MAX_STREAMS} logs and other"):
            await pair.open()


class Gigabyte(Pipe):
    """A log of a thousand million bytes."""

    left = 1_000_000_000

    async def read(self):
        size = min(self.left, PART_BYTES)
        self.left -= size
        return bytes(size)


@pytest.mark.live
async def test_a_gigabyte_of_pod_logs_delays_no_heartbeat(tmp_path):
    """Streams use a separate NATS connection, so appends do not queue behind them."""
    async with NatsServer(tmp_path) as server:
        log = await connect(server.url, name="heartbeats")
        await create_or_validate_streams(log)
        streams, connections = {}, [log]
        for name in ("c1", "c2"):
            sealing, own = HpkeEncryption(), await connect(server.url, name=f"{name} streams")
            connections.append(own)
            joined = ClusterJoined(id=name, uid=name, key=sealing.renew(), roles=("source",))
            frame = ObservationFrame(cluster=name, channel="cluster", events=(joined,))
            await log.append([(subjects.observation(name, "cluster"), codec.encode(frame))])
            ids = map(f"{name}-{{}}".format, itertools.count())
            streams[name] = SealedStreams(
                name,
                log=log,
                requests=own,
                sealing=sealing,
                clock=SystemClock(),
                draw_id=ids.__next__,
            )

        async def answer(_asker, _question):
            return Gigabyte()

        serving = asyncio.create_task(streams["c2"].serve(answer))
        await asyncio.sleep(1)
        stream, size, passed = await streams["c1"].open("c2", b""), 0, []

        async def read_all():
            nonlocal size
            while data := await stream.read():
                size += len(data)

        reading = asyncio.create_task(read_all())

        async def send_heartbeat():
            before = size
            await log.append([("mcs.obs.c1.cluster", b"{}")])
            passed.append(size - before)
            return reading.done()

        await eventually(send_heartbeat, interval_s=0.05, timeout_s=600)
        serving.cancel()
        for connection in connections:
            await connection.close()

    await reading
    assert size == 1_000_000_000
    assert len(passed) > 10
    assert max(passed) < size / 4, "a heartbeat waited behind a large part of the stream"
