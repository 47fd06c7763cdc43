"""A workload: clusters with their nodes, and the pods that arrive in them.

Times are whole seconds since the workload began. A pod runs for ``duration_s`` once it is placed,
on any node, and uses exactly what it requests.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, replace
from functools import cached_property
from random import Random
from typing import Final

from mcs.events.constraints import Constraints, Requirement, Term
from mcs.events.observations import NodeObserved
from mcs.quantities import CPU, MEMORY, PODS, Resources

POD_LIMIT: Final = 110
"""Pods that a node holds: the default of kubelet's ``--max-pods``."""


def seeded_random(purpose: str, seed: int) -> Random:
    """A random generator that gives the same numbers for the same purpose and seed."""
    return Random(f"{purpose}/{seed}")  # noqa: S311 (a seed, not a secret)


Node = NodeObserved
"""``allocatable`` includes ``pods``."""


@dataclass(frozen=True, kw_only=True)
class Cluster:
    """A cluster of the federation."""

    name: str
    nodes: tuple[Node, ...]


@dataclass(frozen=True)
class Shape:
    """What a pod needs of a node: positive amounts of resources, ordered by name, and for some
    labels the values that are allowed.
    """

    amounts: tuple[tuple[str, int], ...]
    selector: tuple[tuple[str, tuple[str, ...]], ...] = ()

    @cached_property
    def requests(self) -> Resources:
        """The amounts, by name."""
        return dict(self.amounts)

    @cached_property
    def constraints(self) -> Constraints:
        """The selector as required node affinity."""
        labels = tuple(
            Requirement(key=key, operator="In", values=values) for key, values in self.selector
        )
        return Constraints(affinity=(Term(labels=labels),)) if labels else Constraints()

    def matches(self, node: Node) -> bool:
        """Whether the node's labels match the selector."""
        return all(node.labels.get(key) in values for key, values in self.selector)

    def fits(self, free: Mapping[str, int]) -> bool:
        """Whether a node with these free amounts has room for the pod (``pods`` included)."""
        return free.get(PODS, 0) > 0 and all(free.get(name, 0) >= n for name, n in self.amounts)


def shape(
    requests: Mapping[str, int], selector: Mapping[str, tuple[str, ...]] | None = None
) -> Shape:
    """The shape of a pod with these requests; amounts of 0 are dropped."""
    amounts = tuple(sorted((name, amount) for name, amount in requests.items() if amount > 0))
    return Shape(amounts, tuple(sorted((selector or {}).items())))


@dataclass(frozen=True, kw_only=True)
class Pod:
    """A pod that is created in cluster ``source`` and runs for ``duration_s``."""

    name: str
    source: str
    arrival_s: int
    duration_s: int
    shape: Shape
    priority: int = 0


@dataclass(frozen=True, kw_only=True)
class Workload:
    """Clusters, and ``pods`` in order of arrival. ``notes``: sentences for the reader of the
    results, above all about what was left out or approximated.
    """

    name: str
    clusters: tuple[Cluster, ...]
    pods: tuple[Pod, ...]
    notes: tuple[str, ...] = ()

    @property
    def nodes(self) -> int:
        """Number of nodes in all clusters."""
        return sum(len(cluster.nodes) for cluster in self.clusters)

    @property
    def resources(self) -> tuple[str, ...]:
        """Names of the requested resources, ``cpu`` and ``memory`` first."""
        first = {CPU: 0, MEMORY: 1}
        names = {name for shape in {pod.shape for pod in self.pods} for name in shape.requests}
        return tuple(sorted(names - {PODS}, key=lambda name: (first.get(name, 2), name)))

    @property
    def arrivals_last_s(self) -> int:
        """Seconds from the first arrival to the last."""
        return self.pods[-1].arrival_s - self.pods[0].arrival_s if self.pods else 0

    def capacity(self, resource: str) -> int:
        """Sum of a resource over all nodes."""
        nodes = (node for cluster in self.clusters for node in cluster.nodes)
        return sum(node.allocatable.get(resource, 0) for node in nodes)

    def demand(self, resource: str) -> float:
        """Average share of the capacity that pods request while they arrive, if each started when
        it arrived.
        """
        last_s = self.pods[-1].arrival_s if self.pods else 0
        work = sum(
            pod.shape.requests.get(resource, 0) * min(pod.duration_s, last_s - pod.arrival_s)
            for pod in self.pods
        )
        return work / max(1, self.capacity(resource) * self.arrivals_last_s)

    def faster(self, factor: float) -> Workload:
        """The same pods, arriving ``factor`` times as fast."""
        if factor == 1:
            return self
        pods = tuple(replace(pod, arrival_s=round(pod.arrival_s / factor)) for pod in self.pods)
        note = f"Pods arrive {factor:g} times as fast."
        return replace(self, pods=pods, notes=(*self.notes, note))

    def only(self, source: str) -> Workload:
        """One cluster with the pods that are created there."""
        return replace(
            self,
            clusters=tuple(cluster for cluster in self.clusters if cluster.name == source),
            pods=tuple(pod for pod in self.pods if pod.source == source),
        )
