"""Finds points in time in a log, and builds the state at those points for all queries."""

from __future__ import annotations

from collections.abc import Callable

import msgspec

from mcs.durations import SECOND_NS
from mcs.errors import BadSettings, BeforeLog
from mcs.events.checkpoints import Checkpoint
from mcs.log.points_in_time import (
    PointInTimeKind,
    ResolvedPointInTime,
    parse_point_in_time,
    resolve_point_in_time,
)
from mcs.log.positions import StreamPositions, read_newest_timestamp_ns, read_timestamp_ns
from mcs.log.reader import fold
from mcs.log.starting_state import load_starting_state
from mcs.ports import Clock, EventLog, Snapshots, Stream
from mcs.projections.state import State
from mcs.query.progress import (
    NoticeCallback,
    ProgressCallback,
    QueryProgress,
    ignore_progress_or_notice,
)
from mcs.text.amounts import format_clock_time

PointInTime = str | ResolvedPointInTime
"""A text that `--at` accepts, an empty string for the present, or a result of `locate`."""


class LogExportInfo(msgspec.Struct, frozen=True, kw_only=True):
    """The folder of an exported log, and whether the export has finished.

    Attributes:
        is_complete: False if the export was interrupted or is still running.
        has_gaps: Whether events before this part of the export were never exported.
        read_checkpoint: A function that returns the checkpoint in the manifest, if it has one.
    """

    folder: str
    is_complete: bool = True
    read_checkpoint: Callable[[], Checkpoint | None] = lambda: None
    has_gaps: bool = False


class StateReader(msgspec.Struct, frozen=True, kw_only=True):
    """The shared input of all queries: a log, its snapshots, and progress callbacks.

    Attributes:
        export: The details of an exported log. It is None for a log in NATS.
    """

    log: EventLog
    snapshots: Snapshots | None
    clock: Clock
    export: LogExportInfo | None = None
    on_progress: ProgressCallback = ignore_progress_or_notice
    on_notice: NoticeCallback = ignore_progress_or_notice

    async def now_s(self, end_positions: StreamPositions) -> float:
        """Return the current Unix time, or for an exported log the time of its last message."""
        return (
            await read_newest_timestamp_ns(self.log, end_positions) / 1e9
            if self.export
            else self.clock.now()
        )

    async def read_oldest_message_time_ns(self, stream: Stream) -> int:
        """Return the Unix time of the oldest message of a stream, or 0 if it is empty."""
        return await read_timestamp_ns(self.log, stream, (await self.log.info(stream)).first)

    async def locate_point_in_time(self, at: PointInTime = "") -> ResolvedPointInTime:
        """Find the position of a point in time.

        Raises:
            BadSettings: The text is neither a time nor a position.
            NoSuchMoment: The log does not contain that point in time.
        """
        if isinstance(at, ResolvedPointInTime):
            return at
        ends = await StreamPositions.from_log(self.log)
        return await self._locate(at, ends, await self.now_s(ends))

    async def locate_period(
        self, since: PointInTime, until: PointInTime
    ) -> tuple[ResolvedPointInTime, ResolvedPointInTime]:
        """Find the beginning and the end of a period.

        The period begins with the log if `since` is empty. If the log covers only a part of the
        period, this method returns that part and sends a notice.

        Raises:
            BadSettings: A text is neither a time nor a position, or `until` is before `since`.
            NoSuchMoment: The log covers no part of the period, or lacks a position.
        """
        # Both ends count back from the same instant, so that `2h` to `1h` is exactly one hour.
        ends = await StreamPositions.from_log(self.log)
        now_s = await self.now_s(ends)
        since_ns, until_ns = (
            _parse_unless_position(since, now_s),
            _parse_unless_position(until, now_s),
        )
        if since_ns is not None and until_ns is not None:
            _check_order(since_ns, until_ns)
        present = await self._locate("", ends, now_s)
        latest_ns = max(present.time_ns, await read_newest_timestamp_ns(self.log, ends))
        missing_ns = 0 if until_ns is None else until_ns - latest_ns
        end = present if missing_ns > 0 else await self._locate(until, ends, now_s)
        try:
            begin = await self._locate(since, ends, now_s) if since else None
        except BeforeLog:
            begin = None
        if begin is None:
            begin = await self._locate_beginning(end)
            # Do not warn about less than a second, because users copy times from commands that
            # print only whole seconds.
            if since and (since_ns is None or begin.time_ns - since_ns >= SECOND_NS):
                await self._warn_of_late_beginning(begin)
        # Without `until`, clock skew between hosts can put the current time before `since`, and
        # that is not the user's error.
        if until and missing_ns <= 0:
            _check_order(begin.time_ns, end.time_ns)
        if missing_ns >= SECOND_NS:
            self.on_notice(
                f"the log ends at {_format_time(end.time_ns)}, "
                f"so the result does not cover the whole period until {until}"
            )
        return begin, end

    async def _locate(
        self, at: PointInTime, log_end: StreamPositions, now_s: float
    ) -> ResolvedPointInTime:
        if isinstance(at, ResolvedPointInTime):
            return at
        return await resolve_point_in_time(self.log, parse_point_in_time(at, now_s), log_end, now_s)

    async def _locate_beginning(self, end: ResolvedPointInTime) -> ResolvedPointInTime:
        """Return the beginning of the log, or the time of `end` if that is earlier."""
        times_ns = [end.time_ns, await self.read_oldest_message_time_ns(Stream.OBSERVATIONS)]
        # A trimmed log can begin before its oldest remaining observation, because the base snapshot
        # describes the clusters at that earlier time.
        if (await self.log.info(Stream.DECISIONS)).first > 1:
            times_ns.append(await self.read_oldest_message_time_ns(Stream.DECISIONS))
        time_ns = min(filter(None, times_ns), default=0)
        return ResolvedPointInTime(ends=StreamPositions(0, 0), time_ns=time_ns, decided_ns=0)

    async def _warn_of_late_beginning(self, begin: ResolvedPointInTime) -> None:
        is_trimmed = (await self.log.info(Stream.OBSERVATIONS)).first > 1 and not self.export
        hint = "; to keep older events, use `mcs export` and --log FOLDER" if is_trimmed else ""
        self.on_notice(
            f"the log begins at {_format_time(begin.time_ns)}, "
            f"so the result leaves out the earlier part of the period{hint}"
        )

    async def load_initial_state(self) -> State:
        """Return the state with which the log begins. It is empty unless the log was trimmed."""
        return await load_starting_state(
            self.log, self.snapshots, StreamPositions(0, 0), whole=True
        )

    async def snapshot_before(self, position: StreamPositions) -> State:
        """Load the newest snapshot before a position, or else the log's initial state."""
        return await load_starting_state(
            self.log, self.snapshots, position, whole=not position.total_messages
        )

    async def state_at(self, position: StreamPositions) -> State:
        """Build the state at a position. The caller can fold later messages into the state."""
        state = await self.snapshot_before(position)
        if position.total_messages:
            await self.fold(state, position)
        return state

    async def fold(self, state: State, position: StreamPositions) -> None:
        """Fold the log into a state up to a position, and report the progress."""

        def report(done: int, total: int) -> None:
            self.on_progress(QueryProgress("folding", done, total))

        await fold(self.log, state, position, progress=report)


def _parse_unless_position(at: PointInTime, now_s: float) -> int | None:
    """Return `at` in Unix nanoseconds if it is the text of a time, and otherwise None."""
    query = parse_point_in_time(at, now_s) if isinstance(at, str) else None
    return query.number if query is not None and query.by is PointInTimeKind.TIME else None


def _check_order(begin_ns: int, end_ns: int) -> None:
    if end_ns < begin_ns:
        raise BadSettings(
            f"--until is before --since, so the period ends before it begins (from "
            f"{_format_time(begin_ns)} to {_format_time(end_ns)}): give --since the earlier "
            "time, as in --since 2d --until 1d"
        )


def _format_time(time_ns: int) -> str:
    return f"{format_clock_time(time_ns, date=True)[:-4]} UTC"
