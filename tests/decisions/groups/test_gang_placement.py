"""All members of a gang are placed or none, compared with an exhaustive search."""

from itertools import product

import pytest
from hypothesis import given
from hypothesis import strategies as st

from mcs.decisions.groups.gang_placement import (
    GangMember,
    MemberPlacement,
    choose_group_cluster,
    count_needed_members,
    place_gang,
)


class Nodes:
    """Clusters of nodes with free cpu; a shape is the CPU request of a pod.

    The policy is most-replicas; a pod goes to the node with most left.
    """

    def __init__(self, clusters):
        self.free = {name: dict(nodes) for name, nodes in clusters.items()}

    def count_replicas(self, shape, cluster):
        return sum(left // shape for left in self.free[cluster].values())

    def choose_cluster(self, shape, clusters):
        open_ = [name for name in clusters if self.count_replicas(shape, name) > 0]
        return min(open_, key=lambda name: (-self.count_replicas(shape, name), name), default="")

    def book(self, shape, cluster):
        nodes = self.free[cluster]
        node = min(nodes, key=lambda name: (-nodes[name], name))
        assert nodes[node] >= shape, "booked where there is no room"
        nodes[node] -= shape
        return node

    def cancel_booking(self, shape, cluster, node):
        self.free[cluster][node] += shape


def fits_somehow(clusters, members, *, spread):
    """Return whether any assignment places all members, by exhaustive search."""
    choices = [
        [(name, node) for name in member.clusters for node in clusters[name]] for member in members
    ]
    for way in product(*choices):
        if not spread and len({name for name, _ in way}) > 1:
            continue
        left = {(name, node): cpu for name in clusters for node, cpu in clusters[name].items()}
        for place, member in zip(way, members, strict=True):
            left[place] -= member.shape
        if min(left.values(), default=0) >= 0:
            return True
    return False


@st.composite
def federations(draw):
    nodes = st.lists(st.integers(0, 6), max_size=2)
    sizes = draw(st.lists(nodes, min_size=1, max_size=3))
    return {
        f"c{number}": {f"n{index}": cpu for index, cpu in enumerate(each)}
        for number, each in enumerate(sizes, 1)
    }


def gangs(shapes):
    """A federation, and a gang whose members may run in some of its clusters."""

    def members(clusters):
        some = st.sets(st.sampled_from(sorted(clusters))).map(lambda names: tuple(sorted(names)))
        member = st.builds(GangMember, shapes, st.just(tuple(sorted(clusters))) | some)
        return st.tuples(st.just(clusters), st.lists(member, min_size=1, max_size=5))

    return federations().flatmap(members)


@given(gangs(st.integers(1, 4)), st.booleans())
def test_a_gang_is_placed_completely_or_not_at_all_and_never_exceeds_free_capacity(case, spread):
    clusters, members = case
    room = Nodes(clusters)

    places = place_gang(members, room, spread=spread)

    if places is None:
        assert room.free == clusters
        return
    left = {name: dict(nodes) for name, nodes in clusters.items()}
    assert len(places) == len(members)
    for member, place in zip(members, places, strict=True):
        assert place.cluster in member.clusters
        left[place.cluster][place.node] -= member.shape
    assert room.free == left
    assert all(cpu >= 0 for nodes in left.values() for cpu in nodes.values())
    assert spread or len({place.cluster for place in places}) == 1
    assert fits_somehow(clusters, members, spread=spread)


@given(federations(), st.integers(1, 3), st.integers(1, 5), st.booleans())
def test_a_gang_of_equal_pods_is_placed_whenever_possible(clusters, cpu, count, spread):
    members = [GangMember(cpu, tuple(clusters))] * count

    found = place_gang(members, Nodes(clusters), spread=spread) is not None

    assert found == fits_somehow(clusters, members, spread=spread)


@given(gangs(st.integers(1, 4)), st.booleans())
def test_gang_placement_is_deterministic(case, spread):
    clusters, members = case
    again = [place_gang(members, Nodes(clusters), spread=spread) for _ in range(2)]

    assert again[0] == again[1]


def test_the_policy_chooses_among_the_clusters_in_which_the_gang_fits():
    members = [GangMember(2, ("c1", "c2", "c3"))] * 3
    room = Nodes({"c1": {"a": 6}, "c2": {"a": 5, "b": 5, "c": 1}, "c3": {"a": 4, "b": 3}})

    assert [place.cluster for place in place_gang(members, room, spread=False)] == ["c2"] * 3
    assert place_gang(members, room, spread=False) == (MemberPlacement("c1", "a"),) * 3
    assert place_gang(members, room, spread=False) == (
        MemberPlacement("c3", "a"),
        MemberPlacement("c3", "b"),
        MemberPlacement("c3", "a"),
    )
    assert place_gang(members, room, spread=False) is None


def test_a_gang_that_fits_in_no_single_cluster_may_be_spread():
    members = [GangMember(3, ("c1", "c2"))] * 3
    clusters = {"c1": {"a": 6}, "c2": {"a": 4}}

    assert place_gang(members, Nodes(clusters), spread=False) is None
    assert sorted(each.cluster for each in place_gang(members, Nodes(clusters), spread=True)) == [
        "c1",
        "c1",
        "c2",
    ]


def test_members_with_the_fewest_possible_nodes_are_placed_first():
    small, large = GangMember(1, ("c1",)), GangMember(4, ("c1",))
    room = Nodes({"c1": {"a": 4, "b": 1}})

    assert place_gang([small, large], room, spread=False) == (
        MemberPlacement("c1", "b"),
        MemberPlacement("c1", "a"),
    )


def test_in_a_spread_gang_members_with_fewer_possible_clusters_are_placed_first():
    anywhere, pinned = GangMember(1, ("c1", "c2")), GangMember(1, ("c1",))
    room = Nodes({"c1": {"a": 1}, "c2": {"a": 1}})

    places = place_gang([anywhere, pinned], room, spread=True)

    assert [place.cluster for place in places] == ["c2", "c1"]


def test_a_gangs_cluster_passes_the_filters_for_all_members():
    members = [GangMember(1, ("c1", "c2")), GangMember(1, ("c2", "c3"))]
    room = Nodes({"c1": {"a": 9}, "c2": {"a": 2}, "c3": {"a": 9}})

    assert [place.cluster for place in place_gang(members, room, spread=False)] == ["c2", "c2"]
    assert place_gang(members, room, spread=False) is None


def test_placing_a_gang_with_no_members_succeeds():
    assert place_gang([], Nodes({}), spread=False) == ()


@pytest.mark.parametrize(
    ("size", "placed", "waiting", "expected"),
    [
        (8, 0, 8, 8),
        (8, 0, 10, 8),
        (8, 0, 7, None),
        (8, 7, 1, 1),
        (8, 5, 2, None),
        (8, 8, 1, 0),
        (8, 9, 0, 0),
        (1, 0, 1, 1),
    ],
)
def test_a_gang_needs_only_as_many_more_members_as_it_takes_to_reach_its_size(
    size, placed, waiting, expected
):
    assert count_needed_members(size, placed=placed, waiting=waiting) == expected


def test_new_members_of_a_pod_group_go_to_the_cluster_that_runs_most_of_its_members():
    assert choose_group_cluster({}) == ""
    assert choose_group_cluster({"c1": 1, "c3": 2, "c2": 2}) == "c2"


def test_free_capacity_is_computed_once_for_all_identical_members_of_a_gang():
    """With preemption, each count examines every node and pod of the cluster."""

    class Counted(Nodes):
        asked = 0

        def count_replicas(self, shape, cluster):
            self.asked += 1
            return super().count_replicas(shape, cluster)

        def choose_cluster(self, shape, clusters):
            return next(iter(clusters), "")

    room = Counted({"c1": {"n1": 100}})
    members = [GangMember(shape, ("c1",)) for shape in [1] * 30 + [2] * 30]
    assert place_gang(members, room, spread=False) == (MemberPlacement("c1", "n1"),) * 60
    assert room.asked == 4
