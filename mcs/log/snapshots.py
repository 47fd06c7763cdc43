"""Snapshots of the scheduler's state, saved now and then, so that the next start folds less.

A snapshot is the state in which a cycle was decided, without that cycle's own events, and is saved
after the cycle was acknowledged. So the log can verify it: the decision after the snapshot must
name its ``state`` and ``observed``. One that is damaged, or of another version or log, is skipped
with a warning; then an older one is tried, at last the log's head. So a snapshot can make a start
slow, but never wrong (ADR 0012). A trimmed log has no head to start from, so there it is an error.

A *base* is a snapshot of the state in which a compaction began. The log may be trimmed to it
(``retention``, which deletes old ones).
"""

from __future__ import annotations

import asyncio
import logging
import re
from collections.abc import Awaitable, Callable, Mapping
from typing import Final, NamedTuple

from mcs.errors import BadFrame, BadSnapshot, LogLost, McsError, NewerFormat, Unavailable
from mcs.events import codec
from mcs.log.snapshot_format import Head, pack, unpack
from mcs.ports import Clock, EventLog, Fork, Snapshots, Stream, StreamInfo
from mcs.projections.state import RULES, State
from mcs.settings import SchedulerSettings

_BASE: Final = "base-"
_logger = logging.getLogger(__name__)


def name_of(decision: int, *, base: bool) -> str:
    """The name of the snapshot of the state after a decision."""
    return f"{_BASE if base else 'decision-'}{decision:012d}"


def base_sequence(name: str) -> int | None:
    """The last decision in a base; None for other snapshots."""
    return int(name.removeprefix(_BASE)) if name.startswith(_BASE) else None


def sequence_of(name: str) -> int:
    """The last decision in a snapshot, by its name; -1 if mcs did not name it."""
    found = re.fullmatch(r"(?:base|decision)-(\d+)", name)
    return int(found[1]) if found else -1


class Start(NamedTuple):
    """A state to start from, and where it comes from, for the log."""

    state: State
    origin: str


async def newest(
    snapshots: Snapshots | None, log: EventLog, clock: Clock, infos: Mapping[Stream, StreamInfo]
) -> Start:
    """The newest snapshot that fits this log, else an empty state. Raises: as ``fitting``."""
    found = await fitting(snapshots, log, infos, level=logging.WARNING)
    if found is None:
        messages = sum(info.last - info.first + 1 for info in infos.values())
        return Start(State(), f"no snapshot: from the log's head, {messages:,} messages")
    head, state, size = found
    tail = sum(info.last for info in infos.values()) - state.position
    age = _age(clock.now() - head.taken_s)
    origin = f"starting from snapshot at decision {head.decided.sequence}"
    return Start(state, f"{origin} ({age} old, {_size(size)}) + {tail:,} messages")


async def fitting(
    snapshots: Snapshots | None,
    log: EventLog,
    infos: Mapping[Stream, StreamInfo],
    *,
    wanted: Callable[[int], bool] = lambda _decided: True,
    level: int = logging.DEBUG,
) -> tuple[Head, State, int] | None:
    """Find the newest usable snapshot that matches this log.

    Args:
        snapshots: The store of snapshots, if there is one.
        log: The log that the snapshot must match.
        infos: The current information about both streams.
        wanted: A filter on the sequence of the last decision in a snapshot.
        level: The level at which skipped snapshots are logged.

    Returns:
        The head, the state and the size in bytes of the snapshot, or None if there is none.

    Raises:
        LogLost, NewerFormat: the log was trimmed, and no snapshot can be used.
        Unavailable: the log does not answer, or it was trimmed and the snapshots do not.
    """
    problems: dict[str, McsError] = {}
    names: list[str] = []
    if snapshots is not None:
        try:
            names = await snapshots.names()
        except Unavailable as error:
            _logger.log(level, "no snapshots: %s", error)
            problems["store"] = error
    for name in filter(lambda name: wanted(sequence_of(name)), names):
        assert snapshots is not None, "it has names"
        try:
            data = await snapshots.load(name)
            head, state = unpack(data)
        except (BadSnapshot, Unavailable) as error:
            problems[name] = error
        else:
            try:
                await check_log(head, log, infos)
                return head, state, len(data)
            except BadSnapshot as error:
                problems[name] = error
        _logger.log(level, "snapshot %s is skipped: %s", name, problems[name])
    if any(info.first > 1 for info in infos.values()):
        raise _without_base(infos, problems)
    return None


class Snapshotter:
    """Saves a snapshot now and then, beside the scheduler's cycles, and keeps the newest few."""

    def __init__(
        self,
        snapshots: Snapshots | None,
        fork: Fork | None,
        clock: Clock,
        settings: SchedulerSettings,
    ) -> None:
        self._snapshots = snapshots if settings.snapshot_every_s > 0 else None
        self._fork = fork
        self._clock = clock
        self._settings = settings
        self._streams: Mapping[Stream, StreamInfo] = {}
        self._position = 0
        self._looked_s = 0.0
        self._saving: set[asyncio.Task[None]] = set()

    def begin(self, state: State, streams: Mapping[Stream, StreamInfo]) -> None:
        """Measure from this state when the next snapshot is due."""
        self._streams = streams
        self._position = state.position
        self._looked_s = self._clock.monotonic()

    def consider(self, state: State, *, base: bool = False) -> None:
        """Save a snapshot if one is due, or a base. ``state``: the one in which a cycle was decided
        that is acknowledged, without the cycle's events.
        """
        if self._snapshots is None or self._fork is None:
            return
        if not base and (self._saving or not self._due(state)):
            return
        self.begin(state, self._streams)
        streams, now_s = self._streams, self._clock.now()
        data = self._fork.start(lambda: pack(state, streams, now_s))
        name = name_of(state.decided.sequence, base=base)
        saving = asyncio.create_task(self._save(self._snapshots, name, data))
        self._saving.add(saving)
        saving.add_done_callback(self._saving.discard)

    async def close(self) -> None:
        """Cancel saves that are under way; readers never see a part of a snapshot."""
        for saving in self._saving:
            saving.cancel()
        if self._saving:
            await asyncio.wait(self._saving)

    def _due(self, state: State) -> bool:
        waited_s = self._clock.monotonic() - self._looked_s
        many = state.position - self._position >= self._settings.snapshot_messages
        return many or waited_s >= self._settings.snapshot_every_s

    async def _save(self, snapshots: Snapshots, name: str, encoded: Awaitable[bytes]) -> None:
        """Store, read back and compare; then delete the oldest. Raises nothing."""
        began_s = self._clock.monotonic()
        try:
            data = await encoded
            await snapshots.save(name, data)
            if await snapshots.load(name) != data:
                raise BadSnapshot("what was stored is not what was saved")
            took_s = self._clock.monotonic() - began_s
            _logger.info("snapshot %s stored: %s in %.1f s", name, _size(len(data)), took_s)
            kept = [each for each in await snapshots.names() if base_sequence(each) is None]
            for old in kept[self._settings.snapshots_kept :]:
                await snapshots.delete(old)
        except McsError as error:
            _logger.warning("snapshot %s: %s; the next one is tried later", name, error)
        except Exception:
            _logger.exception("snapshot %s; the next one is tried later", name)


async def check_log(head: Head, log: EventLog, infos: Mapping[Stream, StreamInfo]) -> None:
    """Check that the snapshot is of this log. Raises BadSnapshot."""
    if head.rules != RULES and all(info.first == 1 for info in infos.values()):
        raise BadSnapshot(
            f"rules {head.rules} folded it, and rules {RULES} can fold the whole log, maybe to "
            "another state"
        )
    folded = {Stream.DECISIONS: head.decided.sequence, Stream.OBSERVATIONS: head.observed.sequence}
    for stream, info in infos.items():
        identity = head.streams.get(stream)
        if identity != info.identity:
            raise BadSnapshot(f"it is of another {stream} ({identity}, here {info.identity})")
        if folded[stream] + (stream is Stream.DECISIONS) > info.last:
            raise BadSnapshot(
                f"it is ahead of {stream}, which ends at {info.last}: was the log's end lost?"
            )
        if folded[stream] + 1 < info.first:
            raise BadSnapshot(f"{stream} was trimmed beyond it, to {info.first}")
    sequence = head.decided.sequence + 1
    stored = await log.get(Stream.DECISIONS, sequence)
    if stored is None:
        raise BadSnapshot(f"decision {sequence}, which follows it, is not there")
    try:
        frame, _ = codec.decode_decision(stored.subject, stored.data)
    except BadFrame as error:
        raise BadSnapshot(f"decision {sequence}, which follows it, cannot be read") from error
    witness = (frame.previous, frame.based_on, frame.observations_digest)
    if frame.index or witness != (
        head.decided.digest,
        head.observed.sequence,
        head.observed.digest,
    ):
        raise BadSnapshot(f"decision {sequence} does not follow it: the log is another one")
    if frame.state_digest != head.state:
        raise BadSnapshot(
            f"decision {sequence} was made in state {frame.state_digest}, it is of {head.state}"
        )


def _without_base(
    infos: Mapping[Stream, StreamInfo], problems: Mapping[str, McsError]
) -> LogLost | NewerFormat | Unavailable:
    """The error of a trimmed log that cannot be folded. ``problems``: why each snapshot, by its
    name, cannot be used.
    """
    firsts = ", ".join(f"{stream} begins at {info.first}" for stream, info in infos.items())
    reasons = "; ".join(f"{name}: {error}" for name, error in problems.items()) or "there is none"
    text = f"the log was trimmed ({firsts}), and no snapshot of the state there can be used: "
    if any(isinstance(error, NewerFormat) for error in problems.values()):
        return NewerFormat(text + reasons)
    remedy = (
        ". While a scheduler is active, wait for its next snapshot; else restore the object store "
        "of snapshots from the backup of NATS. Commands can read an earlier export (--log)"
    )
    is_silent = any(isinstance(error, Unavailable) for error in problems.values())
    return (Unavailable if is_silent else LogLost)(text + reasons + remedy)


def _age(seconds: float) -> str:
    for size, unit in ((86_400, "d"), (3_600, "h"), (60, "min")):
        if seconds >= size:
            return f"{seconds / size:.0f} {unit}"
    return f"{max(0.0, seconds):.0f} s"


def _size(count: int) -> str:
    return f"{count / (1 << 20):.1f} MiB" if count >= 1 << 20 else f"{count / 1024:.0f} KiB"
