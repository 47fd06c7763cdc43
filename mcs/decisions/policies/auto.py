"""The default policy `auto`, which packs pods with accelerators and spreads all other pods.

It acts as `best_fit` for a pod that requests an accelerator, and as `most_replicas` for any other
pod. It is the only policy that also asks the target to use the node that mcs has chosen.
"""

from __future__ import annotations

from mcs.decisions.policies.best_fit import BestFit
from mcs.decisions.policies.candidates import Scoring
from mcs.decisions.policies.most_replicas import MostReplicas
from mcs.decisions.policies.weighted import WeightedSumPolicy


class Auto(MostReplicas, frozen=True):
    """The policy `auto` for pods without accelerators (see `to_packing_policy` for the others)."""


def to_packing_policy(policy: Scoring) -> Scoring | None:
    """Return `policy` with `auto` replaced by `BestFit`, or None if it does not use `auto`."""
    if isinstance(policy, Auto):
        return BestFit()
    if not isinstance(policy, WeightedSumPolicy):
        return None
    parts = tuple((weight, to_packing_policy(part) or part) for weight, part in policy.parts)
    return WeightedSumPolicy(parts) if parts != policy.parts else None
