"""Each run of a pod group is all or nothing, even if its name was used before."""

import pytest

from mcs.events.decisions import GroupIncomplete
from mcs.events.observations import Phase
from tests.decisions.gang_world import GangWorld, all_in
from tests.log_builder import node, pod

A, B = "a0 a1 a2 a3", "b0 b1 b2 b3"


def start_first_run(owner="Job/a", slots=6):
    world = GangWorld(0, slots)
    world.create(A, owner)
    assert world.place() == all_in("c2", A)
    world.report(A)
    return world


@pytest.mark.parametrize("phase", [Phase.SUCCEEDED, Phase.FAILED])
@pytest.mark.parametrize(("first", "second"), [("Job/a", "Job/b"), ("", "")])
def test_a_second_run_waits_for_room_for_all_members_in_any_cluster(first, second, phase):
    world = start_first_run(first)
    world.report(A, phase)
    world.capacity("c2", pod("other", "n1", 800))
    world.create(B, second)
    assert world.place() == {}

    world.join("c3", node(cpu=800))

    assert world.place() == all_in("c3", B)


@pytest.mark.parametrize("kind", ["Job", "JobSet", "RayCluster"])
def test_a_run_that_overlaps_a_running_one_is_all_or_nothing(kind):
    world = start_first_run(f"{kind}/a")
    world.create("b0 b1", f"{kind}/b")
    world.wait(10)
    assert world.place() == {}
    assert world.reasons["b0"] == GroupIncomplete(size=4)
    world.create("b2 b3", f"{kind}/b")
    assert world.place() == {}

    world.join("c3", node(cpu=800))

    assert world.place() == all_in("c3", B)


def test_two_jobs_that_create_their_pods_at_the_same_time_are_not_mixed():
    world = GangWorld(0, 4)
    for number in range(2):
        world.create(f"a{number}", "Job/a")
        world.create(f"b{number}", "Job/b")
    assert world.place() == {}
    world.create("b2 b3", "Job/b")
    world.create("a2", "Job/a")
    world.wait(10)

    assert world.place() == all_in("c2", B)


@pytest.mark.parametrize("owner", ["Job/a", ""])
def test_the_replacement_of_a_failed_member_joins_the_running_members(owner):
    world = start_first_run(owner)
    world.join("c3", node(cpu=9000))
    world.report("a0 a1", Phase.FAILED)
    world.create("r0", owner)

    assert world.place() == {"r0": "c2"}


def test_a_replacement_joins_the_run_of_its_own_job():
    world = start_first_run()
    world.join("c3", node(cpu=9000))
    world.create(B, "Job/b")
    assert world.place() == all_in("c3", B)
    world.report("a0", Phase.FAILED)
    world.create("r0", "Job/a")

    assert world.place() == {"r0": "c2"}


def test_the_last_index_of_a_job_is_retried_after_the_other_indexes_have_succeeded():
    world = start_first_run()
    world.report("a0 a1 a2", Phase.SUCCEEDED)
    world.report("a3", Phase.FAILED)
    world.create("r3", "Job/a")

    assert world.place() == {"r3": "c2"}


def test_the_replacements_start_together_if_all_members_of_a_job_have_failed():
    world = start_first_run()
    world.report(A, Phase.FAILED)
    world.create("r0 r1 r2", "Job/a")
    assert world.place() == {}

    world.create("r3", "Job/a")

    assert world.place() == all_in("c2", "r0 r1 r2 r3")


def test_terminating_local_members_do_not_count_for_their_replacements():
    world = GangWorld(6)
    world.create(A, "StatefulSet/a", may_stay=True)
    assert world.place() == all_in("c1", A)
    world.report(A, deleting=True)
    world.create(B, "StatefulSet/b", may_stay=True)

    assert world.place() == {}


@pytest.mark.parametrize(
    ("leader", "workers"),
    [("StatefulSet/a", "StatefulSet/b"), ("Job/a", "MPIJob/b"), ("JobSet/a/0", "JobSet/a/0")],
)
def test_a_gang_can_have_several_owners(leader, workers):
    world = GangWorld(0, 4)
    world.create("a0", leader)
    world.create("a1 a2 a3", workers)

    assert world.place() == all_in("c2", A)


def test_two_jobs_that_are_each_too_small_form_one_gang():
    world = GangWorld(0, 4)
    world.create("a0", "Job/launcher")
    world.create("a1 a2 a3", "Job/workers")
    world.place()
    world.restore_snapshot()
    world.wait(6)

    assert world.place() == all_in("c2", A)
    assert world.replay().digest() == world.state.digest()


@pytest.mark.parametrize(
    ("first", "later", "size"),
    [("RayCluster/a", "Job", 4), ("ReplicaSet/a", "ReplicaSet", 4), ("Job/a", "Job", 1)],
)
def test_clients_and_rollouts_follow_the_running_members(first, later, size):
    world = start_first_run(first, slots=10)
    world.join("c3", node(cpu=9000))
    for uid in "uvwxyz":
        world.create(uid, f"{later}/{uid}", size=size)

        assert world.place() == {uid: "c2"}


def test_a_member_stays_in_its_run_when_it_is_reported_again():
    world = start_first_run()
    for _ in range(2):
        world.create("b0", "Job/b")

    assert world.place() == {}
