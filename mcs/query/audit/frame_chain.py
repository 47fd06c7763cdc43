"""Checks the digest chains and the numbering of the DECISIONS stream.

A frame's `previous` chains it to the stream, and its `previous_on_subject` chains it to its
subject. Terms and cycles must increase by one, no frame of a cycle may be missing, and `based_on`
must never decrease. These checks need no state, so they also work for cycles whose observations
were trimmed or that were decided under other rules.
"""

from __future__ import annotations

import msgspec

from mcs.events import codec
from mcs.events.decisions import SchedulerClaimed
from mcs.events.event import LogPosition
from mcs.events.frames import DecisionFrame, digest
from mcs.ports import StoredMessage
from mcs.query.audit.findings import LogDifferenceKind

# All frames of one cycle must have the same values in these fields.
_CYCLE_FIELDS = ("term", "cycle", "count", "based_on", "observations_digest", "state_digest")


class FrameCheckError(Exception):
    """A message of the log failed one of the checks of `mcs verify`.

    Attributes:
        expected: The encoded frame that should be in its place, if that is known.
    """

    def __init__(
        self, flaw: LogDifferenceKind, message: str, expected: bytes | None = None
    ) -> None:
        super().__init__(message)
        self.flaw = flaw
        self.message = message
        self.expected = expected


class DecisionDigestChain:
    """The digest chain of the decision frames that were checked so far.

    Attributes:
        decided: The position of the last message, even if it is not part of the chain.
        tip: The position of the last message that is part of the chain.
        frame: The last frame of the chain.
    """

    def __init__(self, head: int = 1) -> None:
        """Create an empty digest chain for a stream whose oldest message has sequence `head`."""
        self.decided = self.tip = LogPosition(sequence=head - 1)
        self.frame: DecisionFrame | None = None
        self._first_of_cycle: DecisionFrame | None = None
        self._head = head
        self._last_by_subject: dict[str, LogPosition] = {}

    @property
    def last_observation_sequence(self) -> int:
        """The sequence of the observation on which the last cycle was based."""
        return self.frame.based_on if self.frame else 0

    @property
    def cycle(self) -> int:
        """The last cycle's number."""
        return self.frame.cycle if self.frame else 0

    @property
    def is_last_cycle_incomplete(self) -> bool:
        """Whether the last cycle is incomplete, because some of its frames were not added yet."""
        return self.frame is not None and self.frame.index + 1 < self.frame.count

    @property
    def last_complete_cycle(self) -> int:
        """The number of the last cycle whose frames were all added."""
        return self.cycle - self.is_last_cycle_incomplete

    def check(self, message: StoredMessage, frame: DecisionFrame, *, end: int) -> None:
        """Check that a decision frame is a valid successor of the frames added so far.

        `end` is the last sequence of OBSERVATIONS.

        Raises:
            FrameError: The frame does not continue the chain.
        """
        self._check_digests(message, frame)
        if frame.index == 0:
            self._check_begin(frame, end)
        else:
            self._check_continuation(frame)

    def add(self, message: StoredMessage, frame: DecisionFrame) -> None:
        """Append a frame that has passed `check` to the chain."""
        self.skip(message)
        self.tip = self._last_by_subject[message.subject] = self.decided
        self.frame = frame
        if frame.index == 0:
            self._first_of_cycle = frame

    def skip(self, message: StoredMessage) -> None:
        """Move the read position past a message without adding it to the digest chain."""
        found = digest(message.subject, message.data)
        self.decided = LogPosition(sequence=message.sequence, digest=found)

    def describe_incomplete_cycle(self) -> str:
        """Describe the last cycle if it lacks frames, and return an empty string otherwise."""
        frame = self.frame
        if frame is None or not self.is_last_cycle_incomplete:
            return ""
        return f"cycle {frame.cycle} has {frame.index + 1} of its {frame.count} frames"

    def _check_digests(self, stored: StoredMessage, frame: DecisionFrame) -> None:
        label, tip = f"decision frame {stored.sequence}", self.tip
        # In a trimmed stream, the predecessor of the oldest frame is gone, so the oldest frame's
        # `previous` digest cannot be checked.
        if tip.digest != frame.previous and (tip.digest or self._head == 1):
            message = (
                f"{label} does not follow frame {tip.sequence}: it refers to the digest "
                f"{frame.previous or 'none'}, but the digest of that frame is "
                f"{tip.digest or 'none'}"
            )
            raise FrameCheckError(
                LogDifferenceKind.CHAIN, message, _encode_with(frame, previous=tip.digest)
            )
        trimmed = self._head > 1 and frame.previous_on_subject.sequence < self._head
        first = frame.previous_on_subject if trimmed else LogPosition()
        last = self._last_by_subject.get(stored.subject, first)
        if frame.previous_on_subject != last:
            message = (
                f"{label} does not follow the frame before it on {stored.subject}: it refers to "
                f"{_format_position(frame.previous_on_subject)}, "
                f"but the log has {_format_position(last)}"
            )
            raise FrameCheckError(
                LogDifferenceKind.SUBJECT, message, _encode_with(frame, previous_on_subject=last)
            )

    def _check_begin(self, frame: DecisionFrame, end: int) -> None:
        if problem := self.describe_incomplete_cycle():
            raise FrameCheckError(
                LogDifferenceKind.INCOMPLETE,
                f"a cycle in the log is incomplete: {problem}, then cycle {frame.cycle} begins",
            )
        if self.frame is not None or self._head == 1:
            claims = bool(frame.events) and isinstance(frame.events[0], SchedulerClaimed)
            cycle = self.cycle + 1
            term = (self.frame.term if self.frame else 0) + claims
            if (frame.cycle, frame.term) != (cycle, term) or frame.count < 1:
                message = f"cycle {frame.cycle} of term {frame.term} is in the place of cycle "
                message += f"{cycle} of term {term}"
                raise FrameCheckError(
                    LogDifferenceKind.CYCLE, message, _encode_with(frame, cycle=cycle, term=term)
                )
        based = f"cycle {frame.cycle} is based on observation {frame.based_on}"
        if frame.based_on < self.last_observation_sequence:
            message = (
                f"{based}, but the previous cycle was already based on "
                f"{self.last_observation_sequence}"
            )
            raise FrameCheckError(LogDifferenceKind.BASED_ON, message)
        if frame.based_on > end:
            message = f"{based}, but OBSERVATIONS ends at {end}: its end is missing"
            raise FrameCheckError(LogDifferenceKind.BASED_ON, message)

    def _check_continuation(self, frame: DecisionFrame) -> None:
        before, first = self.frame, self._first_of_cycle
        if before is None and self._head > 1:
            # The earlier frames of this cycle were trimmed from the stream, so this frame cannot be
            # compared with them.
            return
        if before is not None and self.is_last_cycle_incomplete:
            wanted = {name: getattr(first or before, name) for name in _CYCLE_FIELDS}
            wanted["index"] = before.index + 1
            if all(getattr(frame, name) == wanted[name] for name in wanted):
                return
            expected = _encode_with(frame, **wanted)
        else:
            expected = None
        message = f"a frame of cycle {frame.cycle} (index {frame.index} of {frame.count}) follows "
        message += f"cycle {self.cycle}, but does not continue it"
        raise FrameCheckError(LogDifferenceKind.CYCLE, message, expected)


def _encode_with(frame: DecisionFrame, **fields: object) -> bytes:
    """Encode a frame with some fields replaced by their expected values."""
    return codec.encode(msgspec.structs.replace(frame, **fields))


def _format_position(last: LogPosition) -> str:
    return f"{last.sequence} ({last.digest})" if last.sequence else "none"
