"""The clusters of the federation, with their epochs, heartbeats and progress on each channel.

A frame is accepted only if it has the next number of its channel and epoch, and the digest of the
previous frame. A frame with a lower number was already folded.

After a gap, a channel accepts only the start of a full resync with a number beyond the gap. If
frames from within the gap arrive later, that number was wrong, and the channel has a gap again.
"""

from __future__ import annotations

from enum import StrEnum
from typing import Final

import msgspec

from mcs.events import subjects
from mcs.events.decisions import ClusterLost, ClusterRecovered, ClusterRemoved
from mcs.events.frames import ObservationFrame
from mcs.events.observations import (
    ClusterHeartbeat,
    ClusterJoined,
    OperatorAction,
    OperatorCommanded,
    ResyncStarted,
)
from mcs.projections.added_fields import mark_fields_always_hashed
from mcs.projections.digest import TableDigest

_MAX_BUILD_LENGTH: Final = 128


class FrameAdmission(StrEnum):
    """Whether an observation frame is accepted for folding, or the reason why it is ignored.

    Attributes:
        ACCEPTED: The frame is folded.
        OLD: The frame was already folded, or belongs to an earlier epoch.
        GAP: An earlier frame is missing, so the channel needs a full resync.
        NAME_CONFLICT: A cluster with a different UID already has this name.
        FOREIGN: The frame's epoch has no join.
    """

    ACCEPTED = "taken"
    OLD = "old"
    GAP = "gap"
    NAME_CONFLICT = "name conflict"
    FOREIGN = "foreign"


@mark_fields_always_hashed("number digest resync completed broken before_gap after_gap")
class ChannelProgress(msgspec.Struct):
    """The last accepted frame and the resync status of one channel in the current epoch.

    Attributes:
        number: The number of the last accepted frame.
        digest: The digest of that frame.
        resync: The sequence of the newest resync that was started.
        completed: The start sequence of the newest resync that was completed.
        broken: Whether a frame is missing.
        before_gap: The last frame number before the most recent gap.
        after_gap: The first frame number after that gap.
    """

    number: int = -1
    digest: str = ""
    resync: int = 0
    completed: int = 0
    broken: bool = False
    before_gap: int = -1
    after_gap: int = -1


@mark_fields_always_hashed(
    "epoch join key roles version channels last_seen_ms left lost removed removing cordoned",
    "cordons conflicting_uid heartbeat",
)
class ClusterMember(msgspec.Struct):
    """A cluster that has joined the federation.

    Attributes:
        epoch: The current epoch. It is 0 from the cluster's removal until it joins again.
        join: The id of the join that began the epoch.
        key: The public key of the epoch's agent.
        version: The Kubernetes version.
        last_seen_ms: The log time of the agent's last frame.
        left: Whether the agent shut down.
        removing: Whether an operator requested the removal, and the scheduler has yet to decide it.
        cordons: For each target, whether its virtual node in this cluster is cordoned.
        out_of_service: The targets whose virtual node in this cluster has the out-of-service taint.
        conflicting_uid: The UID of another cluster that tried to join under this name.
        build: The build of the epoch's agent. It is empty if the agent joined before schema 21.
    """

    name: str
    uid: str
    epoch: int = 0
    join: str = ""
    key: str = ""
    roles: tuple[str, ...] = ()
    version: str = ""
    channels: dict[str, ChannelProgress] = {}
    last_seen_ms: int = 0
    left: bool = False
    lost: bool = False
    removed: bool = False
    removing: bool = False
    cordoned: bool = False
    cordons: dict[str, bool] = {}
    conflicting_uid: str = ""
    heartbeat: ClusterHeartbeat = ClusterHeartbeat()
    out_of_service: tuple[str, ...] = ()
    build: str = ""

    @property
    def is_capacity_known(self) -> bool:
        """Whether the cluster's capacity is known from a full resync, without later gaps."""
        channel = self.channels.get(subjects.CAPACITY)
        return channel is not None and channel.completed > 0 and not channel.broken


class Membership:
    """All clusters that have ever joined, by name."""

    def __init__(self) -> None:
        self.members: dict[str, ClusterMember] = {}
        self._digest: TableDigest[str] = TableDigest()

    def admit_frame(
        self, frame: ObservationFrame, sequence: int, digest: str, elapsed_ms: int
    ) -> FrameAdmission:
        """Accept an observation frame if it is the next one on its channel, and return the result.

        Args:
            frame: A frame from a cluster.
            sequence: The sequence of its message.
            digest: The digest of its message.
            elapsed_ms: The current log time.

        Returns:
            The result of the check. The caller folds the events only if it is `ACCEPTED`.
        """
        first = frame.events[0] if frame.events else None
        if isinstance(first, ClusterJoined) and frame.channel == subjects.CLUSTER:
            return self._join(first, frame.cluster, sequence, digest, elapsed_ms)
        member = self.members.get(frame.cluster)
        if member is None or frame.epoch != member.epoch or member.epoch == 0:
            foreign = member is None or (frame.epoch > member.epoch and not member.removed)
            return FrameAdmission.FOREIGN if foreign else FrameAdmission.OLD
        self._digest.mark_changed(frame.cluster)
        member.last_seen_ms = elapsed_ms
        channel = member.channels.get(frame.channel)
        if channel is None:
            channel = member.channels[frame.channel] = ChannelProgress()
        from_gap = channel.before_gap < frame.number < channel.after_gap
        if frame.number <= channel.number and not from_gap:
            return FrameAdmission.OLD
        follows = frame.number == channel.number + 1 and frame.previous == channel.digest
        if isinstance(first, ResyncStarted):
            # A forged resync frame with a high frame number would make the agent's real frames look
            # outdated. A resync is therefore accepted in only two cases: its frame directly follows
            # the previous frame, or the channel is already known to have lost frames.
            counts = follows or channel.broken
        else:
            counts = follows and not channel.broken and channel.number >= 0
        if not counts:
            channel.broken = True
            return FrameAdmission.GAP
        if not follows:
            channel.before_gap = channel.before_gap if from_gap else channel.number
            channel.after_gap = frame.number
        channel.number = frame.number
        channel.digest = digest
        channel.broken = False
        return FrameAdmission.ACCEPTED

    def start_resync(self, source: str, channel: str, sequence: int) -> None:
        """Record that a full resync of a channel started at the given sequence."""
        self.members[source].channels[channel].resync = sequence
        self._digest.mark_changed(source)

    def complete_resync(self, source: str, channel: str, started: int) -> bool:
        """Record the end of a full resync, or return False if a newer resync has started.

        If the first frame of the resync was stored twice, `started` can be the sequence of either
        copy.
        """
        state = self.members[source].channels[channel]
        if started < state.resync:
            return False
        state.completed = started
        self._digest.mark_changed(source)
        return True

    def record_heartbeat(self, source: str, heartbeat: ClusterHeartbeat) -> None:
        """Store the latest heartbeat of a cluster."""
        self.members[source].heartbeat = heartbeat
        self._digest.mark_changed(source)

    def record_build(self, source: str, build: str) -> None:
        """Store the build of a cluster's agent."""
        self.members[source].build = build[:_MAX_BUILD_LENGTH]
        self._digest.mark_changed(source)

    def record_agent_shutdown(self, source: str) -> None:
        """Record that a cluster's agent shut down."""
        self.members[source].left = True
        self._digest.mark_changed(source)

    def cordon_virtual_node(self, source: str, target: str, *, cordoned: bool) -> None:
        """Record whether the virtual node for a target is cordoned in a source."""
        self.members[source].cordons[target] = cordoned
        self._digest.mark_changed(source)

    def record_out_of_service(self, source: str, target: str, *, is_tainted: bool) -> None:
        """Record whether the virtual node for a target has the out-of-service taint in a source."""
        member = self.members[source]
        others = set(member.out_of_service) - {target}
        member.out_of_service = tuple(sorted(others | {target} if is_tainted else others))
        self._digest.mark_changed(source)

    def apply_command(self, event: OperatorCommanded) -> None:
        """Record an operator's command about a cluster."""
        member = self.members.get(event.cluster)
        if member is None:
            return
        match event.verb:
            case OperatorAction.CORDON | OperatorAction.UNCORDON:
                member.cordoned = event.verb is OperatorAction.CORDON
            case OperatorAction.REMOVE:
                member.removing = not member.removed
            case OperatorAction.RELEASE | OperatorAction.ERASE:
                # The release and erase commands do not change the status of a cluster.
                pass
        self._digest.mark_changed(event.cluster)

    def apply_decision(self, event: ClusterLost | ClusterRecovered | ClusterRemoved) -> None:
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
        self._digest.mark_changed(event.cluster)

    def list_broken_channels(self) -> list[tuple[str, str]]:
        """Return the cluster and name of each channel that needs a full resync."""
        return [
            (name, channel)
            for name in sorted(self.members)
            for channel in sorted(self.members[name].channels)
            if self.members[name].channels[channel].broken and not self.members[name].removed
        ]

    def dump(self) -> list[ClusterMember]:
        """Return the clusters for a snapshot, without copying them."""
        return list(self.members.values())

    def restore(self, members: list[ClusterMember]) -> None:
        """Load the clusters from a snapshot into an empty table."""
        for member in members:
            self.members[member.name] = member
            self._digest.mark_changed(member.name)

    def digest(self) -> str:
        """Return the digest of all clusters."""
        return self._digest.compute(self.members.get)

    def _join(
        self, join: ClusterJoined, name: str, sequence: int, digest: str, elapsed_ms: int
    ) -> FrameAdmission:
        member = self.members.get(name)
        self._digest.mark_changed(name)
        if member is not None and not member.removed:
            if member.join == join.id:
                return FrameAdmission.OLD
            if member.uid != join.uid:
                member.conflicting_uid = join.uid
                return FrameAdmission.NAME_CONFLICT
        if member is None or member.removed:
            member = self.members[name] = ClusterMember(name=name, uid=join.uid)
        member.epoch = sequence
        member.join = join.id
        member.key = join.key
        member.uid = join.uid
        member.roles = join.roles
        member.version = join.kubernetes
        member.channels = {subjects.CLUSTER: ChannelProgress(number=0, digest=digest)}
        member.last_seen_ms = elapsed_ms
        member.left = False
        member.conflicting_uid = ""
        return FrameAdmission.ACCEPTED
