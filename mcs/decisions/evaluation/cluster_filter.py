"""The filters that determine in which clusters a pod may run, regardless of free capacity."""

from __future__ import annotations

import numpy as np

from mcs.decisions.capacity.shapes import PassFlags
from mcs.decisions.constraints.consent import check_consent, get_source_access
from mcs.decisions.constraints.namespace_rules import check_namespace_on_demand
from mcs.decisions.constraints.references import (
    check_default_priority_class,
    find_unusable_referenced_object,
    requires_source_cluster,
)
from mcs.events.decisions import Excluded, Exclusion, Fits, Verdict
from mcs.events.object_values import ReportedPriorityClass, find_default_class_name
from mcs.projections.backoff import TargetBackoffKey
from mcs.projections.equivalence import EquivalenceKey
from mcs.projections.membership import ClusterMember
from mcs.projections.state import State


class ClusterFilter:
    """The filters that decide to which targets a pod may go, evaluated for one cycle.

    Attributes:
        members: The target clusters, sorted by name.
        clusters: Their names.
        key: A value that stays equal between cycles as long as all filter results do.
        passing: The cached flags of the clusters that pass, for each distinct filter input.
    """

    def __init__(self, state: State) -> None:
        members = state.membership.members
        self.members = [
            members[name]
            for name in sorted(members)
            if not members[name].removed and "target" in members[name].roles
        ]
        self.clusters = tuple(member.name for member in self.members)
        self._members = members
        self._state = state
        self._objects = state.objects
        self._default_classes: dict[str, tuple[str, ReportedPriorityClass] | None] = {}
        self._exclusions = [_find_exclusion(member) for member in self.members]
        self._backoffs = state.rests.get_active(state.elapsed_ms)
        self.key = (
            self.clusters,
            self._exclusions,
            [
                (member.removing, member.heartbeat.relay, member.heartbeat.reservable_percent)
                for member in self.members
            ],
            {place: backoff.reason for place, backoff in self._backoffs.items()},
            (state.objects.version, state.schema),
            [name for name in members if self.is_source_alive(name)],
            [(name, dict(each.cordons)) for name, each in sorted(members.items()) if each.cordons],
        )
        self.passing: dict[object, PassFlags] = {}

    def is_source_alive(self, source: str) -> bool:
        """Return whether a source's agent is alive, which is required to place its pods."""
        member = self._members.get(source)
        return member is not None and not (member.lost or member.removed or member.removing)

    def get_allowed_target_flags(self, pods: EquivalenceKey) -> PassFlags:
        """Return one flag per target that says whether an equivalence class may run there."""
        # The cache key must contain every property of the pods that can exclude a cluster.
        key = (
            *(pods.source, pods.pin, pods.namespace, pods.blocked),
            *(pods.needs, pods.missing, pods.problem, pods.uses_target_identity),
        )
        passing = self.passing.get(key)
        if passing is None:
            flags = [
                not self.find_exclusion(pods, number) and not member.removing
                for number, member in enumerate(self.members)
            ]
            passing = self.passing[key] = np.array(flags, np.bool_)
        return passing

    def find_exclusion(self, pods: EquivalenceKey, target_index: int) -> Excluded | None:
        """Return why the target with this index is excluded for these pods, or None."""
        name = self.clusters[target_index]
        if pods.problem:
            return Excluded(reason=Exclusion.INVALID_POD, detail=pods.problem)
        if pods.pin and pods.pin != name:
            reason = Exclusion.GROUP_ELSEWHERE if pods.led else Exclusion.PINNED_ELSEWHERE
            return Excluded(reason=reason, detail=pods.pin)
        if excluded := self._exclusions[target_index]:
            return excluded
        if self._members[pods.source].cordons.get(name):
            return Excluded(reason=Exclusion.VIRTUAL_NODE_CORDONED)
        target = self.members[target_index]
        on_demand = check_namespace_on_demand(self._state, pods, name)
        access = get_source_access(self._objects, pods, target)
        unmet = (
            (on_demand if isinstance(on_demand, Excluded) else None)
            or check_consent(self._objects, pods, target, access)
            or find_unusable_referenced_object(
                self._objects,
                pods,
                name,
                keeps_identity=access.identity,
                is_on_demand=on_demand is True,
            )
            or self._check_default_class(pods, name)
        )
        if unmet:
            return unmet
        for cluster, backoff_reason, known_objects in pods.blocked:
            if (
                cluster == name
                and self._objects.get_last_change_sequence(name, pods.namespace) <= known_objects
            ):
                return Excluded(reason=Exclusion.BACKOFF, detail=backoff_reason)
        backoff = (
            self._backoffs.get(TargetBackoffKey(name, pods.source, pods.namespace))
            if self._backoffs
            else None
        )
        # A target that is in back-off is normally excluded. A pinned pod ignores the back-off,
        # because it cannot run in any other cluster. If the pinned pod starts, that also shows
        # immediately that the target works again.
        if backoff is not None and not pods.pin:
            return Excluded(reason=Exclusion.BACKOFF, detail=backoff.reason)
        return None

    def _check_default_class(self, pods: EquivalenceKey, target: str) -> Excluded | None:
        if target not in self._default_classes:
            classes = self._objects.list_priority_classes(target)
            name = find_default_class_name(classes)
            self._default_classes[target] = None if name is None else (name, classes[name])
        default = self._default_classes[target]
        return (
            check_default_priority_class(pods, *default)
            if default and target != pods.source
            else None
        )

    def get_non_target_verdicts(self, pods: EquivalenceKey) -> dict[str, Excluded]:
        """Return an exclusion for each cluster that these pods need but that is not a target.

        Pods need a cluster if they are pinned to it, or use an object that exists only there.
        """
        verdicts = {}
        if requires_source_cluster(pods) and pods.source not in self.clusters:
            verdicts[pods.source] = Excluded(reason=Exclusion.NOT_A_TARGET)
        if pods.pin and pods.pin not in self.clusters:
            verdicts[pods.pin] = Excluded(reason=Exclusion.NO_SUCH_TARGET)
        return verdicts

    def get_final_verdict(self, target_index: int, capacity_verdict: Verdict) -> Verdict:
        """Return the capacity verdict, but exclude a target that fits and is being removed."""
        # The current cycle also writes the decision that removes this cluster from the federation.
        # The cycle must not place new pods in a cluster that it removes.
        removing = self.members[target_index].removing
        if removing and capacity_verdict == Fits():
            return Excluded(reason=Exclusion.CLUSTER_REMOVED)
        return capacity_verdict


def _find_exclusion(member: ClusterMember) -> Excluded | None:
    """Return the reason why a cluster is excluded for every pod, or None."""
    for excluded, reason in (
        (member.lost, Exclusion.CLUSTER_LOST),
        (member.left, Exclusion.AGENT_STOPPED),
        (member.cordoned, Exclusion.CLUSTER_CORDONED),
        (not member.is_capacity_known, Exclusion.CAPACITY_UNKNOWN),
    ):
        if excluded:
            return Excluded(reason=reason)
    return None
