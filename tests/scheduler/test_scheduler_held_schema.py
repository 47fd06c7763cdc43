"""A scheduler can hold an older event schema. `tests/rollback` reads the result with old code."""

import asyncio

import pytest

from mcs.errors import BadSettings
from mcs.events import SCHEMA, codec
from mcs.events.decisions import Policy, PolicyActivated, SchedulerClaimed
from mcs.log.snapshot_format import decode_snapshot_header
from mcs.log.snapshots import load_newest_snapshot
from mcs.ports import Stream
from mcs.query.schema_status import read_schema_status
from mcs.query.versions import read_versions
from mcs.testing.snapshots import MemorySnapshots
from mcs.testing.virtual_time import VirtualClock
from tests.log_builder import node
from tests.scheduler.terms import Terms
from tests.support.aged_log import age_log
from tools.aging.history import LogAge
from tools.polling import eventually

BRIEF = {
    "policy": Policy(compact_every_s=30),
    "keep_s": 60.0,
    "trim_every_s": 5.0,
    "snapshot_every_s": 20.0,
}


async def take_over(terms, name, **settings):
    """Replace all schedulers with a new scheduler, and wait for its first clock tick."""
    for other in terms.processes.values():
        other.kill()
    process = terms.start(name, **BRIEF, **settings)
    await eventually(lambda: process.active)
    await asyncio.sleep(2)
    return process


async def read_status(terms, process):
    return await read_schema_status(terms.broker.connect(), process.scheduler.state)


async def write_old_log(terms, schema):
    age = LogAge(hours=80, heartbeat_s=300, pods_per_hour=1, schema=schema)
    await age_log(terms.broker, MemorySnapshots(terms.bucket), age=age)


def list_snapshot_schemas(terms):
    return {decode_snapshot_header(data).schema for data in terms.bucket.values()}


def list_decision_schemas(terms):
    return {codec.decode_decision(each.subject, each.data)[0].schema for each in terms.messages}


@pytest.mark.parametrize("held", [10, 20])
async def test_an_old_log_keeps_its_schema_through_trims_an_erasure_and_failovers(held):
    async with Terms() as terms:
        await write_old_log(terms, held)
        for name in ("s1", "s2"):
            start = terms.broker.streams[Stream.DECISIONS].first
            process = await take_over(terms, name, hold_schema=held)
            terms.agents.command(id=name, verb="erase", by="ann")
            await asyncio.sleep(120)

            assert terms.broker.streams[Stream.DECISIONS].first > start
            assert list_snapshot_schemas(terms) == list_decision_schemas(terms) == {held}
            assert (await read_status(terms, process)).can_roll_back


async def test_a_new_log_can_hold_the_schema_of_the_previous_release():
    async with Terms() as terms:
        terms.agents.join("c1", node())
        process = await take_over(terms, "s1", hold_schema=20)

        assert [event.schema for event in terms.decided(PolicyActivated)] == [20]
        assert process.scheduler.state.policy == BRIEF["policy"]
        assert (await read_status(terms, process)).can_roll_back


async def test_holding_the_newest_schema_changes_nothing():
    async with Terms() as terms:
        process = await take_over(terms, "s1", hold_schema=SCHEMA)

        assert process.scheduler.state.schema == SCHEMA
        assert not (await read_status(terms, process)).is_held


async def test_a_replica_without_the_setting_ends_the_hold_and_warns(caplog):
    async with Terms() as terms:
        await take_over(terms, "held", hold_schema=20)
        assert "activated event schema" not in caplog.text
        process = await take_over(terms, "other")

        assert process.scheduler.state.schema == SCHEMA
        assert not (await read_status(terms, process)).is_held
        assert f"activated event schema {SCHEMA} instead of schema 20" in caplog.text


async def test_a_late_hold_never_trims_the_log_to_a_snapshot_of_the_newer_schema():
    async with Terms() as terms:
        await take_over(terms, "held", hold_schema=20)
        await take_over(terms, "other")
        await asyncio.sleep(45)
        assert SCHEMA in list_snapshot_schemas(terms)
        process = await take_over(terms, "held again", hold_schema=20)

        for _ in range(40):
            assert (await read_status(terms, process)).can_roll_back
            await asyncio.sleep(3)
        assert list_snapshot_schemas(terms) == {20}


async def test_a_hold_after_a_trim_reopens_the_way_back_with_the_next_trim():
    async with Terms() as terms:
        await write_old_log(terms, SCHEMA)
        # The first trim of this scheduler is not due before the status has been read.
        process = await take_over(terms, "s1", hold_schema=20)
        status = await read_status(terms, process)

        assert (status.is_held, status.can_roll_back) == (True, False)
        assert "You cannot roll back yet" in status.describe_hold()
        await asyncio.sleep(120)
        assert (await read_status(terms, process)).can_roll_back
        assert list_snapshot_schemas(terms) == list_decision_schemas(terms) == {20}


@pytest.mark.parametrize("active", [0, 20, SCHEMA])
async def test_schema_10_cannot_be_held_in_a_new_log_or_after_a_later_schema(active):
    async with Terms() as terms:
        if active:
            (await take_over(terms, "s1", hold_schema=active)).kill()

        with pytest.raises(BadSettings, match=f"uses schema {active or SCHEMA}: hold schema 20"):
            await terms.start("s2", hold_schema=10).task
        assert 10 not in list_decision_schemas(terms)


async def test_a_standby_with_schema_10_exits_if_another_replica_activates_a_later_schema():
    async with Terms() as terms:
        await write_old_log(terms, 10)
        standby = terms.start("standby", hold_schema=10, silence_s=30)
        await asyncio.sleep(1)
        assert not standby.task.done()
        terms.start("other")

        with pytest.raises(BadSettings, match="cannot hold event schema 10"):
            await standby.task


async def test_the_log_and_the_snapshots_name_the_build_even_after_the_claim_was_trimmed():
    build = "0.1.0+0123456789ab.modified"
    async with Terms() as terms:
        await take_over(terms, "s1", build=build)
        events = terms.decided((SchedulerClaimed, PolicyActivated))
        assert [event.version for event in events] == [build, build]
        await asyncio.sleep(120)
        assert not terms.decided(SchedulerClaimed)

        log, snapshots = terms.broker.connect(), MemorySnapshots(terms.bucket)
        infos = {stream: await log.info(stream) for stream in Stream}
        start = await load_newest_snapshot(snapshots, log, VirtualClock(), infos)
        found = (await read_versions(log, start.state, snapshots)).scheduler

        assert (found.version, found.commit, found.modified) == ("0.1.0", "0123456789ab", True)
