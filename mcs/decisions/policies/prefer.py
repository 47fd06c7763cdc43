"""The `prefer:c1,c2,…` policy, which chooses the first listed cluster in which the pod fits.

Pods go to the other clusters only when the listed ones are full. The `most-replicas` policy chooses
among those other clusters. A cluster can be listed before it joins.
"""

from __future__ import annotations

from typing import Final

import msgspec
import numpy as np

from mcs.decisions.policies.candidates import SCALE, Candidates, Column
from mcs.decisions.policies.most_replicas import MostReplicas
from mcs.errors import BadName, BadSettings
from mcs.names import parse_cluster_name
from mcs.quantities import Resources

# The score of the first listed cluster, which exceeds any number of replicas.
_FIRST: Final = 2**62
_HALF: Final = SCALE // 2
MAX_CLUSTERS: Final = _HALF
"""The maximum length of the list, so that each listed cluster gets a distinct score above 500."""

_most_replicas: Final = MostReplicas()


class Prefer(msgspec.Struct, frozen=True):
    """The policy that prefers the listed `clusters`, in the order of the list."""

    clusters: tuple[str, ...]

    @classmethod
    def parse(cls, argument: str) -> Prefer:
        """Create the policy from the comma-separated cluster names that follow `prefer:`.

        Raises:
            BadSettings: The list is empty or too long, or has a duplicate or an invalid name.
        """
        try:
            clusters = tuple(parse_cluster_name(name.strip()) for name in argument.split(","))
        except BadName as error:
            raise BadSettings(f"prefer: {error}") from error
        if len(set(clusters)) < len(clusters):
            twice = next(name for name in clusters if clusters.count(name) > 1)
            raise BadSettings(f"prefer: {twice} is named twice")
        if len(clusters) > MAX_CLUSTERS:
            raise BadSettings(
                f"prefer: {len(clusters)} clusters are listed, but the limit is {MAX_CLUSTERS}"
            )
        return cls(clusters)

    def score(self, candidates: Candidates, requests: Resources) -> Column:
        """Score the listed clusters in list order, and then the others by how many pods fit."""
        scores = np.minimum(_most_replicas.score(candidates, requests), _FIRST - MAX_CLUSTERS)
        for place, name in enumerate(self.clusters):
            row = candidates.row(name)
            if row is not None:
                scores[row] = _FIRST - place
        return scores

    def scale(self, scores: Column) -> Column:
        """Convert scores to 1000, 999, … for the listed clusters, and at most 500 for others."""
        listed = SCALE - (_FIRST - scores)
        return np.where(scores > _FIRST - MAX_CLUSTERS, listed, _most_replicas.scale(scores) // 2)
