"""Stuck pods can leave with an unused claim, but never move away from their data."""

import pytest

from mcs.events.decisions import Exclusion
from mcs.events.groups import Group
from mcs.events.observations import End, OperatorAction
from mcs.events.volumes import ClaimState, GuestState
from mcs.lifecycle.local_wait import is_any_cluster_left
from tests.decisions.gang_world import all_in
from tests.decisions.volume_world import VolumeWorld
from tests.log_builder import node
from tests.support.partial_groups import REPLICAS, SET, wait_for_evictions
from tests.support.volume_reports import claim, mounts, only_on

INFERRED = Group(name="db", size=1, inferred=True)
with_and_without_local_wait = pytest.mark.parametrize("may_stay", [True, False])


def start_in_c2(uids, **fields):
    world = VolumeWorld(4, 9)
    world.mount(uids, **fields)
    assert world.place() == all_in("c2", uids)
    world.hold("c2")
    return world


@with_and_without_local_wait
@pytest.mark.parametrize(
    ("uids", "group"), [("a", None), ("a b c", None), ("a b", Group(name="gang", size=2))]
)
def test_stuck_pods_leave_a_held_claim_and_wait_for_its_release(uids, group, may_stay):
    world = start_in_c2(uids, group=group, may_stay=may_stay)
    world.stall(uids)
    world.wait(35)
    assert world.withdraw() == uids.split()
    # The back-off of each pod ends before the next pod is gone, or the hold is undone.
    for uid in uids.split():
        world.delete_delegates(uid)
        world.wait(15)
        assert world.place() == {}
    assert world.reasons[uids[-1]]["c2"].reason is Exclusion.VOLUME_UNAVAILABLE

    world.capacity("c1", claim())
    assert world.place() == all_in("c1", uids)


@with_and_without_local_wait
def test_pods_that_share_claims_leave_when_the_last_one_is_overdue(may_stay):
    world = start_in_c2("a", may_stay=may_stay)
    world.mount("b", "data logs", may_stay=may_stay)
    world.create("c", size=2, dependencies=mounts("logs"))
    world.create("d", size=2)
    assert world.place() == all_in("c2", "b c d")
    world.stall("a b")
    world.wait(20)
    world.stall("d")
    world.wait(15)
    assert world.withdraw() == []

    world.wait(20)
    assert world.withdraw() == ["a", "b", "c", "d"]


@with_and_without_local_wait
@pytest.mark.parametrize(
    "use",
    [
        lambda world: world.report("b"),
        lambda world: world.hold("c2", state=GuestState.USED),
        lambda world: world.store_in("c2"),
    ],
)
def test_a_stuck_pod_stays_with_a_volume_that_may_have_data(use, may_stay):
    world = start_in_c2("a b", may_stay=may_stay)
    world.stall("a b")
    use(world)
    world.wait(35)
    assert world.withdraw() == []


def test_a_withdrawn_pod_returns_if_another_pod_has_started_after_all():
    world = start_in_c2("a b")
    world.stall("a b")
    world.wait(35)
    world.withdraw()
    world.delete_delegates("a")
    world.wait(15)
    assert world.place() == {}

    world.report("b")
    assert world.place() == {"a": "c2"}


@pytest.mark.parametrize(
    ("state", "placed"), [(GuestState.OPEN, {"a": "c2"}), (GuestState.ABANDONED, {})]
)
def test_a_new_pod_joins_a_hold_unless_the_guest_claim_is_abandoned(state, placed):
    world = VolumeWorld(9, 1)
    world.hold("c2", state=state)
    world.mount("a")
    assert world.place() == placed


@with_and_without_local_wait
def test_each_member_of_an_inferred_group_runs_where_its_volume_is(may_stay):
    world = VolumeWorld(9, 2, 2)
    world.store_in("c2")
    world.store_in("c3", "logs")
    for uid, name in {"a": "data", "b": "logs", "c": ""}.items():
        world.mount(uid, name, group=INFERRED, may_stay=may_stay)
    world.wait(15)
    assert world.place() == {"a": "c2", "b": "c3", "c": "c2"}


@pytest.mark.parametrize(("claims", "withdrawn"), [("", ["b"]), ("data", [])])
def test_a_partly_started_gang_restarts_elsewhere_only_if_no_volume_is_used(claims, withdrawn):
    world = VolumeWorld(4, 9)
    world.create("a", "job", size=2, dependencies=mounts(*claims.split()))
    world.create("b", "job", size=2, dependencies=mounts("logs"))
    assert world.place() == all_in("c2", "a b")
    world.hold("c2", "logs")
    world.report("a")
    world.stall("b")
    world.wait(35)
    assert world.withdraw() == withdrawn


def test_a_partly_started_gang_is_not_evicted_from_its_data():
    world = start_in_c2("a b", group=Group(name="gang", size=2, owner="job"))
    world.report("a")
    world.stall("b")
    world.wait(610)
    assert world.withdraw() == []


@pytest.mark.parametrize("cluster", ["c1", "c2"])
def test_a_member_with_a_new_claim_waits_for_the_cluster_that_has_the_data_of_its_group(cluster):
    world = VolumeWorld(0, 0, 9)
    world.capacity("c1", claim(state=ClaimState.LOCAL))
    if cluster == "c2":
        world.store_in("c2")
    world.create("a", dependencies=mounts("data"), **REPLICAS)
    world.create("b", dependencies=mounts("logs"), **REPLICAS)
    assert world.place() == {}

    world.capacity(cluster, node())
    assert world.place() == all_in(cluster, "a b")


def lose_room(claims, kind, **changes):
    """Return a world in which a runs in c2, where its group has no room for b."""
    world = VolumeWorld(0, 1, 0)
    world.create(
        "a", dependencies=mounts(*claims.split()), size=1, owner="StatefulSet/a", group=kind
    )
    world.place()
    world.report("a")
    world.capacity("c3", node())
    world.create(
        "b", dependencies=mounts("logs"), size=1, owner="StatefulSet/a", group=kind | changes
    )
    assert world.place() == {}
    world.wait(50)
    return world


@pytest.mark.parametrize("changes", [{}, {"revision": "new", "revision_number": 2}])
@pytest.mark.parametrize(("claims", "placed"), [("", {"b": "c3"}), ("data", {})])
def test_replicas_move_only_if_none_has_a_volume(claims, placed, changes):
    assert lose_room(claims, SET, **changes).place() == placed


def test_a_move_ends_if_an_old_member_starts_with_its_volume_after_all():
    world = VolumeWorld(0, 2, 0)
    world.create("a", **REPLICAS)
    world.create("b", dependencies=mounts("data"), **REPLICAS)
    world.place()
    world.report("a")
    world.stall("b")
    world.settle()
    world.capacity("c3", node())
    world.wait(50)
    assert world.withdraw() == ["b"]

    world.report("b")
    assert wait_for_evictions(world, 100) == []


@pytest.mark.parametrize(("state", "is_left"), [(GuestState.OPEN, True), (GuestState.USED, False)])
def test_a_pod_that_a_kubelet_rejects_fails_only_if_its_claim_cannot_move(state, is_left):
    world = start_in_c2("a")
    world.hold("c2", state=state)
    world.delete_delegates("a", End.NEVER_CREATED)
    assert world.place() == {}
    assert is_any_cluster_left(world.reasons["a"], frozenset({"c2"})) == is_left
    assert world.reasons["a"]["c1"].is_firm


def test_a_hold_does_not_hide_that_the_source_is_cordoned():
    world = start_in_c2("a")
    world.command(id="1", verb=OperatorAction.CORDON, cluster="c1")
    world.mount("b", cpu=9000)
    world.place()
    assert world.reasons["b"]["c1"].reason is Exclusion.CLUSTER_CORDONED


def test_a_stuck_pod_frees_a_booked_node_that_cannot_mount_its_volume():
    world = VolumeWorld(0, 1)
    world.mount("a")
    assert world.place() == {"a": "c2"}
    world.store_in("c2", affinity=only_on("zone", "other"))
    world.stall("a")
    world.wait(35)
    assert world.withdraw() == ["a"]

    world.delete_delegates("a")
    world.mount("b", "logs")
    world.wait(15)
    assert world.place() == {"b": "c2"}
