"""An independent record of every stored message, from which the log is replayed.

It checks I6: every acknowledged message is in the log, byte for byte, and stays there. If an
injected fault loses messages that the replay has already read, the replay stops. The schedulers and
agents must then report the loss.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Final

import msgspec

from mcs.errors import BadFrame, LogLost
from mcs.events import codec
from mcs.events.frames import DecisionFrame, ObservationFrame
from mcs.ports import StoredMessage, Stream
from mcs.projections.serialization import serialize_state
from mcs.projections.state import State
from mcs.testing.event_log import MemoryBroker
from simulator.checkers.replay import ReplayChecker
from simulator.checkers.violations import Violations

Frame = ObservationFrame | DecisionFrame

INJECTED_STATE_DIGEST: Final = "stray"
"""The state digest that marks decisions which a fault injected, and which must have no effect."""


class Journal:
    """A broker observer that keeps a copy of every message and replays the copies.

    Attributes:
        checker: The listener that checks each replayed frame.
        replayed: The state that the replay has reached.
        listeners: Callbacks for each stored message and its frame. The frame is None if the message
            is unreadable or is an injected decision.
        damaged: Whether the log has lost messages.
        stopped: Whether the replay cannot continue.
        dumped: A serialized state from between two cycles, for checking restores.
    """

    def __init__(self, broker: MemoryBroker, violations: Violations) -> None:
        self.checker = ReplayChecker(violations)
        self.replayed = State(self.checker)
        self.listeners: list[Callable[[StoredMessage, Frame | None], None]] = []
        self.damaged = False
        self.stopped = False
        self._broker, self._violations = broker, violations
        self._kept: dict[Stream, list[StoredMessage]] = {stream: [] for stream in Stream}
        self._first = dict.fromkeys(Stream, 1)
        # This holds the subject, epoch and number of each stored observation frame.
        self._frame_numbers: set[tuple[str, int, int]] = set()
        # This holds the sequences of the frames that were stored without their preceding frame.
        self._after_gaps: set[int] = set()
        self.dumped = b""

    def begin(self) -> None:
        """Read existing messages, then observe new ones."""
        for name, stream in self._broker.streams.items():
            self._first[name] = stream.first
            for message in stream.messages:
                self.stored(name, message)
        self._broker.observers.append(self)

    # -- called by the broker ------------------------------------------------------------------

    def stored(self, stream: Stream, message: StoredMessage) -> None:
        """Keep a copy of a newly stored message, and pass it to the listeners."""
        self._kept[stream].append(message)
        frame = _decode_frame(stream, message)
        if isinstance(frame, ObservationFrame):
            # An agent's first frame has no epoch, because its own sequence becomes the epoch.
            epoch = frame.epoch or message.sequence
            self._frame_numbers.add((message.subject, epoch, frame.number))
            preceding = (message.subject, epoch, frame.number - 1)
            if frame.number and preceding not in self._frame_numbers:
                self._after_gaps.add(message.sequence)
        for listener in self.listeners:
            listener(message, frame)

    def trimmed(self, stream: Stream, first: int) -> None:
        """Ignore a regular trim, because the replay still needs the trimmed messages."""

    def lost(self, stream: Stream, last: int) -> None:
        """Drop the messages after sequence `last`, and stop the replay if it has read any."""
        kept = self._kept[stream]
        if not kept or kept[-1].sequence <= last:
            return
        del kept[max(0, last + 1 - self._first[stream]) :]
        state = self.replayed
        read = state.decided if stream is Stream.DECISIONS else state.observed
        self.damaged = True
        self.stopped = self.stopped or read.sequence > last

    # -- called by the world -------------------------------------------------------------------

    def check_acknowledged(
        self, process: str, stream: Stream, sequence: int, messages: Sequence[tuple[str, bytes]]
    ) -> None:
        """Check that the messages of an acknowledged append, ending at `sequence`, are stored."""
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
            elif stream is Stream.OBSERVATIONS and number in self._after_gaps:
                # A resync soon repairs the state, so the other checks rarely notice this loss.
                self._violations.add("I6", f"{append}, but its preceding frame was never stored")

    def get(self, stream: Stream, sequence: int) -> StoredMessage | None:
        """Return a message as it was originally stored, or None if there is none."""
        at = sequence - self._first[stream]
        return self._kept[stream][at] if 0 <= at < len(self._kept[stream]) else None

    def get_last_sequence(self, stream: Stream) -> int:
        """Return the sequence of the last message in a stream."""
        return self._first[stream] + len(self._kept[stream]) - 1

    def find_forged_resyncs(self) -> set[int]:
        """Return the sequences of the resyncs that one cluster forged in the name of another."""
        sequences = set()
        for stored in self._kept[Stream.OBSERVATIONS]:
            if b'"reason":"forged"' in stored.data:
                sequences.add(stored.sequence)
        return sequences

    # -- replay --------------------------------------------------------------------------------

    def replay_cycles(self) -> None:
        """Replay all stored cycles, each with the observations on which it is based."""
        while not self.stopped:
            try:
                if not self._step(self.replayed):
                    return
            except LogLost as error:
                self._stop("I3", str(error))

    def fold_to_end(self, state: State) -> None:
        """Fold the rest of the log into a state.

        Raises:
            LogLost: The state was not folded from this log.
        """
        while not self.stopped and self._step(state):
            pass
        self.fold_observations_to(state, self.get_last_sequence(Stream.OBSERVATIONS))

    def fold_observations_to(self, state: State, sequence: int) -> None:
        """Fold observations up to ``sequence``."""
        while state.observed.sequence < sequence and not self.stopped:
            stored = self.get(Stream.OBSERVATIONS, state.observed.sequence + 1)
            if stored is None:
                last = state.observed.sequence
                self._stop(
                    "I6", f"a decision is based on {sequence}, but observations end at {last}"
                )
                return
            state.observe(stored.sequence, stored.subject, stored.time_ns, stored.data)

    def _step(self, state: State) -> bool:
        """Fold the next decision frame, and return whether the replay can continue."""
        stored = self.get(Stream.DECISIONS, state.decided.sequence + 1)
        if stored is None:
            return False
        opened = state.verify_next_decision(stored.sequence, stored.subject, stored.data)
        if opened is None and f'"state_digest":"{INJECTED_STATE_DIGEST}"'.encode() in stored.data:
            return True
        # Apart from injected frames, only schedulers write decisions, so all must be readable.
        if opened is None:
            text = f"decision {stored.sequence} cannot be read, or breaks the chain of digests"
            self._stop("I4", text)
            return False
        frame, _ = opened
        self.fold_observations_to(state, frame.based_on)
        if self.stopped:
            return False
        # Dump at each cycle that is a power of two, so the last dump is from the log's second half.
        if state is self.replayed and not frame.index and not frame.cycle & (frame.cycle - 1):
            self.dumped = serialize_state(state)
        state.fold_decision_frame(stored.sequence, stored.subject, stored.data, frame)
        return True

    def check_messages_unchanged(self) -> None:
        """Check that the broker still has every untrimmed message, byte for byte (I6)."""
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


def _decode_frame(stream: Stream, message: StoredMessage) -> Frame | None:
    try:
        if stream is Stream.DECISIONS:
            frame = codec.decode_decision(message.subject, message.data)[0]
            return None if frame.state_digest == INJECTED_STATE_DIGEST else frame
        return codec.decode_observation(message.subject, message.data)[0]
    except (BadFrame, msgspec.DecodeError):
        return None
