"""Combines a policy with a pod's preferred node affinity.

The policy's scores are mapped to the common scale. Each preferred term that matches a node of a
cluster then adds ten times its weight. A term of weight 100 thus counts as much as the policy.
"""

from __future__ import annotations

from typing import Final

import msgspec
import numpy as np

from mcs.decisions.policies.candidates import SCALE, Candidates, Column, Scoring
from mcs.quantities import Resources

POINTS: Final = SCALE // 100
"""The points that each unit of a preference's weight adds to a score."""


class Preferring(msgspec.Struct, frozen=True):
    """A `policy` plus the `points` that a pod's node preferences add in each cluster."""

    policy: Scoring
    points: Column

    def score(self, candidates: Candidates, requests: Resources) -> Column:
        """Return the policy's scaled score plus the preference points, for each cluster."""
        return self.policy.scale(self.policy.score(candidates, requests)) + self.points

    def scale(self, scores: Column) -> Column:
        """Cap the scores at `SCALE`. This policy is never part of a blend."""
        return np.minimum(scores, SCALE)
