"""The `binpack` policy, which chooses the fullest cluster in which the pod fits.

Other clusters stay empty, so that they can run large pods or be scaled down. Among empty clusters,
the policy chooses the smallest, which the pod fills most.
"""

from __future__ import annotations

import msgspec

from mcs.decisions.policies.candidates import Candidates, Column
from mcs.decisions.policies.utilization import compute_utilization_with_pod
from mcs.quantities import Resources


class Binpack(msgspec.Struct, frozen=True):
    """The policy that prefers the cluster with the highest utilization."""

    def score(self, candidates: Candidates, requests: Resources) -> Column:
        """Return each cluster's utilization with this pod added, in thousandths."""
        return compute_utilization_with_pod(candidates, requests)

    def scale(self, scores: Column) -> Column:
        """Return the scores unchanged, because they already range from 0 to 1000."""
        return scores
