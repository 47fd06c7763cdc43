"""Detects observation frames that no genuine agent could have written, for `mcs verify`.

Some irregularities are normal. A retry stores the same bytes twice, the last append of a dead agent
arrives late, and an unreadable frame leaves a gap until the next resync.

An agent never writes two different frames with the same number, a next frame without the digest of
the previous one, or a frame for an epoch that has no join.
"""

from __future__ import annotations

from collections import OrderedDict
from enum import StrEnum
from typing import Final

import msgspec

from mcs.events import subjects
from mcs.events.frames import ObservationFrame
from mcs.events.observations import ClusterJoined, ResyncStarted

_RECENT_FRAMES: Final = 64
"""The number of frame digests kept for each channel. A retry arrives soon or not at all."""


class FrameSequenceStatus(StrEnum):
    """Whether a frame is in order, a retry, late, after a gap, or not written by an agent.

    Attributes:
        NEXT: The frame continues its channel.
        RETRIED: The frame was already stored.
        LATE: The frame belongs to an earlier epoch.
        GAP: An earlier frame is missing.
        FOREIGN: No agent can have written the frame.
    """

    NEXT = "next"
    RETRIED = "retried"
    LATE = "late"
    GAP = "gap"
    FOREIGN = "foreign"


class _Channel:
    """The most recent frames of one channel in one epoch."""

    __slots__ = ("digest", "number", "recent")

    def __init__(self) -> None:
        self.number = -1
        self.digest = ""
        self.recent: OrderedDict[int, str] = OrderedDict()

    def follow(self, number: int, digest: str) -> None:
        self.number = number
        self.digest = digest
        self.recent[number] = digest
        if len(self.recent) > _RECENT_FRAMES:
            self.recent.popitem(last=False)


class FrameClassification(msgspec.Struct, frozen=True):
    """The classification of an observation frame, with the reason if the frame is forged."""

    origin: FrameSequenceStatus
    problem: str = ""


_NEXT: Final = FrameClassification(FrameSequenceStatus.NEXT)
_RETRIED: Final = FrameClassification(FrameSequenceStatus.RETRIED)
_LATE: Final = FrameClassification(FrameSequenceStatus.LATE)
_GAP: Final = FrameClassification(FrameSequenceStatus.GAP)


class FrameSequenceChecker:
    """A checker that detects retried, late, missing and forged observation frames.

    It must receive the frames in log order. `head` is the first sequence of the stream, which is
    greater than 1 in a trimmed log.
    """

    def __init__(self, head: int = 1) -> None:
        self._head = head
        self._newest: dict[str, int] = {}
        self._joins: dict[tuple[str, int], None] = {}
        self._ids: dict[tuple[str, str], None] = {}
        self._channels: dict[tuple[str, int, str], _Channel] = {}

    def classify(self, frame: ObservationFrame, sequence: int, digest: str) -> FrameClassification:
        """Classify an observation frame as in order, retried, late, following a gap, or forged.

        `sequence` and `digest` belong to the message that holds the frame.
        """
        first = frame.events[0] if frame.events else None
        if isinstance(first, ClusterJoined) and frame.channel == subjects.CLUSTER:
            return self._join(frame.cluster, first.id, sequence, digest)
        key = (frame.cluster, frame.epoch, frame.channel)
        channel = self._channels.get(key)
        if channel is None:
            has_join = (frame.cluster, frame.epoch) in self._joins
            if not has_join and (frame.epoch == 0 or frame.epoch >= self._head):
                return _classify_as_foreign(
                    f"belongs to epoch {frame.epoch}, for which {frame.cluster} has no join"
                )
            channel = self._channels[key] = _Channel()
            if not has_join:
                # The start of this epoch was trimmed from the log. There is no earlier frame to
                # check this frame against, so accept it.
                channel.follow(frame.number, digest)
                return _NEXT
        return self._follow(channel, frame, digest, starts=isinstance(first, ResyncStarted))

    def _join(self, source: str, id: str, sequence: int, digest: str) -> FrameClassification:
        is_retry = (source, id) in self._ids
        self._ids[source, id] = self._joins[source, sequence] = None
        if is_retry:
            return _RETRIED
        self._newest[source] = sequence
        channel = self._channels[source, sequence, subjects.CLUSTER] = _Channel()
        channel.follow(0, digest)
        return _NEXT

    def _follow(
        self, channel: _Channel, frame: ObservationFrame, digest: str, *, starts: bool
    ) -> FrameClassification:
        earlier_digest = channel.recent.get(frame.number)
        if earlier_digest is not None and earlier_digest != digest:
            return _classify_as_foreign(f"carries number {frame.number}, which another frame had")
        if frame.number <= channel.number:
            return _RETRIED
        follows = frame.number == channel.number + 1
        if follows and not starts and channel.number >= 0 and frame.previous != channel.digest:
            previous = frame.previous or "none"
            return _classify_as_foreign(
                f"names {previous} as the previous frame, but that is {channel.digest}"
            )
        is_continuous = starts or (follows and channel.number >= 0)
        channel.follow(frame.number, digest)
        if frame.epoch < self._newest.get(frame.cluster, 0):
            return _LATE
        return _NEXT if is_continuous else _GAP


def _classify_as_foreign(problem: str) -> FrameClassification:
    return FrameClassification(FrameSequenceStatus.FOREIGN, problem)
