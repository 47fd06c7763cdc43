"""Checks the digest chains and numbers of DECISIONS, without a state.

``previous`` chains the stream, and ``last`` each subject; terms and cycles grow by one, no frame of
a cycle is missing, and ``based_on`` never decreases. So it also works for cycles whose observations
were trimmed, or that other rules decided.
"""

from __future__ import annotations

import msgspec

from mcs.events import codec
from mcs.events.decisions import SchedulerClaimed
from mcs.events.event import LogPosition
from mcs.events.frames import DecisionFrame, digest
from mcs.ports import Stored
from mcs.query.audit.findings import Flaw

_SHARED = (
    "term",
    "cycle",
    "count",
    "based_on",
    "observations_digest",
    "state_digest",
)  # by a cycle's frames


class FrameError(Exception):
    """A frame is wrong; ``expected`` is the frame that should be in its place."""

    def __init__(self, flaw: Flaw, words: str, expected: bytes | None = None) -> None:
        super().__init__(words)
        self.flaw = flaw
        self.words = words
        self.expected = expected


class FrameChain:
    """The frames of DECISIONS so far; the stream begins at ``head``. ``decided`` is the last
    message, ``tip`` the last one that belongs to the chain.
    """

    def __init__(self, head: int = 1) -> None:
        self.decided = self.tip = LogPosition(sequence=head - 1)
        self.frame: DecisionFrame | None = None  # the last one
        self._first: DecisionFrame | None = None  # of its cycle
        self._head = head
        self._lasts: dict[str, LogPosition] = {}

    @property
    def based_on(self) -> int:
        """The last observation that a cycle was based on."""
        return self.frame.based_on if self.frame else 0

    @property
    def cycle(self) -> int:
        """The last cycle's number."""
        return self.frame.cycle if self.frame else 0

    @property
    def unfinished(self) -> bool:
        """Whether frames of the last cycle are still to come."""
        return self.frame is not None and self.frame.index + 1 < self.frame.count

    @property
    def whole_cycles(self) -> int:
        """The last cycle whose frames are all here."""
        return self.cycle - self.unfinished

    def check(self, stored: Stored, frame: DecisionFrame, *, end: int) -> None:
        """Check that ``frame`` may come next; OBSERVATIONS ends at ``end``. Raises Broken."""
        self._check_digests(stored, frame)
        if frame.index == 0:
            self._check_begin(frame, end)
        else:
            self._check_continuation(frame)

    def add(self, stored: Stored, frame: DecisionFrame) -> None:
        """Add a frame that was checked."""
        self.skip(stored)
        self.tip = self._lasts[stored.subject] = self.decided
        self.frame = frame
        if frame.index == 0:
            self._first = frame

    def skip(self, stored: Stored) -> None:
        """Pass a message that is not part of the chain."""
        found = digest(stored.subject, stored.data)
        self.decided = LogPosition(sequence=stored.sequence, digest=found)

    def whole(self) -> str:
        """Which frames the last cycle lacks, as text; empty if none."""
        frame = self.frame
        if frame is None or not self.unfinished:
            return ""
        return f"cycle {frame.cycle} has {frame.index + 1} of its {frame.count} frames"

    def _check_digests(self, stored: Stored, frame: DecisionFrame) -> None:
        place, known = f"decision frame {stored.sequence}", self.tip
        if known.digest != frame.previous and (known.digest or self._head == 1):
            words = (
                f"{place} does not follow {known.sequence}: it has "
                f"{frame.previous or 'none'} as the digest of the frame before it, which is "
                f"{known.digest or 'none'}"
            )
            raise FrameError(Flaw.CHAIN, words, _as(frame, previous=known.digest))
        trimmed = self._head > 1 and frame.previous_on_subject.sequence < self._head
        first = frame.previous_on_subject if trimmed else LogPosition()
        last = self._lasts.get(stored.subject, first)
        if frame.previous_on_subject != last:
            words = (
                f"{place} does not follow the frame before it on {stored.subject}: it names "
                f"{_named(frame.previous_on_subject)}, the log has {_named(last)}"
            )
            raise FrameError(Flaw.SUBJECT, words, _as(frame, previous_on_subject=last))

    def _check_begin(self, frame: DecisionFrame, end: int) -> None:
        if problem := self.whole():
            raise FrameError(Flaw.INCOMPLETE, f"{problem}, then cycle {frame.cycle} begins")
        if self.frame is not None or self._head == 1:
            claims = bool(frame.events) and isinstance(frame.events[0], SchedulerClaimed)
            cycle = self.cycle + 1
            term = (self.frame.term if self.frame else 0) + claims
            if (frame.cycle, frame.term) != (cycle, term) or frame.count < 1:
                words = f"cycle {frame.cycle} of term {frame.term} is in the place of cycle "
                words += f"{cycle} of term {term}"
                raise FrameError(Flaw.CYCLE, words, _as(frame, cycle=cycle, term=term))
        based = f"cycle {frame.cycle} is based on observation {frame.based_on}"
        if frame.based_on < self.based_on:
            words = f"{based}, the cycle before it on the later {self.based_on}"
            raise FrameError(Flaw.BASED_ON, words)
        if frame.based_on > end:
            words = f"{based}, but OBSERVATIONS ends at {end}: its end is missing"
            raise FrameError(Flaw.BASED_ON, words)

    def _check_continuation(self, frame: DecisionFrame) -> None:
        before, first = self.frame, self._first
        if before is None and self._head > 1:
            return  # the stream's head lies inside a cycle
        if before is not None and self.unfinished:
            wanted = {name: getattr(first or before, name) for name in _SHARED}
            wanted["index"] = before.index + 1
            if all(getattr(frame, name) == wanted[name] for name in wanted):
                return
            expected = _as(frame, **wanted)
        else:
            expected = None
        words = f"a frame of cycle {frame.cycle} (index {frame.index} of {frame.count}) follows "
        words += f"cycle {self.cycle}, but does not continue it"
        raise FrameError(Flaw.CYCLE, words, expected)


def _as(frame: DecisionFrame, **fields: object) -> bytes:
    """The frame as it should be."""
    return codec.encode(msgspec.structs.replace(frame, **fields))


def _named(last: LogPosition) -> str:
    return f"{last.sequence} ({last.digest})" if last.sequence else "none"
