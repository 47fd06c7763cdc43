"""Verifies a log message by message (``mcs verify``).

It checks the digest chains of every frame and, where the state is known, derives each cycle again
and compares. A broken chain ends the verification, since all later differences would follow from
the first. Observations that no agent can have written are only reported: the log itself is intact.
"""

from __future__ import annotations

from typing import Final

import msgspec

from mcs.decisions.recomputation import (
    Reproducibility,
    find_claim_problem,
    get_cycle_versions,
    get_reproducibility,
    recompute_cycle,
)
from mcs.errors import BadFrame, BadSubject
from mcs.events import codec, subjects
from mcs.events.checkpoints import Checkpoint
from mcs.events.event import LogPosition
from mcs.events.frames import DecisionFrame, ObservationFrame, digest, running_digest
from mcs.events.observations import ClusterHeartbeat, Unknown
from mcs.names import CLOCK, OPERATOR
from mcs.ports import Stored, Stream
from mcs.projections.frame_origins import FrameOrigin, FrameOriginChecker
from mcs.projections.state import DecodedObservation, Listener, State
from mcs.query.audit.findings import CheckpointCheck, Findings, Flaw, LogDifference
from mcs.query.audit.frame_chain import FrameChain, FrameError

_LISTED: Final = 20  # differences that are shown; the others are only counted
_REMEMBERED: Final = 100_000  # decisions whose digests are kept for heartbeats that name them


class VerificationFailed(Exception):
    """The log is damaged; verification ends here."""

    def __init__(self, difference: LogDifference) -> None:
        super().__init__(difference.words)
        self.difference = difference


class _FrameForwarder(Listener):
    """A listener that passes agents' frames to the auditor, so that each is decoded only once."""

    def __init__(self, auditor: Auditor) -> None:
        self._auditor = auditor

    def before_observation(self, _state: State, message: DecodedObservation) -> None:
        """Have the auditor check the frame if an agent wrote it."""
        if message.frame.cluster not in {CLOCK, OPERATOR}:
            self._auditor.meet(message.frame, message.sequence, message.digest)


class Auditor:
    """Takes each message once, in the order in which schedulers fold them; collects ``findings``.

    ``heads``: the first sequences of DECISIONS and OBSERVATIONS; ``end``: the last of the latter.
    ``start`` is a snapshot's state: decisions after it can be derived although earlier observations
    were trimmed.
    """

    def __init__(
        self,
        *,
        heads: tuple[int, int] = (1, 1),
        end: int,
        expected: Checkpoint | None = None,
        start: State | None = None,
    ) -> None:
        check = CheckpointCheck.NOT_ASKED if expected is None else CheckpointCheck.AGREES
        self.findings = Findings(checkpoint_check=check)
        self.chain = FrameChain(heads[0])
        self.observed = LogPosition(sequence=heads[1] - 1)
        self.named: dict[int, tuple[str, Stored]] = {}  # decisions ahead that heartbeats name
        self._heads = heads
        self._end = end
        self._expected = expected or Checkpoint()
        self._start = start
        self._state: State | None = State(_FrameForwarder(self)) if heads == (1, 1) else None
        self._anchored = heads[1] == 1  # whether the running digest is known
        self._lineage = FrameOriginChecker(heads[1])
        self._suspects: list[
            LogDifference
        ] = []  # the last messages, if they do not continue the chain
        self._digests: dict[int, str] = {}
        self._due: tuple[tuple[str, bytes], ...] | None = None  # the open cycle, derived
        self._kind = Reproducibility.FOREIGN_RULES  # of the open cycle
        self._unknown = False  # the open frame holds decisions that this version cannot read
        self._tainted = False  # after such a frame the state is a guess
        self._now = Stored(sequence=0, subject="", time_ns=0, data=b"")

    @property
    def checkpoint(self) -> Checkpoint:
        """The checkpoint of everything that was verified so far."""
        return Checkpoint(decided=self.chain.decided, observed=self.observed)

    def observe(self, stored: Stored) -> None:
        """The next message of OBSERVATIONS. Raises VerificationFailed."""
        self._now = stored
        sequence = self.observed.sequence + 1
        if stored.sequence != sequence:
            raise self._differs(_missing(Stream.OBSERVATIONS, sequence, stored))
        if self._state is not None:
            self._state.observe(stored.sequence, stored.subject, stored.time_ns, stored.data)
            self.observed = self._state.observed
        else:
            self._pass(stored)
            self._judge(stored)
        self.findings.counts.observations += 1
        if sequence == self._expected.observed.sequence:
            self._hold(Stream.OBSERVATIONS, self.observed, self._expected.observed)

    def open(self, stored: Stored) -> DecisionFrame | None:
        """Check the chains of the next message of DECISIONS; then call ``observe`` up to its
        ``based_on``, and ``decide``. None: it may be foreign, which the next message shows. Raises
        VerificationFailed.
        """
        self._now = stored
        sequence = self.chain.decided.sequence + 1
        frame: DecisionFrame | None = None
        unknown: tuple[Unknown, ...] = ()
        try:
            if stored.sequence != sequence:
                raise _missing(Stream.DECISIONS, sequence, stored)
            try:
                subjects.parse_decision(stored.subject)
                frame, unknown = codec.decode_decision(stored.subject, stored.data)
            except (BadFrame, BadSubject) as error:
                words = f"decision frame {sequence} cannot be read: {error}"
                raise FrameError(Flaw.UNREADABLE, words) from error
            self.chain.check(stored, frame, end=self._end)
        except FrameError as broken:
            if broken.flaw not in {Flaw.UNREADABLE, Flaw.CHAIN}:
                raise self._differs(broken) from broken
            self._suspect(stored, frame, self._difference(broken))
            return None
        for difference in self._suspects:
            words = f"decision {difference.sequence} is no scheduler's, and has no effect: "
            words += difference.words
            self.note(msgspec.structs.replace(difference, flaw=Flaw.FOREIGN, words=words))
        self._suspects.clear()
        if self._state is not None and unknown:
            self._state.open(stored.sequence, stored.subject, stored.data)
        self._unknown = bool(unknown)
        return frame

    def decide(self, stored: Stored, frame: DecisionFrame) -> None:
        """Derive and compare the frame that was opened. Raises VerificationFailed."""
        self._now = stored
        try:
            if frame.index == 0:
                self._begin(frame)
            if self._due is not None:
                self._compare(stored, frame, self._due)
        except FrameError as broken:
            raise self._differs(broken) from broken
        if self._state is not None:
            self._state.decide(stored.sequence, stored.subject, stored.data, frame)
        self._tainted = self._tainted or self._unknown
        self.chain.add(stored, frame)
        self._passed(stored)
        self._count(frame)

    def finish(self) -> None:
        """Both logs were read to their ends. Raises VerificationFailed."""
        if self._suspects:
            raise VerificationFailed(self._suspects[0])
        if problem := self.chain.whole():
            words = f"DECISIONS ends inside a cycle: {problem}; its end is missing"
            raise self._at_end(Flaw.INCOMPLETE, Stream.DECISIONS, words)
        self._reach(Stream.DECISIONS, self.chain.decided, self._expected.decided, self._heads[0])
        self._reach(Stream.OBSERVATIONS, self.observed, self._expected.observed, self._heads[1])

    def settle(self) -> Findings:
        """The findings up to the end, or up to the first difference."""
        if self._state is not None:
            skipped = self._state.skipped.items()
            self.findings.counts.skipped = {name: each.count for name, each in sorted(skipped)}
        findings, expected = self.findings, self._expected
        findings.checkpoint = self.checkpoint
        findings.cycle = self.chain.whole_cycles
        reached = self.observed.sequence >= expected.observed.sequence
        reached = reached and self.chain.decided.sequence >= expected.decided.sequence
        if findings.checkpoint_check is CheckpointCheck.AGREES and not reached:
            findings.checkpoint_check = CheckpointCheck.NOT_REACHED
        return findings

    def meet(self, frame: ObservationFrame, sequence: int, frame_digest: str) -> None:
        """Check that an agent wrote a cluster's frame, and in which order."""
        judgement, counts = (
            self._lineage.classify(frame, sequence, frame_digest),
            self.findings.counts,
        )
        match judgement.origin:
            case FrameOrigin.NEXT:  # nearly always
                pass
            case FrameOrigin.RETRIED:
                counts.retried += 1
            case FrameOrigin.LATE:
                counts.late += 1
            case FrameOrigin.GAP:
                counts.gaps += 1
            case FrameOrigin.FOREIGN:
                words = f"observation {sequence} is no agent's: it {judgement.problem}"
                self._note(Flaw.FOREIGN, words)
        if frame.channel == subjects.CLUSTER:
            for event in frame.events:
                if isinstance(event, ClusterHeartbeat) and event.decision.sequence:
                    self._hear(frame.cluster, event.decision)

    def note(self, difference: LogDifference) -> None:
        """Add a difference; after the first few they are only counted."""
        if len(self.findings.differences) < _LISTED:
            self.findings.differences.append(difference)
        else:
            self.findings.more += 1

    def _suspect(
        self, stored: Stored, frame: DecisionFrame | None, difference: LogDifference
    ) -> None:
        """Pass a message of DECISIONS that does not continue the chain. If the next one follows it
        nevertheless, the log was changed before it. Raises VerificationFailed.
        """
        if self._suspects and frame is not None and frame.previous == self.chain.decided.digest:
            raise VerificationFailed(self._suspects[0])
        self._suspects.append(difference)
        if self._state is not None:
            self._state.open(stored.sequence, stored.subject, stored.data)
        self.chain.skip(stored)
        self._passed(stored)

    def _passed(self, stored: Stored) -> None:
        """Compare a message of DECISIONS with heartbeats and the checkpoint that name it."""
        self._remember()
        if stored.sequence == self._expected.decided.sequence:
            self._hold(Stream.DECISIONS, self.chain.decided, self._expected.decided)

    def _pass(self, stored: Stored) -> None:
        """Take an observation while the state is not known."""
        seen = ""
        if self._anchored:
            message = (stored.sequence, stored.subject, stored.time_ns, stored.data)
            seen = running_digest(self.observed.digest, *message)
        self.observed = LogPosition(sequence=stored.sequence, digest=seen)

    def _judge(self, stored: Stored) -> None:
        """Decode and check an observation that no state was given."""
        try:
            frame, _ = codec.decode_observation(stored.subject, stored.data)
        except BadFrame:
            return
        if frame.cluster not in {CLOCK, OPERATOR}:
            self.meet(frame, stored.sequence, digest(stored.subject, stored.data))

    def _begin(self, frame: DecisionFrame) -> None:
        """Derive the cycle whose first frame this is."""
        self._due = None
        counts = self.findings.counts
        counts.cycles += 1
        if self.observed.sequence == frame.based_on:
            self._check_observed(frame)
        self._arrive(frame)
        if self._state is None:
            counts.chain_only += 1
            return
        self._kind = get_reproducibility(self._state, frame)
        if self._tainted:
            self._kind = Reproducibility.FOREIGN_RULES
        match self._kind:
            case Reproducibility.FOREIGN_RULES:
                rules, _ = get_cycle_versions(self._state, frame)
                counts.other_rules[rules] = counts.other_rules.get(rules, 0) + 1
                return
            case Reproducibility.CLAIMED:
                if problem := find_claim_problem(self._state, frame):
                    raise FrameError(Flaw.CLAIM, f"cycle {frame.cycle}: {problem}")
            case Reproducibility.DECIDED:
                pass
        self._due = recompute_cycle(self._state, frame).messages

    def _check_observed(self, frame: DecisionFrame) -> None:
        """Check that the cycle was based on the observations that the log holds."""
        if not self._anchored:  # after a trimmed head, the first cycle's digest is taken
            self.observed = LogPosition(sequence=frame.based_on, digest=frame.observations_digest)
            self._anchored = True
        elif frame.observations_digest != self.observed.digest:
            since = self.chain.based_on
            words = (
                f"cycle {frame.cycle} was based on other observations: of those here, "
                f"{_span(since, frame.based_on)}, one was removed, changed, swapped or added"
            )
            expected = msgspec.structs.replace(frame, observations_digest=self.observed.digest)
            raise FrameError(Flaw.OBSERVED, words, codec.encode(expected))

    def _arrive(self, frame: DecisionFrame) -> None:
        """Continue from the snapshot once its cycle is reached, if its digests are the log's."""
        start, here = self._start, self.chain.decided
        if not here.digest:  # the log begins here: this frame names the digest of the one before
            here = LogPosition(sequence=here.sequence, digest=frame.previous)
        if self._state is not None or start is None or start.decided != here:
            return
        if start.observed == self.observed and start.digest() == frame.state_digest:
            self._state = start
            start.add_listener(_FrameForwarder(self))

    def _compare(
        self, stored: Stored, frame: DecisionFrame, due: tuple[tuple[str, bytes], ...]
    ) -> None:
        subject, data = due[frame.index] if frame.index < len(due) else ("", None)
        if (subject, data) == (stored.subject, stored.data):
            return
        expected = None if data is None else codec.decode_decision(subject, data)[0]
        if expected is not None and _only_state_differs(expected, frame):
            flaw, words = (
                Flaw.STATE,
                "was decided in another state than the log's",
            )
        elif self._kind is Reproducibility.DECIDED:
            flaw, words = Flaw.DECISION, "has other decisions than those derived from the log"
        else:
            flaw, words = Flaw.CLAIM, "is not the first cycle of a term as schedulers write it"
        if data is not None and subject != stored.subject:
            words += f" (expected on {subject}, found on {stored.subject})"
        raise FrameError(flaw, f"cycle {frame.cycle} {words}", data)

    def _hear(self, source: str, decision: LogPosition) -> None:
        """Check that the log holds the decision that a heartbeat names."""
        if decision.sequence > self.chain.decided.sequence:
            self.named.setdefault(decision.sequence, (decision.digest, self._now))
            return
        known = self._digests.get(decision.sequence)
        if known is not None and known != decision.digest:
            words = f"the agent of {source} read decision {decision.sequence} with the digest "
            self._note(Flaw.LOST, f"{words}{decision.digest}, the log has {known}")

    def _remember(self) -> None:
        sequence, found = self.chain.decided.sequence, self.chain.decided.digest
        self._digests[sequence] = found
        self._digests.pop(sequence - _REMEMBERED, None)
        named = self.named.pop(sequence, None)
        if named is not None and named[0] != found:
            words = f"observation {named[1].sequence} names decision {sequence} with the digest "
            self._note(Flaw.LOST, f"{words}{named[0]}, the log has {found}")

    def _count(self, frame: DecisionFrame) -> None:
        """Count a frame without differences, and its cycle with the last frame."""
        counts = self.findings.counts
        counts.decision_frames += 1
        counts.decisions += len(frame.events)
        if self._due is None:
            return
        whole = frame.index + 1 == frame.count
        if self._kind is Reproducibility.DECIDED:
            counts.derived_decisions += len(frame.events)
            counts.derived += whole
        else:
            counts.claims += whole

    def _hold(self, stream: Stream, here: LogPosition, wanted: LogPosition) -> None:
        """Compare a stream with the expected checkpoint, at the checkpoint's position."""
        if here == wanted:
            return
        if not here.digest:
            self.findings.checkpoint_check = CheckpointCheck.OUT_OF_REACH
            return
        self.findings.checkpoint_check = CheckpointCheck.DIFFERS
        words = f"{stream} differs from the expected checkpoint at or before {here.sequence}: "
        words += f"expected digest {wanted.digest}, found {here.digest}"
        raise self._differs(FrameError(Flaw.CHECKPOINT, words))

    def _reach(self, stream: Stream, here: LogPosition, wanted: LogPosition, head: int) -> None:
        """Whether a stream begins before the expected checkpoint and ends after it."""
        if wanted.sequence > here.sequence:
            self.findings.checkpoint_check = CheckpointCheck.DIFFERS
            words = f"{stream} ends at {here.sequence}, before the expected checkpoint at "
            words += f"{wanted.sequence}: its end is missing"
            raise self._at_end(Flaw.CHECKPOINT, stream, words)
        if 0 < wanted.sequence < head and self.findings.checkpoint_check is CheckpointCheck.AGREES:
            self.findings.checkpoint_check = CheckpointCheck.OUT_OF_REACH

    def _note(self, flaw: Flaw, words: str) -> None:
        self.note(self._difference(FrameError(flaw, words)))

    def _differs(self, broken: FrameError) -> VerificationFailed:
        return VerificationFailed(self._difference(broken))

    def _difference(self, broken: FrameError) -> LogDifference:
        now = self._now
        stream = Stream.of(now.subject)
        decision = stream is Stream.DECISIONS
        sequence = now.sequence
        if broken.flaw is Flaw.MISSING:
            sequence = (self.chain.decided if decision else self.observed).sequence + 1
        return LogDifference(
            flaw=broken.flaw,
            stream=stream,
            sequence=sequence,
            subject=now.subject,
            cycle=self.chain.whole_cycles + 1 if decision else self.chain.cycle,
            words=broken.words,
            expected=broken.expected,
            found=now.data,
            since=self.chain.based_on,
            until=self.observed.sequence,
        )

    def _at_end(self, flaw: Flaw, stream: Stream, words: str) -> VerificationFailed:
        here = self.chain.decided if stream is Stream.DECISIONS else self.observed
        return VerificationFailed(
            LogDifference(
                flaw=flaw,
                stream=stream,
                sequence=here.sequence + 1,
                cycle=self.chain.cycle,
                words=words,
                since=self.chain.based_on,
                until=self.observed.sequence,
            )
        )


def _only_state_differs(expected: DecisionFrame, found: DecisionFrame) -> bool:
    return (
        expected != found
        and msgspec.structs.replace(found, state_digest=expected.state_digest) == expected
    )


def _span(since: int, until: int) -> str:
    """The observations after ``since``, as text; if there are none, all of them."""
    match until - since:
        case 0:
            return f"1 to {until}"
        case 1:
            return f"number {until}"
        case _:
            return f"{since + 1} to {until}"


def _missing(stream: Stream, sequence: int, stored: Stored) -> FrameError:
    return FrameError(
        Flaw.MISSING, f"{stream} {sequence} is missing: the next message is {stored.sequence}"
    )
