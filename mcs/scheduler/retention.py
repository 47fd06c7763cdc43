"""Log retention, which trims both streams to the newest base snapshot that is old enough.

Each base is followed by a compaction, which restates everything that agents need from earlier
events. So a reader that starts there needs nothing older. Schedulers and commands start from the
base, and agents start from the first message of the log.

DECISIONS is trimmed first. A decision without its observations could cause a delegate that has
ended to be created again, so agents refuse to start from such a log.
"""

from __future__ import annotations

import asyncio
import logging
import math
from typing import Final

from mcs.errors import BadSnapshot, McsError, NewerFormat, Unavailable
from mcs.events import codec
from mcs.log.snapshot_format import SnapshotHeader, decode_snapshot, decode_snapshot_header
from mcs.log.snapshots import (
    check_snapshot_matches_log,
    format_snapshot_name,
    parse_base_snapshot_sequence,
    parse_snapshot_sequence,
)
from mcs.ports import ChildProcessRunner, Clock, EventLog, Snapshots, Storage, StoredMessage, Stream
from mcs.projections.compaction import CompactionProgress
from mcs.runtime.timestamps import format_metav1_micro_time
from mcs.settings import SchedulerSettings

_logger = logging.getLogger(__name__)


_FULL_FRACTION: Final = 0.8
"""The fraction of the size limit above which the log is trimmed early."""
# The interval between attempts to trim while NATS is out of storage or does not respond.
_RETRY_EVERY_S: Final = 10.0


class LogTrimmer:
    """A background job of the active scheduler that periodically trims the log.

    Attributes:
        used: The size of each stream in bytes, as of the last check.
    """

    def __init__(
        self,
        log: EventLog,
        clock: Clock,
        settings: SchedulerSettings,
        *,
        storage: Storage | None,
        snapshots: Snapshots | None,
        fork: ChildProcessRunner | None,
    ) -> None:
        self.used: dict[Stream, int] = {}
        self._log = log
        self._storage = storage
        self._snapshots = snapshots
        self._fork = fork
        self._clock = clock
        self._settings = settings
        self._checked_s = clock.monotonic()
        # The decision sequence at which this process last trimmed the log, which is also the
        # sequence of the base snapshot. The value is 0 until the first trim.
        self._base = 0
        # `mcs erase` requests a compaction, after which the log must be trimmed immediately. This
        # is the sequence of the last such compaction for which a trim was attempted.
        self._erased = 0
        self._full = False
        self._was_interrupted = False
        self._trimming: asyncio.Task[None] | None = None

    def trim_if_due(self, compaction: CompactionProgress, *, full: bool = False) -> None:
        """Start trimming the log if the interval has passed or an operator ran `mcs erase`.

        Args:
            compaction: The current compaction state.
            full: Whether NATS rejected a decision because it is out of storage.
        """
        storage, snapshots, fork = self._storage, self._snapshots, self._fork
        if storage is None or snapshots is None or fork is None:
            return
        now_s = self._clock.monotonic()
        compacted = compaction.completed
        # `mcs erase` first triggers a compaction. The old events can be deleted only after that
        # compaction has completed.
        erased = compaction.erased if compaction.erased <= compacted else 0
        is_urgent = full or self._was_interrupted
        every_s = min(self._settings.trim_every_s, _RETRY_EVERY_S if is_urgent else math.inf)
        is_due = now_s - self._checked_s >= every_s or erased > self._erased
        if self._trimming is not None or not is_due:
            return
        self._checked_s, self._erased = now_s, max(erased, self._erased)
        self._full, self._was_interrupted = full, False
        self._trimming = asyncio.create_task(self._trim(storage, snapshots, fork, compacted))

    async def close(self) -> None:
        """Cancel a trim in progress, leaving it to the next scheduler to complete."""
        if self._trimming is not None:
            self._trimming.cancel()
            await asyncio.wait({self._trimming})

    async def _trim(
        self, storage: Storage, snapshots: Snapshots, fork: ChildProcessRunner, compacted: int
    ) -> None:
        """Trim the log up to a suitable base snapshot, and delete older snapshots.

        Errors are only logged.
        """
        try:
            self.used = {stream: await storage.used(stream) for stream in Stream}
            names = await snapshots.names()
            bases = [parse_base_snapshot_sequence(name) for name in names]
            decided = sorted(base for base in bases if base is not None and base < compacted)
            base = await self._choose_base(decided)
            if base is None or base == self._base:
                return
            head = await self._validate_base(snapshots, fork, format_snapshot_name(base, base=True))
            if base < self._erased:
                await self._clear_name_index(snapshots, head.observed.sequence)
            await storage.trim(Stream.DECISIONS, base + 1)
            await storage.trim(Stream.OBSERVATIONS, head.observed.sequence + 1)
            self._base = base
            _logger.info(
                "trimmed the log: it begins at decision %d, observation %d, time %s",
                base + 1,
                head.observed.sequence + 1,
                format_metav1_micro_time(head.taken_s),
            )
            for name in names:
                # Delete the snapshots that are older than the base snapshot. A reader cannot
                # continue from them, because the messages that follow them have been trimmed.
                if parse_snapshot_sequence(name) < base:
                    await snapshots.delete(name)
        except McsError as error:
            self._was_interrupted = isinstance(error, Unavailable)
            _logger.warning("cannot trim the log: %s", error)
        except Exception:
            _logger.exception("cannot trim the log: unexpected error")
        finally:
            self._trimming = None

    async def _clear_name_index(self, snapshots: Snapshots, erased_upto: int) -> None:
        """Delete the name index before an erasure, because `mcs erase` waits only for the trim."""
        # A restarted scheduler repeats the last trim, and must keep the index that was built since.
        is_pending = (await self._log.info(Stream.OBSERVATIONS)).first <= erased_upto
        if is_pending and snapshots.name_index is not None:
            await snapshots.name_index.clear()

    async def _choose_base(self, decided: list[int]) -> int | None:
        """Return the sequence of the newest base snapshot beyond the retention period, or None.

        A newer base is chosen if storage is short or an erasure was requested.
        """
        limit, used = self._settings.log_limit_bytes, sum(self.used.values())
        is_full = self._full or 0 < limit * _FULL_FRACTION < used
        if is_full:
            _logger.warning(
                "the log uses %d MiB and %s, so events are kept for less time than --keep; give "
                "NATS more storage",
                used >> 20,
                "NATS is out of storage" if self._full else f"--log-limit is {limit >> 20}",
            )
        keep_s = 0.0 if is_full else self._settings.keep_s
        oldest_ns = int((self._clock.now() - keep_s) * 1e9)
        for base in reversed(decided):
            stored = await self._log.get(Stream.DECISIONS, base + 1)
            if base < self._erased:
                return base
            if stored is None or stored.time_ns > oldest_ns:
                continue
            if is_full or not self._is_newer_than_held_schema(stored):
                return base
        return None

    def _is_newer_than_held_schema(self, stored: StoredMessage) -> bool:
        """Return whether the release of the held schema cannot read the base before a decision.

        Such a base dates from before the hold. Trimming the log to it would prevent a rollback.
        """
        if not self._settings.hold_schema:
            return False
        frame, _ = codec.decode_decision(stored.subject, stored.data)
        return frame.schema > self._settings.hold_schema

    async def _validate_base(
        self, snapshots: Snapshots, fork: ChildProcessRunner, name: str
    ) -> SnapshotHeader:
        """Check that a base snapshot is intact and belongs to this log, and return its header.

        An invalid base is deleted, because it cannot replace any events. A base that a newer
        version wrote is kept.

        Raises:
            BadSnapshot: The base is invalid or has a newer format.
            LogLost: The log lost messages.
            Unavailable: NATS did not respond.
        """
        infos = {stream: await self._log.info(stream) for stream in Stream}
        try:
            data = await snapshots.load(name)
            head = decode_snapshot_header(data)
            # Decoding a large state takes seconds, so do it in a forked process.
            if problem := await fork.start(lambda: _find_snapshot_error(data)):
                raise BadSnapshot(problem.decode())
            await check_snapshot_matches_log(head, self._log, infos)
        except NewerFormat:
            raise
        except BadSnapshot:
            await snapshots.delete(name)
            raise
        return head


def _find_snapshot_error(data: bytes) -> bytes:
    """Return the reason why `data` is not a valid snapshot, or empty bytes if it is valid."""
    try:
        decode_snapshot(data)
    except BadSnapshot as error:
        return str(error).encode()
    return b""
