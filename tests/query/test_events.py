"""`History.events` resumes after any event, and names the pods in any part of the log."""

import asyncio
from contextlib import aclosing

import pytest
from msgspec.structs import replace

from mcs.errors import BadSettings, BeforeLog, NoSuchMoment
from mcs.ports import Stream
from mcs.query.history import History
from mcs.query.reader import StateReader
from mcs.testing.fork import InlineFork
from tests.random_histories import RandomWorld
from tests.support.logs import WorldLog

pytestmark = pytest.mark.virtual_time


def open_log(log):
    reader = StateReader(log=log.connection, snapshots=None, clock=log.broker.clock)
    return History(reader, InlineFork())


async def read(log, **options):
    # In a random history, two clusters can report the same UID, so `proxy` depends on the order.
    entries = open_log(log).events(**options)
    return [replace(entry, line=replace(entry.line, proxy=None)) async for entry in entries]


@pytest.fixture(scope="module")
def world():
    return RandomWorld(1).run(40)


@pytest.mark.parametrize("options", [{}, {"namespace": "default"}, {"routine": False}])
async def test_resuming_after_any_event_returns_exactly_the_later_events(world, options):
    log = WorldLog(world)
    everything = await read(log, **options)

    assert {entry.line.stream for entry in everything if entry.index} == set(Stream)
    for number, entry in list(enumerate(everything, 1))[::3]:
        assert await read(log, after=entry.position, **options) == everything[number:]


async def test_the_tail_has_the_same_names_and_positions_as_the_whole_output(world):
    log = WorldLog(world)
    everything = await read(log, namespace="default")

    for count in (1, 7, 50, 10_000):
        assert await read(log, namespace="default", tail=count) == everything[-count:]


async def test_without_routine_events_only_the_routine_events_are_missing(world):
    log = WorldLog(world)
    everything = await read(log)

    assert any("heartbeat" in entry.text for entry in everything)
    assert await read(log, routine=False) == [each for each in everything if not each.line.quiet]


async def test_a_message_from_the_text_output_is_a_position_too(world):
    log = WorldLog(world)
    everything = await read(log)

    for stream, text in ((Stream.DECISIONS, "dec:9"), (Stream.OBSERVATIONS, "obs 9")):
        places = [(entry.line.stream, entry.line.sequence) for entry in everything]
        later = places[::-1].index((stream, 9))
        assert await read(log, after=text) == everything[-later:]


async def test_since_accepts_a_position(world):
    log = WorldLog(world)

    before = await read(log, until="dec:9")
    after = await read(log, since="dec:9")

    assert before
    assert after
    lines = [entry.line for entry in await read(log)]
    assert [entry.line for entry in after] == [
        line for line in lines if line not in [entry.line for entry in before]
    ]


async def test_a_follower_that_restarts_after_every_event_misses_nothing(world):
    log = WorldLog(RandomWorld(1).run(0))
    complete = WorldLog(world).broker.streams

    async def write():
        # The observations arrive well before the decisions, unlike in the order of timestamps.
        for stream in (Stream.OBSERVATIONS, Stream.DECISIONS):
            stored = (await log.connection.info(stream)).last
            messages = complete[stream].messages[stored:]
            for each in messages:
                log.broker.store([(each.subject, each.data)])
                await asyncio.sleep(0.01)

    writing = asyncio.create_task(write())
    received = []
    position = ""
    total = len(await read(WorldLog(world)))
    while len(received) < total:
        async with aclosing(open_log(log).events(after=position, follow=True)) as entries:
            entry = await anext(entries)
        received.append((entry.line.stream, entry.line.sequence, entry.index))
        position = entry.position
    await writing

    assert sorted(received) == sorted(
        (entry.line.stream, entry.line.sequence, entry.index) for entry in await read(log)
    )


@pytest.mark.parametrize("stream", list(Stream))
async def test_a_position_before_a_trim_is_refused(world, stream):
    log = WorldLog(world)
    entry = next(each for each in await read(log) if each.line.sequence == 5)
    log.broker.trim(stream, 20)

    with pytest.raises(BeforeLog, match=r"trimmed and now begins at ...:20: read the missing"):
        await read(log, after=entry.position)


async def test_a_position_from_another_log_is_refused(world):
    position = (await read(WorldLog(world)))[5].position
    other = WorldLog(world)
    other.broker.streams[Stream.DECISIONS].identity = "other"

    with pytest.raises(NoSuchMoment, match="from another event log"):
        await read(other, after=position)


async def test_a_position_is_refused_if_the_log_lost_the_event_even_after_growing_again(world):
    log = WorldLog(world)
    last = (await read(log))[-1]
    lost = log.broker.streams[last.line.stream].messages.pop()

    with pytest.raises(NoSuchMoment, match="the log ends at"):
        await read(log, after=last.position)
    log.broker.store([(lost.subject, b"{}")])
    with pytest.raises(NoSuchMoment, match="restored from a backup"):
        await read(log, after=last.position)


@pytest.mark.parametrize(
    "options",
    [
        {"after": "10m"},
        {"after": "dec:4,obs:5,id:0123456789ab"},
        {"after": "dec:4", "tail": 0},
        {"after": "dec:4", "since": "1h"},
    ],
)
async def test_an_invalid_position_or_an_option_that_skips_events_is_refused(world, options):
    with pytest.raises(BadSettings, match=r"not the position of an event|would skip events"):
        await read(WorldLog(world), **options)
