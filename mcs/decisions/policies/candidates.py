"""The interface of scoring policies, and the input that they receive."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Callable, Mapping
from typing import Final, Protocol

import msgspec
import numpy as np
import numpy.typing as npt

from mcs.quantities import Resources

Column = npt.NDArray[np.int64]
"""An array with one number for each candidate cluster, in the order of `Candidates.names`."""

SCALE: Final = 1000
"""The top of the common score range, to which each policy is scaled in a weighted sum."""


class Candidates(msgspec.Struct, frozen=True, kw_only=True, eq=False):
    """The clusters that a policy scores for a pod.

    Attributes:
        names: The cluster names, sorted.
        source: The pod's source cluster, which need not be a candidate.
        replicas: The number of such pods that fit in each cluster.
        totals: The allocatable amounts of each cluster's schedulable nodes, by resource. A resource
            that no candidate offers is absent.
        free: The free amounts on those nodes, by resource.
        price: A function that returns the price of a cluster, in thousandths.
        free_accelerators: The free accelerators on each cluster's tightest node (see `best_fit`).
            The value is None unless the pod is packed.
    """

    names: tuple[str, ...]
    source: str
    replicas: Column
    totals: Mapping[str, Column]
    free: Mapping[str, Column]
    price: Callable[[str], int] = lambda _: 0
    free_accelerators: Column | None = None

    def row(self, name: str) -> int | None:
        """Return the index of a cluster, or None if it is not a candidate."""
        row = bisect_left(self.names, name)
        return row if self.names[row : row + 1] == (name,) else None

    def total(self, resource: str) -> Column:
        """Return each cluster's allocatable amount of a resource."""
        return self._column(self.totals, resource)

    def left(self, resource: str) -> Column:
        """Return each cluster's free amount of a resource."""
        return self._column(self.free, resource)

    def _column(self, columns: Mapping[str, Column], resource: str) -> Column:
        column = columns.get(resource)
        return np.zeros(len(self.names), np.int64) if column is None else column


class Scoring(Protocol):
    """The interface of a scoring policy.

    A policy must compute with integers, so that every machine gets the same result.
    """

    def score(self, candidates: Candidates, requests: Resources) -> Column:
        """Return the score of each cluster for a pod with these requests.

        A cluster's score must not depend on other clusters.
        """
        ...

    def scale(self, scores: Column) -> Column:
        """Map scores to the range from 0 to `SCALE` that all policies share, keeping their order.

        Each score must be mapped independently of the others.
        """
        ...
