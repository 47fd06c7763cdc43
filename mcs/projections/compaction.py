"""The progress of log compaction, which `mcs.decisions.upkeep.compaction` carries out."""

from __future__ import annotations

import msgspec

from mcs.projections.added_fields import mark_fields_always_hashed


@mark_fields_always_hashed("since_ns started cursor completed demanded_by erased")
class CompactionProgress(msgspec.Struct):
    """The progress of the current compaction, and the results of earlier ones.

    Attributes:
        since_ns: The time at which the last compaction began, or else the log itself.
        started: The sequence at which the current compaction began, or 0 if none is running.
        cursor: The id of the last placement that the current compaction restated.
        completed: The sequence at which the newest completed compaction began.
        demanded_by: The operator who requested an erasure. It is cleared when that compaction
            begins.
        erased: The sequence at which the newest erasing compaction began. The events before it are
            deleted without a retention period.
    """

    since_ns: int = 0
    started: int = 0
    cursor: str = ""
    completed: int = 0
    demanded_by: str = ""
    erased: int = 0

    def record_start(self, sequence: int, now_ns: int, *, erases: bool) -> None:
        """Record that a compaction began at the given sequence of DECISIONS."""
        if erases:
            self.erased, self.demanded_by = sequence, ""
        self.since_ns = now_ns
        self.started = sequence
        self.cursor = ""

    def record_completion(self) -> None:
        """Record that the current compaction has finished."""
        self.completed = self.started
        self.started = 0
