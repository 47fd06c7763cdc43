"""Before schema 12, the search for victims had limits and continued in the next cycle."""

import msgspec
import pytest

from mcs.decisions.older_rules import capped_preemption
from mcs.decisions.recomputation import recompute_cycle
from mcs.events.decisions import PlacementWithdrawn, PodPlaced
from mcs.events.groups import Group
from tests.log_builder import World, delegate, node, pod
from tests.support.cycles import SCHEMA_WITH_ROTATION, activate_schema
from tests.support.priorities import POLICY, classes, placed, urgent


def federation(*clusters):
    """Return clusters with the given pods and classes, each with one node of 4 CPUs."""
    world = activate_schema(World(POLICY), SCHEMA_WITH_ROTATION)
    for number, there in enumerate(clusters, 1):
        world.join(f"c{number}", node(cpu=4000), *classes(), *there)
    return world


def full(*priorities):
    """Return pods of one CPU each that fill a node."""
    return [pod(f"p{n}", "n1", 1000, priority=each) for n, each in enumerate(priorities)]


def cycle_to_event(world, kind):
    """Run up to 40 cycles, and return the first event of this kind."""
    for _ in range(40):
        if found := [event for event in world.cycle() if isinstance(event, kind)]:
            return found[0]
        world.mark()
    return pytest.fail(f"no {kind.__name__}")


def hopeless():
    """Return high-priority pods of many classes that are too large for any node."""
    return [urgent(f"a{n}", 5000 + n) for n in range(9)]


def test_a_search_for_preemption_victims_continues_across_cycles_until_it_covers_every_cluster(
    monkeypatch,
):
    monkeypatch.setattr(capped_preemption, "MAX_PODS", 4)
    world = federation(full(2000, 2000, 0, 2000), full(2000, 2000, 2000, 0), full(0, 0, 0, 2000))
    world.proxies("c1", urgent())
    assert cycle_to_event(world, PodPlaced).target == "c3"


def test_the_per_cycle_limit_on_nodes_searched_for_preemption_never_splits_a_pod_group(monkeypatch):
    monkeypatch.setattr(capped_preemption, "MAX_NODES", 0)
    world = federation(full(0, 0, 0, 0), full(0, 0, 0, 0))
    group = {"group": Group(name="g", size=2)}
    mixed = [urgent("a", 1000, **group), urgent("b", 2000, **group)]
    assert placed(world, *mixed, urgent("c", 1500)).keys() == {"a", "b"}
    assert placed(world).keys() == {"c"}


def test_unschedulable_high_priority_pods_do_not_block_later_pods(monkeypatch):
    monkeypatch.setattr(capped_preemption, "MAX_NODES", 1)
    world = federation(full(2000, 2000, 0, 2000), full(2000, 2000, 2000, 0))
    world.proxies("c1", *hopeless(), urgent("b", 1000))
    assert cycle_to_event(world, PodPlaced).uid == "b"


def test_a_cycle_that_moves_preempting_pods_can_be_recomputed_from_the_log(monkeypatch):
    monkeypatch.setattr(capped_preemption, "MAX_NODES", 4)
    world = federation(full(0, 0, 0, 0), full(0, 0, 0, 0))
    assert len(placed(world, urgent("u"), urgent("v"))) == 2
    stuck = [delegate(f"{uid}.1", problem="No preemption victims found") for uid in "uv"]
    world.delegates("c1", "c1", *stuck)
    world.proxies("c1", *hopeless()[:2])
    while world.cycle():
        pass
    world.tick(31)
    before = world.replay()
    assert [type(event) for event in world.cycle()] == [PlacementWithdrawn] * 2

    *_, (*_, frame) = world.decisions
    expected = msgspec.structs.replace(frame, schema=SCHEMA_WITH_ROTATION)
    assert [*recompute_cycle(before, frame).frames] == [expected]


def test_unschedulable_high_priority_pods_do_not_keep_a_stuck_pod_from_moving_to_another_cluster(
    monkeypatch,
):
    monkeypatch.setattr(capped_preemption, "MAX_NODES", 1)
    world = federation(full(0, 0, 0, 0), full(0, 0, 0, 0))
    assert placed(world, urgent()) == {"u": ("c1", ("p2", "p3"))}
    world.delegates("c1", "c1", delegate("u.1", problem="No preemption victims found"))
    world.proxies("c1", *hopeless())
    world.tick(31)
    assert cycle_to_event(world, PlacementWithdrawn).uid == "u"
