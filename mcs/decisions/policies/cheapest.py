"""The `cheapest` policy, which chooses the cluster with the lowest `price` label on a node.

Among clusters with the same price, it chooses the one in which the most such pods fit.

A price is a number such as 3 or 0.25, in any currency. A cluster without the label costs nothing.
When scores are scaled to the range 0 to 1000, each doubling of the price subtracts 50.
"""

from __future__ import annotations

from typing import Final

import msgspec
import numpy as np

from mcs.decisions.policies.candidates import SCALE, Candidates, Column
from mcs.decisions.policies.most_replicas import MostReplicas
from mcs.quantities import Resources

DEAREST: Final = 2**30 - 1
"""The maximum price, in thousandths. Higher prices count as this value."""
COUNTED: Final = 2**32
"""The number of replicas beyond which more replicas do not raise the score."""

_most_replicas: Final = MostReplicas()


class Cheapest(msgspec.Struct, frozen=True):
    """The policy that prefers the cluster with the lowest price."""

    def score(self, candidates: Candidates, requests: Resources) -> Column:
        """Return scores that rank clusters by lowest price, and then by how many such pods fit."""
        prices = np.fromiter(map(candidates.price, candidates.names), np.int64)
        replicas = np.minimum(_most_replicas.score(candidates, requests), COUNTED - 1)
        return np.asarray((DEAREST - prices) * COUNTED + replicas, np.int64)

    def scale(self, scores: Column) -> Column:
        """Convert scores to the range 0 to 1000, where a price of 0 gets 1000.

        Only the price counts, and not the number of pods that fit.
        """
        return SCALE - _most_replicas.scale(DEAREST - scores // COUNTED)
