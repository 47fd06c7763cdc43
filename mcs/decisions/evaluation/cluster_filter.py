"""Determines which clusters the constraints exclude for a pod, and caches the result."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Final, NamedTuple

import msgspec
import numpy as np

from mcs.decisions.capacity.shapes import PassFlags
from mcs.decisions.constraints.constraint import Constraint, FleetView, Hint
from mcs.decisions.constraints.references import requires_source_cluster
from mcs.events.decisions import Excluded, Exclusion
from mcs.projections.equivalence import EquivalenceClass, EquivalenceKey

_MAX_CACHED_RESULTS: Final = 20_000


class FilterResult(NamedTuple):
    """The clusters in which the pods of a class may run, regardless of free capacity.

    Attributes:
        exclusions: For each cluster, the reason why it is excluded, or None.
        flags: For each cluster, whether it is allowed.
        names: The allowed clusters.
        hints: The hints of the constraints, with the values for which the result is valid.
    """

    exclusions: list[Excluded | None]
    flags: PassFlags
    names: tuple[str, ...]
    hints: dict[Hint, object]


class _CachedResult(msgspec.Struct):
    """A cached filter result. `checked_by` identifies the last cycle that validated the result."""

    result: FilterResult
    checked_by: object = None


class _FilterCache(dict[object, _CachedResult]):
    """The cached filter results, which classes with the same exclusion keys share.

    For a faster lookup, a result is also stored under the key of each class that uses it.
    """


class ClusterFilter:
    """The constraints that exclude whole clusters, evaluated for one cycle."""

    def __init__(self, fleet: FleetView, constraints: Sequence[Constraint]) -> None:
        self._fleet = fleet
        self._members = fleet.state.membership.members
        self._constraints = constraints
        version = fleet.state.objects.changes.get(""), fleet.state.schema, [*map(type, constraints)]
        self._cache = fleet.scores.get_cache(_FilterCache, version)
        self._token = object()

    def evaluate(self, pods: EquivalenceClass) -> FilterResult:
        """Return the clusters in which the pods may run, and why the others are excluded."""
        cached = self._cache.get(pods.key) or self._add_to_cache(pods)
        if cached.checked_by is not self._token:
            hints = cached.result.hints
            if [*map(self._fleet.read_hint, hints)] != [*hints.values()]:
                cached.result = self._compute(pods)
            cached.checked_by = self._token
        result = cached.result
        if not pods.key.skipped:
            return result
        names = tuple(name for name in result.names if name not in pods.key.skipped)
        return result._replace(flags=self.to_flags(names), names=names)

    def to_flags(self, clusters: Iterable[str]) -> PassFlags:
        """Return one flag for each target that says whether it is among `clusters`."""
        numbers = self._fleet.scores.columns.numbers
        flags = np.zeros(len(numbers), np.bool_)
        flags[[numbers[name] for name in clusters if name in numbers]] = True
        return flags

    def is_source_alive(self, source: str) -> bool:
        """Return whether a source's agent is alive, which is required to place its pods."""
        member = self._members.get(source)
        return member is not None and not (member.lost or member.removed or member.removing)

    def get_non_target_verdicts(self, pods: EquivalenceKey) -> dict[str, Excluded]:
        """Return an exclusion for each cluster that these pods need but that is not a target.

        Pods need a cluster if they are pinned to it, or use an object that exists only there.
        """
        verdicts = {}
        if pods.source not in self._fleet.clusters and requires_source_cluster(
            self._fleet.state, pods
        ):
            verdicts[pods.source] = Excluded(reason=Exclusion.NOT_A_TARGET)
        if pods.pin and pods.pin not in self._fleet.clusters:
            verdicts[pods.pin] = Excluded(reason=Exclusion.NO_SUCH_TARGET)
        return verdicts

    def _add_to_cache(self, pods: EquivalenceClass) -> _CachedResult:
        if len(self._cache) >= _MAX_CACHED_RESULTS:
            self._cache.clear()
        key = tuple(each.get_exclusion_key(pods.key) for each in self._constraints)
        if key not in self._cache:
            self._cache[key] = _CachedResult(self._compute(pods))
        if pods.original is pods:
            self._cache[pods.key] = self._cache[key]
        return self._cache[key]

    def _compute(self, pods: EquivalenceClass) -> FilterResult:
        constraints = [each for each in self._constraints if each.applies_to(pods)]
        targets = [self._members[name] for name in self._fleet.clusters]
        exclusions = [
            next(filter(None, (each.find_exclusion(pods, target) for each in constraints)), None)
            for target in targets
        ]
        # A cycle must not place pods in a cluster that the same cycle removes.
        names = tuple(
            target.name
            for target, exclusion in zip(targets, exclusions, strict=True)
            if exclusion is None and not target.removing
        )
        hints = {
            hint: self._fleet.read_hint(hint)
            for each in constraints
            for hint in each.list_hints(pods)
        }
        return FilterResult(exclusions, self.to_flags(names), names, hints)
