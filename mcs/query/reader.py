"""Finds points in time in a log, and builds the state at those points for all queries."""

from __future__ import annotations

from collections.abc import Callable

import msgspec

from mcs.errors import BeforeLog
from mcs.events.checkpoints import Checkpoint
from mcs.log.points_in_time import ResolvedPointInTime, parse_point_in_time, resolve_point_in_time
from mcs.log.reader import StreamPositions, fold, read_newest_timestamp_ns, read_timestamp_ns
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
        read_checkpoint: A function that returns the checkpoint in the manifest, if it has one.
    """

    folder: str
    is_complete: bool = True
    read_checkpoint: Callable[[], Checkpoint | None] = lambda: None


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
        now_s = await self.now_s(ends)
        return await resolve_point_in_time(self.log, parse_point_in_time(at, now_s), ends, now_s)

    async def locate_period(
        self, since: PointInTime, until: PointInTime
    ) -> tuple[ResolvedPointInTime, ResolvedPointInTime]:
        """Find the beginning and the end of a period.

        The period begins with the log if `since` is empty. It also does so, with a notice, if the
        log is younger than `since`.
        """
        end = await self.locate_point_in_time(until)
        try:
            if since:
                return await self.locate_point_in_time(since), end
        except BeforeLog:
            pass
        # If the log has no observations, use the time of the log's end as the period's beginning.
        begins_ns = (
            await self.read_oldest_message_time_ns(Stream.OBSERVATIONS)
            or (await self.locate_point_in_time()).time_ns
        )
        if since:
            is_trimmed = (await self.log.info(Stream.OBSERVATIONS)).first > 1 and not self.export
            hint = "; to keep older events, use `mcs export` and --log FOLDER" if is_trimmed else ""
            begins = f"the log begins at {format_clock_time(begins_ns, date=True)[:-4]} UTC"
            self.on_notice(
                f"{begins}, so the result does not cover the whole period since {since}{hint}"
            )
        return ResolvedPointInTime(ends=StreamPositions(0, 0), time_ns=begins_ns, decided_ns=0), end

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
