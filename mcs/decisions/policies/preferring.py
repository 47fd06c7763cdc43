"""Combines a policy with a pod's preferred node affinity.

The policy's scores are mapped to the range 0 to 1000. Each cluster then gets ten times its weight
(see `capacity.preferences`). A term of weight 100 thus counts as much as the policy.
"""

from __future__ import annotations

from typing import Final

import msgspec
import numpy as np

from mcs.decisions.policies.candidates import SCALE, Candidates, Column, Scoring
from mcs.quantities import Resources

POINTS: Final = SCALE // 100
"""The points that each unit of a preference's weight adds to a score."""


class NodeAffinityBonusPolicy(msgspec.Struct, frozen=True):
    """A scoring policy that adds bonus points for a pod's preferred node affinity to a policy."""

    policy: Scoring
    points: Column

    def score(self, candidates: Candidates, requests: Resources) -> Column:
        """Return each cluster's score from 0 to 1000, plus its node affinity bonus."""
        return self.policy.scale(self.policy.score(candidates, requests)) + self.points

    def scale(self, scores: Column) -> Column:
        """Cap the scores at `SCALE`.

        The method only completes the interface, because this policy is never part of a weighted
        sum.
        """
        return np.minimum(scores, SCALE)


# Earlier releases used this name, which must stay importable.
Preferring = NodeAffinityBonusPolicy
