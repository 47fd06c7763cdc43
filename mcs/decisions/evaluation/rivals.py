"""Finds a pod's *rival*: a team with a smaller weighted share that waits for the same capacity."""

from __future__ import annotations

import heapq
from collections.abc import Collection, Iterable, Iterator
from functools import cached_property
from itertools import chain, islice, takewhile
from typing import Final

from mcs.decisions.capacity.drained import add_pod_slot
from mcs.decisions.constraints.hints import CLUSTER_STATUS, NODE_PROPERTIES
from mcs.decisions.evaluation.evaluator import Evaluator
from mcs.decisions.queue.fair_order import FairQueue
from mcs.events.decisions import Fits, Insufficient, NodesReserved
from mcs.projections.equivalence import EquivalenceClass
from mcs.projections.proxy import Proxy
from mcs.projections.team_shares import get_weight
from mcs.projections.team_usage import Team, add_amounts, list_teams
from mcs.quantities import Resources, add

_MAX_NAMESPACES: Final = 16
_MAX_CLASSES: Final = 4
"""The search examines this many namespaces, and this many of the first classes in each of them."""


class Rivals:
    """The search for rivals during one cycle. Reserved capacity counts toward a team's share.

    The search ignores waiting gangs, because they may be unable to start at all. A gang gets its
    share by reserving nodes.

    Args:
        evaluator: The evaluator of the cycle.
        placed: The UIDs of the pods that the cycle has placed.
        ignored: The UID of a pod whose reservation does not count.
    """

    def __init__(
        self, evaluator: Evaluator, placed: Collection[str] = (), *, ignored: str = ""
    ) -> None:
        self._placed = placed
        self._evaluator = evaluator
        self._queue = evaluator.state.backlog.queue
        self._reserved: dict[Team, Resources] = {}
        self._shares: dict[Team, int] = {}
        self._ranked: dict[str, list[Team]] = {}
        self._first_classes: dict[Team, list[EquivalenceClass]] = {}
        self._shortages: dict[EquivalenceClass, dict[str, set[str]]] = {}
        for uid, held in evaluator.reserved.held.items():
            if uid != ignored:
                self.count_reservation(held.event)

    def count_reservation(self, event: NodesReserved) -> None:
        """Count a new reservation toward the shares of its teams."""
        for team in list_teams(event.source, event.namespace):
            self._shares.pop(team, None)
            for node in event.nodes:
                add_amounts(self._reserved.setdefault(team, {}), node.requests)
        self._ranked.clear()

    def find(self, proxy: Proxy, *, within_source: bool = False, size: int = 0) -> Team | None:
        """Return the namespace of a waiting pod's rival, or None if the pod has no rival.

        Args:
            proxy: The waiting pod.
            within_source: Whether to return only a namespace of the pod's own source.
            size: The dominant share of the pod or its gang. If that exceeds the average pod of its
                team, a rival must be behind the team by more than such an average pod.
        """
        pods = self._queue.get_equivalence_class(proxy.uid)
        if pods is None or not isinstance(self._evaluator.queue, FairQueue):
            return None
        needs = add_pod_slot(pods.requests)
        for other, resource in self._list_conflicts(proxy, self._list_classes_ahead(proxy, size)):
            if resource in needs and (other.key.source == proxy.source or not within_source):
                return other.key.source, other.key.namespace
        return None

    def is_overtaken_by_larger_team(self, proxy: Proxy, demand: Resources) -> bool:
        """Return whether a team with a larger share has smaller pods that wait for the same room.

        `demand` holds the requests of the pod or its gang, and counts toward the pod's own share.
        """
        source, namespace = list_teams(proxy.source, proxy.namespace)
        sources = self._list_larger(source, demand)
        elsewhere = (each for name, _ in sources for each in self._rank(name))
        others = chain(elsewhere, self._list_larger(namespace, demand))
        smaller = (
            each
            for each in self._list_first_classes(others)
            if any(
                amount < demand.get(name, 0) for name, amount in add_pod_slot(each.requests).items()
            )
        )
        return any(
            other.requests.get(resource, 1) < demand.get(resource, 0)
            for other, resource in self._list_conflicts(proxy, smaller)
        )

    def _list_conflicts(
        self, proxy: Proxy, others: Iterable[EquivalenceClass]
    ) -> Iterator[tuple[EquivalenceClass, str]]:
        """Yield (class, resource) for each resource that a class lacks where `proxy` may run."""
        pods = self._queue.get_equivalence_class(proxy.uid)
        assert pods is not None, "the caller must check that the pod is waiting"
        for other in others:
            clusters = self._evaluator.filter.evaluate(pods).names
            for resource, lacking in self._find_shortages(other).items():
                if not lacking.isdisjoint(clusters):
                    yield other, resource

    def _list_larger(self, team: Team, demand: Resources) -> Iterator[Team]:
        """Yield the sibling teams whose weighted share exceeds that of `team` plus `demand`."""
        source, namespace = team
        more = add(demand, self._reserved.get(team, {}))
        share = self._order.compute_weighted_share(team, more)
        ranked = reversed(self._rank(source if namespace else ""))
        yield from takewhile(lambda other: self._get_share(other) > share, ranked)

    def _list_classes_ahead(self, proxy: Proxy, size: int) -> Iterator[EquivalenceClass]:
        source, namespace = list_teams(proxy.source, proxy.namespace)
        sources = self._list_ahead(source, size)
        elsewhere = (each for name, _ in sources for each in self._rank(name))
        yield from self._list_first_classes(elsewhere)
        for pods in self._list_first_classes(self._list_ahead(namespace, size)):
            if pods.orders[0][0] <= proxy.queue_sort_key[0]:
                yield pods

    def _list_ahead(self, team: Team, size: int) -> Iterator[Team]:
        """Yield the sources, or sibling namespaces, with a smaller weighted share than `team`."""
        source, namespace = team
        share = self._get_share(team)
        # The team that got the last free slot is slightly ahead. If its small pods keep replacing
        # each other, it stays ahead, and its large job would always have a rival.
        if size and (average := self._order.compute_average_pod_share(team)) < size:
            share -= average // get_weight(self._evaluator.state.policy, team)
        for other in self._rank(source if namespace else ""):
            if self._get_share(other) >= share:
                return
            yield other

    def _rank(self, source: str) -> list[Team]:
        """Sort the waiting namespaces of a source by share, or the sources if `source` is ""."""
        if source not in self._ranked:
            teams = (
                self._namespaces.get(source, [])
                if source
                else [(each, "") for each in self._namespaces]
            )
            self._ranked[source] = sorted(teams, key=lambda team: (self._get_share(team), team))
        return self._ranked[source]

    @cached_property
    def _namespaces(self) -> dict[str, list[Team]]:
        by_source: dict[str, list[Team]] = {}
        for team in self._queue.namespaces:
            by_source.setdefault(team[0], []).append(team)
        is_alive = self._evaluator.filter.is_source_alive
        return {source: teams for source, teams in by_source.items() if is_alive(source)}

    @property
    def _order(self) -> FairQueue:
        assert isinstance(self._evaluator.queue, FairQueue), "only the fair order has rivals"
        return self._evaluator.queue

    def _get_share(self, team: Team) -> int:
        if team not in self._shares:
            reserved = self._reserved.get(team, {})
            self._shares[team] = self._order.compute_weighted_share(team, reserved)
        return self._shares[team]

    def _list_first_classes(self, namespaces: Iterable[Team]) -> Iterator[EquivalenceClass]:
        for team in islice(namespaces, _MAX_NAMESPACES):
            if team not in self._first_classes:
                single = (
                    each
                    for each in self._queue.namespaces[team]
                    if not each.key.group and each.orders[-1][2] not in self._placed
                )
                self._first_classes[team] = heapq.nsmallest(
                    _MAX_CLASSES, single, key=lambda pods: pods.orders[0]
                )
            yield from self._first_classes[team]

    def _find_shortages(self, pods: EquivalenceClass) -> dict[str, set[str]]:
        """Return the clusters in which a class waits for other pods to end, by lacking resource."""
        if pods not in self._shortages:
            evaluator = self._evaluator
            last = evaluator.state.backlog.proxies[pods.orders[-1][2]]
            evaluator.reserved.honor_reservations_ahead_of(last)
            hints = {hint: evaluator.read_hint(hint) for hint in evaluator.list_hints(pods)}
            inputs, cache = (hints, evaluator.reserved.honored), self._cache
            if pods not in cache or cache[pods][0] != inputs:
                cache[pods] = inputs, _compute_shortages(evaluator, pods)
            self._shortages[pods] = cache[pods][1]
        return self._shortages[pods]

    @cached_property
    def _cache(self) -> _ShortageCache:
        if self._placed:
            return _ShortageCache()
        evaluator, state = self._evaluator, self._evaluator.state
        version = (
            (self._queue.changes.count, evaluator.scores.columns.reported.count),
            (evaluator.read_hint(NODE_PROPERTIES), evaluator.read_hint(CLUSTER_STATUS)),
            (state.objects.version, state.backlog.claim_users.changes.recent.count),
        )
        return evaluator.scores.get_cache(_ShortageCache, version)


class _ShortageCache(dict[EquivalenceClass, tuple[object, dict[str, set[str]]]]):
    """The shortages of each class and their inputs, kept until any pod or node changes."""


def _compute_shortages(evaluator: Evaluator, pods: EquivalenceClass) -> dict[str, set[str]]:
    verdicts, shortages = evaluator.get_verdicts(pods), dict[str, set[str]]()
    for cluster, each in () if Fits() in verdicts.values() else verdicts.items():
        if isinstance(each, Insufficient) and not (each.exceeds_nodes or each.source_limit):
            shortages.setdefault(each.resource, set()).add(cluster)
    return shortages
