"""The scheduler's state: all projections, log time, and the positions in both streams.

Fold cycles of decisions in order, and before each the observations up to its ``based_on``. Two
states that fold the same log have the same digest at every cycle.
"""

from __future__ import annotations

from typing import Final, NamedTuple

import msgspec

from mcs.errors import BadFrame, LogLost
from mcs.events import codec
from mcs.events.event import LogPosition
from mcs.events.frames import DecisionFrame, ObservationFrame, digest, running_digest
from mcs.events.observations import OperatorCommanded, Unknown, Verb
from mcs.names import CLOCK, OPERATOR
from mcs.projections.added_fields import always_hashed, omit_added_defaults
from mcs.projections.decision_folds import fold_decisions
from mcs.projections.digest import combine_digests
from mcs.projections.membership import FrameAdmission
from mcs.projections.observation_folds import OBSERVATION_FOLDS
from mcs.projections.tables import ProjectionTables

RULES: Final = 1
"""Version of the rules for folding and deciding. Raise it with any change by which the same log is
folded or decided differently.
"""

_NS_PER_MS: Final = 1_000_000
_NOT_AGENTS: Final = frozenset({OPERATOR, CLOCK})


MAX_SKIPPED: Final = 64
"""Kinds and writers of skipped events that are counted separately: bad input must not fill the
memory.
"""
_OTHERS: Final = "others"
_NOT_ADMITTED: Final = {
    FrameAdmission.NAME_CONFLICT: "join with the name of another cluster",
    FrameAdmission.FOREIGN: "frame of an epoch without a join",
}


@always_hashed("count sequence subject writers")
class Skipped(msgspec.Struct):
    """How many events or frames of one kind were skipped, the last such message, and how many are
    of each writer: a cluster, or ``decisions``.
    """

    count: int = 0
    sequence: int = 0
    subject: str = ""
    writers: dict[str, int] = {}


class DecodedObservation(NamedTuple):
    """A decoded message of OBSERVATIONS, as listeners receive it.

    Attributes:
        digest: The digest of the subject and the data. It is empty unless an agent wrote the frame.
    """

    sequence: int
    subject: str
    digest: str
    frame: ObservationFrame


class DecodedDecision(NamedTuple):
    """A decoded message of DECISIONS with its stored bytes, as listeners receive it."""

    sequence: int
    subject: str
    data: bytes
    frame: DecisionFrame


class Listener:
    """An object that a `State` calls for each frame that it folds.

    Override the methods that you need, and pass the listener to `State.add_listener`. A listener
    keeps its results in its own attributes and must leave the state as it found it, so that any
    listeners can be combined. It is not called for messages that are skipped as unreadable or
    foreign.
    """

    def on_attach(self, state: State) -> None:
        """Take over what the state already contains when the listener is added to it."""

    def before_observation(self, state: State, message: DecodedObservation) -> None:
        """Handle an observation frame whose events are not folded yet.

        The position and the time of the state already include the message.
        """

    def after_observation(
        self, state: State, message: DecodedObservation, admission: FrameAdmission | None
    ) -> None:
        """Handle an observation frame that was just folded.

        Args:
            state: The state that includes the frame.
            message: The frame and its position.
            admission: Whether the frame of an agent was accepted, or why it was ignored. It is None
                for operator commands and clock ticks.
        """

    def before_decision(self, state: State, message: DecodedDecision) -> None:
        """Handle a decision frame that is not folded yet."""

    def after_decision(self, state: State, message: DecodedDecision) -> None:
        """Handle a decision frame that was just folded."""


class State(ProjectionTables):
    """All projections, folded up to ``observed`` and ``decided``.

    ``elapsed_ms`` is log time: the sum of the gaps between observations, each limited to
    ``policy.max_gap_s``, so that an outage of the log makes nothing late.

    ``tip`` is the digest of the last decision frame that belongs to the chain, ``foreign`` that of
    a later message that does not.
    """

    # The default is on the class, so that a state without listeners has no attribute but its data.
    # Tests and the simulator compare states attribute by attribute.
    _listeners: tuple[Listener, ...] = ()

    def __init__(self, *listeners: Listener) -> None:
        super().__init__()
        self.cycle = 0
        self.longest_gap_ms = 0
        self.commands: dict[str, None] = {}
        self.skipped: dict[str, Skipped] = {}
        self.tip = ""
        self.foreign = ""
        self.lasts: dict[str, LogPosition] = {}
        for listener in listeners:
            self.add_listener(listener)

    def add_listener(self, listener: Listener) -> None:
        """Call a listener for each frame from now on, after the listeners added before it."""
        self._listeners = (*self._listeners, listener)
        listener.on_attach(self)

    @property
    def position(self) -> int:
        """How many messages of both streams were folded."""
        return self.decided.sequence + self.observed.sequence

    def observe(self, sequence: int, subject: str, time_ns: int, data: bytes) -> None:
        """Fold one message of OBSERVATIONS.

        Raises:
            LogLost: its sequence is not the next one.
        """
        if sequence != self.observed.sequence + 1:
            raise LogLost(f"OBSERVATIONS {sequence} does not follow {self.observed.sequence}")
        seen = running_digest(self.observed.digest, sequence, subject, time_ns, data)
        self.observed = LogPosition(sequence=sequence, digest=seen)
        self._advance(time_ns)
        try:
            frame, unknown = codec.decode_observation(subject, data)
        except BadFrame:
            self._skip("unreadable frame", sequence, subject)
            return
        for event in unknown:
            self._skip(f"unreadable event {event.named}", sequence, subject)
        frame_digest = "" if frame.cluster in _NOT_AGENTS else digest(subject, data)
        # This is the hottest path of the scheduler, so it builds no message without listeners.
        listeners = self._listeners
        if listeners:
            message = DecodedObservation(sequence, subject, frame_digest, frame)
            for listener in listeners:
                listener.before_observation(self, message)
        admission = None
        if frame_digest:
            admission = self._admit(frame, sequence, subject, frame_digest)
        elif frame.cluster == OPERATOR:
            self._command(frame, sequence, subject)
        for listener in listeners:
            listener.after_observation(self, message, admission)

    def open(
        self, sequence: int, subject: str, data: bytes
    ) -> tuple[DecisionFrame, tuple[Unknown, ...]] | None:
        """Decode the next message of DECISIONS, before the observations that it is based on; None
        if it does not continue the chain. Then it is foreign: it is skipped and counted, and must
        have no effect, since it may command anything.

        Raises:
            LogLost: messages are missing, or the chain continues from one that is foreign: so the
                log has changed or lost the message before that.
        """
        if sequence != self.decided.sequence + 1:
            raise LogLost(f"DECISIONS {sequence} does not follow {self.decided.sequence}")
        try:
            frame, unknown = codec.decode_decision(subject, data)
        except BadFrame:
            frame, unknown = None, ()
        if frame is not None and frame.previous == self.tip:
            for event in unknown:
                self._skip(f"unreadable decision {event.named}", sequence, subject)
            return frame, unknown
        if frame is not None and frame.previous and frame.previous == self.foreign:
            raise LogLost(
                f"DECISIONS {sequence} follows a message that does not belong there: the chain of "
                f"digests is broken (expected {self.tip or 'none'}, found {frame.previous})"
            )
        self.foreign = digest(subject, data)
        self.decided = LogPosition(sequence=sequence, digest=self.foreign)
        self._skip("foreign decision", sequence, subject)
        return None

    def decide(self, sequence: int, subject: str, data: bytes, frame: DecisionFrame) -> None:
        """Fold one frame of DECISIONS that ``open`` returned; ``data`` are its bytes."""
        listeners = self._listeners
        if listeners:
            message = DecodedDecision(sequence, subject, data, frame)
            for listener in listeners:
                listener.before_decision(self, message)
        self.tip, self.foreign = digest(subject, data), ""
        self.decided = self.lasts[subject] = LogPosition(sequence=sequence, digest=self.tip)
        self.cycle = frame.cycle
        fold_decisions(self, frame.events, sequence)
        for listener in listeners:
            listener.after_decision(self, message)

    def digest(self) -> str:
        """Digest of the whole state, between two cycles."""
        scalars = (
            self.elapsed_ms,
            self.now_ns,
            self.term,
            self.rules,
            self.schema,
            self.policy,
            self.compaction,
            list(self.commands),
            sorted(self.skipped.items()),
            *([self.rests.known] if self.rests.known else ()),  # versions before schema 2 have none
            *([self.outdated] if self.outdated else ()),  # nor this
        )
        return combine_digests(
            self.membership.digest(),
            *self.inventory.digest(),
            self.objects.digest(),
            self.backlog.digest(),
            self.ledger.digest(),
            msgspec.json.encode(omit_added_defaults(scalars), order="sorted").decode(),
        )

    def _advance(self, time_ns: int) -> None:
        if self.now_ns:
            gap_ms = (time_ns - self.now_ns) // _NS_PER_MS
            if gap_ms <= 0:
                return  # nearly always: many messages per millisecond
            self.longest_gap_ms = max(self.longest_gap_ms, gap_ms)
            self.elapsed_ms += min(gap_ms, self.policy.max_gap_s * 1000)
            self.backlog.queue.advance(self.elapsed_ms)
        else:
            self.compaction.since_ns = time_ns
        # Rounded down to milliseconds, so that many short gaps add up.
        self.now_ns = time_ns - time_ns % _NS_PER_MS

    def _skip(self, kind: str, sequence: int, subject: str) -> None:
        if kind not in self.skipped and len(self.skipped) >= MAX_SKIPPED:
            kind = _OTHERS
        entry = self.skipped.setdefault(kind, Skipped())
        entry.count, entry.sequence, entry.subject = entry.count + 1, sequence, subject
        writer = subject.split(".")[2] if subject.startswith("mcs.obs.") else "decisions"
        if writer not in entry.writers and len(entry.writers) >= MAX_SKIPPED:
            writer = _OTHERS
        entry.writers[writer] = entry.writers.get(writer, 0) + 1

    def _admit(
        self, frame: ObservationFrame, sequence: int, subject: str, frame_digest: str
    ) -> FrameAdmission:
        admission = self.membership.admit(frame, sequence, frame_digest, self.elapsed_ms)
        if admission is not FrameAdmission.ACCEPTED:
            if problem := _NOT_ADMITTED.get(admission):
                self._skip(problem, sequence, subject)
            return admission
        channel = self.membership.members[frame.cluster].channels[frame.channel]
        for event in frame.events:
            if problem := OBSERVATION_FOLDS[type(event)](self, frame, channel.resync, event):
                self._skip(problem, sequence, subject)
        return admission

    def _command(self, frame: ObservationFrame, sequence: int, subject: str) -> None:
        for event in frame.events:
            if not isinstance(event, OperatorCommanded) or event.id in self.commands:
                continue
            if event.verb != frame.channel:  # permissions are granted by subject
                self._skip("command on another verb's subject", sequence, subject)
                continue
            self.commands[event.id] = None
            self.membership.command(event)
            if event.verb is Verb.RELEASE:
                self.backlog.request_release(event.cluster, event.namespace, event.name)
            elif event.verb is Verb.ERASE:
                self.compaction.demanded_by = event.by or "unknown user"
