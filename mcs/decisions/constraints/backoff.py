"""Keeps a pod away from the clusters that have failed to start it, and orders its next attempts.

The scheduler's model of a cluster can be wrong, so the cluster with the best score may fail again
and again. Clusters that were never tried therefore come first, whatever their score. The others
follow in the order of their last failure, so that every cluster gets its turn. A cluster that has
missed heartbeats comes after all of them (see `Evaluator.silent`).
"""

from __future__ import annotations

from collections.abc import Hashable, Iterable, Iterator
from typing import Final, cast

from mcs.decisions.constraints.constraint import Constraint, FleetView, Hint
from mcs.decisions.constraints.hints import watch_namespace
from mcs.events.decisions import Excluded, Exclusion
from mcs.projections.backoff import TargetBackoffKey
from mcs.projections.equivalence import EquivalenceClass, EquivalenceKey
from mcs.projections.membership import ClusterMember
from mcs.projections.volumes import is_claim_settled, list_following_claims


class BackoffConstraint(Constraint):
    """The rule that a pod avoids a cluster during a back-off for the pod or for its namespace."""

    def find_exclusion(self, pods: EquivalenceClass, target: ClusterMember) -> Excluded | None:
        """Exclude a target during a back-off."""
        key, objects = pods.key, self.state.objects
        for cluster, reason, known_objects in key.blocked:
            if (
                cluster == target.name
                and objects.get_last_change_sequence(cluster, key.namespace) <= known_objects
            ):
                return Excluded(reason=Exclusion.BACKOFF, detail=reason)
        # A pinned pod ignores the back-off of its namespace, because it cannot run in any other
        # cluster. If the pinned pod starts, that also shows at once that the target works again.
        reasons = _get_backoff_reasons(self.fleet, key.source, key.namespace)
        if target.name in reasons and not (key.pin or self._is_pinned_by_volume(key)):
            return Excluded(reason=Exclusion.BACKOFF, detail=reasons[target.name])
        return None

    def get_exclusion_key(self, pods: EquivalenceKey) -> Hashable:
        """Return the properties that determine which back-offs apply."""
        return pods.source, pods.namespace, pods.pin, pods.blocked, pods.needs

    def list_hints(self, pods: EquivalenceClass) -> Iterable[Hint]:
        """Return the hints for the namespace's back-offs and objects.

        A changed object, such as a new ServiceAccount, can end the back-off of a pod.
        """
        return watch_namespace(pods.key.namespace), Hint(
            _get_backoff_reasons, (pods.key.source, pods.key.namespace)
        )

    def _is_pinned_by_volume(self, pods: EquivalenceKey) -> bool:
        claims = list_following_claims(self.state, pods)
        return any(is_claim_settled(self.state, *each) for each in claims.items())


_ReasonsByNamespace = dict[tuple[str, str], dict[str, str]]


def _index_backoffs(fleet: FleetView) -> _ReasonsByNamespace:
    reasons: _ReasonsByNamespace = {}
    for key, backoff in fleet.state.rests.get_active(fleet.state.elapsed_ms).items():
        if isinstance(key, TargetBackoffKey):
            reasons.setdefault((key.source, key.namespace), {})[key.target] = backoff.reason
    return reasons


_ALL_BACKOFFS: Final = Hint(_index_backoffs)


def _get_backoff_reasons(fleet: FleetView, source: str, namespace: str) -> dict[str, str]:
    """Return the reason for each target that is backed off for a whole namespace."""
    return cast("_ReasonsByNamespace", fleet.read_hint(_ALL_BACKOFFS)).get((source, namespace), {})


def list_search_stages(pods: EquivalenceClass) -> Iterator[EquivalenceClass]:
    """Yield variants of an equivalence class that are allowed in more and more clusters.

    The first variant excludes every cluster that has failed. The last one is `pods` itself. The
    caller should use the first variant that fits.
    """
    tried = pods.key.tried
    for allowed in range(len(tried)):
        yield pods.create_variant(tried=(), skipped=frozenset(tried[allowed:]))
    yield pods
