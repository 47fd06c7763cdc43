"""Checks that a gang (a pod group) is placed completely or not at all (I5).

The members that a cycle places, together with the members that are already placed or have finished,
must reach the size of the gang. The members of an earlier run, which had all finished before a pod
was created, do not count for that pod. All running members must be in one cluster, unless the gang
may span clusters.

The recovery of a gang (I16) needs these exceptions:

- A member that has succeeded still counts after its deletion.
- During a rollout, the newest revision decides the size. An outdated member that waits counts for
  the updated members, because its controller replaces it only after those members have started.
- After the decision to move a gang, its members go to the new cluster one by one.
- If a running gang is overdue, all of its waiting members may join it, even if they are too few.

An inferred group is not a gang, and `placement_rules` checks it instead.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence

from mcs.events.decisions import ClusterRemoved, Decision, PodPlaced
from mcs.events.frames import ObservationFrame
from mcs.events.groups import GroupState
from mcs.events.observations import DelegateGone, DelegateObserved, End, Phase, ProxyObserved
from simulator.checkers.causes import CauseChecker
from simulator.checkers.group_transitions import GangKey, GroupTransitionChecker
from simulator.checkers.reference_state import ReferenceState
from simulator.checkers.violations import Violations


class GangPlacementChecker:
    """A checker that detects gangs that are placed partially or in too many clusters.

    It must receive every accepted observation frame, and every cycle before `plain` folds that
    cycle. `plain` provides the cluster of each live placement. `causes` records which proxies were
    deleted, and which may already have run.
    """

    def __init__(self, plain: ReferenceState, causes: CauseChecker, violations: Violations) -> None:
        self._plain, self._causes, self._violations = plain, causes, violations
        self._members: dict[str, tuple[GangKey, ProxyObserved]] = {}
        # The placements whose delegate has finished or is terminating.
        self._stopped: set[str] = set()
        self._succeeded: set[str] = set()
        self.transitions = GroupTransitionChecker(violations)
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
            match event:
                case DelegateObserved(phase=Phase.SUCCEEDED) | DelegateGone(end=End.SUCCEEDED):
                    self._succeeded.add(event.placement)
                case _:
                    pass
            if isinstance(event, ProxyObserved) and event.group and not event.group.inferred:
                name = (frame.cluster, event.namespace, event.group.name)
                if event.uid not in self._members:
                    self._add_member(name, event.uid, event.group.owner)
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
        self.transitions.decide(cycle, events)
        for event in events:
            # Forget the members of a removed cluster. If it rejoins, it reports them again.
            if isinstance(event, ClusterRemoved):
                gone = [uid for uid, (name, _) in self._members.items() if name[0] == event.cluster]
                for uid in gone:
                    del self._members[uid]

    def _add_member(self, name: GangKey, uid: str, owner: str) -> None:
        earlier = self._list_members(name)
        if all(member.ended for member in earlier):
            # A replacement pod belongs to the same run as the earlier pods of its owner.
            self._superseded.update(
                each.uid
                for gang, each in self._members.values()
                if gang == name and not (owner and each.group and each.group.owner == owner)
            )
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
        existing, recoveries = self._list_members(name), self.transitions.list_recoveries(name)
        running = self._find_running(existing)
        moves = {each.target for each in recoveries if each.state is GroupState.MOVING}
        if running and moves.issuperset(placing.values()):
            return
        is_everyone = all(
            each.group and each.group.owner and (each.uid in placing or self._is_placed(each))
            for each in existing
        )
        if not (running and is_everyone and any(each.is_overdue for each in recoveries)):
            yield from self._check_size(name, placing)
        if all(member.group and member.group.spread for member in existing):
            return
        for period in sorted({self._periods[uid] for uid in placing}):
            uids = {e.uid for e in existing if not _is_pinned(e) and self._periods[e.uid] == period}
            # After an abandoned move, the gang already runs in two clusters.
            used = {cluster for uid, cluster in running.items() if uid in uids}
            clusters = used | {cluster for uid, cluster in placing.items() if uid in uids}
            if len(clusters) > max(len(used), 1):
                yield f"it is spread over {' and '.join(sorted(clusters))}"

    def _is_placed(self, member: ProxyObserved) -> bool:
        return member.ended or self._causes.may_have_run(member.uid)

    def _check_size(self, name: GangKey, placing: Mapping[str, str]) -> Iterator[str]:
        existing = self._list_members(name)
        known = [each for gang, each in self._members.values() if gang == name]
        revisions = [each.group.revision for each in known if each.group]
        groups = {each.uid: each.group for each in existing if each.group}
        current = (each.revision for each in groups.values() if each.revision)
        newest = max(current, key=revisions.index, default="")
        # Use the group sizes declared by members whose revision is the newest or is unknown.
        sizes = {uid: group.size for uid, group in groups.items() if group.revision in {newest, ""}}
        counted = {each.uid for each in existing if self._is_placed(each)}
        counted.update(
            each.uid
            for each in known
            if self._causes.get_last_placement(each.uid) in self._succeeded
            and each.uid not in self._superseded
        )
        if placing.keys() <= sizes.keys():
            counted |= groups.keys() - sizes.keys()
        others, size = len(counted - placing.keys()), max(sizes.values(), default=0)
        if len(placing) + others < size:
            yield f"only {others} other members are placed, but the group size is {size}"


def _is_pinned(member: ProxyObserved) -> bool:
    """Return whether a user has pinned a member. A bound proxy is also reported as pinned."""
    group = member.group
    return group.pinned if group and group.workload else bool(member.pinned_to)
