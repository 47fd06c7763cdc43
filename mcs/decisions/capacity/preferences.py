"""Evaluates the preferred node affinity of a pod for clusters and nodes.

As in kube-scheduler, the *weight* of a node is the sum of the weights of the terms that match it.
The weight of a cluster is the highest weight among the nodes on which the pod fits.
"""

from __future__ import annotations

from collections.abc import Sequence
from itertools import compress
from typing import Final

import numpy as np

from mcs.decisions.capacity.node_columns import CapacityColumns
from mcs.decisions.capacity.shapes import EligibleNodes, PodShapeCapacity
from mcs.projections.node_usage import Column

_MAX_WEIGHT: Final = 1 << 40
"""The cap on preference weights, which keeps scores within 64 bits whatever an agent reports."""


class PreferenceWeights:
    """The weights that a pod's preferred node affinity gives to each cluster and node.

    The nodes of a cluster are read once, when a pod with that affinity first fits there.

    Args:
        columns: The capacity of all nodes.
        eligible: The nodes on which the pods may run.
        terms: The weight of each preferred term, and the eligible nodes that the term matches.

    Attributes:
        layouts: The value of `CapacityColumns.layouts` for which the weights are valid.
        mixed: The clusters in which a term matches only some of the eligible nodes. In all other
            clusters, the weight does not depend on which nodes are free.
    """

    def __init__(
        self,
        columns: CapacityColumns,
        eligible: EligibleNodes,
        terms: Sequence[tuple[int, EligibleNodes]],
    ) -> None:
        self.layouts = columns.layouts
        self.mixed: set[int] = set()
        self._columns = columns
        self._eligible = eligible
        self._terms = [(min(weight, _MAX_WEIGHT), nodes) for weight, nodes in terms]
        self._upper_bounds = np.zeros(len(columns.clusters), np.int64)
        self._unread = np.ones(len(columns.clusters), np.int64)
        # The weights of each mixed cluster's nodes, as bytes for the C code and as an array.
        self._node_weights: dict[int, tuple[bytes, Column]] = {}

    def get_upper_bounds(self, replicas: Column) -> Column:
        """Sum for each cluster the weights of the terms that match any node, even a full one.

        The result is valid only for the clusters whose number in `replicas` is not 0.
        """
        if numbers := np.flatnonzero(replicas * self._unread).tolist():
            self._read_clusters(numbers)
        return self._upper_bounds

    def get_upper_bound(self, cluster: int) -> int:
        """Return the result of `get_upper_bounds` for one cluster."""
        if self._unread[cluster]:
            self._read_clusters([cluster])
        return int(self._upper_bounds[cluster])

    def compute_weights(self, shape: PodShapeCapacity, replicas: Column) -> Column:
        """Return the node affinity weight of each cluster whose number in `replicas` is not 0."""
        upper_bounds = self.get_upper_bounds(replicas)
        if not self.mixed:
            return upper_bounds
        rows = slice(0, len(self._columns.nodes))
        has_room = shape.compute_room_flags(rows)
        weights = np.zeros_like(upper_bounds)
        np.maximum.at(weights, self._columns.place[has_room], self._weigh_nodes(rows)[has_room])
        return weights

    def find_best_node(self, shape: PodShapeCapacity, cluster: int) -> tuple[str, int]:
        """Return a cluster's best node and that node's affinity weight. The pod must fit there."""
        rows = self._columns.rows[cluster]
        if cluster not in self._node_weights:
            upper_bound = self.get_upper_bound(cluster)
            if cluster not in self.mixed:
                return shape.find_best_node(cluster), upper_bound
            self._cache_node_weights(cluster)
        data, weights = self._node_weights[cluster]
        row = shape.find_preferred_row(rows, data)
        node = self._columns.nodes[row]
        assert node is not None, "the caller must choose a cluster in which the pod fits"
        return node.name, int(weights[row - rows.start])

    def sort(self, cluster: str, names: Sequence[str]) -> list[str]:
        """Sort nodes of a cluster by descending node affinity weight. The sort is stable."""
        number = self._columns.numbers[cluster]
        if not self.get_upper_bound(number) or number not in self.mixed:
            return list(names)
        if number not in self._node_weights:
            self._cache_node_weights(number)
        _, column = self._node_weights[number]
        pairs = zip(self._columns.nodes[self._columns.rows[number]], column.tolist(), strict=True)
        weights = {node.name: weight for node, weight in pairs if node}
        return sorted(names, key=weights.__getitem__, reverse=True)

    def _cache_node_weights(self, cluster: int) -> None:
        data = self._weigh_nodes(self._columns.rows[cluster]).tobytes()
        self._node_weights[cluster] = data, np.frombuffer(data, np.int64)

    def _weigh_nodes(self, rows: slice) -> Column:
        weights = np.zeros(rows.stop - rows.start, np.int64)
        for weight, nodes in self._terms:
            weights += weight * nodes.rows[rows]
        return np.minimum(weights, _MAX_WEIGHT)

    def _read_clusters(self, numbers: list[int]) -> None:
        eligible = self._count_by_cluster(self._eligible, numbers)
        sums = np.zeros(len(numbers), np.int64)
        for weight, nodes in self._terms:
            matching = self._count_by_cluster(nodes, numbers)
            sums += weight * (matching > 0)
            self.mixed.update(compress(numbers, (matching > 0) & (matching < eligible)))
        self._upper_bounds[numbers], self._unread[numbers] = np.minimum(sums, _MAX_WEIGHT), 0

    def _count_by_cluster(self, nodes: EligibleNodes, numbers: list[int]) -> Column:
        nodes.update(numbers)
        rows = self._columns.rows
        return np.array([np.count_nonzero(nodes.rows[rows[each]]) for each in numbers], np.int64)
