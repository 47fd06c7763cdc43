"""The free capacity that the members of a pod group can book."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from copy import copy
from typing import Protocol

from mcs.decisions.capacity.node_chooser import NodeChoice
from mcs.decisions.evaluation.evaluator import Evaluator
from mcs.decisions.groups.gang_placement import GangCapacity
from mcs.decisions.policies.candidates import Column
from mcs.projections.equivalence import EquivalenceClass


class GroupCapacity(GangCapacity[EquivalenceClass], Protocol):
    """A `GangCapacity` that can also count the fitting pods of all clusters in one call."""

    def count_at_most(self, shape: EquivalenceClass) -> Column:
        """Return an upper bound on the number of these pods that fit in each allowed cluster."""


class FreeGangCapacity:
    """The capacity that a pod group can book without preempting other pods.

    Existing nodes are used first. If `grows` is true, prospective nodes are used as well.

    Members with the same `Group.conflict` get different real nodes. They may share a prospective
    node, because a pool without a limit offers only one such node at a time. The autoscaler then
    adds as many nodes as the members really need.

    Args:
        evaluator: The evaluator that holds the bookings.
        grows: Whether clusters may scale up.
        taken: The `Group.conflict` value and the node of each member that is already placed.
    """

    def __init__(
        self,
        evaluator: Evaluator,
        *,
        grows: bool,
        taken: Iterable[tuple[str, NodeChoice]] = (),
    ) -> None:
        self._evaluator = evaluator
        self._grows = grows and evaluator.prospective is not None
        self._taken = set(taken)
        self.prefers_nodes = evaluator.features.free_preferred_nodes

    def ignore_node_preferences(self) -> FreeGangCapacity:
        """Return a view of this capacity that books nodes regardless of preferred node affinity."""
        view = copy(self)
        view.prefers_nodes = False
        return view

    def count_at_most(self, shape: EquivalenceClass) -> Column:
        """Return how many more pods fit in each allowed cluster if members may share nodes."""
        counts = self._evaluator.count_fitting(shape)
        return counts + self._evaluator.count_fitting(shape, grows=True) if self._grows else counts

    def count_replicas(self, shape: EquivalenceClass, cluster: str) -> int:
        """Return how many more pods of an equivalence class fit in a cluster."""
        count = self._evaluator.count_in_cluster(shape, cluster)
        if shape.key.conflict and count > 0:
            count = min(count, len(self._list_unshared_nodes(shape, cluster)))
        if self._grows:
            count += self._evaluator.count_in_cluster(shape, cluster, grows=True)
        return count

    def choose_cluster(self, shape: EquivalenceClass, clusters: Sequence[str]) -> str:
        """Return the cluster that the policy chooses for one pod, or "" if the pod fits in none."""
        with_room = tuple(
            name
            for name in clusters
            if not shape.key.conflict or self._list_unshared_nodes(shape, name)
        )
        choice = self._evaluator.choose(shape, with_room)
        if choice is None and self._grows:
            choice = self._evaluator.choose(shape, clusters, grows=True)
        return choice.target if choice is not None else ""

    def book(self, shape: EquivalenceClass, cluster: str) -> str:
        """Book capacity for one pod in a cluster where it fits, and return the node's name."""
        evaluator = self._evaluator
        node = evaluator.compute_class_fit(shape, cluster, prefers_nodes=self.prefers_nodes).node
        if node and shape.key.conflict:
            nodes = self._list_unshared_nodes(shape, cluster)
            constraints = evaluator.adapt(shape, cluster).constraints
            if self.prefers_nodes and constraints.preferred:
                nodes = evaluator.scores.get_affinity_weights(constraints).sort(cluster, nodes)
            node = next(iter(nodes), "")
            self._taken.add((shape.key.conflict, NodeChoice(cluster, node)))
        if not node:
            assert self._grows, "the caller must choose a cluster where the pod fits"
            node = evaluator.compute_class_fit(shape, cluster, grows=True).node
        evaluator.book(shape, NodeChoice(cluster, node), is_joint=True)
        return node

    def cancel_booking(self, shape: EquivalenceClass, cluster: str, node: str) -> None:
        """Cancel the booking for one pod on a node."""
        self._taken.discard((shape.key.conflict, NodeChoice(cluster, node)))
        self._evaluator.unbook(shape, NodeChoice(cluster, node), is_joint=True)

    def _list_unshared_nodes(self, shape: EquivalenceClass, cluster: str) -> list[str]:
        """Return the existing nodes where a pod fits, except those used by a conflicting member."""
        shape = self._evaluator.adapt(shape, cluster)
        nodes = self._evaluator.scores.list_nodes_with_room(
            shape.requests, shape.constraints, cluster
        )
        # A plain tuple equals the `NodeChoice` with the same items, and is faster to create.
        return [name for name in nodes if (shape.key.conflict, (cluster, name)) not in self._taken]


class ConstrainedGangCapacity:
    """A wrapper that limits a `GangCapacity` to the number of pods that the constraints allow."""

    def __init__(self, evaluator: Evaluator, capacity: GangCapacity[EquivalenceClass]) -> None:
        self._evaluator = evaluator
        self._capacity = capacity
        self._numbers = evaluator.scores.columns.numbers
        self.book = capacity.book
        self.cancel_booking = capacity.cancel_booking

    def count_replicas(self, shape: EquivalenceClass, cluster: str) -> int:
        """Return how many more pods of an equivalence class fit in a cluster."""
        allowed = int(self._evaluator.count_allowed(shape)[self._numbers[cluster]])
        return min(allowed, self._capacity.count_replicas(shape, cluster))

    def choose_cluster(self, shape: EquivalenceClass, clusters: Sequence[str]) -> str:
        """Return the cluster that the policy chooses for one pod, or "" if the pod fits in none."""
        is_open = self._evaluator.get_open_flags(shape)
        allowed = [name for name in clusters if is_open[self._numbers[name]]]
        return self._capacity.choose_cluster(shape, allowed)
