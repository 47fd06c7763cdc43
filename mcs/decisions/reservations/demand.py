"""The pods for which a reservation is made, and the clusters that are large enough for them."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from itertools import compress
from typing import NamedTuple

from mcs.decisions.capacity.node_chooser import NodeChoice
from mcs.decisions.capacity.shapes import PodShapeCapacity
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
    """A calculator of how many pods of a demand would fit in each cluster, if it were drained.

    Attributes:
        shapes: For each cluster, the classes that may run there on at least one node, and their
            capacity with that cluster's RuntimeClass.
    """

    def __init__(self, state: State, evaluator: Evaluator, demand: Demand) -> None:
        self.shapes: dict[str, dict[EquivalenceClass, PodShapeCapacity]] = {}
        self._state = state
        self._scores = scores = evaluator.scores
        self._counts = demand.counts
        for pods, count in demand.counts.items():
            # A reservation can wait for the limits of its source, but for no other constraint.
            allowed = evaluator.count_allowed(
                evaluator.get_widest_stage(pods), ignored=evaluator.limits
            )
            is_open = allowed >= (1 if demand.may_span_clusters else count)
            for variant, flags in evaluator.list_variants(pods):
                shape = evaluator.get_shape(variant)
                for cluster in compress(evaluator.clusters, (flags & is_open).tolist()):
                    if (
                        cluster not in demand.excluded_clusters
                        and scores.get_empty_fit(shape, cluster).nodes
                    ):
                        self.shapes.setdefault(cluster, {})[pods] = shape

    def fits_when_empty(self, clusters: Sequence[str]) -> bool:
        """Return whether each class would fit in empty clusters, which is cheap to find out."""
        return all(
            sum(
                self._scores.get_empty_fit(*each).pods for each in self._list_shapes(pods, clusters)
            )
            >= count
            for pods, count in self._counts.items()
        )

    def fits_when_drained(self, clusters: Sequence[str]) -> bool:
        """Return whether each class would fit in the clusters, beside their permanent pods."""
        return all(
            self.count_when_drained(pods, clusters) >= count for pods, count in self._counts.items()
        )

    def count_when_drained(self, pods: EquivalenceClass, clusters: Sequence[str]) -> int:
        """Return how many pods of a class would fit in the clusters once they were drained."""
        count = self._scores.drained.count_replicas
        return sum(
            count(self._state.inventory, *each) for each in self._list_shapes(pods, clusters)
        )

    def count_suitable_nodes(
        self, pods: EquivalenceClass, among: Mapping[str, Collection[str]] | None = None
    ) -> int:
        """Count the nodes that are large enough for a class, optionally only those in `among`."""
        if among is None:
            shapes = self._list_shapes(pods, list(self.shapes))
            return sum(self._scores.get_empty_fit(*each).nodes for each in shapes)
        return sum(
            len(self._scores.select_suitable_nodes(shape, cluster, among[cluster]))
            for shape, cluster in self._list_shapes(pods, list(among))
        )

    def _list_shapes(
        self, pods: EquivalenceClass, clusters: Sequence[str]
    ) -> list[tuple[PodShapeCapacity, str]]:
        shapes = self.shapes
        return [(shapes[name][pods], name) for name in clusters if pods in shapes.get(name, ())]
