"""The checker reports gangs that are placed partially or in several clusters (I5)."""

import pytest
from msgspec.structs import replace

from mcs.events import subjects
from mcs.events.decisions import ClusterRemoved, GroupChanged
from mcs.events.groups import Group, GroupRecovery, GroupState
from mcs.events.observations import DelegateRejected, ResyncStarted
from tests.log_builder import deleted, node, proxy
from tests.simulator.checkers.checked_world import CheckedWorld
from tests.simulator.checkers.placements import placed

DELEGATES = subjects.delegate_channel("c1")


def member(uid, *, size=2, spread=False, **fields):
    return proxy(uid, group=Group(name="train", size=size, spread=spread), **fields)


class GangWorld(CheckedWorld):
    """A log with two clusters and the given members of a gang."""

    def __init__(self, *members):
        super().__init__()
        for name in ("c1", "c2"):
            self.join(name, node())
        self.proxies("c1", *members)

    def place(self, **targets):
        """Append one cycle that places each given member in the given cluster."""
        self.decide(*[placed(uid, target) for uid, target in targets.items()])

    def change(self, recovery):
        pod = {"uid": "u2", "source": "c1", "namespace": "default", "name": "u2"}
        self.decide(GroupChanged(**pod, group="train", recovery=recovery))

    def reject(self, uid, target):
        event = DelegateRejected(placement=f"{uid}.1", namespace="default", name="d", reason="r")
        self.observe(target, DELEGATES, ResyncStarted(), event)

    def gang_violations(self):
        return [text for text in self.found() if "of group" in text]


def test_complete_gang_in_one_cluster_is_allowed():
    world = GangWorld(member("u1"), member("u2"))
    assert len(world.cycle()) == 2
    world.proxies("c1", member("u3"))
    world.cycle()

    assert world.found() == []


def test_i5_placing_part_of_a_gang_is_a_violation():
    world = GangWorld(member("u1", size=3), member("u2", size=3))
    world.place(u1="c1", u2="c1")

    (text,) = world.gang_violations()
    assert text.startswith("I5: cycle 2 places 2 of group c1/default/train: only 0 other")


def test_i5_placing_a_gang_over_two_cycles_is_a_violation():
    world = GangWorld(member("u1"), member("u2"))
    world.place(u1="c1")
    world.place(u2="c1")

    assert len(world.gang_violations()) == 1


@pytest.mark.parametrize("spread", [False, True])
def test_i5_gang_may_span_clusters_only_if_it_allows_spreading(spread):
    world = GangWorld(member("u1", spread=spread), member("u2", spread=spread))
    world.place(u1="c1", u2="c2")

    found = ["it is spread over c1 and c2" in text for text in world.gang_violations()]
    assert found == ([] if spread else [True])


@pytest.mark.parametrize(("target", "found"), [("c1", 0), ("c2", 1)])
def test_i5_placing_a_late_gang_member_in_another_cluster_than_its_gang_is_a_violation(
    target, found
):
    world = GangWorld(member("u1"), member("u2"))
    world.place(u1="c1", u2="c1")
    world.proxies("c1", member("u3"))
    world.place(u3=target)

    assert len(world.gang_violations()) == found


def test_pinned_member_may_run_in_another_cluster_than_its_gang():
    world = GangWorld(member("u1"), member("u2", pinned_to="c2"))
    world.place(u1="c1", u2="c2")

    assert world.gang_violations() == []


def test_one_rejected_gang_member_is_allowed_to_be_placed_again_without_the_others():
    world = GangWorld(member("u1"), member("u2"))
    world.place(u1="c1", u2="c1")
    world.reject("u1", "c1")
    world.decide(placed("u1", "c1", attempt=2))

    assert world.gang_violations() == []


def test_i5_deleted_members_do_not_count_towards_the_gang_size():
    world = GangWorld(member("u1"), member("u2"), member("u3"))
    world.proxies("c1", deleted("u1"), deleted("u2"))
    world.place(u3="c1")

    assert len(world.gang_violations()) == 1


def test_i5_retrying_only_one_gang_member_after_all_were_rejected_is_a_violation():
    world = GangWorld(member("u1"), member("u2"))
    world.place(u1="c1", u2="c1")
    for uid in ("u1", "u2"):
        world.reject(uid, "c1")
    world.decide(placed("u1", "c1", attempt=2))

    assert len(world.gang_violations()) == 1


@pytest.mark.parametrize("found", [0, 1])
def test_after_a_cluster_rejoins_only_the_pods_that_it_reports_again_count_as_gang_members(found):
    world = GangWorld(member("u1"), member("u2"))
    world.place(u1="c2", u2="c2")
    world.decide(ClusterRemoved(cluster="c1"))
    back = () if found else (member("u1", ended=True), member("u2"))
    world.join("c1", node(), id="again", proxies=(*back, member("u3")))
    world.place(u3="c2")

    assert len(world.gang_violations()) == found


def test_i5_counting_the_finished_members_of_an_earlier_run_is_a_violation():
    world = GangWorld(member("u1"), member("u2"))
    world.place(u1="c1", u2="c1")
    world.proxies("c1", member("u1", ended=True), member("u2", ended=True), member("u3"))
    world.place(u3="c1")

    assert "only 0 other members are placed" in world.gang_violations()[0]


def test_the_largest_size_that_any_member_declares_is_the_size_of_the_gang():
    world = GangWorld(member("u1"), member("u2", size=3))
    world.place(u1="c1", u2="c1")

    assert "only 0 other members are placed, but the group size is 3" in world.gang_violations()[0]


@pytest.mark.parametrize(("state", "found"), [(GroupState.MOVING, 0), (GroupState.RESTARTING, 1)])
def test_only_a_moving_gang_may_place_a_member_in_its_next_cluster(state, found):
    world = GangWorld(member("u1"), member("u2"), member("u3"))
    world.place(u1="c1", u2="c1")
    world.change(GroupRecovery(state=state, target="c2"))
    world.place(u3="c2")

    assert len(world.gang_violations()) == found


def test_a_source_must_not_bind_a_member_whose_placement_has_ended():
    world = GangWorld(member("u1"), member("u2"))
    events = placed("u1", "c1"), placed("u2", "c1")
    world.decide(*(replace(each, delegate=each.name) for each in events))
    world.reject("u1", "c1")
    world.reject("u2", "c1")
    world.decide(replace(placed("u1", "c1"), placement="u1.2", already_bound=True))

    assert len(world.gang_violations()) == 1
