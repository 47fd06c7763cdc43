"""Verifies the hash chain of the decisions on each subject, for readers of selected subjects.

Each frame refers to its predecessor on the same subject. Suppose that a frame has a wrong
reference. If the next frame continues the chain without it, the frame is *foreign* and is skipped.
If the next frame continues from it, the log has lost or changed a message. The reader then stops,
because acting on a wrong log would delete running pods.

If two frames refer to the same predecessor, the genuine one is the one that a later frame refers
to. So while a reader catches up, it holds back the last frame of each subject. Once it has caught
up, it cannot wait any more. If it then acts on the wrong frame, it stops, and skips that frame
after its restart (decision 0031).
"""

from __future__ import annotations

from typing import NamedTuple

import msgspec

from mcs.errors import LogLost
from mcs.events.event import LogPosition
from mcs.events.frames import DecisionFrame, digest
from mcs.ports import StoredMessage


class DecisionMessage(NamedTuple):
    """A message from DECISIONS with its decoded frame, which is None if decoding failed."""

    stored: StoredMessage
    frame: DecisionFrame | None


class _Chain(msgspec.Struct):
    """The progress of verifying the hash chain of the decisions on one subject.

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


class DecisionHashChainVerifier:
    """A filter that accepts a decision only if it links to the previous one on its subject.

    Attributes:
        foreign: The skipped frames. The caller reports them and clears the list.
    """

    def __init__(self) -> None:
        self.foreign: list[StoredMessage] = []
        self._chains: dict[str, _Chain] = {}
        self._catching_up = True

    def add(self, message: DecisionMessage, *, floor: int) -> list[DecisionMessage]:
        """Check the next decision against its hash chain, and return the frames now safe to use.

        Args:
            message: The message and its decoded frame.
            floor: The first sequence that the reader reads.

        Raises:
            LogLost: The log lost or changed a decision, or a foreign decision was accepted earlier.
        """
        stored, frame = message
        chain = self._chains.setdefault(stored.subject, _Chain())
        position = LogPosition(sequence=stored.sequence, digest=digest(stored.subject, stored.data))
        if frame is None:
            self._drop(chain.rival)
            chain.foreign, chain.readable, chain.rival = position, False, None
            return []
        previous = frame.previous_on_subject
        # Two earlier frames, `held` and `rival`, have the same predecessor, and only one of them
        # can be genuine. If the new frame names `rival` as its predecessor, `rival` is the genuine
        # frame, so swap the two.
        if chain.rival is not None and previous == chain.foreign:
            chain.held, chain.rival = chain.rival, chain.held
            chain.last = chain.foreign
        # Each frame names its predecessor on the same subject, which must be the last accepted
        # frame. If no frame has been accepted yet, the predecessor must be older than `floor`, the
        # sequence at which reading started.
        follows = previous.sequence < floor if chain.last is None else previous == chain.last
        if follows or (previous == chain.foreign and not chain.readable):
            self._drop(chain.rival)
            accepted = [message] if chain.held is None else [chain.held, message]
            chain.last, chain.before, chain.foreign, chain.rival = position, previous, None, None
            chain.held = accepted.pop() if self._catching_up else None
            return accepted
        # The new frame names a predecessor that this reader skipped as invalid. The scheduler links
        # only to its own frames, so the log differs from what the scheduler wrote.
        if previous == chain.foreign:
            expected = chain.last or LogPosition()
            raise LogLost(
                f"the hash chain on {stored.subject} is broken: decision {stored.sequence} names "
                f"decision {previous.sequence} (digest {previous.digest}) as its predecessor, but "
                f"the last valid decision is {expected.sequence or 'none'} "
                f"(digest {expected.digest or 'none'})"
            )
        self._drop(chain.rival)
        chain.foreign, chain.readable = position, True
        # Predecessors before `floor` cannot be verified, so any two of them may be the same frame.
        is_sibling = (
            previous == chain.before or max(previous.sequence, chain.before.sequence) < floor
        )
        chain.rival = message if chain.held is not None and is_sibling else None
        if chain.rival is None:
            self._drop(message)
        return []

    def flush_buffered_frames(self) -> list[DecisionMessage]:
        """Return the decision frames that were buffered while catching up, and stop buffering.

        Call this once the reader has reached the end of the log. The frames are in log order.
        """
        self._catching_up = False
        held = [chain.held for chain in self._chains.values() if chain.held is not None]
        for chain in self._chains.values():
            self._drop(chain.rival)
            chain.held = chain.rival = None
        return sorted(held, key=lambda read: read.stored.sequence)

    def _drop(self, read: DecisionMessage | None) -> None:
        if read is not None:
            self.foreign.append(read.stored)
