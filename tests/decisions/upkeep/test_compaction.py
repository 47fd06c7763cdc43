"""Compactions and summaries keep the part of the log that a starting agent reads short."""

import pytest

from mcs.decisions.upkeep import compaction
from mcs.events.decisions import (
    CompactionCompleted,
    CompactionStarted,
    DelegateUpdated,
    PlacementRestated,
    PodDeferred,
    Policy,
    SchedulerHeartbeat,
)
from mcs.events.observations import Phase
from mcs.projections.ledger import Ledger, LedgerEvent
from tests.log_builder import World, delegate, node, proxy


def settle(world):
    events = []
    while cycle := world.cycle():
        events += cycle
    return events


def select(events, kind):
    return [event for event in events if isinstance(event, kind)]


def report_statuses(world, count):
    for _ in range(count):
        world.delegates("c2", "c1", delegate("u0.1", node="n1", phase=Phase.RUNNING))


@pytest.fixture
def world():
    """Ten running pods, in a log whose first compaction has just completed."""
    world = World(Policy(summary_messages=10))
    world.join("c1", roles=("source",))
    world.join("c2", node(cpu=10_000))
    world.proxies("c1", *(proxy(f"u{number}") for number in range(10)))
    world.cycle()
    world.tick(0.01, times=10)
    assert select(settle(world), CompactionCompleted)
    return world


def test_heartbeats_cause_summaries_but_no_compaction(world):
    for _ in range(3):
        world.tick(0.01, times=100)

        (event,) = settle(world)

        assert [cluster.name for cluster in event.summary.clusters] == ["c1", "c2"]
        assert event.summary.compaction == world.state.compaction.completed
    world.replay()


def test_an_extra_compaction_waits_until_the_events_far_outnumber_the_pods(world):
    report_statuses(world, 60)
    assert not select(settle(world), CompactionStarted)

    report_statuses(world, 20)
    events = settle(world)

    assert [each.is_extra for each in select(events, CompactionStarted)] == [True]
    assert len(select(events, PlacementRestated)) == 10
    newest = select(events, SchedulerHeartbeat)[-1]
    assert newest.summary.compaction == select(events, CompactionCompleted)[0].started
    world.replay()


def test_extra_compactions_do_not_postpone_the_daily_one(world):
    starts = []
    for _ in range(3):
        world.tick(9 * 3600)
        report_statuses(world, 100)
        starts += select(settle(world), CompactionStarted)

    assert [compaction.needs_base_snapshot(each) for each in starts] == [False, False, True]


def test_a_compaction_restates_every_deferral_once_over_several_cycles(world, monkeypatch):
    monkeypatch.setattr(compaction, "MAX_PLACEMENTS", 3)
    world.proxies("c1", *(proxy(f"w{number}", cpu=50_000 + number % 2) for number in range(8)))
    deferrals = {each.uid: each.reasons for each in select(settle(world), PodDeferred)}

    report_statuses(world, 200)
    restated = select(settle(world), PodDeferred)

    assert all(each.is_restated for each in restated)
    assert [(each.uid, each.reasons) for each in restated] == sorted(deferrals.items())
    world.replay()


def test_a_compaction_does_not_restate_a_deferral_that_the_same_cycle_replaces(world):
    world.proxies("c1", proxy("waiting", cpu=50_000))
    settle(world)
    report_statuses(world, 200)
    assert select(world.cycle(), CompactionStarted)
    world.proxies("c1", proxy("waiting", cpu=9500))

    events = world.cycle()

    assert [each.is_restated for each in select(events, PodDeferred)] == [False]
    assert select(events, CompactionCompleted)


def test_a_restatement_does_not_undo_an_update_in_the_same_cycle(world):
    report_statuses(world, 100)
    assert select(world.cycle(), CompactionStarted)
    world.proxies("c1", proxy("u0", digest="d2"))

    events = world.cycle()

    assert select(events, DelegateUpdated)
    assert select(events, PlacementRestated)
    ledger = Ledger()
    for event in select(events, LedgerEvent):
        ledger.apply(event)
    assert ledger.placements["u0.1"].digest == "d2"
