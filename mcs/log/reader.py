"""Reads the log for CLI commands, either in chronological order or by folding it into a state.

A command reads only up to the end that the log had when the command started, unless it follows the
log. This guarantees that the command finishes even if the log is busy.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncGenerator, Callable, Iterable
from contextlib import aclosing
from heapq import merge
from itertools import chain
from typing import Final

from mcs.log.merged_streams import MergedStreams
from mcs.log.positions import StreamPositions, get_chronological_key, read_log_beginning
from mcs.log.ranges import read_message_range
from mcs.ports import EventLog, StoredMessage, Stream
from mcs.projections.state import State

_PAGE_SIZE: Final = 1000
# New messages are collected for this long, so that both streams can be sorted together.
_BATCH_S: Final = 0.1
_POLL_S: Final = 1.0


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
    start: StreamPositions | None = None,
    follow: bool = False,
) -> AsyncGenerator[StoredMessage, None]:
    """Yield the messages of both streams in the order of their server timestamps.

    If two timestamps are equal, the observation comes first.

    Args:
        log: The log to read.
        end_position: The position at which to stop, or from which to follow.
        start: The position after which to begin. The default is the beginning of the log.
        follow: Whether to continue with new messages indefinitely.
    """
    if start is None:
        start = await read_log_beginning(log)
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


def merge_chronologically(messages: Iterable[StoredMessage]) -> list[StoredMessage]:
    """Sort messages of both streams as `read_chronologically` would, and drop duplicates."""
    by_stream: dict[Stream, dict[int, StoredMessage]] = {stream: {} for stream in Stream}
    for stored in sorted(messages, key=lambda each: each.sequence):
        by_stream[Stream.of(stored.subject)][stored.sequence] = stored
    return list(merge(*(each.values() for each in by_stream.values()), key=get_chronological_key))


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
