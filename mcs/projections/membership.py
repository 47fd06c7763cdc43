"""Membership of the federation: clusters, their epochs and heartbeats, and accepted frames.

A frame is accepted only if its number is the next one of (cluster, epoch, channel) and it has the
digest of the previous one. An older frame was folded already. After a gap, the channel accepts
only the start of a resync, whose number is beyond the gap. If frames from within the gap come
later, that number was wrong, and the channel has a gap again.
"""

from __future__ import annotations

from enum import StrEnum

import msgspec

from mcs.events import subjects
from mcs.events.decisions import ClusterLost, ClusterRecovered, ClusterRemoved
from mcs.events.frames import ObservationFrame
from mcs.events.observations import (
    ClusterHeartbeat,
    ClusterJoined,
    OperatorCommanded,
    ResyncStarted,
    Verb,
)
from mcs.projections.added_fields import always_hashed
from mcs.projections.digest import Digest


class Admission(StrEnum):
    """Whether a frame is accepted, or why not."""

    ACCEPTED = "taken"
    OLD = "old"  # folded before, or of an earlier epoch
    GAP = "gap"  # an earlier frame is missing: request a resync
    NAME_CONFLICT = "name conflict"  # the cluster of that name has another uid
    FOREIGN = "foreign"  # its epoch has no join


@always_hashed("number digest resync completed broken before_gap after_gap")
class Channel(msgspec.Struct):
    """The last frame accepted on one channel of an epoch, and the sequences of its resyncs. The
    last gap lies between the numbers ``before_gap`` and ``after_gap``.
    """

    number: int = -1
    digest: str = ""
    resync: int = 0  # the newest that was started
    completed: int = 0  # the newest that was completed
    broken: bool = False  # a frame is missing
    before_gap: int = -1
    after_gap: int = -1


@always_hashed(
    "epoch join key roles version channels last_seen_ms left lost removed removing cordoned",
    "cordons conflicting_uid heartbeat",
)
class Member(msgspec.Struct):
    """One cluster. ``epoch`` is 0 after its removal, until it joins again."""

    name: str
    uid: str
    epoch: int = 0
    join: str = ""  # id of the join that made the epoch
    key: str = ""  # public, of that epoch's agent
    roles: tuple[str, ...] = ()
    version: str = ""
    channels: dict[str, Channel] = {}
    last_seen_ms: int = 0
    left: bool = False
    lost: bool = False
    removed: bool = False
    removing: bool = False  # an operator commanded its removal, which is not decided yet
    cordoned: bool = False
    cordons: dict[str, bool] = {}  # by target, whether its virtual node is cordoned
    conflicting_uid: str = ""  # of another cluster that tried to join under this name
    heartbeat: ClusterHeartbeat = ClusterHeartbeat()

    @property
    def current(self) -> bool:
        """Whether all of its capacity is known."""
        channel = self.channels.get(subjects.CAPACITY)
        return channel is not None and channel.completed > 0 and not channel.broken


class Membership:
    """All clusters ever known, by name."""

    def __init__(self) -> None:
        self.members: dict[str, Member] = {}
        self._digest: Digest[str] = Digest()

    def admit(
        self, frame: ObservationFrame, sequence: int, digest: str, elapsed_ms: int
    ) -> Admission:
        """Check and record a frame of a cluster; fold its events only if it is ACCEPTED.

        ``digest`` is the message's, ``elapsed_ms`` the log time.
        """
        first = frame.events[0] if frame.events else None
        if isinstance(first, ClusterJoined) and frame.channel == subjects.CLUSTER:
            return self._join(first, frame.cluster, sequence, digest, elapsed_ms)
        member = self.members.get(frame.cluster)
        if member is None or frame.epoch != member.epoch or member.epoch == 0:
            foreign = member is None or (frame.epoch > member.epoch and not member.removed)
            return Admission.FOREIGN if foreign else Admission.OLD
        self._digest.touch(frame.cluster)
        member.last_seen_ms = elapsed_ms
        channel = member.channels.get(frame.channel)
        if channel is None:
            channel = member.channels[frame.channel] = Channel()
        from_gap = channel.before_gap < frame.number < channel.after_gap
        if frame.number <= channel.number and not from_gap:
            return Admission.OLD
        follows = frame.number == channel.number + 1 and frame.previous == channel.digest
        if isinstance(first, ResyncStarted):
            # Only after a gap: a wrong number would make later frames look old.
            counts = follows or channel.broken
        else:
            counts = follows and not channel.broken and channel.number >= 0
        if not counts:
            channel.broken = True
            return Admission.GAP
        if not follows:
            channel.before_gap = channel.before_gap if from_gap else channel.number
            channel.after_gap = frame.number
        channel.number = frame.number
        channel.digest = digest
        channel.broken = False
        return Admission.ACCEPTED

    def start_resync(self, source: str, channel: str, sequence: int) -> None:
        """Record that a resync of a channel started at ``sequence``."""
        self.members[source].channels[channel].resync = sequence
        self._digest.touch(source)

    def complete_resync(self, source: str, channel: str, started: int) -> bool:
        """Record that a resync is complete; False if a newer one started. ``started`` may be the
        sequence of a second copy of its first frame.
        """
        state = self.members[source].channels[channel]
        if started < state.resync:
            return False
        state.completed = started
        self._digest.touch(source)
        return True

    def record_heartbeat(self, source: str, heartbeat: ClusterHeartbeat) -> None:
        """Record a heartbeat."""
        self.members[source].heartbeat = heartbeat
        self._digest.touch(source)

    def leave(self, source: str) -> None:
        """Record that the agent shut down."""
        self.members[source].left = True
        self._digest.touch(source)

    def cordon_virtual_node(self, source: str, target: str, *, cordoned: bool) -> None:
        """Record whether the virtual node for ``target`` in ``source`` is cordoned."""
        self.members[source].cordons[target] = cordoned
        self._digest.touch(source)

    def command(self, event: OperatorCommanded) -> None:
        """Record an operator's command about a cluster."""
        member = self.members.get(event.cluster)
        if member is None:
            return
        match event.verb:
            case Verb.CORDON | Verb.UNCORDON:
                member.cordoned = event.verb is Verb.CORDON
            case Verb.REMOVE:
                member.removing = not member.removed
            case Verb.RELEASE | Verb.ERASE:
                pass  # concerns no cluster
        self._digest.touch(event.cluster)

    def decide(self, event: ClusterLost | ClusterRecovered | ClusterRemoved) -> None:
        """Fold a decision about a cluster."""
        member = self.members.get(event.cluster)
        if member is None:
            return
        match event:
            case ClusterLost():
                member.lost = True
            case ClusterRecovered():
                member.lost = False
            case ClusterRemoved():
                member.removed = True
                member.removing = False
                member.epoch = 0
        self._digest.touch(event.cluster)

    def broken(self) -> list[tuple[str, str]]:
        """Channels (cluster, channel) that need a resync."""
        return [
            (name, channel)
            for name in sorted(self.members)
            for channel in sorted(self.members[name].channels)
            if self.members[name].channels[channel].broken and not self.members[name].removed
        ]

    def dump(self) -> list[Member]:
        """All clusters; not a copy."""
        return list(self.members.values())

    def restore(self, members: list[Member]) -> None:
        """Load a dump into a new object."""
        for member in members:
            self.members[member.name] = member
            self._digest.touch(member.name)

    def digest(self) -> str:
        """Digest of all clusters."""
        return self._digest.settle(self.members.get)

    def _join(
        self, join: ClusterJoined, name: str, sequence: int, digest: str, elapsed_ms: int
    ) -> Admission:
        member = self.members.get(name)
        self._digest.touch(name)
        if member is not None and not member.removed:
            if member.join == join.id:
                return Admission.OLD
            if member.uid != join.uid:
                member.conflicting_uid = join.uid
                return Admission.NAME_CONFLICT
        if member is None or member.removed:
            member = self.members[name] = Member(name=name, uid=join.uid)
        member.epoch = sequence
        member.join = join.id
        member.key = join.key
        member.uid = join.uid
        member.roles = join.roles
        member.version = join.kubernetes
        member.channels = {subjects.CLUSTER: Channel(number=0, digest=digest)}
        member.last_seen_ms = elapsed_ms
        member.left = False
        member.conflicting_uid = ""
        return Admission.ACCEPTED
