"""Reads single subjects of the log backward, for questions about a few pods.

Every question first reads the newest messages of both streams without a filter. Older messages are
read with subject filters, which skip the heartbeats and the pods of other clusters.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Sequence
from contextlib import aclosing, suppress
from copy import copy
from functools import lru_cache
from typing import Final

from mcs.errors import Unavailable
from mcs.events import subjects
from mcs.log.backward import MAX_WINDOW, choose_next_window, find_position_before
from mcs.log.points_in_time import ResolvedPointInTime, read_decision_frame
from mcs.log.positions import StreamPositions, read_log_beginning, read_timestamp_ns
from mcs.log.ranges import read_message_range
from mcs.log.snapshots import parse_base_snapshot_sequence, parse_snapshot_sequence
from mcs.ports import StoredMessage, Stream
from mcs.query.progress import QueryProgress
from mcs.query.reader import StateReader
from mcs.settings import SchedulerSettings

_BUDGET_MESSAGES: Final = 1000
# NATS filters quickly, but an export must decompress every message in order to filter it.
_BUDGET_SEQUENCES: Final = 2 * MAX_WINDOW
_BUDGET_SEQUENCES_IN_EXPORT: Final = 10_000
_WINDOW_MESSAGES: Final = 10_000

MessageCallback = Callable[[StoredMessage], None]
_matches_subject = lru_cache(maxsize=4096)(subjects.matches)
_RECENT_SNAPSHOTS: Final = SchedulerSettings().snapshots_kept


class RecentLog:
    """The newest messages before a point in time, and the limits for reading older messages.

    Attributes:
        reader: The log and its snapshots.
        moment: The point in time after which the log is ignored.
        is_unlimited: Whether the user has requested that the whole log is read.
        budget_messages: The number of messages to read on a subject without a specific need.
        budget_sequences: The length of the range in which to search without a specific need.
        beginning: The position before the oldest message of the log.
        start: The position after which `messages` begin.
        messages: The newest messages of each stream, oldest first.
        snapshots: The last decision in each snapshot before `moment`, by the snapshot's name.
    """

    def __init__(
        self, reader: StateReader, moment: ResolvedPointInTime, *, is_unlimited: bool
    ) -> None:
        self.reader = reader
        self.moment = moment
        self.is_unlimited = is_unlimited
        self.budget_messages = _BUDGET_MESSAGES
        self.budget_sequences = _BUDGET_SEQUENCES_IN_EXPORT if reader.export else _BUDGET_SEQUENCES
        self.beginning = self.start = moment.ends
        self.messages: dict[Stream, list[StoredMessage]] = {}
        self.snapshots: dict[str, int] = {}
        self._oldest_ns = 0
        self._horizon: StreamPositions | None = None
        self._positions: dict[int, StreamPositions] = {}
        self._subject_ends: dict[str, int] = {}

    async def load(self) -> None:
        """Read the newest messages."""
        self.beginning = await read_log_beginning(self.reader.log)
        pairs = zip(self.beginning, self.moment.ends, strict=True)
        self.start = StreamPositions(
            *(max(low, high - self.budget_messages) for low, high in pairs)
        )
        await asyncio.gather(
            *map(self._load_stream, Stream), self._list_snapshots(), self._read_oldest_time()
        )

    async def find_horizon(self) -> StreamPositions:
        """Return the position of the oldest recent snapshot, or else the end of the log.

        Recent snapshots are a few minutes apart, so the log after them has a limited size.
        """
        periodic = sorted(
            sequence
            for name, sequence in self.snapshots.items()
            if parse_base_snapshot_sequence(name) is None
        )
        if not periodic:
            return self.moment.ends
        if self._horizon is None:
            self._horizon = await self.find_snapshot_position(periodic[-_RECENT_SNAPSHOTS:][0])
        return self._horizon

    async def find_snapshot_position(self, decision: int) -> StreamPositions:
        """Return the position of the snapshot that ends with a decision."""
        frame = await read_decision_frame(self.reader.log, decision + 1)
        return StreamPositions(decision, frame.based_on)

    async def find_position(self, time_ns: int) -> StreamPositions:
        """Return a position after which all messages since a Unix time are stored."""
        is_covered = all(
            self.start.get_sequence(stream) <= self.beginning.get_sequence(stream)
            or messages[0].time_ns < time_ns
            for stream, messages in self.messages.items()
        )
        if is_covered:
            return self.start
        if time_ns <= self._oldest_ns:
            return self.beginning
        if time_ns not in self._positions:
            log = self.reader.log
            self._positions[time_ns] = await find_position_before(log, self.moment.ends, time_ns)
        return self._positions[time_ns]

    async def read(
        self, subject: str, after: int, upto: int, limit: int = 0
    ) -> list[StoredMessage]:
        """Return the messages on a subject in a range of sequences, or the first `limit`."""
        stream = Stream.of(subject)
        start = self.start.get_sequence(stream)
        older = await self._fetch(subject, after, min(upto, start), limit)
        newer = self.messages[stream][max(0, after - start) : max(0, upto - start)]
        found = [*older, *(each for each in newer if _matches_subject(subject, each.subject))]
        return found[:limit] if limit else found

    async def _fetch(self, subject: str, after: int, upto: int, limit: int) -> list[StoredMessage]:
        if after >= upto:
            return []
        log = self.reader.log
        stream = Stream.of(subject)
        # A filtered reader in NATS needs a second to notice that no further message will arrive.
        # An export is read without a filter, because its reader would search beyond the range.
        if not self.reader.export:
            if subject not in self._subject_ends:
                last = await log.last(stream, subject)
                self._subject_ends[subject] = last.sequence if last else 0
            upto = min(upto, self._subject_ends[subject])
        messages = read_message_range(
            log, stream, after=after, upto=upto, subject="" if self.reader.export else subject
        )
        found = []
        async with aclosing(messages):
            async for stored in messages:
                if _matches_subject(subject, stored.subject):
                    found.append(stored)
                    if len(found) == limit:
                        break
        return found

    async def _load_stream(self, stream: Stream) -> None:
        after = self.start.get_sequence(stream)
        upto = self.moment.ends.get_sequence(stream)
        messages = read_message_range(self.reader.log, stream, after=after, upto=upto)
        self.messages[stream] = [stored async for stored in messages]

    async def _read_oldest_time(self) -> None:
        times_ns = await asyncio.gather(
            *(
                read_timestamp_ns(self.reader.log, stream, self.beginning.get_sequence(stream) + 1)
                for stream in Stream
            )
        )
        self._oldest_ns = min(times_ns)

    async def _list_snapshots(self) -> None:
        names: list[str] = []
        # Loading a snapshot reports this error if the log cannot be read without snapshots.
        with suppress(Unavailable):
            names = await self.reader.snapshots.names() if self.reader.snapshots else []
        for name in names:
            sequence = parse_snapshot_sequence(name)
            if self.beginning.decisions <= sequence < self.moment.ends.decisions:
                self.snapshots[name] = sequence


class SubjectScan:
    """A backward reader of one subject, which passes each message to a callback.

    Attributes:
        subject: The subject filter.
        position: The sequence after which the subject has been read or skipped.
        count: The number of messages that have been read.
    """

    def __init__(
        self, log: RecentLog, subject: str, receive: MessageCallback, top: StreamPositions
    ) -> None:
        """Prepare to read the messages up to the position `top`, newest first."""
        self.subject = subject
        self.stream = Stream.of(subject)
        self.receive = receive
        self._log = log
        self._top = self.position = top.get_sequence(self.stream)
        self._beginning = log.beginning.get_sequence(self.stream)
        self.count = 0
        self._window = 0
        self._window_count = 0
        self._skipped: list[range] = []

    @property
    def is_complete(self) -> bool:
        """Whether the scan has reached the beginning of the log."""
        return self.position <= self._beginning

    def continue_with(self, receive: MessageCallback) -> SubjectScan:
        """Return a copy of this scan that passes all older messages to another callback."""
        scan = copy(self)
        scan.receive = receive
        scan.skip(())
        return scan

    def skip(self, ranges: Sequence[range]) -> None:
        """Leave out some sorted ranges of sequences, instead of the ranges of earlier calls."""
        self._skipped = [*ranges]
        self._pass_skipped_ranges()

    def has_reached(self, floor: StreamPositions) -> bool:
        """Return whether the scan has read all messages after a position."""
        return self.is_complete or self.position <= floor.get_sequence(self.stream)

    async def read_unread_time_ns(self) -> int:
        """Return the Unix time of the newest message that was not read, or 0 if there is none."""
        if self.is_complete:
            return 0
        return await read_timestamp_ns(self._log.reader.log, self.stream, self.position)

    async def read_to(
        self, floor: StreamPositions, until: Callable[[], bool] = lambda: False
    ) -> None:
        """Read back to a position, or until a condition is true after a window of messages."""
        while not self.has_reached(floor) and not until():
            await self._read_window(floor.get_sequence(self.stream), _WINDOW_MESSAGES)

    async def read_within_budget(
        self, floor: StreamPositions, until: Callable[[], bool] = lambda: False
    ) -> None:
        """Read like `read_to`, but stop when the scan has used its budget."""
        if self._log.is_unlimited:
            await self.read_to(floor, until)
            return
        lowest = max(floor.get_sequence(self.stream), self._top - self._log.budget_sequences)
        while not self.is_complete and self.position > lowest and not until():
            # A small remainder of the budget is not worth further round trips.
            if (
                self.count >= self._log.budget_messages * 3 // 4
                and self.position <= self._recent_start
            ):
                return
            await self._read_window(lowest, self._log.budget_messages - self.count)

    async def fill_budget(self, until: Callable[[], bool]) -> None:
        """Read until a condition is true or `count` reaches the budget, however far back."""
        budget = self._log.budget_messages
        while not self.is_complete and self.count < budget and not until():
            await self._read_window(self._beginning, budget)

    def _pass_skipped_ranges(self) -> None:
        while self._skipped and self._skipped[-1].stop > self.position:
            before = self._skipped.pop().start - 1
            self.position = min(self.position, max(self._beginning, before))

    @property
    def _recent_start(self) -> int:
        return self._log.start.get_sequence(self.stream)

    async def _read_window(self, lowest: int, wanted_count: int) -> None:
        if self.position > self._recent_start:
            # These messages are in memory, so the floor does not matter.
            low = self._recent_start
        else:
            window = self._log.budget_messages
            if self._window:
                window = choose_next_window(self._window, self._window_count, wanted_count)
            low = max(
                self._beginning, lowest, self.position - max(window, self._log.budget_messages)
            )
        if self._skipped:
            low = max(low, self._skipped[-1][-1])
        messages = await self._log.read(self.subject, low, self.position)
        for stored in reversed(messages):
            self.receive(stored)
        self._window = self.position - low
        self._window_count = len(messages)
        self.count += len(messages)
        self.position = low
        self._pass_skipped_ranges()
        done = self._top - self.position
        self._log.reader.on_progress(QueryProgress("searching", done, self._top - self._beginning))
