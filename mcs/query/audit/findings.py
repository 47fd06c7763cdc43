"""The findings of `mcs verify`: what was checked, and which differences were found."""

from __future__ import annotations

from enum import StrEnum

import msgspec

from mcs.events.checkpoints import Checkpoint
from mcs.ports import Stream


class LogDifferenceKind(StrEnum):
    """The type of a problem that `mcs verify` found in a log, such as a missing message.

    Attributes:
        MISSING: A stream has a gap in its sequences.
        UNREADABLE: A message of DECISIONS is not a valid decision frame.
        CHAIN: A frame is not chained to the previous frame of the stream.
        SUBJECT: A frame is not chained to the previous frame on its subject.
        CYCLE: A frame's term, cycle, index or count is out of order.
        INCOMPLETE: Some frames of a cycle are missing.
        BASED_ON: A cycle's `based_on` decreases, or is beyond the end of OBSERVATIONS.
        OBSERVED: The scheduler had read different observations than the log contains.
        STATE: The scheduler's state differed from the replayed state.
        DECISION: The stored decisions differ from the recomputed ones.
        CLAIM: The first cycle of a term is invalid.
        FOREIGN: A message was written by neither an agent nor a scheduler.
        LOST: An agent has read a decision that the log does not contain.
        CHECKPOINT: The log does not contain the expected checkpoint.
    """

    MISSING = "missing"
    UNREADABLE = "unreadable"
    CHAIN = "chain"
    SUBJECT = "subject"
    CYCLE = "cycle"
    INCOMPLETE = "incomplete"
    BASED_ON = "based on"
    OBSERVED = "observed"
    STATE = "state"
    DECISION = "decision"
    CLAIM = "claim"
    FOREIGN = "foreign"
    LOST = "lost"
    CHECKPOINT = "checkpoint"


class LogDifference(msgspec.Struct, frozen=True, kw_only=True):
    """One difference between the stored log and what verification expected.

    Attributes:
        flaw: The kind of the difference.
        sequence: The sequence of the affected message in `stream`. If the end of the stream is
            missing, this is the first missing sequence.
        message: A sentence that describes the difference.
        expected: The expected frame as JSON, if it is known.
        found: The stored frame as JSON, if there is one.
        since: The observation after which the events that led to the difference begin.
        until: The last observation that led to the difference.
    """

    flaw: LogDifferenceKind
    stream: Stream
    sequence: int
    subject: str = ""
    cycle: int = 0
    message: str
    expected: bytes | None = None
    found: bytes | None = None
    since: int = 0
    until: int = 0


class CheckpointComparison(StrEnum):
    """The result of comparing the log with an expected checkpoint.

    Attributes:
        NOT_ASKED: No checkpoint was given.
        AGREES: The log contains the checkpoint.
        MANIFEST: No checkpoint was given, but the export contains the one in its own manifest.
        DIFFERS: The log does not contain the checkpoint.
        NOT_REACHED: Verification stopped at a difference before the checkpoint.
        OUT_OF_REACH: The checkpoint cannot be compared, because its messages were trimmed.
    """

    NOT_ASKED = "not asked"
    AGREES = "agrees"
    MANIFEST = "manifest"
    DIFFERS = "differs"
    NOT_REACHED = "not reached"
    OUT_OF_REACH = "out of reach"


class VerificationCounts(msgspec.Struct, kw_only=True):
    """The numbers of messages and cycles that were verified. The field names are JSON keys.

    Attributes:
        observations: The messages in OBSERVATIONS.
        decision_frames: The frames in DECISIONS.
        decisions: The events in those frames.
        cycles: All cycles.
        derived: The cycles that were recomputed and are equal byte for byte.
        derived_decisions: The events in the recomputed cycles.
        claims: The verified cycles in which a scheduler began its term.
        other_rules: The cycles that this version cannot recompute, by the version of their rules.
        chain_only: The cycles of which only the digest chain was checked, because the observations
            that their state depends on were trimmed.
        retried: The observations that were stored twice.
        late: The observations from an epoch that had already ended.
        gaps: The gaps in a channel, each of which requires a full resync.
        skipped: The skipped events and frames, by reason.
    """

    observations: int = 0
    decision_frames: int = 0
    decisions: int = 0
    cycles: int = 0
    derived: int = 0
    derived_decisions: int = 0
    claims: int = 0
    other_rules: dict[int, int] = {}
    chain_only: int = 0
    retried: int = 0
    late: int = 0
    gaps: int = 0
    skipped: dict[str, int] = {}


class VerificationFindings(msgspec.Struct, kw_only=True):
    """The counts and the differences that verifying a log has produced.

    Attributes:
        counts: How much was verified.
        differences: The first differences that were found.
        more: The number of further differences, which are not listed.
        checkpoint_check: Whether the log contains the expected checkpoint.
        checkpoint: The checkpoint of the log up to where verification ended.
        cycle: The last cycle that was verified completely.
        newest_s: The age of the newest cycle when verification began, or None without cycles.
        heads: The first sequences of DECISIONS and OBSERVATIONS.
        begins_ns: The Unix time of the first decision.
        erased_by: The operator who requested the erasure of earlier events, if any.
    """

    counts: VerificationCounts = msgspec.field(default_factory=VerificationCounts)
    differences: list[LogDifference] = []
    more: int = 0
    checkpoint_check: CheckpointComparison = CheckpointComparison.NOT_ASKED
    checkpoint: Checkpoint = Checkpoint()
    cycle: int = 0
    newest_s: float | None = None
    heads: tuple[int, int] = (1, 1)
    begins_ns: int = 0
    erased_by: str = ""

    @property
    def has_no_differences(self) -> bool:
        """Whether verification found no difference between the stored and the expected log."""
        return not self.differences

    @property
    def is_fully_verified(self) -> bool:
        """Whether the log has no differences and no check had to be skipped.

        Checks are skipped for cycles whose observations were trimmed, or that were decided under
        another version of the scheduling rules. A trim can also prevent the comparison with the
        expected checkpoint.
        """
        counts = self.counts
        out_of_reach = self.checkpoint_check is CheckpointComparison.OUT_OF_REACH
        return self.has_no_differences and not (
            counts.other_rules or counts.chain_only or out_of_reach
        )
