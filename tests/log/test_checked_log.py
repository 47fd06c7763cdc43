"""Tests of loss detection, using the in-memory log."""

import asyncio

import pytest
from msgspec import structs

from mcs.errors import LogLost, Unavailable
from mcs.events import codec
from mcs.events.decisions import SchedulerHeartbeat
from mcs.events.event import LogPosition
from mcs.events.frames import digest
from mcs.log.checked_log import RECHECK_DELAY_S, IntegrityCheckedLog, StreamFingerprint
from mcs.ports import Stream
from tests.support.clocks import HandClock, turns
from tests.support.members import Log


class Bench(Log):
    def __init__(self):
        super().__init__()
        self.hand = HandClock()
        self.connection = self.broker.connect()
        self.logs = IntegrityCheckedLog(self.connection, self.hand, reset="delete the Lease")

    async def check(self):
        """Run a check, and advance the clock far enough for the recheck after a loss."""
        checking = asyncio.create_task(self.logs.check_integrity())
        await self.hand.advance(RECHECK_DELAY_S)
        await checking

    async def read(self, stream):
        """Read a stream to its end."""
        reader = await self.logs.read(stream)
        found = await reader.next()
        await reader.close()
        return found[-1]


async def test_the_first_check_records_the_identity_and_end_of_each_stream():
    bench = Bench()
    bench.decide(SchedulerHeartbeat())
    await bench.logs.check_integrity()

    (stored,) = bench.broker.streams[Stream.DECISIONS].messages
    assert bench.logs.known == {
        Stream.OBSERVATIONS: StreamFingerprint("memory-observations"),
        Stream.DECISIONS: StreamFingerprint(
            "memory-decisions",
            1,
            digest(stored.subject, stored.data),
            stored.time_ns,
            stored.subject,
        ),
    }


async def test_a_log_that_grew_since_the_last_check_is_accepted():
    bench = Bench()
    for _ in range(2):
        bench.decide(SchedulerHeartbeat())
        await bench.logs.check_integrity()

    assert bench.logs.known[Stream.DECISIONS].position == 2


@pytest.mark.parametrize("stream", list(Stream))
async def test_a_replaced_stream_is_rejected_with_advice_for_the_operator(stream):
    bench = Bench()
    await bench.logs.check_integrity()
    bench.broker.replace(stream, "another")

    with pytest.raises(LogLost, match=r"replaced by a different stream.*delete the Lease"):
        await bench.check()
    with pytest.raises(LogLost, match="replaced by a different stream"):
        await bench.logs.info(stream)


async def test_a_log_that_shrank_since_the_last_check_is_rejected():
    bench = Bench()
    for _ in range(3):
        bench.decide(SchedulerHeartbeat())
    await bench.logs.check_integrity()
    bench.broker.lose_tail(Stream.DECISIONS, 2)

    with pytest.raises(LogLost, match="ends at message 2, but message 3 was seen earlier"):
        await bench.check()


async def test_a_log_whose_newest_messages_were_replaced_by_other_messages_is_rejected():
    bench = Bench()
    for _ in range(3):
        bench.decide(SchedulerHeartbeat())
    await bench.logs.check_integrity()
    bench.broker.rewrite_tail(Stream.DECISIONS, 1, [("mcs.dec._._", b"other")] * 5)

    with pytest.raises(LogLost, match="DECISIONS 3 differs from the message that"):
        await bench.check()


async def test_the_log_check_detects_the_loss_of_a_message_that_was_read_after_the_last_check():
    bench = Bench()
    await bench.logs.check_integrity()
    for _ in range(3):
        bench.decide(SchedulerHeartbeat())
    await bench.read(Stream.DECISIONS)
    await bench.logs.get(Stream.DECISIONS, 1)
    bench.broker.rewrite_tail(Stream.DECISIONS, 1, [("mcs.dec._._", b"other")] * 5)

    with pytest.raises(LogLost, match="DECISIONS 3 differs from the message that"):
        await bench.check()


async def test_the_log_check_detects_lost_messages_even_after_a_newer_message_was_read():
    """The log loses its end while the agent is idle, and the next message arrives."""
    bench = Bench()
    for _ in range(3):
        bench.decide(SchedulerHeartbeat())
    await bench.logs.check_integrity()
    bench.broker.rewrite_tail(Stream.DECISIONS, 2, [("mcs.dec._._", b"other")] * 2)
    await bench.hand.advance(1)
    bench.decide(SchedulerHeartbeat())
    assert (await bench.read(Stream.DECISIONS)).sequence == 5

    with pytest.raises(LogLost, match="DECISIONS 3 differs from the message that"):
        await bench.check()


async def test_messages_read_during_a_check_are_not_reported_as_lost():
    bench = Bench()
    bench.decide(SchedulerHeartbeat())
    await bench.logs.check_integrity()
    gate, comparing = asyncio.Event(), bench.connection.get

    async def slowly(stream, sequence, subject=""):
        found = await comparing(stream, sequence, subject)
        await gate.wait()
        return found

    bench.connection.get = slowly
    checking = asyncio.create_task(bench.logs.check_integrity())
    await turns()
    bench.decide(SchedulerHeartbeat())
    last = await bench.read(Stream.DECISIONS)
    gate.set()

    await checking
    assert bench.logs.known[Stream.DECISIONS].position == last.sequence == 2


async def test_messages_read_at_intervals_during_a_check_are_not_reported_as_lost():
    bench = Bench()
    bench.decide(SchedulerHeartbeat())
    await bench.logs.check_integrity()
    info = bench.connection.info

    async def grow(stream):
        found = await info(stream)
        for _ in range(2):
            await bench.hand.advance(1)
            bench.decide(SchedulerHeartbeat())
            await bench.read(Stream.DECISIONS)
        return found

    bench.connection.info = grow
    # A suspected loss would block here, because its recheck waits for the manual clock.
    await asyncio.wait_for(bench.logs.check_integrity(), 5)


async def test_the_log_check_detects_a_message_replaced_by_a_copy_with_another_timestamp():
    """All ticks have equal bytes, but decisions depend on their times."""
    bench = Bench()
    await bench.logs.check_integrity()
    tick = ("mcs.obs._clock", b"tick")
    bench.broker.store([tick])
    await bench.read(Stream.OBSERVATIONS)
    await asyncio.sleep(1)
    bench.broker.rewrite_tail(Stream.OBSERVATIONS, 0, [tick])

    with pytest.raises(LogLost, match="OBSERVATIONS 1 differs from the message that"):
        await bench.check()


async def test_trimmed_messages_are_not_reported_as_lost():
    bench = Bench()
    for _ in range(3):
        bench.decide(SchedulerHeartbeat())
    await bench.logs.check_integrity()
    bench.decide(SchedulerHeartbeat())
    bench.broker.trim(Stream.DECISIONS, 4)

    await bench.logs.check_integrity()


async def test_a_log_with_missing_messages_is_rejected():
    bench = Bench()
    for _ in range(3):
        bench.decide(SchedulerHeartbeat())
    await bench.logs.check_integrity()
    bench.broker.damage(Stream.DECISIONS, 2)

    with pytest.raises(LogLost, match="1 of these messages are missing"):
        await bench.check()


async def test_a_log_is_rejected_if_a_decision_is_based_on_an_observation_that_is_missing():
    bench = Bench()
    bench.decide(SchedulerHeartbeat())
    (stored,) = bench.broker.streams[Stream.DECISIONS].messages
    frame, _ = codec.decode_decision(stored.subject, stored.data)
    last = LogPosition(sequence=1, digest=digest(stored.subject, stored.data))
    later = structs.replace(frame, based_on=7, previous_on_subject=last)
    bench.broker.store([(stored.subject, codec.encode(later))])

    with pytest.raises(
        LogLost, match="OBSERVATIONS ends at message 0, but decision 2 was based on observation 7"
    ):
        await bench.check()


async def test_periodic_checks_survive_an_outage_and_detect_a_loss():
    bench = Bench()
    bench.decide(SchedulerHeartbeat())
    await bench.logs.check_integrity()
    watching = asyncio.create_task(bench.logs.check_integrity_periodically(5))
    bench.connection.cut()
    await bench.hand.advance(11)
    assert not watching.done()

    bench.connection.mend()
    bench.broker.lose_tail(Stream.DECISIONS, 0)
    await bench.hand.advance(5 + RECHECK_DELAY_S)
    with pytest.raises(LogLost):
        await watching


async def test_appended_messages_are_recorded_for_later_checks():
    bench = Bench()
    sequence = await bench.logs.append([("mcs.obs.c1.cluster", b"one")])

    known = bench.logs.known[Stream.OBSERVATIONS]
    assert known.position == sequence
    assert known.digest == digest("mcs.obs.c1.cluster", b"one")


@pytest.mark.parametrize("stream", list(Stream))
async def test_appending_fails_if_the_log_has_lost_messages_that_were_seen_earlier(stream):
    """An operator may restore the log from a backup, which would lack the new message."""
    bench = Bench()
    for _ in range(3):
        bench.decide(SchedulerHeartbeat())
        await bench.logs.append([("mcs.obs.c1.cluster", b"before")])
    await bench.logs.check_integrity()
    bench.connection.cut()
    bench.broker.lose_tail(stream, 2)
    bench.connection.mend()
    known = dict(bench.logs.known)

    appending = asyncio.create_task(bench.logs.append([("mcs.obs.c1.cluster", b"after")]))
    await bench.hand.advance(RECHECK_DELAY_S)
    with pytest.raises(LogLost, match=f"{stream} ends at message 2"):
        await appending
    assert b"after" not in [m.data for m in bench.broker.streams[Stream.OBSERVATIONS].messages]
    assert bench.logs.known == known


async def test_an_append_fails_while_the_log_cannot_be_checked():
    bench = Bench()
    await bench.logs.check_integrity()
    bench.connection.cut()

    with pytest.raises(Unavailable):
        await bench.logs.append([("mcs.obs.c1.cluster", b"one")])


class FlakyConnection:
    """A connection on which every eighth read of a message gets no response."""

    def __init__(self, connection):
        self._connection = connection
        self._reads = 0

    def __getattr__(self, name):
        return getattr(self._connection, name)

    async def get(self, stream, sequence, subject=""):
        self._reads += 1
        if self._reads % 8 == 0:
            raise Unavailable("no answer")
        return await self._connection.get(stream, sequence, subject)


async def test_a_long_check_completes_despite_intermittent_failures():
    bench = Bench()
    bench.logs = IntegrityCheckedLog(FlakyConnection(bench.connection), bench.hand, reset="")
    await bench.logs.check_integrity()
    for _ in range(30):
        await bench.hand.advance(1)
        bench.decide(SchedulerHeartbeat())
        await bench.read(Stream.DECISIONS)

    assert True in [await bench.logs.try_check_integrity() for _ in range(10)]


class RestrictedConnection:
    """A connection that may read only the subjects of cluster c1."""

    def __init__(self, connection):
        self._connection = connection

    def __getattr__(self, name):
        return getattr(self._connection, name)

    async def get(self, stream, sequence, subject=""):
        assert subject in {"mcs.obs.c1.cluster", "mcs.dec._._"}
        return await self._connection.get(stream, sequence, subject)


async def test_a_reader_limited_to_some_subjects_detects_lost_messages_on_those_subjects():
    bench = Bench()
    bench.logs = IntegrityCheckedLog(
        RestrictedConnection(bench.connection), bench.hand, reset="", partial=True
    )
    await bench.logs.check_integrity()
    bench.decide(SchedulerHeartbeat())
    bench.broker.store([("mcs.dec.c2.c3", b"of others")])
    reader = await bench.logs.read(Stream.DECISIONS, subject="mcs.dec._._")
    await reader.next()
    await bench.logs.append([("mcs.obs.c1.cluster", b"one")])
    await bench.logs.check_integrity()
    bench.broker.rewrite_tail(Stream.DECISIONS, 1, [("mcs.dec.c2.c3", b"others again")])
    await bench.logs.check_integrity()

    bench.broker.rewrite_tail(Stream.DECISIONS, 0, [("mcs.dec.c2.c3", b"others only")] * 2)
    with pytest.raises(LogLost, match="DECISIONS 1 differs from the message that"):
        await bench.check()


async def test_a_loss_is_reported_only_if_a_second_check_confirms_it(caplog):
    """A NATS server that has just become leader may not have all messages yet."""
    bench = Bench()
    for _ in range(3):
        bench.decide(SchedulerHeartbeat())
    await bench.logs.check_integrity()
    decisions = bench.broker.streams[Stream.DECISIONS]
    last = decisions.messages[-1]
    bench.broker.lose_tail(Stream.DECISIONS, 2)
    checking = asyncio.create_task(bench.logs.check_integrity())
    await turns()
    decisions.add(last.subject, last.data, last.time_ns)

    await bench.hand.advance(RECHECK_DELAY_S)
    await checking
    assert "repeating the check" in caplog.text
