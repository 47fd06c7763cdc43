"""The values of ``--at``, and their positions in both streams."""

import pytest

from mcs.errors import BadSettings, LogLost, NoSuchMoment
from mcs.log.points_in_time import (
    PointInTimeKind,
    PointInTimeQuery,
    parse_point_in_time,
    resolve_point_in_time,
)
from mcs.log.positions import StreamPositions
from mcs.log.reader import fold
from mcs.ports import StoredMessage, Stream
from mcs.projections.state import State
from mcs.text.amounts import format_iso_time
from tests.log_builder import World, node, proxy
from tests.support.logs import WorldLog

NOW_S = 1_700_000_100.0


def history():
    """Cycle 1 claims (1 frame), 2 places into two clusters (2 frames), 3 is a mark, then silence.

    Observations: 1-5 c1 joins, 6-10 c2 joins, 11 the proxies, 12-14 ticks, 15-16 ticks at the end.
    """
    world = World()
    world.join("c1", node("n1", cpu=300))
    world.join("c2", node("n1", cpu=300))
    world.proxies("c1", proxy("u1"), proxy("u2"))
    world.cycle()
    world.tick(1, 3)
    world.mark()
    world.tick(1, 2)
    return world


def stored(world, sequence, *, later_ns=0):
    """The time of an observation, as a user types it."""
    return format_iso_time(world.observations[sequence - 1][2] + later_ns)


async def at(world, text, now_s=NOW_S):
    log = WorldLog(world)
    ends = await StreamPositions.from_log(log.connection)
    return await resolve_point_in_time(
        log.connection, parse_point_in_time(text, now_s), ends, now_s
    )


async def place(world, text, now_s=NOW_S):
    moment = await at(world, text, now_s)
    return moment.ends.decisions, moment.ends.observations


@pytest.mark.parametrize(
    ("text", "asked"),
    [
        ("", None),
        ("dec:45", PointInTimeQuery(PointInTimeKind.DECISION, 45)),
        ("dec 45", PointInTimeQuery(PointInTimeKind.DECISION, 45)),
        (" Now ", None),
        ("Decision 1,188", PointInTimeQuery(PointInTimeKind.DECISION, 1188)),
        ("observation\u00a0678", PointInTimeQuery(PointInTimeKind.OBSERVATION, 678)),
        ("cycle:7", PointInTimeQuery(PointInTimeKind.CYCLE, 7)),
        ("obs:678", PointInTimeQuery(PointInTimeKind.OBSERVATION, 678)),
        ("90s", PointInTimeQuery(PointInTimeKind.TIME, int((NOW_S - 90) * 1e9))),
        ("2023-11-14T22:13:20Z", PointInTimeQuery(PointInTimeKind.TIME, 1_700_000_000_000_000_000)),
    ],
)
def test_a_point_in_time_is_a_timestamp_or_a_log_position(text, asked):
    assert parse_point_in_time(text, NOW_S) == asked


@pytest.mark.parametrize("text", ["soon", " ", "dec:", "dec:x", "node:4", "obs:-1"])
def test_an_invalid_point_in_time_is_rejected_with_examples(text):
    with pytest.raises(BadSettings, match="dec:45, cycle:45 or obs:678"):
        parse_point_in_time(text, NOW_S)


async def test_the_present_resolves_to_the_end_of_both_streams():
    assert await place(history(), "") == (4, 16)


async def test_a_point_in_time_given_as_a_decision_includes_the_whole_cycle_of_that_decision():
    world = history()

    assert [frame.count for *_, frame in world.decisions] == [1, 2, 2, 1]
    assert await place(world, "dec:1") == (1, 0)
    assert await place(world, "dec:2") == await place(world, "dec:3") == (3, 11)
    assert await place(world, "cycle:2") == (3, 11)
    assert await place(world, "cycle:3") == (4, 14)


async def test_a_point_in_time_given_as_an_observation_includes_all_earlier_cycles():
    world = history()

    assert await place(world, "obs:11") == (1, 11)
    assert await place(world, "obs:12") == (3, 12)
    assert await place(world, "obs:16") == (4, 16)


async def test_a_point_in_time_given_as_a_timestamp_includes_all_messages_stored_earlier():
    world = history()

    assert await place(world, stored(world, 12, later_ns=1000)) == (3, 12)
    assert await place(world, stored(world, 11, later_ns=1000)) == (1, 11)
    assert await place(world, stored(world, 11, later_ns=1_000_000)) == (3, 11)
    assert await place(world, stored(world, 16, later_ns=-1000)) == (4, 15)


async def test_every_kind_of_point_in_time_resolves_to_a_timestamp():
    world = history()

    assert (await at(world, "10s")).time_ns == int((NOW_S - 10) * 1e9)
    assert (await at(world, "obs:12")).time_ns == world.observations[11][2]
    assert (await at(world, "")).time_ns == int(NOW_S * 1e9)
    late = await at(world, "dec:4")
    assert late.time_ns == late.decided_ns > world.observations[13][2]


async def test_a_point_in_time_between_two_frames_of_a_cycle_excludes_the_whole_cycle():
    world = history()
    log = WorldLog(world)
    stream = log.broker.streams[Stream.DECISIONS]
    first, third = stream.get(2).time_ns, stream.get(3)
    stream.messages[2] = StoredMessage(3, third.subject, first + 50_000, third.data)
    ends = await StreamPositions.from_log(log.connection)

    moment = await resolve_point_in_time(
        log.connection, PointInTimeQuery(PointInTimeKind.TIME, first + 10_000), ends, NOW_S
    )

    assert (moment.ends.decisions, moment.ends.observations) == (1, 11)


async def test_the_state_folded_up_to_a_cycle_matches_the_state_digest_in_that_cycle():
    """The digest in each cycle's frames is that of the state just before it."""
    world = history()
    log = WorldLog(world)
    ends = await StreamPositions.from_log(log.connection)
    for sequence, _, _, frame in world.decisions[1:]:
        if frame.index:
            continue
        before = await resolve_point_in_time(
            log.connection, PointInTimeQuery(PointInTimeKind.DECISION, sequence - 1), ends, NOW_S
        )
        state = State()
        await fold(log.connection, state, StreamPositions(before.ends.decisions, frame.based_on))

        assert state.digest() == frame.state_digest


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("2100-01-01", "2100-01-01 00:00:00.000 UTC is in the future: the log ends at 2023-11-14"),
        ("2001-01-01", "2001-01-01 00:00:00.000 UTC is before the log begins, at 2023-"),
        ("dec:99", "the log has no decision 99: it has 1 to 4"),
        ("dec:0", "the log has no decision 0"),
        ("obs:99", "the log has no observation 99: it has 1 to 16"),
        ("cycle:99", "there is no cycle 99: the latest is 3"),
        ("cycle:0", "there is no cycle 0"),
    ],
)
async def test_a_position_outside_the_log_is_rejected(text, message):
    with pytest.raises(NoSuchMoment, match=message):
        await at(history(), text)


async def test_a_trimmed_position_is_rejected():
    log = WorldLog(history())
    log.broker.trim(Stream.OBSERVATIONS, 5)
    ends = await StreamPositions.from_log(log.connection)

    with pytest.raises(NoSuchMoment, match="no observation 4: it has 5 to 16"):
        await resolve_point_in_time(
            log.connection, PointInTimeQuery(PointInTimeKind.OBSERVATION, 4), ends, NOW_S
        )


async def test_no_past_point_in_time_can_be_resolved_in_an_empty_log():
    world = World()
    world.decisions.clear()
    log = WorldLog(world)
    ends = await StreamPositions.from_log(log.connection)

    now = await resolve_point_in_time(log.connection, None, ends, NOW_S)

    assert (now.ends.decisions, now.ends.observations, now.decided_ns) == (0, 0, 0)
    with pytest.raises(NoSuchMoment, match="it has none"):
        await resolve_point_in_time(
            log.connection, PointInTimeQuery(PointInTimeKind.DECISION, 1), ends, NOW_S
        )
    with pytest.raises(NoSuchMoment, match="it is empty"):
        await resolve_point_in_time(
            log.connection, PointInTimeQuery(PointInTimeKind.TIME, 5), ends, NOW_S
        )


async def test_resolving_a_point_in_time_at_an_unreadable_decision_raises_log_lost():
    log = WorldLog(history())
    log.broker.store([("mcs.dec._._", b"{")])
    ends = await StreamPositions.from_log(log.connection)

    with pytest.raises(LogLost, match="decision 5 cannot be read"):
        await resolve_point_in_time(
            log.connection, PointInTimeQuery(PointInTimeKind.DECISION, 5), ends, NOW_S
        )
