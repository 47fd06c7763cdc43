"""An in-memory cache that returns the state at any position within a fraction of a second.

The cache first builds the current state from the scheduler's newest snapshot, and keeps it up to
date. It reads older parts of the log only when a query needs them, so the cost of a start does not
depend on the age of the log. These parts are read in segments, newest first. Each segment runs from
a snapshot to the beginning of the next segment, and the oldest one begins with the log. The
`segment` module describes what is kept of each.

The cache has a limited size, and drops data that was trimmed from the log.
"""

from __future__ import annotations

import asyncio
import contextlib
from typing import Final

import msgspec

from mcs.decisions.placement.verdict_basis import Fact
from mcs.errors import LogLost, NewerFormat, Unavailable
from mcs.log.merged_streams import MergedStreams
from mcs.log.points_in_time import ResolvedPointInTime
from mcs.log.positions import StreamPositions, read_timestamp_ns
from mcs.log.reader import fold
from mcs.log.starting_state import load_starting_state
from mcs.ports import ChildProcessRunner, EventLog, Snapshots, Stream
from mcs.projections.serialization import deserialize_state, serialize_state
from mcs.projections.state import State
from mcs.projections.timeline import MAX_MARKS, MAX_SAMPLES, Timeline, downsample
from mcs.projections.usage import UsageTotals, add_usage_totals
from mcs.query.cache.fact_sources import LogMessageRef
from mcs.query.cache.message_index import build_index_key_for_fact
from mcs.query.cache.segment import (
    CachedLogSegment,
    CacheSamplingIntervals,
    CompressedState,
    LogSegmentIndexer,
    StateWithResourceUsage,
)

MAX_PACKED_STATE_BYTES: Final = 128 * 2**20
"""The memory limit for all packed states together."""
MAX_TIMELINE_BYTES: Final = 32 * 2**20
"""The memory limit for the samples of the timeline."""
MAX_INDEX_ENTRIES: Final = 10_000_000
"""The limit of the message index. Entries take 12 bytes, and this covers about 4 million events."""
# The cache initially saves one state per this many messages. Reading and folding that many messages
# takes about 50 ms.
_MESSAGES_PER_STATE: Final = 1000
_MIN_SAMPLE_GAP_MS: Final = 100
# The initial interval between the samples of the web UI's timeline is chosen so that the whole log
# has at most this many samples.
_INITIAL_SAMPLES: Final = 50_000
_DECISIONS_PER_BATCH: Final = 16
# To build a detailed timeline of a period, the cache must read that period's messages again. If
# there are more messages than this limit, the cache returns the coarser timeline that it already
# has.
_MAX_REREAD_MESSAGES: Final = 10 * _MESSAGES_PER_STATE
# The time to wait for new decisions in each poll. It is also the longest delay before a new
# observation appears in the current state.
_POLL_S: Final = 0.05
_RETRY_S: Final = 1.0
_TRIM_CHECK_S: Final = 60.0


class LogCache:
    """The current state of a log, and the indexes for finding past states and messages.

    Attributes:
        state: The newest state that was folded.
        is_current: Whether `state` has caught up with the end of the log.
        read_since: The position after which the cache has read every message.
        changed: An event that is set at the next change, and is then replaced by a new event.
    """

    def __init__(
        self,
        log: EventLog,
        snapshots: Snapshots | None,
        fork: ChildProcessRunner,
        *,
        indexed: int = 0,
    ) -> None:
        """Create an empty cache, which `follow` fills.

        Args:
            log: The log to cache.
            snapshots: The snapshots from which segments begin, if there are any.
            fork: The means to serialize states in a child process.
            indexed: The maximum number of index entries, or 0 for the default.
        """
        self.state = State()
        self.is_current = False
        self.read_since = StreamPositions(0, 0)
        self.changed = asyncio.Event()
        self._log = log
        self._snapshots = snapshots
        self._fork = fork
        self._max_index_entries = indexed or MAX_INDEX_ENTRIES
        self._identities: list[str] = []
        # The messages up to this position were trimmed from the log.
        self._head = StreamPositions(0, 0)
        self._begins_ms = 0
        self._spacing = CacheSamplingIntervals(_MIN_SAMPLE_GAP_MS, _MESSAGES_PER_STATE)
        # Each segment caches one contiguous part of the log. The list is ordered oldest first,
        # although the segments are read newest first.
        self._segments: list[CachedLogSegment] = []
        self._read_since_ms = 0
        self._older_pod_uids: frozenset[str] = frozenset()
        self._is_rest_unreadable = False
        # The oldest position that a query has needed, and an event that announces a new need.
        self._wanted: StreamPositions | None = None
        self._wants_more = asyncio.Event()
        # The position at which the reading for the waiting queries began, to measure its progress.
        self._progress_origin = 0
        self._present: LogSegmentIndexer | None = None
        self._recent: StateWithResourceUsage | None = None
        self._fold_lock = asyncio.Lock()

    @property
    def is_complete(self) -> bool:
        """Whether the cache has read the log as far back as the log can be folded."""
        reaches_head = self.read_since.decisions <= self._head.decisions
        return self.is_current and (reaches_head or self._is_rest_unreadable)

    @property
    def read_since_ms(self) -> int:
        """The Unix time of `read_since`, or 0 if no older messages are left to read."""
        return 0 if self.is_complete else self._read_since_ms

    @property
    def fraction_read(self) -> float:
        """The progress in reading the messages that are needed, which is 1 if all are read."""
        if not self._segments:
            return 0.0
        if self.is_current and not self._is_reading_needed():
            return 1.0
        oldest = self._segments[0]
        begin = oldest.begin.total_messages
        if not self.is_current:
            return min(0.999, (oldest.reached - begin) / max(1, self._progress_origin - begin))
        assert self._wanted is not None
        since = self.read_since.total_messages
        read = self._progress_origin - since + (oldest.reached - begin if begin < since else 0)
        goal = max(self._head.total_messages, min(begin, self._wanted.total_messages))
        return min(0.999, read / max(1, self._progress_origin - goal))

    def has_read(self, position: StreamPositions) -> bool:
        """Return whether the cache has read all messages after a position that the log has."""
        return self.is_complete or (self.is_current and self.read_since.is_at_or_before(position))

    def lacks_older_events(self, uid: str) -> bool:
        """Return whether an elected pod has events before `read_since` that can still be read."""
        return not self.is_complete and uid in self._older_pod_uids

    async def read_back_to(self, position: StreamPositions) -> None:
        """Wait until the cache has read the messages after a position.

        The cache continues to read if the caller is cancelled, so a repeated query waits less.
        """
        await self._request(position)
        while not self.has_read(position):
            await self.changed.wait()

    async def read_older_segment(self, position: StreamPositions) -> None:
        """Wait until the cache has read the segment before `position`, a value of `read_since`."""
        await self.read_back_to(_step_back(position))

    async def request_older_segment(self) -> None:
        """Start reading the segment before `read_since`, without waiting for it."""
        await self._request(_step_back(self.read_since))

    def switch_log_connection(self, log: EventLog, snapshots: Snapshots | None) -> None:
        """Switch to a new connection to the same log. Call `follow` again afterwards."""
        self._log, self._snapshots = log, snapshots

    async def follow(self, *, live: bool) -> None:
        """Read the log into the cache.

        With `live`, read the present, and then read new messages and the older messages that
        queries need until cancelled. Without `live`, read the whole log and return.

        Raises:
            LogLost: The log was replaced, has lost its end, or cannot be folded.
            Unavailable: The log cannot be read.
        """
        ends = await self._refresh_bounds()
        if self._present is None:
            newest = [
                await read_timestamp_ns(self._log, each, ends.get_sequence(each)) for each in Stream
            ]
            past_ms = max(newest) // 1_000_000 - self._begins_ms
            self._spacing.gap_ms = max(_MIN_SAMPLE_GAP_MS, past_ms // _INITIAL_SAMPLES)
            self._present = await self._begin_segment(ends)
            self.state = self._present.state
            self._progress_origin = ends.total_messages
            self._record_read(self._present)
        reading = [asyncio.create_task(self._follow(self._present, ends, live=live))]
        reading.append(asyncio.create_task(self._fill(live=live)))
        try:
            for each in asyncio.as_completed(reading):
                await each
        finally:
            for task in reading:
                task.cancel()
            await asyncio.wait(reading)

    async def at(self, position: StreamPositions) -> State:
        """Return the state at a position, after waiting until that part of the log was read.

        The cache reuses the state object, so the caller must neither change nor keep it.

        Raises:
            LogLost: The log was replaced, or cannot be folded up to the position.
            Unavailable: The log cannot be read.
        """
        return (await self._fold_to(position)).state

    async def read_usage(self, moment: ResolvedPointInTime) -> UsageTotals:
        """Return the cumulative resource usage of pods up to a point in time.

        Only the difference between two results is meaningful, because the totals are relative to
        the position at which the cache started.

        Raises:
            LogLost: The log was replaced, or cannot be folded up to the position.
            Unavailable: The log cannot be read.
        """
        await self.read_back_to(moment.ends)
        metered = await self._fold_to(moment.ends)
        sums = metered.usage.get_totals(max(moment.time_ns, metered.state.now_ns) // 1_000_000)
        # Count back from the newest segment, so that a result does not depend on how many older
        # segments have been read.
        for segment in self._segments:
            if segment.begin.total_messages >= metered.segment.begin.total_messages:
                sums = add_usage_totals(sums, segment.used, -1)
        return sums

    def get_timeline(self, from_ms: int = 0, to_ms: int = 2**62) -> Timeline:
        """Return the timeline of pod counts and cluster changes between two Unix times.

        The timeline covers only the part of the log that has been read.
        """
        texts = [
            text
            for segment in self._segments
            for text in segment.samples.get_between(from_ms, to_ms)
        ]
        marks = [mark for segment in self._segments for mark in segment.marks]
        samples = downsample(texts)
        return Timeline(
            samples=samples,
            marks=[mark for mark in marks if from_ms <= mark.time_ms <= to_ms][-MAX_MARKS:],
            gap_ms=self._spacing.gap_ms * (-(-len(texts) // max(1, len(samples)))),
            begins_ms=self._begins_ms,
            read_since_ms=self.read_since_ms,
            lost_at_start=self._segments[0].lost_at_start if self._segments else [],
        )

    async def read_detailed_timeline(
        self, begin: ResolvedPointInTime, end: ResolvedPointInTime
    ) -> Timeline:
        """Return the web UI's timeline for a period, at a higher resolution if it is short.

        The additional samples come from reading the period's messages again.

        Raises:
            LogLost: The period cannot be folded.
            Unavailable: The log cannot be read.
        """
        await self.read_back_to(begin.ends)
        from_ms, to_ms = begin.time_ns // 1_000_000, end.time_ns // 1_000_000
        line, kept = self.get_timeline(from_ms, to_ms), self._find_packed_before(begin.ends)
        if (
            kept is None
            or end.ends.total_messages - kept[0].ends.total_messages > _MAX_REREAD_MESSAGES
        ):
            return line
        gap_ms = max(1, (to_ms - from_ms) // MAX_SAMPLES)
        segment = CachedLogSegment(
            CacheSamplingIntervals(gap_ms, _MAX_REREAD_MESSAGES + 1), self._fork
        )
        indexer = LogSegmentIndexer(StateWithResourceUsage.unpack(kept[0], segment))
        await fold(self._log, indexer.state, end.ends)
        indexer.sample_state_if_due(exact=False)
        samples = downsample(segment.samples.get_between(from_ms, to_ms))
        return msgspec.structs.replace(line, samples=samples, gap_ms=gap_ms)

    def find_messages(self, key: str) -> list[tuple[Stream, int]]:
        """Return the stream and the sequence of each message that is indexed under `key`.

        `MessageIndex` describes the keys. The result can include false matches. It is complete only
        for the messages after `read_since`.
        """
        return [message for segment in self._segments for message in segment.index.find(key)]

    def find_last_change(self, fact: Fact, position: StreamPositions) -> LogMessageRef | None:
        """Return the last message up to `position` that changed a fact behind a verdict.

        The result is None if no such message was indexed.
        """
        places = [
            LogMessageRef(*message)
            for message in self.find_messages(build_index_key_for_fact(fact))
        ]
        upto = StreamPositions(*position)
        return max(
            (
                message
                for message in places
                if message.sequence <= upto.get_sequence(message.stream)
            ),
            default=None,
        )

    async def _wait_until_current(self) -> None:
        while not self.is_current:
            await self.changed.wait()

    async def _request(self, position: StreamPositions) -> None:
        """Make `follow` read the messages after a position, unless it has already read them."""
        await self._wait_until_current()
        if self.has_read(position):
            return
        if self._is_reading_needed():
            assert self._wanted is not None
            position = StreamPositions(*map(min, position, self._wanted))
        else:
            self._progress_origin = self.read_since.total_messages
        self._wanted = position
        self._wants_more.set()
        self._notify()

    def _is_reading_needed(self) -> bool:
        return self._wanted is not None and not self.has_read(self._wanted)

    def _record_read(self, oldest: LogSegmentIndexer) -> None:
        self.read_since = oldest.segment.begin
        self._read_since_ms = oldest.segment.begin_ms
        self._older_pod_uids = oldest.initial_pod_uids

    async def _fold_to(self, position: StreamPositions) -> StateWithResourceUsage:
        """Return the state at a position, by folding from the nearest earlier cached state."""
        await self._request(position)
        while not (
            self.has_read(position) or any(each.covers(position) for each in self._segments)
        ):
            await self.changed.wait()
        async with self._fold_lock:
            await self._refresh_bounds()
            packing = [each.packing for each in self._segments if each.packing is not None]
            if packing and self._find_packed_before(position) is None:
                await asyncio.wait(packing)
            metered, self._recent = self._find_nearest(position), None
            if metered is None:
                metered = await self._load_first_state(position)
            await fold(self._log, metered.state, position)
            self._recent = metered
            return metered

    async def _load_first_state(self, position: StreamPositions) -> StateWithResourceUsage:
        """Load the state with which the log begins, for a position before every packed state."""
        state = await load_starting_state(self._log, self._snapshots, position, whole=True)
        metered = StateWithResourceUsage(state, CachedLogSegment(self._spacing, self._fork))
        segment = next((each for each in self._segments if each.kept), None)
        if segment is None:
            return metered
        # After a trim, the usage totals of the packed states still include the trimmed period.
        # Fold up to the oldest packed state to find the totals with which the log now begins.
        oldest = segment.kept[0]
        first_state = serialize_state(state)
        await fold(self._log, state, oldest.ends)
        now_ms = state.now_ns // 1_000_000
        totals = StateWithResourceUsage.unpack(oldest, segment).usage.get_totals(now_ms)
        trimmed = add_usage_totals(totals, metered.usage.get_totals(now_ms), -1)
        return StateWithResourceUsage(deserialize_state(first_state), segment, trimmed)

    async def _begin_segment(self, position: StreamPositions) -> LogSegmentIndexer:
        """Start caching a part of the log, from the newest snapshot before `position`.

        Without such a snapshot, the new segment begins at the start of the log.
        """
        segment = CachedLogSegment(self._spacing, self._fork)
        state = await load_starting_state(self._log, self._snapshots, position, whole=False)
        indexer = LogSegmentIndexer(StateWithResourceUsage(state, segment))
        indexer.record_segment_start()
        self._segments.insert(0, segment)
        return indexer

    async def _follow(
        self, indexer: LogSegmentIndexer, ends: StreamPositions, *, live: bool
    ) -> None:
        """Read the newest part of the log. With `live`, continue to fold new messages."""
        streams = MergedStreams(self._log, indexer.state)
        await streams.open()
        try:
            await self._read(streams, ends)
            if not live:
                await streams.fold_observations_up_to(ends.observations)
            indexer.sample_state_if_due()
            self.is_current = True
            if not live:
                # Request the rest now, so that `fraction_read` is not 1 in the meantime.
                await self._request(StreamPositions(0, 0))
            self._notify()
            while live:
                # Wait briefly for new decisions. Folding a decision also folds the observations
                # that it is based on. If no decision arrives, fold the new observations directly,
                # so that the cached state stays up to date.
                if await streams.fold_next_decisions(
                    timeout_s=_POLL_S
                ) or await streams.fold_next_observations(timeout_s=0.0, limit=_MESSAGES_PER_STATE):
                    indexer.sample_state_if_due(exact=False)
                    self._notify()
        finally:
            await streams.close()

    async def _fill(self, *, live: bool) -> None:
        """Read the older parts of the log that are needed.

        With `live`, wait for further needs, and check regularly whether the log was trimmed.
        """
        await self._wait_until_current()
        await self._read_needed_segments()
        while live:
            try:
                async with asyncio.timeout(_TRIM_CHECK_S):
                    await self._wants_more.wait()
            except TimeoutError:
                with contextlib.suppress(Unavailable):
                    await self._refresh_bounds()
            self._wants_more.clear()
            await self._read_needed_segments()

    async def _read_needed_segments(self) -> None:
        while self._is_reading_needed():
            try:
                await self._read_before(self.read_since)
            except (LogLost, NewerFormat):
                # The older part of the log cannot be folded, usually because it was trimmed and no
                # snapshot of that time is left. Stop reading older messages.
                self._is_rest_unreadable = True
            except Unavailable:
                await asyncio.sleep(_RETRY_S)
            self._notify()

    async def _read_before(self, position: StreamPositions) -> None:
        """Cache the part of the log between `position` and the last snapshot before it."""
        indexer = await self._begin_segment(position)
        streams = MergedStreams(self._log, indexer.state)
        await streams.open()
        try:
            await self._read(streams, position)
            await streams.fold_observations_up_to(position.observations)
            indexer.record_segment_end()
            self._record_read(indexer)
        except BaseException:
            # Discard the partly read segment of the log, because the next attempt reads the whole
            # segment again.
            self._segments.remove(indexer.segment)
            raise
        finally:
            await streams.close()

    async def _read(self, streams: MergedStreams, position: StreamPositions) -> None:
        """Fold the decisions up to `position` in small batches, so that other tasks can run."""
        while (done := streams.state.decided.sequence) < position.decisions:
            await streams.fold_next_decisions(
                timeout_s=_POLL_S, upto=min(position.decisions, done + _DECISIONS_PER_BATCH)
            )
            self._notify()
            await asyncio.sleep(0)

    async def _refresh_bounds(self) -> StreamPositions:
        """Return the last sequence of each stream, and drop cached data of trimmed messages.

        Raises:
            LogLost: The log was replaced, or has lost its end.
            Unavailable: The log cannot be read.
        """
        known = StreamPositions.from_state(self.state)
        # Read the last sequence of DECISIONS before that of OBSERVATIONS. This order guarantees
        # that the range of observations includes every observation that the decisions are based on.
        decisions = await self._log.info(Stream.DECISIONS)
        observations = await self._log.info(Stream.OBSERVATIONS)
        ends = StreamPositions(decisions.last, observations.last)
        identities = [decisions.identity, observations.identity]
        if self._identities not in ([], identities) or not known.is_at_or_before(ends):
            raise LogLost("the event log was replaced, or has lost messages that were already read")
        self._identities = identities
        head = StreamPositions(decisions.first - 1, observations.first - 1)
        if not self._begins_ms or head.total_messages > self._head.total_messages:
            self._head, self._recent = head, None
            times = [
                await read_timestamp_ns(self._log, each, head.get_sequence(each) + 1)
                for each in Stream
            ]
            self._begins_ms = min(filter(None, times), default=0) // 1_000_000
            for each in self._segments:
                each.drop_trimmed_data(head, self._begins_ms)
        return ends

    def _find_nearest(self, position: StreamPositions) -> StateWithResourceUsage | None:
        """Return the cached state that is closest before `position`, if there is one.

        The candidates are the compressed states and the state from the previous query.
        """
        kept, recent = self._find_packed_before(position), self._recent
        if recent is None or not StreamPositions.from_state(recent.state).is_at_or_before(position):
            return kept and StateWithResourceUsage.unpack(*kept)
        is_near = kept is None or recent.state.position >= kept[0].ends.total_messages
        return recent if is_near else kept and StateWithResourceUsage.unpack(*kept)

    def _find_packed_before(
        self, position: StreamPositions
    ) -> tuple[CompressedState, CachedLogSegment] | None:
        """Return the last compressed state before `position`, and the segment that holds it."""
        for segment in reversed(self._segments):
            for kept in reversed(segment.kept):
                if kept.ends.is_at_or_before(position):
                    return kept, segment
        return None

    def _notify(self) -> None:
        """Enforce the memory limits, and wake the tasks that wait for a change."""
        self._enforce_limits()
        self.changed.set()
        self.changed = asyncio.Event()

    def _enforce_limits(self) -> None:
        """Shrink the cache if it exceeds a memory limit.

        This drops every second compressed state, every second timeline sample, or the oldest index
        entries, depending on the limit that is exceeded.
        """
        kept = [(segment, packed) for segment in self._segments for packed in segment.kept]
        if sum(len(packed.data) for _, packed in kept) > MAX_PACKED_STATE_BYTES:
            for segment, packed in kept[1::2]:
                segment.kept.remove(packed)
            self._spacing.messages *= 2
        series = [segment.samples for segment in self._segments]
        while sum(each.size for each in series if len(each.times) > 1) > MAX_TIMELINE_BYTES:
            for each in series:
                each.drop_every_second_sample()
            self._spacing.gap_ms *= 2
        surplus = sum(len(segment.index) for segment in self._segments) - self._max_index_entries
        if surplus > 0:
            oldest = next(segment for segment in self._segments if len(segment.index))
            oldest.index.drop_oldest_entries(surplus + self._max_index_entries // 10)


def _step_back(position: StreamPositions) -> StreamPositions:
    """Return a position just before the beginning of a segment, which lies in the older segment."""
    return StreamPositions(position.decisions - 1, position.observations)
