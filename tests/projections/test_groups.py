"""A pod group tracks its waiting and placed members, and their declared settings."""

from mcs.events.constraints import Group
from mcs.projections.groups import GroupMembers

ORDERS = {uid: (0, "2026", uid) for uid in "abc"}


def group(size, *, spread=False):
    return Group(name="train", size=size, spread=spread)


def test_the_largest_size_among_present_members_counts():
    members = GroupMembers()
    for uid, size in (("a", 2), ("b", 5), ("c", 3)):
        members.set(uid, group(size), ORDERS[uid], served=False)
    assert members.size == 5
    members.remove("b")

    assert members.size == 3


def test_a_group_may_be_spread_if_all_members_allow_it():
    members = GroupMembers()
    members.set("a", group(2, spread=True), ORDERS["a"], served=False)
    assert members.spread
    members.set("b", group(2), ORDERS["b"], served=False)

    assert not members.spread


def test_a_placed_member_does_not_wait_but_may_wait_again():
    members = GroupMembers()
    for uid in "cab":
        members.set(uid, group(3), ORDERS[uid], served=False)
    assert list(members.waiting) == [ORDERS[uid] for uid in "abc"]
    members.set("a", group(3), None, served=True)
    assert (list(members.waiting), list(members.served)) == ([ORDERS["b"], ORDERS["c"]], ["a"])
    members.set("a", group(3), ORDERS["a"], served=False)

    assert (list(members.waiting), list(members.served)) == ([ORDERS[u] for u in "abc"], [])


def test_a_member_with_a_changed_order_waits_once():
    members = GroupMembers()
    members.set("a", group(1), ORDERS["a"], served=False)
    members.set("a", group(1), (-5, "2026", "a"), served=False)

    assert list(members.waiting) == [(-5, "2026", "a")]


def test_a_removed_member_leaves_no_entries():
    members = GroupMembers()
    members.set("a", group(1), ORDERS["a"], served=True)
    members.remove("a")
    members.remove("a")

    assert (members.declared, list(members.waiting), members.served) == ({}, [], {})
