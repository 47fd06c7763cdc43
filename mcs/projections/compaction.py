"""How far log compaction has come (``mcs.decisions.compaction``)."""

from __future__ import annotations

import msgspec

from mcs.projections.added_fields import always_hashed


@always_hashed("since_ns started cursor completed demanded_by erased")
class Compaction(msgspec.Struct):
    """``since_ns``: when the last compaction began, or the log. ``started``: the sequence at which
    the open one began, 0 if none is open. ``cursor``: the last placement that it restated.
    ``completed``: where the newest complete one began.

    ``demanded_by``: the operator who wants earlier events erased, until the next one begins.
    ``erased``: where the newest one began after which earlier events are erased at once.
    """

    since_ns: int = 0
    started: int = 0
    cursor: str = ""
    completed: int = 0
    demanded_by: str = ""
    erased: int = 0

    def begin(self, sequence: int, now_ns: int, *, erases: bool) -> None:
        """Note that a compaction began at decision ``sequence``."""
        if erases:
            self.erased, self.demanded_by = sequence, ""
        self.since_ns = now_ns
        self.started = sequence
        self.cursor = ""

    def complete(self) -> None:
        """Note that everything was restated."""
        self.completed = self.started
        self.started = 0
