"""Applies the scoring policy to the real nodes, or to the nodes that autoscalers can add."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from mcs.accelerators import is_accelerator, list_accelerators
from mcs.decisions.capacity.scores import ClusterRanking, ClusterScores
from mcs.decisions.policies.auto import to_packing_policy
from mcs.decisions.policies.candidates import Scoring
from mcs.decisions.policies.preferring import POINTS, NodeAffinityBonusPolicy
from mcs.decisions.policies.registry import parse_policy_or_default
from mcs.decisions.policies.sums import ReplicaScoreFormula, to_replica_score_formula
from mcs.events.constraints import Constraints
from mcs.projections.nodes import NodeTable
from mcs.projections.state import State
from mcs.quantities import Resources

PreparedScoring = tuple[ClusterRanking, Scoring, ReplicaScoreFormula | None]
"""The inputs for choosing a cluster: the allowed clusters, the policy, and its formula if any."""


class NodeChoice(NamedTuple):
    """The cluster and node that were chosen for a pod."""

    target: str
    node: str


class NodeChooser:
    """The scoring policy of one cycle, applied to either the existing or the prospective nodes.

    If `is_private` is true, the chooser uses its own capacity arrays, so that its bookings do not
    affect the scheduler's cache.
    """

    def __init__(
        self, state: State, table: NodeTable, clusters: Sequence[str], *, is_private: bool
    ) -> None:
        self.scores = (ClusterScores if is_private else ClusterScores.from_cache)(table, clusters)
        self._policy = parse_policy_or_default(state.policy.score)
        self._sum = to_replica_score_formula(self._policy, self.scores.build_policy_input())
        self._packing_policy = None if table.packs else to_packing_policy(self._policy)
        self.scores.set_rules(
            packs_accelerators=self._packing_policy is not None,
            names_unmet_requests=state.features.oversized_verdicts,
        )

    def is_packed(self, requests: Resources) -> bool:
        """Return whether the policy packs a pod with these requests onto the fullest node."""
        # The `is_accelerator` check is a fast path, because most pods request no accelerator.
        return (
            self._packing_policy is not None
            and any(map(is_accelerator, requests))
            and bool(list_accelerators(requests))
        )

    def prepare_scoring(self, ranking: ClusterRanking, constraints: Constraints) -> PreparedScoring:
        """Return the scoring policy for a class, including its preferred node affinity.

        The result has affinity weights only for the clusters in which the pods fit now. It must
        therefore be prepared again when capacity has become free.
        """
        packing = self._packing_policy if ranking.shape.is_packed else None
        if not constraints.preferred:
            return (
                (ranking, self._policy, self._sum) if packing is None else (ranking, packing, None)
            )
        replicas = self.scores.count_replicas(ranking)
        weights = self.scores.get_affinity_weights(constraints).get_weights(replicas)
        policy = NodeAffinityBonusPolicy(packing or self._policy, POINTS * weights)
        candidates = self.scores.build_policy_input(ranking.source)
        return ranking, policy, to_replica_score_formula(policy, candidates)
