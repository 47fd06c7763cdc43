"""Weighted sums of scoring policies, such as `2*most-replicas+spread`.

The scores of each policy are first mapped to the range 0 to 1000. That mapping is fixed, so a
cluster's score does not depend on other clusters.
"""

from __future__ import annotations

import msgspec
import numpy as np

from mcs.decisions.policies.candidates import Candidates, Column, Scoring
from mcs.quantities import Resources


class WeightedSumPolicy(msgspec.Struct, frozen=True):
    """A weighted sum of scoring policies. `parts` holds pairs of a positive weight and a policy."""

    parts: tuple[tuple[int, Scoring], ...]

    def score(self, candidates: Candidates, requests: Resources) -> Column:
        """Return the weighted sum of the policies' scores, each first scaled to 0 to 1000."""
        total = np.zeros(len(candidates.names), np.int64)
        for weight, part in self.parts:
            total += weight * part.scale(part.score(candidates, requests))
        return total

    def scale(self, scores: Column) -> Column:
        """Convert scores to the range 0 to 1000 by dividing them by the sum of the weights."""
        return scores // sum(weight for weight, _ in self.parts)


# Earlier releases used this name, which must stay importable.
Blend = WeightedSumPolicy
