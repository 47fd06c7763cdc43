"""With fair sharing, reservations prevent starvation but gain a team no larger share."""

import pytest

from mcs.decisions.cycle import decide
from mcs.events.decisions import NodesReserved, PodPlaced, ReservedNode
from tests.log_builder import node
from tests.support.crowded_world import CrowdedWorld
from tests.support.shared_fleet import SharedFleet, build_nodes, count_by_source


def turn_over(fleet, minutes, *, source=None):
    """End the oldest pod in every minute, and yield the UIDs of the pods that start."""
    for _ in range(minutes):
        fleet.tick(60)
        fleet.finish(*[each for each in fleet.running if source in {None, each.source}][:1])
        yield from (each.uid for each in fleet.settle())


@pytest.mark.parametrize("team", ["a/y", "b/x"])
def test_an_older_burst_honors_the_reservation_of_another_team(team):
    fleet = SharedFleet(*build_nodes(2, 4), reserve_after_s=300)
    fleet.submit("a/x", 100)
    fleet.settle()
    gang = fleet.submit(team, 2, cores=4, is_gang=True)

    assert gang[0] in turn_over(fleet, 20)


@pytest.mark.parametrize("team", ["a/y", "b/x"])
@pytest.mark.parametrize(
    ("demand", "reserves"),
    [
        ({"count": 3, "is_gang": True}, True),
        ({"cores": 4}, True),
        # This pod gets the next free core anyway.
        ({"cores": 1}, False),
        # This gang would have as much as the other team has now.
        ({"count": 8, "is_gang": True}, False),
    ],
)
def test_a_large_job_within_its_share_reserves_early(team, demand, reserves):
    fleet = SharedFleet(*build_nodes(2, 4))
    fleet.submit("a/x", 20)
    fleet.settle()
    uids = fleet.submit(team, **demand)

    fleet.tick(120)
    fleet.settle()

    assert list(fleet.state.node_reservations) == (uids[:1] if reserves else [])


def test_many_namespaces_with_old_pods_do_not_reserve_a_larger_share():
    fleet = SharedFleet(*build_nodes(10, 2), reserve_after_s=300, weights={"a": 3})
    for number in range(20):
        fleet.submit(f"b/n{number}", 5)
    fleet.submit("a/x", 100)
    fleet.settle()

    shares = [count_by_source(fleet.running)["a"] for _ in turn_over(fleet, 50)]

    assert sum(shares) / len(shares) == pytest.approx(15, abs=1)


def test_a_team_whose_pods_never_end_does_not_starve():
    fleet = SharedFleet(*build_nodes(3, 2), reserve_after_s=300)
    fleet.submit("a/x", 4)
    fleet.settle()
    fleet.submit("b/x", 100)
    fleet.settle()
    (uid,) = fleet.submit("a/x")

    assert uid not in turn_over(fleet, 4, source="b")
    assert uid in turn_over(fleet, 90, source="b")


@pytest.mark.parametrize("stuck", [{"cores": 5}, {"count": 9, "is_gang": True}])
def test_a_team_that_can_never_start_does_not_keep_others_from_reserving(stuck):
    fleet = SharedFleet(*build_nodes(2, 4), reserve_after_s=60)
    fleet.submit("b/x", **stuck)
    fleet.submit("a/x", 8)
    fleet.settle()
    (large,) = fleet.submit("a/x", cores=4)
    fleet.submit("a/x", 8)

    fleet.tick(70)
    fleet.settle()

    assert list(fleet.state.node_reservations) == [large]


@pytest.mark.parametrize(
    "seed", [*range(8), *(pytest.param(n, marks=pytest.mark.soak) for n in range(8, 300))]
)
def test_reservations_do_not_displace_each_other_forever(seed):
    world = CrowdedWorld(seed, fair_sharing=True)

    for step in range(40):
        events = []
        for _ in range(60):
            if not (decided := world.cycle()):
                break
            events += decided
        assert decide(world.state).is_complete, f"step {step}: {decided}"
        world.carry_out(events)
        world.change()


@pytest.mark.parametrize("demand", [{"count": 3, "is_gang": True}, {"cores": 3}])
def test_a_large_job_does_not_wait_for_the_old_backlog_of_another_namespace(demand):
    # The cores cannot be divided evenly, so the source b is always slightly above its share.
    fleet = SharedFleet(*build_nodes(6, 3), reserve_after_s=300, weights={"a": 3})
    fleet.submit("a/x", 200)
    fleet.submit("b/x", 200)
    fleet.settle()
    uids = fleet.submit("b/y", **demand)

    assert uids[0] in turn_over(fleet, 60)


@pytest.mark.parametrize("team", ["a/x", "b/y"])
@pytest.mark.parametrize("demand", [{"count": 1}, {"count": 2, "is_gang": True}])
def test_exemptions_for_endless_pods_do_not_add_up(team, demand):
    fleet = SharedFleet(*build_nodes(6, 2), reserve_after_s=60)
    endless = {uid for _ in range(12) for uid in fleet.submit(team, **demand)}
    fleet.submit("b/x", 100)
    fleet.settle()

    for _ in range(50):
        fleet.tick(60)
        fleet.finish(*[each for each in fleet.running if each.uid not in endless][:1])
        fleet.settle()

    assert sum(each.uid in endless for each in fleet.running) <= 6 + 2 * demand["count"]


@pytest.mark.parametrize("demand", [{"count": 2, "is_gang": True}, {"cores": 2}])
def test_a_stream_of_gangs_does_not_starve_a_team_with_a_larger_share(demand):
    fleet = SharedFleet(*build_nodes(3, 2), reserve_after_s=60)
    fleet.submit("a/x", 2, cores=2)
    fleet.settle()
    for _ in range(70):
        fleet.submit("b/x", 2, is_gang=True)
    fleet.settle()
    uids = fleet.submit("a/x", **demand)

    assert uids[0] in turn_over(fleet, 110, source="b")


def test_among_equal_shares_a_gang_reserves_before_an_older_pod():
    fleet = SharedFleet(*build_nodes(2, 4), reserve_after_s=60)
    fleet.submit("c/x", 8)
    fleet.settle()
    fleet.submit("a/x", cores=4)
    gang = fleet.submit("a/y", 2, cores=4, is_gang=True)

    fleet.tick(70)
    fleet.settle()

    assert list(fleet.state.node_reservations) == gang[:1]


@pytest.mark.parametrize("team", ["a/x", "a/y"])
def test_a_gang_does_not_reserve_the_fleet_for_the_other_pods_of_its_source(team):
    fleet = SharedFleet(*build_nodes(4, 4), reserve_after_s=600)
    fleet.submit("b/x", 100)
    fleet.settle()
    gang = fleet.submit("a/x", 4, cores=4, is_gang=True)
    fleet.tick(700)
    fleet.settle()
    assert gang[0] in fleet.state.node_reservations
    fleet.submit(team, 100, priority=10)

    shares = [count_by_source(fleet.running)["a"] for _ in turn_over(fleet, 30)]

    assert max(shares) <= 10


def test_the_older_backlog_of_a_namespace_does_not_use_the_nodes_of_its_gang():
    fleet = SharedFleet(*build_nodes(4, 4), reserve_after_s=300)
    fleet.submit("a/x", 100)
    fleet.submit("b/x", 100)
    fleet.settle()
    gang = fleet.submit("a/x", 2, cores=4, is_gang=True)

    assert gang[0] in turn_over(fleet, 30)


def test_a_cycle_that_places_a_holder_leaves_no_node_with_two_holders():
    """Two pods hold the same node if the placement of the first one is withdrawn."""
    fleet = SharedFleet(node("large", cpu=4000), node("small", cpu=1000), reserve_after_s=300)
    fleet.submit("a/x", cores=2)
    fleet.settle()
    for team, cores, name in ("a/y", 4, "large"), ("b/x", 4, "large"), ("c/x", 1, "small"):
        (uid,) = fleet.submit(team, cores=cores)
        source, space = team.split("/")
        reserved = NodesReserved(
            uid=uid,
            source=source,
            namespace=space,
            name=f"pod-{uid}",
            nodes=(ReservedNode(cluster="pool", name=name, requests={"cpu": 1000 * cores}),),
            shortfall=1,
            review_at_s=fleet.now_ns // 10**9 + 600,
        )
        fleet._append((reserved,))

    placed = [each.uid for each in fleet.cycle() if isinstance(each, PodPlaced)]

    assert placed == [uid]
    held = [each.nodes[0].name for each in fleet.state.node_reservations.values()]
    assert held.count("large") == 1
