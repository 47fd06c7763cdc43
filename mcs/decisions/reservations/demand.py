"""The pods for which a reservation is made, and the clusters that are large enough for them."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from functools import cached_property
from typing import NamedTuple

import numpy as np

from mcs.decisions.capacity.drained import add_pod_slot
from mcs.decisions.capacity.node_chooser import NodeChoice
from mcs.decisions.capacity.shapes import PassFlags, PodShapeCapacity
from mcs.decisions.evaluation.evaluator import Evaluator
from mcs.projections.equivalence import EquivalenceClass
from mcs.projections.state import State


class Demand(NamedTuple):
    """The pods that must start together.

    Attributes:
        counts: The number of pods of each equivalence class.
        may_span_clusters: Whether the pods may run in different clusters.
        excluded_clusters: The clusters that the group of the pods rules out.
        conflicts: The `Group.conflict` and the node of each member of that group that is placed.
    """

    counts: Mapping[EquivalenceClass, int]
    may_span_clusters: bool = False
    excluded_clusters: Collection[str] = ()
    conflicts: Sequence[tuple[str, NodeChoice]] = ()


class DemandFit:
    """A calculator of how many of a reservation's pods would fit in each cluster once drained."""

    def __init__(self, state: State, evaluator: Evaluator, demand: Demand) -> None:
        self._state = state
        self._scores = evaluator.scores
        self._counts = demand.counts
        # The variants of each class, each with a flag for every node that is large enough for it.
        self._suitable: dict[EquivalenceClass, list[tuple[PodShapeCapacity, PassFlags]]] = {}
        is_excluded = evaluator.filter.to_flags(demand.excluded_clusters)
        for pods, count in demand.counts.items():
            # A pod may reserve nodes in a cluster where its source has reached a limit. All other
            # constraints must already allow the pod there.
            allowed = evaluator.count_allowed(
                evaluator.get_widest_stage(pods), ignored=evaluator.limits
            )
            is_open = (allowed >= (1 if demand.may_span_clusters else count)) & ~is_excluded
            shapes = (
                (evaluator.get_shape(each), flags) for each, flags in evaluator.list_variants(pods)
            )
            self._suitable[pods] = [
                (shape, shape.find_suitable_rows(flags & is_open)) for shape, flags in shapes
            ]

    @cached_property
    def shapes(self) -> dict[str, dict[EquivalenceClass, PodShapeCapacity]]:
        """The classes that have a suitable node in each cluster, and their capacity there."""
        columns = self._scores.columns
        shapes: dict[str, dict[EquivalenceClass, PodShapeCapacity]] = {}
        for pods, variants in self._suitable.items():
            for shape, flags in variants:
                for number in np.flatnonzero(np.bincount(columns.place[flags])).tolist():
                    shapes.setdefault(columns.clusters[number], {})[pods] = shape
        return shapes

    def compute_least_shortfalls(self, taken_rows: list[int]) -> dict[str, float]:
        """Return for each cluster a lower bound on the fraction of the requests that is not free.

        The bound is the capacity that the cluster's best node lacks for one pod. The result is
        empty for a gang whose members belong to several equivalence classes.
        """
        if len(self._suitable) > 1:
            return {}
        columns = self._scores.columns
        least = np.full(len(columns.clusters), np.inf)
        for shape, flags in next(iter(self._suitable.values())):
            shares, required = np.where(flags, 0.0, np.inf), add_pod_slot(shape.requests)
            shares[taken_rows] = np.inf
            for index, amount in zip(
                columns.get_resource_indexes(required), required.values(), strict=True
            ):
                shares += 1 - np.minimum(np.maximum(columns.free[index], 0), amount) / amount
            np.minimum.at(least, columns.place, shares)
        return dict(zip(columns.clusters, least.tolist(), strict=True))

    def fits_when_empty(self, clusters: Sequence[str]) -> bool:
        """Return whether each class would fit if `clusters` ran no pods, as a quick first check."""
        if sum(self._counts.values()) == 1:
            return any(name in self.shapes for name in clusters)
        return all(
            sum(self._scores.count_when_empty(*each) for each in self._list_shapes(pods, clusters))
            >= count
            for pods, count in self._counts.items()
        )

    def fits_when_drained(self, clusters: Sequence[str]) -> bool:
        """Return whether each class would fit if `clusters` ran only permanent pods."""
        return all(
            self.count_when_drained(pods, clusters) >= count for pods, count in self._counts.items()
        )

    def count_when_drained(self, pods: EquivalenceClass, clusters: Sequence[str]) -> int:
        """Return how many pods of a class would fit in the clusters once they were drained."""
        count = self._scores.drained.count_replicas
        return sum(
            count(self._state.inventory, *each) for each in self._list_shapes(pods, clusters)
        )

    def count_suitable_nodes(self, pods: EquivalenceClass, rows: list[int] | None = None) -> int:
        """Count the nodes that are large enough for a class, optionally only those in `rows`."""
        variants = self._suitable[pods]
        return sum(
            int(np.count_nonzero(flags if rows is None else flags[rows])) for _, flags in variants
        )

    def _list_shapes(
        self, pods: EquivalenceClass, clusters: Sequence[str]
    ) -> list[tuple[PodShapeCapacity, str]]:
        shapes = self.shapes
        return [(shapes[name][pods], name) for name in clusters if pods in shapes.get(name, ())]
