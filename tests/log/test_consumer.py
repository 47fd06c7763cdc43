"""The stream consumer on the in-memory log: order, skipped frames, duplicates, chains."""

import asyncio
import contextlib
import itertools

import msgspec
import pytest

from mcs.errors import LogLost
from mcs.events import codec
from mcs.events.decisions import SchedulerHeartbeat
from mcs.events.event import LogPosition
from mcs.events.frames import ObservationFrame, digest
from mcs.events.observations import PodGone, ResyncStarted
from mcs.log.consumer import StreamConsumer
from mcs.ports import Stream
from mcs.runtime.counters import COUNTERS
from tests.support.members import Log
from tools.polling import eventually


class Reading:
    """A running consumer, and the frames that it delivered."""

    def __init__(self, log, stream, subject, **options):
        self.consumer = StreamConsumer(log.broker.connect(), stream, subject, **options)
        self.frames = []

    async def __aenter__(self):
        self.task = asyncio.create_task(self.consumer.run(self.take))
        return self

    def take(self, stored, frame):
        self.frames.append((stored.sequence, frame))

    async def __aexit__(self, *_):
        self.task.cancel()
        with contextlib.suppress(asyncio.CancelledError, LogLost):
            await self.task

    async def fails(self):
        with pytest.raises(LogLost) as caught:
            async with asyncio.timeout(30):
                await self.task
        return str(caught.value)


def observations(log, subject="mcs.obs.c1.capacity", **options):
    return Reading(log, Stream.OBSERVATIONS, subject, **options)


def decisions(log, subject="mcs.dec.c2.*", **options):
    return Reading(log, Stream.DECISIONS, subject, **options)


def gone(uid):
    return PodGone(uid=uid)


async def test_a_consumer_delivers_only_the_frames_on_its_subject_in_log_order():
    log = Log()
    for uid in "abc":
        log.observe("c1", "capacity", gone(uid))
        log.observe("c2", "capacity", gone(uid))
    async with observations(log) as reading:
        await reading.consumer.caught_up.wait()

        assert [frame.events[0].uid for _, frame in reading.frames] == ["a", "b", "c"]
        assert reading.consumer.position == 5

        log.observe("c1", "capacity", gone("d"))
        await eventually(lambda: len(reading.frames) == 4)


async def test_a_consumer_delivers_only_the_messages_after_its_start_position():
    log = Log()
    for uid in "abc":
        log.observe("c1", "capacity", gone(uid))
    async with observations(log, after=2) as reading:
        await reading.consumer.caught_up.wait()

        assert [sequence for sequence, _ in reading.frames] == [3]


async def test_a_new_consumer_starts_at_the_oldest_stored_message():
    log = Log()
    for uid in "abc":
        log.observe("c1", "capacity", gone(uid))
    log.broker.trim(Stream.OBSERVATIONS, 3)
    async with observations(log) as reading:
        await reading.consumer.caught_up.wait()

    assert [sequence for sequence, _ in reading.frames] == [3]


async def test_a_consumer_of_an_empty_log_is_caught_up_at_once():
    async with observations(Log()) as reading:
        await reading.consumer.caught_up.wait()


async def test_a_trim_does_not_prevent_a_consumer_from_catching_up():
    log = Log()
    log.observe("c1", "capacity", gone("a"))
    reading = observations(log)
    reading.consumer._log = Trimming(log)
    async with reading:
        await eventually(reading.consumer.caught_up.is_set)

    assert reading.frames == []


class Trimming:
    """A log that trims its only message just after the request for its end."""

    def __init__(self, log):
        self.log, self.inner, self.asked = log, log.broker.connect(), 0

    def __getattr__(self, name):
        return getattr(self.inner, name)

    async def read(self, stream, *, after=0, subject=""):
        return await self.inner.read(stream, after=1, subject=subject)

    async def last(self, stream, subject):
        self.asked += 1
        return await self.inner.last(stream, subject) if self.asked == 1 else None


async def test_a_caller_can_wait_until_a_sequence_is_handled():
    log = Log()
    async with observations(log) as reading:
        waiting = asyncio.create_task(reading.consumer.wait_for_sequence(2))
        log.observe("c1", "capacity", gone("a"))
        await eventually(lambda: reading.consumer.position == 1)
        assert not waiting.done()

        log.observe("c1", "capacity", gone("b"))
        await waiting
        await reading.consumer.wait_for_sequence(1)


async def test_an_unreadable_frame_is_skipped_and_counted(caplog):
    COUNTERS.clear()
    log = Log()
    log.broker.store([("mcs.obs.c1.capacity", b"{not json")])
    log.observe("c1", "capacity", gone("a"))
    async with observations(log) as reading:
        await reading.consumer.caught_up.wait()

    assert [sequence for sequence, _ in reading.frames] == [2]
    assert reading.consumer.skipped == 1
    assert COUNTERS == {("frames_skipped", "unreadable frame"): 1}
    assert "skipped invalid data in message OBSERVATIONS 1" in caplog.text


async def test_an_unknown_event_is_skipped_and_the_others_are_delivered():
    log = Log()
    frame = ObservationFrame(cluster="c1", epoch=1, channel="capacity", events=(gone("a"),))
    data = codec.encode(frame).replace(b'"events":[', b'"events":[{"type":"node.melted"},')
    log.broker.store([("mcs.obs.c1.capacity", data)])
    async with observations(log) as reading:
        await reading.consumer.caught_up.wait()

    assert reading.frames[0][1].events == (gone("a"),)
    assert reading.consumer.skipped == 1


async def test_a_frame_stored_twice_is_delivered_once():
    log = Log()
    log.observe("c1", "capacity", gone("a"))
    stored = log.broker.streams[Stream.OBSERVATIONS].messages[0]
    log.observe("c1", "capacity", gone("b"))
    log.broker.store([(stored.subject, stored.data)])
    async with observations(log) as reading:
        await reading.consumer.caught_up.wait()

    assert [sequence for sequence, _ in reading.frames] == [1, 2]
    assert reading.consumer.position == 3


async def test_frames_of_an_earlier_epoch_are_skipped():
    log = Log()
    log.observe("c1", "capacity", gone("old"))
    log.observe("c1", "capacity", gone("a"), epoch=2)
    log.observe("c1", "capacity", gone("b"))
    async with observations(log) as reading:
        await reading.consumer.caught_up.wait()

    assert [sequence for sequence, _ in reading.frames] == [1, 2]


async def test_gaps_in_frame_numbers_are_counted():
    COUNTERS.clear()
    log = Log()
    log.observe("c1", "capacity", gone("a"))
    log._numbers["c1", "capacity"] = 3
    log.observe("c1", "capacity", gone("b"))
    async with observations(log) as reading:
        await reading.consumer.caught_up.wait()

    assert reading.consumer.gaps == 1
    assert COUNTERS == {("frames_missing", "OBSERVATIONS"): 2}
    assert len(reading.frames) == 2


async def test_decisions_have_a_separate_hash_chain_for_each_subject():
    log = Log()
    for source in "c1", "c3", "c1", "c3":
        log.decide(SchedulerHeartbeat(), target="c2", source=source)
    async with decisions(log) as reading:
        await reading.consumer.caught_up.wait()

        last = log.broker.streams[Stream.DECISIONS].messages[-1]
        assert len(reading.frames) == 4
        assert reading.consumer.last == LogPosition(
            sequence=4, digest=digest(last.subject, last.data)
        )


async def test_a_changed_decision_stops_the_consumer():
    log = Log()
    for _ in range(4):
        log.decide(SchedulerHeartbeat(), target="c2", source="c1")
    messages = log.broker.streams[Stream.DECISIONS].messages
    messages[1] = msgspec.structs.replace(messages[1], data=messages[1].data + b" ")
    async with decisions(log) as reading:
        assert "decision 4 names decision 3 " in await reading.fails()

    assert [sequence for sequence, _ in reading.frames] == [1]


async def test_a_missing_first_decision_stops_the_consumer():
    log = Log()
    log._last["mcs.dec.c2.c1"] = LogPosition(sequence=1, digest="of what was removed")
    # This decision takes sequence 1, but on a different subject.
    log.decide(SchedulerHeartbeat())
    log.decide(SchedulerHeartbeat(), target="c2", source="c1")
    log.decide(SchedulerHeartbeat(), target="c2", source="c1")
    async with decisions(log) as reading:
        assert "decision 3 names decision 2 " in await reading.fails()

    assert reading.frames == []


async def test_decisions_before_the_start_position_are_not_reported_as_missing():
    log = Log()
    for _ in range(4):
        log.decide(SchedulerHeartbeat(), target="c2", source="c1")
    log.broker.trim(Stream.DECISIONS, 2)
    async with decisions(log, after=1) as first, decisions(log, after=3) as second:
        await first.consumer.caught_up.wait()
        await second.consumer.caught_up.wait()

        assert (len(first.frames), len(second.frames)) == (3, 1)


async def test_an_unreadable_decision_does_not_break_the_hash_chain():
    log = Log()
    log.decide(SchedulerHeartbeat(), target="c2", source="c1")
    subject, data = "mcs.dec.c2.c1", b"garbage"
    log.broker.store([(subject, data)])
    log._last[subject] = LogPosition(sequence=2, digest=digest(subject, data))
    log.decide(SchedulerHeartbeat(), target="c2", source="c1")
    async with decisions(log) as reading:
        await reading.consumer.caught_up.wait()

    assert [sequence for sequence, _ in reading.frames] == [1, 3]


async def test_a_consumer_stops_if_the_log_ends_before_its_start_position():
    async with decisions(Log(), after=9) as reading:
        assert "9 was read earlier" in await reading.fails()


async def test_a_consumer_stops_with_an_error_if_the_log_loses_its_newest_messages():
    log = Log()
    for _ in range(3):
        log.decide(SchedulerHeartbeat(), target="c2", source="c1")
    async with decisions(log) as reading:
        await reading.consumer.caught_up.wait()
        log.broker.lose_tail(Stream.DECISIONS, 1)
        await reading.fails()


async def test_a_handler_error_stops_the_consumer_without_advancing_its_position():
    log = Log()
    log.observe("c1", "capacity", gone("a"))
    consumer = StreamConsumer(log.broker.connect(), Stream.OBSERVATIONS, "mcs.obs.c1.capacity")

    def burst(_stored, _frame):
        raise ZeroDivisionError

    with pytest.raises(ZeroDivisionError):
        await consumer.run(burst)

    assert consumer.position == 0


async def test_a_consumer_keeps_delivering_frames_after_a_frame_with_a_wrong_number_i8():
    log = Log()
    log.observe("c1", "capacity", gone("a"))
    log._numbers["c1", "capacity"] = 10**9
    log.observe("c1", "capacity", gone("wrong"))
    log._numbers["c1", "capacity"] = 1
    log.observe("c1", "capacity", gone("b"))
    log.observe("c1", "capacity", gone("c"))
    async with observations(log) as reading:
        await reading.consumer.caught_up.wait()

    assert [frame.events[0].uid for _, frame in reading.frames] == ["a", "wrong", "b", "c"]
    assert reading.consumer.gaps == 1


async def test_a_consumer_continues_from_the_frame_number_of_a_full_resync_after_a_gap():
    log = Log()
    log.observe("c1", "capacity", gone("a"))
    log._numbers["c1", "capacity"] = 7
    log.observe("c1", "capacity", ResyncStarted())
    stored = log.broker.streams[Stream.OBSERVATIONS].messages[-1]
    log.broker.store([(stored.subject, stored.data)])
    log.observe("c1", "capacity", gone("b"))
    async with observations(log) as reading:
        await reading.consumer.caught_up.wait()

    assert [sequence for sequence, _ in reading.frames] == [1, 2, 4]
    assert reading.consumer.gaps == 1


async def test_a_consumer_skips_frames_from_an_epoch_that_no_join_event_started():
    log = Log()
    log.observe("c1", "capacity", gone("a"), epoch=2**62)
    log.observe("c1", "capacity", gone("b"))
    async with observations(log) as reading:
        await reading.consumer.caught_up.wait()

    assert [sequence for sequence, _ in reading.frames] == [2]
    assert reading.consumer.skipped == 1


async def test_unknown_event_tags_create_a_limited_number_of_metric_series():
    COUNTERS.clear()
    log = Log()
    frame = ObservationFrame(cluster="c1", epoch=1, channel="capacity", events=(gone("a"),))
    tags = itertools.product("abcdefghij", repeat=3)
    invented = "".join(f'{{"type":"node.{"".join(tag)}"}},' for tag in tags).encode()
    data = codec.encode(frame).replace(b'"events":[', b'"events":[' + invented)
    log.broker.store([("mcs.obs.c1.capacity", data)])
    log.broker.store([("mcs.obs.c1.capacity", b"garbage")])
    async with observations(log) as reading:
        await reading.consumer.caught_up.wait()

    assert len(COUNTERS) == 64 + 2
    assert COUNTERS["frames_skipped", "unreadable event node.aaa"] == 1
    assert COUNTERS["frames_skipped", "others"] == 1000 - 64
    assert COUNTERS["frames_skipped", "unreadable frame"] == 1
    COUNTERS.clear()
