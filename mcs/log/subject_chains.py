"""Validation of the per-subject chains of decisions, for readers of a part of DECISIONS.

Each frame refers to its predecessor on the same subject. Suppose that a frame has a wrong
reference. If the next frame continues the chain without it, the frame is *foreign* and is skipped.
If the next frame continues from it, the log has lost or changed a message. The reader then stops,
because acting on a wrong log would delete running pods.

If two frames refer to the same predecessor, the genuine one is the one that a later frame refers
to. So while a reader catches up, it holds back the last frame of each subject. Once it has caught
up, it cannot wait any more. If it then acts on the wrong frame, it stops, and skips that frame
after its restart (ADR 0031).
"""

from __future__ import annotations

from typing import NamedTuple

import msgspec

from mcs.errors import LogLost
from mcs.events.event import LogPosition
from mcs.events.frames import DecisionFrame, digest
from mcs.ports import Stored


class DecisionMessage(NamedTuple):
    """A message from DECISIONS with its decoded frame, which is None if decoding failed."""

    stored: Stored
    frame: DecisionFrame | None


class _Chain(msgspec.Struct):
    """The state of the chain on one subject.

    Attributes:
        last: The last frame that belongs to the chain.
        before: The predecessor of `last`.
        foreign: A later frame that does not appear to belong to the chain.
        readable: Whether the foreign frame could be decoded.
        held: The last frame, while it is being held back.
        rival: The foreign frame, if it has the same predecessor as the held frame.
    """

    last: LogPosition | None = None
    before: LogPosition = LogPosition()
    foreign: LogPosition | None = None
    readable: bool = True
    held: DecisionMessage | None = None
    rival: DecisionMessage | None = None


class SubjectChains:
    """A filter that accepts only the decisions that continue the chain on their subject.

    Attributes:
        foreign: The skipped frames. The caller reports them and clears the list.
    """

    def __init__(self) -> None:
        self.foreign: list[Stored] = []
        self._chains: dict[str, _Chain] = {}
        self._catching_up = True

    def add(self, read: DecisionMessage, *, floor: int) -> list[DecisionMessage]:
        """Add the reader's next message, and return the frames that are accepted as a result.

        Args:
            read: The message and its decoded frame.
            floor: The first sequence that the reader reads.

        Raises:
            LogLost: The log lost or changed a decision, or a foreign decision was accepted earlier.
        """
        stored, frame = read
        chain = self._chains.setdefault(stored.subject, _Chain())
        position = LogPosition(sequence=stored.sequence, digest=digest(stored.subject, stored.data))
        if frame is None:
            self._drop(chain.rival)
            chain.foreign, chain.readable, chain.rival = position, False, None
            return []
        previous = frame.previous_on_subject
        # This frame continues from the rival, so the rival was genuine and the held frame was not.
        if chain.rival is not None and previous == chain.foreign:
            chain.held, chain.rival = chain.rival, chain.held
            chain.last = chain.foreign
        # The first frame on a subject is accepted if its predecessor is before the range being
        # read.
        follows = previous.sequence < floor if chain.last is None else previous == chain.last
        if follows or (previous == chain.foreign and not chain.readable):
            self._drop(chain.rival)
            accepted = [read] if chain.held is None else [chain.held, read]
            chain.last, chain.before, chain.foreign, chain.rival = position, previous, None, None
            chain.held = accepted.pop() if self._catching_up else None
            return accepted
        # The chain continues from a frame that was skipped, so the log differs from what the
        # scheduler wrote.
        if previous == chain.foreign:
            expected = chain.last or LogPosition()
            raise LogLost(
                f"{stored.subject}: decision {stored.sequence} follows {previous.sequence} "
                f"({previous.digest}), but its predecessor in the log is "
                f"{expected.sequence or 'none'} ({expected.digest})"
            )
        self._drop(chain.rival)
        chain.foreign, chain.readable = position, True
        chain.rival = read if chain.held is not None and previous == chain.before else None
        if chain.rival is None:
            self._drop(read)
        return []

    def release_held_frames(self) -> list[DecisionMessage]:
        """Stop holding frames back once the reader has caught up, and return them in order."""
        self._catching_up = False
        held = [chain.held for chain in self._chains.values() if chain.held is not None]
        for chain in self._chains.values():
            self._drop(chain.rival)
            chain.held = chain.rival = None
        return sorted(held, key=lambda read: read.stored.sequence)

    def _drop(self, read: DecisionMessage | None) -> None:
        if read is not None:
            self.foreign.append(read.stored)
