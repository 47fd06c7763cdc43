"""The free capacity that the members of a pod group can book."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from mcs.decisions.evaluation.evaluator import ClusterSelector, NodeChoice
from mcs.projections.equivalence import EquivalenceClass


class FreeGangCapacity:
    """The capacity that a pod group can book without preempting other pods.

    Real nodes come first. If `grows` is true, prospective nodes are used as well.

    Members with the same `Group.conflict` get different real nodes. They may share a prospective
    node, because a pool without a limit offers only one such node at a time. The autoscaler then
    adds as many nodes as the members really need.

    Args:
        selection: The selector that holds the bookings.
        grows: Whether clusters may scale up.
        taken: The conflict and the node of each member that is already placed.
    """

    def __init__(
        self,
        selection: ClusterSelector,
        *,
        grows: bool,
        taken: Iterable[tuple[str, NodeChoice]] = (),
    ) -> None:
        self._selection = selection
        self._growth = selection.scale_up_selector if grows else None
        self._taken = set(taken)

    def count_replicas(self, shape: EquivalenceClass, cluster: str) -> int:
        """Return how many more pods of an equivalence class fit in a cluster."""
        count = self._selection.count_replicas(shape, cluster)
        if shape.key.conflict and count > 0:
            count = min(count, len(self._list_unshared_nodes(shape, cluster)))
        return count + (self._growth.count_replicas(shape, cluster) if self._growth else 0)

    def choose_cluster(self, shape: EquivalenceClass, clusters: Sequence[str]) -> str:
        """Return the cluster that the policy chooses for one pod, or "" if the pod fits in none."""
        with_room = tuple(
            name
            for name in clusters
            if not shape.key.conflict or self._list_unshared_nodes(shape, name)
        )
        choice = self._selection.choose(shape, with_room)
        if choice is None and self._growth is not None:
            choice = self._growth.choose(shape, tuple(clusters))
        return choice.target if choice is not None else ""

    def book(self, shape: EquivalenceClass, cluster: str) -> str:
        """Book capacity for one pod in a cluster where it fits, and return the node's name."""
        shape = self._selection.runtime_classes.resolve(shape, cluster)
        node = self._selection.compute_class_fit(shape, cluster).node
        if node and shape.key.conflict:
            node = next(iter(self._list_unshared_nodes(shape, cluster)), "")
            self._taken.add((shape.key.conflict, NodeChoice(cluster, node)))
        if not node:
            assert self._growth is not None, "the caller must choose a cluster where the pod fits"
            node = self._growth.compute_class_fit(shape, cluster).node
        self._selection.book(NodeChoice(cluster, node), shape.requests)
        return node

    def cancel_booking(self, shape: EquivalenceClass, cluster: str, node: str) -> None:
        """Cancel the booking for one pod on a node."""
        shape = self._selection.runtime_classes.resolve(shape, cluster)
        self._taken.discard((shape.key.conflict, NodeChoice(cluster, node)))
        self._selection.cancel_booking(NodeChoice(cluster, node), shape.requests)

    def _list_unshared_nodes(self, shape: EquivalenceClass, cluster: str) -> list[str]:
        """Return the real nodes with room for a pod that no conflicting member has taken."""
        shape = self._selection.runtime_classes.resolve(shape, cluster)
        nodes = self._selection.scores.list_nodes_with_room(
            shape.requests, shape.constraints, cluster
        )
        # A plain tuple equals the `NodeChoice` with the same items, and is faster to create.
        return [name for name in nodes if (shape.key.conflict, (cluster, name)) not in self._taken]
