"""A pod that fits nowhere goes to a cluster where it can preempt lower-priority pods."""

import pytest

from mcs.events.decisions import PlacementWithdrawn, PodDeferred
from mcs.events.groups import Group
from mcs.events.node_pools import NodePoolObserved
from mcs.events.observations import DelegateGone, End
from tests.log_builder import World, delegate, node, pod
from tests.support.priorities import POLICY, classes, placed, urgent

SCHEMA_WITH_PRIORITIES = 5


def federation(*clusters):
    """Return clusters with the given pods and classes, each with one node of 4 CPUs."""
    world = World(POLICY)
    for number, there in enumerate(clusters, 1):
        world.join(f"c{number}", node(cpu=4000), *classes(), *there)
    return world


def full(*priorities):
    """Return pods of one CPU each that fill a node."""
    return [pod(f"p{n}", "n1", 1000, priority=each) for n, each in enumerate(priorities)]


def test_free_capacity_is_preferred_to_preemption():
    assert placed(federation(full(0, 0, 0, 0), ()), urgent()) == {"u": ("c2", ())}


def test_preemption_prefers_the_lowest_priority_and_then_the_fewest_victims():
    low = federation(full(5, 5, 5, 5), full(7, 1, 2, 9), full(0, 3, 3, 3))
    assert placed(low, urgent()) == {"u": ("c2", ("p2", "p1"))}

    few = federation(full(5, 5, 5, 5), [pod("big", "n1", 4000, priority=5)])
    assert placed(few, urgent()) == {"u": ("c2", ("big",))}


def test_delegates_are_preempted_by_their_priority_in_the_target():
    world = federation((), ())
    first = placed(world, *[urgent(f"b{n}", cpu=4000, name="batch") for n in range(2)])
    assert [target for target, _ in first.values()] == ["c1", "c2"]
    world.capacity("c2", *classes(batch="1000"))

    assert placed(world, urgent()) == {"u": ("c1", ("b0.1",))}


@pytest.mark.parametrize("name", ["", "polite", "batch"])
def test_a_pod_preempts_only_lower_priorities_and_only_if_its_priority_class_allows_it(name):
    world = federation(full(0, 0, 0, 0))
    assert placed(world, urgent(name=name)) == {}


def test_preemption_policy_never_in_the_source_also_prevents_preemption_in_a_target():
    world = federation((), full(0, 0, 0, 0))
    world.capacity("c1", *classes(urgent="1000;Never"), pod("p", "n1", 4000))
    assert placed(world, urgent()) == {}


def test_a_pod_without_a_priority_class_gets_the_default_class_of_each_cluster():
    world = federation(full(0, 0, 0, 0), full(0, 0, 0, 0))
    world.capacity("c2", *classes(usual="50;default"))
    assert placed(world, urgent(name="")) == {"u": ("c2", ("p2", "p3"))}


@pytest.mark.parametrize("value", ["", "much", "9" * 30])
def test_nothing_is_preempted_where_the_value_of_the_priority_class_is_unknown(value):
    world = federation(full(0, 0, 0, 0))
    world.capacity("c1", *classes(urgent=value))
    assert placed(world, urgent()) == {}


def test_several_pods_can_share_the_capacity_that_preempting_one_large_pod_frees():
    world = federation([pod("big", "n1", 4000)], [pod("other", "n1", 4000, priority=1)])
    assert placed(world, urgent("a", 1000), urgent("b", 1000)) == {
        "a": ("c1", ("big",)),
        "b": ("c1", ("big",)),
    }
    assert placed(world, urgent("c", 2000)) == {"c": ("c1", ("big",))}
    assert placed(world, urgent("d", 1000)) == {"d": ("c2", ("other",))}


def test_preemption_is_preferred_to_scaling_up():
    pool = NodePoolObserved(name="more", nodes=0, limit=2, allocatable={"cpu": 4000})
    world = federation([*full(0, 0, 0, 0), pool])
    assert placed(world, urgent()) == {"u": ("c1", ("p2", "p3"))}
    assert placed(world, urgent("v", name="")) == {"v": ("c1", ())}
    assert world.state.inventory.get_pool_to_scale_up("v.1") == "more"


def test_a_group_preempts_for_all_members_or_for_none():
    group = {"group": Group(name="g", size=3)}
    world = federation(full(0, 0, 0, 2000), full(2000, 0, 0))
    members = [urgent(f"u{n}", 1000, **group) for n in range(3)]
    assert placed(world, *members[:2]) == {}
    found = placed(world, members[2])
    assert {target for target, _ in found.values()} == {"c2"}
    assert sorted(id for _, ids in found.values() for id in ids) == ["p1", "p2"]

    world = federation(full(0, 0, 2000, 2000))
    assert placed(world, *members) == {}


def test_a_pod_moves_to_another_cluster_if_the_planned_preemption_does_not_happen_in_its_target():
    world = federation(full(0, 0, 0, 0), full(0, 0, 0, 0))
    assert placed(world, urgent()) == {"u": ("c1", ("p2", "p3"))}
    world.delegates("c1", "c1", delegate("u.1", problem="No preemption victims found"))
    world.tick(31)
    (left,) = world.cycle()
    assert isinstance(left, PlacementWithdrawn)
    assert left.unstarted_only
    assert world.cycle() == (), "never two clusters for one pod"

    gone = DelegateGone(placement="u.1", namespace="default", name="d", end=End.DELETED)
    world.delegates("c1", "c1", gone)
    (again,) = world.cycle()
    assert (again.target, again.victims) == ("c2", ("p2", "p3"))


def test_a_scheduler_without_priority_support_is_outdated_for_a_log_with_priorities():
    """Its decisions on the log of a newer scheduler therefore cannot be recomputed."""
    world = federation(())
    world.state.schema = SCHEMA_WITH_PRIORITIES
    assert world.state.is_schema_outdated(SCHEMA_WITH_PRIORITIES - 1)
    assert not world.state.is_schema_outdated(SCHEMA_WITH_PRIORITIES)


def test_a_pod_that_cannot_preempt_is_deferred_with_a_reason():
    world = federation(full(0, 0, 0, 2000))
    world.proxies("c1", urgent(cpu=4000))
    (event,) = world.cycle()
    assert isinstance(event, PodDeferred)
    assert world.cycle() == ()
