"""The size limits of a cycle, whose decisions must fit into one append to the log."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

import msgspec

from mcs.decisions.decision_limits import LARGE_DECISION_BYTES, shorten_decision
from mcs.events import subjects
from mcs.events.decisions import (
    Decision,
    PlacementDecision,
    PodPlaced,
    Policy,
    ProxyDecision,
    ProxyReleased,
)
from mcs.events.frames import FRAME_BYTES

_WITH_TARGET: Final = (PlacementDecision, ProxyReleased)
_HALF_FRAME: Final = FRAME_BYTES // 2
_encoder = msgspec.json.Encoder()


def get_decision_subject(event: Decision) -> str:
    """Return the NATS subject on which a decision is stored."""
    if isinstance(event, _WITH_TARGET):
        return subjects.decision(event.target, event.source)
    if isinstance(event, ProxyDecision):
        return subjects.decision("", event.source)
    return subjects.GLOBAL_DECISIONS


class CycleBudget:
    """A collector that accepts decisions until a cycle's limit of bytes or frames is reached.

    With `limits_decisions`, a decision that is too large for a message is shortened. If that is not
    possible, the decision is omitted but counts as added, so that it does not block other pods.

    Attributes:
        bytes: The encoded size of the accepted decisions.
    """

    def __init__(self, policy: Policy, *, limits_decisions: bool = True) -> None:
        self._limits_decisions = limits_decisions
        self._policy = policy
        self._events: list[Decision] = []
        self.bytes = self._frames = 0
        self._by_subject: dict[str, int] = {}

    @property
    def accepted_decisions(self) -> tuple[Decision, ...]:
        """The accepted decisions, in order."""
        return tuple(self._events)

    def try_add_decision(self, event: Decision) -> bool:
        """Add a decision if it fits, and return whether it was added.

        The first decision always fits, so that every cycle makes progress.
        """
        return self._add(event, first=not self._events)

    def try_add_all_decisions(self, events: Sequence[Decision]) -> bool:
        """Add all of the decisions or none of them, and return whether they were added."""
        before = len(self._events), self.bytes, self._frames, dict(self._by_subject)
        if all(self._add(event, together=True) for event in events):
            return True
        count, self.bytes, self._frames, self._by_subject = before
        del self._events[count:]
        return False

    def fits_empty_cycle(self, events: Sequence[Decision]) -> bool:
        """Return whether the decisions would fit into an empty cycle."""
        empty = CycleBudget(self._policy, limits_decisions=self._limits_decisions)
        return empty.try_add_all_decisions(events)

    def _add(self, event: Decision, *, first: bool = False, together: bool = False) -> bool:
        """Add a decision if it fits or is the cycle's first, and return whether it was added."""
        subject, size = get_decision_subject(event), len(_encoder.encode(event)) + 1
        if size > LARGE_DECISION_BYTES and self._limits_decisions:
            shortened = shorten_decision(event)
            if shortened is None:
                # A gang must not start without one of its members.
                return not (together and isinstance(event, PodPlaced))
            event, size = shortened, len(_encoder.encode(shortened)) + 1
        before = self._by_subject.get(subject, 0)
        # Frames are split only between events, so assume that each frame is just half full.
        frames = (
            self._frames + (not before) + (before + size) // _HALF_FRAME - before // _HALF_FRAME
        )
        total = self.bytes + size
        if not first and (total > self._policy.cycle_bytes or frames > self._policy.cycle_frames):
            return False
        self._events.append(event)
        self._by_subject[subject], self.bytes, self._frames = before + size, total, frames
        return True
