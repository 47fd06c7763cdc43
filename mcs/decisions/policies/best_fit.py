"""Best fit, the rule by which the policy `auto` packs pods that request accelerators.

The pod goes to the node that has the fewest free accelerators, among the nodes of all clusters on
which it fits. That node is called the *tightest* node. Packing leaves whole nodes free for large
pods. If several clusters have an equally tight node, the fullest cluster wins, which leaves many
whole nodes in the same cluster for gangs.
"""

from __future__ import annotations

from typing import Final

import msgspec
import numpy as np

from mcs.decisions.policies.candidates import SCALE, Candidates, Column
from mcs.decisions.policies.most_replicas import MostReplicas
from mcs.quantities import Resources

COUNT_BITS: Final = 20
MAX_COUNTED: Final = (1 << COUNT_BITS) - 1
"""The number of fitting pods above which two nodes or clusters count as equally empty."""
MAX_FREE: Final = (1 << 22) - 1
"""The amount of free accelerators above which two nodes count as equally empty."""


class BestFit(msgspec.Struct, frozen=True):
    """The policy that prefers the cluster whose tightest node has the fewest free accelerators."""

    def score(self, candidates: Candidates, requests: Resources) -> Column:  # noqa: ARG002 # replicas reflect the requests
        """Score each cluster higher the fewer accelerators are free on its best-fitting node.

        In a tie, the cluster in which fewer of these pods fit gets the higher score.
        """
        assert candidates.free_accelerators is not None, "the pod must request an accelerator"
        return compute_best_fit_scores(candidates.free_accelerators, candidates.replicas)

    def scale(self, scores: Column) -> Column:
        """Map scores to the range 0 to 1000. Each doubling of free accelerators subtracts 50."""
        return SCALE - MostReplicas().scale(decode_free_accelerators(scores))


def compute_best_fit_scores(free_accelerators: Column, replicas: Column) -> Column:
    """Return scores that are higher for fewer free accelerators, and then for fewer replicas."""
    fullness = MAX_FREE - np.minimum(free_accelerators, MAX_FREE)
    return np.asarray(fullness << COUNT_BITS | MAX_COUNTED - np.minimum(replicas, MAX_COUNTED))


def decode_free_accelerators(scores: Column) -> Column:
    """Return the amount of free accelerators from which each score was computed."""
    return np.asarray(MAX_FREE - (scores >> COUNT_BITS))
