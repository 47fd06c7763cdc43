"""The checkers pass a federation without faults, and detect defects that are planted in it."""

import asyncio
import logging

import pytest
from msgspec.structs import replace

from mcs.ports import Stream
from mcs.testing.event_log import MemoryBroker
from mcs.testing.virtual_time import VirtualClock, run_virtually
from simulator.checkers import Checkers, Violation
from simulator.cluster_plan import ClusterPlan
from simulator.plan import Burst, DeletePod, Plan
from simulator.runner import run
from simulator.world import World
from tests.simulator.checkers.checked_world import KEYS

CLUSTERS = (
    ClusterPlan(name="c1", nodes=(1000,)),
    ClusterPlan(name="c2", nodes=(1000, 500), roles=("target",)),
)
WORK = (
    Burst(at_s=5.0, cluster="c1", name="many", count=6, milli=300, run_s=4.0),
    Burst(at_s=6.0, cluster="c1", name="bad", count=1, milli=100, run_s=2.0, exit_code=3),
    Burst(at_s=6.0, cluster="c1", name="never", count=1, milli=5000, run_s=2.0),
    Burst(at_s=7.0, cluster="c1", name="nowhere", count=1, milli=100, run_s=2.0, selector=True),
    DeletePod(at_s=8.0, number=1),
)
PLAN = Plan(
    seed=7,
    clusters=CLUSTERS,
    schedulers=1,
    lost_after_s=20,
    fault_phase_s=15.0,
    workload=WORK,
    faults=(),
)


@pytest.fixture(autouse=True)
def _disable_logging():
    logging.disable(logging.CRITICAL)
    yield
    logging.disable(logging.NOTSET)


@pytest.fixture
def created_checkers(monkeypatch):
    """Collect the `Checkers` of every world that the test creates."""
    created = []

    class CollectedCheckers(Checkers):
        def __init__(self, *args, **options):
            super().__init__(*args, **options)
            created.append(self)

    monkeypatch.setattr("simulator.world.Checkers", CollectedCheckers)
    return created


def test_run_without_faults_has_no_violations(created_checkers):
    outcome = run(PLAN)

    (checkers,) = created_checkers
    assert outcome.failure == ""
    assert checkers.pods == 9
    checker = checkers.journal.checker
    assert checker.cycles >= 10
    assert len(checker.reference_state.placed) >= 6
    phases = [pod.phase for pod in checkers.history.proxies.values() if not pod.gone]
    assert phases.count("Pending") == 2
    assert phases.count("Failed") == 1
    assert phases.count("Succeeded") >= 4


def test_the_state_of_a_running_scheduler_is_compared_with_the_replayed_state(created_checkers):
    async def main():
        world = World(PLAN)
        async with asyncio.TaskGroup() as tasks:
            running = tasks.create_task(world.run())
            await asyncio.sleep(12.0)
            (scheduler,) = world.schedulers.values()
            assert scheduler.state.decided.sequence > 1
            world.checkers.compare_with_replay("scheduler-1", scheduler.state)
            world.checkers.check()
            scheduler.state.membership.members["c1"].cordoned = True
            world.checkers.compare_with_replay("scheduler-1", scheduler.state)
            with pytest.raises(Violation) as raised:
                world.checkers.check()
            assert raised.value.invariant == "I3"
            assert "members[c1].cordoned is False, not True" in raised.value.text
            running.cancel()

    run_virtually(main())


def run_with_defect(monkeypatch, where, broken, plan=PLAN):
    monkeypatch.setattr(where, broken)
    outcome = run(plan)
    return outcome.invariant, outcome.failure


def test_i5_scheduler_that_forgets_bookings_is_a_violation(monkeypatch):
    broken = "mcs.decisions.evaluation.evaluator.Evaluator._book_node"
    # Many pods wait, so one cycle offers the room of an ended pod to several of them.
    plan = replace(PLAN, workload=(replace(WORK[0], count=12),))
    invariant, text = run_with_defect(monkeypatch, broken, lambda *_: None, plan)

    assert invariant == "I5", text


def test_the_invariant_checkers_also_check_messages_stored_before_they_started():
    async def main():
        broker = MemoryBroker(VirtualClock())
        broker.store([("mcs.dec._._", b"not a frame")])
        checkers = Checkers(broker, {}, KEYS)
        with pytest.raises(Violation) as raised:
            checkers.check()
        assert raised.value.invariant == "I4"
        assert "decision 1 cannot be read" in str(raised.value)
        assert checkers.journal.get_last_sequence(Stream.DECISIONS) == 1

    run_virtually(main())
