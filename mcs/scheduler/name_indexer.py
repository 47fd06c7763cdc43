"""Keeps the name index (`mcs.log.name_index`) up to date while the scheduler is active.

The indexer reads the log by itself, and keeps no index in memory. Each update loads the stored
index, keeps the segments that are still valid, and indexes the remaining observations. The same
steps therefore handle new messages, a trim, a restart and a damaged index.
"""

from __future__ import annotations

import logging
import math
from collections.abc import Callable
from contextlib import aclosing
from typing import Final

from mcs.errors import BadFrame, McsError
from mcs.events import codec, subjects
from mcs.events.observations import ProxyDeleting, ProxyGone, ProxyObserved
from mcs.log.name_index import (
    FORMAT,
    SHARDS,
    IndexedSegment,
    IndexShard,
    build_entries,
    decode_shard,
    encode_shard,
    read_fingerprint,
)
from mcs.log.ranges import read_message_range
from mcs.ports import Clock, EventLog, NameIndexStore, StoredMessage, Stream, StreamInfo

_logger = logging.getLogger(__name__)

_UPDATE_EVERY_S: Final = 300.0
_CHECK_EVERY_S: Final = 5.0
# A segment ends after this many messages or bytes of pod reports. A search reads each matching
# segment completely, and the indexer pauses only between segments.
_SEGMENT_MESSAGES: Final = 1000
_SEGMENT_BYTES: Final = 512 * 1024
# The pause after each segment leaves most of the CPU time to the scheduler's cycles.
_PAUSE_S: Final = 0.05
# An update reads the last segment again if it spans fewer sequences than this. Otherwise, every
# update of a quiet log would add a nearly empty segment.
_MIN_LAST_SEGMENT_SEQUENCES: Final = 20_000

_SegmentInAllShards = tuple[IndexedSegment, ...]


async def maintain_name_index(
    log: EventLog, store: NameIndexStore, clock: Clock, is_active: Callable[[], bool]
) -> None:
    """Update the index regularly and after each trim, until cancelled. Errors are only logged."""
    updated_s = -math.inf
    indexed_first = 0
    while True:
        await clock.sleep(_CHECK_EVERY_S)
        if not is_active():
            continue
        try:
            first = (await log.info(Stream.OBSERVATIONS)).first
            if first != indexed_first or clock.monotonic() - updated_s >= _UPDATE_EVERY_S:
                await update_name_index(log, store, clock)
                indexed_first = first
                updated_s = clock.monotonic()
        except Exception as error:
            _logger.warning(
                "cannot update the name index, so searches for old pods may be slow: %s; retrying",
                error,
                exc_info=not isinstance(error, McsError),
            )
            # An attempt can read the whole log, so it must not be repeated quickly.
            await clock.sleep(_UPDATE_EVERY_S)


async def update_name_index(log: EventLog, store: NameIndexStore, clock: Clock) -> None:
    """Make the stored index cover exactly the observations that the log contains now.

    Raises:
        LogLost: The log was trimmed during the update, or has lost messages.
        Unavailable: The log or the store did not respond.
    """
    info = await log.info(Stream.OBSERVATIONS)
    # Identify the last message before reading the others. If NATS is restored from a backup during
    # the update, that message no longer matches, and searches ignore the new index.
    last = await read_fingerprint(log, info.last)
    if last is None:
        return
    segments: list[_SegmentInAllShards] = []
    position = info.first - 1
    for kept in await _load_valid_segments(log, store, info):
        segments += await _index_range(log, clock, position, kept[0].after)
        segments.append(kept)
        position = kept[0].upto
    segments += await _index_range(log, clock, position, info.last)
    # After an erasure during this update, the segments contain hashes of erased names.
    if (await log.info(Stream.OBSERVATIONS)).first != info.first:
        return
    for number in range(SHARDS):
        own = [each[number] for each in segments]
        shard = IndexShard(
            format=FORMAT, number=number, identity=info.identity, last=last, segments=own
        )
        await store.save(number, encode_shard(shard))


async def _load_valid_segments(
    log: EventLog, store: NameIndexStore, info: StreamInfo
) -> list[_SegmentInAllShards]:
    """Return the stored segments that need not be indexed again, oldest first."""
    shards = []
    for number in range(SHARDS):
        shard = decode_shard(await store.load(number), number)
        if shard is None or shard.identity != info.identity:
            return []
        shards.append(shard)
    for last in {shard.last for shard in shards}:
        if last != await read_fingerprint(log, last.sequence):
            return []
    # After an interrupted update, some segments exist in only a part of the shards.
    by_bounds = [{(each.after, each.upto): each for each in shard.segments} for shard in shards]
    valid = [
        (after, upto)
        for after, upto in by_bounds[0]
        if after >= info.first - 1
        and upto <= info.last
        and all((after, upto) in each for each in by_bounds)
    ]
    if valid and valid[-1][1] - valid[-1][0] < _MIN_LAST_SEGMENT_SEQUENCES:
        valid.pop()
    return [tuple(each[bounds] for each in by_bounds) for bounds in valid]


async def _index_range(
    log: EventLog, clock: Clock, after: int, upto: int
) -> list[_SegmentInAllShards]:
    """Return segments that cover the observations from sequence `after + 1` to `upto`."""
    segments = []
    builder = _SegmentBuilder(after)
    subject = subjects.observation("*", subjects.PROXY)
    messages = read_message_range(log, Stream.OBSERVATIONS, after=after, upto=upto, subject=subject)
    async with aclosing(messages):
        async for stored in messages:
            builder.add(stored)
            if builder.is_full:
                segments.append(builder.build(stored.sequence))
                builder = _SegmentBuilder(stored.sequence)
                await clock.sleep(_PAUSE_S)
    if builder.after < upto:
        segments.append(builder.build(upto))
    return segments


class _SegmentBuilder:
    """A collector of the entries for the proxy messages after the sequence `after`."""

    def __init__(self, after: int) -> None:
        self.after = after
        self._entries: list[set[bytes]] = [set() for _ in range(SHARDS)]
        self._is_readable = True
        self._messages = 0
        self._bytes = 0

    @property
    def is_full(self) -> bool:
        """Whether the segment must end with the message that was added last."""
        return self._messages >= _SEGMENT_MESSAGES or self._bytes >= _SEGMENT_BYTES

    def add(self, stored: StoredMessage) -> None:
        """Add the names in a message."""
        self._messages += 1
        self._bytes += len(stored.data)
        try:
            frame, unknown = codec.decode_observation(stored.subject, stored.data)
        except BadFrame:
            self._is_readable = False
            return
        self._is_readable = self._is_readable and not unknown
        for event in frame.events:
            if isinstance(event, ProxyObserved | ProxyDeleting | ProxyGone):
                for shard, entry in build_entries(event, frame.cluster):
                    self._entries[shard].add(entry)

    def build(self, upto: int) -> _SegmentInAllShards:
        """Return the segment, which ends with the sequence `upto`."""
        return tuple(
            IndexedSegment(self.after, upto, self._is_readable, b"".join(sorted(entries)))
            for entries in self._entries
        )
