"""Keeps the pods of each source within the limits and the node pools that a target allows it.

A source uses the requests of its delegates that are booked or running in the target, in all
namespaces. As with a ResourceQuota, a pod never preempts others in order to stay within a limit.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Sequence

import numpy as np

from mcs.decisions.capacity.node_fit import MAX_REPLICAS, fits_empty_node
from mcs.decisions.capacity.shapes import PassFlags
from mcs.decisions.constraints.runtime_classes import resolve_runtime_class
from mcs.decisions.evaluation.cluster_filter import ClusterFilter
from mcs.decisions.groups.gang_placement import GangCapacity
from mcs.events.decisions import Excluded, Exclusion, Fits, GroupTooLarge, Insufficient
from mcs.projections.equivalence import EquivalenceClass, VerdictsByCluster
from mcs.projections.prospective_nodes import build_prospective_node, format_pool_label
from mcs.projections.proxy import Proxy
from mcs.projections.state import State
from mcs.projections.tenancy import get_source_rule, has_source_limits
from mcs.quantities import PODS, Resources, render


class SourceLimits:
    """The limits of all sources in all targets, and their use including one cycle's bookings.

    Attributes:
        is_active: Whether any target limits any source. If not, callers may skip this object.
    """

    def __init__(self, state: State, filter: ClusterFilter) -> None:
        self._state = state
        self._filter = filter
        self._limits: dict[str, dict[str, Resources]] = {}
        self._used: dict[tuple[str, str], Counter[str]] = {}
        # The filter's cache outlives the cycle, and is dropped whenever a reported object changes.
        flags = filter.passing.get(SourceLimits)
        if flags is None:
            limiting = [has_source_limits(state, target) for target in filter.clusters]
            flags = filter.passing[SourceLimits] = np.array(limiting, np.bool_)
        self._numbers = {filter.clusters[each]: each for each in np.flatnonzero(flags).tolist()}
        self.is_active = bool(self._numbers)

    def get_cache_key(self) -> object:
        """Return a value that changes whenever the use of a limit could change."""
        living, usage = self._state.ledger.living, self._state.inventory.usage
        return [
            (len(living.get(target, ())), usage[target].change_count if target in usage else 0)
            for target in self._numbers
        ]

    def get_limits(self, source: str) -> dict[str, Resources]:
        """Return the limits of a source in each target that limits it."""
        if source not in self._limits:
            rules = ((name, get_source_rule(self._state, name, source)) for name in self._numbers)
            self._limits[source] = {name: rule.limits for name, rule in rules if rule.limits}
        return self._limits[source]

    def get_used(self, source: str, target: str) -> Counter[str]:
        """Return the resources that a source uses in a target, including the number of pods."""
        used = self._used.get((source, target))
        if used is None:
            used = self._used[source, target] = Counter()
            ledger, placed = self._state.ledger, self._state.inventory.placed
            for id in ledger.living.get(target, ()):
                if ledger.placements[id].source == source and id in placed:
                    _add_pod(used, placed[id].requests)
        return used

    def count_replicas(self, source: str, target: str, requests: Resources) -> tuple[int, str]:
        """Return how many more such pods the limits allow, and the resource that limits them."""
        tightest = MAX_REPLICAS, ""
        for name, limit in self.get_limits(source).get(target, {}).items():
            if (amount := 1 if name == PODS else requests.get(name, 0)) > 0:
                left = max(0, limit - self.get_used(source, target)[name])
                tightest = min(tightest, (left // amount, name))
        return tightest

    def has_room(self, source: str, target: str, requests: Resources) -> bool:
        """Return whether the limits allow one more such pod."""
        return not self.is_active or self.count_replicas(source, target, requests)[0] > 0

    def could_fit(self, source: str, target: str, pods: Iterable[tuple[Resources, int]]) -> bool:
        """Return whether pods would be within the limits together if nothing else ran.

        `pods` has the requests and the number of each kind of pod.
        """
        limits = self.get_limits(source).get(target)
        if not limits:
            return True
        total: Counter[str] = Counter()
        for requests, count in pods:
            _add_pod(total, requests, count)
        return not _find_exceeded(limits, total, Counter())

    def book(self, source: str, target: str, requests: Resources, sign: int = 1) -> None:
        """Count a pod against the limits of its source, or stop counting it if `sign` is -1."""
        if self.is_active and target in self.get_limits(source):
            _add_pod(self.get_used(source, target), requests, sign)

    def restrict(self, pods: EquivalenceClass, allowed: PassFlags) -> PassFlags:
        """Return the flags of the allowed targets, without those in which a limit is reached."""
        source = pods.key.source
        full = [
            self._numbers[target]
            for target in self.get_limits(source)
            if allowed[self._numbers[target]] and not self.has_room(source, target, pods.requests)
        ]
        if full:
            allowed = allowed.copy()
            allowed[full] = False
        return allowed

    def add_verdicts(
        self, pods: EquivalenceClass, verdicts: VerdictsByCluster
    ) -> VerdictsByCluster:
        """Return the verdicts on pods, changed for the targets in which a limit is reached."""
        source, allowed = pods.key.source, self._filter.get_allowed_target_flags(pods.key)
        for target, limits in self.get_limits(source).items():
            count, resource = self.count_replicas(source, target, pods.requests)
            if count or not allowed[self._numbers[target]]:
                continue
            # The reason why no node suits the pod matters more, unless the target can add a node.
            can_grow = any(each == target for each, _ in self._state.inventory.prospects.pools)
            if isinstance(verdicts[target], Excluded) and not can_grow:
                continue
            verdict = _exclude_oversized_pod(source, limits, pods.requests) or Insufficient(
                resource=resource, source_limit=True
            )
            verdicts = verdicts | {target: verdict}
        return verdicts

    def add_group_verdicts(self, proxy: Proxy, verdicts: VerdictsByCluster) -> VerdictsByCluster:
        """Return a member's verdicts, changed for the targets whose limit keeps its gang out."""
        for target, limits in self.get_limits(proxy.source).items():
            if isinstance(verdicts[target], Fits | GroupTooLarge):
                total = sum_gang_requests(self._state, proxy, target)
                if name := _find_exceeded(limits, total, self.get_used(proxy.source, target)):
                    verdicts = verdicts | {target: Insufficient(resource=name, source_limit=True)}
        return verdicts


class LimitedGangCapacity:
    """A `GangCapacity` that offers only the part of another that the source's limits allow.

    `resolve` applies a cluster's RuntimeClass to pods.
    """

    def __init__(
        self,
        capacity: GangCapacity[EquivalenceClass],
        limits: SourceLimits,
        resolve: Callable[[EquivalenceClass, str], EquivalenceClass],
    ) -> None:
        self._capacity = capacity
        self._limits = limits
        self._resolve = resolve

    def count_replicas(self, shape: EquivalenceClass, cluster: str) -> int:
        """Return how many more pods of an equivalence class fit in a cluster."""
        return min(
            self._count_allowed(shape, cluster), self._capacity.count_replicas(shape, cluster)
        )

    def choose_cluster(self, shape: EquivalenceClass, clusters: Sequence[str]) -> str:
        """Return the cluster that the policy chooses for one pod, or "" if the pod fits in none."""
        allowed = [name for name in clusters if self._count_allowed(shape, name)]
        return self._capacity.choose_cluster(shape, allowed)

    def book(self, shape: EquivalenceClass, cluster: str) -> str:
        """Book capacity for one pod in a cluster where it fits, and return the node's name."""
        self._limits.book(shape.key.source, cluster, self._resolve(shape, cluster).requests)
        return self._capacity.book(shape, cluster)

    def cancel_booking(self, shape: EquivalenceClass, cluster: str, node: str) -> None:
        """Cancel the booking for one pod on a node."""
        self._limits.book(shape.key.source, cluster, self._resolve(shape, cluster).requests, -1)
        self._capacity.cancel_booking(shape, cluster, node)

    def _count_allowed(self, shape: EquivalenceClass, cluster: str) -> int:
        requests = self._resolve(shape, cluster).requests
        return self._limits.count_replicas(shape.key.source, cluster, requests)[0]


def sum_gang_requests(state: State, proxy: Proxy, target: str) -> Counter[str]:
    """Return the requests and the number of the pods that must be placed together with a pod."""
    together = [proxy]
    if proxy.group is not None:
        members = state.backlog.queue.groups[proxy.group_key]
        if (count := members.size - len(members.served)) > 1:
            together = [state.backlog.proxies[uid] for *_, uid in members.waiting[:count]]
    total: Counter[str] = Counter()
    for each in together:
        _add_pod(total, resolve_runtime_class(state, each, target).requests)
    return total


def list_closed_pools(state: State, source: str) -> tuple[str, ...]:
    """Return the `POOL_LABEL` values of the node pools that may not scale up for a source."""
    return tuple(
        format_pool_label(cluster, name)
        for cluster, name in sorted(state.inventory.prospects.pools)
        if not get_source_rule(state, cluster, source).allows_scale_up(name)
    )


def list_closed_pools_that_fit(state: State, proxy: Proxy, target: str) -> Iterable[str]:
    """Return the node pools of a target that could run a pod, but are closed to its source."""
    rule = get_source_rule(state, target, proxy.source)
    proxy = resolve_runtime_class(state, proxy, target)
    for (cluster, name), pool in sorted(state.inventory.prospects.pools.items()):
        if cluster == target and not rule.allows_scale_up(name):
            node = build_prospective_node(cluster, pool.seen, "")
            if fits_empty_node(proxy.requests, proxy.constraints, node):
                yield name


def _exclude_oversized_pod(source: str, limits: Resources, requests: Resources) -> Excluded | None:
    """Return an exclusion if a single pod exceeds a limit, so that waiting cannot help."""
    name = _find_exceeded(limits, Counter({**requests, PODS: 1}), Counter())
    if not name:
        return None
    # This text is stored in decisions, so it must not be reworded.
    detail = f"the pod exceeds the limit of {render(name, limits[name])} {name} for {source}"
    return Excluded(reason=Exclusion.SOURCE_NOT_ACCEPTED, detail=detail)


def _find_exceeded(limits: Resources, requests: Counter[str], used: Counter[str]) -> str:
    """Return the first requested resource whose limit the requests would exceed, or ""."""
    exceeded = (
        name for name in limits if requests[name] and requests[name] + used[name] > limits[name]
    )
    return min(exceeded, default="")


def _add_pod(total: Counter[str], requests: Resources, count: int = 1) -> None:
    for name, amount in requests.items():
        if name != PODS:
            total[name] += count * amount
    total[PODS] += count
