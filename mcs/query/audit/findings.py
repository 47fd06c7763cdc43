"""The result of ``mcs verify``: counts, and each difference with both versions."""

from __future__ import annotations

from enum import StrEnum

import msgspec

from mcs.events.checkpoints import Checkpoint
from mcs.ports import Stream


class Flaw(StrEnum):
    """Kinds of damage in a log."""

    MISSING = "missing"  # a sequence is not there
    UNREADABLE = "unreadable"  # not a decision frame
    CHAIN = "chain"  # it does not follow the frame before it in the stream
    SUBJECT = "subject"  # it does not follow the frame before it on its subject
    CYCLE = "cycle"  # term, cycle, index or count are not the next ones
    INCOMPLETE = "incomplete"  # a part of a cycle is missing
    BASED_ON = "based on"  # it decreases, or is beyond the end of OBSERVATIONS
    OBSERVED = "observed"  # its scheduler had read other observations
    STATE = "state"  # its scheduler had another state
    DECISION = "decision"  # the rules derive other decisions
    CLAIM = "claim"  # no scheduler begins a term like this
    FOREIGN = "foreign"  # an observation that no agent wrote
    LOST = "lost"  # an agent has read a decision that is not there
    CHECKPOINT = "checkpoint"  # the log does not contain the expected checkpoint


class LogDifference(msgspec.Struct, frozen=True, kw_only=True):
    """One difference, at message ``sequence`` of ``stream`` (0: at its end).

    ``expected`` and ``found`` are frames (JSON), either of them None when there is none; between
    observations ``since`` (exclusive) and ``until`` is what led to it.
    """

    flaw: Flaw
    stream: Stream
    sequence: int
    subject: str = ""
    cycle: int = 0
    words: str
    expected: bytes | None = None
    found: bytes | None = None
    since: int = 0
    until: int = 0


class CheckpointCheck(StrEnum):
    """The result of comparing the log with an expected checkpoint."""

    NOT_ASKED = "not asked"
    AGREES = "agrees"
    MANIFEST = "manifest"  # none was given; the one in the export's own manifest agrees
    DIFFERS = "differs"
    NOT_REACHED = "not reached"  # verification stopped at an earlier difference
    OUT_OF_REACH = "out of reach"  # its messages were trimmed since


class Counts(msgspec.Struct, kw_only=True):
    """How much was verified, and how."""

    observations: int = 0  # messages
    decision_frames: int = 0
    decisions: int = 0  # events in them
    cycles: int = 0
    derived: int = 0  # cycles derived again, equal byte for byte
    derived_decisions: int = 0  # events in them
    claims: int = 0  # cycles written again around a claim
    other_rules: dict[int, int] = {}  # cycles not derivable here, by their rules
    chain_only: int = 0  # cycles whose state lies before the head of OBSERVATIONS
    retried: int = 0  # observations stored twice
    late: int = 0  # of an epoch that was over
    gaps: int = 0  # after which a resync was asked for
    skipped: dict[str, int] = {}


class Findings(msgspec.Struct, kw_only=True):
    """All findings. ``checkpoint`` is that of the log up to the first difference.

    ``newest_s``: age of the newest cycle when verification began; None if there is none.
    ``heads``: the first sequences of DECISIONS and OBSERVATIONS; ``begins_ns``: the former's time.
    ``erased_by``: the operator who had earlier events erased.
    """

    counts: Counts = msgspec.field(default_factory=Counts)
    differences: list[LogDifference] = []
    more: int = 0  # differences beyond those listed
    checkpoint_check: CheckpointCheck = CheckpointCheck.NOT_ASKED
    checkpoint: Checkpoint = Checkpoint()
    cycle: int = 0
    newest_s: float | None = None
    heads: tuple[int, int] = (1, 1)
    begins_ns: int = 0
    erased_by: str = ""

    @property
    def clean(self) -> bool:
        """Whether there are no differences."""
        return not self.differences

    @property
    def whole(self) -> bool:
        """Whether every cycle was derived and the expected checkpoint could be compared."""
        counts = self.counts
        out_of_reach = self.checkpoint_check is CheckpointCheck.OUT_OF_REACH
        return self.clean and not (counts.other_rules or counts.chain_only or out_of_reach)
