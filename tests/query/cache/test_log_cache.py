"""The log cache returns the states that the scheduler had, however it has read the log."""

import asyncio

import msgspec
import pytest

from mcs.errors import LogLost
from mcs.events.observations import Phase
from mcs.log.points_in_time import ResolvedPointInTime
from mcs.log.positions import StreamPositions
from mcs.log.reader import fold
from mcs.log.snapshot_format import encode_snapshot
from mcs.log.snapshots import format_snapshot_name
from mcs.ports import Stream
from mcs.projections.listeners import CycleListener
from mcs.projections.state import State
from mcs.projections.usage import add_usage_totals, to_usage_hours
from mcs.query.cache import log_cache as module
from mcs.query.cache.log_cache import LogCache
from mcs.testing.fork import InlineFork
from mcs.testing.snapshots import MemorySnapshots
from tests.log_builder import World, delegate, node, proxy
from tests.support.logs import WorldLog


@pytest.fixture(autouse=True)
def small(monkeypatch):
    monkeypatch.setattr(module, "_MESSAGES_PER_STATE", 10)
    monkeypatch.setattr(module, "_POLL_S", 0.01)


def history():
    world = World()
    world.join("c1", node("n1"))
    for number in range(30):
        world.proxies("c1", proxy(f"u{number}"))
        world.tick(60)
        world.cycle()
        if number < 4:
            running = delegate(f"u{number}.1", node="n1", phase=Phase.RUNNING, started=True)
            world.delegates("c1", "c1", running)
    world.mark()
    return world


async def cycles_of(log):
    """Return the position at which each cycle was decided."""
    found = []
    state = State(CycleListener(lambda state, _: found.append(StreamPositions.from_state(state))))
    await fold(log, state, await StreamPositions.from_log(log))
    return found


async def snapshots_at(log, *positions):
    """Snapshots as a scheduler stored them at these positions, oldest first."""
    snapshots = MemorySnapshots()
    infos = {stream: await log.info(stream) for stream in Stream}
    for ends in positions:
        state = State()
        await fold(log, state, ends)
        name = format_snapshot_name(ends.decisions, base=False)
        await snapshots.save(name, encode_snapshot(state, infos, 0.0))
    return snapshots


async def check_moments(log, past):
    cycles = await cycles_of(log)
    for ends in [*cycles[::-3], *cycles[::3]]:
        expected = State()
        await fold(log, expected, ends)
        assert (await past.at(ends)).digest() == expected.digest()


async def test_each_cached_state_equals_the_state_that_the_scheduler_had():
    log = WorldLog(history()).connection
    past = LogCache(log, None, InlineFork())
    await past.follow(live=False)
    assert len(past._segments[0].kept) > 3
    await check_moments(log, past)


async def test_a_live_cache_reads_the_log_only_as_far_back_as_a_query_needs():
    log = WorldLog(history()).connection
    cycles = await cycles_of(log)
    past = LogCache(log, await snapshots_at(log, cycles[8], cycles[20]), InlineFork())
    following = asyncio.create_task(past.follow(live=True))
    for asked, read_since in (25, cycles[20]), (12, cycles[8]), (15, cycles[8]), (3, (0, 0)):
        await past.at(cycles[asked])
        await asyncio.sleep(120)
        assert past.read_since == read_since
        assert past.fraction_read == 1
        assert past.is_complete == (past.get_timeline().read_since_ms == 0) == (asked == 3)

    await check_moments(log, past)
    whole = LogCache(log, None, InlineFork())
    await whole.follow(live=False)
    times, expected = ([each[0] for each in decoded(one)] for one in (past, whole))
    assert set(times) >= set(expected)
    assert times == sorted(times)
    assert past.get_timeline().marks == whole.get_timeline().marks
    assert past.get_timeline().begins_ms == whole.get_timeline().begins_ms == 1_700_000_000_000
    following.cancel()
    await asyncio.wait([following])


async def test_the_cache_finishes_reading_for_a_cancelled_query_and_reports_its_progress():
    log = WorldLog(history()).connection
    cycles = await cycles_of(log)
    past = LogCache(log, await snapshots_at(log, cycles[25]), InlineFork())
    following = asyncio.create_task(past.follow(live=True))
    await past.at(cycles[27])
    asked = asyncio.create_task(past.at(cycles[3]))
    fractions = []
    while not past.is_complete:
        await past.changed.wait()
        asked.cancel()
        fractions.append(past.fraction_read)
    following.cancel()
    await asyncio.wait([following, asked])

    assert asked.cancelled()
    assert fractions == sorted(fractions)
    assert any(0 < each < 0.9 for each in fractions)
    assert fractions[-1] == 1


async def test_usage_does_not_depend_on_how_much_was_read_between_its_two_ends():
    log = WorldLog(history()).connection
    cycles = await cycles_of(log)
    past = LogCache(log, await snapshots_at(log, cycles[8], cycles[20]), InlineFork())
    following = asyncio.create_task(past.follow(live=True))
    moment = ResolvedPointInTime(ends=cycles[25], time_ns=0, decided_ns=0)

    before = await past.read_usage(moment)
    await past.read_back_to(cycles[0])
    after = await past.read_usage(moment)
    following.cancel()
    await asyncio.wait([following])

    assert to_usage_hours(before) != []
    assert to_usage_hours(add_usage_totals(after, before, -1)) == []


def decoded(past, *span):
    return msgspec.json.decode(msgspec.json.encode(past.get_timeline(*span).samples))


async def test_a_query_waits_until_the_cache_has_read_the_requested_part_of_the_log():
    log = WorldLog(history()).connection
    cycles = await cycles_of(log)
    past = LogCache(log, await snapshots_at(log, cycles[20]), InlineFork())
    asked = asyncio.create_task(past.at(cycles[3]))
    await past.follow(live=False)
    assert (await asked).position == cycles[3].total_messages


async def test_the_timeline_shows_counts_of_running_and_waiting_pods_and_marks_cluster_joins():
    past = LogCache(WorldLog(history()).connection, None, InlineFork())
    await past.follow(live=False)

    assert [(each.cluster, each.what) for each in past.get_timeline().marks] == [("c1", "joined")]
    samples = decoded(past)
    assert samples[-1][1:] == [24, {"c1": 5}]  # The newest pod is not deferred yet.
    part = decoded(past, samples[4][0], samples[9][0])
    assert part == samples[4:10]


async def test_the_timeline_shows_the_result_of_a_cycle_during_the_quiet_period_after_it():
    world = World()
    world.join("c1", node("n1"))
    world.proxies("c1", proxy("u1", cpu=700), proxy("u2", cpu=700))
    world.cycle()
    quiet_ms = world.now_ns // 1_000_000 + 1_800_000
    world.tick(3600)
    world.mark()
    past = LogCache(WorldLog(world).connection, None, InlineFork())
    await past.follow(live=False)

    assert [each[1:] for each in decoded(past, quiet_ms, quiet_ms)] == [[1, {"c1": 1}]]


async def test_the_timeline_shows_a_pod_as_running_until_it_ends_after_a_quiet_period():
    world = World()
    world.join("c1", node("n1"))
    world.proxies("c1", proxy("u1"))
    world.cycle()
    world.delegates("c1", "c1", delegate("u1.1", node="n1", phase=Phase.RUNNING, started=True))
    quiet_ms = world.now_ns // 1_000_000 + 4000
    world.now_ns += 8 * 10**9
    world.delegates("c1", "c1", delegate("u1.1", node="n1", phase=Phase.SUCCEEDED, started=True))
    world.mark()
    past = LogCache(WorldLog(world).connection, None, InlineFork())
    await past.follow(live=False)

    assert [each[1:] for each in decoded(past, quiet_ms, quiet_ms)] == [[0, {"c1": 1}]]
    assert decoded(past)[-1][1:] == [0, {}]


async def test_the_cache_stays_within_its_memory_limits(monkeypatch):
    monkeypatch.setattr(module, "MAX_PACKED_STATE_BYTES", 10_000)
    monkeypatch.setattr(module, "MAX_TIMELINE_BYTES", 300)
    monkeypatch.setattr(module, "MAX_INDEX_ENTRIES", 20)
    log = WorldLog(history()).connection
    past = LogCache(log, None, InlineFork())
    await past.follow(live=False)
    (segment,) = past._segments
    assert sum(len(each.data) for each in segment.kept) <= 10_000
    assert segment.samples.size <= 300
    assert len(segment.index) <= 20
    await check_moments(log, past)


async def test_the_cache_continues_after_a_reconnect():
    world = history()
    half = WorldLog(world)
    log = half.connection
    past = LogCache(log, None, InlineFork())
    await past.follow(live=False)
    before = past.state.position
    await log.append([log_frame(world)])
    past.switch_log_connection(half.broker.connect(), None)
    await past.follow(live=False)
    assert past.state.position == before + 1
    assert len(past._segments) == 1


def log_frame(world):
    world.tick()
    _, subject, _, data = world.observations[-1]
    return subject, data


async def test_the_cache_detects_that_the_log_was_replaced():
    past = LogCache(WorldLog(history()).connection, None, InlineFork())
    await past.follow(live=False)
    world = World()
    world.mark()
    past.switch_log_connection(WorldLog(world).connection, None)
    with pytest.raises(LogLost, match="replaced, or has lost messages"):
        await past.follow(live=False)


async def test_the_cache_drops_data_that_was_trimmed_from_the_log():
    world = WorldLog(history())
    log = world.connection
    cycles = await cycles_of(log)
    snapshots = await snapshots_at(log, cycles[20])
    past = LogCache(log, snapshots, InlineFork())
    await past.follow(live=False)
    await log.trim(Stream.DECISIONS, cycles[20].decisions + 1)
    await log.trim(Stream.OBSERVATIONS, cycles[20].observations + 1)

    await check_late_moments(past, cycles)
    assert all(kept.ends.decisions >= cycles[20].decisions for kept in kept_of(past))
    assert decoded(past)[0][0] >= past.get_timeline().begins_ms > 1_700_000_000_000


def kept_of(past):
    return [kept for each in past._segments for kept in each.kept]


async def check_late_moments(past, cycles):
    for ends in cycles[21::3]:
        assert (await past.at(ends)).position == ends.total_messages


async def test_the_cache_loses_no_data_when_the_clock_goes_backward():
    world = history()
    world.tick(-3600)
    for number in range(30, 40):
        world.proxies("c1", proxy(f"u{number}"))
        world.tick(60)
        world.cycle()
    log = WorldLog(world).connection
    past = LogCache(log, None, InlineFork())
    await past.follow(live=False)
    await check_moments(log, past)
    times = [each[0] for each in decoded(past)]
    assert times == sorted(times)
    assert past.state.backlog.proxies["u39"].deferred


async def read_hours(past, *positions):
    moments = [ResolvedPointInTime(ends=each, time_ns=0, decided_ns=0) for each in positions]
    before, after = [await past.read_usage(each) for each in moments]
    return to_usage_hours(add_usage_totals(after, before, -1))


async def test_recent_usage_is_available_before_the_whole_log_is_read():
    log = WorldLog(history()).connection
    cycles = await cycles_of(log)
    snapshots = await snapshots_at(log, cycles[8], cycles[20])
    whole, past = LogCache(log, None, InlineFork()), LogCache(log, snapshots, InlineFork())
    await whole.follow(live=False)

    spans = [(cycles[begin], cycles[end]) for begin, end in ((21, 28), (10, 25), (2, 28), (2, 5))]
    asked = [asyncio.create_task(read_hours(past, *span)) for span in spans]
    await past.follow(live=False)
    for span, answer in zip(spans, asked, strict=True):
        assert await answer == await read_hours(whole, *span) != []


@pytest.mark.parametrize("base", [5, 6])
async def test_usage_from_the_beginning_leaves_out_a_period_that_was_trimmed_later(base):
    log = WorldLog(history()).connection
    cycles = await cycles_of(log)
    snapshots = await snapshots_at(log, cycles[base])
    older, newer = LogCache(log, None, InlineFork()), LogCache(log, snapshots, InlineFork())
    await older.follow(live=False)
    await log.trim(Stream.DECISIONS, cycles[base].decisions + 1)
    await log.trim(Stream.OBSERVATIONS, cycles[base].observations + 1)
    older.switch_log_connection(log, snapshots)
    await newer.follow(live=False)

    assert await read_hours(older, cycles[base], cycles[28]) == (
        await read_hours(newer, cycles[base], cycles[28])
    )
