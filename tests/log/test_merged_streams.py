"""The order of merged streams, and inconsistent logs."""

import asyncio

import msgspec
import pytest

from mcs.adapters.process.clock import SystemClock
from mcs.errors import LogLost
from mcs.events import codec
from mcs.log.merged_streams import MergedStreams
from mcs.ports import Stream
from mcs.projections.state import SkippedEventStatistics, State
from mcs.testing.event_log import MemoryBroker
from tests.log_builder import World, node, proxy


def world():
    made = World()
    made.join("c1", node("n1"))
    made.proxies("c1", proxy("u1"))
    made.cycle()
    made.mark()
    return made


def served(made, *, observations=None, change=lambda data: data):
    """Return a broker with the world's log, after applying `change` to the last decision."""
    broker = MemoryBroker(SystemClock())
    for _, subject, time_ns, data in made.observations[:observations]:
        broker.streams[Stream.OBSERVATIONS].add(subject, data, time_ns)
    for number, (_, subject, data, _) in enumerate(made.decisions, 1):
        last = number == len(made.decisions)
        broker.streams[Stream.DECISIONS].add(subject, change(data) if last else data, 1)
    return broker


async def folded(broker, made, **options):
    streams = MergedStreams(broker.connect(), State(), **options)
    await streams.open()
    async with asyncio.timeout(60):
        while streams.state.decided.sequence < len(made.decisions):
            await streams.fold_next_decisions(timeout_s=60)
    await streams.close()
    return streams


async def test_merged_streams_reproduce_the_schedulers_state():
    made = world()
    streams = await folded(served(made), made, strict=True)

    assert streams.state.digest() == made.state.digest()
    assert streams.state.observed == made.state.observed


async def test_a_broken_hash_chain_is_detected_without_waiting_for_observations():
    made = world()
    broker = served(made, observations=0)
    messages = broker.streams[Stream.DECISIONS].messages
    messages[0] = msgspec.structs.replace(messages[0], data=messages[0].data + b" ")

    with pytest.raises(LogLost, match="chain of digests is broken"):
        await folded(broker, made)


async def test_a_decision_based_on_missing_observations_raises_log_lost():
    made = world()
    broker = served(made, observations=len(made.observations) - 1)

    with pytest.raises(
        LogLost, match=r"OBSERVATIONS ends at message \d+, but decision \d+ was based on"
    ):
        await folded(broker, made)


async def test_an_observation_altered_after_its_decision_is_an_error_only_in_strict_mode():
    made = world()
    sequence, subject, time_ns, data = made.observations[0]
    made.observations[0] = (sequence, subject, time_ns + 1, data)

    with pytest.raises(LogLost, match="was based on observations that differ"):
        await folded(served(made), made, strict=True)
    assert (await folded(served(made), made)).state.ledger.placements


async def test_decisions_that_only_a_newer_version_can_read_are_counted_as_skipped():
    made = world()
    broker = served(
        made, change=lambda data: data.replace(b"scheduler.heartbeat", b"cycle.doubted")
    )
    streams = await folded(broker, made)

    last = len(made.decisions)
    assert streams.unknown == ["cycle.doubted"]
    assert streams.state.skipped == {
        "unreadable decision cycle.doubted": SkippedEventStatistics(
            1, last, made.decisions[-1][1], {"decisions": 1}
        )
    }
    assert codec.decode_decision(*made.decisions[-1][1:3])


async def test_a_batch_of_folded_observations_is_limited_in_bytes(monkeypatch):
    made = world()
    made.tick(times=9)
    streams = MergedStreams(served(made).connect(), State())
    await streams.open()
    monkeypatch.setattr("mcs.log.merged_streams.SLICE_BYTES", len(made.observations[-1][3]) + 1)
    counts = [await streams.fold_next_observations(timeout_s=60, limit=100)]
    while streams.state.observed.sequence < len(made.observations):
        counts.append(await streams.fold_next_observations(timeout_s=60, limit=100))
    await streams.close()

    assert counts[-1] in {1, 2}
    assert sum(counts) == len(made.observations)
    assert max(counts) < 4
    assert streams.state.observed == made.state.observed
