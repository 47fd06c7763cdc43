"""The progress of log compaction, which `mcs.decisions.upkeep.compaction` carries out."""

from __future__ import annotations

import msgspec

from mcs.events.decisions import CompactionStarted
from mcs.projections.added_fields import mark_fields_always_hashed


@mark_fields_always_hashed("since_ns started cursor completed demanded_by erased")
class CompactionProgress(msgspec.Struct):
    """The progress of the current compaction, and the results of earlier ones.

    Attributes:
        since_ns: The time at which the last compaction with a base began, or else the log itself.
        started: The sequence at which the current compaction began, or 0 if none is running.
        cursor: The id of the last placement that the current compaction restated.
        completed: The sequence at which the newest completed compaction began.
        demanded_by: The operator who requested an erasure. It is cleared when that compaction
            begins.
        erased: The sequence at which the newest erasing compaction began. The events before it are
            deleted without a retention period.
        is_full: Whether the current compaction restates everything that agents know about pods.
            Compactions before schema 21 omit the deferrals and the requests.
        deferral_cursor: The UID of the last pod whose deferral the current compaction restated.
        completed_full: The sequence at which the newest completed full compaction began.
        pod_events: The number of events about pods that agents read, since a compaction last began.
        summarized: The number of messages in both streams at the last summary of the federation.
    """

    since_ns: int = 0
    started: int = 0
    cursor: str = ""
    completed: int = 0
    demanded_by: str = ""
    erased: int = 0
    is_full: bool = False
    deferral_cursor: str = ""
    completed_full: int = 0
    pod_events: int = 0
    summarized: int = 0

    def record_start(
        self, event: CompactionStarted, sequence: int, now_ns: int, *, is_full: bool
    ) -> None:
        """Record that a compaction began at the given sequence of DECISIONS."""
        if event.erased_by:
            self.erased = sequence
            self.demanded_by = ""
        if not event.is_extra:
            self.since_ns = now_ns
        self.started = sequence
        self.cursor = ""
        self.is_full = is_full
        self.deferral_cursor = ""
        self.pod_events = 0

    def record_completion(self) -> None:
        """Record that the current compaction has finished."""
        self.completed = self.started
        if self.is_full:
            self.completed_full = self.started
        self.started = 0

    def forget_start_summaries(self) -> None:
        """Reset the fields that schedulers before schema 21 do not have."""
        self.is_full = False
        self.deferral_cursor = ""
        self.completed_full = 0
        self.pod_events = 0
        self.summarized = 0
