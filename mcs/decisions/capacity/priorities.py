"""Resolves the PriorityClass of a pod in each cluster, for preemption.

A pod's priority in a cluster is the value that its PriorityClass has in that cluster. A guest
always has `GUEST_PRIORITY`, and never preempts.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Final, NamedTuple

from mcs.events.constraints import Dependency
from mcs.events.object_values import ReportedPriorityClass
from mcs.events.tenancy import GUEST_CLASS, GUEST_PRIORITY
from mcs.kubernetes.objects.dependencies import PRIORITY_CLASS
from mcs.projections.equivalence import EquivalenceKey
from mcs.projections.state import State
from mcs.projections.tenancy import has_preemptible_sources, is_guest
from mcs.quantities import MAX_AMOUNT

NO_PREEMPTION: Final = -(1 << 63)
"""The priority of a pod in a cluster where it cannot preempt. No running pod has a lower one."""

_MAX_CACHED_NAMES: Final = 1000

_NO_CLASS: Final = ReportedPriorityClass(priority=0)
"""The PriorityClass of a pod without `priorityClassName`, if its cluster has no default class."""


class ResolvedPriority(NamedTuple):
    """The priority and preemption policy that a PriorityClass has in one cluster."""

    priority: int
    preempts: bool


class PriorityTable:
    """A cache of each cluster's PriorityClasses, valid until `get_priorities_version` changes."""

    def __init__(self) -> None:
        self._classes: dict[str, dict[str, ReportedPriorityClass]] = {}
        self._preempting: dict[str, tuple[int, ...]] = {}
        self._by_source: dict[tuple[str, str], tuple[int, ...]] = {}

    def resolve(self, state: State, cluster: str, class_name: str) -> ResolvedPriority | None:
        """Resolve a PriorityClass in a cluster, or return None if its priority is not known."""
        classes = self._get_classes(state, cluster)
        # If a cluster has several default PriorityClasses, use the first that was reported.
        # Kubernetes uses the lowest priority, but changing this rule would make recorded decisions
        # irreproducible.
        reported = (
            classes.get(class_name)
            if class_name
            else next((each for each in classes.values() if each.is_default), _NO_CLASS)
        )
        if reported is None or reported.priority is None:
            return None
        return ResolvedPriority(reported.priority, reported.preempts)

    def list_preempting_priorities(
        self, state: State, clusters: Sequence[str], pods: EquivalenceKey
    ) -> tuple[int, ...]:
        """Return the priority with which pods preempt in each cluster, or () if they never do."""
        name = get_priority_class_name(pods.needs)
        key = pods.source, name
        if key not in self._by_source:
            # A PriorityClass that never preempts in the source must not preempt elsewhere either.
            in_source = self.resolve(state, pods.source, name)
            if in_source is not None and not in_source.preempts:
                return ()
            if len(self._by_source) >= _MAX_CACHED_NAMES:
                self._by_source.clear()
            of_class = self._list_for_class(state, clusters, name)
            values = tuple(
                NO_PREEMPTION if is_guest(state, cluster, pods.source) else value
                for cluster, value in zip(clusters, of_class, strict=False)
            )
            self._by_source[key] = values if set(values) - {NO_PREEMPTION} else ()
        return self._by_source[key]

    def _list_for_class(self, state: State, clusters: Sequence[str], name: str) -> tuple[int, ...]:
        if name not in self._preempting:
            if len(self._preempting) >= _MAX_CACHED_NAMES:
                self._preempting.clear()
            lowest = state.inventory.pods.lowest_priority
            values = tuple(self._find_priority(state, each, name, lowest) for each in clusters)
            self._preempting[name] = values if set(values) - {NO_PREEMPTION} else ()
        return self._preempting[name]

    def _find_priority(self, state: State, cluster: str, class_name: str, lowest: int) -> int:
        resolved = self.resolve(state, cluster, class_name)
        # An unknown priority counts as 0, which has no effect because `lowest` is at most 0.
        classes = self._get_classes(state, cluster)
        known = {name: each.priority or 0 for name, each in classes.items()}
        if state.features.lending:
            # Every target has this class. If it always counted, every waiting pod would search for
            # victims even in a fleet without guests.
            known[GUEST_CLASS] = GUEST_PRIORITY if has_preemptible_sources(state, cluster) else 0
        lowest = min([lowest, *known.values()])
        if resolved is None or not resolved.preempts or resolved.priority <= lowest:
            return NO_PREEMPTION
        return clamp_priority(resolved.priority)

    def _get_classes(self, state: State, cluster: str) -> dict[str, ReportedPriorityClass]:
        if cluster not in self._classes:
            self._classes[cluster] = state.objects.list_priority_classes(cluster)
        return self._classes[cluster]


def get_priorities_version(state: State) -> object:
    """Return a value that changes whenever cached pod priorities could become outdated."""
    return state.objects.changes.get(""), state.inventory.pods.lowest_priority, state.schema


def get_priority_class_name(needs: Iterable[Dependency]) -> str:
    """Return the PriorityClass among the objects that a pod needs, or "" if it names none."""
    for each in needs:
        if each.kind == PRIORITY_CLASS:
            return each.name
    return ""


def clamp_priority(priority: int) -> int:
    """Limit a reported priority to the range that fits into an int64 array."""
    return max(-MAX_AMOUNT, min(priority, MAX_AMOUNT))
