"""Filters and scores clusters for pods, and books the pods that a cycle places.

What fits on no node there is may fit on one that a cluster can still add: ``growth`` selects among
those, by the same filters and policy.

Each cycle has its own ``Selection``. ``mcs why`` and ``mcs status`` use one as well, with scores of
their own, and so get the same answers.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import cached_property
from typing import NamedTuple

import numpy as np

from mcs.decisions.capacity.scores import (
    MAX_RANKINGS,
    NEVER_COMPUTED,
    Fit,
    Ranking,
    Scores,
)
from mcs.decisions.cluster_filter import ClusterFilter
from mcs.decisions.growth import seconds
from mcs.decisions.node_fit import fits_empty
from mcs.decisions.policies.candidates import Scoring
from mcs.decisions.policies.preferring import POINTS, Preferring
from mcs.decisions.policies.registry import recorded
from mcs.decisions.policies.sums import Sum, as_sum
from mcs.events.decisions import Excluded, Exclusion, Fits
from mcs.projections.equivalence import EquivalenceClass, Reasons
from mcs.projections.nodes import NodeTable
from mcs.projections.prospects import is_prospective, new_node
from mcs.projections.proxy import Proxy
from mcs.projections.state import State
from mcs.quantities import Resources


class Choice(NamedTuple):
    """The cluster and node for a pod."""

    target: str
    node: str


class Selection:
    """Selects clusters for equivalence classes of pods, given a state and the bookings since."""

    def __init__(
        self, state: State, *, apart: bool = False, nodes: NodeTable | None = None
    ) -> None:
        """``apart``: with scores of its own, so that its bookings stay private. ``nodes``: those
        to select among, if not the real ones.
        """
        self.filter = ClusterFilter(state)
        clusters = self.filter.clusters
        table = nodes or state.inventory
        self.scores = Scores(table, clusters) if apart else Scores.of(table, clusters)
        self._state, self._apart = state, apart
        about, passing = self.scores.passing
        if about == self.filter.key and len(passing) <= MAX_RANKINGS:
            self.filter.passing = passing
        self.scores.passing = self.filter.key, self.filter.passing
        self.prepared: dict[EquivalenceClass, tuple[Ranking, Scoring, Sum | None]] = {}
        self._policy_text = state.policy.score
        self._policy = recorded(state.policy.score)
        self._sum = as_sum(self._policy, self.scores.candidates())

    @cached_property
    def growth(self) -> Selection | None:
        """Selects among the nodes that may still come; None if no cluster can grow."""
        prospects = self._state.inventory.prospects
        if not prospects.pools:
            return None
        prospects.rest(self._state.rests.pools(self._state.elapsed_ms).keys())
        return Selection(self._state, apart=self._apart, nodes=prospects)

    def version(self, state: State) -> object:
        """A version of all that choices and reasons depend on: if it is equal, so are they."""
        growing = bool(state.inventory.prospects.pools)
        return (
            self.scores.version,
            self.filter.key,
            state.backlog.queue.version,
            self._policy_text,
            # A rest ends, or a pod has waited long enough, while nothing else changes.
            growing and (*state.rests.pools(state.elapsed_ms),),
            growing and state.policy.grow_after_s > 0 and seconds(state),
            growing and [usage.position for usage in state.inventory.usage.values()],
        )

    def choose(self, pods: EquivalenceClass, among: Sequence[str] | None = None) -> Choice | None:
        """The best cluster and node for the next pod of a class, among the clusters ``among`` if
        given; None: it fits nowhere.
        """
        known = self.prepared.get(pods) if among is None else self._scored(pods, among)
        if known is None:
            known = self.prepared[pods] = self._scored(pods)
        best = self.scores.best(*known)
        return Choice(*best) if best is not None else None

    def replicas(self, pods: EquivalenceClass, cluster: str) -> int:
        """How many more pods of a class fit in a cluster."""
        return self.scores.fit(pods.requests, pods.constraints, cluster).total

    def open_to(self, pods: EquivalenceClass) -> tuple[str, ...]:
        """The clusters that pass the filters for a class."""
        flags = self.filter.passes(pods.kind).tolist()
        return tuple(n for n, flag in zip(self.filter.clusters, flags, strict=True) if flag)

    def book(self, choice: Choice, requests: Resources) -> None:
        """Charge a placed pod to its node."""
        self._having(choice).scores.book(choice.target, choice.node, requests)

    def fit(self, proxy: Proxy, cluster: str) -> Fit:
        """How a pod fits a cluster, whether or not that passes the filters."""
        return self.scores.fit(proxy.requests, proxy.constraints, cluster)

    def unbook(self, choice: Choice, requests: Resources) -> None:
        """Undo ``book``."""
        there = self._having(choice)
        there.scores.book(choice.target, choice.node, requests, -1)
        there.prepared.clear()  # what pods prefer is known only of clusters that had room

    def ranking(self, pods: EquivalenceClass) -> dict[str, int]:
        """The policy's score of each cluster that takes the next pod of a class."""
        scores = self.scores.scored(*self._scored(pods)[:2])
        pairs = zip(self.filter.clusters, scores.tolist(), strict=True)
        return {name: score for name, score in pairs if score >= 0}

    def reasons(self, pods: EquivalenceClass) -> Reasons:
        """Each cluster's verdict on the pods of a class."""
        reasons = self._reasons(pods)
        resting = self._resting(pods) if self._state.rests.known else {}
        if not resting:
            return reasons
        return reasons | {name: why for name, why in resting.items() if reasons[name] != Fits()}

    def _reasons(self, pods: EquivalenceClass) -> Reasons:
        """The verdicts on real nodes."""
        kind, ranking = pods.kind, self._ranking(pods)
        if ranking.about != self.filter.key:
            ranking.about = self.filter.key
            ranking.judged[:] = NEVER_COMPUTED
        changed = np.flatnonzero(ranking.judged != self.scores.position).tolist()
        if not changed and ranking.reasons:
            return ranking.reasons
        for number in changed:
            if why := self.filter.filter_reason(kind, number):
                ranking.verdicts[number] = why
            else:
                found = self.scores.verdict(ranking.shape, number)
                ranking.verdicts[number] = self.filter.verdict(number, found)
        ranking.judged[:] = self.scores.position
        reasons = dict(zip(self.filter.clusters, ranking.verdicts, strict=True))
        reasons |= self.filter.beyond(kind)
        ranking.reasons = reasons
        return reasons

    def _resting(self, pods: EquivalenceClass) -> Reasons:
        """Verdicts on clusters that would grow for pods of a class, if their pool did not rest."""
        found: Reasons = {}
        pools, open_to = self._state.inventory.prospects.pools, self.open_to(pods)
        for key, rest in self._state.rests.pools(self._state.elapsed_ms).items():
            if key in pools and key[0] in open_to:
                node = new_node(key[0], pools[key].seen, "")
                if fits_empty(pods.requests, pods.constraints, node):
                    why = f"pool {key[1]}: {rest.reason}"
                    found[key[0]] = Excluded(reason=Exclusion.BACKOFF, detail=why)
        return found

    def _having(self, choice: Choice) -> Selection:
        """The selection among nodes that include this one."""
        if is_prospective(choice.node) and self.growth is not None:
            return self.growth
        return self

    def _scored(
        self, pods: EquivalenceClass, among: Sequence[str] | None = None
    ) -> tuple[Ranking, Scoring, Sum | None]:
        """The ranking of a class, and the policy with what its pods prefer, also as a sum."""
        ranking = self._ranking(pods, among)
        if not pods.constraints.preferred:
            return ranking, self._policy, self._sum
        weights = self.scores.weights(pods.constraints).among(self.scores.replicas(ranking))
        policy = Preferring(self._policy, POINTS * weights)
        return ranking, policy, as_sum(policy, self.scores.candidates(ranking.source))

    def _ranking(self, pods: EquivalenceClass, among: Sequence[str] | None = None) -> Ranking:
        shape = self.scores.shape(pods.requests, pods.constraints, pods.kind.shape)
        where = self.filter.passes(pods.kind)
        if among is not None:
            where = where & np.isin(self.filter.clusters, among)
        key = (self._policy_text, pods.kind.place, among is not None)
        return self.scores.ranking(key, shape, pods.kind.source, where)
