"""Readers for commands: both streams merged by time, and past states."""

import asyncio
from contextlib import aclosing

import pytest

from mcs.log.backward import find_position_before
from mcs.log.positions import StreamPositions, read_timestamp_ns
from mcs.log.reader import fold, read_chronologically
from mcs.ports import Stream
from mcs.projections.listeners import CycleListener
from mcs.projections.state import State
from mcs.testing.event_log import MemoryBroker
from tests.log_builder import World, node, proxy
from tests.support.clocks import START_S, LeapingClock, turns

BOUND_S = 60.0


class Log:
    """A log in memory whose messages are a second apart."""

    def __init__(self):
        self.clock = LeapingClock()
        self.broker = MemoryBroker(self.clock)
        self.connection = self.broker.connect()

    def add(self, *subjects):
        for subject in subjects:
            self.broker.store([(subject, b"{}")])
            self.clock.elapsed_s += 1

    async def read(self, since_ns=0, margin=0):
        ends = await StreamPositions.from_log(self.connection)
        start = await find_position_before(self.connection, ends, since_ns, margin)
        messages = read_chronologically(self.connection, ends, start=start)
        async with aclosing(messages):
            return [stored.subject async for stored in messages]


async def test_the_streams_are_merged_by_time():
    log = Log()
    order = ["mcs.obs.a.x", "mcs.dec._.a", "mcs.obs.a.y", "mcs.obs.a.z", "mcs.dec._.b"]
    log.add(*order)

    assert await log.read() == order


async def test_observations_come_before_decisions_with_the_same_timestamp():
    log = Log()
    log.broker.store([("mcs.dec._.a", b"{}")])
    log.broker.store([("mcs.obs.a.x", b"{}")])

    assert await log.read() == ["mcs.obs.a.x", "mcs.dec._.a"]


async def test_reading_an_empty_log_returns_no_messages():
    assert await Log().read() == []


async def test_a_read_ignores_messages_appended_after_it_started():
    log = Log()
    log.add("mcs.obs.a.x")
    ends = await StreamPositions.from_log(log.connection)
    log.add("mcs.obs.a.y", "mcs.dec._.a")

    messages = read_chronologically(log.connection, ends)

    assert [stored.subject async for stored in messages] == ["mcs.obs.a.x"]


async def test_reading_from_a_start_time_also_yields_a_limited_number_of_earlier_messages():
    log = Log()
    log.add(*[f"mcs.obs.a.{number}" for number in range(10)])

    since_ns = int((START_S + 7) * 1e9)

    assert await log.read(since_ns, margin=2) == [f"mcs.obs.a.{n}" for n in (5, 6, 7, 8, 9)]


@pytest.mark.parametrize("second", [0, 3, 9, 100])
async def test_reading_from_a_start_time_yields_all_later_messages(second):
    log = Log()
    log.add(*[f"mcs.obs.a.{number}" for number in range(10)])
    log.broker.trim(Stream.OBSERVATIONS, 3)

    found = await log.read(since_ns=int((START_S + second) * 1e9))

    assert found == [f"mcs.obs.a.{number}" for number in range(max(2, second), 10)]


async def test_following_the_log_yields_the_stored_messages_and_then_every_new_message():
    log = Log()
    log.add("mcs.obs.a.1", "mcs.dec._.a")
    ends = await StreamPositions.from_log(log.connection)
    log.add("mcs.obs.a.2")  # between the request for the end and the read
    found = []
    async with asyncio.timeout(BOUND_S):
        async with aclosing(read_chronologically(log.connection, ends, follow=True)) as messages:
            async for stored in messages:
                found.append(stored.subject)
                if len(found) == 3:
                    log.add("mcs.dec._.b")
                if len(found) == 4:
                    break

    assert found == ["mcs.obs.a.1", "mcs.dec._.a", "mcs.obs.a.2", "mcs.dec._.b"]


async def test_following_the_log_yields_observations_before_the_decisions_based_on_them():
    log = Log()

    async def read():
        async with aclosing(
            read_chronologically(log.connection, StreamPositions(0, 0), follow=True)
        ) as messages:
            return [(await anext(messages)).subject for _ in range(3)]

    reading = asyncio.create_task(read())
    await turns()
    log.add("mcs.obs.a.1")
    await turns()
    log.add("mcs.obs.a.2", "mcs.dec._.a")

    async with asyncio.timeout(BOUND_S):
        assert await reading == ["mcs.obs.a.1", "mcs.obs.a.2", "mcs.dec._.a"]


def world():
    made = World()
    made.join("c1", node("n1", cpu=300))
    made.proxies("c1", proxy("u1"), proxy("u2"))
    made.cycle()
    made.tick(1, 3)
    return made


def stored(made):
    log = Log()
    for _, subject, time_ns, data in made.observations:
        log.clock.elapsed_s = time_ns / 1e9 - START_S
        log.broker.store([(subject, data)])
    for _, subject, data, _ in made.decisions:
        log.broker.store([(subject, data)])
    return log


async def test_a_fold_reaches_the_end_of_both_streams():
    made = world()
    log = stored(made)
    state = State()

    await fold(log.connection, state, await StreamPositions.from_log(log.connection))

    assert state.observed.sequence == len(made.observations)
    assert state.decided == made.state.decided
    assert list(state.backlog.proxies) == ["u1", "u2"]


async def test_a_fold_ends_at_the_given_position():
    made = world()
    made.proxies("c1", proxy("u3", cpu=1))
    made.cycle()
    log, state, reports = stored(made), State(), []

    await fold(
        log.connection,
        state,
        StreamPositions(2, 6),
        progress=lambda done, whole: reports.append((done, whole)),
    )

    assert (state.decided.sequence, state.observed.sequence) == (2, 6)
    assert len(made.decisions) == 4
    assert reports[-1] == (8, 8)


async def test_a_cycle_listener_sees_the_state_before_each_cycle_is_folded():
    made = world()
    log = stored(made)
    seen = []
    state = State(
        CycleListener(
            lambda state, frame: seen.append((frame.cycle, len(state.backlog.queue.waiting)))
        )
    )

    await fold(log.connection, state, await StreamPositions.from_log(log.connection))

    assert seen == [(1, 0), (2, 2)]


async def test_the_timestamp_of_a_message_is_the_time_at_which_nats_stored_it():
    log = Log()
    log.add("mcs.obs.a.x")

    assert await read_timestamp_ns(log.connection, Stream.OBSERVATIONS, 1) == int(START_S * 1e9)
    assert await read_timestamp_ns(log.connection, Stream.OBSERVATIONS, 9) == 0
