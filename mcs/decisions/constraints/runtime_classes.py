"""The requests and constraints that a pod has in a cluster, given that cluster's RuntimeClass.

The logic follows plugin/pkg/admission/runtimeclass in Kubernetes. Applying a cluster's class twice
gives the same result as applying it once.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

import msgspec

from mcs.events.constraints import Constraints, Dependency
from mcs.events.object_values import ReportedRuntimeClass, parse_runtime_class
from mcs.kubernetes.objects.dependencies import RUNTIME_CLASS
from mcs.projections.equivalence import EquivalenceClass
from mcs.projections.proxy import Proxy
from mcs.projections.state import State
from mcs.quantities import Resources, add, clamp_amounts

_encoder: Final = msgspec.json.Encoder(order="sorted")


class RuntimeClassResolver:
    """The variants of equivalence classes in each cluster, cached while the state is unchanged."""

    def __init__(self, state: State) -> None:
        self._state = state
        self._variants: dict[tuple[EquivalenceClass, str], EquivalenceClass] = {}

    def resolve(self, pods: EquivalenceClass, cluster: str) -> EquivalenceClass:
        """Apply a cluster's RuntimeClass to the pods. Return `pods` itself if nothing changes."""
        value = _find_class(self._state, pods.key.needs, cluster)
        if value is None or not (value or pods.constraints.overhead):
            return pods
        if (pods, value) not in self._variants:
            shape = _apply_class(pods.requests, pods.constraints, parse_runtime_class(value))
            key = pods.key._replace(shape=_encoder.encode(shape))
            self._variants[pods, value] = EquivalenceClass(key, *shape)
        return self._variants[pods, value]

    def group_clusters(
        self, pods: EquivalenceClass, clusters: Iterable[str]
    ) -> dict[EquivalenceClass, list[str]]:
        """Return the clusters of each variant of the pods, or {} if no cluster changes the pods."""
        if not any(each.kind == RUNTIME_CLASS for each in pods.key.needs):
            return {}
        groups: dict[EquivalenceClass, list[str]] = {}
        for cluster in clusters:
            groups.setdefault(self.resolve(pods, cluster), []).append(cluster)
        return groups if groups.keys() - {pods} else {}


def resolve_runtime_class(state: State, proxy: Proxy, cluster: str) -> Proxy:
    """Return a proxy with the requests and constraints that its pod has in a cluster."""
    value = _find_class(state, proxy.needs, cluster)
    if value is None or not (value or proxy.constraints.overhead):
        return proxy
    requests, constraints = _apply_class(
        proxy.requests, proxy.constraints, parse_runtime_class(value)
    )
    return msgspec.structs.replace(
        proxy, requests=requests, constraints=constraints, constraints_digest=""
    )


def _find_class(state: State, needs: Iterable[Dependency], cluster: str) -> str | None:
    """Return the reported value of a pod's RuntimeClass in a cluster, or None if there is none."""
    for needed in needs:
        if needed.kind == RUNTIME_CLASS and state.features.runtime_classes:
            return state.objects.get(cluster, RUNTIME_CLASS, needed.name)
    return None


def _apply_class(
    requests: Resources, constraints: Constraints, reported: ReportedRuntimeClass
) -> tuple[Resources, Constraints]:
    own = {name: amount - constraints.overhead.get(name, 0) for name, amount in requests.items()}
    total = add({name: amount for name, amount in own.items() if amount > 0}, reported.overhead)
    # Admission rejects a pod whose selector contradicts the class. An affinity without terms
    # excludes every node of such a cluster.
    conflicts = any(
        constraints.selector.get(key, each) != each for key, each in reported.selector.items()
    )
    return clamp_amounts(total), msgspec.structs.replace(
        constraints,
        selector=dict(sorted((reported.selector | constraints.selector).items())),
        affinity=() if conflicts else constraints.affinity,
        tolerations=tuple(dict.fromkeys((*constraints.tolerations, *reported.tolerations))),
        overhead=reported.overhead,
    )
