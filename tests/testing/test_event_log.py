"""Tests of fault injection in the in-memory log."""

import asyncio

import pytest

from mcs.errors import AppendRejected, LogLost, Unavailable, Uncertain
from mcs.ports import Stream
from mcs.testing.event_log import AppendOutcome, MemoryBroker

OBS, DEC = Stream.OBSERVATIONS, Stream.DECISIONS
FRAME = [("mcs.dec.a.b", b"1")]


class HandClock:
    """A clock that the test advances."""

    def __init__(self):
        self.seconds = 1_000.5

    def now(self):
        return self.seconds

    def monotonic(self):
        return self.seconds

    async def sleep(self, seconds):
        self.seconds += seconds


@pytest.fixture
def clock():
    return HandClock()


@pytest.fixture
def broker(clock):
    return MemoryBroker(clock, identity="test")


async def test_message_timestamps_follow_the_clock_but_never_decrease(broker, clock):
    log = broker.connect()
    for seconds in (1_000.5, 2_000.25, 1_500.0):
        clock.seconds = seconds
        await log.append(FRAME)
    times = [(await log.get(DEC, n)).time_ns for n in (1, 2, 3)]
    assert times == [1_000_500_000_000, 2_000_250_000_000, 2_000_250_000_000]


async def test_stream_identities_are_deterministic(broker):
    assert (await broker.connect().info(OBS)).identity == "test-observations"


@pytest.mark.parametrize(
    ("fate", "error", "stored"),
    [
        (AppendOutcome.UNSENT, Unavailable, 0),
        (AppendOutcome.LOST, Uncertain, 0),
        (AppendOutcome.ANSWER_LOST, Uncertain, 1),
    ],
)
async def test_an_injected_fault_determines_an_appends_error_and_whether_it_is_stored(
    broker, fate, error, stored
):
    log = broker.connect()
    log.fate = lambda _: fate
    with pytest.raises(error):
        await log.append(FRAME, expected_last=0)
    assert broker.streams[DEC].last == stored
    log.fate = lambda _: AppendOutcome.DELIVERED
    if stored:
        with pytest.raises(AppendRejected):
            await log.append(FRAME, expected_last=0)
    else:
        assert await log.append(FRAME, expected_last=0) == 1


async def test_a_disconnect_during_an_append_reports_the_outcome_as_uncertain(broker):
    log = broker.connect()
    appending = asyncio.create_task(log.append(FRAME))
    await asyncio.sleep(0)
    log.cut()
    with pytest.raises(Uncertain):
        await appending
    with pytest.raises(Unavailable):
        await log.append(FRAME)
    with pytest.raises(Unavailable):
        await log.info(DEC)


async def test_a_reader_resumes_when_its_connection_is_restored(broker):
    log, other = broker.connect(), broker.connect()
    reader = await log.read(DEC)
    log.cut()
    await other.append(FRAME)
    assert await reader.next(timeout_s=0.01) == []
    log.mend()
    assert [m.sequence for m in await reader.next()] == [1]


async def test_a_disconnect_does_not_affect_other_connections(broker):
    log, other = broker.connect(), broker.connect()
    log.cut()
    assert await other.append(FRAME) == 1


async def test_a_reader_fails_only_if_the_log_lost_messages_that_the_reader_already_read(broker):
    log = broker.connect()
    behind = await log.read(DEC)
    first = await behind.next(timeout_s=0)
    assert first == []
    log.cut()
    for _ in range(3):
        await broker.connect().append(FRAME)
    log.mend()
    ahead = await log.read(DEC, after=3)
    log.cut()
    broker.lose_tail(DEC, 2)
    log.mend()
    with pytest.raises(LogLost):
        await ahead.next()
    fresh = await log.read(DEC, after=2)
    assert await fresh.next(timeout_s=0.01) == []


async def test_a_request_fails_if_the_responder_disconnects(broker):
    asker, answerer = broker.connect(), broker.connect()

    async def reply(_, data):
        answerer.cut()
        return data

    await answerer.answer("mcs.ctl.c1.>", reply)
    with pytest.raises(Unavailable):
        await asker.ask("mcs.ctl.c1.c2.x", timeout_s=0.01)
    with pytest.raises(Unavailable):
        await asker.ask("mcs.ctl.c1.c2.x", timeout_s=100)


async def test_the_in_memory_log_is_deterministic_with_concurrent_writers():
    async def play():
        broker = MemoryBroker(HandClock())
        logs = [broker.connect() for _ in range(3)]

        async def append(log, mark):
            for number in range(20):
                await log.append([("mcs.dec.a.b", b"%s%d" % (mark, number))])

        marks = [b"a", b"b", b"c"]
        await asyncio.gather(*map(append, logs, marks))
        return broker.streams[DEC].messages

    assert await play() == await play()
