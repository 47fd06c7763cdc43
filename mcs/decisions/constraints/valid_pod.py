"""Keeps a pod that its agent has reported as invalid out of every cluster."""

from __future__ import annotations

from collections.abc import Hashable, Iterable

from mcs.decisions.constraints.constraint import Constraint, Hint
from mcs.events.decisions import Excluded, Exclusion
from mcs.projections.equivalence import EquivalenceClass, EquivalenceKey
from mcs.projections.membership import ClusterMember


class ValidPodConstraint(Constraint):
    """The rule that only valid pods are placed."""

    def find_exclusion(self, pods: EquivalenceClass, target: ClusterMember) -> Excluded | None:
        """Exclude every cluster for an invalid pod."""
        problem = pods.key.problem
        return Excluded(reason=Exclusion.INVALID_POD, detail=problem) if problem else None

    def get_exclusion_key(self, pods: EquivalenceKey) -> Hashable:
        """Return the reason why the pods are invalid, or "" if they are valid."""
        return pods.problem

    def list_hints(self, pods: EquivalenceClass) -> Iterable[Hint]:
        """Return no hints, because only a change of the pod itself matters."""
        return ()
