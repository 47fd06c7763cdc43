"""Reads a whole log in one pass and feeds it to an `LogAuditor`, for `mcs verify`.

Each cycle contains the digest of its scheduler's state, and the replayed state must have the same
digest. This also verifies the state of the active scheduler, which appends a cycle every few
seconds.
"""

from __future__ import annotations

from collections.abc import AsyncGenerator, Callable
from contextlib import aclosing
from typing import Final

from mcs.errors import BadSnapshot, LogLost, Unavailable
from mcs.events.checkpoints import Checkpoint
from mcs.events.frames import digest
from mcs.log.compactions import find_first_compaction
from mcs.log.positions import StreamPositions, read_timestamp_ns
from mcs.log.ranges import read_message_range
from mcs.log.snapshot_format import decode_snapshot
from mcs.ports import EventLog, Snapshots, StoredMessage, Stream
from mcs.projections.state import RULES, State
from mcs.query.audit.auditor import LogAuditor, VerificationFailed
from mcs.query.audit.findings import LogDifference, LogDifferenceKind, VerificationFindings

_MESSAGES_PER_REPORT: Final = 1000

VerificationProgress = Callable[[int, int, VerificationFindings], None]
"""A callback that receives the number of verified messages, the total, and the findings."""


async def verify_streams(
    log: EventLog,
    *,
    now_s: float,
    expected: Checkpoint | None = None,
    start: State | None = None,
    progress: VerificationProgress | None = None,
) -> VerificationFindings:
    """Verify both streams from their first message to their current end.

    Args:
        log: The log to verify.
        now_s: The current Unix time, from which the age of the newest cycle is computed.
        expected: A checkpoint that the log must contain.
        start: For a trimmed log, the result of `load_earliest_snapshot`.
        progress: A callback for progress reports.

    Raises:
        LogLost: A stream does not exist or has a gap.
        Unavailable: A stream cannot be read.
    """
    heads = (await log.info(Stream.DECISIONS)).first, (await log.info(Stream.OBSERVATIONS)).first
    ends = await StreamPositions.from_log(log)
    newest_ns = await read_timestamp_ns(log, Stream.DECISIONS, ends.decisions)
    auditor = LogAuditor(heads=heads, end=ends.observations, expected=expected, start=start)
    try:
        await _AuditReader(log, auditor, heads, ends, progress).run()
        await _check_reported_decisions(log, auditor)
    except VerificationFailed as failure:
        auditor.add_difference(failure.difference)
    findings = auditor.collect_findings()
    findings.newest_s = max(0.0, now_s - newest_ns / 1e9) if newest_ns else None
    findings.heads = heads
    findings.begins_ns = await read_timestamp_ns(log, Stream.DECISIONS, heads[0])
    if begun := await find_first_compaction(log):
        findings.erased_by = begun.erased_by
    return findings


async def load_earliest_snapshot(snapshots: Snapshots | None, log: EventLog) -> State | None:
    """Load the oldest snapshot from which the cycles of a trimmed log can be recomputed.

    The auditor uses the snapshot only if its digest matches the next cycle in the log.

    Returns:
        The snapshot's state, or None if the log was not trimmed or no snapshot is suitable.
    """
    head = (await log.info(Stream.OBSERVATIONS)).first
    if snapshots is None or head == 1:
        return None
    try:
        names = await snapshots.names()
    except Unavailable:
        return None
    for name in reversed(names):
        try:
            saved, state = decode_snapshot(await snapshots.load(name))
        except (BadSnapshot, Unavailable):
            continue
        if saved.rules == RULES and state.observed.sequence >= head - 1:
            return state
    return None


class _AuditReader:
    """A reader that feeds both streams to an auditor, in the order that schedulers fold them."""

    def __init__(
        self,
        log: EventLog,
        auditor: LogAuditor,
        heads: tuple[int, int],
        ends: StreamPositions,
        progress: VerificationProgress | None,
    ) -> None:
        self._log = log
        self._auditor = auditor
        self._heads = heads
        self._ends = ends
        self._progress = progress
        self._done = 0
        self._total = max(0, ends.decisions - heads[0] + 1)
        self._total += max(0, ends.observations - heads[1] + 1)

    async def run(self) -> None:
        """Verify both streams up to their ends.

        Raises:
            VerificationFailed: The log is damaged.
        """
        before, ends = self._heads, self._ends
        decisions = read_message_range(
            self._log, Stream.DECISIONS, after=before[0] - 1, upto=ends.decisions
        )
        observations = read_message_range(
            self._log, Stream.OBSERVATIONS, after=before[1] - 1, upto=ends.observations
        )
        async with aclosing(decisions), aclosing(observations):
            async for stored in decisions:
                await self._decide(stored, observations)
            await self._finish_cycle(observations)
            async for stored in observations:
                self._observe(stored)
        self._auditor.verify_end_of_log()
        self._report_progress()

    async def _decide(
        self, stored: StoredMessage, observations: AsyncGenerator[StoredMessage, None]
    ) -> None:
        self._count()
        frame = self._auditor.read_decision(stored)
        if frame is None:
            return
        while self._auditor.observed.sequence < frame.based_on:
            self._observe(await anext(observations))
        self._auditor.verify_decision(stored, frame)

    def _observe(self, stored: StoredMessage) -> None:
        self._auditor.verify_observation(stored)
        self._count()

    async def _finish_cycle(self, observations: AsyncGenerator[StoredMessage, None]) -> None:
        """Read the rest of a cycle that was still being appended when verification began."""
        while self._auditor.chain.is_last_cycle_incomplete:
            following = self._auditor.chain.decided.sequence + 1
            stored = await self._log.get(Stream.DECISIONS, following)
            if stored is None:
                return
            await self._decide(stored, observations)

    def _count(self) -> None:
        self._done += 1
        if self._done % _MESSAGES_PER_REPORT == 0:
            self._report_progress()

    def _report_progress(self) -> None:
        if self._progress is not None:
            self._progress(self._done, self._total, self._auditor.findings)


async def _check_reported_decisions(log: EventLog, auditor: LogAuditor) -> None:
    """Check that the log contains each decision that a heartbeat reports as read.

    This covers the decisions after the position at which the auditor stopped reading.
    """
    for sequence, (wanted, heartbeat) in sorted(auditor.reported_ahead.items()):
        try:
            stored = await log.get(Stream.DECISIONS, sequence)
        except LogLost:
            stored = None
        if stored is not None and digest(stored.subject, stored.data) == wanted:
            continue
        problem = "is missing: DECISIONS lost its end" if stored is None else "differs"
        auditor.add_difference(
            LogDifference(
                flaw=LogDifferenceKind.LOST,
                stream=Stream.DECISIONS,
                sequence=sequence,
                message=f"an agent has read decision {sequence} "
                f"(observation {heartbeat.sequence}), which {problem}",
                found=None if stored is None else stored.data,
                since=heartbeat.sequence - 1,
                until=heartbeat.sequence,
            )
        )
