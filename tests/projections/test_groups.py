"""A pod group tracks its waiting and placed members, and their declared settings."""

from mcs.events.groups import Group
from mcs.projections.groups import GroupMembers

ORDERS = {uid: (0, "2026", uid) for uid in "abc"}


def group(size, *, spread=False):
    return Group(name="train", size=size, spread=spread)


def test_the_size_of_a_pod_group_is_the_largest_size_that_a_current_member_declares():
    members = GroupMembers()
    for uid, size in (("a", 2), ("b", 5), ("c", 3)):
        members.set_member(uid, group(size), ORDERS[uid], served=False)
    assert members.size == 5
    members.remove("b")

    assert members.size == 3


def test_a_pod_group_may_span_clusters_if_all_members_allow_it():
    members = GroupMembers()
    members.set_member("a", group(2, spread=True), ORDERS["a"], served=False)
    assert members.may_span_clusters
    members.set_member("b", group(2), ORDERS["b"], served=False)

    assert not members.may_span_clusters


def test_a_group_member_leaves_the_waiting_list_when_placed_and_can_return_to_it():
    members = GroupMembers()
    for uid in "cab":
        members.set_member(uid, group(3), ORDERS[uid], served=False)
    assert list(members.waiting) == [ORDERS[uid] for uid in "abc"]
    members.set_member("a", group(3), None, served=True)
    assert (list(members.waiting), list(members.served)) == ([ORDERS["b"], ORDERS["c"]], ["a"])
    members.set_member("a", group(3), ORDERS["a"], served=False)

    assert (list(members.waiting), list(members.served)) == ([ORDERS[u] for u in "abc"], [])


def test_a_group_member_is_queued_only_once_after_its_sort_key_changes():
    members = GroupMembers()
    members.set_member("a", group(1), ORDERS["a"], served=False)
    members.set_member("a", group(1), (-5, "2026", "a"), served=False)

    assert list(members.waiting) == [(-5, "2026", "a")]


def test_removing_a_group_member_clears_it_from_all_indexes():
    members = GroupMembers()
    members.set_member("a", group(1), ORDERS["a"], served=True)
    members.remove("a")
    members.remove("a")

    assert (members.declared, list(members.waiting), members.served) == ({}, [], {})
