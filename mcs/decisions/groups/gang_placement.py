"""Finds nodes for all members of a pod group, or for none of them.

Capacity is booked for one member after another. If a member does not fit, all bookings are
undone. The members go to a single cluster, unless the group may spread. In that case the policy
chooses a cluster for each member.

The members are sorted by how many pods of their shape would fit, lowest count first. For identical
pods, this finds a placement whenever one exists. For mixed pods it is a heuristic, because bin
packing is NP-hard. If it fails, a second attempt divides each count by the number of members with
that shape. This order keeps a single launcher from taking a node that its many workers need.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Hashable, Mapping, Sequence
from typing import Generic, Protocol, TypeVar

import msgspec

S = TypeVar("S", bound=Hashable)
S_contra = TypeVar("S_contra", bound=Hashable, contravariant=True)


class GangCapacity(Protocol[S_contra]):
    """The interface through which a pod group queries and books the capacity of clusters.

    A `shape` holds the properties of a pod that determine where it fits. A booking takes effect
    immediately.
    """

    def count_replicas(self, shape: S_contra, cluster: str) -> int:
        """Return how many more pods with these requests and constraints fit in a cluster.

        A result of 0 or less means that none fits. Each booking there lowers the result by one.
        """
        ...

    def choose_cluster(self, shape: S_contra, clusters: Sequence[str]) -> str:
        """Return the cluster that the policy chooses for one pod, or "" if the pod fits in none."""
        ...

    def book(self, shape: S_contra, cluster: str) -> str:
        """Book capacity for one pod in a cluster where it fits, and return the node's name."""
        ...

    def cancel_booking(self, shape: S_contra, cluster: str, node: str) -> None:
        """Cancel the booking for one pod on a node."""
        ...


class GangMember(msgspec.Struct, Generic[S], frozen=True):
    """A waiting member of a pod group.

    Attributes:
        shape: The properties that determine where the member fits.
        clusters: The sorted names of the clusters where it may run.
        has_exact_count: Whether booking one such pod lowers the number that still fit by exactly
            one, so that no recount is needed.
    """

    shape: S
    clusters: tuple[str, ...]
    has_exact_count: bool = True


class MemberPlacement(msgspec.Struct, frozen=True):
    """The cluster and node that were chosen for a group member."""

    cluster: str
    node: str


def count_needed_members(size: int, *, placed: int, waiting: int) -> int | None:
    """Return the number of waiting members that must be placed together.

    The result is 0 if `size` members are already placed, so that further members are placed one by
    one. It is None if the group does not have enough members yet.
    """
    short = max(size - placed, 0)
    return short if short <= waiting else None


def choose_group_cluster(members_by_cluster: Mapping[str, int]) -> str:
    """Return the cluster that runs the most members of a pod group, or "" if none is placed.

    Later members are placed in the same cluster.
    """
    return min(members_by_cluster, key=lambda name: (-members_by_cluster[name], name), default="")


def place_gang(
    members: Sequence[GangMember[S]],
    capacity: GangCapacity[S],
    *,
    spread: bool,
    tries_second_order: bool = True,
) -> tuple[MemberPlacement, ...] | None:
    """Book a node for each member, and return the nodes in the order of the members.

    If the members do not all fit, nothing is booked and the result is None. `tries_second_order`
    allows a second attempt with the members in another order. It is false when replaying older
    logs.
    """
    if not members:
        return ()
    place = _place_across_clusters if spread else _place_in_one_cluster
    return place(members, capacity, 2 if tries_second_order else 1)


def _place_in_one_cluster(
    members: Sequence[GangMember[S]], capacity: GangCapacity[S], max_orders: int
) -> tuple[MemberPlacement, ...] | None:
    """Place all members of a pod group in the best cluster in which they fit together.

    Clusters are tried in the order in which the policy ranks them for the first member.
    """
    shapes = Counter(member.shape for member in members)
    clusters = _list_common_clusters(members)
    while cluster := capacity.choose_cluster(members[0].shape, clusters):
        clusters.remove(cluster)
        replicas = {shape: capacity.count_replicas(shape, cluster) for shape in shapes}
        if any(replicas[shape] < count for shape, count in shapes.items()):
            continue
        orders = _list_orders(members, [replicas[member.shape] for member in members])
        # `left` caches how many more pods like the current member fit in the cluster. Counting is
        # expensive, so it is repeated only when the next member is a different kind of pod.
        left: dict[S, int] = {}

        def choose(member: GangMember[S], cluster: str = cluster, left: dict[S, int] = left) -> str:
            if member.shape not in left or not member.has_exact_count:
                left.clear()
                left[member.shape] = capacity.count_replicas(member.shape, cluster)
            left[member.shape] -= 1
            return cluster if left[member.shape] >= 0 else ""

        for order in orders[:max_orders]:
            left.clear()
            if booked := _book_all(members, order, capacity, choose):
                return booked
    return None


def _place_across_clusters(
    members: Sequence[GangMember[S]], capacity: GangCapacity[S], max_orders: int
) -> tuple[MemberPlacement, ...] | None:
    distinct = dict.fromkeys(members)
    replicas = {
        candidate: sum(
            max(capacity.count_replicas(candidate.shape, name), 0) for name in candidate.clusters
        )
        for candidate in distinct
    }

    def choose(member: GangMember[S]) -> str:
        return capacity.choose_cluster(member.shape, member.clusters)

    for order in _list_orders(members, [replicas[member] for member in members])[:max_orders]:
        if booked := _book_all(members, order, capacity, choose):
            return booked
    return None


def _list_orders(members: Sequence[GangMember[S]], options: Sequence[int]) -> list[list[int]]:
    """Return one or two orders in which to try the members, with the hardest to place first.

    For each member, `options` holds the number of pods of its shape that would fit.
    """
    counts = Counter(member.shape for member in members)
    first = sorted(range(len(members)), key=options.__getitem__)
    second = sorted(first, key=lambda index: options[index] / counts[members[index].shape])
    return [first] if first == second else [first, second]


def _list_common_clusters(members: Sequence[GangMember[S]]) -> list[str]:
    """Return the clusters that pass the filters for all members."""
    others = [set(clusters) for clusters in {member.clusters for member in members}]
    return [name for name in members[0].clusters if all(name in each for each in others)]


def _book_all(
    members: Sequence[GangMember[S]],
    order: Sequence[int],
    capacity: GangCapacity[S],
    choose: Callable[[GangMember[S]], str],
) -> tuple[MemberPlacement, ...] | None:
    """Book a node for each member in `order`, in the cluster that `choose` returns.

    If `choose` finds no cluster for a member, all bookings are undone and the result is None.
    """
    booked: dict[int, MemberPlacement] = {}
    for index in order:
        member = members[index]
        cluster = choose(member)
        if not cluster:
            for earlier, place in reversed(booked.items()):
                capacity.cancel_booking(members[earlier].shape, place.cluster, place.node)
            return None
        booked[index] = MemberPlacement(cluster, capacity.book(member.shape, cluster))
    return tuple(booked[index] for index in range(len(members)))
