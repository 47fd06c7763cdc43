"""A pod that fits nowhere goes where less important ones make room for it."""

import pytest

from mcs.decisions import preemption
from mcs.decisions.derivation import derive
from mcs.events.constraints import Dependency, Group
from mcs.events.decisions import PlacementWithdrawn, PodDeferred, PodPlaced, Policy
from mcs.events.observations import DelegateGone, End, NodePoolObserved, ObjectObserved
from mcs.projections.tables import PRIORITIES
from tests.log_builder import World, delegate, node, pod, proxy

POLICY = Policy(max_gap_s=1000, lost_after_s=10_000)
CLASSES = {"urgent": "1000", "polite": "1000;Never", "batch": "-10", "top": "2000"}


def of_class(name):
    return {"dependencies": (Dependency(kind="PriorityClass", name=name),)} if name else {}


def classes(**values):
    each = (CLASSES | values).items()
    return [ObjectObserved(kind="PriorityClass", name=name, value=value) for name, value in each]


def federation(*clusters):
    """Clusters with these objects of nodes, pods and classes; each has one node of 4 cpu."""
    world = World(POLICY)
    for number, there in enumerate(clusters, 1):
        world.join(f"c{number}", node(cpu=4000), *classes(), *there)
    return world


def placed(world, *asked):
    """Where pods were placed, and who makes room: by uid."""
    world.proxies("c1", *asked)
    events = world.cycle()
    return {e.uid: (e.target, e.victims) for e in events if isinstance(e, PodPlaced)}


def urgent(uid="u", cpu=2000, name="urgent", **fields):
    return proxy(uid, cpu=cpu, **of_class(name), **fields)


def full(*priorities):
    """Pods that fill a node, each with one cpu."""
    return [pod(f"p{n}", "n1", 1000, priority=each) for n, each in enumerate(priorities)]


def cycle_to_event(world, kind):
    """Run up to 40 cycles, and return the first event of this kind."""
    for _ in range(40):
        if found := [event for event in world.cycle() if isinstance(event, kind)]:
            return found[0]
        world.mark()
    return pytest.fail(f"no {kind.__name__}")


def hopeless():
    """Urgent pods of many classes that no node could hold."""
    return [urgent(f"a{n}", 5000 + n) for n in range(9)]


def test_free_room_comes_first():
    assert placed(federation(full(0, 0, 0, 0), ()), urgent()) == {"u": ("c2", ())}


def test_the_least_important_pods_make_room_and_then_the_fewest():
    low = federation(full(5, 5, 5, 5), full(7, 1, 2, 9), full(0, 3, 3, 3))
    assert placed(low, urgent()) == {"u": ("c2", ("p2", "p1"))}

    few = federation(full(5, 5, 5, 5), [pod("big", "n1", 4000, priority=5)])
    assert placed(few, urgent()) == {"u": ("c2", ("big",))}


def test_elected_pods_make_room_too_by_what_their_class_is_worth_there():
    world = federation((), ())
    first = placed(world, *[urgent(f"b{n}", cpu=4000, name="batch") for n in range(2)])
    assert [target for target, _ in first.values()] == ["c1", "c2"]
    world.capacity("c2", *classes(batch="1000"))

    assert placed(world, urgent()) == {"u": ("c1", ("b0.1",))}


@pytest.mark.parametrize("name", ["", "polite", "batch"])
def test_a_pod_preempts_none_that_is_as_important_nor_any_if_its_class_never_does(name):
    world = federation(full(0, 0, 0, 0))
    assert placed(world, urgent(name=name)) == {}


def test_a_class_that_never_preempts_at_home_does_not_elsewhere():
    world = federation((), full(0, 0, 0, 0))
    world.capacity("c1", *classes(urgent="1000;Never"), pod("p", "n1", 4000))
    assert placed(world, urgent()) == {}


def test_a_pod_without_a_class_has_the_default_of_each_cluster():
    world = federation(full(0, 0, 0, 0), full(0, 0, 0, 0))
    world.capacity("c2", *classes(usual="50;default"))
    assert placed(world, urgent(name="")) == {"u": ("c2", ("p2", "p3"))}


@pytest.mark.parametrize("value", ["", "much", "9" * 30])
def test_where_it_is_not_known_what_a_class_is_worth_no_pod_makes_room(value):
    world = federation(full(0, 0, 0, 0))
    world.capacity("c1", *classes(urgent=value))
    assert placed(world, urgent()) == {}


def test_pods_of_one_cycle_and_of_later_ones_share_the_room_that_victims_leave():
    world = federation([pod("big", "n1", 4000)], [pod("other", "n1", 4000, priority=1)])
    assert placed(world, urgent("a", 1000), urgent("b", 1000)) == {
        "a": ("c1", ("big",)),
        "b": ("c1", ("big",)),
    }
    assert placed(world, urgent("c", 2000)) == {"c": ("c1", ("big",))}
    assert placed(world, urgent("d", 1000)) == {"d": ("c2", ("other",))}


def test_victims_make_room_before_a_new_node_is_bought():
    pool = NodePoolObserved(name="more", nodes=0, limit=2, allocatable={"cpu": 4000})
    world = federation([*full(0, 0, 0, 0), pool])
    assert placed(world, urgent()) == {"u": ("c1", ("p2", "p3"))}
    assert placed(world, urgent("v", name="")) == {"v": ("c1", ())}
    assert world.state.inventory.pool_for("v.1") == "more"


def test_room_is_made_for_a_whole_group_or_for_none_of_it():
    group = {"group": Group(name="g", size=3)}
    world = federation(full(0, 0, 0, 2000), full(2000, 0, 0))
    members = [urgent(f"u{n}", 1000, **group) for n in range(3)]
    assert placed(world, *members[:2]) == {}
    found = placed(world, members[2])
    assert {target for target, _ in found.values()} == {"c2"}
    assert sorted(id for _, ids in found.values() for id in ids) == ["p1", "p2"]

    world = federation(full(0, 0, 2000, 2000))
    assert placed(world, *members) == {}


def test_a_pod_for_which_none_was_preempted_goes_on_to_another_cluster():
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


def test_an_older_scheduler_does_not_know_who_is_urgent():
    """So what it decides from the log of a newer one cannot be derived again."""
    world = federation(())
    assert world.state.outdates(PRIORITIES - 1)
    assert not world.state.outdates(PRIORITIES)


def test_what_waits_says_why():
    world = federation(full(0, 0, 0, 2000))
    world.proxies("c1", urgent(cpu=4000))
    (event,) = world.cycle()
    assert isinstance(event, PodDeferred)
    assert world.cycle() == ()


def test_each_cluster_has_its_turn_though_nothing_changes(monkeypatch):
    monkeypatch.setattr(preemption, "MAX_PODS", 4)
    world = federation(full(2000, 2000, 0, 2000), full(2000, 2000, 2000, 0), full(0, 0, 0, 2000))
    world.proxies("c1", urgent())
    assert cycle_to_event(world, PodPlaced).target == "c3"


def test_a_cycle_looks_at_a_limited_number_of_nodes_but_places_whole_groups(monkeypatch):
    monkeypatch.setattr(preemption, "MAX_NODES", 0)
    world = federation(full(0, 0, 0, 0), full(0, 0, 0, 0))
    group = {"group": Group(name="g", size=2)}
    mixed = [urgent("a", 1000, **group), urgent("b", 2000, **group)]
    assert placed(world, *mixed, urgent("c", 1500)).keys() == {"a", "b"}
    assert placed(world).keys() == {"c"}


def test_urgent_pods_that_no_room_can_be_made_for_do_not_stop_those_behind_them(monkeypatch):
    monkeypatch.setattr(preemption, "MAX_NODES", 1)
    world = federation(full(2000, 2000, 0, 2000), full(2000, 2000, 2000, 0))
    world.proxies("c1", *hopeless(), urgent("b", 1000))
    assert cycle_to_event(world, PodPlaced).uid == "b"


def test_what_is_moved_does_not_depend_on_earlier_cycles_without_decisions(monkeypatch):
    monkeypatch.setattr(preemption, "MAX_NODES", 4)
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

    *_, (_, subject, data, frame) = world.decisions
    assert derive(before, frame).messages == ((subject, data),)


def test_nor_do_they_stop_a_pod_that_cannot_start(monkeypatch):
    monkeypatch.setattr(preemption, "MAX_NODES", 1)
    world = federation(full(0, 0, 0, 0), full(0, 0, 0, 0))
    assert placed(world, urgent()) == {"u": ("c1", ("p2", "p3"))}
    world.delegates("c1", "c1", delegate("u.1", problem="No preemption victims found"))
    world.proxies("c1", *hopeless())
    world.tick(31)
    assert cycle_to_event(world, PlacementWithdrawn).uid == "u"
