"""Expresses a policy's score as a constant per cluster plus points for the pods that fit.

The C kernel (`capacity/kernel.c`) evaluates a policy of this form much faster than numpy does.
"""

from __future__ import annotations

from typing import NamedTuple

from mcs.decisions.policies.candidates import Candidates, Scoring
from mcs.decisions.policies.cheapest import COUNTED, Cheapest
from mcs.decisions.policies.most_replicas import MostReplicas
from mcs.decisions.policies.prefer_home import PreferHome
from mcs.decisions.policies.preferring import NodeAffinityBonusPolicy
from mcs.quantities import MAX_AMOUNT


class ReplicaScoreFormula(NamedTuple):
    """A scoring policy as a constant per cluster plus points for the number of pods that fit.

    Attributes:
        points: The fixed points of each cluster, as one int64 each.
        most: The maximum number of fitting pods that count, at one point each.
        scaled: Whether the number of fitting pods is scaled to 0 to 1000 instead of being capped.
    """

    points: bytes
    most: int = 0
    scaled: bool = False


def to_replica_score_formula(policy: Scoring, empty: Candidates) -> ReplicaScoreFormula | None:
    """Express a policy as a formula for the compiled scoring code, or return None.

    Args:
        policy: The policy to convert.
        empty: The candidate clusters, with 0 replicas each.
    """
    match policy:
        case MostReplicas():
            return ReplicaScoreFormula(empty.replicas.tobytes(), most=MAX_AMOUNT)
        case Cheapest():
            return ReplicaScoreFormula(policy.score(empty, {}).tobytes(), most=COUNTED - 1)
        case NodeAffinityBonusPolicy(policy=MostReplicas()):
            return ReplicaScoreFormula(policy.points.tobytes(), scaled=True)
        case NodeAffinityBonusPolicy(policy=Cheapest() | PreferHome()):
            return ReplicaScoreFormula(policy.score(empty, {}).tobytes())
        case _:
            return None


# Earlier releases used these names, which must stay importable.
Sum = ReplicaScoreFormula
as_sum = to_replica_score_formula
