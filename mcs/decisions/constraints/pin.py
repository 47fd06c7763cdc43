"""Keeps a pod in the cluster that its annotation names, or in which its group runs."""

from __future__ import annotations

from collections.abc import Hashable, Iterable

from mcs.decisions.constraints.constraint import Constraint, Hint
from mcs.events.decisions import Excluded, Exclusion
from mcs.projections.equivalence import EquivalenceClass, EquivalenceKey
from mcs.projections.membership import ClusterMember


class PinConstraint(Constraint):
    """The rule that a pinned pod runs only in one cluster."""

    def find_exclusion(self, pods: EquivalenceClass, target: ClusterMember) -> Excluded | None:
        """Exclude all other clusters for a pinned pod."""
        if pods.key.pin in {"", target.name}:
            return None
        reason = Exclusion.GROUP_ELSEWHERE if pods.key.led else Exclusion.PINNED_ELSEWHERE
        return Excluded(reason=reason, detail=pods.key.pin)

    def get_exclusion_key(self, pods: EquivalenceKey) -> Hashable:
        """Return the cluster to which the pods are pinned, and whether their group chose it."""
        return pods.pin, pods.led

    def list_hints(self, pods: EquivalenceClass) -> Iterable[Hint]:
        """Return no hints, because only a change of the pod itself matters."""
        return ()
