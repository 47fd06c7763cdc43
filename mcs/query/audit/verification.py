"""Verifies a log, and collects the events that led to each difference (`mcs verify`)."""

from __future__ import annotations

from collections import deque
from contextlib import aclosing
from typing import Final

import msgspec

from mcs.errors import BadFrame, LogLost
from mcs.events import codec
from mcs.events.checkpoints import Checkpoint
from mcs.log.positions import StreamPositions
from mcs.log.reader import read_chronologically
from mcs.ports import EventLog, Stream
from mcs.query.audit.findings import (
    CheckpointComparison,
    LogDifference,
    LogDifferenceKind,
    VerificationFindings,
)
from mcs.query.audit.verify import load_earliest_snapshot, verify_streams
from mcs.query.progress import QueryProgress
from mcs.query.reader import StateReader
from mcs.text.log_lines import LogFormatter, LogLine

_MAX_OBSERVATIONS: Final = 20
_MAX_DECISIONS: Final = 5


class VerificationResult(msgspec.Struct, frozen=True, kw_only=True):
    """The result of verifying a log.

    Attributes:
        findings: The counts, the differences and the checkpoint.
        preceding_events: The events before each difference, oldest first.
        seconds: The duration of the verification.
        is_export: Whether the log is an exported folder.
        is_complete: False for an export that was interrupted or is still running.
        has_gaps: Whether the export lacks earlier events, because they were deleted too early.
    """

    findings: VerificationFindings
    preceding_events: list[list[LogLine]]
    seconds: float
    is_export: bool
    is_complete: bool
    has_gaps: bool = False

    @property
    def is_clean(self) -> bool:
        """Whether the log is complete and unchanged, and every decision was recomputed."""
        return self.is_complete and not self.has_gaps and self.findings.is_fully_verified


async def verify_log(
    reader: StateReader, expected_checkpoint: Checkpoint | None
) -> VerificationResult:
    """Verify a log, and check that it contains `expected_checkpoint`.

    If `expected_checkpoint` is None, an exported log is checked against the checkpoint in its
    manifest file.
    """

    def report(done: int, total: int, _: VerificationFindings) -> None:
        reader.on_progress(QueryProgress("verifying", done, total))

    log, export, began_s = reader.log, reader.export, reader.clock.monotonic()
    start = await load_earliest_snapshot(reader.snapshots, log)
    checkpoint = expected_checkpoint or (export.read_checkpoint() if export else None)
    findings = await verify_streams(
        log, now_s=reader.clock.now(), expected=checkpoint, start=start, progress=report
    )
    is_complete = export is None or export.is_complete
    if not is_complete:
        # An unfinished export can contain heartbeats that refer to decisions which have not been
        # exported yet. Verification reports those decisions as lost, although they are not. Remove
        # these findings.
        findings.differences = [
            each for each in findings.differences if each.flaw is not LogDifferenceKind.LOST
        ]
    if expected_checkpoint is None and findings.checkpoint_check is CheckpointComparison.AGREES:
        findings.checkpoint_check = CheckpointComparison.MANIFEST
    seconds = reader.clock.monotonic() - began_s
    return VerificationResult(
        findings=findings,
        preceding_events=[await read_preceding_events(log, each) for each in findings.differences],
        seconds=seconds,
        is_export=export is not None,
        is_complete=is_complete,
        has_gaps=export is not None and export.has_gaps,
    )


async def read_preceding_events(log: EventLog, difference: LogDifference) -> list[LogLine]:
    """Read the events that led to a difference, oldest first.

    These are the observations since the previous cycle, and the last decisions about the same pods.
    """
    here = await StreamPositions.from_log(log)
    until = max(difference.until, difference.since)
    if difference.stream is Stream.OBSERVATIONS:
        until = max(until, difference.sequence)
    before = difference.sequence - 1 if difference.stream is Stream.DECISIONS else here.decisions
    ends = StreamPositions(min(here.decisions, before), min(here.observations, until))
    formatter, uids = LogFormatter(), _find_uids(difference)
    observed: deque[LogLine] = deque(maxlen=_MAX_OBSERVATIONS)
    decided: deque[LogLine] = deque(maxlen=_MAX_DECISIONS)
    messages = read_chronologically(log, ends)
    try:
        async with aclosing(messages):
            async for stored in messages:
                for line in formatter.format_message(stored):
                    if line.stream is Stream.OBSERVATIONS:
                        if difference.since < line.sequence <= until:
                            observed.append(line)
                    elif line.uid in uids or not (uids or line.quiet):
                        decided.append(line)
    except LogLost:
        # The log has a gap, which verification reports separately. Return the events that were read
        # before the gap.
        pass
    return sorted([*observed, *decided], key=lambda line: line.time_ns)


def _find_uids(difference: LogDifference) -> set[str]:
    """Return the uids of the pods that either version of a differing frame mentions."""
    found: set[str] = set()
    for data in (difference.expected, difference.found):
        if data is None or difference.stream is not Stream.DECISIONS:
            continue
        try:
            frame, _ = codec.decode_decision(difference.subject, data)
        except BadFrame:
            continue
        found |= {uid for event in frame.events if (uid := getattr(event, "uid", ""))}
    return found
