"""Verifies a log message by message, for `mcs verify`.

The auditor checks the digest chains of every frame. Where the scheduler's state is known, it also
recomputes each cycle and compares the result with the stored frames. A broken chain ends the
verification, because all later differences would follow from the first one. An observation that no
agent can have written is reported, but verification continues, because the log itself is intact.
"""

from __future__ import annotations

from typing import Final

import msgspec

from mcs.decisions.recomputation import (
    CycleReproducibility,
    find_leadership_claim_error,
    get_cycle_reproducibility,
    get_cycle_versions,
    recompute_cycle,
)
from mcs.errors import BadFrame, BadSubject
from mcs.events import codec, subjects
from mcs.events.checkpoints import Checkpoint
from mcs.events.event import LogPosition
from mcs.events.frames import DecisionFrame, ObservationFrame, digest, running_digest
from mcs.events.observations import ClusterHeartbeat, UnknownEvent
from mcs.names import CLOCK, OPERATOR
from mcs.ports import StoredMessage, Stream
from mcs.projections.frame_origins import FrameSequenceChecker, FrameSequenceStatus
from mcs.projections.state import DecodedObservation, Listener, State
from mcs.query.audit.findings import (
    CheckpointComparison,
    LogDifference,
    LogDifferenceKind,
    VerificationFindings,
)
from mcs.query.audit.frame_chain import DecisionDigestChain, FrameCheckError

# The auditor lists at most this many differences, and only counts any further ones.
_MAX_LISTED_DIFFERENCES: Final = 20
# A heartbeat reports the digest of the last decision that its agent has read. The auditor keeps
# this many recent decision digests to compare with such reports.
_MAX_KEPT_DIGESTS: Final = 100_000


class VerificationFailed(Exception):
    """The log is damaged in a way that prevents verifying any later message."""

    def __init__(self, difference: LogDifference) -> None:
        super().__init__(difference.message)
        self.difference = difference


class _FrameForwarder(Listener):
    """A listener that passes agents' frames to the auditor, so that each is decoded only once."""

    def __init__(self, auditor: LogAuditor) -> None:
        self._auditor = auditor

    def before_observation(self, _state: State, message: DecodedObservation) -> None:
        """Pass an observation frame to the auditor if an agent wrote the frame.

        Frames with clock ticks or operator commands are not passed on.
        """
        if message.frame.cluster not in {CLOCK, OPERATOR}:
            self._auditor.check_written_by_agent(message.frame, message.sequence, message.digest)


class LogAuditor:
    """A verifier of the log, which is fed each message in the order that schedulers fold.

    Attributes:
        findings: The counts and the differences so far.
        chain: The digest chain of the DECISIONS stream.
        observed: The position of the last observation that was checked.
        reported_ahead: The decisions that heartbeats report but that were not read yet. Maps each
            sequence to the reported digest and the heartbeat's message.
    """

    def __init__(
        self,
        *,
        heads: tuple[int, int] = (1, 1),
        end: int,
        expected: Checkpoint | None = None,
        start: State | None = None,
    ) -> None:
        """Prepare to verify a log from its first messages.

        Args:
            heads: The first sequences of DECISIONS and OBSERVATIONS.
            end: The last sequence of OBSERVATIONS.
            expected: A checkpoint that the log must contain.
            start: The state of a snapshot. It allows the cycles after it to be recomputed even
                though earlier observations were trimmed.
        """
        check = CheckpointComparison.NOT_ASKED if expected is None else CheckpointComparison.AGREES
        self.findings = VerificationFindings(checkpoint_check=check)
        self.chain = DecisionDigestChain(heads[0])
        self.observed = LogPosition(sequence=heads[1] - 1)
        self.reported_ahead: dict[int, tuple[str, StoredMessage]] = {}
        self._heads = heads
        self._end = end
        self._expected = expected or Checkpoint()
        self._start = start
        self._state: State | None = State(_FrameForwarder(self)) if heads == (1, 1) else None
        # The auditor computes a running digest over all observations. If the OBSERVATIONS stream
        # was trimmed, the starting value of that digest is unknown. The auditor then takes the
        # value from the first decision frame that it reads.
        self._is_digest_known = heads[1] == 1
        self._origins = FrameSequenceChecker(heads[1])
        # Each decision frame contains the digest of the previous frame. This list collects the
        # messages in DECISIONS that break that chain. The next valid frame shows whether they are
        # harmless writes by another NATS client, or whether the log is damaged.
        self._suspects: list[LogDifference] = []
        self._digests: dict[int, str] = {}
        # The next two fields describe the cycle that is being verified. `_recomputed` holds the
        # messages that the auditor recomputed for the cycle. `_reproducibility` says whether this
        # version of mcs is able to recompute the cycle.
        self._recomputed: tuple[tuple[str, bytes], ...] | None = None
        self._reproducibility = CycleReproducibility.FOREIGN_RULES
        # After a frame with decisions that this version cannot read, the folded state may differ
        # from the scheduler's state, so later cycles are not recomputed.
        self._has_unknown_events = False
        self._is_state_unreliable = False
        self._current = StoredMessage(sequence=0, subject="", time_ns=0, data=b"")

    @property
    def checkpoint(self) -> Checkpoint:
        """The checkpoint of everything that was verified so far."""
        return Checkpoint(decided=self.chain.decided, observed=self.observed)

    def verify_observation(self, message: StoredMessage) -> None:
        """Check and fold the next message of OBSERVATIONS.

        Raises:
            VerificationFailed: A message is missing, or the expected checkpoint differs.
        """
        self._current = message
        sequence = self.observed.sequence + 1
        if message.sequence != sequence:
            raise self._build_failure(_build_gap_error(Stream.OBSERVATIONS, sequence, message))
        if self._state is not None:
            self._state.observe(message.sequence, message.subject, message.time_ns, message.data)
            self.observed = self._state.observed
        else:
            self._advance_without_state(message)
            self._check_without_state(message)
        self.findings.counts.observations += 1
        if sequence == self._expected.observed.sequence:
            self._compare_checkpoint(Stream.OBSERVATIONS, self.observed, self._expected.observed)

    def read_decision(self, stored: StoredMessage) -> DecisionFrame | None:
        """Decode the next message of DECISIONS, and check its digests of earlier frames.

        Afterwards, call `verify_observation` up to the frame's `based_on`, and then call
        `verify_decision`.

        Returns:
            The frame, or None if the message does not continue the chain. Later messages show
            whether such a message is a harmless foreign write or a sign of damage.

        Raises:
            VerificationFailed: The log is damaged.
        """
        self._current = stored
        sequence = self.chain.decided.sequence + 1
        frame: DecisionFrame | None = None
        unknown: tuple[UnknownEvent, ...] = ()
        try:
            if stored.sequence != sequence:
                raise _build_gap_error(Stream.DECISIONS, sequence, stored)
            try:
                subjects.parse_decision(stored.subject)
                frame, unknown = codec.decode_decision(stored.subject, stored.data)
            except (BadFrame, BadSubject) as error:
                message = f"decision frame {sequence} cannot be read: {error}"
                raise FrameCheckError(LogDifferenceKind.UNREADABLE, message) from error
            self.chain.check(stored, frame, end=self._end)
        except FrameCheckError as error:
            if error.flaw not in {LogDifferenceKind.UNREADABLE, LogDifferenceKind.CHAIN}:
                raise self._build_failure(error) from error
            self._add_suspect(stored, frame, self._build_difference(error))
            return None
        # `_suspects` holds the invalid messages since the last valid frame. The current frame
        # contains the digest of that valid frame, which shows that the scheduler ignored those
        # messages too. Report them as writes by another NATS client.
        for difference in self._suspects:
            message = f"decision {difference.sequence} was not written by a scheduler "
            message += "and has no effect: "
            message += difference.message
            self.add_difference(
                msgspec.structs.replace(difference, flaw=LogDifferenceKind.FOREIGN, message=message)
            )
        self._suspects.clear()
        if self._state is not None and unknown:
            self._state.verify_next_decision(stored.sequence, stored.subject, stored.data)
        self._has_unknown_events = bool(unknown)
        return frame

    def verify_decision(self, message: StoredMessage, frame: DecisionFrame) -> None:
        """Compare a stored decision frame with the recomputed frame, and then fold it.

        `frame` is the result of `read_decision` for `message`.

        Raises:
            VerificationFailed: The frame or the expected checkpoint differs.
        """
        self._current = message
        try:
            if frame.index == 0:
                self._begin_cycle(frame)
            if self._recomputed is not None:
                self._compare(message, frame, self._recomputed)
        except FrameCheckError as error:
            raise self._build_failure(error) from error
        if self._state is not None:
            self._state.fold_decision_frame(message.sequence, message.subject, message.data, frame)
        self._is_state_unreliable = self._is_state_unreliable or self._has_unknown_events
        self.chain.add(message, frame)
        self._check_references(message)
        self._count(frame)

    def verify_end_of_log(self) -> None:
        """Check that nothing is missing at the end, after both streams were read.

        Raises:
            VerificationFailed: The log ends with an invalid frame, inside a cycle, or before the
                expected checkpoint.
        """
        if self._suspects:
            raise VerificationFailed(self._suspects[0])
        if problem := self.chain.describe_incomplete_cycle():
            message = f"DECISIONS ends inside a cycle: {problem}; its end is missing"
            raise self._build_failure_at_end(
                LogDifferenceKind.INCOMPLETE, Stream.DECISIONS, message
            )
        self._check_checkpoint_range(
            Stream.DECISIONS, self.chain.decided, self._expected.decided, self._heads[0]
        )
        self._check_checkpoint_range(
            Stream.OBSERVATIONS, self.observed, self._expected.observed, self._heads[1]
        )

    def collect_findings(self) -> VerificationFindings:
        """Return the findings up to the end of the log, or up to where verification stopped."""
        if self._state is not None:
            skipped = self._state.skipped.items()
            self.findings.counts.skipped = {name: each.count for name, each in sorted(skipped)}
        findings, expected = self.findings, self._expected
        findings.checkpoint = self.checkpoint
        findings.cycle = self.chain.last_complete_cycle
        reached = self.observed.sequence >= expected.observed.sequence
        reached = reached and self.chain.decided.sequence >= expected.decided.sequence
        if findings.checkpoint_check is CheckpointComparison.AGREES and not reached:
            findings.checkpoint_check = CheckpointComparison.NOT_REACHED
        return findings

    def check_written_by_agent(
        self, frame: ObservationFrame, sequence: int, frame_digest: str
    ) -> None:
        """Check that an observation frame came from an agent, and count retries and gaps."""
        judgement, counts = (
            self._origins.classify(frame, sequence, frame_digest),
            self.findings.counts,
        )
        match judgement.origin:
            case FrameSequenceStatus.NEXT:
                pass
            case FrameSequenceStatus.RETRIED:
                counts.retried += 1
            case FrameSequenceStatus.LATE:
                counts.late += 1
            case FrameSequenceStatus.GAP:
                counts.gaps += 1
            case FrameSequenceStatus.FOREIGN:
                message = (
                    f"observation {sequence} was not written by an agent: it {judgement.problem}"
                )
                self._report(LogDifferenceKind.FOREIGN, message)
        if frame.channel == subjects.CLUSTER:
            for event in frame.events:
                if isinstance(event, ClusterHeartbeat) and event.decision.sequence:
                    self._check_heartbeat(frame.cluster, event.decision)

    def add_difference(self, difference: LogDifference) -> None:
        """Record a difference, or only count it if the list of differences is full."""
        if len(self.findings.differences) < _MAX_LISTED_DIFFERENCES:
            self.findings.differences.append(difference)
        else:
            self.findings.more += 1

    def _add_suspect(
        self, stored: StoredMessage, frame: DecisionFrame | None, difference: LogDifference
    ) -> None:
        """Skip a message of DECISIONS that breaks the digest chain, and remember it.

        Such a message is a suspect until a later frame shows whether the log is damaged.

        Raises:
            VerificationFailed: The message is chained to the previous suspect. A scheduler
                therefore wrote that suspect, and the log was changed before it.
        """
        if self._suspects and frame is not None and frame.previous == self.chain.decided.digest:
            raise VerificationFailed(self._suspects[0])
        self._suspects.append(difference)
        if self._state is not None:
            self._state.verify_next_decision(stored.sequence, stored.subject, stored.data)
        self.chain.skip(stored)
        self._check_references(stored)

    def _check_references(self, stored: StoredMessage) -> None:
        """Compare a decision's digest with the heartbeats and the checkpoint that refer to it."""
        self._record_digest()
        if stored.sequence == self._expected.decided.sequence:
            self._compare_checkpoint(Stream.DECISIONS, self.chain.decided, self._expected.decided)

    def _advance_without_state(self, stored: StoredMessage) -> None:
        """Update the position and cumulative digest of OBSERVATIONS without folding.

        This is needed in a trimmed log until a snapshot provides a state.
        """
        seen = ""
        if self._is_digest_known:
            message = (stored.sequence, stored.subject, stored.time_ns, stored.data)
            seen = running_digest(self.observed.digest, *message)
        self.observed = LogPosition(sequence=stored.sequence, digest=seen)

    def _check_without_state(self, stored: StoredMessage) -> None:
        """Check that an agent wrote an observation, without folding the observation.

        This is needed in a trimmed log until a snapshot provides a state.
        """
        try:
            frame, _ = codec.decode_observation(stored.subject, stored.data)
        except BadFrame:
            return
        if frame.cluster not in {CLOCK, OPERATOR}:
            self.check_written_by_agent(frame, stored.sequence, digest(stored.subject, stored.data))

    def _begin_cycle(self, frame: DecisionFrame) -> None:
        """Recompute the cycle that begins with this frame, if that is possible."""
        self._recomputed = None
        counts = self.findings.counts
        counts.cycles += 1
        if self.observed.sequence == frame.based_on:
            self._check_observed(frame)
        self._adopt_snapshot(frame)
        if self._state is None:
            counts.chain_only += 1
            return
        self._reproducibility = get_cycle_reproducibility(self._state, frame)
        if self._is_state_unreliable:
            self._reproducibility = CycleReproducibility.FOREIGN_RULES
        match self._reproducibility:
            case CycleReproducibility.FOREIGN_RULES:
                rules, _ = get_cycle_versions(self._state, frame)
                counts.other_rules[rules] = counts.other_rules.get(rules, 0) + 1
                return
            case CycleReproducibility.CLAIMED:
                if problem := find_leadership_claim_error(self._state, frame):
                    raise FrameCheckError(
                        LogDifferenceKind.CLAIM,
                        f"cycle {frame.cycle} is not a valid first cycle of a term: {problem}",
                    )
            case CycleReproducibility.DECIDED:
                pass
        self._recomputed = recompute_cycle(self._state, frame).messages

    def _check_observed(self, frame: DecisionFrame) -> None:
        """Check that the cycle was based on the same observations that the log contains."""
        if not self._is_digest_known:
            # The oldest observations were trimmed from the log, so the auditor cannot compute the
            # digest of all observations itself. Start from the digest that is recorded in the first
            # remaining cycle.
            self.observed = LogPosition(sequence=frame.based_on, digest=frame.observations_digest)
            self._is_digest_known = True
        elif frame.observations_digest != self.observed.digest:
            since = self.chain.last_observation_sequence
            message = (
                f"cycle {frame.cycle} was based on different observations than the log contains "
                f"({_format_range(since, frame.based_on)}): "
                "one was removed, changed, swapped or added"
            )
            expected = msgspec.structs.replace(frame, observations_digest=self.observed.digest)
            raise FrameCheckError(LogDifferenceKind.OBSERVED, message, codec.encode(expected))

    def _adopt_snapshot(self, frame: DecisionFrame) -> None:
        """Start folding from the snapshot if the frame's cycle was decided in its state."""
        start, position = self._start, self.chain.decided
        if not position.digest:
            # The previous frame was trimmed from the log, so take its digest from this frame's
            # `previous` field.
            position = LogPosition(sequence=position.sequence, digest=frame.previous)
        if self._state is not None or start is None or start.decided != position:
            return
        if start.observed == self.observed and start.digest() == frame.state_digest:
            self._state = start
            start.add_listener(_FrameForwarder(self))

    def _compare(
        self, stored: StoredMessage, frame: DecisionFrame, recomputed: tuple[tuple[str, bytes], ...]
    ) -> None:
        """Raise `FrameCheckError` unless a stored frame equals the recomputed one byte for byte."""
        subject, data = recomputed[frame.index] if frame.index < len(recomputed) else ("", None)
        if (subject, data) == (stored.subject, stored.data):
            return
        expected = None if data is None else codec.decode_decision(subject, data)[0]
        if expected is not None and _only_state_differs(expected, frame):
            flaw, message = (
                LogDifferenceKind.STATE,
                "was decided in a state that differs from the replayed state",
            )
        elif self._reproducibility is CycleReproducibility.DECIDED:
            flaw, message = (
                LogDifferenceKind.DECISION,
                "has decisions that differ from the recomputed ones",
            )
        else:
            flaw, message = LogDifferenceKind.CLAIM, "is not a valid first cycle of a term"
        if data is not None and subject != stored.subject:
            message += f" (expected on {subject}, found on {stored.subject})"
        raise FrameCheckError(flaw, f"cycle {frame.cycle} {message}", data)

    def _check_heartbeat(self, source: str, decision: LogPosition) -> None:
        """Check that the log contains the decision that a heartbeat reports as read."""
        if decision.sequence > self.chain.decided.sequence:
            self.reported_ahead.setdefault(decision.sequence, (decision.digest, self._current))
            return
        known = self._digests.get(decision.sequence)
        if known is not None and known != decision.digest:
            message = f"the agent of {source} read decision {decision.sequence} with the digest "
            self._report(
                LogDifferenceKind.LOST, f"{message}{decision.digest}, but the log has {known}"
            )

    def _record_digest(self) -> None:
        """Remember the last decision's digest, and check any heartbeat that reported it."""
        sequence, stored_digest = self.chain.decided.sequence, self.chain.decided.digest
        self._digests[sequence] = stored_digest
        self._digests.pop(sequence - _MAX_KEPT_DIGESTS, None)
        reported = self.reported_ahead.pop(sequence, None)
        if reported is not None and reported[0] != stored_digest:
            message = (
                f"observation {reported[1].sequence} reports decision {sequence} with the digest "
            )
            self._report(
                LogDifferenceKind.LOST, f"{message}{reported[0]}, but the log has {stored_digest}"
            )

    def _count(self, frame: DecisionFrame) -> None:
        """Count a verified frame, and also its cycle if this is the cycle's last frame."""
        counts = self.findings.counts
        counts.decision_frames += 1
        counts.decisions += len(frame.events)
        if self._recomputed is None:
            return
        is_last_frame = frame.index + 1 == frame.count
        if self._reproducibility is CycleReproducibility.DECIDED:
            counts.derived_decisions += len(frame.events)
            counts.derived += is_last_frame
        else:
            counts.claims += is_last_frame

    def _compare_checkpoint(
        self, stream: Stream, position: LogPosition, wanted: LogPosition
    ) -> None:
        """Check that a stream's digest equals the digest in the expected checkpoint."""
        if position == wanted:
            return
        if not position.digest:
            self.findings.checkpoint_check = CheckpointComparison.OUT_OF_REACH
            return
        self.findings.checkpoint_check = CheckpointComparison.DIFFERS
        message = (
            f"{stream} differs from the expected checkpoint at or before {position.sequence}: "
        )
        message += f"expected digest {wanted.digest}, found {position.digest}"
        raise self._build_failure(FrameCheckError(LogDifferenceKind.CHECKPOINT, message))

    def _check_checkpoint_range(
        self, stream: Stream, position: LogPosition, wanted: LogPosition, head: int
    ) -> None:
        """Check that the expected checkpoint lies between a stream's first and last message."""
        if wanted.sequence > position.sequence:
            self.findings.checkpoint_check = CheckpointComparison.DIFFERS
            message = f"{stream} ends at {position.sequence}, before the expected checkpoint at "
            message += f"{wanted.sequence}: its end is missing"
            raise self._build_failure_at_end(LogDifferenceKind.CHECKPOINT, stream, message)
        if (
            0 < wanted.sequence < head
            and self.findings.checkpoint_check is CheckpointComparison.AGREES
        ):
            self.findings.checkpoint_check = CheckpointComparison.OUT_OF_REACH

    def _report(self, flaw: LogDifferenceKind, message: str) -> None:
        self.add_difference(self._build_difference(FrameCheckError(flaw, message)))

    def _build_failure(self, error: FrameCheckError) -> VerificationFailed:
        return VerificationFailed(self._build_difference(error))

    def _build_difference(self, error: FrameCheckError) -> LogDifference:
        stored = self._current
        stream = Stream.of(stored.subject)
        is_decision = stream is Stream.DECISIONS
        sequence = stored.sequence
        if error.flaw is LogDifferenceKind.MISSING:
            sequence = (self.chain.decided if is_decision else self.observed).sequence + 1
        return LogDifference(
            flaw=error.flaw,
            stream=stream,
            sequence=sequence,
            subject=stored.subject,
            cycle=self.chain.last_complete_cycle + 1 if is_decision else self.chain.cycle,
            message=error.message,
            expected=error.expected,
            found=stored.data,
            since=self.chain.last_observation_sequence,
            until=self.observed.sequence,
        )

    def _build_failure_at_end(
        self, flaw: LogDifferenceKind, stream: Stream, message: str
    ) -> VerificationFailed:
        position = self.chain.decided if stream is Stream.DECISIONS else self.observed
        return VerificationFailed(
            LogDifference(
                flaw=flaw,
                stream=stream,
                sequence=position.sequence + 1,
                cycle=self.chain.cycle,
                message=message,
                since=self.chain.last_observation_sequence,
                until=self.observed.sequence,
            )
        )


def _only_state_differs(expected: DecisionFrame, found: DecisionFrame) -> bool:
    return (
        expected != found
        and msgspec.structs.replace(found, state_digest=expected.state_digest) == expected
    )


def _format_range(since: int, until: int) -> str:
    """Format the sequences `since + 1` to `until`, or 1 to `until` if the two are equal."""
    match until - since:
        case 0:
            return f"1 to {until}"
        case 1:
            return f"number {until}"
        case _:
            return f"{since + 1} to {until}"


def _build_gap_error(stream: Stream, sequence: int, stored: StoredMessage) -> FrameCheckError:
    return FrameCheckError(
        LogDifferenceKind.MISSING,
        f"{stream} {sequence} is missing: the next message is {stored.sequence}",
    )
