"""Tests that a busy scheduler keeps its term, and that a failed scheduler is still replaced."""

import asyncio

import pytest

from mcs.events.decisions import ClusterLost
from mcs.scheduler.scheduler import Scheduler
from mcs.testing.event_log import AppendOutcome
from tests.log_builder import node, proxy
from tests.scheduler.terms import Terms
from tools.polling import eventually

# The default of `silence_s`, and a moment for the claim. All times in this module are virtual.
TAKEOVER_S = 2.01


def slow_down(process, cycle_s, restore_s=0):
    """Delay each cycle and each restore of a scheduler. The delay stands for computation."""
    scheduler = process.scheduler

    async def append_slowly(events):
        await asyncio.sleep(cycle_s * scheduler.active)
        await Scheduler._append(scheduler, events)

    async def restore_slowly():
        await asyncio.sleep(restore_s)
        await Scheduler._restore(scheduler)

    scheduler._append, scheduler._restore = append_slowly, restore_slowly


async def start(terms, count=2):
    """Start a cluster and schedulers. Return the schedulers, of which the first is active."""
    first = terms.start("s0")
    await eventually(lambda: first.active)
    terms.agents.join("c1", node(cpu=1_000_000))
    standbys = [terms.start(f"s{number}") for number in range(1, count)]
    await asyncio.sleep(3.1)
    return first, *standbys


@pytest.mark.parametrize(
    ("count", "cycle_s", "restore_s"),
    [
        *[(1, 3, 0), (2, 0.8, 2), (2, 1.5, 2), (2, 3, 2), (2, 3, 0.2), (2, 5, 0.2), (2, 5, 2)],
        # These cycles are longer than the timeout for a lost cluster.
        (3, 55, 2),
    ],
)
async def test_slow_cycles_cause_no_takeover_and_no_lost_cluster(count, cycle_s, restore_s):
    async with Terms() as terms:
        for process in await start(terms, count):
            slow_down(process, cycle_s, restore_s)
        for number in range(48):
            if number < 20:
                terms.agents.proxies("c1", proxy(f"u{number}"))
            terms.agents.heartbeat("c1")
            await asyncio.sleep(5)

        assert terms.terms == [1]
        assert len(terms.placements) == 20
        assert not terms.decided(ClusterLost)
        terms.verify()


@pytest.mark.parametrize("busy_s", [0, 1.3, 5, 6.1])
@pytest.mark.parametrize("failure", ["kill", "pause", "partition"])
async def test_a_scheduler_that_fails_while_busy_is_replaced_without_delay(failure, busy_s):
    async with Terms() as terms:
        first, second = await start(terms)
        slow_down(first, 30)
        await asyncio.sleep(busy_s)
        assert not second.active
        {"kill": first.kill, "pause": first.freeze, "partition": first.connection.cut}[failure]()
        await asyncio.sleep(TAKEOVER_S)

        assert second.active


@pytest.mark.parametrize("outcome", [AppendOutcome.LOST, AppendOutcome.UNSENT, "no response"])
async def test_a_scheduler_that_cannot_append_is_replaced_without_delay(outcome):
    async def hang(*_arguments, **_options):
        await asyncio.Event().wait()

    async with Terms() as terms:
        first, second = await start(terms)
        first.connection.fate = lambda _: outcome
        if outcome == "no response":
            first.connection.append = hang
        await asyncio.sleep(TAKEOVER_S)

        assert second.active


async def test_a_scheduler_that_never_finishes_a_cycle_is_replaced_after_a_minute():
    async with Terms() as terms:
        first, second = await start(terms)
        slow_down(first, 1e6)
        await asyncio.sleep(58)
        assert not second.active
        await asyncio.sleep(2 + TAKEOVER_S)

        assert second.active


async def test_the_busy_signal_of_a_replaced_scheduler_does_not_delay_the_next_takeover():
    async with Terms() as terms:
        first, second = await start(terms)
        slow_down(first, 50)
        await asyncio.sleep(3)
        first.connection.cut()
        await eventually(lambda: second.active)
        first.connection.mend()
        third = terms.start("s2")
        await asyncio.sleep(3)
        second.kill()
        await asyncio.sleep(TAKEOVER_S)

        assert third.active


async def test_a_standby_that_starts_or_resumes_during_a_slow_cycle_does_not_take_over():
    async with Terms() as terms:
        first, second = await start(terms)
        slow_down(first, 30)
        second.freeze()
        await asyncio.sleep(10)
        second.wake()
        terms.start("s2")
        await asyncio.sleep(30)

        assert terms.terms == [1]


async def test_a_scheduler_that_folds_an_idle_minute_at_once_keeps_its_term():
    async with Terms() as terms:
        (first,) = await start(terms, 1)
        first.kill()
        for _ in range(20):
            await asyncio.sleep(5)
            terms.agents.heartbeat("c1")
        terms.start("s1")
        terms.start("s2")
        await asyncio.sleep(20)

        assert terms.terms == [1, 2]


async def test_a_scheduler_with_fast_cycles_sends_no_busy_signal():
    subjects = []

    async with Terms() as terms:
        first, _ = await start(terms)

        async def record(subject, *_arguments, **_options):
            subjects.append(subject)

        first.connection.ask = record
        terms.agents.proxies("c1", proxy("u1"))
        await asyncio.sleep(120)

        assert terms.placements
        assert not subjects
