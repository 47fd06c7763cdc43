"""The facts about pod groups that cannot be derived from the pods that currently exist."""

from __future__ import annotations

from collections.abc import Container
from typing import Final

import msgspec

from mcs.events.decisions import GroupChanged
from mcs.events.groups import GroupRecovery, GroupState
from mcs.projections.digest import TableDigest
from mcs.projections.groups import GroupKey, GroupName
from mcs.projections.placement import Placement

MAX_PAST_GROUPS: Final = 1024
"""The limit on `GroupPast` entries. The oldest entry of a deleted group is dropped first."""

FORGET_RESTARTS_MS: Final = 2 * 3_600_000
"""The time without a restart after which a group's earlier restarts no longer count."""

MANUAL_RESTART_MS: Final = 600_000
"""How long a group prefers the cluster that mcs recommended for its manual restart."""

EVICTING_STATES: Final = (GroupState.RESTARTING, GroupState.MOVING)

_OwnerKey = tuple[str, str, str, str]
"""A `GroupName`, followed by a `Group.owner`."""


class RecoveryRecord(msgspec.Struct, kw_only=True, gc=False):
    """The last `GroupChanged` decision about a run that has not recovered yet.

    Here, a *stage* is one restart, one move, or one period in which the group is degraded or
    blocked.

    Attributes:
        uid: The UID of the pod that the decision names.
        name: The name of that pod.
        sequence: The sequence of the decision that began the stage.
        size: The number of unfinished members at the beginning of the stage.
        since_ms: The log time at which the stage began, or at which it last evicted a member.
        changed_ms: The log time of the last decision.
    """

    uid: str
    name: str
    recovery: GroupRecovery
    sequence: int
    size: int
    since_ms: int
    changed_ms: int

    def must_leave(self, placement: Placement) -> bool:
        """Return whether the current restart or move must withdraw or evict a placed member."""
        is_elsewhere = placement.target != self.recovery.target
        if self.recovery.state is GroupState.RESTARTING:
            # The replacements may start in any cluster if the planned cluster fills up.
            return is_elsewhere and placement.decided < self.sequence
        return is_elsewhere and self.recovery.state is GroupState.MOVING


class GroupPast(msgspec.Struct, gc=False):
    """The history of a group: its recent restarts, or how many pods of one owner have succeeded.

    Attributes:
        advised: The cluster that mcs last recommended for a manual restart of the group.
        advised_ms: The log time at which that recommendation was replaced or removed.
    """

    succeeded: int = 0
    restarts: int = 0
    restarted_ms: int = 0
    advised: str = ""
    advised_ms: int = 0


class GroupRecordsDump(msgspec.Struct):
    """The content of `GroupRecords`, as it is stored in a snapshot."""

    recovering: list[tuple[GroupKey, RecoveryRecord]] = []
    past: list[tuple[_OwnerKey, GroupPast]] = []


class GroupRecords:
    """The recoveries that are in progress, and the history of each pod group.

    Args:
        existing: The names of the groups that have members.
    """

    def __init__(self, existing: Container[GroupName]) -> None:
        self.recovering: dict[GroupKey, RecoveryRecord] = {}
        # Restarts are stored with "" as the owner, because a restart can change the owner.
        self._past: dict[_OwnerKey, GroupPast] = {}
        self._existing = existing
        self._recovering_digest: TableDigest[GroupKey] = TableDigest()
        self._past_digest: TableDigest[_OwnerKey] = TableDigest()

    def get_recovery(self, key: GroupKey) -> GroupRecovery | None:
        """Return the recovery state of a partly running group, or None if it is not recovering."""
        record = self.recovering.get(key)
        return record.recovery if record is not None else None

    def get_planned_cluster(self, key: GroupKey, now_ms: int) -> str:
        """Return the target cluster of a group's automatic or manual restart, or ""."""
        if (recovery := self.get_recovery(key)) is not None and recovery.target:
            return recovery.target
        past = self._past.get((*key[:3], ""))
        return past.advised if past and now_ms - past.advised_ms < MANUAL_RESTART_MS else ""

    def count_successes(self, name: GroupName, owner: str) -> int:
        """Return how many members of an owner have succeeded, including deleted members."""
        past = self._past.get((*name, owner))
        return past.succeeded if past is not None else 0

    def count_restarts(self, name: GroupName, now_ms: int) -> int:
        """Return how often a group has recently restarted or moved."""
        past = self._past.get((*name, ""))
        return past.restarts if past and now_ms - past.restarted_ms < FORGET_RESTARTS_MS else 0

    def apply(self, event: GroupChanged, sequence: int, size: int, now_ms: int) -> None:
        """Fold a decision about a run that has `size` unfinished members."""
        key, recovery = (event.source, event.namespace, event.group, event.run), event.recovery
        before = self.recovering.pop(key, None)
        self._recovering_digest.mark_changed(key)
        if before is not None and before.recovery.obstacle is not None:
            past = self._edit_past(key[:3], "")
            past.advised, past.advised_ms = before.recovery.target, now_ms
        if recovery is None:
            return
        evicts, since_ms = recovery.state in EVICTING_STATES, now_ms
        if before is not None and evicts == (before.recovery.state in EVICTING_STATES):
            sequence, size, since_ms = before.sequence, before.size, before.since_ms
        elif evicts:
            restarts, past = self.count_restarts(key[:3], now_ms), self._edit_past(key[:3], "")
            past.restarts, past.restarted_ms = restarts + 1, now_ms
        self.recovering[key] = RecoveryRecord(
            uid=event.uid,
            name=event.name,
            recovery=recovery,
            sequence=sequence,
            size=size,
            since_ms=since_ms,
            changed_ms=now_ms,
        )

    def record_eviction(self, key: GroupKey, now_ms: int) -> None:
        """Reset the timer of a recovering run, because an eviction was requested or completed."""
        if (record := self.recovering.get(key)) is not None:
            record.since_ms = now_ms
            self._recovering_digest.mark_changed(key)

    def record_success(self, name: GroupName, owner: str) -> None:
        """Count a member that has succeeded."""
        self._edit_past(name, owner).succeeded += 1

    def begin_run(self, name: GroupName) -> None:
        """Reset the success count of a group's bare pods when a new run begins.

        Successes are counted by owner, so those of bare pods would otherwise count for every run.
        """
        if self.count_successes(name, ""):
            self._edit_past(name, "").succeeded = 0

    def dump(self) -> GroupRecordsDump:
        """Return the content for a snapshot."""
        return GroupRecordsDump(list(self.recovering.items()), list(self._past.items()))

    def restore(self, dump: GroupRecordsDump) -> None:
        """Replace the content with that of a snapshot."""
        self.recovering, self._past = dict(dump.recovering), dict(dump.past)
        self._recovering_digest, self._past_digest = TableDigest(), TableDigest()
        for key in self.recovering:
            self._recovering_digest.mark_changed(key)
        for owner_key in self._past:
            self._past_digest.mark_changed(owner_key)

    def digest(self) -> str:
        """Return the digest of all records, or "" if there are none, as in older logs."""
        digest = self._recovering_digest.compute(self.recovering.get)
        digest += self._past_digest.compute(self._past.get)
        return digest if self.recovering or self._past else ""

    def _edit_past(self, name: GroupName, owner: str) -> GroupPast:
        key = (*name, owner)
        if key not in self._past and len(self._past) >= MAX_PAST_GROUPS:
            unused = (each for each in self._past if each[:3] not in self._existing)
            oldest = next(unused, next(iter(self._past)))
            del self._past[oldest]
            self._past_digest.remove(oldest)
        past = self._past[key] = self._past.pop(key, GroupPast())
        self._past_digest.mark_changed(key)
        return past
