"""Reads the log for CLI commands, either in chronological order or by folding it into a state.

A command reads only up to the end that the log had when the command started, unless it follows the
log. This guarantees that the command finishes even if the log is busy.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncGenerator, Callable
from contextlib import aclosing
from itertools import chain
from typing import Final, NamedTuple

from mcs.log.merged_streams import MergedStreams
from mcs.log.ranges import read_message_range
from mcs.ports import EventLog, StoredMessage, Stream
from mcs.projections.state import State

_PAGE_SIZE: Final = 1000
# New messages are collected for this long, so that both streams can be sorted together.
_BATCH_S: Final = 0.1
_POLL_S: Final = 1.0
# The number of extra messages to read before the requested start time. They contain the names of
# pods that later events refer to only by UID.
_LOOKBACK_MESSAGES: Final = 20_000
# A search requests several messages at once, so each round trip divides its range by this number.
_SEARCH_FANOUT: Final = 8
# The first round trip of a search covers up to `_SEARCH_FANOUT ** 4` messages before the end.
_FIRST_PROBES: Final = 5


class StreamPositions(NamedTuple):
    """A position in the log, given as the sequence of the last included message of each stream."""

    decisions: int
    observations: int

    @classmethod
    async def from_log(cls, log: EventLog) -> StreamPositions:
        """Read the current end of both streams.

        Raises:
            LogLost: The streams do not exist.
            Unavailable: The log cannot be reached.
        """
        # A decision is always written after the observations that it is based on. Read the end of
        # DECISIONS first, so that the two positions never include a decision without its
        # observations.
        decisions = await log.info(Stream.DECISIONS)
        observations = await log.info(Stream.OBSERVATIONS)
        return cls(decisions.last, observations.last)

    @classmethod
    def from_state(cls, state: State) -> StreamPositions:
        """Return the position up to which a state has been folded."""
        return cls(state.decided.sequence, state.observed.sequence)

    def is_at_or_before(self, other: StreamPositions) -> bool:
        """Return whether this position is at or before `other` in both streams."""
        return self.decisions <= other.decisions and self.observations <= other.observations

    def get_sequence(self, stream: Stream) -> int:
        """Return the sequence of the last included message of a stream."""
        return self.decisions if stream is Stream.DECISIONS else self.observations

    def move_to(self, stream: Stream, sequence: int) -> StreamPositions:
        """Return a copy of this position with another sequence for one stream."""
        if stream is Stream.DECISIONS:
            return StreamPositions(sequence, self.observations)
        return StreamPositions(self.decisions, sequence)

    @property
    def total_messages(self) -> int:
        """The number of messages in both streams up to this position, including trimmed ones."""
        return self.decisions + self.observations


FoldProgressCallback = Callable[[int, int], None]
"""A callback that receives the number of messages folded so far, and the total."""


async def fold(
    log: EventLog,
    state: State,
    end_position: StreamPositions,
    *,
    progress: FoldProgressCallback | None = None,
) -> None:
    """Fold the log into `state` up to a position, and call `progress` after each batch.

    Raises:
        LogLost: The streams are inconsistent with each other, or messages are missing.
        Unavailable: The log cannot be read.
    """
    streams = MergedStreams(log, state)
    await streams.open()
    try:
        while state.decided.sequence < end_position.decisions:
            await streams.fold_next_decisions(timeout_s=_POLL_S, upto=end_position.decisions)
            _report_progress(progress, state, end_position)
        while (done := state.observed.sequence) < end_position.observations:
            await streams.fold_observations_up_to(min(end_position.observations, done + _PAGE_SIZE))
            _report_progress(progress, state, end_position)
    finally:
        await streams.close()


def _report_progress(
    progress: FoldProgressCallback | None, state: State, ends: StreamPositions
) -> None:
    if progress is not None:
        progress(state.decided.sequence + state.observed.sequence, ends.total_messages)


async def read_chronologically(
    log: EventLog,
    end_position: StreamPositions,
    *,
    since_ns: int = 0,
    start: StreamPositions | None = None,
    follow: bool = False,
) -> AsyncGenerator[StoredMessage, None]:
    """Yield the messages of both streams in the order of their server timestamps.

    If two timestamps are equal, the observation comes first.

    Args:
        log: The log to read.
        end_position: The position at which to stop, or from which to follow.
        since_ns: The earliest Unix time of interest. Some earlier messages are yielded too, because
            they contain the names of pods that later events refer to only by uid.
        start: The exact position after which to begin, as an alternative to `since_ns`.
        follow: Whether to continue with new messages indefinitely.
    """
    if start is None:
        start = await find_position_before(log, end_position, since_ns, _LOOKBACK_MESSAGES)
    sources = {
        stream: read_message_range(
            log, stream, after=start.get_sequence(stream), upto=end_position.get_sequence(stream)
        )
        for stream in Stream
    }
    async with aclosing(sources[Stream.OBSERVATIONS]), aclosing(sources[Stream.DECISIONS]):
        heads = {stream: await anext(source, None) for stream, source in sources.items()}
        while head := min(filter(None, heads.values()), key=get_chronological_key, default=None):
            yield head
            stream = Stream.of(head.subject)
            heads[stream] = await anext(sources[stream], None)
    if follow:
        async with aclosing(follow_chronologically(log, end_position)) as news:
            async for stored in news:
                yield stored


async def read_timestamp_ns(log: EventLog, stream: Stream, sequence: int) -> int:
    """Return a message's server timestamp in Unix nanoseconds, or 0 if it does not exist."""
    stored = await log.get(stream, sequence) if sequence else None
    return stored.time_ns if stored is not None else 0


async def read_newest_timestamp_ns(log: EventLog, end_position: StreamPositions) -> int:
    """Return the time at which NATS stored the newest message up to a position, in Unix ns.

    This serves as the current time for a log that is not being written to.
    """
    return max(
        [
            await read_timestamp_ns(log, stream, end_position.get_sequence(stream))
            for stream in Stream
        ]
    )


async def find_position_before(
    log: EventLog, ends: StreamPositions, time_ns: int, margin: int = 0
) -> StreamPositions:
    """Find the position after which to read, in order to get all messages since a Unix time.

    The position is moved back by `margin` messages in each stream, but never before the beginning
    of the log. For the time 0, the result is the beginning of the log.
    """

    async def find(stream: Stream) -> int:
        last_trimmed = (await log.info(stream)).first - 1
        if not time_ns:
            return last_trimmed
        before = await find_last_matching_sequence(
            log, stream, ends, lambda stored: stored.time_ns < time_ns
        )
        return max(last_trimmed, before - margin)

    return StreamPositions(*await asyncio.gather(find(Stream.DECISIONS), find(Stream.OBSERVATIONS)))


async def find_last_matching_sequence(
    log: EventLog,
    stream: Stream,
    end_position: StreamPositions,
    predicate: Callable[[StoredMessage], bool],
) -> int:
    """Find the sequence of the last message that satisfies a predicate, or 0 if none does.

    The predicate must be true up to some message and false after it. Messages that are trimmed
    during the search count as true. The search starts at the end, so its cost depends on the
    distance of the result from the end, and not on the length of the log.
    """
    first = (await log.info(stream)).first
    end = end_position.get_sequence(stream)
    # The predicate is true up to `low`, and false from `high` on.
    low = first - 1
    high = end + 1

    async def probe(descending: list[int]) -> None:
        nonlocal low, high
        messages = await asyncio.gather(*(log.get(stream, each) for each in descending))
        for sequence, stored in zip(descending, messages, strict=True):
            if stored is None or predicate(stored):
                low = sequence
                return
            high = sequence

    powers = range(_FIRST_PROBES)
    while low < first:
        sequences = {max(first, end + 1 - _SEARCH_FANOUT**power) for power in powers}
        if high <= first:
            return 0
        await probe(sorted(sequences, reverse=True))
        powers = range(powers.stop, powers.stop + 1)
    while high - low > 1:
        step = -(-(high - low) // _SEARCH_FANOUT)
        await probe(list(range(high - step, low, -step)))
    return low


def get_chronological_key(stored: StoredMessage) -> tuple[int, bool]:
    """Return the key that sorts messages by server timestamp, with observations first on a tie."""
    return stored.time_ns, Stream.of(stored.subject) is Stream.DECISIONS


async def follow_chronologically(
    log: EventLog, ends: StreamPositions
) -> AsyncGenerator[StoredMessage, None]:
    """Yield new messages indefinitely, in sorted batches that are a tenth of a second apart."""
    # A decision is always written after the observations that it is based on. Read DECISIONS first,
    # so that those observations are already stored when OBSERVATIONS is read.
    streams = Stream.DECISIONS, Stream.OBSERVATIONS
    readers = [await log.read(stream, after=ends.get_sequence(stream)) for stream in streams]
    try:
        while True:
            await asyncio.sleep(_BATCH_S)
            pages = [await reader.next(limit=_PAGE_SIZE, timeout_s=0.0) for reader in readers]
            for stored in sorted(chain(*pages), key=get_chronological_key):
                yield stored
    finally:
        for reader in readers:
            await reader.close()
