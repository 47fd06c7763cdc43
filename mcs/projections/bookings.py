"""Bookings: the capacity that decisions set aside until their delegates are bound.

kube-scheduler may bind a delegate to a different node, and other pods may take the booked
capacity. A node is then overcommitted by the amount that it lacks for its bookings. The
affected delegates will use other nodes of the same cluster.
"""

from __future__ import annotations

from collections.abc import Mapping

from mcs.projections.node_usage import NodeUsageTable
from mcs.projections.nodes import NodeState
from mcs.quantities import PODS, Resources


class Bookings:
    """The bookings on each node, and how far they exceed the node's free capacity.

    The constructor takes the inventory's tables of nodes and usage, both by cluster.
    """

    def __init__(
        self, nodes: Mapping[str, Mapping[str, NodeState]], usage: Mapping[str, NodeUsageTable]
    ) -> None:
        self._nodes = nodes
        self._usage = usage
        self._booked: dict[str, dict[str, Resources]] = {}
        self._overcommitted: dict[str, dict[str, Resources]] = {}

    def add(self, cluster: str, node: str, requests: Resources) -> None:
        """Book the requests of one pod on a node."""
        booked = self._booked.setdefault(cluster, {}).setdefault(node, {})
        for name, amount in requests.items():
            booked[name] = booked.get(name, 0) + amount
        booked[PODS] = booked.get(PODS, 0) + 1

    def remove(self, cluster: str, node: str, requests: Resources) -> None:
        """Cancel the booking of one pod."""
        booked = self._booked[cluster][node]
        for name, amount in requests.items():
            if left := booked.get(name, 0) - amount:
                booked[name] = left
            else:
                booked.pop(name, None)
        booked[PODS] -= 1
        if not booked[PODS]:
            del self._booked[cluster][node]

    def list_overcommitments(self, cluster: str) -> list[Resources]:
        """Return the resources that each overcommitted node lacks for its bookings.

        The number of pods is included as `pods`.
        """
        shortfalls = self._overcommitted.get(cluster)
        return [shortfalls[node] for node in sorted(shortfalls)] if shortfalls else []

    def recompute_node_overcommitment(self, cluster: str, node: str) -> None:
        """Recompute how far a node is overcommitted, after its capacity or usage changed."""
        by_node, shortfalls = self._booked.get(cluster), self._overcommitted.get(cluster)
        booked = by_node.get(node) if by_node else None
        # Most nodes have no bookings and were not overcommitted before. There is nothing to
        # recompute for such a node.
        if booked is None and (not shortfalls or node not in shortfalls):
            return
        state, usage = self._nodes.get(cluster, {}).get(node), self._usage[cluster]
        allocatable = state.allocatable if state is not None else {}
        shortfall = usage.compute_shortfall(node, booked, allocatable) if booked else None
        if shortfall:
            self._overcommitted.setdefault(cluster, {})[node] = shortfall
        elif shortfalls and node in shortfalls:
            del shortfalls[node]
        else:
            return
        if node in usage.rows:
            usage.mark_changed(usage.rows[node])

    def recompute_cluster_overcommitment(self, cluster: str) -> None:
        """Recompute the overcommitment of every node in a cluster that has or had bookings."""
        for node in {**self._booked.get(cluster, {}), **self._overcommitted.get(cluster, {})}:
            self.recompute_node_overcommitment(cluster, node)
