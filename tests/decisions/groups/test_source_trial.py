"""The source decides whether it can run a gang for which every cluster seems too small."""

import pytest

from mcs.events.decisions import PlacementWithdrawn
from mcs.events.observations import DelegateGone, End, Phase
from mcs.runtime.timestamps import format_metav1_time
from tests.decisions.gang_world import GangWorld, all_in
from tests.log_builder import node, pod
from tests.support.delegate_reports import send
from tests.support.partial_groups import JOB


def create_gang(world, kind=JOB):
    created = format_metav1_time(world.now_ns // 10**9)
    world.create("a0 a1", **kind, size=2, may_stay=True, created=created)
    world.wait(40)
    assert world.place() == {}
    world.wait(10)
    return world


def list_withdrawn(world):
    return [each.uid for each in world.settle() if isinstance(each, PlacementWithdrawn)]


def test_the_source_tries_the_gang_once_and_the_gang_then_waits_for_any_cluster():
    world = create_gang(GangWorld(0, 1))
    assert world.place() == all_in("c1", "a0 a1")
    world.report("a0 a1", Phase.PENDING, problem="0/1 nodes are available")
    world.wait(31)

    assert list_withdrawn(world) == ["a0", "a1"]
    send(world, "a0 a1", DelegateGone, end=End.NEVER_CREATED)
    world.wait(600)
    assert world.place() == {}
    world.capacity("c2", node(cpu=400))
    assert world.place() == all_in("c2", "a0 a1")


def test_the_gang_stays_while_the_autoscaler_of_the_source_adds_nodes():
    world = create_gang(GangWorld(0, 1))
    world.place()
    world.report("a0 a1", Phase.PENDING, problem="0/1 nodes are available", awaits_node=True)
    world.wait(500)

    assert list_withdrawn(world) == []


@pytest.mark.parametrize(("local_slots", "kind"), [(1, JOB), (0, {})], ids=["in part", "bare"])
def test_there_is_no_trial_that_could_leave_the_gang_partly_running(local_slots, kind):
    assert create_gang(GangWorld(local_slots, 1), kind).place() == {}


def test_a_gang_keeps_its_place_in_the_queue_while_a_busy_cluster_is_large_enough():
    world = GangWorld(0, 2)
    world.capacity("c2", pod("other", "n1", 200))
    assert create_gang(world).place() == {}

    world.capacity("c2", node(cpu=200))

    assert world.place() == all_in("c1", "a0 a1")
