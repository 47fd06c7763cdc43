"""Applies the scoring policy to the real nodes, or to the nodes that autoscalers can add."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from mcs.accelerators import is_accelerator, list_accelerators
from mcs.decisions.capacity.preferences import PreferenceWeights
from mcs.decisions.capacity.scores import ClusterFit, ClusterRanking, ClusterScores
from mcs.decisions.capacity.shapes import PodShapeCapacity
from mcs.decisions.policies.auto import to_packing_policy
from mcs.decisions.policies.candidates import Scoring
from mcs.decisions.policies.preferring import POINTS, NodeAffinityBonusPolicy
from mcs.decisions.policies.registry import parse_policy_or_default
from mcs.decisions.policies.sums import ReplicaScoreFormula, to_replica_score_formula
from mcs.events.constraints import Constraints
from mcs.projections.nodes import NodeTable
from mcs.projections.state import State
from mcs.quantities import Resources


class PreparedScoring(NamedTuple):
    """The inputs for choosing a cluster.

    Attributes:
        ranking: The allowed clusters.
        formula: The policy as a formula, if it has such a form.
        preferences: The pod's preferred node affinity, if it affects the choice of a node.
    """

    ranking: ClusterRanking
    policy: Scoring
    formula: ReplicaScoreFormula | None
    preferences: PreferenceWeights | None = None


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
        # For prospective nodes, the autoscaler chooses the pool, and it may ignore preferences.
        self._weighs_free_nodes = state.features.free_preferred_nodes and not table.packs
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

    def prepare_scoring(
        self, ranking: ClusterRanking, constraints: Constraints, *, is_exact: bool = False
    ) -> PreparedScoring:
        """Return the scoring policy for a class, including its preferred node affinity.

        The result has affinity weights only for the clusters in which the pods fit now. It must
        therefore be prepared again when capacity has become free. Unless `is_exact` is true, the
        weights are upper bounds, which are much faster to compute (see `choose_preferred_node`).
        """
        packing = self._packing_policy if ranking.shape.is_packed else None
        if not constraints.preferred:
            formula = self._sum if packing is None else None
            return PreparedScoring(ranking, packing or self._policy, formula)
        replicas = self.scores.count_replicas(ranking)
        preferences = self.scores.get_affinity_weights(constraints)
        if is_exact and self._weighs_free_nodes:
            weights = preferences.compute_weights(ranking.shape, replicas)
        else:
            weights = preferences.get_upper_bounds(replicas)
        policy = NodeAffinityBonusPolicy(packing or self._policy, POINTS * weights)
        formula = to_replica_score_formula(policy, self.scores.build_policy_input(ranking.source))
        affects_nodes = self._weighs_free_nodes and preferences.mixed
        return PreparedScoring(ranking, policy, formula, preferences if affects_nodes else None)

    def choose_preferred_node(self, prepared: PreparedScoring, cluster: str) -> str:
        """Return the best node of the chosen cluster, or "" if the cluster's score was too high.

        A score is too high if the nodes that earned its bonus are full. Bookings only lower the
        weights, so a cluster whose score is still correct is the best cluster.
        """
        ranking, policy, _, preferences = prepared
        assert preferences is not None
        assert isinstance(policy, NodeAffinityBonusPolicy)
        number = self.scores.columns.numbers[cluster]
        node, weight = preferences.find_best_node(ranking.shape, number)
        return node if POINTS * weight == policy.points[number] else ""

    def compute_fit(
        self, shape: PodShapeCapacity, constraints: Constraints, cluster: str
    ) -> ClusterFit:
        """Return how many pods fit in a cluster, with the best node and its affinity weight."""
        number = self.scores.columns.numbers.get(cluster) if constraints.preferred else None
        if number is None:
            return self.scores.compute_shape_fit(shape, cluster)
        preferences = self.scores.get_affinity_weights(constraints)
        if self._weighs_free_nodes and (total := self.scores.count_in_cluster(shape, cluster)) > 0:
            return ClusterFit(total, *preferences.find_best_node(shape, number))
        fit = self.scores.compute_shape_fit(shape, cluster)
        return fit._replace(weight=preferences.get_upper_bound(number))
