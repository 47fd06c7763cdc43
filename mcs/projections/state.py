"""The scheduler's state: all projections, the current time, and the position in both streams.

Fold the cycles of decisions in order, and before each cycle the observations up to its `based_on`.
Two states that fold the same log have the same digest at every cycle.

The descriptions of skipped events in this module are data. They are part of the state digest and of
snapshots, so they must not be reworded.
"""

from __future__ import annotations

from typing import Final, NamedTuple

import msgspec

from mcs.errors import BadFrame, LogLost
from mcs.events import codec, subjects
from mcs.events.event import LogPosition
from mcs.events.frames import DecisionFrame, ObservationFrame, digest, running_digest
from mcs.events.observations import OperatorAction, OperatorCommanded, UnknownEvent
from mcs.names import CLOCK, OPERATOR
from mcs.projections.added_fields import mark_fields_always_hashed, omit_new_fields_at_default
from mcs.projections.decision_folds import fold_decisions
from mcs.projections.digest import combine_digests
from mcs.projections.group_runs import merge_incomplete_runs
from mcs.projections.membership import FrameAdmission
from mcs.projections.observation_folds import OBSERVATION_FOLDS
from mcs.projections.tables import ProjectionTables

RULES: Final = 1
"""The version of the rules for folding and deciding.

Increment it with every change that makes the same log fold to a different state or lead to
different decisions.
"""

_NS_PER_MS: Final = 1_000_000
_NOT_AGENTS: Final = frozenset({OPERATOR, CLOCK})


MAX_SKIPPED: Final = 64
"""The maximum number of reasons, and of writers, for which skipped events are counted separately.

The limit prevents bad input from exhausting memory.
"""
_OTHERS: Final = "others"
_NOT_ADMITTED: Final = {
    FrameAdmission.NAME_CONFLICT: "join with the name of another cluster",
    FrameAdmission.FOREIGN: "frame of an epoch without a join",
}


@mark_fields_always_hashed("count sequence subject writers")
class SkippedEventStatistics(msgspec.Struct):
    """Statistics about the events or frames that were skipped for one reason.

    Attributes:
        count: The total number of skipped events or frames.
        sequence: The sequence of the last affected message.
        subject: The subject of the last affected message.
        writers: The count for each writer, which is a cluster name or `decisions`.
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
        """Initialize the listener from the current state, when it is added to a `State`."""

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
    """The state of a federation, which results from folding the log up to some position.

    `observed` and `decided` hold that position. Timeouts use `elapsed_ms`, the log time. It is the
    sum of the gaps between observations, each capped at `policy.max_gap_s`, so that an outage of
    the log does not make timeouts expire.

    Attributes:
        cycle: The number of the last folded cycle.
        longest_gap_ms: The longest gap between two observations.
        commands: The ids of the folded operator commands, as an ordered set.
        skipped: Statistics about skipped events and frames, by reason.
        tip: The digest of the last decision frame in the hash chain.
        foreign: The digest of the last decision message if it is not in the chain, or else "".
        lasts: The position of the last decision frame on each subject.
    """

    # The empty default is a class attribute, so that it does not appear among the instance
    # attributes. Tests and the simulator compare two states by their instance attributes.
    _listeners: tuple[Listener, ...] = ()

    def __init__(self, *listeners: Listener) -> None:
        super().__init__()
        self.cycle = 0
        self.longest_gap_ms = 0
        self.commands: dict[str, None] = {}
        self.skipped: dict[str, SkippedEventStatistics] = {}
        self.tip = ""
        self.foreign = ""
        self.lasts: dict[str, LogPosition] = {}
        for listener in listeners:
            self.add_listener(listener)

    def add_listener(self, listener: Listener) -> None:
        """Register a listener for all future frames. Listeners run in the order they were added."""
        self._listeners = (*self._listeners, listener)
        listener.on_attach(self)

    @property
    def position(self) -> int:
        """The total number of messages that were folded from both streams."""
        return self.decided.sequence + self.observed.sequence

    def observe(self, sequence: int, subject: str, time_ns: int, data: bytes) -> None:
        """Fold one message of the OBSERVATIONS stream.

        Raises:
            LogLost: The message does not have the next sequence.
        """
        if sequence != self.observed.sequence + 1:
            raise LogLost(
                f"OBSERVATIONS has a gap or is out of order: expected message "
                f"{self.observed.sequence + 1}, but got message {sequence}"
            )
        seen = running_digest(self.observed.digest, sequence, subject, time_ns, data)
        self.observed = LogPosition(sequence=sequence, digest=seen)
        self._advance_time(time_ns)
        try:
            frame, unknown = codec.decode_observation(subject, data)
        except BadFrame:
            self._skip("unreadable frame", sequence, subject)
            return
        for event in unknown:
            self._skip(f"unreadable event {event.named}", sequence, subject)
        frame_digest = "" if frame.cluster in _NOT_AGENTS else digest(subject, data)
        # This is the scheduler's hottest code path, so the `DecodedObservation` is built only if
        # there are listeners to receive it.
        listeners = self._listeners
        if listeners:
            message = DecodedObservation(sequence, subject, frame_digest, frame)
            for listener in listeners:
                listener.before_observation(self, message)
        admission = None
        if frame_digest:
            admission = self._admit(frame, sequence, subject, frame_digest)
        elif frame.cluster == OPERATOR:
            self._fold_commands(frame, sequence, subject)
        for listener in listeners:
            listener.after_observation(self, message, admission)

    def verify_next_decision(
        self, sequence: int, subject: str, data: bytes
    ) -> tuple[DecisionFrame, tuple[UnknownEvent, ...]] | None:
        """Decode the next message of DECISIONS, and check that it continues the hash chain.

        Call this before folding the observations that the message is based on. A message outside
        the chain is *foreign*. It is counted as skipped and must have no other effect, because it
        could contain arbitrary decisions.

        Returns:
            The frame and its unreadable events, or None if the message is foreign.

        Raises:
            LogLost: Messages are missing, or the chain continues from a foreign message. The latter
                means that an earlier message was changed or lost.
        """
        if sequence != self.decided.sequence + 1:
            raise LogLost(
                f"DECISIONS has a gap or is out of order: expected message "
                f"{self.decided.sequence + 1}, but got message {sequence}"
            )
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
                f"the chain of digests is broken: decision {sequence} names an invalid message as "
                f"its predecessor (expected digest {self.tip or 'none'}, found {frame.previous})"
            )
        self.foreign = digest(subject, data)
        self.decided = LogPosition(sequence=sequence, digest=self.foreign)
        self._skip("foreign decision", sequence, subject)
        return None

    def fold_decision_frame(
        self, sequence: int, subject: str, data: bytes, frame: DecisionFrame
    ) -> None:
        """Fold a frame of DECISIONS, after `verify_next_decision` has accepted it.

        `data` is the stored message.
        """
        listeners = self._listeners
        if listeners:
            message = DecodedDecision(sequence, subject, data, frame)
            for listener in listeners:
                listener.before_decision(self, message)
        self.tip, self.foreign = digest(subject, data), ""
        self.decided = self.lasts[subject] = LogPosition(sequence=sequence, digest=self.tip)
        self.cycle = frame.cycle
        fold_decisions(self, frame.events, sequence)
        if subject != subjects.GLOBAL_DECISIONS:
            self._count_pod_events(frame)
        for listener in listeners:
            listener.after_decision(self, message)

    def digest(self) -> str:
        """Compute the digest of the complete state. Call this only between two cycles."""
        # The policy and the reservations do not need `omit`, because events and their parts are
        # always encoded without their default values.
        omit = omit_new_fields_at_default
        scalars = (
            self.elapsed_ms,
            self.now_ns,
            self.term,
            self.rules,
            self.schema,
            self.policy,
            omit(self.compaction),
            list(self.commands),
            omit(sorted(self.skipped.items())),
            # Versions before event schema 2 did not hash the back-offs or the `outdated` flag. Both
            # are omitted while they are unset, so that the digests in older logs still match.
            *([omit(self.rests.known)] if self.rests.known else ()),
            *([self.outdated] if self.outdated else ()),
            *([omit(self.failed_gangs)] if self.failed_gangs else ()),
            *([self.node_reservations] if self.node_reservations else ()),
            *([self.last_cycle_ms] if self.last_cycle_ms else ()),
            *([self.exempted_ms] if self.exempted_ms else ()),
            *([self.exempted_uids] if self.exempted_uids else ()),
            *([self.scheduler_build] if self.scheduler_build else ()),
        )
        return combine_digests(
            self.membership.digest(),
            *self.inventory.digest(),
            self.objects.digest(),
            self.backlog.digest() + self.groups.digest(),
            self.ledger.digest() + self.lifetimes.digest(),
            msgspec.json.encode(scalars, order="sorted").decode(),
        )

    def _advance_time(self, time_ns: int) -> None:
        """Advance the state's clock to the time at which NATS stored an observation."""
        if self.now_ns:
            gap_ms = (time_ns - self.now_ns) // _NS_PER_MS
            if gap_ms <= 0:
                # In a busy log, observations often arrive less than a millisecond apart. The
                # state's clock counts whole milliseconds, so it does not advance.
                return
            self.longest_gap_ms = max(self.longest_gap_ms, gap_ms)
            self.elapsed_ms += min(gap_ms, self.policy.max_gap_s * 1000)
            self.backlog.queue.advance_time(self.elapsed_ms)
            merge_incomplete_runs(self.backlog)
        else:
            self.compaction.since_ns = time_ns
        # The state's clock counts whole milliseconds, so round the time down. The fraction that is
        # cut off becomes part of the interval to the next observation. Many short intervals
        # therefore still add up to the correct elapsed time.
        self.now_ns = time_ns - time_ns % _NS_PER_MS

    def _skip(self, kind: str, sequence: int, subject: str) -> None:
        if kind not in self.skipped and len(self.skipped) >= MAX_SKIPPED:
            kind = _OTHERS
        entry = self.skipped.setdefault(kind, SkippedEventStatistics())
        entry.count, entry.sequence, entry.subject = entry.count + 1, sequence, subject
        writer = subject.split(".")[2] if subject.startswith("mcs.obs.") else "decisions"
        if writer not in entry.writers and len(entry.writers) >= MAX_SKIPPED:
            writer = _OTHERS
        entry.writers[writer] = entry.writers.get(writer, 0) + 1

    def _admit(
        self, frame: ObservationFrame, sequence: int, subject: str, frame_digest: str
    ) -> FrameAdmission:
        """Fold an agent's frame if it is the next one on its channel, and return the outcome."""
        admission = self.membership.admit_frame(frame, sequence, frame_digest, self.elapsed_ms)
        if admission is not FrameAdmission.ACCEPTED:
            if problem := _NOT_ADMITTED.get(admission):
                self._skip(problem, sequence, subject)
            return admission
        channel = self.membership.members[frame.cluster].channels[frame.channel]
        for event in frame.events:
            if problem := OBSERVATION_FOLDS[type(event)](self, frame, channel.resync, event):
                self._skip(problem, sequence, subject)
        if subjects.delegate_source(frame.channel) is not None:
            self._count_pod_events(frame)
        return admission

    def _count_pod_events(self, frame: ObservationFrame | DecisionFrame) -> None:
        if self.features.start_summaries:
            self.compaction.pod_events += len(frame.events)

    def _fold_commands(self, frame: ObservationFrame, sequence: int, subject: str) -> None:
        """Fold the operator commands in a frame, and ignore any that were already folded."""
        for event in frame.events:
            if not isinstance(event, OperatorCommanded) or event.id in self.commands:
                continue
            # Each type of operator command has its own NATS subject, and NATS grants permissions
            # per subject. A user could bypass those permissions by publishing a command on the
            # subject of another type. Skip such a command.
            if event.verb != frame.channel:
                self._skip("command on another verb's subject", sequence, subject)
                continue
            self.commands[event.id] = None
            self.membership.apply_command(event)
            if event.verb is OperatorAction.RELEASE:
                self.backlog.request_release(event.cluster, event.namespace, event.name)
            elif event.verb is OperatorAction.ERASE:
                self.compaction.demanded_by = event.by or "unknown user"
