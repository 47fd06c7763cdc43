"""Keeps the pods of each source within the limits that a target allows it.

The usage of a source is the sum of the requests of its delegates that are booked or running in the
target, in all namespaces. As with a ResourceQuota, a pod never preempts others in order to stay
within a limit.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterable
from functools import cached_property, partial

import numpy as np

from mcs.decisions.capacity.node_fit import MAX_REPLICAS
from mcs.decisions.capacity.placed_pods import add_pod_requests
from mcs.decisions.constraints.constraint import Constraint, FleetView, Hint, PodBooking
from mcs.decisions.policies.candidates import Column
from mcs.events.decisions import Excluded, Exclusion, Fits, GroupTooLarge, Insufficient, Verdict
from mcs.projections.equivalence import EquivalenceClass, VerdictsByCluster
from mcs.projections.proxy import Proxy
from mcs.projections.tenancy import get_source_rule
from mcs.quantities import MAX_AMOUNT, PODS, Resources, render


class _LimitCache(dict[str, dict[str, Resources]]):
    """The limits of each source, by target."""


class SourceLimits(Constraint):
    """The rule that a source must stay within the resource limits that each target sets for it.

    The bookings of the current cycle count toward the limits.
    """

    def __init__(self, fleet: FleetView) -> None:
        super().__init__(fleet)
        version = self.state.objects.changes.get(""), self.state.schema
        self._limits = fleet.scores.get_cache(_LimitCache, version)
        # The resource usage by source and target, only for the pairs that this cycle has changed.
        self._used: dict[tuple[str, str], Counter[str]] = {}
        self._reserved: dict[str, list[dict[str, Counter[str]]]] = {}
        # The unused part of the limits in each cluster, by source and resource. The value -1
        # stands for no limit.
        self._headroom: dict[str, dict[str, Column]] = {}
        # The results of `count_allowed` by source, kept until the source's headroom changes.
        self._allowed = defaultdict[str, dict[EquivalenceClass, Column]](dict)

    def applies_to(self, pods: EquivalenceClass) -> bool:
        """Return whether any target limits the source of the pods."""
        return bool(self.get_limits(pods.key.source))

    def count_allowed(self, pods: EquivalenceClass) -> Column:
        """Return how many more of these pods the limits allow in each cluster."""
        source = pods.key.source
        if (known := self._allowed[source].get(pods)) is not None:
            return known
        counts = np.full(len(self.fleet.clusters), MAX_REPLICAS)
        for name, left in self._get_headroom(source).items():
            if (amount := 1 if name == PODS else pods.requests.get(name, 0)) > 0:
                np.minimum(counts, left // amount, out=counts, where=left >= 0)
        self._allowed[source][pods] = counts
        return counts

    def list_hints(self, pods: EquivalenceClass) -> Iterable[Hint]:
        """Return a hint for each target whose limit is too tight for the pod or its group."""
        needed = len(pods.original.orders) if pods.key.group else 1
        full = np.flatnonzero(self.count_allowed(pods) < needed).tolist()
        return [watch_limit(pods.key.source, self.fleet.clusters[number]) for number in full]

    def list_booking_hints(self, pods: EquivalenceClass) -> Iterable[Hint]:
        """Return no hints, because a placement can only bring a source closer to its limits."""
        return ()

    def get_limits(self, source: str) -> dict[str, Resources]:
        """Return the limits of a source in each target that limits it."""
        if source not in self._limits:
            rules = (
                (name, get_source_rule(self.state, name, source)) for name in self.fleet.clusters
            )
            self._limits[source] = {name: rule.limits for name, rule in rules if rule.limits}
        return self._limits[source]

    def get_used(self, source: str, target: str) -> Counter[str]:
        """Return the resources that a source uses in a target, including the number of pods."""
        used = self._used.get((source, target)) or self._placed[source, target]
        for totals in self._reserved.get(source, ()):
            if target in totals:
                used = used + totals[target]
        return used

    def set_reserved(self, reservations: Iterable[tuple[str, dict[str, Counter[str]]]]) -> None:
        """Replace the reservations that count against the limits.

        Each item contains the source of a reservation, and its total requests by target.
        """
        before, self._reserved = self._reserved, {}
        for source, totals in reservations:
            self._reserved.setdefault(source, []).append(totals)
        for source in self._headroom:
            old, new, limits = (
                before.get(source, []),
                self._reserved.get(source, []),
                self._limits[source],
            )
            if old != new:
                targets = limits.keys() & set().union(*old, *new)
                self._update_headroom(source, {target: limits[target] for target in targets})

    @cached_property
    def _placed(self) -> dict[tuple[str, str], Counter[str]]:
        return self.fleet.running.placed.used

    def count_replicas(self, source: str, target: str, requests: Resources) -> tuple[int, str]:
        """Return how many more such pods the limits allow, and the resource that limits them."""
        tightest = MAX_REPLICAS, ""
        for name, limit in self.get_limits(source).get(target, {}).items():
            if (amount := 1 if name == PODS else requests.get(name, 0)) > 0:
                left = max(0, limit - self.get_used(source, target)[name])
                tightest = min(tightest, (left // amount, name))
        return tightest

    def could_fit(self, source: str, target: str, pods: Iterable[tuple[Resources, int]]) -> bool:
        """Return whether pods would be within the limits together if nothing else ran.

        Each item of `pods` contains the requests of one pod, and the number of such pods.
        """
        limits = self.get_limits(source).get(target)
        if not limits:
            return True
        total: Counter[str] = Counter()
        for requests, count in pods:
            add_pod_requests(total, requests, count)
        return not _find_exceeded(limits, total, Counter())

    def book(self, booking: PodBooking) -> None:
        """Count a pod against the limits of its source."""
        self._add_usage(booking.pods.key.source, booking.node.target, booking.pods.requests, 1)

    def unbook(self, booking: PodBooking) -> None:
        """Stop counting a pod against the limits of its source."""
        self._add_usage(booking.pods.key.source, booking.node.target, booking.pods.requests, -1)

    def _add_usage(self, source: str, target: str, requests: Resources, count: int) -> None:
        """Count a number of identical pods against a limit. The number may be negative."""
        if limits := self.get_limits(source).get(target):
            if (source, target) not in self._used:
                self._used[source, target] = self._placed[source, target].copy()
            add_pod_requests(self._used[source, target], requests, count)
            if source in self._headroom:
                self._update_headroom(source, {target: limits})

    def _get_headroom(self, source: str) -> dict[str, Column]:
        if source not in self._headroom:
            self._headroom[source] = defaultdict(partial(np.full, len(self.fleet.clusters), -1))
            self._update_headroom(source, self.get_limits(source))
        return self._headroom[source]

    def _update_headroom(self, source: str, limits: dict[str, Resources]) -> None:
        numbers, headroom = self.fleet.scores.columns.numbers, self._headroom[source]
        self._allowed.pop(source, None)
        for target, amounts in limits.items():
            used = self.get_used(source, target)
            for name, limit in amounts.items():
                headroom[name][numbers[target]] = min(max(0, limit - used[name]), MAX_AMOUNT)

    def explain(self, pods: EquivalenceClass, verdicts: VerdictsByCluster) -> VerdictsByCluster:
        """Return a verdict for each target in which a limit is reached."""
        source, changed = pods.key.source, dict[str, Verdict]()
        limits = self.get_limits(source)
        is_open, numbers = (
            self.fleet.get_open_flags(pods).tolist(),
            self.fleet.scores.columns.numbers,
        )
        for target in (name for name in verdicts if name in limits and not is_open[numbers[name]]):
            requests = self.fleet.adapt(pods, target).requests
            count, resource = self.count_replicas(source, target, requests)
            if count or target not in self.fleet.list_allowed_clusters(pods):
                continue
            # If no node suits the pod, for example because of a taint, keep that verdict. Report
            # the limit instead only if the target can scale up, because a new node might suit the
            # pod.
            can_grow = any(each == target for each, _ in self.state.inventory.prospects.pools)
            if can_grow or not isinstance(verdicts[target], Excluded):
                oversized = _exclude_oversized_pod(source, limits[target], requests)
                changed[target] = oversized or Insufficient(resource=resource, source_limit=True)
        return changed

    def add_group_verdicts(self, proxy: Proxy, verdicts: VerdictsByCluster) -> VerdictsByCluster:
        """Return a gang member's verdicts, marking each target whose limit the gang exceeds."""
        for target, limits in self.get_limits(proxy.source).items():
            if isinstance(verdicts[target], Fits | GroupTooLarge):
                total = sum_gang_requests(self.fleet, proxy, target)
                if name := _find_exceeded(limits, total, self.get_used(proxy.source, target)):
                    verdicts = verdicts | {target: Insufficient(resource=name, source_limit=True)}
        return verdicts


def watch_limit(source: str, target: str) -> Hint:
    """Return the hint that changes when a pod of `source` stops using capacity in `target`."""
    return Hint(_count_releases, (source, target))


def _count_releases(fleet: FleetView, source: str, target: str) -> int:
    return fleet.running.placed.releases[source, target]


def sum_gang_requests(fleet: FleetView, proxy: Proxy, target: str) -> Counter[str]:
    """Return the total requests and pod count of the gang members that must be placed together.

    For a pod that can be placed alone, the result covers only that pod.
    """
    state, together = fleet.state, [proxy]
    if proxy.group is not None:
        members = state.backlog.queue.groups[proxy.group_key]
        if (count := members.size - len(members.served)) > 1:
            together = [state.backlog.proxies[uid] for *_, uid in members.waiting[:count]]
    total: Counter[str] = Counter()
    for each in together:
        if (pods := state.backlog.queue.get_equivalence_class(each.uid)) is not None:
            add_pod_requests(total, fleet.adapt(pods, target).requests)
    return total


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
