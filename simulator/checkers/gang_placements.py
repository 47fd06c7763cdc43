"""Checks that a gang (a pod group) is placed completely or not at all (I5).

The members that a cycle places, together with the members that are already placed or have finished,
must reach the size of the gang. All running members must be in one cluster, unless the gang may
span clusters.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence

from mcs.events.decisions import ClusterRemoved, Decision, PodPlaced
from mcs.events.frames import ObservationFrame
from mcs.events.observations import ProxyObserved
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

    def observe(self, frame: ObservationFrame) -> None:
        """Record the gang members that an accepted observation frame reports."""
        for event in frame.events:
            if isinstance(event, ProxyObserved) and event.group:
                name = (frame.cluster, event.namespace, event.group.name)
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

    def _find_problems(self, name: GangKey, placing: Mapping[str, str]) -> Iterator[str]:
        members = [event for gang, event in self._members.values() if gang == name]
        existing = [member for member in members if not self._causes.is_deleted(member.uid)]
        groups = [member.group for member in existing if member.group]
        others = [member for member in existing if member.uid not in placing]
        placed = [
            member for member in others if member.ended or self._causes.may_have_run(member.uid)
        ]
        size = max((group.size for group in groups), default=0)
        if len(placing) + len(placed) < size:
            yield f"only {len(placed)} other members are placed, but the group size is {size}"
        spread = all(group.spread for group in groups)
        targets = {**self._plain.running, **placing}
        clusters = {
            targets[member.uid]
            for member in existing
            if member.uid in targets and not member.pinned_to
        }
        if len(clusters) > 1 and not spread:
            yield f"it is spread over {' and '.join(sorted(clusters))}"
