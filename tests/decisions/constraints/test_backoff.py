"""A pod that cannot start tries every cluster, and its source always gets a turn."""

import msgspec
import pytest

from mcs.events.decisions import PlacementWithdrawn, PodDeferred, PodPlaced, Policy
from mcs.events.node_pools import NodePoolObserved
from mcs.events.observations import End, Phase
from mcs.lifecycle.local_wait import is_any_cluster_left
from tests.log_builder import World, delegate, node, proxy
from tests.support.delegate_reports import gone, rejected


@pytest.fixture
def world():
    """c2 has the most room, then c3, then the source c1."""
    world = World(Policy(max_gap_s=1000, lost_after_s=100_000))
    for name, cpu in ("c1", 2000), ("c2", 8000), ("c3", 4000):
        world.join(name, node("n1", cpu=cpu))
    return world


def submit(world, **fields):
    world.proxies("c1", proxy(**fields))
    (decision,) = world.cycle()
    return decision


def fail_to_start(world, placed, timeout_s=30):
    """Let a delegate be stuck until it is withdrawn, and return the next decision."""
    world.delegates(placed.target, "c1", delegate(placed.placement, problem="no node"))
    world.tick(timeout_s - 1)
    assert world.cycle() == ()
    world.tick(2)
    (withdrawal,) = world.cycle()
    assert isinstance(withdrawal, PlacementWithdrawn)
    assert not withdrawal.node
    world.delegates(placed.target, "c1", gone(placed.placement))
    (decision,) = world.cycle()
    return decision


def refuse(world, placed, reason):
    """Let a kubelet reject a delegate, and return the next decision."""
    status = msgspec.Raw(msgspec.json.encode({"phase": "Failed", "reason": reason}))
    fields = {"phase": Phase.FAILED, "started": False, "problem": reason, "status": status}
    world.delegates(placed.target, "c1", delegate(placed.placement, **fields))
    world.cycle()
    world.delegates(placed.target, "c1", gone(placed.placement, End.FAILED))
    (decision,) = world.cycle()
    return decision


def test_untried_clusters_come_first_and_the_others_follow_in_turn(world):
    decisions = [submit(world)]
    for timeout_s in 30, 30, 30, 60, 60:
        decisions.append(fail_to_start(world, decisions[-1], timeout_s))

    assert [each.target for each in decisions] == ["c2", "c3", "c1"] * 2


def test_an_untried_cluster_that_must_scale_up_comes_before_a_cluster_that_has_failed(world):
    world.capacity("c1", NodePoolObserved(name="big", nodes=0, limit=1, allocatable={"cpu": 9000}))
    second = fail_to_start(world, submit(world, cpu=3000))

    third = fail_to_start(world, second)

    assert (second.target, third.target, third.node) == ("c3", "c1", "+big/1")


def test_a_rejection_does_not_lengthen_the_time_limit_in_the_next_cluster(world):
    world.delegates("c2", "c1", rejected(submit(world).placement))
    (second,) = world.cycle()

    assert fail_to_start(world, second, 30).target == "c1"


def test_a_stuck_pod_returns_to_its_source_although_the_scheduler_sees_no_room_there(world):
    decision = fail_to_start(world, submit(world, cpu=5000, may_stay=True))

    assert isinstance(decision, PodDeferred)


def test_the_source_gets_a_turn_between_two_retries(world):
    second = fail_to_start(world, submit(world, cpu=3000, may_stay=True))

    # The back-off of c2 has long expired when the attempt in c3 fails.
    assert isinstance(fail_to_start(world, second), PodDeferred)
    world.tick(10)
    assert [each.target for each in world.cycle()] == ["c2"]


def test_the_start_timeout_in_a_target_doubles_after_each_failure_at_most_four_times(world):
    placed = submit(world, cpu=5000, may_stay=True)
    for timeout_s in 30, 60, 120, 240, 480, 480:
        fail_to_start(world, placed, timeout_s)
        world.tick(300)
        (placed,) = world.cycle()

    assert placed.placement == "u1.7"


def test_a_local_pod_without_a_node_is_not_placed_in_its_source_again(world):
    """Its own scheduler sees the pod all the time, so another placement would only add events."""
    world.capacity("c1", node("n1", cpu=20_000))
    fail_to_start(world, submit(world, cpu=9000, may_stay=True))

    world.tick(1000)

    assert world.cycle() == ()


def test_no_other_cluster_scales_up_or_is_retried_while_the_source_adds_a_node(world):
    fail_to_start(world, submit(world, cpu=5000, may_stay=True))
    world.proxies("c1", proxy(cpu=5000, may_stay=True, ungated=True, awaits_node=True))
    world.capacity("c3", NodePoolObserved(name="big", nodes=0, limit=1, allocatable={"cpu": 9000}))
    world.tick(100)
    # The pod has entered another equivalence class, which its deferral must name.
    assert [type(each) for each in world.cycle()] == [PodDeferred]
    assert world.cycle() == ()

    world.proxies("c1", proxy(cpu=5000, may_stay=True, ungated=True))

    assert [each.target for each in world.cycle()] == ["c3"]


def test_a_binding_by_the_source_is_recorded_even_if_the_pod_does_not_fit_the_model(world):
    submit(world, cpu=9000, may_stay=True)

    placed = submit(world, cpu=9000, may_stay=True, ungated=True, local_node="n1")

    assert isinstance(placed, PodPlaced)
    assert (placed.in_place, placed.node, placed.already_bound) == (True, "n1", True)
    assert world.cycle() == ()
    world.replay()


def test_a_remote_placement_is_withdrawn_if_the_source_has_bound_the_pod_first(world):
    remote = submit(world, may_stay=True, ungated=True)

    withdrawal = submit(world, may_stay=True, ungated=True, local_node="n1")
    world.delegates("c2", "c1", gone(remote.placement, End.NEVER_CREATED))

    assert (withdrawal.placement, withdrawal.unstarted_only) == (remote.placement, False)
    assert [each.already_bound for each in world.cycle()] == [True]


@pytest.mark.parametrize("reason", ["SysctlForbidden", "PodOSNotSupported", "AppArmor"])
def test_no_cluster_is_left_after_permanent_rejections_if_the_others_are_too_small(world, reason):
    deferred = refuse(world, refuse(world, submit(world, cpu=3000), reason), reason)
    world.tick(1000)

    assert world.cycle() == ()
    assert not is_any_cluster_left(deferred.reasons, frozenset({"c2", "c3"}))


def test_a_cluster_that_is_only_full_is_left_after_a_permanent_rejection(world):
    world.proxies("c1", proxy("other", cpu=4000, pinned_to="c3"))
    world.cycle()

    deferred = refuse(world, submit(world, cpu=3000), "SysctlForbidden")

    assert is_any_cluster_left(deferred.reasons, frozenset({"c2"}))


@pytest.mark.parametrize("reason", ["OutOfcpu", "NodeAffinity", "Evicted"])
def test_a_cluster_is_retried_after_a_rejection_that_depends_on_the_node(world, reason):
    refuse(world, submit(world, cpu=5000), reason)

    world.tick(10)

    assert [each.target for each in world.cycle()] == ["c2"]


def test_a_cluster_whose_quota_is_full_is_left_after_a_permanent_rejection(world):
    world.delegates("c2", "c1", rejected(submit(world, cpu=3000).placement))
    (second,) = world.cycle()

    deferred = refuse(world, second, "SysctlForbidden")

    assert is_any_cluster_left(deferred.reasons, frozenset({"c3"}))


def test_a_local_binding_that_cannot_be_recorded_on_the_pod_is_retried_after_a_back_off(world):
    placed = submit(world, may_stay=True, ungated=True, local_node="n1")

    world.delegates("c1", "c1", rejected(placed.placement))

    assert world.cycle() == ()
    world.tick(10)
    assert [each.already_bound for each in world.cycle()] == [True]


def test_a_compaction_repeats_the_deferrals_that_agents_need(world):
    deferred = submit(world, cpu=9000, may_stay=True)

    world.tick(900, times=100)

    restated = msgspec.structs.replace(deferred, is_restated=True)
    assert restated in [event for _ in range(4) for event in world.cycle()]
    world.replay()
