"""Tests for the order, numbering, retries and size limits of published frames."""

import asyncio
import contextlib

import msgspec
import pytest

from mcs.agent.observer.publisher import ObservationPublisher
from mcs.errors import TooLarge, Unavailable
from mcs.events import codec, downgrades
from mcs.events.constraints import Constraints
from mcs.events.frames import FRAME_BYTES, digest
from mcs.events.groups import Group
from mcs.events.observations import (
    ClusterHeartbeat,
    NodeGone,
    PodGone,
    ProxyGone,
    ResyncStarted,
)
from mcs.ports import Stream
from mcs.runtime.counters import COUNTERS
from mcs.testing.event_log import AppendOutcome, MemoryBroker
from tests.log_builder import proxy
from tests.support.clocks import LeapingClock, turns


class Bench:
    def __init__(self, max_payload=1024 * 1024, **limits):
        self.clock = LeapingClock()
        self.broker = MemoryBroker(self.clock, max_payload=max_payload)
        self.log = self.broker.connect()
        self.publisher = ObservationPublisher(
            self.log.append, self.clock, "c1", 7, joined="joined", **limits
        )

    @contextlib.asynccontextmanager
    async def running(self):
        task = asyncio.create_task(self.publisher.run())
        try:
            yield
        finally:
            task.cancel()
            await asyncio.gather(task, return_exceptions=True)

    @property
    def stored(self):
        return self.broker.streams[Stream.OBSERVATIONS].messages

    @property
    def frames(self):
        return [codec.decode_observation(m.subject, m.data)[0] for m in self.stored]

    @property
    def events(self):
        return [(frame.channel, event) for frame in self.frames for event in frame.events]


def pods(*uids):
    return [PodGone(uid=uid) for uid in uids]


async def test_publish_returns_the_sequence_of_the_frame():
    bench = Bench()
    async with bench.running():
        first = await bench.publisher.publish("capacity", ResyncStarted())
        second = await bench.publisher.publish("capacity", *pods("a", "b"))

    assert (first, second) == (1, 2)
    assert bench.frames[1].events == tuple(pods("a", "b"))


async def test_events_are_batched_while_an_append_is_in_flight():
    bench = Bench()
    bench.publisher.offer("capacity", ResyncStarted())
    async with bench.running():
        await asyncio.sleep(0)  # the first frame is on its way
        for uid in "abc":
            bench.publisher.offer("capacity", *pods(uid))
        await bench.publisher.flush()

    assert [len(frame.events) for frame in bench.frames] == [1, 3]


async def test_the_publisher_keeps_the_order_of_events_across_channels():
    bench = Bench()
    bench.publisher.offer("capacity", ResyncStarted(), *pods("a"))
    bench.publisher.offer("proxy", ResyncStarted())
    bench.publisher.offer("capacity", *pods("b"))
    async with bench.running():
        await bench.publisher.flush()

    assert [frame.channel for frame in bench.frames] == ["capacity", "proxy", "capacity"]


async def test_each_frame_of_a_channel_has_a_number_and_the_digest_of_the_previous_frame():
    bench = Bench()
    async with bench.running():
        for channel in "capacity", "cluster", "capacity", "cluster":
            event = ResyncStarted() if channel == "capacity" else ClusterHeartbeat()
            await bench.publisher.publish(channel, event)

    numbers = [(frame.channel, frame.number) for frame in bench.frames]
    assert numbers == [("capacity", 0), ("cluster", 1), ("capacity", 1), ("cluster", 2)]
    first, second = bench.stored[0], bench.frames[2]
    assert bench.frames[0].previous == ""
    assert bench.frames[1].previous == "joined"
    assert second.previous == digest(first.subject, first.data)
    assert {frame.epoch for frame in bench.frames} == {7}


@pytest.mark.parametrize(
    "fate", [AppendOutcome.LOST, AppendOutcome.UNSENT, AppendOutcome.ANSWER_LOST]
)
async def test_an_unacknowledged_frame_is_resent_byte_for_byte(fate):
    bench = Bench()
    COUNTERS.clear()
    sent = []

    def twice_in_vain(messages):
        sent.append(messages[0])
        return fate if len(sent) <= 2 else AppendOutcome.DELIVERED

    bench.log.fate = twice_in_vain
    async with bench.running():
        await bench.publisher.publish("capacity", ResyncStarted(), *pods("a"))
        await bench.publisher.publish("capacity", *pods("b"))

    assert sent[0] == sent[1] == sent[2] != sent[3]
    assert COUNTERS == {("append_retries", "mcs.obs.c1.capacity"): 2}
    numbers = [frame.number for frame in bench.frames]
    assert sorted(set(numbers)) == [0, 1]
    assert numbers == ([0, 0, 0, 1] if fate is AppendOutcome.ANSWER_LOST else [0, 1])


async def test_the_retry_delay_of_the_publisher_grows_up_to_a_maximum():
    bench = Bench()
    bench.log.fate = lambda _: (
        AppendOutcome.UNSENT if len(bench.clock.slept) < 12 else AppendOutcome.DELIVERED
    )
    async with bench.running():
        await bench.publisher.publish("capacity", ResyncStarted())

    assert bench.clock.slept[:3] == [0.05, 0.1, 0.2]
    assert max(bench.clock.slept) == 0.5


async def test_the_publisher_starts_a_new_channel_with_a_resync_and_notifies_the_observer():
    bench = Bench()
    opened = []
    bench.publisher.on_open = opened.append
    async with bench.running():
        bench.publisher.offer("proxy", ResyncStarted(reason="mine"))
        await bench.publisher.publish("delegate.c2", *pods("a"))

    assert opened == ["delegate.c2"]
    assert [type(event) for _, event in bench.events] == [ResyncStarted, ResyncStarted, PodGone]
    assert bench.frames[1].number == 0


async def test_the_event_that_starts_a_resync_is_always_the_first_event_of_its_frame():
    bench = Bench()
    bench.publisher.offer("capacity", ResyncStarted(), *pods("a"))
    bench.publisher.offer("capacity", ResyncStarted(), *pods("a"))
    async with bench.running():
        await bench.publisher.flush()

    assert [type(frame.events[0]) for frame in bench.frames] == [ResyncStarted] * 2


async def test_a_frame_stays_within_its_soft_size_limit():
    bench = Bench()
    bench.publisher.offer("capacity", ResyncStarted(), *pods(*["x" * 10_000] * 100))
    async with bench.running():
        await bench.publisher.flush()

    assert len(bench.frames) == 4
    assert max(len(message.data) for message in bench.stored) < FRAME_BYTES + 1000
    assert len(bench.events) == 101


async def test_an_oversized_frame_is_split_without_reordering_its_events():
    bench = Bench(max_payload=2000)
    uids = [f"{number:0100}" for number in range(60)]
    async with bench.running():
        last = await bench.publisher.publish("capacity", ResyncStarted(), *pods(*uids))

    assert [event for _, event in bench.events[1:]] == pods(*uids)
    assert [frame.number for frame in bench.frames] == list(range(len(bench.frames)))
    assert last == len(bench.frames) > 1


async def test_an_event_that_is_too_large_does_not_block_the_others(caplog):
    bench = Bench(max_payload=2000)
    async with bench.running():
        await bench.publisher.publish("capacity", ResyncStarted())
        with pytest.raises(TooLarge, match="one event"):
            await bench.publisher.publish("capacity", *pods("x" * 5000))
        await bench.publisher.publish("capacity", *pods("a"))

    assert [frame.number for frame in bench.frames] == [0, 1]
    assert "dropped an event that is too large" in caplog.text


async def test_the_publisher_fails_when_its_queue_of_events_exceeds_the_size_limit():
    bench = Bench(backlog_bytes=1000)
    bench.log.cut()
    task = asyncio.create_task(bench.publisher.run())
    waiting = asyncio.create_task(bench.publisher.publish("capacity", ResyncStarted()))
    await turns()
    bench.publisher.offer("capacity", *pods("x" * 2000))

    for ended in task, waiting:
        with pytest.raises(Unavailable):
            await ended
    with pytest.raises(Unavailable):
        await bench.publisher.publish("proxy", ProxyGone(uid="u", namespace="n", name="p"))


async def test_a_publisher_that_dropped_events_fails_even_if_the_log_becomes_available_again():
    bench = Bench(backlog_bytes=1000)
    bench.log.fate = lambda _: (
        AppendOutcome.DELIVERED if bench.clock.slept else AppendOutcome.UNSENT
    )
    bench.publisher.offer("capacity", ResyncStarted())
    bench.clock.sleep = lambda _: overflow()

    async def overflow():
        bench.clock.slept.append(0)
        bench.publisher.offer("capacity", *pods("x" * 2000), NodeGone(name="lost"))

    with pytest.raises(Unavailable, match="too many events queued up"):
        await bench.publisher.run()
    assert len(bench.frames) == 1


async def test_a_resync_can_exceed_the_publishers_queue_limit_while_the_log_is_available():
    bench = Bench(backlog_bytes=1000)
    async with bench.running():
        bench.publisher.offer("capacity", ResyncStarted(), *pods(*["x" * 500] * 20))
        await bench.publisher.publish("capacity", *pods("last"))

    assert len(bench.events) == 22


async def test_a_pending_publish_call_fails_when_the_publisher_stops():
    bench = Bench()
    bench.log.cut()
    async with bench.running():
        waiting = asyncio.create_task(bench.publisher.publish("capacity", ResyncStarted()))
        await turns()

    with pytest.raises(Unavailable, match="stopped"):
        await waiting


async def test_flushing_the_publisher_returns_at_once_if_no_events_are_queued():
    await asyncio.wait_for(Bench().publisher.flush(), 1)


async def test_the_publisher_converts_events_to_the_older_schema_version_that_the_scheduler_reads(
    monkeypatch,
):
    def without_group(event):
        return (msgspec.structs.replace(event, group=None),)

    monkeypatch.setattr(downgrades, "SCHEMA", 2)
    monkeypatch.setitem(downgrades.DOWNGRADES, 2, without_group)
    bench = Bench()
    grouped = proxy(group=Group(name="g", size=2))
    bench.publisher.set_schema_version(2)
    bench.publisher.offer("proxy", ResyncStarted(), grouped)
    assert bench.publisher.set_schema_version(1)
    bench.publisher.offer("proxy", grouped)
    assert not bench.publisher.set_schema_version(1)
    async with bench.running():
        await bench.publisher.flush()

    assert [(frame.schema, frame.events) for frame in bench.frames] == [
        (2, (ResyncStarted(), grouped)),
        (1, (proxy(),)),
    ]


@pytest.mark.parametrize("max_payload", [FRAME_BYTES, 5000])
async def test_each_frame_holds_repeated_large_constraints_once_even_after_a_split(max_payload):
    bench, value = Bench(max_payload), "x" * 3000
    reports = [proxy(f"u{n}", constraints=Constraints(selector={"a": value})) for n in range(40)]
    async with bench.running():
        await bench.publisher.publish("proxy", ResyncStarted(), *reports)

    assert [event for _, event in bench.events[1:]] == reports
    assert {message.data.count(value.encode()) for message in bench.stored} == {1}
    assert (len(bench.stored) == 1) == (max_payload == FRAME_BYTES)
