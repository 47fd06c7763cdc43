"""The active scheduler trims the log, and nothing that is needed is lost."""

import asyncio
import logging

import pytest

from mcs.errors import NewerFormat, Unavailable
from mcs.events.decisions import (
    CompactionCompleted,
    CompactionStarted,
    PlacementRestated,
    Policy,
)
from mcs.events.observations import OperatorAction, Phase
from mcs.log.placement_ledger import PlacementLedger
from mcs.ports import Stream
from mcs.projections.state import RULES
from mcs.query.audit.verify import load_earliest_snapshot, verify_streams
from mcs.testing.snapshots import MemorySnapshots
from tests.histories.later_versions import raise_number
from tests.log_builder import delegate, node, proxy
from tests.scheduler.terms import Terms
from tests.support.snapshots import forged
from tools.polling import eventually

BRIEF = {
    "policy": Policy(compact_every_s=30),
    "keep_s": 60.0,
    "trim_every_s": 5.0,
    "snapshot_every_s": 20.0,
}


def first(terms, stream):
    return terms.broker.streams[stream].first


async def long_history(terms):
    """Start a scheduler and a long-running pod, and wait until the log has been trimmed."""
    scheduler = terms.start("s1")
    await eventually(lambda: scheduler.active)
    terms.agents.join("c1", node(cpu=100_000))
    terms.agents.proxies("c1", proxy("old"))
    await eventually(lambda: terms.placements == ["old.1"])
    running = delegate("old.1", node="n1", phase=Phase.RUNNING)
    terms.agents.delegates("c1", "c1", running)
    await eventually(lambda: first(terms, Stream.OBSERVATIONS) > 1, timeout_s=120)
    return scheduler


async def test_the_log_is_trimmed_and_a_new_scheduler_starts_from_what_is_left(caplog):
    caplog.set_level(logging.INFO)
    async with Terms(**BRIEF) as terms:
        first_one = await long_history(terms)
        assert "trimmed the log: it begins at decision" in caplog.text
        assert first(terms, Stream.DECISIONS) > 1
        first_one.kill()
        second = terms.start("s2")
        await eventually(lambda: second.active)
        terms.agents.proxies("c1", proxy("new"))
        await eventually(lambda: "new.1" in terms.placements)
        assert second.scheduler.state.ledger.placements["old.1"].started
        assert [name for name in terms.bucket if name.startswith("base-")]


@pytest.mark.parametrize(("name", "by"), [("RULES", 2), ("SCHEMA", 2)])
async def test_a_scheduler_upgraded_across_several_versions_starts_from_a_trimmed_log(
    name, by, monkeypatch
):
    async with Terms(**BRIEF) as terms:
        (await long_history(terms)).kill()
        raise_number(monkeypatch, name, by)
        second = terms.start("s2")
        await eventually(lambda: second.active)
        terms.agents.proxies("c1", proxy("new"))
        await eventually(lambda: "new.1" in terms.placements)
        assert second.scheduler.state.ledger.placements["old.1"].started


async def test_a_scheduler_too_old_for_a_trimmed_log_reports_the_required_version():
    async with Terms(**BRIEF) as terms:
        (await long_history(terms)).kill()
        for name, packed in terms.bucket.items():
            terms.bucket[name] = forged(packed, rules=RULES + 1, version="9.9")
        second = terms.start("s2")
        await eventually(second.task.done)

        with pytest.raises(NewerFormat) as refused:
            await second.task
        assert "written by a newer mcs: format 1" in str(refused.value)
        assert "use mcs 9.9 or later" in str(refused.value)
        assert "damaged" not in str(refused.value)
        assert "lost" not in str(refused.value)


async def test_a_scheduler_waits_for_the_snapshot_store_if_the_log_is_trimmed(caplog):
    async with Terms(**BRIEF) as terms:
        (await long_history(terms)).kill()
        second = terms.start("s2")
        second.snapshots.cut()
        await asyncio.sleep(30)
        assert not second.active
        assert "the log was trimmed" in caplog.text
        second.snapshots.mend()
        await eventually(lambda: second.active)


async def test_a_base_snapshot_from_a_newer_version_is_not_deleted(caplog):
    async with Terms(**BRIEF) as terms:
        scheduler = terms.start("s1")
        await eventually(lambda: scheduler.active)
        terms.agents.join("c1", node(cpu=100_000))
        await eventually(lambda: any(name.startswith("base-") for name in terms.bucket))
        (name,) = (name for name in terms.bucket if name.startswith("base-"))
        terms.bucket[name] = forged(terms.bucket[name], format=99)
        await eventually(
            lambda: "cannot trim the log: written by a newer mcs" in caplog.text, timeout_s=120
        )

        assert name in terms.bucket


async def test_an_agent_recovers_its_placements_from_a_trimmed_log():
    async with Terms(**BRIEF) as terms:
        await long_history(terms)
        assert terms.decided(CompactionCompleted)
        assert {each.placement for each in terms.decided(PlacementRestated)} == {"old.1"}
        for ledger in (PlacementLedger.for_target, PlacementLedger.for_source):
            placements = ledger(terms.broker.connect(), "c1")
            reading = asyncio.create_task(placements.run())
            await placements.wait_until_caught_up()
            reading.cancel()
            old = placements.ledger.placements["old.1"]
            assert (old.started, old.live, old.decided) == (True, True, 2)
            assert old.seen.phase is Phase.RUNNING


async def test_an_operators_erase_command_trims_all_earlier_events_from_the_log():
    async with Terms(keep_s=1e6, trim_every_s=1e6, snapshot_every_s=20.0) as terms:
        scheduler = terms.start("s1")
        await eventually(lambda: scheduler.active)
        terms.agents.join("c1", node(cpu=100_000))
        terms.agents.proxies("c1", proxy("old"))
        await eventually(lambda: terms.placements == ["old.1"])
        await eventually(lambda: terms.bucket)
        stale = set(terms.bucket)
        commanded = terms.agents.command(id="1", verb=OperatorAction.ERASE, by="ann")
        await eventually(lambda: first(terms, Stream.OBSERVATIONS) > 1)
        assert first(terms, Stream.OBSERVATIONS) > commanded
        assert terms.decided(CompactionStarted)[0].erased_by == "ann"
        await eventually(lambda: not stale & set(terms.bucket))

        findings = await verified(terms)
        assert (findings.is_fully_verified, findings.erased_by) == (True, "ann")
        begins = first(terms, Stream.DECISIONS)
        await asyncio.sleep(300)
        # An erase command triggers only one trim.
        assert first(terms, Stream.DECISIONS) == begins


async def test_an_erasure_deletes_the_name_index_before_the_events_and_only_once():
    async with Terms(keep_s=1e6, trim_every_s=1e6) as terms:
        scheduler = terms.start("s1")
        await eventually(lambda: scheduler.active)
        terms.agents.join("c1", node())
        await scheduler.snapshots.name_index.save(0, b"old names")
        terms.agents.command(id="1", verb=OperatorAction.ERASE, by="ann")
        await eventually(lambda: first(terms, Stream.OBSERVATIONS) > 1)
        assert not scheduler.snapshots.name_index.shards

        scheduler.kill()
        successor = terms.start("s2")
        await successor.snapshots.name_index.save(0, b"new names")
        await eventually(lambda: successor.active)
        await asyncio.sleep(30)
        assert successor.snapshots.name_index.shards


@pytest.mark.parametrize("fault", ["slow snapshot", "failed request"])
async def test_an_erasure_does_not_wait_for_the_next_regular_trim(monkeypatch, fault):
    save, names, failures = MemorySnapshots.save, MemorySnapshots.names, []

    async def save_slowly(self, name, data):
        await asyncio.sleep(10)
        await save(self, name, data)

    async def fail_briefly(self):
        if not failures and any("base" in name for name in self.bucket):
            failures.append(asyncio.get_running_loop().time())
        if failures and asyncio.get_running_loop().time() < failures[0] + 3:
            raise Unavailable("NATS did not respond")
        return await names(self)

    if fault == "slow snapshot":
        monkeypatch.setattr(MemorySnapshots, "save", save_slowly)
    else:
        monkeypatch.setattr(MemorySnapshots, "names", fail_briefly)
    async with Terms(keep_s=1e6, trim_every_s=1e6) as terms:
        scheduler = terms.start("s1")
        await eventually(lambda: scheduler.active)
        terms.agents.join("c1", node())
        commanded = terms.agents.command(id="1", verb=OperatorAction.ERASE, by="ann")

        await eventually(lambda: first(terms, Stream.OBSERVATIONS) > commanded, timeout_s=60)


async def verified(terms):
    log = terms.broker.connect()
    start = await load_earliest_snapshot(MemorySnapshots(terms.bucket), log)
    return await verify_streams(log, now_s=0.0, start=start)


async def test_a_full_log_is_trimmed_early_and_scheduling_continues():
    async with Terms(
        policy=Policy(compact_every_s=30), keep_s=1e6, trim_every_s=1e6, snapshot_every_s=20.0
    ) as terms:
        scheduler = terms.start("s1")
        await eventually(lambda: scheduler.active)
        terms.agents.join("c1", node(cpu=100_000))
        await eventually(lambda: terms.decided(CompactionCompleted), timeout_s=120)
        stored = sum(len(each.messages) for each in terms.broker.streams.values())
        terms.broker.max_messages = stored + 20
        await eventually(lambda: first(terms, Stream.OBSERVATIONS) > 1, timeout_s=120)

        terms.agents.proxies("c1", proxy("new"))
        await eventually(lambda: "new.1" in terms.placements)
