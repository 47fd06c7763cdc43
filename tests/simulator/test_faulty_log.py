"""`FaultyLog` injects faults into appends, reads and requests."""

import asyncio
from collections import Counter

import pytest

from mcs.errors import AppendRejected, LogLost, Unavailable, Uncertain
from mcs.kubernetes.kinds import NAMESPACES
from mcs.ports import Stream
from mcs.testing.virtual_time import run_virtually
from simulator.faulty_log import (
    MAX_APPEND_DELAY_S,
    RESPONSE_TIMEOUT_S,
    FaultySnapshots,
    SkewedClock,
)
from simulator.process_log import LOSS_RECHECK_S
from tests.simulator.process_fixture import TICKS, ProcessFixture

SAVED = b"a state"


def test_messages_arrive_once_and_in_order_without_faults():
    async def main():
        fixture = ProcessFixture()
        reader = await fixture.log.read(Stream.OBSERVATIONS)
        for number in range(20):
            assert await fixture.log.append([(TICKS, b"%d" % number)]) == number + 1
        assert [stored.data for stored in await reader.next()] == fixture.stored
        assert len(fixture.stored) == len(fixture.observer.acknowledgements) == 20
        assert fixture.observer.reads == [("p", "mcs.obs.>")]
        with pytest.raises(AppendRejected):
            await fixture.log.append([(TICKS, b"x")], expected_last=3)

    run_virtually(main())


def test_injected_faults_make_appends_fail_get_lost_go_unacknowledged_or_arrive_late():
    async def main():
        fixture, outcomes = ProcessFixture(), Counter()
        fixture.faults.appends["p"] = 100
        for number in range(60):
            try:
                await fixture.log.append([(TICKS, b"%d" % number)])
            except Unavailable:
                outcomes["unsent"] += 1
            except Uncertain:
                outcomes["uncertain"] += 1
        await asyncio.sleep(RESPONSE_TIMEOUT_S + MAX_APPEND_DELAY_S)
        assert set(outcomes) == {"unsent", "uncertain"}
        kinds = {"append lost", "append unanswered", "append late"}
        assert kinds <= set(fixture.faults.counts)
        stored_anyway = outcomes["uncertain"] - fixture.faults.counts["append lost"]
        assert len(fixture.stored) == len(set(fixture.stored)) == stored_anyway
        # Some appends were stored late, and therefore out of order.
        assert fixture.stored != sorted(fixture.stored, key=int)

    run_virtually(main())


def test_a_disconnected_process_can_neither_append_to_the_log_nor_read_it():
    async def main():
        fixture = ProcessFixture()
        reader = await fixture.log.read(Stream.OBSERVATIONS)
        fixture.log.connection.cut()
        with pytest.raises(Unavailable):
            await fixture.log.append([(TICKS, b"x")])
        fixture.broker.store([(TICKS, b"y")])
        assert await reader.next(timeout_s=3) == []
        fixture.log.connection.mend()
        assert [stored.data for stored in await reader.next(timeout_s=3)] == [b"y"]

    run_virtually(main())


def test_cancelled_read_loses_no_messages():
    async def main():
        fixture = ProcessFixture()
        fixture.faults.delivery_s["p"] = 3.0
        reader = await fixture.log.read(Stream.OBSERVATIONS)
        fixture.broker.store([(TICKS, b"x")])
        found = []
        while not found:
            waiting = asyncio.create_task(reader.next())
            done, _ = await asyncio.wait({waiting}, timeout=0.5)
            waiting.cancel()
            await asyncio.wait({waiting})
            found = [waiting.result() for waiting in done]
        assert [stored.data for stored in found[0]] == [b"x"]

    run_virtually(main())


def test_a_dead_process_reads_and_writes_nothing():
    async def main():
        fixture = ProcessFixture()
        reader = await fixture.log.read(Stream.OBSERVATIONS)
        fixture.instance.kill()
        fixture.log.disconnect()
        for work in (
            fixture.log.append([(TICKS, b"x")]),
            fixture.log.info(Stream.OBSERVATIONS),
            reader.next(),
            fixture.cluster.create(NAMESPACES, {"metadata": {"name": "n"}}),
        ):
            with pytest.raises(asyncio.CancelledError):
                await work
        await asyncio.sleep(1)
        assert fixture.stored == []
        assert fixture.observer.object_writes == []

    run_virtually(main())


def test_injected_faults_drop_or_duplicate_nats_requests():
    async def main():
        fixture, received = ProcessFixture(), []

        async def reply(subject, data):
            received.append(data)
            return data

        await fixture.broker.connect().answer("mcs.ctl.c1.>", reply)
        assert await fixture.log.ask("mcs.ctl.c1.x.resync", b"0") == b"0"
        fixture.faults.requests = 100
        answered = 0
        for number in range(1, 30):
            try:
                answered += await fixture.log.ask("mcs.ctl.c1.x.resync", b"%d" % number) != b""
            except Unavailable:
                continue
        assert 0 < answered < 29
        assert len(received) == 1 + 2 * answered

    run_virtually(main())


def test_the_faulty_snapshot_store_corrupts_some_of_the_snapshots_that_it_saves():
    async def main():
        fixture = ProcessFixture()
        snapshots = FaultySnapshots(
            fixture.instance, fixture.log.connection, fixture.bucket, fixture.faults
        )
        for number in range(60):
            await snapshots.save(f"s{number}", SAVED)
        damaged = [name for name in await snapshots.names() if await snapshots.load(name) != SAVED]
        assert len(damaged) == fixture.faults.counts["snapshot damaged"] > 0
        await snapshots.delete("s1")
        assert len(fixture.bucket) == 59
        fixture.log.connection.cut()
        with pytest.raises(Unavailable):
            await snapshots.names()

    run_virtually(main())


def test_clock_skew_affects_the_wall_clock_but_not_the_monotonic_clock():
    async def main():
        fixture = ProcessFixture()
        clock = SkewedClock(fixture.instance, fixture.clock, skew_s=-4.0)
        assert clock.now() == pytest.approx(fixture.clock.now() - 4)
        await clock.sleep(10)
        assert clock.monotonic() == pytest.approx(10)

    run_virtually(main())


def test_an_append_by_a_process_that_has_seen_lost_messages_is_reported_to_the_checkers():
    async def main():
        fixture = ProcessFixture()
        await fixture.log.append([(TICKS, b"1")])
        assert (
            fixture.log.written
            == fixture.log.known
            == {Stream.OBSERVATIONS: 1, Stream.DECISIONS: 0}
        )
        fixture.broker.lose_tail(Stream.OBSERVATIONS, 0)
        assert fixture.observer.appends_after_loss == []
        fixture.log.ahead_of_log = True
        await fixture.log.append([(TICKS, b"2")])
        assert fixture.observer.appends_after_loss == [("p", Stream.OBSERVATIONS, 1)]

    run_virtually(main())


def test_a_simulated_reader_waits_for_the_recheck_delay_before_it_reports_lost_messages():
    async def main():
        fixture = ProcessFixture()
        for each in b"1", b"2":
            await fixture.log.append([(TICKS, each)])
        reader = await fixture.log.read(Stream.OBSERVATIONS)
        await reader.next()
        fixture.broker.lose_tail(Stream.OBSERVATIONS, 1)
        begun_s = fixture.clock.monotonic()
        with pytest.raises(LogLost):
            await reader.next()
        assert fixture.clock.monotonic() - begun_s >= LOSS_RECHECK_S

    run_virtually(main())
