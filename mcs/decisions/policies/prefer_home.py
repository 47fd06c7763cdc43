"""The `prefer-home` policy, which chooses the pod's source cluster if the pod fits there.

Used alone, it chooses among the other clusters as `most-replicas` does. In a weighted sum, it
scores only the source cluster, so the other policies of the sum choose among the rest.
"""

from __future__ import annotations

import msgspec
import numpy as np

from mcs.decisions.policies.candidates import SCALE, Candidates, Column
from mcs.quantities import MAX_AMOUNT, Resources


class PreferHome(msgspec.Struct, frozen=True):
    """The policy that prefers to run a pod locally, in its source cluster."""

    def score(self, candidates: Candidates, requests: Resources) -> Column:  # noqa: ARG002 # replicas reflect the requests
        """Give the source cluster the highest score, and score others by how many such pods fit."""
        scores = np.minimum(candidates.replicas, MAX_AMOUNT - 1)
        home = candidates.row(candidates.source)
        if home is not None:
            scores[home] = MAX_AMOUNT
        return scores

    def scale(self, scores: Column) -> Column:
        """Convert the scores to 1000 for the source cluster, and 0 for every other cluster."""
        return np.where(scores == MAX_AMOUNT, SCALE, 0)
