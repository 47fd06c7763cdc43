"""The real NATS adapter works over connections that lose, duplicate and delay messages."""

import asyncio
import contextlib
from random import Random

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from mcs.adapters.nats.event_log import JetStream
from mcs.errors import AppendRejected, LogError, LogLost, Unavailable
from mcs.ports import Stream
from mcs.testing.event_log import MemoryBroker
from mcs.testing.virtual_time import VirtualClock, run_virtually
from simulator.nats.server import MemoryNats

DEC = Stream.DECISIONS
RATES = st.sampled_from([0.0, 0.1, 0.4])
SUBJECTS = st.sampled_from(["", "mcs.dec.c1.*"])


class LossyNetwork:
    """A network that loses, duplicates and delays messages until `faulty` is cleared.

    Only messages to the client are duplicated, because a client never sends a message twice.
    """

    def __init__(self, seed, *, lost, duplicated, late):
        self.random = Random(seed)
        self.lost, self.duplicated, self.late = lost, duplicated, late
        self.faulty = True

    def __call__(self, subject):
        random = self.random
        if not self.faulty:
            return (0.0,)
        if random.random() < self.lost:
            return ()
        first = random.uniform(0, 2) if random.random() < self.late else 0.0
        if subject.startswith("_INBOX") and random.random() < self.duplicated:
            return (first, random.uniform(0, 2))
        return (first,)


class DelayedResponses:
    """A network that delays only the responses to requests."""

    late_s = 0.0

    def __call__(self, subject):
        return (self.late_s * (subject.count(".") == 3),)


class ServerFixture:
    """An in-memory NATS server with one client."""

    def __init__(self, **options):
        self.broker = MemoryBroker(VirtualClock())
        self.server = MemoryNats(self.broker)
        self.client = self.server.create_client(**options)

    @property
    def first(self):
        return self.broker.streams[DEC].first

    async def connect(self):
        connection = self.client.connect(request_timeout_s=2.0)
        await connection.connected.wait()
        return JetStream(connection)

    def store(self, count):
        for _ in range(count):
            number = self.broker.streams[DEC].last + 1
            self.broker.store([(f"mcs.dec.c{number % 3}.s", b"%d" % number)])


def limit_reader_window(patch, window):
    """Make readers buffer at most `window` messages, and pull one message at a time."""
    patch.setattr("mcs.adapters.nats.consumer.WINDOW", window)
    patch.setattr("mcs.adapters.nats.consumer._PULL", 1)


async def read_to(reader, last):
    received = []
    while not received or received[-1].sequence < last:
        received += await reader.next(limit=3)
    return received


async def read_until_lost(reader, received):
    with contextlib.suppress(LogLost):
        async with asyncio.timeout(60):
            while True:
                received += await reader.next(limit=1)


@given(seed=st.integers(0, 2**32), lost=RATES, duplicated=RATES, late=RATES)
@settings(max_examples=100)
def test_readers_get_every_message_once_in_order_over_a_lossy_connection(
    seed, lost, duplicated, late
):
    async def run():
        delays, random = (
            LossyNetwork(seed, lost=lost, duplicated=duplicated, late=late),
            Random(seed + 1),
        )
        fixture = ServerFixture(delays=delays)
        log = await fixture.connect()
        readers = [await log.read(DEC, subject=each) for each in ("", "mcs.dec.c1.*")]
        tasks = [asyncio.create_task(read_to(each, 100)) for each in readers]
        for _ in range(20):
            fixture.store(random.randint(1, 4))
            await asyncio.sleep(random.choice((0.0, 0.01, 1.0, 5.0)))
            match random.randrange(8):
                case 0:
                    fixture.client.cut()
                    await asyncio.sleep(random.uniform(0, 3))
                    fixture.client.mend()
                case 1:
                    fixture.server.jetstream.forget_consumers()
                case _:
                    pass
        delays.faulty = False
        fixture.store(100 - fixture.broker.streams[DEC].last)
        async with asyncio.timeout(60):
            whole, part = await asyncio.gather(*tasks)
        stored = fixture.broker.streams[DEC].messages
        assert whole == stored
        assert part == [each for each in stored if each.subject == "mcs.dec.c1.s"]
        await log.close()

    run_virtually(run())


@given(seed=st.integers(0, 2**32), lost=RATES, duplicated=RATES, late=RATES)
@settings(max_examples=100)
def test_over_a_lossy_connection_acknowledged_appends_are_stored_exactly_once(
    seed, lost, duplicated, late
):
    async def run():
        delays, random = (
            LossyNetwork(seed, lost=lost, duplicated=duplicated, late=late),
            Random(seed + 1),
        )
        fixture = ServerFixture(delays=delays)
        log = await fixture.connect()
        stream, acknowledged, not_stored = fixture.broker.streams[DEC], {}, []
        for number in range(20):
            texts = [b"%d-%d" % (number, part) for part in range(random.choice((1, 2, 5)))]
            expected = random.choice((None, stream.last, stream.last, stream.last - 1))
            try:
                last = await log.append([("mcs.dec.a.b", t) for t in texts], expected_last=expected)
            except (AppendRejected, Unavailable):
                not_stored += texts
            except LogError:
                # The outcome is unknown. The messages may be stored now, later or never.
                pass
            else:
                acknowledged |= {last - at: text for at, text in enumerate(reversed(texts))}
        await asyncio.sleep(10)
        received = {each.sequence: each.data for each in stream.messages}
        assert acknowledged.items() <= received.items()
        assert not set(not_stored) & set(received.values())
        assert len(received) == len(set(received.values())), "a message was stored twice"
        await log.close()

    run_virtually(run())


def test_a_broken_connection_loses_messages_in_transit():
    async def run():
        fixture = ServerFixture(delays=lambda _: (1.0,))
        log = await fixture.connect()
        appending = asyncio.create_task(log.append([("mcs.dec.a.b", b"x")]))
        await asyncio.sleep(0.5)
        fixture.client.cut()
        with pytest.raises(LogError, match="broke before the reply"):
            await appending
        fixture.client.mend()
        await asyncio.sleep(5)
        assert fixture.broker.streams[DEC].last == 0
        await log.close()

    run_virtually(run())


def test_a_paused_client_receives_nothing():
    async def run():
        wait_until_running = asyncio.Event()
        fixture = ServerFixture(wait_until_running=wait_until_running.wait)
        log = await fixture.connect()
        reader = await log.read(DEC)
        fixture.store(3)
        assert await reader.next(timeout_s=1.0) == []
        wait_until_running.set()
        assert len(await read_to(reader, 3)) == 3
        await log.close()

    run_virtually(run())


def test_inactive_consumer_is_deleted():
    async def run():
        fixture = ServerFixture()
        log = await fixture.connect()
        await log.read(DEC)
        await asyncio.sleep(30)
        assert len(fixture.server.jetstream.consumers) == 1
        fixture.client.cut()
        await asyncio.sleep(130)
        assert not fixture.server.jetstream.consumers
        await log.close()

    run_virtually(run())


def test_reconnected_reader_validates_the_stream_before_delivering_new_messages():
    """A reader that still has buffered messages pulls more while it reconnects."""

    async def run():
        fixture = ServerFixture(delays=lambda subject: (float("STREAM.INFO" in subject),))
        log = await fixture.connect()
        reader = await log.read(DEC)
        fixture.store(5)
        received = await reader.next(limit=1)
        fixture.client.cut()
        await asyncio.sleep(1)
        fixture.broker.rewrite_tail(DEC, 3, [("mcs.dec.a.b", b"another")] * 5)
        fixture.server.jetstream.forget_consumers()
        fixture.client.mend()
        await asyncio.sleep(0.5)
        await read_until_lost(reader, received)
        assert [each.data for each in received] == [b"1", b"2", b"3", b"4", b"5"]
        await log.close()

    run_virtually(run())


def test_disconnected_reader_delivers_no_messages_past_a_gap_left_by_trimming(
    monkeypatch,
):
    limit_reader_window(monkeypatch, 3)

    async def run():
        responses = DelayedResponses()
        fixture = ServerFixture(delays=responses)
        log = await fixture.connect()
        for number in range(1, 11):
            fixture.broker.store([("mcs.dec.c1.s", b"%d" % number)])
        reader = await log.read(DEC, subject="mcs.dec.c1.*")
        # Taking the whole window makes the next call check for trimmed messages again.
        received = await reader.next(limit=3)
        await asyncio.sleep(0.05)
        responses.late_s = 0.1
        reading = asyncio.create_task(reader.next(limit=1))
        await asyncio.sleep(0.05)
        # Trim right after the server has reported the first sequence of the stream.
        fixture.broker.trim(DEC, 8)
        received += await reading
        await asyncio.sleep(0.2)
        fixture.client.cut()
        received += await reader.next(limit=10, timeout_s=1.0)
        fixture.client.mend()
        await read_until_lost(reader, received)
        assert [each.sequence for each in received] == [1, 2, 3, 4, 5, 6]
        await log.close()

    run_virtually(run())


def test_reader_detects_trimming_even_if_a_new_message_arrives_during_the_gap_check(monkeypatch):
    limit_reader_window(monkeypatch, 4)

    async def run():
        responses = DelayedResponses()
        fixture = ServerFixture(delays=responses)
        log = await fixture.connect()
        reader = await log.read(DEC, subject="mcs.dec.c1.*")
        for number in range(1, 8):
            fixture.broker.store([("mcs.dec.c1.s", b"%d" % number)])
        await asyncio.sleep(0.1)
        responses.late_s = 0.1
        reading = asyncio.create_task(reader.next(limit=3))
        await asyncio.sleep(0.05)
        # Trim right after the server has reported the first sequence of the stream.
        fixture.broker.trim(DEC, 7)
        received = await reading
        reading = asyncio.create_task(reader.next())
        await asyncio.sleep(0.05)
        fixture.broker.store([("mcs.dec.c1.s", b"8")])
        with contextlib.suppress(LogLost):
            received += await reading
        await read_until_lost(reader, received)
        assert [each.data for each in received] == [b"1", b"2", b"3", b"4"]
        await log.close()

    run_virtually(run())


@given(seed=st.integers(0, 2**32), lost=RATES, duplicated=RATES, late=RATES, subject=SUBJECTS)
@settings(max_examples=200)
def test_reader_never_skips_messages_when_the_stream_is_trimmed(
    seed, lost, duplicated, late, subject
):
    async def run():
        delays, random = (
            LossyNetwork(seed, lost=lost, duplicated=duplicated, late=late),
            Random(seed + 1),
        )
        fixture, stored, received = ServerFixture(delays=delays), [], []
        log = await fixture.connect()
        reader = await log.read(DEC, subject=subject)

        async def read():
            while True:
                received.extend(await reader.next(limit=random.randint(1, 4)))
                await asyncio.sleep(random.choice((0.0, 0.0, 0.5, 3.0)))

        reading = asyncio.create_task(read())
        for _ in range(30):
            fixture.store(random.randint(1, 6))
            stored += fixture.broker.streams[DEC].messages[len(stored) - fixture.first + 1 :]
            await asyncio.sleep(random.choice((0.0, 0.01, 0.3, 2.0)))
            match random.randrange(8):
                case 0:
                    fixture.client.cut()
                    await asyncio.sleep(random.uniform(0, 3))
                    fixture.client.mend()
                case 1 | 2:
                    fixture.broker.trim(DEC, random.randint(fixture.first, len(stored) + 1))
                case _:
                    pass
        delays.faulty = False
        await asyncio.sleep(300)
        wanted = [each for each in stored if not subject or each.subject == "mcs.dec.c1.s"]
        assert received == wanted[: len(received)]
        assert len(received) == len(wanted) or isinstance(reading.exception(), LogLost)
        reading.cancel()
        await log.close()

    with pytest.MonkeyPatch.context() as patch:
        limit_reader_window(patch, 4)
        run_virtually(run())


@pytest.mark.parametrize("subject", ["", "mcs.dec.c1.*"])
def test_reader_replaces_a_consumer_that_stops_delivering(monkeypatch, subject):
    async def run():
        fixture = ServerFixture()
        log = await fixture.connect()
        reader = await log.read(DEC, subject=subject)
        fixture.store(3)
        received = await reader.next()
        # The consumers stop delivering messages, but they still send heartbeats.
        for consumer in fixture.server.jetstream.consumers.values():
            monkeypatch.setattr(consumer, "stored", lambda _: None)
        fixture.store(3)
        async with asyncio.timeout(60):
            while received[-1].sequence < 4:
                received += await reader.next()
        await log.close()

    run_virtually(run())
