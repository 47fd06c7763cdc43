"""A scheduler starts from a snapshot and the log's tail as if it had folded the whole log."""

import asyncio
import logging
import re

import pytest

from mcs.errors import LogLost
from mcs.log.snapshot_format import decode_snapshot
from mcs.ports import Stream
from tests.log_builder import node, proxy
from tests.scheduler.terms import Terms
from tools.polling import eventually

OFTEN = {"snapshot_messages": 10, "snapshots_kept": 2}


async def some_history(terms, pods=12):
    """An active scheduler that places pods, saves snapshots, and is then killed."""
    first = terms.start("s1")
    await eventually(lambda: first.active)
    terms.agents.join("c1", node(cpu=100_000))
    for number in range(pods):
        terms.agents.proxies("c1", proxy(f"u{number}"))
        await eventually(lambda: len(terms.placements) == number + 1)  # noqa: B023 (awaited here)
    await eventually(lambda: len(terms.bucket) == 2)
    first.kill()
    return first


async def test_a_scheduler_starts_from_a_snapshot_and_the_tail_of_the_log(caplog):
    caplog.set_level(logging.INFO)
    async with Terms(**OFTEN) as terms:
        await some_history(terms)
        caplog.clear()
        second = terms.start("s2")
        terms.agents.proxies("c1", proxy("next"))
        await eventually(lambda: second.active)
        await eventually(lambda: "next.1" in terms.placements)

        begun = re.match(r"starting from snapshot at decision .* \+ (\d+) mes", caplog.messages[0])
        folded = re.match(r"folded (\d+) messages", caplog.messages[1])
        assert 0 < int(folded[1]) <= int(begun[1]) < 20, "only the tail"
        assert len(terms.placements) == 13
        terms.verify()


async def test_every_snapshot_equals_the_state_at_some_cycle_of_the_log_i3():
    async with Terms(**OFTEN | {"snapshots_kept": 100}) as terms:
        first = terms.start("s1")
        await eventually(lambda: first.active)
        terms.agents.join("c1", node(cpu=100_000))
        for number in range(12):
            terms.agents.proxies("c1", proxy(f"u{number}"))
            await asyncio.sleep(1)
        terms.verify()
        states = terms.states()

        assert len(terms.bucket) > 2
        for packed in terms.bucket.values():
            head, state = decode_snapshot(packed)
            assert state.digest() == states[head.decided.sequence + 1]


async def test_a_scheduler_that_loses_leadership_rebuilds_from_a_snapshot(caplog):
    caplog.set_level(logging.INFO)
    async with Terms(**OFTEN) as terms:
        await some_history(terms)
        second = terms.start("s2")
        await eventually(lambda: second.active)
        second.freeze()
        third = terms.start("s3")
        await eventually(lambda: third.active)
        caplog.clear()
        second.wake()
        await asyncio.sleep(5)

        assert "leadership lost" in caplog.text
        assert "starting from snapshot" in caplog.text
        assert second.scheduler.state.decided == third.scheduler.state.decided
        assert second.scheduler.state.digest() == terms.verify().digest()


async def test_a_start_without_a_valid_snapshot_folds_the_whole_log(caplog):
    async with Terms(**OFTEN) as terms:
        await some_history(terms)
        for name, packed in terms.bucket.items():
            terms.bucket[name] = packed[:-1] + b"!"
        second = terms.start("s2")
        await eventually(lambda: second.active)
        terms.agents.proxies("c1", proxy("next"))
        await eventually(lambda: "next.1" in terms.placements)

        assert caplog.text.count("the snapshot is damaged") == 2
        terms.verify()


async def test_a_scheduler_works_during_an_outage_of_the_snapshot_store(caplog):
    async with Terms(**OFTEN) as terms:
        first = terms.start("s1")
        first.snapshots.cut()
        await eventually(lambda: first.active)
        terms.agents.join("c1", node(cpu=100_000))
        for number in range(12):
            terms.agents.proxies("c1", proxy(f"u{number}"))
            await asyncio.sleep(1)

        assert len(terms.placements) == 12
        assert terms.bucket == {}
        assert "retrying at the next interval" in caplog.text
        first.snapshots.mend()
        await eventually(lambda: terms.bucket, timeout_s=400)


async def test_a_scheduler_warns_about_and_skips_a_snapshot_that_is_newer_than_the_log(caplog):
    async with Terms(**OFTEN) as terms:
        await some_history(terms)
        terms.broker.lose_tail(Stream.DECISIONS, 2)
        second = terms.start("s2")
        await eventually(lambda: second.active)

        assert caplog.text.count("may have lost its newest messages") == 2
        terms.verify()


async def test_a_replaced_stream_stops_the_scheduler():
    async with Terms() as terms:
        first = terms.start("s1")
        await eventually(lambda: first.active)
        first.freeze()
        for stream in Stream:
            terms.broker.replace(stream, f"another {stream}")
        another = terms.start("s2")
        await eventually(lambda: another.active)
        await eventually(lambda: len(terms.messages) > 10)
        first.wake()
        await eventually(first.task.done)

        with pytest.raises(LogLost, match="was replaced by another stream"):
            await first.task
