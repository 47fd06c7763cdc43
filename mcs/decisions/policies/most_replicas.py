"""The `most-replicas` policy, which chooses the cluster that fits the most replicas of the pod.

It counts node by node, so it avoids clusters whose free capacity is too fragmented.

Scores are scaled logarithmically to the range 0 to 1000, because the step from 1 to 10 replicas
matters as much as the step from 10,000 to 100,000. Each doubling adds 50, and about a million
replicas reach 1000.
"""

from __future__ import annotations

from functools import cache
from typing import Final

import msgspec
import numpy as np

from mcs.decisions.policies.candidates import SCALE, Candidates, Column
from mcs.quantities import Resources

_DOUBLINGS: Final = 20
_STEP: Final = SCALE // _DOUBLINGS
_MOST: Final = 2**_DOUBLINGS - 1


class MostReplicas(msgspec.Struct, frozen=True):
    """The policy that prefers the cluster in which the most replicas of the pod fit."""

    def score(self, candidates: Candidates, requests: Resources) -> Column:  # noqa: ARG002 # replicas reflect the requests
        """Return the number of replicas of the pod that fit in each cluster."""
        return candidates.replicas

    def scale(self, scores: Column) -> Column:
        """Convert replica counts to the range 0 to 1000, adding 50 for each doubling.

        0 replicas give 0, 1 gives 50 and 3 give 100. Values in between are interpolated linearly.
        """
        return _build_scale_table().take(scores, mode="clip")


@cache
def _build_scale_table() -> Column:
    """Build the lookup table that maps a number of replicas to a score from 0 to 1000.

    A lookup takes a fifth of the time of the computation. Floats represent every step exactly.
    """
    mantissas, exponents = np.frexp(np.arange(1, _MOST + 2))
    return np.asarray((2 * mantissas + (exponents - 2)) * _STEP, np.int64)
