"""An executor forgets ended placements, but only when no late event can revive them."""

import asyncio

import pytest

from mcs.agent.executor import retention
from mcs.events.decisions import SchedulerHeartbeat
from mcs.events.observations import DelegateGone, End
from mcs.testing.event_log import MemoryBroker
from mcs.testing.virtual_time import VirtualClock, run_virtually
from tests.decisions.placements import ID, gone, rejected, released
from tests.support.executor_target import TO_C1, Target, placed
from tests.support.members import Log
from tools.polling import eventually

FORGET_S = 20.0


@pytest.fixture(autouse=True)
def retention_period(quick, monkeypatch):
    monkeypatch.setattr(retention, "RETENTION_S", FORGET_S)


def create_target(end):
    """Return a target whose log has a placement with this end, and the sequence of the end."""
    log = Log()
    log.clock = VirtualClock()
    log.broker = MemoryBroker(log.clock)
    target = Target(log)
    target.decide(placed())
    return target, log.observe("c2", TO_C1, end)


@pytest.mark.parametrize("end", [rejected(), gone(End.SUCCEEDED)], ids=["rejected", "gone"])
def test_the_target_keeps_an_unreleased_placement_until_the_scheduler_has_read_its_end(end):
    async def scenario():
        target, sequence = create_target(end)
        placements = target.placements.ledger.placements
        async with target.acting():
            await asyncio.sleep(2 * FORGET_S)
            assert ID in placements

            target.log.decide(SchedulerHeartbeat(), based_on=sequence)
            await eventually(lambda: not placements, what="the placement is forgotten")
            assert target.creates == 0

    run_virtually(scenario())


def test_a_late_release_decision_for_a_forgotten_placement_leaves_no_state_behind():
    async def scenario():
        target, sequence = create_target(rejected())
        target.log.decide(SchedulerHeartbeat(), based_on=sequence)
        placements = target.placements.ledger.placements
        async with target.acting():
            await target.executor.ready.wait()
            await eventually(lambda: not placements, what="the placement is forgotten")

            await target.placements.decisions.wait_for_sequence(target.decide(released()))
            await eventually(lambda: not placements, what="the release is forgotten")
            assert target.placements.waiting == {}
            assert target.published(DelegateGone) == []

    run_virtually(scenario())


def test_a_repeated_release_does_not_make_the_target_forget_a_placement_early():
    async def scenario():
        target, _ = create_target(rejected())
        target.decide(released())
        async with target.acting():
            await asyncio.sleep(1)
            target.decide(released())
            await asyncio.sleep(FORGET_S / 2)
            assert ID in target.placements.ledger.placements

    run_virtually(scenario())
