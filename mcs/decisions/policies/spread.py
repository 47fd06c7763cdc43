"""The `spread` policy, which chooses the cluster with the largest share of free capacity.

Large and small clusters therefore fill up evenly. Unlike `most-replicas`, it does not prefer large
clusters, and it ignores how the free capacity is distributed over the nodes.
"""

from __future__ import annotations

import msgspec

from mcs.decisions.policies.candidates import SCALE, Candidates, Column
from mcs.decisions.policies.utilization import compute_utilization_with_pod
from mcs.quantities import Resources


class Spread(msgspec.Struct, frozen=True):
    """The policy that prefers the cluster with the lowest utilization."""

    def score(self, candidates: Candidates, requests: Resources) -> Column:
        """Return the fraction of each cluster that is free after adding the pod, in thousandths."""
        return SCALE - compute_utilization_with_pod(candidates, requests)

    def scale(self, scores: Column) -> Column:
        """Return the scores unchanged, because they already range from 0 to 1000."""
        return scores
