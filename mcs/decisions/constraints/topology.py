"""Applies topology spread, pod affinity and pod anti-affinity across clusters.

Each required rule yields one or more *scopes*, which are the clusters and domains in which the next
replica may run. The scheduler tries the scopes from the narrowest to the widest:

    rule           scopes
    -------------  ----------------------------------------------------------------------------
    spread         the domains within `maxSkew` of the emptiest domain. If the pod cannot start
                   there, the skew is measured from the next emptiest domain, and so on.
    anti-affinity  the domains without a replica
    affinity       the cluster that has replicas, or else the source and then every cluster

A preferred rule becomes a preferred node affinity for the domains with the fewest replicas.

The result is a variant of the pod's equivalence class that skips clusters and has a node affinity.
Scoring, preemption and scale-up therefore need no knowledge of these rules. For an inferred group,
the rules choose the cluster of the whole group. Later members follow the group, and obey only their
anti-affinity. Gangs are exempt (see `admission.topology_warnings`).

Each kube-scheduler sees only the nodes and replicas of its own cluster. Zones that several clusters
have in common can therefore fill unevenly. If a rule on a node label sets `minDomains`,
kube-scheduler may find too few domains in its cluster, and leave replicas Pending.
"""

from __future__ import annotations

import math
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from itertools import chain, islice, product
from typing import Final, NamedTuple

import msgspec

from mcs.decisions.capacity.node_chooser import NodeChoice
from mcs.decisions.capacity.node_filter import add_required_affinity_term
from mcs.decisions.constraints.constraint import Constraint, FleetView, Hint, PodBooking
from mcs.decisions.constraints.hints import NODE_PROPERTIES
from mcs.decisions.constraints.topology_domains import (
    DomainMap,
    Replica,
    ReplicaCounts,
    locate_replica,
)
from mcs.events.constraints import (
    MAX_TOPOLOGY_RULES,
    Constraints,
    NodeSelectorTerm,
    Preference,
    Requirement,
    TopologyRule,
)
from mcs.events.decisions import Excluded, Exclusion, Fits
from mcs.projections.equivalence import EquivalenceClass, EquivalenceKey, VerdictsByCluster
from mcs.projections.replicas import ReplicaSetKey

MAX_VARIANTS: Final = 32
"""The maximum number of domain selections to try for a pod before using the least strict one."""


_MAX_CACHED_DOMAINS: Final = 1000


class Scope(NamedTuple):
    """The clusters and domains in which one topology rule lets a pod run.

    Attributes:
        clusters: The allowed clusters.
        requirement: The restriction on nodes, if only some domains of a cluster are allowed.
    """

    clusters: frozenset[str]
    requirement: Requirement | None = None


class _AppliedRule(NamedTuple):
    """A topology rule of a waiting pod, with the domains and the replicas to which it applies."""

    rule: TopologyRule
    domains: DomainMap
    counts: ReplicaCounts


class _DomainCache(dict[object, DomainMap]):
    """The domains for each topology key and set of node constraints."""


class TopologyConstraint(Constraint):
    """The topology rules of pods. The placements of the current cycle count as replicas too."""

    def __init__(self, fleet: FleetView) -> None:
        super().__init__(fleet)
        self._unbooked: dict[ReplicaSetKey, list[Replica]] = defaultdict(list)
        self._applied: dict[object, list[_AppliedRule]] = {}
        self._counts: dict[ReplicaSetKey, list[ReplicaCounts]] = defaultdict(list)
        self._replicas: dict[ReplicaSetKey, list[Replica]] = {}
        # Equal variants must share one object, because other caches compare classes by identity.
        self._variants: dict[object, EquivalenceClass] = {}

    def applies_to(self, pods: EquivalenceClass) -> bool:
        """Return whether the pods have topology rules."""
        return bool(pods.constraints.topology)

    def list_hints(self, pods: EquivalenceClass) -> Iterable[Hint]:
        """Return hints that track node labels, and changes to the workload's other replicas."""
        return NODE_PROPERTIES, *self.list_booking_hints(pods)

    def list_booking_hints(self, pods: EquivalenceClass) -> Iterable[Hint]:
        """Return hints that track the workload's replicas, since a placement can lower the skew."""
        selectors = (rule.selector for rule in pods.constraints.topology)
        return [Hint(_count_changes, (each,), scope=each) for each in selectors]

    def list_stages(self, pods: EquivalenceClass) -> Iterator[EquivalenceClass]:
        """Yield variants of an equivalence class that satisfy its rules, from best to worst."""
        applied = self._apply_rules(pods)
        if not applied:
            yield pods
            return
        allowed = frozenset(self.fleet.list_allowed_clusters(pods))
        scopes = [_list_scopes(each, pods.key, allowed) for each in applied if not each.rule.weight]
        preferences = self._build_preferences(pods, applied)
        widest = tuple(each[-1] for each in scopes)
        for combination in dict.fromkeys(chain(islice(product(*scopes), MAX_VARIANTS), [widest])):
            if clusters := allowed.intersection(*(scope.clusters for scope in combination)):
                yield self._build_variant(pods, allowed - clusters, combination, preferences)

    def list_stage_rules(self, pods: EquivalenceClass) -> Iterator[str]:
        """Yield a name for each rule that applies, such as "topology spread over KEY"."""
        for rule, *_ in self._apply_rules(pods):
            kind = "topology spread" if rule.kind == "spread" else f"pod {rule.kind}"
            yield f"{kind} over {rule.key}"

    def book(self, booking: PodBooking) -> None:
        """Add a booked pod to the replica counts of its topology domains."""
        for key in self._list_keys(booking):
            replica = _pop_replica(self._unbooked[key], booking.node) or Replica(*booking.node)
            self._list_replicas(key).append(replica)
            for counts in self._counts[key]:
                counts.add(replica)

    def unbook(self, booking: PodBooking) -> None:
        """Remove a pod from the replica counts of its topology domains."""
        for key in self._list_keys(booking):
            if replica := _pop_replica(self._list_replicas(key), booking.node):
                self._unbooked[key].append(replica)
                self._applied.clear()
                self._counts.clear()

    def _list_keys(self, booking: PodBooking) -> set[ReplicaSetKey]:
        if booking.is_joint and not self.state.features.topology_everywhere:
            return set()
        key, rules = booking.pods.key, booking.pods.original.constraints.topology
        return {(key.source, key.namespace, rule.selector) for rule in rules if rule.selector}

    def explain(self, pods: EquivalenceClass, verdicts: VerdictsByCluster) -> VerdictsByCluster:
        """Return the verdicts on waiting pods, including the clusters that their rules exclude."""
        required = [each for each in self._apply_rules(pods) if not each.rule.weight]
        if not required:
            return verdicts
        result, source = dict(verdicts), pods.key.source
        allowed = frozenset(self.fleet.list_allowed_clusters(pods))
        for each in required:
            scope = _list_scopes(each, pods.key, allowed)[-1]
            excluded = Excluded(reason=Exclusion.POD_TOPOLOGY, detail=each.rule.key)
            result |= dict.fromkeys(allowed - scope.clusters, excluded)
            fitting = [name for name in scope.clusters & result.keys() if result[name] == Fits()]
            if fitting and scope.requirement is not None:
                variant = self._build_variant(pods, frozenset(), (scope,), ())
                with_room = self.fleet.score_clusters(variant)
                result |= {name: excluded for name in fitting if name not in with_room}
        for each in required:
            if source in result and _conflicts_with_remote_replica(each, pods.key):
                result[source] = Excluded(reason=Exclusion.REMOTE_REPLICA, detail=each.rule.key)
        return result

    def _apply_rules(self, pods: EquivalenceClass) -> Sequence[_AppliedRule]:
        """Return the topology rules of a class, each with its domains and replica counts.

        If the pod does not fit, the last rule in the list is relaxed first.
        """
        key, rules = pods.key, pods.constraints.topology
        if not rules or key.problem or (key.group and not self._is_group_inferred(key)):
            return ()
        cache_key = (key.source, key.namespace, key.shape, key.needs, key.led)
        if cache_key not in self._applied:
            applied = (
                self._apply_rule(pods, rule)
                for rule in rules[:MAX_TOPOLOGY_RULES]
                if not key.led or rule.kind == "anti-affinity"
            )
            self._applied[cache_key] = sorted(
                (e for e in applied if e.rule.kind == "affinity" or not e.domains.is_too_fine),
                key=_rank_rule,
            )
        return self._applied[cache_key]

    def _is_group_inferred(self, pods: EquivalenceKey) -> bool:
        """Return whether the pods belong to an inferred group.

        The result is always False before schema 12, which first applied topology rules to groups.
        """
        if not self.state.features.topology_everywhere:
            return False
        name, _, run = pods.group.rpartition("/")
        members = self.state.backlog.queue.groups.get((pods.source, pods.namespace, name, int(run)))
        return members is not None and members.is_inferred

    def _get_domains(self, pods: EquivalenceClass, key: str) -> DomainMap:
        fleet = self.fleet
        variants = [fleet.adapt(pods, cluster) for cluster in fleet.clusters]
        plain = {each: _remove_rules(each.constraints) for each in set(variants)}
        encoded = {each: msgspec.json.encode(value) for each, value in plain.items()}
        cache = fleet.scores.get_cache(_DomainCache, fleet.read_hint(NODE_PROPERTIES))
        cache_key = key, *map(encoded.get, variants)
        if cache_key not in cache:
            if len(cache) >= _MAX_CACHED_DOMAINS:
                cache.clear()
            cache[cache_key] = DomainMap(fleet, [plain[each] for each in variants], key)
        return cache[cache_key]

    def _apply_rule(self, pods: EquivalenceClass, rule: TopologyRule) -> _AppliedRule:
        domains = self._get_domains(pods, rule.key)
        counts = ReplicaCounts(self.state, pods.key.source, rule, domains)
        key = (pods.key.source, pods.key.namespace, rule.selector)
        for replica in self._list_replicas(key):
            counts.add(replica)
        self._counts[key].append(counts)
        return _AppliedRule(rule, domains, counts)

    def _list_replicas(self, key: ReplicaSetKey) -> list[Replica]:
        if key not in self._replicas:
            backlog = self.state.backlog
            proxies = (backlog.proxies[uid] for uid in backlog.replicas.uids.get(key, ()))
            located = (locate_replica(self.state, proxy) for proxy in proxies)
            self._replicas[key] = [each for each in located if each is not None]
        return self._replicas[key]

    def _build_preferences(
        self, pods: EquivalenceClass, applied: Sequence[_AppliedRule]
    ) -> tuple[Preference, ...]:
        """Convert each preferred rule to a node affinity for the emptiest domains with room."""
        preferred = [each for each in applied if each.rule.weight and each.counts.by_domain]
        with_room = self.fleet.score_clusters(pods) if preferred else {}
        preferences = []
        for rule, domains, counts in preferred:
            values = frozenset().union(*(domains.by_cluster[cluster] for cluster in with_room))
            # A cluster can have room although some of its domains are full.
            for count in sorted({counts.by_domain[value] for value in values}) or [0]:
                best = tuple(sorted(value for value in values if counts.by_domain[value] == count))
                requirement = Requirement(key=rule.key, operator="In", values=best)
                term = NodeSelectorTerm(labels=(requirement,))
                if not self.state.features.free_preferred_nodes or any(
                    self._has_room(pods, term, cluster)
                    for cluster in with_room
                    if not domains.by_cluster[cluster].isdisjoint(best)
                ):
                    break
            preferences.append(Preference(weight=rule.weight, term=term))
        return tuple(preferences)

    def _has_room(self, pods: EquivalenceClass, term: NodeSelectorTerm, cluster: str) -> bool:
        adapted = self.fleet.adapt(pods, cluster)
        constraints = add_required_affinity_term(adapted.constraints, term)
        return (
            self.fleet.scores.compute_cluster_fit(adapted.requests, constraints, cluster).total > 0
        )

    def _build_variant(
        self,
        pods: EquivalenceClass,
        excluded: frozenset[str],
        scopes: Sequence[Scope],
        preferences: Sequence[Preference],
    ) -> EquivalenceClass:
        constraints = _remove_rules(pods.constraints)
        if requirements := tuple(each.requirement for each in scopes if each.requirement):
            term = NodeSelectorTerm(labels=requirements)
            constraints = add_required_affinity_term(constraints, term)
        preferred = (*pods.constraints.preferred, *preferences)
        constraints = msgspec.structs.replace(constraints, preferred=preferred)
        variant = pods.reshape(pods.requests, constraints).skip_clusters(excluded)
        return self._variants.setdefault((pods.original, variant.key), variant)


def _count_changes(fleet: FleetView, selector: str) -> int:
    return fleet.state.backlog.replicas.changes.get(selector)


def _pop_replica(replicas: list[Replica], node: NodeChoice) -> Replica | None:
    """Remove and return a replica on a node, preferably one that cannot start."""
    on_node = (each for each in replicas if (each.cluster, each.node) == node)
    replica = min(on_node, key=lambda each: (each.deleting, each.stays), default=None)
    if replica is not None:
        replicas.remove(replica)
    return replica


def _rank_rule(applied: _AppliedRule) -> float:
    """Return a sort key that puts regions before zones, and pod affinity last.

    The last rule is relaxed first. Pod affinity prefers the source cluster only as a heuristic, so
    that preference must be given up before any spread constraint is relaxed.
    """
    if applied.rule.kind == "affinity":
        return math.inf
    return len(frozenset().union(*applied.domains.by_cluster.values()))


def _remove_rules(constraints: Constraints) -> Constraints:
    """Return the constraints without topology rules, so that workloads share capacity caches."""
    return msgspec.structs.replace(constraints, topology=())


def _list_scopes(
    applied: _AppliedRule, pods: EquivalenceKey, allowed: frozenset[str]
) -> list[Scope]:
    """Return the sets of clusters and domains to try for a required rule, strictest first.

    The list is never empty.
    """
    match applied.rule.kind:
        case "spread":
            return _list_spread_scopes(applied, allowed)
        case "anti-affinity":
            return [_build_anti_affinity_scope(applied, allowed)]
        case "affinity":
            if clusters := _find_clusters_to_join(applied.counts, pods):
                return [Scope(allowed & clusters)]
            # Try the source first, because the pods that the affinity selects usually run there. If
            # the workload runs there without mcs, the source is also known to be large enough.
            return [Scope(allowed & {pods.source}), Scope(allowed)]


def _list_spread_scopes(applied: _AppliedRule, allowed: frozenset[str]) -> list[Scope]:
    rule, domains, counts = applied
    eligible = frozenset().union(*(domains.by_cluster[cluster] for cluster in allowed))
    # A domain in which the pod cannot start does not limit the other domains. However, at least
    # `minDomains` domains must always stay within `maxSkew` of each other.
    largest = sorted(counts.by_domain.values(), reverse=True)
    ceiling = largest[rule.min_domains - 1] if 0 < rule.min_domains <= len(largest) else 0
    overlapping = _find_overlapping_clusters(applied)
    scopes = []
    replicas = {value: counts.by_domain.get(value, 0) for value in eligible}
    for minimum in sorted({min(count, ceiling) for count in set(replicas.values())}):
        values = {value for value, count in replicas.items() if count < minimum + rule.max_skew}
        clusters = frozenset(name for name in allowed if domains.by_cluster[name] & values)
        requirement = None
        if any(domains.by_cluster[name] - values for name in clusters):
            requirement = Requirement(key=rule.key, operator="In", values=tuple(sorted(values)))
        scopes += [Scope(clusters - overlapping, requirement), Scope(clusters, requirement)]
    widest = scopes[-1] if scopes else Scope(frozenset())
    if rule.min_domains <= 1:
        widest = widest._replace(clusters=widest.clusters | (allowed & domains.unknown))
    return list(dict.fromkeys([*scopes, widest]))


def _build_anti_affinity_scope(applied: _AppliedRule, allowed: frozenset[str]) -> Scope:
    rule, domains, counts = applied
    taken = counts.by_domain.keys()
    # As in Kubernetes, nodes without the topology key are in no domain and never conflict.
    clusters = frozenset(
        name
        for name in allowed - _find_overlapping_clusters(applied)
        if not domains.by_cluster[name] or domains.by_cluster[name] - taken
    )
    if not any(domains.by_cluster[name] & taken for name in clusters):
        return Scope(clusters)
    return Scope(clusters, Requirement(key=rule.key, operator="NotIn", values=tuple(sorted(taken))))


def _find_overlapping_clusters(applied: _AppliedRule) -> set[str]:
    """Return the clusters where a new replica might share a domain with a replica elsewhere."""
    overlaps = applied.domains.overlaps
    return set().union(*(overlaps.get(cluster, ()) for cluster in applied.counts.clusters))


def _find_clusters_to_join(counts: ReplicaCounts, pods: EquivalenceKey) -> set[str]:
    """Return the clusters in which a pod with affinity to its own replicas must run.

    Replicas that cannot start do not keep the pod in a cluster where it has already failed.
    Otherwise, the replicas could keep each other in a cluster that can run none of them.
    """
    failed = {*pods.tried, *pods.skipped, *(cluster for cluster, *_ in pods.blocked)}
    return counts.settled or counts.clusters - failed


def _conflicts_with_remote_replica(applied: _AppliedRule, pods: EquivalenceKey) -> bool:
    """Return whether running the pod in its source would violate a rule due to a remote replica.

    The source's kube-scheduler cannot detect this violation, because it does not see remote pods.
    """
    rule, domains, counts = applied
    if rule.kind == "affinity":
        clusters = _find_clusters_to_join(counts, pods)
        return bool(clusters) and pods.source not in clusters
    own = domains.by_cluster.get(pods.source, frozenset())
    is_full = rule.kind == "anti-affinity" and own <= counts.by_domain.keys()
    return is_full and not own.isdisjoint(counts.remote_domains)
