"""Verifies a whole log in one pass (``mcs verify``).

Each cycle carries the digest of its scheduler's state, and the replayed state must have the same.
This covers the live scheduler, too: while it is active, its newest cycle is at most a second old.
"""

from __future__ import annotations

from collections.abc import AsyncGenerator, Callable
from contextlib import aclosing
from typing import Final

from mcs.errors import BadSnapshot, LogLost, Unavailable
from mcs.events.checkpoints import Checkpoint
from mcs.events.frames import digest
from mcs.log.cluster_status import find_first_compaction
from mcs.log.ranges import read_range
from mcs.log.reader import Ends, stored_at
from mcs.log.snapshot_format import unpack
from mcs.ports import EventLog, Snapshots, Stored, Stream
from mcs.projections.state import RULES, State
from mcs.query.audit.auditor import Auditor, VerificationFailed
from mcs.query.audit.findings import Findings, Flaw, LogDifference

_PAGE: Final = 1000

VerificationProgress = Callable[[int, int, Findings], None]
"""Called with the number of messages verified so far, of all, and the findings."""


async def verify(
    log: EventLog,
    *,
    now_s: float,
    expected: Checkpoint | None = None,
    start: State | None = None,
    progress: VerificationProgress | None = None,
) -> Findings:
    """Verify both streams from the first message to the present end; ``start``: see ``earliest``.

    Raises:
        LogLost: a stream is not there, or has a hole.
        Unavailable: they cannot be read.
    """
    heads = (await log.info(Stream.DECISIONS)).first, (await log.info(Stream.OBSERVATIONS)).first
    ends = await Ends.of(log)
    newest_ns = await stored_at(log, Stream.DECISIONS, ends.decisions)
    auditor = Auditor(heads=heads, end=ends.observations, expected=expected, start=start)
    try:
        await _Walk(log, auditor, heads, ends, progress).run()
        await _settle_named(log, auditor)
    except VerificationFailed as found:
        auditor.note(found.difference)
    findings = auditor.settle()
    findings.newest_s = max(0.0, now_s - newest_ns / 1e9) if newest_ns else None
    findings.heads = heads
    findings.begins_ns = await stored_at(log, Stream.DECISIONS, heads[0])
    if begun := await find_first_compaction(log):
        findings.erased_by = begun.erased_by
    return findings


async def earliest(snapshots: Snapshots | None, log: EventLog) -> State | None:
    """The oldest snapshot's state from which decisions can be derived after observations were
    trimmed; None if there is none, or none is needed. It is used only if the log's next cycle has
    its digest.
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
            saved, state = unpack(await snapshots.load(name))
        except (BadSnapshot, Unavailable):
            continue
        if saved.rules == RULES and state.observed.sequence >= head - 1:
            return state
    return None


class _Walk:
    """Passes the messages of both streams to an auditor: observations before their decisions."""

    def __init__(
        self,
        log: EventLog,
        auditor: Auditor,
        heads: tuple[int, int],
        ends: Ends,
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
        """Verify up to the ends. Raises VerificationFailed."""
        before, ends = self._heads, self._ends
        decisions = read_range(
            self._log, Stream.DECISIONS, after=before[0] - 1, upto=ends.decisions
        )
        observations = read_range(
            self._log, Stream.OBSERVATIONS, after=before[1] - 1, upto=ends.observations
        )
        async with aclosing(decisions), aclosing(observations):
            async for stored in decisions:
                await self._decide(stored, observations)
            await self._finish_cycle(observations)
            async for stored in observations:
                self._observe(stored)
        self._auditor.finish()
        self._tell()

    async def _decide(self, stored: Stored, observations: AsyncGenerator[Stored, None]) -> None:
        self._count()
        frame = self._auditor.open(stored)
        if frame is None:
            return
        while self._auditor.observed.sequence < frame.based_on:
            self._observe(await anext(observations))
        self._auditor.decide(stored, frame)

    def _observe(self, stored: Stored) -> None:
        self._auditor.observe(stored)
        self._count()

    async def _finish_cycle(self, observations: AsyncGenerator[Stored, None]) -> None:
        """Read the rest of a cycle that was being appended when the ends were taken."""
        while self._auditor.chain.unfinished:
            following = self._auditor.chain.decided.sequence + 1
            stored = await self._log.get(Stream.DECISIONS, following)
            if stored is None:
                return
            await self._decide(stored, observations)

    def _count(self) -> None:
        self._done += 1
        if self._done % _PAGE == 0:
            self._tell()

    def _tell(self) -> None:
        if self._progress is not None:
            self._progress(self._done, self._total, self._auditor.findings)


async def _settle_named(log: EventLog, auditor: Auditor) -> None:
    """Check that decisions which heartbeats name, beyond the end of this pass, are there."""
    for sequence, (wanted, named) in sorted(auditor.named.items()):
        try:
            stored = await log.get(Stream.DECISIONS, sequence)
        except LogLost:
            stored = None
        if stored is not None and digest(stored.subject, stored.data) == wanted:
            continue
        is_here = "is missing: DECISIONS lost its end" if stored is None else "differs"
        auditor.note(
            LogDifference(
                flaw=Flaw.LOST,
                stream=Stream.DECISIONS,
                sequence=sequence,
                words=f"an agent has read decision {sequence} (observation {named.sequence}), "
                f"which {is_here}",
                found=None if stored is None else stored.data,
                since=named.sequence - 1,
                until=named.sequence,
            )
        )
