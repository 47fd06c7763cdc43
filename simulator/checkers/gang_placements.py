"""Checks that a gang (a pod group) is placed completely or not at all (I5).

The members that a cycle places, together with the members that are already placed or have finished,
must reach the size of the gang. The members of an earlier run, which had all finished before a pod
was created, do not count for that pod. All running members must be in one cluster, unless the gang
may span clusters.

The simulator's gangs consist of bare pods, so this checker ignores owners. An inferred group is
not a gang, and `placement_rules` checks it instead.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence

from mcs.events.decisions import ClusterRemoved, Decision, PodPlaced
from mcs.events.frames import ObservationFrame
from mcs.events.observations import DelegateObserved, ProxyObserved
from simulator.checkers.causes import CauseChecker
from simulator.checkers.reference_state import ReferenceState
from simulator.checkers.violations import Violations

GangKey = tuple[str, str, str]
"""The source cluster, namespace and name that identify a gang."""


class GangPlacementChecker:
    """A checker that detects gangs that are placed partially or in too many clusters.

    It must receive every accepted observation frame, and every cycle before `plain` folds that
    cycle.
    `plain` provides the cluster of each live placement. `causes` knows which proxies were deleted,
    and
    which may already have run.
    """

    def __init__(self, plain: ReferenceState, causes: CauseChecker, violations: Violations) -> None:
        self._plain, self._causes, self._violations = plain, causes, violations
        self._members: dict[str, tuple[GangKey, ProxyObserved]] = {}
        # The placements whose delegate has finished or is terminating.
        self._stopped: set[str] = set()
        # The members of earlier runs.
        self._superseded: set[str] = set()
        # For each member, the first member that was created after the gang last had no running pod.
        # Only members with the same value are certain to belong to the same run.
        self._periods: dict[str, str] = {}

    def observe(self, frame: ObservationFrame) -> None:
        """Record the gang members that an accepted observation frame reports."""
        for event in frame.events:
            if isinstance(event, DelegateObserved) and (event.deleting or event.phase.ended):
                self._stopped.add(event.placement)
            if isinstance(event, ProxyObserved) and event.group and not event.group.inferred:
                name = (frame.cluster, event.namespace, event.group.name)
                if event.uid not in self._members:
                    self._add_member(name, event.uid)
                recorded, _ = self._members.get(event.uid, (name, event))
                # Ignore a report about a proxy that belongs to another cluster.
                if recorded[0] == frame.cluster:
                    self._members[event.uid] = name, event

    def decide(self, cycle: int, events: Sequence[Decision]) -> None:
        """Check each gang that a cycle places members of."""
        placing: dict[GangKey, dict[str, str]] = defaultdict(dict)
        for event in events:
            if isinstance(event, PodPlaced) and event.uid in self._members:
                placing[self._members[event.uid][0]][event.uid] = event.target
        for name, targets in placing.items():
            for problem in self._find_problems(name, targets):
                text = f"cycle {cycle} places {len(targets)} of group {'/'.join(name)}: {problem}"
                self._violations.add("I5", text)
        for event in events:
            # Forget the members of a removed cluster. If it rejoins, it reports them again.
            if isinstance(event, ClusterRemoved):
                gone = [uid for uid, (name, _) in self._members.items() if name[0] == event.cluster]
                for uid in gone:
                    del self._members[uid]

    def _add_member(self, name: GangKey, uid: str) -> None:
        earlier = self._list_members(name)
        if all(member.ended for member in earlier):
            self._superseded.update(member.uid for member in earlier)
        has_run = any(member.ended or self._causes.may_have_run(member.uid) for member in earlier)
        is_idle = has_run and not self._find_running(earlier)
        self._periods[uid] = uid if is_idle or not earlier else self._periods[earlier[-1].uid]

    def _list_members(self, name: GangKey) -> list[ProxyObserved]:
        """Return the existing members of a gang's current run, oldest first."""
        return [
            member
            for gang, member in self._members.values()
            if gang == name
            and not (self._causes.is_deleted(member.uid) or member.uid in self._superseded)
        ]

    def _find_running(self, members: Sequence[ProxyObserved]) -> dict[str, str]:
        """Return the cluster of each member that runs or is about to run."""
        targets = self._plain.running
        return {
            member.uid: targets[member.uid]
            for member in members
            if member.uid in targets
            and not member.ended
            and self._causes.get_last_placement(member.uid) not in self._stopped
        }

    def _find_problems(self, name: GangKey, placing: Mapping[str, str]) -> Iterator[str]:
        existing = self._list_members(name)
        groups = [member.group for member in existing if member.group]
        others = [member for member in existing if member.uid not in placing]
        placed = [
            member for member in others if member.ended or self._causes.may_have_run(member.uid)
        ]
        size = max((group.size for group in groups), default=0)
        if len(placing) + len(placed) < size:
            yield f"only {len(placed)} other members are placed, but the group size is {size}"
        if all(group.spread for group in groups):
            return
        targets = {**self._find_running(existing), **placing}
        for period in sorted({self._periods[uid] for uid in placing}):
            clusters = {
                targets[member.uid]
                for member in existing
                if member.uid in targets
                and not member.pinned_to
                and self._periods[member.uid] == period
            }
            if len(clusters) > 1:
                yield f"it is spread over {' and '.join(sorted(clusters))}"
