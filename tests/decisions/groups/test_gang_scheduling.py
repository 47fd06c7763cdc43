"""A pod group is placed in one append or not at all, and late members follow it."""

import pytest

from mcs.decisions.groups.gang_scheduling import place_group
from mcs.events.decisions import (
    GroupExceedsCycleBudget,
    GroupIncomplete,
    GroupTooLarge,
    Insufficient,
    PodDeferred,
    PodPlaced,
    Policy,
)
from mcs.events.groups import Group
from mcs.events.observations import DelegateGone, DelegateRejected, End, OperatorAction, Phase
from tests.log_builder import World, delegate, excluded, node, pod, proxy


def member(number, size=3, *, spread=False, owner="", **fields):
    group = Group(name="train", size=size, spread=spread, owner=owner)
    return proxy(f"m{number}", group=group, **fields)


def two_clusters(first=400, second=700, **policy):
    world = World(Policy(**policy))
    world.join("c1", node(cpu=first))
    world.join("c2", node(cpu=second))
    return world


def targets(events):
    return [(e.uid, e.target) for e in events if isinstance(e, PodPlaced)]


def deferrals(events):
    return {e.uid: e.group or e.reasons for e in events if isinstance(e, PodDeferred)}


def test_a_whole_group_is_placed_in_one_cluster_by_one_append():
    world = two_clusters()
    world.proxies("c1", *[member(number) for number in range(3)])

    assert targets(world.cycle()) == [("m0", "c2"), ("m1", "c2"), ("m2", "c2")]
    assert world.cycle() == ()


def test_members_wait_until_the_group_is_complete():
    world = two_clusters()
    world.proxies("c1", member(0), member(1))
    events = world.cycle()

    assert targets(events) == []
    assert deferrals(events) == {uid: GroupIncomplete(size=3) for uid in ("m0", "m1")}
    assert world.cycle() == ()
    world.proxies("c1", member(2))
    assert len(targets(world.cycle())) == 3


def test_a_group_that_does_not_fit_reserves_nothing():
    world = two_clusters(first=400, second=500)
    world.proxies("c1", *[member(number) for number in range(3)], proxy("u9"))
    events = world.cycle()

    assert targets(events) == [("u9", "c1")]
    assert deferrals(events) == {
        f"m{n}": {"c1": GroupTooLarge(), "c2": GroupTooLarge()} for n in range(3)
    }


def test_a_group_that_fits_nowhere_is_tried_again_when_something_changed(monkeypatch):
    tried = []

    def place(*asked):
        tried.append(asked)
        return place_group(*asked)

    monkeypatch.setattr("mcs.decisions.placement.placer.place_group", place)
    world = World()
    world.join("c1", node("n1"), node("n2"))
    world.proxies("c1", *[member(n, cpu=cpu) for n, cpu in enumerate((900, 600, 500))])
    assert [len(world.cycle()) for _ in range(5)] == [3, 0, 0, 0, 0]
    assert len(tried) == 2  # the state after a decision is another one

    world.capacity("c1", node("n3"))
    assert len(targets(world.cycle())) == 3


def test_a_gang_member_that_is_too_large_for_every_cluster_is_deferred_for_insufficient_cpu():
    world = two_clusters()
    world.proxies("c1", member(0), member(1), member(2, cpu=9000))
    events = world.cycle()

    assert targets(events) == []
    assert deferrals(events)["m2"] == {
        "c1": Insufficient(resource="cpu", exceeds_nodes=True),
        "c2": Insufficient(resource="cpu", exceeds_nodes=True),
    }
    assert deferrals(events)["m0"] == {"c1": GroupTooLarge(), "c2": GroupTooLarge()}


def test_a_group_that_allows_spreading_is_placed_across_clusters():
    world = two_clusters(first=400, second=500)
    world.proxies("c1", *[member(number, spread=True) for number in range(3)])

    assert sorted(target for _, target in targets(world.cycle())) == ["c1", "c1", "c2"]


def test_a_late_member_goes_to_the_cluster_of_its_group():
    world = two_clusters(first=5000, second=700)
    world.proxies("c1", *[member(number, pinned_to="c2") for number in range(3)])
    events = world.cycle()
    for event in events:
        seen = delegate(event.placement, node="n1", phase=Phase.RUNNING)
        world.delegates("c2", "c1", seen)
    world.proxies("c1", member(7))

    events = world.cycle()
    assert targets(events) == []
    assert deferrals(events)["m7"]["c2"] == Insufficient(resource="cpu")
    assert deferrals(events)["m7"]["c1"] == excluded("group-runs-elsewhere", "c2")
    world.capacity("c2", node(cpu=900))
    assert targets(world.cycle()) == [("m7", "c2")]


@pytest.mark.parametrize("group", [3, 30])
def test_a_group_too_large_for_one_cycle_delays_no_other_pod(group):
    world = two_clusters(first=9000, second=9000, cycle_bytes=500)
    world.proxies("c1", *[member(number, size=group) for number in range(group)], proxy("u9"))
    events = world.cycle()

    assert targets(events)[0] == ("u9", "c1")
    assert set(deferrals(events).values()) <= {GroupExceedsCycleBudget()}


def test_a_pod_group_that_would_exceed_the_size_limit_of_a_cycle_is_placed_in_a_later_cycle():
    world = two_clusters(first=9000, second=9000, cycle_bytes=1500)
    world.proxies("c1", *[proxy(f"a{number}") for number in range(5)])
    world.proxies("c1", *[member(number, size=4) for number in range(4)])

    first, second = world.cycle(), world.cycle()
    assert [uid for uid, _ in targets(first)] == [f"a{number}" for number in range(5)][: len(first)]
    later = [uid for uid, _ in targets(second)]
    while len(more := world.cycle()):
        later += [uid for uid, _ in targets(more)]
    assert [uid for uid in later if uid.startswith("m")] == ["m0", "m1", "m2", "m3"]
    assert world.replay().digest() == world.state.digest()


def test_the_per_cycle_size_limit_for_single_pods_does_not_apply_to_pod_groups(monkeypatch):
    monkeypatch.setattr("mcs.decisions.placement.shares.PLACING_BYTES", 500)
    world = two_clusters(first=9000, second=9000)
    world.proxies("c1", *[proxy(f"a{number}") for number in range(5)])
    world.proxies("c1", *[member(number, size=8) for number in range(8)])
    cycles = [[uid for uid, _ in targets(world.cycle())] for _ in range(6)]

    assert sum(1 for uids in cycles if any(uid.startswith("m") for uid in uids)) == 1
    assert sorted(uid for uids in cycles for uid in uids) == [
        *(f"a{number}" for number in range(5)),
        *(f"m{number}" for number in range(8)),
    ]


def test_capacity_used_by_others_is_not_free_for_a_group():
    world = two_clusters()
    world.capacity("c2", pod("p1", "n1", 200))
    world.proxies("c1", *[member(number) for number in range(3)])

    assert targets(world.cycle()) == []
    assert world.state.inventory.get_used("c2", "n1") == {"cpu": 200, "pods": 1}


def test_mcs_release_does_not_remove_a_pod_from_its_group_unless_the_pod_is_being_deleted():
    """A release applies only to a pod being deleted (simulator seed 78)."""
    world = two_clusters()
    world.proxies("c1", member(0), member(1))
    name = {"namespace": "default", "name": "pod-m0"}
    world.command(id="r", verb=OperatorAction.RELEASE, cluster="c1", **name)
    assert deferrals(world.cycle()) == {uid: GroupIncomplete(size=3) for uid in ("m0", "m1")}
    world.proxies("c1", member(2))

    assert len(targets(world.cycle())) == 3


def test_mcs_release_of_a_waiting_group_member_does_not_crash_the_scheduling_cycle():
    world = two_clusters()
    world.proxies("c1", member(0))
    name = {"namespace": "default", "name": "pod-m0"}
    world.command(id="r", verb=OperatorAction.RELEASE, cluster="c1", **name)

    assert deferrals(world.cycle()) == {"m0": GroupIncomplete(size=3)}


def running(world, *uids):
    for uid in uids:
        seen = delegate(f"{uid}.1", node="n1", phase=Phase.RUNNING)
        world.delegates("c2", "c1", seen)


def rejected(uid):
    return DelegateRejected(placement=f"{uid}.1", namespace="default", name="d", reason="Forbidden")


def test_a_member_that_is_placed_again_goes_to_the_cluster_of_the_running_members():
    world = two_clusters()
    world.proxies("c1", *[member(number) for number in range(3)])
    assert {target for _, target in targets(world.cycle())} == {"c2"}
    running(world, "m0", "m1")
    world.delegates("c2", "c1", rejected("m2"))
    world.capacity("c1", node(cpu=9000))
    events = world.cycle()

    assert targets(events) == []
    assert deferrals(events)["m2"]["c1"] == excluded("group-runs-elsewhere", "c2")


def test_new_members_of_a_group_share_one_cluster_even_if_all_earlier_members_have_finished():
    world = two_clusters(first=300, second=500)
    world.proxies("c1", member(0, size=1))
    world.cycle()
    gone = DelegateGone(placement="m0.1", namespace="default", name="d", end=End.SUCCEEDED)
    world.delegates("c2", "c1", delegate("m0.1", phase=Phase.SUCCEEDED), gone)
    world.proxies("c1", *[member(number, size=1) for number in range(1, 4)])

    placed = [*targets(world.cycle()), *targets(world.cycle())]
    assert placed == [("m1", "c2"), ("m2", "c2")]


def test_finished_members_count_toward_the_group_size_after_their_source_rejoins():
    """This is a regression test for simulator seed 1381."""
    world = two_clusters()
    job = {"size": 2, "owner": "Job/a"}
    world.proxies("c1", member(0, **job), member(1, **job), member(2, cpu=9000, **job))
    assert len(targets(world.cycle())) == 2
    running(world, "m0", "m1")
    ended = [delegate(f"m{n}.1", node="n1", phase=Phase.SUCCEEDED) for n in range(2)]
    world.delegates("c2", "c1", *ended)
    world.command(id="r", verb=OperatorAction.REMOVE, cluster="c1")
    world.cycle()
    members = [member(n, ended=n < 2, **job) for n in range(3)]
    world.join("c1", node(cpu=400), id="again", proxies=members)
    while not targets(events := world.cycle()):
        assert events

    assert targets(events) == [("m2", "c2")]
