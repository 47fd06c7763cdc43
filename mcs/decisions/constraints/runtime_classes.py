"""The requests and constraints that a pod has in a cluster, given that cluster's RuntimeClass.

The logic follows plugin/pkg/admission/runtimeclass in Kubernetes. Applying a cluster's class twice
gives the same result as applying it once.
"""

from __future__ import annotations

from collections.abc import Iterable

import msgspec

from mcs.decisions.constraints.constraint import Constraint, FleetView, Hint
from mcs.events.constraints import Constraints, Dependency
from mcs.events.object_values import ReportedRuntimeClass, parse_runtime_class
from mcs.kubernetes.objects.dependencies import RUNTIME_CLASS
from mcs.projections.equivalence import EquivalenceClass
from mcs.projections.proxy import Proxy
from mcs.projections.state import State
from mcs.quantities import Resources, add, clamp_amounts


class RuntimeClassConstraint(Constraint):
    """The rule that a pod has the overhead and the node selector of the target's RuntimeClass."""

    def __init__(self, fleet: FleetView) -> None:
        super().__init__(fleet)
        self._variants: dict[tuple[EquivalenceClass, str], EquivalenceClass] = {}

    def applies_to(self, pods: EquivalenceClass) -> bool:
        """Return whether the pods name a RuntimeClass."""
        needs = pods.key.needs
        return bool(needs) and any(each.kind == RUNTIME_CLASS for each in needs)

    def list_hints(self, pods: EquivalenceClass) -> Iterable[Hint]:
        """Return no hints, because a RuntimeClass is a cluster-scoped object."""
        return ()

    def adapt(self, pods: EquivalenceClass, cluster: str) -> EquivalenceClass:
        """Apply a cluster's RuntimeClass to the pods. Return `pods` itself if nothing changes."""
        value = _find_class(self.state, pods.key.needs, cluster)
        if value is None or not (value or pods.constraints.overhead):
            return pods
        if (pods, value) not in self._variants:
            shape = _apply_class(pods.requests, pods.constraints, parse_runtime_class(value))
            self._variants[pods, value] = pods.reshape(*shape)
        return self._variants[pods, value]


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
    # Kubernetes rejects a pod whose node selector contradicts its RuntimeClass. To keep the pod out
    # of such a cluster, give it a node affinity without terms, which matches no node.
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
