"""The web UI reads typed times in the time zone that the user has chosen."""

import json
from datetime import datetime

import pytest

from mcs.adapters.process.fork import ProcessFork
from mcs.errors import BadSettings, NoSuchMoment
from mcs.query.history import History
from mcs.query.reader import LogExportInfo, StateReader
from mcs.ui.typed_times import resolve_typed_time
from tests.log_builder import World, node
from tests.support.logs import WorldLog

# On this day, Berlin changed from UTC+1 to UTC+2 at 01:00 UTC, so the tests cover both offsets.
END = "2024-03-31T10:00:00Z"


def to_ms(text):
    return round(datetime.fromisoformat(text).timestamp() * 1000)


async def resolve(text, **zone):
    """Resolve a typed time against an exported event log that ends at `END`."""
    world = World()
    world.join("c1", node())
    world.mark()
    # Storing a message advances the clock by a millisecond, so start one millisecond before `END`.
    world.now_ns = (to_ms(END) - 1) * 10**6
    world.tick(0)
    export = LogExportInfo(folder="log")
    reader = StateReader(log=WorldLog(world).connection, snapshots=None, clock=None, export=export)

    async def get_history():
        return History(reader, ProcessFork()).cached()

    return json.loads(await resolve_typed_time(get_history, {"text": text, **zone}))


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("10m", "2024-03-31T09:50:00Z"),
        ("10m ago", "2024-03-31T09:50:00Z"),
        ("11:53", "2024-03-31T09:53:00Z"),
        ("01:53", "2024-03-31T00:53:00Z"),
        # The log ends at 12:00 in Berlin, so 13:00 refers to the previous day, when Berlin was
        # still at UTC+1.
        ("13:00", "2024-03-30T12:00:00Z"),
        ("today", "2024-03-30T23:00:00Z"),
        ("2023-12-26 01:53", "2023-12-26T00:53:00Z"),
        ("20231226T0153", "2023-12-26T00:53:00Z"),
        ("2023-12-26 01:53 UTC", "2023-12-26T01:53:00Z"),
        ("01:53-05:00", "2024-03-31T06:53:00Z"),
        ("obs:1", "2023-11-14T22:13:20.001Z"),
        ("2020-01-01", "2019-12-31T23:00:00Z"),
    ],
)
async def test_a_typed_time_is_read_in_the_chosen_zone_and_counts_from_the_end_of_an_export(
    text, expected
):
    assert await resolve(text, tz="Europe/Berlin") == {"time_ms": to_ms(expected), "is_now": False}


async def test_the_default_zone_is_utc_and_now_is_the_present():
    assert (await resolve("01:53"))["time_ms"] == to_ms("2024-03-31T01:53:00Z")
    assert await resolve("now") == {"time_ms": to_ms(END), "is_now": True}


async def test_the_offset_of_the_browser_replaces_a_zone_that_the_server_does_not_know():
    found = await resolve("12:00", tz="Asia/Renamed", offset="330")
    assert found["time_ms"] == to_ms("2024-03-31T06:30:00Z")


@pytest.mark.parametrize("zone", ["Mars/Olympus", "../zone", "Europe", "a\0b", "x" * 5000])
async def test_an_unknown_zone_is_rejected(zone):
    with pytest.raises(BadSettings, match="is unknown: use UTC"):
        await resolve("12:00", tz=zone, offset="99999")


async def test_an_invalid_time_or_log_position_is_rejected():
    with pytest.raises(BadSettings, match="a number without a unit is ambiguous"):
        await resolve("10")
    with pytest.raises(NoSuchMoment, match="the log has no decision 45"):
        await resolve("dec:45")
