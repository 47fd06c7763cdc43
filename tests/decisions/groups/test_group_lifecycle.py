"""A group that runs only in part restarts where it fits, or names what a person has to do."""

import pytest

from mcs.events.decisions import (
    Excluded,
    Exclusion,
    GroupChanged,
    GroupIncomplete,
    PlacementWithdrawn,
    PodDeferred,
)
from mcs.events.groups import GroupObstacle, GroupState
from mcs.events.observations import ClusterHeartbeat, DelegateGone, End, Phase, VirtualNodeObserved
from mcs.lifecycle.reason_text import format_deferral
from tests.decisions.gang_world import GangWorld, all_in
from tests.log_builder import deleted, node, pod
from tests.support.delegate_reports import send
from tests.support.partial_groups import (
    INFERRED,
    JOB,
    LATER,
    RAY,
    READY,
    REPLICAS,
    SET,
    delete,
    get_recovery,
    lose_node,
    start,
    wait_for_evictions,
)


@pytest.mark.parametrize("kind", [JOB, INFERRED], ids=["gang", "inferred"])
def test_a_group_that_loses_a_node_restarts_where_it_fits(kind):
    world = lose_node(kind)
    assert wait_for_evictions(world, 55) == []
    assert wait_for_evictions(world, 5) == ["a0", "a1", "a2"]

    delete(world, "a0")
    assert world.place() == {}, "the freed node must stay unused"
    delete(world, "a1 a2")
    world.create("b0 b1 b2", **kind)
    world.wait(10)

    assert world.place() == all_in("c3", "b0 b1 b2 b3")
    world.settle()
    assert get_recovery(world) is None
    assert world.replay().digest() == world.state.digest()


def test_the_first_replacement_of_an_inferred_group_goes_where_all_of_them_fit():
    world = lose_node(INFERRED, score="binpack")
    wait_for_evictions(world, 61)
    delete(world, "a0 a1 a2")

    assert world.place() == {"b3": "c3"}


def test_a_group_keeps_running_until_another_cluster_fits_all_members():
    world = lose_node(JOB, room=3)
    assert wait_for_evictions(world, 700) == []

    world.capacity("c3", node(cpu=800))

    assert wait_for_evictions(world, 0) == ["a0", "a1", "a2"]


def test_a_gang_whose_cluster_is_too_small_frees_its_nodes_and_waits_for_a_busy_cluster():
    world = lose_node(JOB)
    world.capacity("c3", pod("other", "n1", 800))

    assert wait_for_evictions(world, 500) == []
    assert wait_for_evictions(world, 100) == ["a0", "a1", "a2"]


def test_a_replacement_that_finds_room_ends_the_recovery():
    world = lose_node(JOB)
    world.wait(61)
    world.capacity("c2", node(cpu=800))

    assert world.place() == {"b3": "c2"}
    assert wait_for_evictions(world, 100) == []
    assert get_recovery(world) is None


@pytest.mark.parametrize(("cordoned", "evicted"), [(False, []), (True, ["a0", "a1", "a2"])])
def test_a_replacement_waits_for_the_node_of_its_terminating_predecessor(cordoned, evicted):
    world = start(JOB)
    world.capacity("c3", node(cpu=800))
    world.capacity("c2", node(cpu=800, cordoned=cordoned))
    world.proxies("c1", deleted("a3", grace_s=300))
    world.create("b3", **JOB)
    assert world.place() == {}

    assert wait_for_evictions(world, 200) == evicted


def test_ready_replicas_keep_serving_while_the_first_new_replica_warms_up():
    world = lose_node(REPLICAS)
    world.report("a0 a1 a2", status=READY)
    world.wait(61)
    assert world.place() == {"b3": "c3"}
    world.report("b3")

    assert wait_for_evictions(world, 500) == []
    assert wait_for_evictions(world, 100) == ["a0"]


@pytest.mark.parametrize(("recounted", "evicted"), [(2, []), (3, ["a0", "a1", "a2"])])
def test_a_job_with_few_retries_counts_its_lost_pods_before_any_eviction(recounted, evicted):
    world = lose_node({**JOB, "group": {"workload": "job/a", "retries": 3}})
    assert wait_for_evictions(world, 61) == []

    world.create("b3", "Job/a", group={"workload": "job/a", "retries": recounted})

    assert wait_for_evictions(world, 3) == evicted


def test_restarts_can_be_turned_off():
    world = lose_node(JOB, restart_after_s=0)

    assert wait_for_evictions(world, 700) == []
    events = [event for *_, frame in world.decisions for event in frame.events]
    assert not any(isinstance(event, GroupChanged) for event in events)


@pytest.mark.parametrize(
    ("kind", "obstacle"),
    [
        ({}, GroupObstacle.NOT_REPLACED),
        ({**JOB, "group": {"workload": "job/a", "retries": 2}}, GroupObstacle.RETRY_LIMIT),
        ({**JOB, "size": 1}, GroupObstacle.STILL_WORKING),
        (RAY, GroupObstacle.STILL_WORKING),
    ],
)
def test_a_group_that_must_not_be_evicted_names_a_command(kind, obstacle):
    world = lose_node(kind)
    world.wait(61)

    deferral = [each for each in world.settle() if isinstance(each, PodDeferred)][-1]

    assert (deferral.recovery.state, deferral.recovery.obstacle) == (GroupState.BLOCKED, obstacle)
    assert "kubectl " in format_deferral(deferral)
    assert wait_for_evictions(world, 700) == []


def test_a_member_that_its_user_pinned_keeps_the_group_in_place():
    world = lose_node(JOB)
    world.create("a0", "Job/a", group={**JOB["group"], "pinned": True}, pinned_to="c2")
    assert wait_for_evictions(world, 100) == []

    world.create("a0", **JOB, pinned_to="c2")

    assert wait_for_evictions(world, 0) == ["a0", "a1", "a2"]


def test_a_budget_that_allows_one_eviction_after_another_is_no_obstacle():
    gang = {**REPLICAS, "size": 4}
    world = lose_node(gang)
    wait_for_evictions(world, 61)
    world.report("b3", status=READY)
    assert wait_for_evictions(world, 0) == ["a0", "a1", "a2"]
    wait_for_evictions(world, 40)
    delete(world, "a0")
    world.create("b0", **gang)
    assert world.place() == {"b0": "c3"}
    world.report("b0", status=READY)

    wait_for_evictions(world, 40)
    assert get_recovery(world).obstacle is None
    wait_for_evictions(world, 40)
    assert get_recovery(world).obstacle is GroupObstacle.EVICTION_DENIED


def test_a_budget_that_waits_for_a_new_member_to_become_ready_is_no_obstacle():
    world = lose_node({**REPLICAS, "size": 4})
    wait_for_evictions(world, 61)
    world.report("b3")
    assert wait_for_evictions(world, 0) == ["a0", "a1", "a2"]

    wait_for_evictions(world, 300)
    assert get_recovery(world).obstacle is None
    wait_for_evictions(world, 300)
    assert get_recovery(world).obstacle is GroupObstacle.EVICTION_DENIED


def test_denied_evictions_are_reported_and_end_if_the_old_cluster_gets_room():
    world = lose_node(JOB)
    wait_for_evictions(world, 61)
    wait_for_evictions(world, 61)
    assert get_recovery(world).obstacle is GroupObstacle.EVICTION_DENIED

    world.capacity("c2", node(cpu=800))

    assert world.place() == {"b3": "c2"}
    assert wait_for_evictions(world, 0) == []


def test_a_stuck_replacement_is_withdrawn_before_the_others_are_evicted():
    world = lose_node(JOB)
    world.capacity("c2", node(cpu=800))
    assert world.place() == {"b3": "c2"}
    world.report("b3", Phase.PENDING, node="", problem="0/1 nodes are available")
    world.wait(61)

    assert [e.uid for e in world.settle() if isinstance(e, PlacementWithdrawn)] == ["b3"]
    send(world, "b3", DelegateGone, end=End.DELETED)
    assert wait_for_evictions(world, 0) == ["a0", "a1", "a2"]


def test_two_gangs_do_not_restart_for_the_same_room():
    other = {"owner": "Job/x", "group": {"workload": "job/x", "retries": 6}}
    world = start(JOB)
    world.capacity("c2", node(cpu=1600))
    world.create("x0 x1 x2 x3", **other)
    world.place()
    world.report("x0 x1 x2 x3")
    delete(world, "a3 x3")
    world.capacity("c2", node(cpu=1200))
    world.capacity("c3", node(cpu=800))
    world.create("b3", **JOB)
    world.create("y3", **other)
    world.settle()

    assert wait_for_evictions(world, 61) == ["a0", "a1", "a2"]


def test_replicas_move_one_by_one_when_their_cluster_is_drained():
    world = start(REPLICAS)
    world.capacity("c3", node(cpu=800))
    world.proxies("c1", VirtualNodeObserved(target="c2", cordoned=True))
    delete(world, "a3")
    world.create("b3", **REPLICAS)
    assert world.place() == {}
    world.wait(61)

    for new, old in (("b3", "a0"), ("b0", "a1"), ("b1", "a2")):
        assert world.place() == {new: "c3"}
        world.report(new)
        assert wait_for_evictions(world, 0) == []
        world.report(new, status=READY)
        assert wait_for_evictions(world, 0) == [old]
        delete(world, old)
        assert wait_for_evictions(world, 0) == []
        world.create(old.replace("a", "b"), **REPLICAS)

    assert world.place() == {"b2": "c3"}
    assert get_recovery(world) is None


def test_no_replica_is_evicted_if_the_new_cluster_cannot_start_the_first():
    world = lose_node(REPLICAS)
    world.wait(61)
    assert world.place() == {"b3": "c3"}
    world.report("b3", Phase.PENDING, problem="ErrImagePull")

    assert wait_for_evictions(world, 61) == wait_for_evictions(world, 700) == []


def test_a_leader_that_runs_alone_restarts_where_its_workers_fit():
    world = GangWorld(0, 1, 0)
    world.create("head", **RAY)
    world.wait(5)
    assert world.place() == {"head": "c2"}
    world.report("head")
    world.capacity("c3", node(cpu=2000))
    world.create("w0 w1", **RAY, cpu=800)
    world.settle()

    assert wait_for_evictions(world, 61) == ["head"]


@pytest.mark.parametrize(
    ("remote_slots", "verdict"),
    [
        (9, Excluded(reason=Exclusion.GROUP_ELSEWHERE, detail="c2", is_firm=True)),
        (0, Excluded(reason=Exclusion.GROUP_ELSEWHERE)),
    ],
)
def test_a_leader_stays_out_of_a_source_that_has_no_node_for_its_workers(remote_slots, verdict):
    world = GangWorld(1, remote_slots)
    world.capacity("c2", pod("other", "n1", 200 * remote_slots))
    world.create("head", **RAY)
    world.create("w0 w1", **RAY, cpu=800)
    world.wait(5)

    assert world.place() == {}
    assert world.reasons["head"]["c1"] == verdict
    assert not isinstance(world.reasons["w0"]["c1"], Excluded)


@pytest.mark.parametrize("failed", ["a2", "a2 a3"])
def test_members_that_succeeded_still_count_after_their_deletion(failed):
    world = start(JOB)
    world.report("a0 a1", Phase.SUCCEEDED)
    delete(world, f"a0 a1 {failed}")
    world.restore_snapshot()
    world.create(failed.replace("a", "b"), **JOB)

    assert world.place() == all_in("c2", failed.replace("a", "b"))


def test_the_successes_that_only_the_job_knows_count_too():
    world = GangWorld(0, 4)
    world.create("b2 b3", "Job/a", group={**JOB["group"], "succeeded": 1})
    assert world.place() == {}

    world.create("b2 b3", "Job/a", group={**JOB["group"], "succeeded": 2})

    assert world.place() == all_in("c2", "b2 b3")


def test_the_successes_of_another_job_do_not_count():
    world = start(JOB)
    world.report("a0 a1 a2 a3", Phase.SUCCEEDED)
    delete(world, "a0 a1 a2 a3")
    world.create("x0", "Job/x")

    assert world.place() == {}


def test_a_gang_that_was_scaled_below_its_size_still_gets_replacements():
    gang = {**REPLICAS, "size": 4}
    world = start(gang)
    delete(world, "a1 a2 a3")
    world.create("b1", **gang)
    assert world.place() == {}
    assert world.reasons["b1"] == GroupIncomplete(size=4)
    world.capacity("c3", node(cpu=800))
    world.wait(61)

    assert world.place() == {"b1": "c2"}


def test_the_newest_revision_decides_the_size():
    world = start({**REPLICAS, "size": 4, "group": {**SET, "revision": "old"}})
    delete(world, "a1 a2 a3")
    world.create("b1", "StatefulSet/a", size=2, group={**SET, "revision": "new"}, created=LATER)

    assert world.place() == {"b1": "c2"}


def test_the_number_of_a_revision_counts_before_the_age_of_its_pods():
    world = GangWorld(0, 4)
    old = {**SET, "revision": "old", "revision_number": 1}
    world.create("b0", "StatefulSet/a", size=4, group=SET)
    world.create("a0 a1", "StatefulSet/a", size=3, group=old, created=LATER)
    assert world.place() == {}

    new = {**SET, "revision": "new", "revision_number": 2}
    world.create("b0", "StatefulSet/a", size=4, group=new)
    assert world.place() == {}

    # A rollback gives the old revision the next number.
    world.create("a0", "StatefulSet/a", size=3, group={**old, "revision_number": 3}, created=LATER)
    assert world.place() == all_in("c2", "a0 a1 b0")


def test_a_corrected_member_starts_if_the_corrected_gang_would_fit():
    world = GangWorld(0, 1)
    world.create("a0", "StatefulSet/a", size=2, group={**SET, "revision": "old"}, cpu=9000)
    world.create("b1", "StatefulSet/a", size=2, group={**SET, "revision": "new"}, created=LATER)
    assert world.place() == {}

    world.capacity("c2", node(cpu=400))

    assert world.place() == {"b1": "c2"}


def test_a_move_resumes_if_the_first_replica_starts_late():
    world = lose_node(REPLICAS)
    world.wait(61)
    assert world.place() == {"b3": "c3"}
    world.report("b3", Phase.PENDING, problem="ErrImagePull")
    assert wait_for_evictions(world, 61) == []

    world.report("b3", status=READY)

    assert wait_for_evictions(world, 61) == ["a0"]


def test_a_move_plans_for_the_updated_requests_and_leaves_old_members_to_the_rollout():
    world = start({**REPLICAS, "group": {**SET, "revision": "old"}})
    world.capacity("c3", node(cpu=500))
    world.create("b0", **{**REPLICAS, "group": {**SET, "revision": "new"}}, created=LATER, cpu=100)
    world.settle()
    world.wait(61)

    assert world.place() == {"b0": "c3"}
    world.report("b0", status=READY)
    assert wait_for_evictions(world, 0) == []
    assert wait_for_evictions(world, 61) == ["a0"]


def test_a_member_that_finishes_before_the_others_start_does_not_withdraw_them():
    world = GangWorld(0, 4)
    world.create("a0 a1 a2 a3", **JOB)
    world.place()
    world.report("a1 a2 a3", Phase.PENDING, node="", problem="0/1 nodes are available")
    world.report("a0", Phase.SUCCEEDED)
    world.create("a0", **JOB, ended=True)

    assert not any(isinstance(event, PlacementWithdrawn) for event in world.settle())


@pytest.mark.parametrize("cluster", ["c1", "c2"])
def test_evictions_are_cancelled_while_mcs_is_switched_off(cluster):
    world = lose_node(JOB, lost_after_s=1000)
    assert wait_for_evictions(world, 61) == ["a0", "a1", "a2"]
    membership = world.state.membership

    membership.record_heartbeat(cluster, ClusterHeartbeat(switched_off=True))
    assert wait_for_evictions(world, 5) == []
    assert wait_for_evictions(world, 100) == []

    world.state.membership.record_heartbeat(cluster, ClusterHeartbeat())
    wait_for_evictions(world, 5)
    assert wait_for_evictions(world, 61) == ["a0", "a1", "a2"]
