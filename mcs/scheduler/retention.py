"""Trims the log: both streams begin at a base, the newest one that is old enough.

After a base, a compaction has restated what agents need of earlier events. So a reader that begins
there needs nothing older: schedulers and commands begin with the base, agents with the log's head.

DECISIONS is trimmed first. A decision whose observations are missing could have a delegate created
again that has ended; agents refuse to begin with such a log.
"""

from __future__ import annotations

import asyncio
import logging
import math
from typing import Final

from mcs.errors import BadSnapshot, McsError, NewerFormat
from mcs.log.snapshot_format import Head, head_in, unpack
from mcs.log.snapshots import base_sequence, check_log, name_of, sequence_of
from mcs.ports import Clock, EventLog, Fork, Snapshots, Storage, Stream
from mcs.projections.compaction import Compaction
from mcs.runtime.timestamps import timestamp
from mcs.settings import SchedulerSettings

_logger = logging.getLogger(__name__)


_FULL: Final = 0.8
"""Part of the limit beyond which the log is trimmed early."""
_FULL_EVERY_S: Final = 10.0  # between looks while NATS has no room


class Retention:
    """Trims the log now and then, beside the cycles of the active scheduler. ``used``: the bytes of
    each stream at the last look.
    """

    def __init__(
        self,
        log: EventLog,
        clock: Clock,
        settings: SchedulerSettings,
        *,
        storage: Storage | None,
        snapshots: Snapshots | None,
        fork: Fork | None,
    ) -> None:
        self.used: dict[Stream, int] = {}
        self._log = log
        self._storage = storage
        self._snapshots = snapshots
        self._fork = fork
        self._clock = clock
        self._settings = settings
        self._looked_s = clock.monotonic()
        self._base = 0  # the last decision in the base with which the log begins, once known
        self._erased = 0  # the last erasure that was tried
        self._full = False
        self._trimming: asyncio.Task[None] | None = None

    def consider(self, compaction: Compaction, *, full: bool = False) -> None:
        """Trim if that is due, or if an operator wants earlier events erased. ``full``: NATS has no
        room for a decision.
        """
        storage, snapshots, fork = self._storage, self._snapshots, self._fork
        if storage is None or snapshots is None or fork is None:
            return
        now_s = self._clock.monotonic()
        compacted = compaction.completed
        erased = compaction.erased if compaction.erased <= compacted else 0
        every_s = min(self._settings.trim_every_s, _FULL_EVERY_S if full else math.inf)
        is_due = now_s - self._looked_s >= every_s or erased > self._erased
        if self._trimming is not None or not is_due:
            return
        self._looked_s, self._erased = now_s, max(erased, self._erased)
        self._full = full
        self._trimming = asyncio.create_task(self._run(storage, snapshots, fork, compacted))

    async def close(self) -> None:
        """Cancel a trim that is under way; the next scheduler completes it."""
        if self._trimming is not None:
            self._trimming.cancel()
            await asyncio.wait({self._trimming})

    async def _run(
        self, storage: Storage, snapshots: Snapshots, fork: Fork, compacted: int
    ) -> None:
        """Find the log's new beginning, trim, then delete older bases. Raises nothing."""
        try:
            self.used = {stream: await storage.used(stream) for stream in Stream}
            names = await snapshots.names()
            bases = [base_sequence(name) for name in names]
            decided = sorted(base for base in bases if base is not None and base < compacted)
            base = await self._choose(decided)
            if base is None or base == self._base:
                return
            head = await self._check(snapshots, fork, name_of(base, base=True))
            await storage.trim(Stream.DECISIONS, base + 1)
            await storage.trim(Stream.OBSERVATIONS, head.observed.sequence + 1)
            self._base = base
            _logger.info(
                "trimmed the log: it begins at decision %d, observation %d, of %s",
                base + 1,
                head.observed.sequence + 1,
                timestamp(head.taken_s),
            )
            for name in names:
                if sequence_of(name) < base:  # it no longer fits the log
                    await snapshots.delete(name)
        except McsError as error:
            _logger.warning("the log is not trimmed now: %s", error)
        except Exception:
            _logger.exception("the log is not trimmed now")
        finally:
            self._trimming = None

    async def _choose(self, decided: list[int]) -> int | None:
        """The newest base that is old enough; None if there is none."""
        limit, used = self._settings.log_limit_bytes, sum(self.used.values())
        is_full = self._full or 0 < limit * _FULL < used
        if is_full:
            _logger.warning(
                "the log takes %d MiB, %s: events are kept for less time than --keep; give NATS "
                "more room",
                used >> 20,
                "and NATS has no room for more" if self._full else f"--log-limit is {limit >> 20}",
            )
        keep_s = 0.0 if is_full else self._settings.keep_s
        oldest_ns = int((self._clock.now() - keep_s) * 1e9)
        for base in reversed(decided):
            stored = await self._log.get(Stream.DECISIONS, base + 1)
            if base < self._erased or (stored is not None and stored.time_ns <= oldest_ns):
                return base
        return None

    async def _check(self, snapshots: Snapshots, fork: Fork, name: str) -> Head:
        """Check that a base is whole and of this log; if not, it is deleted, since it can replace
        nothing. One of a newer version stays. Raises BadSnapshot, LogLost, Unavailable.
        """
        infos = {stream: await self._log.info(stream) for stream in Stream}
        try:
            data = await snapshots.load(name)
            head = head_in(data)
            # In a fork, since decoding a large state takes seconds.
            if problem := await fork.start(lambda: _problem(data)):
                raise BadSnapshot(problem.decode())
            await check_log(head, self._log, infos)
        except NewerFormat:
            raise
        except BadSnapshot:
            await snapshots.delete(name)
            raise
        return head


def _problem(data: bytes) -> bytes:
    """Why these bytes are no snapshot; empty if they are."""
    try:
        unpack(data)
    except BadSnapshot as error:
        return str(error).encode()
    return b""
