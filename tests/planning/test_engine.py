"""Simulations place pods like the real scheduler, although they record no deferrals."""

import pytest

from mcs.decisions.cycle import decide
from mcs.decisions.older_rules import rotating_cycle
from mcs.decisions.queue import reviews
from mcs.events.decisions import (
    Excluded,
    Exclusion,
    GroupTooLarge,
    PodDeferred,
    PodPlaced,
    SchedulerHeartbeat,
)
from mcs.events.frames import SCHEMA
from mcs.events.observations import PodGone
from mcs.planning import engine
from mcs.planning.estimate.workload_simulation import simulate_workload
from mcs.planning.forecast import forecast
from mcs.planning.what_if.recording_simulation import WhatIfChange, simulate_recording
from tests.log_builder import World, node, pod, proxy
from tests.planning import sample_workloads as samples
from tests.support.crowded_world import CrowdedWorld
from tests.support.cycles import SCHEMA_WITH_ROTATION, activate_schema, settle
from tests.support.priorities import POLICY
from tests.support.recordings import record

UIDS = {f"u{n}" for n in range(20)}
# In seed 21, `PodDeferred` events reach a cycle's size limit, which delays a `GroupChanged`.
FAST_SEEDS = (*range(4), 21)


def run_real_cycle(real, simulated):
    """Run a cycle on `real`, and copy its decisions to `simulated`, except for `PodDeferred`.

    Return the copied decisions, and whether the cycle ended early after a `PodDeferred` event.
    """
    events, is_complete = decide(real.state)
    others = tuple(each for each in events if not isinstance(each, PodDeferred))
    real._append(events or (SchedulerHeartbeat(),))
    simulated._append(others or (SchedulerHeartbeat(),))
    return others, not is_complete and bool(events) and isinstance(events[-1], PodDeferred)


@pytest.mark.parametrize(
    "seed",
    [
        *FAST_SEEDS,
        *(pytest.param(n, marks=pytest.mark.soak) for n in range(100) if n not in FAST_SEEDS),
    ],
)
@pytest.mark.parametrize("order", ["age", "fair"])
def test_a_scheduler_that_never_defers_makes_the_same_other_decisions(seed, order, monkeypatch):
    monkeypatch.setattr(reviews, "VERDICTS_PER_S", (64, 2)[seed % 2])
    real, simulated = (CrowdedWorld(seed, fair_sharing=order == "fair") for _ in range(2))

    for step in range(60):
        events = decide(simulated.state, defers=False).events
        expected, was_cut_short = run_real_cycle(real, simulated)
        # After a full cycle, the real scheduler continues at once with the remaining steps.
        while was_cut_short and len(expected) < len(events):
            remaining, was_cut_short = run_real_cycle(real, simulated)
            expected += remaining
        assert events == expected, step
        for world in real, simulated:
            world.carry_out(events)
            world.change()


def create_queue(schema=SCHEMA):
    """Return a world in which pods of 20 classes wait for a node that could run all of them."""
    world = activate_schema(World(POLICY), schema)
    world.join("c1", node(), pod("busy", "n1", 1000))
    world.proxies("c1", *(proxy(uid, cpu=1 + n) for n, uid in enumerate(sorted(UIDS))))
    return world


def test_a_real_cycle_defers_the_pods_that_a_simulated_cycle_has_refused():
    world = create_queue()

    assert decide(world.state, defers=False).events == ()
    assert {each.uid for each in world.cycle()} == UIDS


def test_an_estimate_ends_with_current_reasons_for_a_long_queue(monkeypatch):
    monkeypatch.setattr(reviews, "VERDICTS_PER_S", 1)
    gangs = (each for n in range(20) for each in samples.gang(f"g{n}", 2, at=1, cpu=3000))
    workload = samples.workload(samples.pod(cpu=4000, lasts=2), *gangs)

    result = simulate_workload(workload, "auto")

    assert [reasons for _, reasons in result.unschedulable] == [{"c1": GroupTooLarge()}] * 40


async def test_a_what_if_ends_with_current_reasons_for_a_long_queue(monkeypatch):
    monkeypatch.setattr(reviews, "VERDICTS_PER_S", 1)
    world = create_queue()
    settle(world)
    world.capacity("c1", node(cordoned=True))
    world.mark()

    outcome = simulate_recording(await record(world), WhatIfChange())

    assert outcome.waiting == {
        uid: {"c1": Excluded(reason=Exclusion.NODE_CORDONED)} for uid in UIDS
    }


@pytest.fixture
def older_log(monkeypatch):
    """Return a log whose scheduler evaluates one class per cycle, and whose node was just freed."""
    monkeypatch.setattr(rotating_cycle, "MAX_CLASSES", 1)
    world = create_queue(SCHEMA_WITH_ROTATION)
    world.capacity("c1", PodGone(uid="busy"))
    world.mark()
    return world


def test_a_dry_run_on_an_older_log_evaluates_all_classes(older_log):
    events = engine.decide_until_stable(older_log.state)

    assert {each.uid for each in events if isinstance(each, PodPlaced)} == UIDS


async def test_a_what_if_on_an_older_log_evaluates_all_classes(older_log):
    outcome = simulate_recording(await record(older_log), WhatIfChange())

    assert {each.uid for each in outcome.runs} == UIDS


def test_a_forecast_on_an_older_log_evaluates_all_classes(older_log):
    forecasts = forecast(older_log.state, UIDS)

    assert all(each.likely_s in {0, 1} for each in forecasts.values()), forecasts
    assert older_log.state.schema == SCHEMA_WITH_ROTATION
