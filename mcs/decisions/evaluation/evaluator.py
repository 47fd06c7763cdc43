"""Finds the clusters and nodes on which pods fit, and books capacity for the pods.

An evaluator combines the constraints with the capacity of the nodes and with the scoring policy.
Each cycle has its own evaluator. `mcs why`, `mcs ask` and `mcs status` use one too, and so reach
the same results as the scheduler.
"""

from __future__ import annotations

import weakref
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager
from functools import cache, cached_property, reduce
from itertools import chain, compress
from typing import Final, cast

import msgspec
import numpy as np

from mcs.decisions.capacity.node_chooser import NodeChoice, NodeChooser, PreparedScoring
from mcs.decisions.capacity.node_filter import add_required_affinity_term
from mcs.decisions.capacity.placed_pods import book_unrecorded_bindings
from mcs.decisions.capacity.preemptible import RunningPods
from mcs.decisions.capacity.scores import EXCLUDED, ClusterFit, ClusterRanking
from mcs.decisions.capacity.shapes import PassFlags, PodShapeCapacity
from mcs.decisions.constraints.constraint import Constraint, FleetView, Hint, PodBooking
from mcs.decisions.constraints.registry import CONSTRAINTS
from mcs.decisions.constraints.source_limits import SourceLimits
from mcs.decisions.evaluation.cluster_filter import ClusterFilter, FilterResult
from mcs.decisions.evaluation.preemption_shares import PreemptionShares
from mcs.decisions.evaluation.reserved import ReservedCapacity
from mcs.decisions.policies.candidates import Column
from mcs.decisions.queue.selection import create_queue
from mcs.events.constraints import NodeSelectorTerm
from mcs.events.decisions import Excluded, Exclusion, Fits
from mcs.projections.equivalence import EquivalenceClass, VerdictsByCluster
from mcs.projections.placement import Placement
from mcs.projections.prospective_nodes import is_prospective_node
from mcs.projections.proxy import Proxy
from mcs.projections.state import State
from mcs.quantities import MAX_AMOUNT, Resources

_CLASS_METHODS: Final = (
    "find_required_cluster",
    "list_tied_pods",
    "adapt",
    "restrict_new_nodes",
    "list_stages",
    "count_allowed",
    "book",
    "explain",
)


class _ClassRules(msgspec.Struct, gc=False):
    """The constraints as they apply to one equivalence class.

    Attributes:
        clusters: The result of the constraints that exclude whole clusters.
        constraints: The other constraints that have an effect on the class.
        adapted: The class with the requests and node constraints that it has in each cluster. This
            is empty if no cluster changes them.
    """

    clusters: FilterResult
    constraints: list[Constraint]
    adapted: dict[str, EquivalenceClass]


class _RulesByClass(dict[EquivalenceClass, _ClassRules]):
    """The constraints that apply to each equivalence class, collected on first use."""

    def __init__(self, evaluator: Evaluator) -> None:
        self._evaluator = evaluator

    def __missing__(self, pods: EquivalenceClass) -> _ClassRules:
        rules = self[pods] = self._evaluator.collect_rules(pods)
        return rules


class Evaluator:
    """The evaluation of waiting pods during one cycle, and the bookings of that cycle.

    A method with the argument `grows` evaluates the nodes that autoscalers can add if that argument
    is true, and the real nodes otherwise.

    Args:
        state: The state to read.
        is_private: Whether to use separate caches instead of the caches of the state. Code that
            only inspects the state, such as `mcs why`, must set this.

    Attributes:
        clusters: The names of the targets, sorted.
        silent: The targets that have missed heartbeats, but are not excluded as lost or stopped.
            They get a pod of another cluster only if it fits nowhere else.
        unrecorded: The requests of local pods that their node's usage omits so far, by node row.
        queue: The order of the waiting pods.
        limits: The constraint that applies the resource limits of each source. It is exposed
            because reservations also count against these limits.
        booking_count: The number of bookings so far, including those that were canceled.
        work: An estimate of the time spent on expensive steps, such as selecting preemption
            victims. One unit is about 0.1 ms. Ordinary placements add nothing.
    """

    def __init__(self, state: State, *, is_private: bool = False) -> None:
        members = state.membership.members.values()
        self.state = state
        self.features = state.features
        self.clusters = tuple(
            sorted(each.name for each in members if not each.removed and "target" in each.roles)
        )
        self.silent = frozenset(
            each.name
            for each in members
            if not (each.lost or each.left or each.removed) and state.is_silent(each.name)
        ).intersection(self.clusters)
        self.real = NodeChooser(state, state.inventory, self.clusters, is_private=is_private)
        self.scores = self.real.scores
        self.unrecorded = book_unrecorded_bindings(state, self.scores.columns)
        self.running = RunningPods(state, self.scores)
        self.queue = create_queue(state)
        self.preemption_shares = PreemptionShares(state)
        self.booking_count = self.work = 0
        self._is_private = is_private
        self._hints: dict[Hint, object] = {}
        self._prepared: dict[tuple[EquivalenceClass, bool], PreparedScoring] = {}
        # A weak reference avoids a reference cycle, which only the garbage collector could free.
        fleet = weakref.proxy(self)
        self._rules = _RulesByClass(fleet)
        constraints = [create(fleet) for create in CONSTRAINTS]
        self.filter = ClusterFilter(fleet, _select_overriding(constraints, ("find_exclusion",)))
        self._constraints = _select_overriding(constraints, _CLASS_METHODS)
        self.limits = cast("SourceLimits", constraints[CONSTRAINTS.index(SourceLimits)])
        self.reserved = ReservedCapacity(fleet, self.queue, self.limits, self._prepared.clear)

    @cached_property
    def prospective(self) -> NodeChooser | None:
        """The nodes that autoscalers can add, or None if no cluster can scale up."""
        state, prospects = self.state, self.state.inventory.prospects
        if not prospects.pools:
            return None
        prospects.set_backed_off_pools(state.rests.get_node_pool_backoffs(state.elapsed_ms).keys())
        return NodeChooser(state, prospects, self.clusters, is_private=self._is_private)

    # -- Constraints -----------------------------------------------------------------------------

    def filter_clusters(self, pods: EquivalenceClass) -> FilterResult:
        """Return the clusters in which the pods may run, and why the others are excluded."""
        return self._rules[pods].clusters

    def list_allowed_clusters(self, pods: EquivalenceClass) -> tuple[str, ...]:
        """Return the clusters that no constraint excludes for these pods."""
        return self._rules[pods].clusters.names

    def find_required_cluster(self, pods: EquivalenceClass) -> str:
        """Return the cluster to which the pods are permanently tied, or "" if there is none."""
        clusters = (each.find_required_cluster(pods) for each in self._rules[pods].constraints)
        return next(filter(None, clusters), "")

    def list_tied_placements(self, placements: Sequence[Placement]) -> list[Placement]:
        """Return the placements that must move too if these placements leave their target."""
        uids = {uid for each in self._constraints for uid in each.list_tied_pods(placements)}
        return [*filter(None, map(self.state.ledger.get_live_placement, sorted(uids)))]

    def adapt(self, pods: EquivalenceClass, cluster: str) -> EquivalenceClass:
        """Return the pods with the requests and node constraints that they have in a cluster."""
        return self._rules[pods].adapted.get(cluster, pods)

    def adapt_proxy(self, proxy: Proxy, pods: EquivalenceClass, cluster: str) -> Proxy:
        """Return a copy of a proxy with the requests and constraints that it has in a cluster."""
        adapted = self.adapt(pods, cluster)
        return msgspec.structs.replace(
            proxy, requests=adapted.requests, constraints=adapted.constraints, constraints_digest=""
        )

    def list_variants(self, pods: EquivalenceClass) -> list[tuple[EquivalenceClass, PassFlags]]:
        """Group the allowed clusters by the requests and constraints that the pods have in them."""
        clusters, adapted = self._rules[pods].clusters, self._rules[pods].adapted
        if not adapted:
            return [(pods, clusters.flags)]
        return [
            (variant, clusters.flags & np.array([each is variant for each in adapted.values()]))
            for variant in dict.fromkeys(adapted.values())
        ]

    def list_stages(self, pods: EquivalenceClass) -> Iterable[EquivalenceClass]:
        """Return the variants of the pods to try in turn, from the most to the least restricted."""
        stages: Iterable[EquivalenceClass] = (pods,)
        for each in self._rules[pods].constraints:
            stages = chain.from_iterable(map(each.list_stages, stages))
        return stages

    def list_stage_rules(self, pods: EquivalenceClass) -> list[str]:
        """Name the rules, such as topology spread, that decide which clusters are tried first."""
        constraints = self._rules[pods].constraints
        return [name for each in constraints for name in each.list_stage_rules(pods)]

    def get_widest_stage(self, pods: EquivalenceClass) -> EquivalenceClass:
        """Return the least restricted variant of the pods (see `Constraint.list_stages`).

        If there is no variant to try, return a variant that allows no cluster.
        """
        stages = list(self.list_stages(pods))
        return stages[-1] if stages else pods.skip_clusters(self.clusters)

    def count_allowed(self, pods: EquivalenceClass, *, ignored: Constraint | None = None) -> Column:
        """Return how many more pods the constraints allow in each cluster, ignoring capacity."""
        parts = []
        for variant, flags in self.list_variants(pods):
            counts = flags.astype(np.int64) * MAX_AMOUNT
            for each in self._rules[pods].constraints:
                if each is not ignored and (limit := each.count_allowed(variant)) is not None:
                    counts = np.minimum(counts, np.maximum(limit, 0))
            parts.append(counts)
        return reduce(np.add, parts)

    def get_open_flags(self, pods: EquivalenceClass) -> PassFlags:
        """Return for each cluster whether the constraints allow one more of these pods there."""
        rules = self._rules[pods]
        if rules.adapted:
            return self.count_allowed(pods) > 0
        flags = rules.clusters.flags
        for each in rules.constraints:
            if (limit := each.count_allowed(pods)) is not None:
                flags = flags & (limit > 0)
        return flags

    def list_hints(self, pods: EquivalenceClass) -> set[Hint]:
        """Return the parts of the state whose change could let these unschedulable pods fit."""
        rules = self._rules[pods]
        hints = set(rules.clusters.hints)
        for variant, _ in self.list_variants(pods):
            hints.update(hint for each in rules.constraints for hint in each.list_hints(variant))
        return hints

    def list_booking_hints(self, pods: EquivalenceClass) -> list[Hint]:
        """Return the hints that count as changed when one of these pods is placed."""
        constraints = self._rules[pods].constraints
        return [hint for each in constraints for hint in each.list_booking_hints(pods)]

    def read_hint(self, hint: Hint) -> object:
        """Return the value that a hint has in this cycle."""
        if hint not in self._hints:
            self._hints[hint] = hint.read(self, *hint.arguments)
        return self._hints[hint]

    # -- Capacity --------------------------------------------------------------------------------

    def choose(
        self, pods: EquivalenceClass, among: Sequence[str] | None = None, *, grows: bool = False
    ) -> NodeChoice | None:
        """Return the best cluster and node for one of these pods, or None if it fits nowhere.

        If `among` is given, only those clusters are considered.
        """
        rules = self._rules[pods]
        if rules.adapted:
            scores = self.score_clusters(pods, grows=grows)
            names = scores.keys() if among is None else scores.keys() & among
            target = min(names, key=lambda name: (-scores[name], name), default="")
            if not target:
                return None
            return NodeChoice(target, self.compute_class_fit(pods, target, grows=grows).node)
        flags = self.get_open_flags(pods) if rules.constraints else rules.clusters.flags
        chooser = self._get_chooser(grows=True) if grows else self.real
        if among is not None:
            flags = flags & self.filter.to_flags(among)
        prepared = self._prepared.get((pods, grows))
        if prepared is None or prepared.ranking.among != flags.tobytes():
            shape = self.get_shape(pods, grows=grows)
            ranking = chooser.scores.get_ranking(shape, pods.key.source, flags)
            prepared = chooser.prepare_scoring(ranking, pods.constraints)
            self._prepared[pods, grows] = prepared
        ranking, policy, formula, preferences = prepared
        best = chooser.scores.find_best_cluster_and_node(ranking, policy, formula)
        if best is not None and preferences is not None:
            best = best[0], chooser.choose_preferred_node(prepared, best[0])
            if not best[1]:
                exact = chooser.prepare_scoring(ranking, pods.constraints, is_exact=True)
                self._prepared[pods, grows] = exact
                return self.choose(pods, among, grows=grows)
        # The constructor of a named tuple is three times slower, and this runs for every pod.
        return tuple.__new__(NodeChoice, best) if best is not None else None

    def score_clusters(self, pods: EquivalenceClass, *, grows: bool = False) -> dict[str, int]:
        """Return the score of each cluster that can run one more of these pods."""
        chooser, is_open = self._get_chooser(grows=grows), self.get_open_flags(pods)
        scores = np.full(len(self.clusters), EXCLUDED)
        for variant, flags in self.list_variants(pods):
            ranking = self._get_ranking(variant, flags & is_open, grows=grows)
            policy = chooser.prepare_scoring(ranking, variant.constraints, is_exact=True).policy
            scores = np.maximum(scores, chooser.scores.compute_scores(ranking, policy))
        pairs = zip(self.clusters, scores.tolist(), strict=True)
        return {name: score for name, score in pairs if score >= 0}

    def count_fitting(self, pods: EquivalenceClass, *, grows: bool = False) -> Column:
        """Return how many more of these pods fit on the nodes of each allowed cluster."""
        scores = self._get_chooser(grows=grows).scores
        parts = [
            scores.count_replicas(self._get_ranking(variant, flags, grows=grows))
            for variant, flags in self.list_variants(pods)
        ]
        return reduce(np.add, parts)

    def count_placeable(self, pods: EquivalenceClass) -> Column:
        """Return how many more pods fit on each cluster's existing nodes within the constraints."""
        counts = self.count_fitting(pods)
        if self._rules[pods].constraints:
            return np.minimum(counts, self.count_allowed(pods))
        return counts

    def count_in_cluster(self, pods: EquivalenceClass, cluster: str, *, grows: bool = False) -> int:
        """Return how many more of these pods fit on a cluster's nodes."""
        shape = self.get_shape(self.adapt(pods, cluster), grows=grows)
        return self._get_chooser(grows=grows).scores.count_in_cluster(shape, cluster)

    def compute_class_fit(
        self,
        pods: EquivalenceClass,
        cluster: str,
        *,
        grows: bool = False,
        prefers_nodes: bool = True,
    ) -> ClusterFit:
        """Return how many more of these pods fit on a cluster's nodes, and the best node.

        If `prefers_nodes` is false, the choice of the node ignores preferred node affinity.
        """
        adapted = self.adapt(pods, cluster)
        shape = self.get_shape(adapted, grows=grows)
        chooser = self._get_chooser(grows=grows)
        if not prefers_nodes:
            return chooser.scores.compute_shape_fit(shape, cluster)
        return chooser.compute_fit(shape, adapted.constraints, cluster)

    def get_shape(self, adapted: EquivalenceClass, *, grows: bool = False) -> PodShapeCapacity:
        """Return the capacity tracker for a class that was already adapted to a cluster."""
        constraints, key = adapted.constraints, adapted.key.shape
        if not grows:
            return self.scores.get_shape_capacity(adapted.requests, constraints, key)
        for each in self._rules[adapted.original].constraints:
            if requirements := each.restrict_new_nodes(adapted):
                term = NodeSelectorTerm(labels=tuple(requirements))
                constraints, key = add_required_affinity_term(constraints, term), b""
        scores = self._get_chooser(grows=grows).scores
        return scores.get_shape_capacity(adapted.requests, constraints, key)

    # -- Bookings --------------------------------------------------------------------------------

    def book(self, pods: EquivalenceClass, choice: NodeChoice, *, is_joint: bool = False) -> None:
        """Book capacity for one pod on the chosen node, and record the pod in each constraint."""
        self.booking_count += 1
        rules = self._rules[pods]
        adapted = rules.adapted.get(choice.target, pods)
        self._book_node(choice, adapted.requests, 1)
        for each in rules.constraints:
            each.book(PodBooking(adapted, choice, is_joint))

    def unbook(self, pods: EquivalenceClass, choice: NodeChoice, *, is_joint: bool = False) -> None:
        """Cancel a booking that `book` has made with the same arguments."""
        adapted = self.adapt(pods, choice.target)
        self._book_node(choice, adapted.requests, -1)
        for each in self._rules[pods].constraints:
            each.unbook(PodBooking(adapted, choice, is_joint))
        self._prepared.clear()

    @contextmanager
    def ignore_placed(self, placements: Iterable[Placement]) -> Iterator[None]:
        """Hide placed pods from the constraints while searching for their new cluster."""
        backlog = self.state.backlog
        placed = (
            (
                backlog.queue.compute_equivalence_class(backlog.proxies[each.uid]),
                NodeChoice(each.target, each.current_node),
            )
            for each in placements
        )
        bookings = [
            (each, PodBooking(self.adapt(pods, choice.target), choice))
            for pods, choice in placed
            for each in self._rules[pods].constraints
        ]
        for each, booking in bookings:
            each.unbook(booking)
        yield
        for each, booking in bookings:
            each.book(booking)

    # -- Verdicts --------------------------------------------------------------------------------

    def get_verdicts(self, pods: EquivalenceClass) -> VerdictsByCluster:
        """Return each cluster's verdict on one of these pods."""
        clusters, adapted = self._rules[pods].clusters, self._rules[pods].adapted
        # Do not use `clusters.flags` here. Those flags omit a cluster that this cycle removes, and
        # such a cluster still needs a verdict.
        allowed = np.array([each is None for each in clusters.exclusions], np.bool_)
        by_variant = {
            variant: self.get_shape(variant).list_verdicts(allowed)
            for variant, _ in self.list_variants(pods)
        }
        verdicts: VerdictsByCluster = {}
        for number, name in enumerate(self.clusters):
            verdict = clusters.exclusions[number] or by_variant[adapted.get(name, pods)][number]
            assert verdict is not None, "a cluster without an exclusion is allowed"
            if isinstance(verdict, Fits) and self.state.membership.members[name].removing:
                verdict = Excluded(reason=Exclusion.CLUSTER_REMOVED)
            verdicts[name] = verdict
        return self.explain(pods, verdicts)

    def explain(self, pods: EquivalenceClass, verdicts: VerdictsByCluster) -> VerdictsByCluster:
        """Return `verdicts`, updated with each constraint's own reasons for rejecting a cluster."""
        verdicts = verdicts | self.filter.get_non_target_verdicts(pods.key)
        for each in self._rules[pods].constraints:
            verdicts |= each.explain(pods, verdicts)
        return verdicts

    def add_group_verdicts(self, proxy: Proxy, verdicts: VerdictsByCluster) -> VerdictsByCluster:
        """Return a member's verdicts, naming each limit that only its whole gang exceeds."""
        for each in self._constraints:
            verdicts = each.add_group_verdicts(proxy, verdicts)
        return verdicts

    def _book_node(self, choice: NodeChoice, requests: Resources, sign: int) -> None:
        cluster, node = choice
        if node:
            growth = self.prospective
            chooser = growth if growth is not None and is_prospective_node(node) else self.real
            chooser.scores.columns.book(cluster, node, requests, sign)

    def _get_chooser(self, *, grows: bool) -> NodeChooser:
        chooser = self.prospective if grows else self.real
        assert chooser is not None, "the caller must check that a cluster can scale up"
        return chooser

    def _get_ranking(
        self, adapted: EquivalenceClass, flags: PassFlags, *, grows: bool
    ) -> ClusterRanking:
        shape = self.get_shape(adapted, grows=grows)
        return self._get_chooser(grows=grows).scores.get_ranking(shape, adapted.key.source, flags)

    def collect_rules(self, pods: EquivalenceClass) -> _ClassRules:
        """Return the constraints of a class, its allowed clusters, and its variant per cluster."""
        original = pods.original
        constraints = [each for each in self._constraints if each.applies_to(original)]
        adapted = self._adapt_to_clusters(pods, constraints) if constraints else {}
        return _ClassRules(self.filter.evaluate(pods), constraints, adapted)

    def _adapt_to_clusters(
        self, pods: EquivalenceClass, constraints: list[Constraint]
    ) -> dict[str, EquivalenceClass]:
        adapting = _select_overriding(constraints, ("adapt",))
        by_shape, adapted = {pods.key.shape: pods}, {}
        for cluster in self.clusters if adapting else ():
            variant = pods
            for each in adapting:
                variant = each.adapt(variant, cluster)
            adapted[cluster] = by_shape.setdefault(variant.key.shape, variant)
        return adapted if len(by_shape) > 1 else {}


class _LazyFleet:
    """A `FleetView` that creates an evaluator only if a constraint needs more than the state."""

    def __init__(self, state: State) -> None:
        self.state = state
        self._evaluator: Evaluator | None = None

    def __getattr__(self, name: str) -> object:
        self._evaluator = self._evaluator or Evaluator(self.state)
        return getattr(self._evaluator, name)


def adapt_between_cycles(state: State, proxy: Proxy, cluster: str) -> EquivalenceClass:
    """Return a simulated pod's class with the requests and constraints that it has in `cluster`.

    Unlike `Evaluator.adapt`, this function usually avoids the cost of creating an evaluator.
    """
    pods = original = state.backlog.queue.compute_equivalence_class(proxy)
    fleet = cast("FleetView", _LazyFleet(state))
    for create in CONSTRAINTS:
        if create.adapt is not Constraint.adapt and (each := create(fleet)).applies_to(original):
            pods = each.adapt(pods, cluster)
    return pods


def _select_overriding(constraints: list[Constraint], methods: tuple[str, ...]) -> list[Constraint]:
    """Return the constraints that override any of `methods`, so callers can skip the others."""
    return [*compress(constraints, _find_overriding(tuple(map(type, constraints)), methods))]


@cache
def _find_overriding(classes: tuple[type, ...], methods: tuple[str, ...]) -> list[bool]:
    return [
        any(getattr(cls, name) is not getattr(Constraint, name) for name in methods)
        for cls in classes
    ]
