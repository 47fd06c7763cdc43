"""Follows the chain of decisions on each subject, for readers that see only a part of DECISIONS.

Each frame names the one before it on its subject. A frame that names another is *foreign* if the
next one continues without it: it is skipped, and has no effect. If the next one continues from it,
the log has lost or changed a message, and the reader stops: acting on a wrong log deletes running
pods.

Of two frames that name the same predecessor, the one that a later frame names is right. While a
reader catches up, it therefore holds back the last frame of each subject. Afterwards it cannot
wait: if it carried out the wrong one it stops, and skips that one after its restart (ADR 0031).
"""

from __future__ import annotations

from typing import NamedTuple

import msgspec

from mcs.errors import LogLost
from mcs.events.event import LogPosition
from mcs.events.frames import DecisionFrame, digest
from mcs.ports import Stored


class ReadDecision(NamedTuple):
    """A message of DECISIONS; ``frame`` is None if it cannot be read."""

    stored: Stored
    frame: DecisionFrame | None


class _Chain(msgspec.Struct):
    """One subject. ``last`` belongs to the chain and follows ``before``; ``foreign`` came later and
    seems not to. ``held``: the last frame, if it was not returned yet; ``rival``: the foreign one,
    if it names the same predecessor.
    """

    last: LogPosition | None = None
    before: LogPosition = LogPosition()
    foreign: LogPosition | None = None
    readable: bool = True  # the foreign one
    held: ReadDecision | None = None
    rival: ReadDecision | None = None


class SubjectChains:
    """``foreign``: frames that were skipped, until the caller takes them."""

    def __init__(self) -> None:
        self.foreign: list[Stored] = []
        self._chains: dict[str, _Chain] = {}
        self._catching_up = True

    def add(self, read: ReadDecision, *, floor: int) -> list[ReadDecision]:
        """Add the next message that the reader got; returns the frames that are known to belong to
        the chain. Those before sequence ``floor`` are not read.

        Raises:
            LogLost: the log has lost or changed a decision, or a foreign one was carried out.
        """
        stored, frame = read
        chain = self._chains.setdefault(stored.subject, _Chain())
        here = LogPosition(sequence=stored.sequence, digest=digest(stored.subject, stored.data))
        if frame is None:
            self._drop(chain.rival)
            chain.foreign, chain.readable, chain.rival = here, False, None
            return []
        named = frame.previous_on_subject
        if chain.rival is not None and named == chain.foreign:
            chain.held, chain.rival = chain.rival, chain.held
            chain.last = chain.foreign
        follows = named.sequence < floor if chain.last is None else named == chain.last
        if follows or (named == chain.foreign and not chain.readable):
            self._drop(chain.rival)
            found = [read] if chain.held is None else [chain.held, read]
            chain.last, chain.before, chain.foreign, chain.rival = here, named, None, None
            chain.held = found.pop() if self._catching_up else None
            return found
        if named == chain.foreign:
            known = chain.last or LogPosition()
            raise LogLost(
                f"{stored.subject}: decision {stored.sequence} follows {named.sequence} "
                f"({named.digest}), the log has {known.sequence or 'none'} ({known.digest})"
            )
        self._drop(chain.rival)
        chain.foreign, chain.readable = here, True
        chain.rival = read if chain.held is not None and named == chain.before else None
        if chain.rival is None:
            self._drop(read)
        return []

    def settle(self) -> list[ReadDecision]:
        """The reader has caught up: returns the frames that were held back, in order."""
        self._catching_up = False
        held = [chain.held for chain in self._chains.values() if chain.held is not None]
        for chain in self._chains.values():
            self._drop(chain.rival)
            chain.held = chain.rival = None
        return sorted(held, key=lambda read: read.stored.sequence)

    def _drop(self, read: ReadDecision | None) -> None:
        if read is not None:
            self.foreign.append(read.stored)
