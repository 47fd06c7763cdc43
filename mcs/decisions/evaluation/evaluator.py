"""Chooses clusters and nodes for pods, and holds the bookings of a cycle.

A pod that fits on no existing node may fit on a node that a cluster can still add. A second
selector chooses among those prospective nodes, with the same filters and policy.

Each cycle has its own selector. `mcs why` and `mcs status` use one too, with private scores, and so
reach the same results as the scheduler.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import cached_property
from typing import NamedTuple, TypeVar

import numpy as np

from mcs.accelerators import is_accelerator, list_accelerators
from mcs.decisions.capacity.node_filter import add_required_affinity_term
from mcs.decisions.capacity.node_fit import fits_empty_node
from mcs.decisions.capacity.scale_up import get_log_time_unix_s, list_unmet_priority_cutoffs
from mcs.decisions.capacity.scores import (
    MAX_RANKINGS,
    NEVER_COMPUTED,
    ClusterFit,
    ClusterRanking,
    ClusterScores,
)
from mcs.decisions.constraints.runtime_classes import RuntimeClassResolver, resolve_runtime_class
from mcs.decisions.constraints.source_limits import SourceLimits, list_closed_pools
from mcs.decisions.evaluation.cluster_filter import ClusterFilter
from mcs.decisions.evaluation.reserved import ReservedCapacity, get_reservation_time_s
from mcs.decisions.policies.auto import to_packing_policy
from mcs.decisions.policies.candidates import Scoring
from mcs.decisions.policies.preferring import POINTS, NodeAffinityBonusPolicy
from mcs.decisions.policies.registry import parse_policy_or_default
from mcs.decisions.policies.sums import ReplicaScoreFormula, to_replica_score_formula
from mcs.events.constraints import Constraints, NodeSelectorTerm, Requirement
from mcs.events.decisions import Excluded, Exclusion, Fits
from mcs.kubernetes.objects.dependencies import PRIORITY_CLASS
from mcs.projections.equivalence import EquivalenceClass, VerdictsByCluster
from mcs.projections.nodes import NodeTable
from mcs.projections.prospective_nodes import (
    POOL_LABEL,
    PRIORITY_CUTOFF_LABEL,
    build_prospective_node,
    is_prospective_node,
)
from mcs.projections.proxy import Proxy
from mcs.projections.state import State
from mcs.projections.tenancy import get_source_rule
from mcs.quantities import Resources

_T = TypeVar("_T")


class NodeChoice(NamedTuple):
    """The cluster and node that were chosen for a pod."""

    target: str
    node: str


class ClusterSelector:
    """The chooser of a cluster and node for each pod, which tracks its own bookings."""

    def __init__(
        self,
        state: State,
        *,
        apart: bool = False,
        nodes: NodeTable | None = None,
        limits: SourceLimits | None = None,
    ) -> None:
        """Create a selector for a state.

        Args:
            state: The state to read.
            apart: Whether to use private scores, so that bookings do not affect the shared
                cache.
            nodes: The nodes to choose from, if not the real ones.
            limits: The limits of the sources, if they are shared with another selector.
        """
        self.filter = ClusterFilter(state)
        clusters = self.filter.clusters
        table = nodes or state.inventory
        self.scores = (
            ClusterScores(table, clusters) if apart else ClusterScores.from_cache(table, clusters)
        )
        self._state, self._apart = state, apart
        self.features = state.features
        self.runtime_classes = RuntimeClassResolver(state)
        self._has_prospective_nodes = table is state.inventory.prospects
        # The result of `list_unmet_priority_cutoffs` for each PriorityClass name.
        self._unmet_cutoffs: dict[str, tuple[str, ...]] = {}
        # The result of `list_closed_pools` for each source.
        self._closed_pools: dict[str, tuple[str, ...]] = {}
        filter_key, passing = self.scores.passing
        if filter_key == self.filter.key and len(passing) <= MAX_RANKINGS:
            self.filter.passing = passing
        self.scores.passing = self.filter.key, self.filter.passing
        self.limits = limits or SourceLimits(state, self.filter)
        self.prepared: dict[
            EquivalenceClass, tuple[ClusterRanking, Scoring, ReplicaScoreFormula | None]
        ] = {}
        self._policy_text = state.policy.score
        self._policy = parse_policy_or_default(state.policy.score)
        self._sum = to_replica_score_formula(self._policy, self.scores.build_policy_input())
        self._packing_policy = None if table.packs else to_packing_policy(self._policy)
        self.scores.set_rules(
            packs_accelerators=self._packing_policy is not None,
            names_unmet_requests=state.features.oversized_verdicts,
        )
        self.reserved = ReservedCapacity(state, self.scores, self.limits, self.prepared.clear)

    @cached_property
    def scale_up_selector(self) -> ClusterSelector | None:
        """The selector for prospective nodes, or None if no cluster can scale up."""
        prospects = self._state.inventory.prospects
        if not prospects.pools:
            return None
        prospects.set_backed_off_pools(
            self._state.rests.get_node_pool_backoffs(self._state.elapsed_ms).keys()
        )
        return ClusterSelector(self._state, apart=self._apart, nodes=prospects, limits=self.limits)

    def get_cache_key(self, state: State) -> object:
        """Return a value that changes whenever a pod's placement or verdicts could change."""
        growing = bool(state.inventory.prospects.pools)
        return (
            self.scores.total_change_count,
            self.filter.key,
            state.backlog.queue.version,
            self._policy_text,
            # Two changes happen without any event: a node pool's back-off expires, or a pod has
            # waited long enough to trigger a scale-up. The next two entries make the version change
            # in these cases.
            growing and (*state.rests.get_node_pool_backoffs(state.elapsed_ms),),
            (growing or bool(state.backlog.queue.groups))
            and state.policy.grow_after_s > 0
            and get_log_time_unix_s(state),
            growing and [usage.change_count for usage in state.inventory.usage.values()],
            self.limits.get_cache_key(),
            state.policy.reserve_after_s,
            # A pod can become old enough to reserve nodes without any event.
            state.policy.reserve_after_s > 0
            and state.backlog.queue.count > 0
            and get_reservation_time_s(state),
        )

    def is_packed(self, requests: Resources) -> bool:
        """Return whether the policy gives a pod with these requests the tightest node."""
        # The second condition only saves time, because most pods name no accelerator.
        return (
            self._packing_policy is not None
            and any(map(is_accelerator, requests))
            and bool(list_accelerators(requests))
        )

    def choose(
        self, pods: EquivalenceClass, cluster_names: Sequence[str] | None = None
    ) -> NodeChoice | None:
        """Return the best cluster and node for one of these pods, or None if it fits nowhere.

        If `cluster_names` is given, only those clusters are considered.
        """
        if pods.key.needs and self.runtime_classes.group_clusters(pods, self.filter.clusters):
            scores = self.score_clusters(pods)
            names = scores.keys() if cluster_names is None else scores.keys() & cluster_names
            target = min(names, key=lambda name: (-scores[name], name), default="")
            return NodeChoice(target, self.compute_class_fit(pods, target).node) if target else None
        prepared = (
            self.prepared.get(pods)
            if cluster_names is None
            else self._prepare_scoring(pods, cluster_names)
        )
        if prepared is None:
            prepared = self.prepared[pods] = self._prepare_scoring(pods)
        best = self.scores.find_best_cluster_and_node(*prepared)
        if (
            self.limits.is_active
            and best is not None
            and not self.limits.has_room(pods.key.source, best[0], pods.requests)
        ):
            # The source has reached its limit since the scoring was prepared.
            del self.prepared[pods]
            return self.choose(pods)
        return NodeChoice(*best) if best is not None else None

    def count_replicas(self, pods: EquivalenceClass, cluster: str) -> int:
        """Return how many more pods of an equivalence class fit in a cluster."""
        return self.compute_class_fit(pods, cluster).total

    def compute_class_fit(self, pods: EquivalenceClass, cluster: str) -> ClusterFit:
        """Return how many more pods of an equivalence class fit in a cluster, and where."""
        pods = self.runtime_classes.resolve(pods, cluster)
        return self.scores.compute_cluster_fit(pods.requests, self._get_constraints(pods), cluster)

    def list_allowed_clusters(self, pods: EquivalenceClass) -> tuple[str, ...]:
        """Return the names of the clusters that pass the filters for an equivalence class."""
        flags = self.filter.get_allowed_target_flags(pods.key).tolist()
        return tuple(n for n, flag in zip(self.filter.clusters, flags, strict=True) if flag)

    def book(self, choice: NodeChoice, requests: Resources) -> None:
        """Book a pod's requests on the chosen node."""
        self._get_selector(choice).scores.book(choice.target, choice.node, requests)

    def compute_cluster_fit(self, proxy: Proxy, cluster: str) -> ClusterFit:
        """Return how many such pods fit in a cluster and where, ignoring the cluster filters."""
        proxy = resolve_runtime_class(self._state, proxy, cluster)
        return self.scores.compute_cluster_fit(proxy.requests, proxy.constraints, cluster)

    def cancel_booking(self, choice: NodeChoice, requests: Resources) -> None:
        """Cancel the booking of a pod's requests on a node."""
        selector = self._get_selector(choice)
        selector.scores.book(choice.target, choice.node, requests, -1)
        # `prepared` caches a pod's node affinity weights, but only for the clusters in which the
        # pod fit. Canceling a booking frees capacity, so the pod might now fit in a cluster
        # that has no cached weight. Clear the cache to compute the weights again.
        selector.prepared.clear()

    def score_clusters(self, pods: EquivalenceClass) -> dict[str, int]:
        """Return the score of each cluster that can run one more pod of an equivalence class."""
        return self._evaluate_variants(pods, self._score_variant)

    def get_verdicts(self, pods: EquivalenceClass) -> VerdictsByCluster:
        """Return each cluster's verdict on the pods of an equivalence class."""
        return self._evaluate_variants(pods, self._get_variant_verdicts)

    def _evaluate_variants(
        self, pods: EquivalenceClass, evaluate: Callable[[EquivalenceClass], dict[str, _T]]
    ) -> dict[str, _T]:
        """Return each cluster's result for the pods as that cluster's RuntimeClass changes them."""
        results = evaluate(pods)
        for variant, names in self.runtime_classes.group_clusters(
            pods, self.filter.clusters
        ).items():
            own = {name: each for name, each in evaluate(variant).items() if name in names}
            others = {name: each for name, each in results.items() if name not in names}
            results = dict(sorted((others | own).items()))
        return results

    def _score_variant(self, pods: EquivalenceClass) -> dict[str, int]:
        scores = self.scores.compute_scores(*self._prepare_scoring(pods)[:2])
        pairs = zip(self.filter.clusters, scores.tolist(), strict=True)
        return {name: score for name, score in pairs if score >= 0}

    def _get_variant_verdicts(self, pods: EquivalenceClass) -> VerdictsByCluster:
        reasons = self._get_real_node_verdicts(pods)
        if self.limits.is_active:
            reasons = self.limits.add_verdicts(pods, reasons)
        backed_off = self._get_pool_backoff_verdicts(pods) if self._state.rests.known else {}
        if not backed_off:
            return reasons
        return reasons | {name: why for name, why in backed_off.items() if reasons[name] != Fits()}

    def _get_real_node_verdicts(self, pods: EquivalenceClass) -> VerdictsByCluster:
        """Return each cluster's verdict, considering only its real nodes."""
        key, ranking = pods.key, self._get_ranking(pods)
        if ranking.about != self.filter.key:
            ranking.about = self.filter.key
            ranking.judged[:] = NEVER_COMPUTED
        changed = np.flatnonzero(ranking.judged != self.scores.change_counts_by_cluster).tolist()
        if not changed and ranking.reasons:
            return ranking.reasons
        for number in changed:
            if why := self.filter.find_exclusion(key, number):
                ranking.verdicts[number] = why
            else:
                capacity_verdict = self.scores.get_verdict(ranking.shape, number)
                ranking.verdicts[number] = self.filter.get_final_verdict(number, capacity_verdict)
        ranking.judged[:] = self.scores.change_counts_by_cluster
        reasons = dict(zip(self.filter.clusters, ranking.verdicts, strict=True))
        reasons |= self.filter.get_non_target_verdicts(key)
        ranking.reasons = reasons
        return reasons

    def _get_pool_backoff_verdicts(self, pods: EquivalenceClass) -> VerdictsByCluster:
        """Return a verdict for each cluster with a backed-off node pool that would fit the pod."""
        verdicts: VerdictsByCluster = {}
        pools, open_to = self._state.inventory.prospects.pools, self.list_allowed_clusters(pods)
        for key, backoff in self._state.rests.get_node_pool_backoffs(
            self._state.elapsed_ms
        ).items():
            rule = get_source_rule(self._state, key[0], pods.key.source)
            if key in pools and key[0] in open_to and rule.allows_scale_up(key[1]):
                node = build_prospective_node(key[0], pools[key].seen, "")
                if fits_empty_node(pods.requests, pods.constraints, node):
                    # This text is stored in decisions, so it must not change.
                    why = f"pool {key[1]}: {backoff.reason}"
                    verdicts[key[0]] = Excluded(reason=Exclusion.BACKOFF, detail=why)
        return verdicts

    def _get_selector(self, choice: NodeChoice) -> ClusterSelector:
        """Return this selector for a real node, or the scale-up selector for a prospective node."""
        if is_prospective_node(choice.node) and self.scale_up_selector is not None:
            return self.scale_up_selector
        return self

    def _prepare_scoring(
        self, pods: EquivalenceClass, among: Sequence[str] | None = None
    ) -> tuple[ClusterRanking, Scoring, ReplicaScoreFormula | None]:
        """Return the cached data and the policy that are needed to score clusters for these pods.

        The policy includes the pods' preferred node affinity. The third value is the same policy as
        a `ReplicaScoreFormula`, if it has that form.
        """
        ranking = self._get_ranking(pods, among)
        packing = self._packing_policy if ranking.shape.is_packed else None
        if not pods.constraints.preferred:
            return (
                (ranking, self._policy, self._sum) if packing is None else (ranking, packing, None)
            )
        weights = self.scores.get_affinity_weights(pods.constraints).get_weights(
            self.scores.count_replicas(ranking)
        )
        policy = NodeAffinityBonusPolicy(packing or self._policy, POINTS * weights)
        return (
            ranking,
            policy,
            to_replica_score_formula(policy, self.scores.build_policy_input(ranking.source)),
        )

    def _get_constraints(self, pods: EquivalenceClass) -> Constraints:
        """Return the pods' constraints, extended to avoid the pools that cannot grow for them.

        Such a pool ignores the priority of the pods, or is closed to their source.
        """
        if not self._has_prospective_nodes:
            return pods.constraints
        name = next((each.name for each in pods.key.needs if each.kind == PRIORITY_CLASS), "")
        if name not in self._unmet_cutoffs:
            self._unmet_cutoffs[name] = list_unmet_priority_cutoffs(self._state, name)
        source = pods.key.source
        if source not in self._closed_pools:
            self._closed_pools[source] = list_closed_pools(self._state, source)
        unmet, closed = self._unmet_cutoffs[name], self._closed_pools[source]
        if not (unmet or closed):
            return pods.constraints
        avoid = tuple(
            Requirement(key=key, operator="NotIn", values=values)
            for key, values in ((PRIORITY_CUTOFF_LABEL, unmet), (POOL_LABEL, closed))
            if values
        )
        return add_required_affinity_term(pods.constraints, NodeSelectorTerm(labels=avoid))

    def _get_ranking(
        self, pods: EquivalenceClass, among: Sequence[str] | None = None
    ) -> ClusterRanking:
        constraints = self._get_constraints(pods)
        encoded = pods.key.shape if constraints is pods.constraints else b""
        shape = self.scores.get_shape_capacity(pods.requests, constraints, encoded)
        where = self.filter.get_allowed_target_flags(pods.key)
        if self.limits.is_active:
            where = self.limits.restrict(pods, where)
        if among is not None:
            where = where & np.isin(self.filter.clusters, among)
        key = (self._policy_text, pods.key.key_without_group_name, among is not None)
        return self.scores.get_ranking(key, shape, pods.key.source, where)
