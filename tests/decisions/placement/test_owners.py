"""With fair sharing, a source's waiting pods get its own cluster before any guest does."""

import pytest

from mcs.decisions.cycle import decide
from mcs.events.groups import Group
from mcs.events.observations import End
from mcs.projections.serialization import deserialize_state, serialize_state
from tests.log_builder import node
from tests.support.explanations import explanation_of
from tests.support.shared_fleet import SharedFleet, build_nodes, count_by_source, count_by_team


def build_fleet(**policy):
    """Return a fleet in which `a` fills its own cluster, and is far above its share."""
    fleet = SharedFleet(**policy)
    fleet.capacity("a", *build_nodes(1, 10))
    fleet.submit("a/x", 10)
    fleet.settle()
    fleet.submit("b/x", 10)
    return fleet


@pytest.mark.parametrize("is_gang", [False, True])
def test_guests_get_only_what_the_owner_does_not_need(is_gang):
    fleet = build_fleet()
    fleet.submit("a/x", 2, is_gang=is_gang)
    fleet.tick(20)
    fleet.settle()

    fleet.finish(*fleet.running[:3])

    assert count_by_source(fleet.settle()) == {"a": 2, "b": 1}


def test_the_namespaces_of_the_owner_share_its_cluster():
    fleet = build_fleet()
    fleet.submit("a/x", 10)
    fleet.submit("a/y", 10)
    fleet.tick(20)

    fleet.finish(*fleet.running[:6])

    assert count_by_team(fleet.settle()) == {"a/x": 1, "a/y": 5}


@pytest.mark.parametrize(("cores", "target"), [(3, "a"), (30, "pool")])
def test_the_owner_ignores_a_better_score_only_in_a_full_fleet(cores, target):
    fleet = build_fleet(score="most-replicas")
    (uid,) = fleet.submit("a/x")
    fleet.tick(20)
    fleet.finish(fleet.running[0])
    fleet.capacity("pool", node(cpu=1000 * cores))

    chosen = [row.cluster for row in explanation_of(fleet, uid).now.verdicts if row.chosen]

    assert [each.target for each in fleet.settle() if each.uid == uid] == chosen == [target]


@pytest.mark.parametrize("is_gang", [False, True])
def test_an_owners_old_pods_do_not_overtake_its_new_pods_of_a_higher_priority(is_gang):
    fleet = build_fleet(score="most-replicas")
    low = fleet.submit("a/x", 5)
    fleet.tick(20)
    high = fleet.submit("a/x", 2, priority=1, is_gang=is_gang)
    fleet.finish(*fleet.running[:2])
    fleet.capacity("pool", node(cpu=3000))

    placed = {each.uid for each in fleet.settle()}

    assert placed.issuperset(high) or placed.isdisjoint(low)


def test_a_pod_whose_group_runs_elsewhere_does_not_give_the_owners_room_to_guests():
    fleet = SharedFleet(*build_nodes(1, 1))
    fleet.submit("a/x", 2, group=Group(name="job", size=1))
    fleet.settle()
    (own,) = fleet.submit("a/x")
    fleet.submit("b/x", 10, pinned_to="a")
    fleet.tick(20)

    for cluster in "a", "pool":
        fleet.capacity(cluster, node("new", cpu=1000))

    assert decide(fleet.state) == decide(deserialize_state(serialize_state(fleet.state)))
    assert [each.uid for each in fleet.settle() if each.target == "a"] == [own]


def test_a_parked_group_that_now_fits_elsewhere_has_the_same_effect_as_after_a_restart():
    fleet, gang = SharedFleet(*build_nodes(1, 3), reserve_after_s=0), Group(name="job", size=3)
    fleet.submit("a/x", 3, group=gang)
    fleet.finish(*fleet.settle()[:2], end=End.FAILED)
    fleet.submit("a/y", 2)
    in_pool = fleet.settle()
    # The source has room for the replacements, but they must join the third member.
    fleet.capacity("a", *build_nodes(1, 2))
    fleet.submit("a/x", 2, group=gang)
    fleet.submit("b/x", 10, cores=8)
    fleet.tick(20)
    assert fleet.settle() == []

    fleet.finish(*in_pool)
    for team in "a/x", "b/x":
        fleet.submit(team, cores=2, pinned_to="a")

    assert decide(fleet.state) == decide(deserialize_state(serialize_state(fleet.state)))
