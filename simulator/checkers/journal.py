"""Records every message when it is stored, and replays the log behind it.

I6  Acknowledged messages are in the log, byte for byte, and stay there. After an injected loss the
    replay ends if it had read further; processes must report that loss.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Final

import msgspec

from mcs.errors import BadFrame, LogLost
from mcs.events import codec
from mcs.events.frames import DecisionFrame, ObservationFrame
from mcs.ports import Stored, Stream
from mcs.projections.serialization import dump
from mcs.projections.state import State
from mcs.testing.event_log import MemoryBroker
from simulator.checkers.replay import ReplayChecker
from simulator.checkers.violations import Violations

Frame = ObservationFrame | DecisionFrame

STRAY: Final = "stray"
"""State digest of decisions that a fault stored: they must have no effect."""


class Journal:
    """Observes a broker. ``listeners`` are called for each message when it is stored; ``damaged``
    is set when messages are lost.
    """

    def __init__(self, broker: MemoryBroker, violations: Violations) -> None:
        self.checker = ReplayChecker(violations)
        self.replayed = State(self.checker)
        self.listeners: list[Callable[[Stored, Frame | None], None]] = []
        self.damaged = False
        self.stopped = False
        """The replay cannot continue."""
        self._broker, self._violations = broker, violations
        self._kept: dict[Stream, list[Stored]] = {stream: [] for stream in Stream}
        self._first = dict.fromkeys(Stream, 1)
        self.dumped = b""
        """A dump of the state between two cycles."""

    def begin(self) -> None:
        """Read existing messages, then observe new ones."""
        for name, stream in self._broker.streams.items():
            self._first[name] = stream.first
            for message in stream.messages:
                self.stored(name, message)
        self._broker.observers.append(self)

    # -- called by the broker ------------------------------------------------------------------

    def stored(self, stream: Stream, message: Stored) -> None:
        """See ``mcs.testing.event_log.Observer``."""
        self._kept[stream].append(message)
        frame = _frame(stream, message)
        for listener in self.listeners:
            listener(message, frame)

    def trimmed(self, stream: Stream, first: int) -> None:
        """See ``mcs.testing.event_log.Observer``."""

    def lost(self, stream: Stream, last: int) -> None:
        """See ``mcs.testing.event_log.Observer``."""
        kept = self._kept[stream]
        if not kept or kept[-1].sequence <= last:
            return
        del kept[max(0, last + 1 - self._first[stream]) :]
        state = self.replayed
        read = state.decided if stream is Stream.DECISIONS else state.observed
        self.damaged = True
        self.stopped = self.stopped or read.sequence > last

    # -- called by the world -------------------------------------------------------------------

    def acknowledged(
        self, process: str, stream: Stream, sequence: int, messages: Sequence[tuple[str, bytes]]
    ) -> None:
        """An append was acknowledged."""
        if self.damaged:
            return
        for number, (subject, data) in enumerate(messages, sequence - len(messages) + 1):
            kept = self.get(stream, number)
            append = f"{stream} {number} on {subject} was acknowledged to {process}"
            if kept is None:
                self._violations.add("I6", f"{append}, but is not stored")
            elif (kept.subject, kept.data) != (subject, data):
                self._violations.add(
                    "I6", f"{append}, but another message is stored, on {kept.subject}"
                )

    def get(self, stream: Stream, sequence: int) -> Stored | None:
        """A message as it was stored, or None."""
        at = sequence - self._first[stream]
        return self._kept[stream][at] if 0 <= at < len(self._kept[stream]) else None

    def last(self, stream: Stream) -> int:
        """The last sequence."""
        return self._first[stream] + len(self._kept[stream]) - 1

    def forged(self) -> set[int]:
        """Sequences of forged resyncs."""
        found = set()
        for stored in self._kept[Stream.OBSERVATIONS]:
            if b'"reason":"forged"' in stored.data:
                found.add(stored.sequence)
        return found

    # -- replay --------------------------------------------------------------------------------

    def follow(self) -> None:
        """Replay all stored cycles, each with the observations on which it is based."""
        while not self.stopped:
            try:
                if not self._step(self.replayed):
                    return
            except LogLost as error:
                self._stop("I3", str(error))

    def end_of(self, state: State) -> None:
        """Fold a state from its position to the end of the log.

        Raises:
            LogLost: the state is not from this log.
        """
        while not self.stopped and self._step(state):
            pass
        self.observe_to(state, self.last(Stream.OBSERVATIONS))

    def observe_to(self, state: State, sequence: int) -> None:
        """Fold observations up to ``sequence``."""
        while state.observed.sequence < sequence and not self.stopped:
            stored = self.get(Stream.OBSERVATIONS, state.observed.sequence + 1)
            if stored is None:
                last = state.observed.sequence
                self._stop("I6", f"a decision is based on {sequence}, observations end at {last}")
                return
            state.observe(stored.sequence, stored.subject, stored.time_ns, stored.data)

    def _step(self, state: State) -> bool:
        """Fold the next frame of a cycle; returns False if there is none."""
        stored = self.get(Stream.DECISIONS, state.decided.sequence + 1)
        if stored is None:
            return False
        opened = state.open(stored.sequence, stored.subject, stored.data)
        if opened is None and f'"state_digest":"{STRAY}"'.encode() in stored.data:
            return True
        if opened is None:  # only schedulers write here
            text = f"decision {stored.sequence} cannot be read, or breaks the chain of digests"
            self._stop("I4", text)
            return False
        frame, _ = opened
        self.observe_to(state, frame.based_on)
        if self.stopped:
            return False
        # At each power of two: the last dump is from the middle of the log or later.
        if state is self.replayed and not frame.index and not frame.cycle & (frame.cycle - 1):
            self.dumped = dump(state)
        state.decide(stored.sequence, stored.subject, stored.data, frame)
        return True

    def check_kept(self) -> None:
        """I6: stored messages are still there, byte for byte."""
        for name, kept in self._kept.items():
            stream = self._broker.streams.get(name)
            for message in kept:
                if stream is None or message.sequence < stream.first:
                    continue
                if stream.get(message.sequence) != message:
                    text = f"{name} {message.sequence} ({message.subject}) has changed"
                    self._violations.add("I6", text)

    def _stop(self, invariant: str, text: str) -> None:
        self.stopped = True
        if not self.damaged:
            self._violations.add(invariant, text)


def _frame(stream: Stream, message: Stored) -> Frame | None:
    try:
        if stream is Stream.DECISIONS:
            frame = codec.decode_decision(message.subject, message.data)[0]
            return None if frame.state_digest == STRAY else frame
        return codec.decode_observation(message.subject, message.data)[0]
    except (BadFrame, msgspec.DecodeError):
        return None
