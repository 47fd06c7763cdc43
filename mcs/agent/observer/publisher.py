"""Appends a cluster's observations to the log, as numbered frames and in order; the only writer.

One append is in flight at a time, over all channels; events that are offered meanwhile share the
next frames. Only events that were offered one after the other share a frame: merging with an
earlier frame of the same channel would let an event overtake another channel's.

On every channel but ``cluster`` (which begins with the join) the publisher puts a ``ResyncStarted``
before the first event of an epoch, if that is none.

A frame is retried byte for byte until the log has confirmed it. It may be stored twice; readers
ignore a number that they have read, so no event counts twice and none is missing.
"""

from __future__ import annotations

import asyncio
import logging
from collections import deque
from collections.abc import Awaitable, Callable, Sequence
from typing import Final, cast

import msgspec

from mcs.errors import TooLarge, Unavailable, Uncertain
from mcs.events import codec, subjects
from mcs.events.downgrades import downgrade
from mcs.events.frames import FRAME_BYTES, SCHEMA, ObservationFrame, digest
from mcs.events.observations import Observation, ResyncStarted
from mcs.ports import Clock
from mcs.runtime.counters import COUNTERS
from mcs.runtime.timestamps import timestamp

BACKOFF_S: Final = 0.05  # after a first failure: a broker's failover takes longer
# When an outage of the log ends, the rest of the back-off counts as silence of this cluster, in
# addition to ``max_gap_s``. It must be short, or the scheduler declares the cluster lost.
MAX_BACKOFF_S: Final = 0.5
BACKLOG_BYTES: Final = 64 * 1024 * 1024  # beyond it a resync is cheaper than the backlog

Append = Callable[[Sequence[tuple[str, bytes]]], Awaitable[int]]
"""``EventLog.append`` without ``expected_last``."""

_OVERFLOW: Final = "too many events waited for the log"
_logger = logging.getLogger(__name__)
_encoder = msgspec.json.Encoder()


class Publisher:
    """Appends the observations of one cluster in one epoch.

    ``joined`` is the digest of the frame with the epoch's ``ClusterJoined``, which is number 0 of
    the channel ``cluster`` and was appended before. ``on_open`` is called with each channel for
    which the publisher began a resync by itself: the observer must complete it.
    """

    def __init__(
        self,
        append: Append,
        clock: Clock,
        cluster: str,
        epoch: int,
        *,
        joined: str = "",
        backlog_bytes: int = BACKLOG_BYTES,
    ) -> None:
        self.epoch = epoch
        self.on_open: Callable[[str], None] = lambda _channel: None
        self._append = append
        self._clock = clock
        self._cluster = cluster
        # By channel: the next frame's number, and the digest of the frame before it.
        self._next: dict[str, tuple[int, str]] = {subjects.CLUSTER: (1, joined)}
        self._opened = {subjects.CLUSTER}  # channels that had their ``ResyncStarted``
        self._schema = SCHEMA
        self._queue: deque[_Batch] = deque()
        self._in_flight: _Batch | None = None
        self._queued_bytes = 0
        self._backlog_bytes = backlog_bytes
        self._wake = asyncio.Event()
        self._failing = False  # the last append failed
        self._overflowed = False  # events were dropped: this epoch cannot go on
        self._stopped = False

    def offer(self, channel: str, *events: Observation) -> None:
        """Queue events, to be stored in this order. Events that are offered after the publisher
        stopped are dropped; the next epoch's resync covers them.
        """
        for event in (older for each in events for older in downgrade(each, self._schema)):
            starts = isinstance(event, ResyncStarted)
            if channel not in self._opened:
                self._opened.add(channel)
                if not starts:
                    self.offer(channel, ResyncStarted(reason="first use"))
                    self.on_open(channel)
            self._put(channel, msgspec.Raw(_encoder.encode(event)), first=starts)

    def set_schema(self, schema: int) -> bool:
        """Write later events in ``schema``; returns whether that is a change."""
        changed = schema != self._schema
        self._schema = schema
        return changed

    async def publish(self, channel: str, *events: Observation) -> int:
        """Store events; returns the sequence of the frame that holds the last of them.

        Raises:
            TooLarge: the last event exceeds the server's limit.
            Unavailable: the publisher stopped before they were known to be stored.
        """
        assert events, "no event, no sequence"
        self.offer(channel, *events)
        if self._stopped or self._overflowed:
            raise Unavailable("the publisher has stopped")
        return await asyncio.shield(self._queue[-1].stored)

    async def flush(self) -> None:
        """Wait until all events offered so far are stored.

        Raises: as ``publish``.
        """
        batch = self._queue[-1] if self._queue else self._in_flight
        if batch is not None:
            await asyncio.shield(batch.stored)

    async def run(self) -> None:
        """Append queued events, until cancelled.

        Raises:
            Unavailable: the backlog overflowed while the log was unreachable; join again.
            LogLost: as ``append`` does.
        """
        try:
            while True:
                await self._wake.wait()
                while self._queue:
                    if self._overflowed:  # events were dropped, although the log is back
                        raise Unavailable(_OVERFLOW)
                    self._in_flight = self._queue.popleft()
                    self._queued_bytes -= self._in_flight.size
                    await self._store(self._in_flight)
                    self._in_flight = None
                self._wake.clear()
        finally:
            self._stop()

    def _put(self, channel: str, event: msgspec.Raw, *, first: bool) -> None:
        """Queue one event. ``first``: it must begin a frame, as readers expect of a resync."""
        size = len(event) + 1  # and its comma
        if self._stopped or self._overflowed:
            return
        tail = self._queue[-1] if self._queue else None
        full = tail is not None and tail.size + size > FRAME_BYTES
        if tail is None or (tail.channel, tail.schema) != (channel, self._schema) or full or first:
            tail = _Batch(channel, self._schema)
            self._queue.append(tail)
        tail.events.append(event)
        tail.size += size
        self._queued_bytes += size
        # Only while appends fail: the resync of a large cluster may exceed the limit.
        self._overflowed = self._failing and self._queued_bytes > self._backlog_bytes
        self._wake.set()

    async def _store(self, batch: _Batch) -> None:
        """Append a batch as one frame; retry until it is stored."""
        subject = subjects.observation(self._cluster, batch.channel)
        number, previous = self._next.get(batch.channel, (0, ""))
        frame = ObservationFrame(
            schema=batch.schema,
            cluster=self._cluster,
            epoch=self.epoch,
            channel=batch.channel,
            number=number,
            previous=previous,
            at=timestamp(self._clock.now()),
            # Encoded when offered; the encoder copies Raw as it stands.
            events=cast("tuple[Observation, ...]", tuple(batch.events)),
        )
        data = codec.encode(frame)
        try:
            sequence = await self._insist(subject, data)
        except TooLarge as error:
            self._split(batch, error)
            return
        self._next[batch.channel] = number + 1, digest(subject, data)
        batch.stored.set_result(sequence)
        _logger.debug("appended %d events to %s as %d", len(batch.events), subject, sequence)

    async def _insist(self, subject: str, data: bytes) -> int:
        wait_s, logged = BACKOFF_S, ""
        while True:
            try:
                sequence = await self._append([(subject, data)])
                self._failing = False
                return sequence
            except (Uncertain, Unavailable) as error:
                self._failing = True
                if self._overflowed:
                    raise Unavailable(_OVERFLOW) from error
                COUNTERS["append_retries", subject] += 1
                level = logging.DEBUG if str(error) == logged else logging.WARNING
                _logger.log(level, "append to %s: retrying in %.3g s: %s", subject, wait_s, error)
                logged = str(error)
            await self._clock.sleep(wait_s)
            wait_s = min(2 * wait_s, MAX_BACKOFF_S)

    def _split(self, batch: _Batch, error: TooLarge) -> None:
        """Queue a frame that is too large again as two; drop a single event that is too large, so
        that it does not block the others.
        """
        if len(batch.events) == 1:
            head = bytes(batch.events[0])[:120]
            _logger.error("dropped an event that is too large (%s): %r…", error, head)
            batch.stored.set_exception(TooLarge(f"one event of {batch.size} bytes: {error}"))
            return
        half = len(batch.events) // 2
        first, second = (_Batch(batch.channel, batch.schema) for _ in range(2))
        for part, events in (first, batch.events[:half]), (second, batch.events[half:]):
            part.events = events
            part.size = sum(len(event) + 1 for event in events)
            self._queued_bytes += part.size
        second.stored = batch.stored
        self._queue.extendleft((second, first))

    def _stop(self) -> None:
        self._stopped = True
        batches = [self._in_flight] if self._in_flight else []
        for batch in [*batches, *self._queue]:
            batch.stored.set_exception(Unavailable("the publisher has stopped"))
        self._queue.clear()


class _Batch:
    """Events that share a frame. ``stored`` becomes the frame's sequence."""

    __slots__ = ("channel", "events", "schema", "size", "stored")

    def __init__(self, channel: str, schema: int) -> None:
        self.channel = channel
        self.schema = schema
        self.events: list[msgspec.Raw] = []
        self.size = 0
        self.stored: asyncio.Future[int] = asyncio.get_running_loop().create_future()
        self.stored.add_done_callback(_retrieved)  # maybe nobody waits


def _retrieved(stored: asyncio.Future[int]) -> None:
    """Keep asyncio from reporting an error for which nobody waited."""
    if not stored.cancelled():
        stored.exception()
