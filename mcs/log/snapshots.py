"""Saves and loads snapshots of the scheduler's state, so that a restart folds less of the log.

A snapshot contains the state in which a cycle was decided, without that cycle's own events. It is
saved after the cycle was acknowledged. The log can therefore validate it: the next decision must
contain the snapshot's state digest and observation position.

A snapshot that is damaged, or is from another version or log, is skipped with a warning. Older
snapshots are tried next, and finally the log is folded from its beginning. A bad snapshot can thus
make a start slow, but never wrong (decision 0012). If the log was trimmed, having no usable
snapshot is an error.

A *base* is a snapshot of the state in which a compaction began. `mcs.scheduler.retention` trims the
log up to a base, and deletes old bases.
"""

from __future__ import annotations

import asyncio
import logging
import re
from collections.abc import Awaitable, Callable, Mapping
from typing import Final, NamedTuple

from mcs.errors import BadFrame, BadSnapshot, LogLost, McsError, NewerFormat, Unavailable
from mcs.events import codec
from mcs.log.snapshot_format import SnapshotHeader, decode_snapshot, encode_snapshot
from mcs.ports import ChildProcessRunner, Clock, EventLog, Snapshots, Stream, StreamInfo
from mcs.projections.state import RULES, State
from mcs.settings import SchedulerSettings

_BASE_PREFIX: Final = "base-"
# A query about the past folds the log from the last snapshot before its time. The gap between two
# snapshots may be this many times as long as the part of the log after the gap. The cost of a query
# thus depends on how far back it looks, and a day needs fewer than ten snapshots.
_MAX_GAP_FACTOR: Final = 3
# Folding this many decisions is cheap, so a shorter gap needs no snapshot.
_MIN_GAP_DECISIONS: Final = 200
_logger = logging.getLogger(__name__)


def format_snapshot_name(decision_sequence: int, *, base: bool) -> str:
    """Return the name of the snapshot that ends with the given decision sequence."""
    return f"{_BASE_PREFIX if base else 'decision-'}{decision_sequence:012d}"


def parse_base_snapshot_sequence(name: str) -> int | None:
    """Parse the decision sequence from the name of a base snapshot, or else return None."""
    return int(name.removeprefix(_BASE_PREFIX)) if name.startswith(_BASE_PREFIX) else None


def parse_snapshot_sequence(name: str) -> int:
    """Parse the last decision sequence from a snapshot's name, or return -1 for other names."""
    match = re.fullmatch(r"(?:base|decision)-(\d+)", name)
    return int(match[1]) if match else -1


def list_surplus_snapshots(names: list[str], newest_kept: int) -> list[str]:
    """Return the snapshots to delete, so that the gaps between the others widen with their age.

    Args:
        names: All snapshots, the most recently saved first.
        newest_kept: The number of recent snapshots that are always kept, like every base.
    """
    ordinary = [name for name in names if parse_base_snapshot_sequence(name) is None]
    newest = parse_snapshot_sequence(names[0]) if names else 0
    sequences = {0, *map(parse_snapshot_sequence, names)}
    surplus = []
    for name in ordinary[newest_kept:]:
        sequence = parse_snapshot_sequence(name)
        if 0 < sequence < newest:
            older = max(each for each in sequences if each < sequence)
            newer = min(each for each in sequences if each > sequence)
            if newer - older > max(_MIN_GAP_DECISIONS, _MAX_GAP_FACTOR * (newest - newer)):
                continue
            sequences.discard(sequence)
        surplus.append(name)
    return surplus


class SchedulerStartingState(NamedTuple):
    """The state that a scheduler starts from, and a log line that says where it came from."""

    state: State
    origin: str


async def load_newest_snapshot(
    snapshots: Snapshots | None,
    log: EventLog,
    clock: Clock,
    stream_infos: Mapping[Stream, StreamInfo],
) -> SchedulerStartingState:
    """Load the newest snapshot that matches the log, or else return an empty state.

    Raises:
        LogLost, NewerFormat, Unavailable: See `find_matching_snapshot`.
    """
    snapshot = await find_matching_snapshot(snapshots, log, stream_infos, level=logging.WARNING)
    if snapshot is None:
        messages = sum(info.last - info.first + 1 for info in stream_infos.values())
        return SchedulerStartingState(
            State(), f"no snapshot: folding the whole log, {messages:,} messages"
        )
    head, state, size = snapshot
    tail = sum(info.last for info in stream_infos.values()) - state.position
    age = _format_age(clock.now() - head.taken_s)
    origin = f"starting from snapshot at decision {head.decided.sequence}"
    return SchedulerStartingState(
        state, f"{origin} ({age} old, {_format_size(size)}) + {tail:,} messages"
    )


async def find_matching_snapshot(
    snapshots: Snapshots | None,
    log: EventLog,
    stream_infos: Mapping[Stream, StreamInfo],
    *,
    wanted: Callable[[int], bool] = lambda _decided: True,
    level: int = logging.DEBUG,
) -> tuple[SnapshotHeader, State, int] | None:
    """Find the newest usable snapshot that matches this log.

    Args:
        snapshots: The store of snapshots, if there is one.
        log: The log that the snapshot must match.
        stream_infos: The current information about both streams.
        wanted: A filter on the sequence of the last decision in a snapshot.
        level: The level at which skipped snapshots are logged.

    Returns:
        The header, the state and the size in bytes of the snapshot, or None if there is none.

    Raises:
        LogLost, NewerFormat: The log was trimmed, and no snapshot can be used.
        Unavailable: The log cannot be read, or it was trimmed and the snapshots cannot be read.
    """
    problems: dict[str, McsError] = {}
    names: list[str] = []
    if snapshots is not None:
        try:
            names = await snapshots.names()
        except Unavailable as error:
            _logger.log(level, "cannot list snapshots: %s", error)
            problems["store"] = error
    for name in filter(lambda name: wanted(parse_snapshot_sequence(name)), names):
        assert snapshots is not None, "names can only come from a snapshot store"
        try:
            data = await snapshots.load(name)
            head, state = decode_snapshot(data)
        except (BadSnapshot, Unavailable) as error:
            problems[name] = error
        else:
            try:
                await check_snapshot_matches_log(head, log, stream_infos)
                return head, state, len(data)
            except BadSnapshot as error:
                problems[name] = error
        _logger.log(level, "snapshot %s is skipped: %s", name, problems[name])
    if any(info.first > 1 for info in stream_infos.values()):
        raise _build_trimmed_log_error(stream_infos, problems)
    return None


class Snapshotter:
    """A background writer of periodic snapshots, which keeps the newest and a few older ones."""

    def __init__(
        self,
        snapshots: Snapshots | None,
        fork: ChildProcessRunner | None,
        clock: Clock,
        settings: SchedulerSettings,
    ) -> None:
        self._snapshots = snapshots if settings.snapshot_every_s > 0 else None
        self._fork = fork
        self._clock = clock
        self._settings = settings
        self._streams: Mapping[Stream, StreamInfo] = {}
        self._position = 0
        self._interval_start_s = 0.0
        self._elapsed_ms = 0
        self._saving: set[asyncio.Task[None]] = set()
        self._saving_base: asyncio.Task[None] | None = None

    @property
    def is_saving_base(self) -> bool:
        """Whether the newest base snapshot is still being saved."""
        return self._saving_base in self._saving

    def reset_snapshot_timer(self, state: State, streams: Mapping[Stream, StreamInfo]) -> None:
        """Reset the timer and the message count that determine when the next snapshot is due."""
        self._streams = streams
        self._position = state.position
        self._elapsed_ms = state.elapsed_ms
        self._interval_start_s = self._clock.monotonic()

    def save_if_due(self, state: State, *, base: bool = False) -> None:
        """Start saving a snapshot in the background if one is due.

        Args:
            state: The state in which an acknowledged cycle was decided, without that cycle's
                events.
            base: Whether to save a base snapshot, which is saved even if none is due.
        """
        if self._snapshots is None or self._fork is None:
            return
        if not base and (self._saving or not self._is_due(state)):
            return
        self.reset_snapshot_timer(state, self._streams)
        streams, now_s = self._streams, self._clock.now()
        build = self._settings.build
        # A forked process encodes the state, so the scheduler can keep modifying its own copy.
        data = self._fork.start(lambda: encode_snapshot(state, streams, now_s, build))
        name = format_snapshot_name(state.decided.sequence, base=base)
        saving = asyncio.create_task(self._save(self._snapshots, name, data))
        self._saving.add(saving)
        if base:
            self._saving_base = saving
        saving.add_done_callback(self._saving.discard)

    async def close(self) -> None:
        """Cancel all saves in progress. Readers never see a partially written snapshot."""
        for saving in self._saving:
            saving.cancel()
        if self._saving:
            await asyncio.wait(self._saving)

    def _is_due(self, state: State) -> bool:
        waited_s = self._clock.monotonic() - self._interval_start_s
        many = state.position - self._position >= self._settings.snapshot_messages
        # The log's time also counts the work of earlier processes. Without it, a scheduler that
        # restarts within every interval would never save a snapshot.
        logged_s = (state.elapsed_ms - self._elapsed_ms) / 1000
        return many or max(waited_s, logged_s) >= self._settings.snapshot_every_s

    async def _save(self, snapshots: Snapshots, name: str, encoded: Awaitable[bytes]) -> None:
        """Store and verify a snapshot, and delete surplus snapshots. Errors are only logged."""
        began_s = self._clock.monotonic()
        try:
            data = await encoded
            await snapshots.save(name, data)
            if await snapshots.load(name) != data:
                raise BadSnapshot("the snapshot that was read back differs from the one written")
            took_s = self._clock.monotonic() - began_s
            _logger.info("snapshot %s stored: %s in %.1f s", name, _format_size(len(data)), took_s)
            names = await snapshots.names()
            for old in list_surplus_snapshots(names, self._settings.snapshots_kept):
                await snapshots.delete(old)
        except McsError as error:
            _logger.warning(
                "cannot save snapshot %s: %s; retrying at the next interval", name, error
            )
        except Exception:
            _logger.exception("cannot save snapshot %s; retrying at the next interval", name)


async def check_snapshot_matches_log(
    header: SnapshotHeader, log: EventLog, stream_infos: Mapping[Stream, StreamInfo]
) -> None:
    """Check that a snapshot was taken from this log and holds the correct state.

    The first decision after the snapshot must contain the snapshot's state digest.

    Raises:
        BadSnapshot: The snapshot does not match the log.
    """
    if header.rules != RULES and all(info.first == 1 for info in stream_infos.values()):
        raise BadSnapshot(
            f"the snapshot was computed with version {header.rules} of the folding rules, and "
            f"folding the complete log with the current version {RULES} may give a different state"
        )
    folded = {
        Stream.DECISIONS: header.decided.sequence,
        Stream.OBSERVATIONS: header.observed.sequence,
    }
    for stream, info in stream_infos.items():
        identity = header.streams.get(stream)
        if identity != info.identity:
            raise BadSnapshot(
                f"the snapshot is from another {stream} stream: it names stream id {identity}, "
                f"but the current stream has id {info.identity}"
            )
        # A snapshot is validated against the state digest in the next decision after it. DECISIONS
        # must therefore contain at least one more message than the snapshot covers.
        if folded[stream] + (stream is Stream.DECISIONS) > info.last:
            raise BadSnapshot(
                f"the snapshot is ahead of {stream}, which ends at message {info.last}: "
                "the log may have lost its newest messages"
            )
        if folded[stream] + 1 < info.first:
            raise BadSnapshot(
                f"the snapshot is too old: {stream} was trimmed and begins at message "
                f"{info.first}, so messages that follow the snapshot are gone"
            )
    sequence = header.decided.sequence + 1
    stored = await log.get(Stream.DECISIONS, sequence)
    if stored is None:
        raise BadSnapshot(f"decision {sequence}, which follows the snapshot, is missing")
    try:
        frame, _ = codec.decode_decision(stored.subject, stored.data)
    except BadFrame as error:
        raise BadSnapshot(
            f"decision {sequence}, which follows the snapshot, cannot be read"
        ) from error
    witness = (frame.previous, frame.based_on, frame.observations_digest)
    if frame.index or witness != (
        header.decided.digest,
        header.observed.sequence,
        header.observed.digest,
    ):
        raise BadSnapshot(
            f"decision {sequence} does not follow the snapshot: this is a different log"
        )
    if frame.state_digest != header.state:
        raise BadSnapshot(
            f"the snapshot does not match the log: decision {sequence} was made in a state with "
            f"digest {frame.state_digest}, but the snapshot's state has digest {header.state}"
        )


def _build_trimmed_log_error(
    infos: Mapping[Stream, StreamInfo], problems: Mapping[str, McsError]
) -> LogLost | NewerFormat | Unavailable:
    """Build the error for a trimmed log that has no usable snapshot.

    `problems` contains the reason why each snapshot was rejected, by snapshot name.
    """
    firsts = ", ".join(f"{stream} begins at {info.first}" for stream, info in infos.items())
    reasons = "; ".join(f"{name}: {error}" for name, error in problems.items()) or "there is none"
    text = f"the log was trimmed ({firsts}), and no snapshot of the trimmed part is usable: "
    if any(isinstance(error, NewerFormat) for error in problems.values()):
        return NewerFormat(text + reasons)
    remedy = (
        ". If a scheduler is active, wait for its next snapshot. Otherwise, restore the snapshot "
        "object store from a NATS backup. Commands can also read an earlier export with --log"
    )
    is_unavailable = any(isinstance(error, Unavailable) for error in problems.values())
    return (Unavailable if is_unavailable else LogLost)(text + reasons + remedy)


def _format_age(seconds: float) -> str:
    for size, unit in ((86_400, "d"), (3_600, "h"), (60, "min")):
        if seconds >= size:
            return f"{seconds / size:.0f} {unit}"
    return f"{max(0.0, seconds):.0f} s"


def _format_size(count: int) -> str:
    return f"{count / (1 << 20):.1f} MiB" if count >= 1 << 20 else f"{count / 1024:.0f} KiB"
