"""Cluster filters: which clusters a pod may go to, apart from their free capacity."""

from __future__ import annotations

import numpy as np

from mcs.decisions.capacity.shapes import Passing
from mcs.decisions.reference_filter import check_default_class, is_bound_to_home, unmet_reference
from mcs.events.decisions import Excluded, Exclusion, Fits, Verdict
from mcs.events.object_values import ReportedPriorityClass, find_default_class_name
from mcs.projections.backoff import TargetKey
from mcs.projections.equivalence import EquivalenceKey
from mcs.projections.membership import Member
from mcs.projections.state import State


class ClusterFilter:
    """The filters for all targets, in the order of their names, during one cycle.

    ``key`` is equal as long as all answers are; ``passing`` has those of ``passes`` so far.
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
        self._objects = state.objects
        self._default_classes: dict[str, tuple[str, ReportedPriorityClass] | None] = {}
        self._exclusions = [_exclusion(member) for member in self.members]
        self._rests = state.rests.current(state.elapsed_ms)
        self.key = (
            self.clusters,
            self._exclusions,
            [member.removing for member in self.members],
            {place: rest.reason for place, rest in self._rests.items()},
            state.objects.version,
            [name for name in members if self.is_reachable(name)],
            [(name, dict(each.cordons)) for name, each in sorted(members.items()) if each.cordons],
        )
        self.passing: dict[object, Passing] = {}

    def is_reachable(self, source: str) -> bool:
        """Whether a source cluster's agent is alive. If not, its pods are not placed."""
        member = self._members.get(source)
        return member is not None and not (member.lost or member.removed or member.removing)

    def passes(self, kind: EquivalenceKey) -> Passing:
        """The targets that pass the filters for pods of a class."""
        key = (
            *(kind.source, kind.pin, kind.namespace, kind.blocked),
            *(kind.needs, kind.missing, kind.problem),
        )
        passing = self.passing.get(key)
        if passing is None:
            flags = [
                not self.filter_reason(kind, number) and not member.removing
                for number, member in enumerate(self.members)
            ]
            passing = self.passing[key] = np.array(flags, np.bool_)
        return passing

    def filter_reason(self, kind: EquivalenceKey, number: int) -> Excluded | None:
        """Why the filters exclude a cluster for pods of a class; None: it passes."""
        name = self.clusters[number]
        if kind.problem:
            return Excluded(reason=Exclusion.INVALID_POD, detail=kind.problem)
        if kind.pin and kind.pin != name:
            reason = Exclusion.GROUP_ELSEWHERE if kind.led else Exclusion.PINNED_ELSEWHERE
            return Excluded(reason=reason, detail=kind.pin)
        if excluded := self._exclusions[number]:
            return excluded
        if self._members[kind.source].cordons.get(name):
            return Excluded(reason=Exclusion.VIRTUAL_NODE_CORDONED)
        unmet = unmet_reference(self._objects, kind, name) or self._check_default_class(kind, name)
        if unmet:
            return unmet
        for cluster, why, known_objects in kind.blocked:
            if cluster == name and self._objects.changed(name, kind.namespace) <= known_objects:
                return Excluded(reason=Exclusion.BACKOFF, detail=why)
        rest = (
            self._rests.get(TargetKey(name, kind.source, kind.namespace)) if self._rests else None
        )
        if rest is not None and not kind.pin:  # a pinned pod shows at once when it is over
            return Excluded(reason=Exclusion.BACKOFF, detail=rest.reason)
        return None

    def _check_default_class(self, kind: EquivalenceKey, target: str) -> Excluded | None:
        if target not in self._default_classes:
            classes = self._objects.list_priority_classes(target)
            name = find_default_class_name(classes)
            self._default_classes[target] = None if name is None else (name, classes[name])
        default = self._default_classes[target]
        return check_default_class(kind, *default) if default and target != kind.source else None

    def beyond(self, kind: EquivalenceKey) -> dict[str, Excluded]:
        """Verdicts on clusters that are no targets, but the only ones for pods of a class."""
        found = {}
        if is_bound_to_home(kind) and kind.source not in self.clusters:
            found[kind.source] = Excluded(reason=Exclusion.NOT_A_TARGET)
        if kind.pin and kind.pin not in self.clusters:
            found[kind.pin] = Excluded(reason=Exclusion.NO_SUCH_TARGET)
        return found

    def verdict(self, number: int, found: Verdict) -> Verdict:
        """The verdict on a cluster that passes; ``found``: the verdict on its capacity."""
        removing = self.members[number].removing  # decided in this cycle
        if removing and found == Fits():
            return Excluded(reason=Exclusion.CLUSTER_REMOVED)
        return found


def _exclusion(member: Member) -> Excluded | None:
    """Why the filters exclude a cluster for every pod; None: they do not."""
    for excluded, reason in (
        (member.lost, Exclusion.CLUSTER_LOST),
        (member.left, Exclusion.AGENT_STOPPED),
        (member.cordoned, Exclusion.CLUSTER_CORDONED),
        (not member.current, Exclusion.CAPACITY_UNKNOWN),
    ):
        if excluded:
            return Excluded(reason=reason)
    return None
