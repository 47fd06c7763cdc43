"""Keeps new pods out of the clusters that are unavailable, cordoned or switched off."""

from __future__ import annotations

from collections.abc import Hashable, Iterable

from mcs.decisions.constraints.constraint import Constraint, Hint
from mcs.decisions.constraints.hints import CLUSTER_STATUS
from mcs.events.decisions import Excluded, Exclusion
from mcs.projections.equivalence import EquivalenceClass, EquivalenceKey
from mcs.projections.membership import ClusterMember


class ClusterStatusConstraint(Constraint):
    """The rule that a target must be available and not cordoned."""

    def find_exclusion(self, pods: EquivalenceClass, target: ClusterMember) -> Excluded | None:
        """Exclude a target because of its status, or because its virtual node is cordoned."""
        source = self.state.membership.members[pods.key.source]
        for member in (source, target):
            if member.heartbeat.switched_off:
                # Older agents could not decode a new reason for "switched off". Reuse
                # `AGENT_STOPPED`, and distinguish this case by naming the cluster in `detail`.
                return Excluded(reason=Exclusion.AGENT_STOPPED, detail=member.name)
        for is_excluded, reason in (
            (target.lost, Exclusion.CLUSTER_LOST),
            (target.left, Exclusion.AGENT_STOPPED),
            (target.cordoned, Exclusion.CLUSTER_CORDONED),
            (not target.is_capacity_known, Exclusion.CAPACITY_UNKNOWN),
            (source.cordons.get(target.name), Exclusion.VIRTUAL_NODE_CORDONED),
        ):
            if is_excluded:
                return Excluded(reason=reason)
        return None

    def get_exclusion_key(self, pods: EquivalenceKey) -> Hashable:
        """Use the source as the cache key, because each source can cordon its own virtual nodes."""
        return pods.source

    def list_hints(self, pods: EquivalenceClass) -> Iterable[Hint]:
        """Return the hint for the status of the clusters."""
        return (CLUSTER_STATUS,)
