"""The writer that appends a cluster's observations to the log, in order and in numbered frames.

Only one append is in flight at a time, across all channels. Events that are queued during an append
are batched into the next frames. Only consecutive events share a frame, because merging an event
into an earlier frame would let it overtake the events of another channel.

In each epoch, the first event on a channel must be `ResyncStarted`, and the publisher inserts one
if necessary. The exception is the `cluster` channel, which begins with the join.

A frame is retried byte for byte until the log confirms it, so it may be stored twice. Readers
ignore a frame number that they have already read. No event is lost or counted twice (I6).
"""

from __future__ import annotations

import asyncio
import logging
from collections import deque
from collections.abc import Awaitable, Callable, Sequence
from typing import Final

from mcs.agent.observer.report_limits import limit_offered_resources, shorten_report
from mcs.errors import TooLarge, Unavailable, Uncertain
from mcs.events import codec, subjects
from mcs.events.downgrades import downgrade
from mcs.events.frame_content import FrameContent
from mcs.events.frames import FRAME_BYTES, SCHEMA, ObservationFrame, digest
from mcs.events.observations import Observation, ResyncStarted
from mcs.ports import Clock
from mcs.runtime.counters import COUNTERS
from mcs.runtime.timestamps import format_metav1_micro_time

# The first retry delay for a failed append. It doubles up to `MAX_BACKOFF_S`.
BACKOFF_S: Final = 0.05
# The longest retry delay for a failed append. When the log comes back after an outage, the agent
# sends no heartbeat until its current retry delay is over. The scheduler counts that time, plus up
# to `max_gap_s` for the outage, toward the timeout for a lost cluster. Keep this delay short, so
# that a healthy cluster is not declared lost.
MAX_BACKOFF_S: Final = 0.5
# The maximum size of the events that are queued while the log is unavailable. For a larger backlog,
# starting a new epoch with a full resync is cheaper.
BACKLOG_BYTES: Final = 64 * 1024 * 1024

Append = Callable[[Sequence[tuple[str, bytes]]], Awaitable[int]]
"""The signature of `EventLog.append`, without `expected_last`."""

_STOPPED: Final = "cannot append events to the log: the publisher of this epoch has stopped"
_OVERFLOW: Final = "too many events queued up while the log was unavailable"
_logger = logging.getLogger(__name__)


class ObservationPublisher:
    """A queue that appends the observations of one cluster to the log during one epoch.

    `joined` is the digest of the epoch's join frame, which is frame 0 of the `cluster` channel.

    Attributes:
        on_open: Called with each channel on which the publisher had to insert `ResyncStarted`. The
            observer must then complete a resync of that channel.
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
        # For each channel, the number of the next frame and the digest of the previous one.
        self._next: dict[str, tuple[int, str]] = {subjects.CLUSTER: (1, joined)}
        # A channel must begin with a `ResyncStarted` event in each epoch. This set holds the
        # channels on which that event has been queued, and the cluster channel, which is exempt.
        self._opened = {subjects.CLUSTER}
        self._schema = SCHEMA
        self._queue: deque[_Batch] = deque()
        self._in_flight: _Batch | None = None
        self._queued_bytes = 0
        self._backlog_bytes = backlog_bytes
        self._wake = asyncio.Event()
        # Whether the last append failed.
        self._failing = False
        # Whether the queue has overflowed and events were dropped. The agent must then start a new
        # epoch.
        self._overflowed = False
        self._stopped = False

    def offer(self, channel: str, *events: Observation) -> None:
        """Queue events to be stored in order, without waiting for the log.

        Events are dropped after the publisher has stopped. The resync of the next epoch makes up
        for them.
        """
        for event in (
            downgraded for original in events for downgraded in downgrade(original, self._schema)
        ):
            starts = isinstance(event, ResyncStarted)
            if channel not in self._opened:
                self._opened.add(channel)
                if not starts:
                    self.offer(channel, ResyncStarted(reason="first use"))
                    self.on_open(channel)
            self._enqueue(channel, limit_offered_resources(event), first=starts)

    def set_schema_version(self, schema: int) -> bool:
        """Set the schema version for later events, and return whether it changed."""
        changed = schema != self._schema
        self._schema = schema
        return changed

    async def publish(self, channel: str, *events: Observation) -> int:
        """Queue events, wait until they are stored, and return the sequence of the last frame.

        Raises:
            TooLarge: The last event exceeds the message size limit of the server.
            Unavailable: The publisher stopped before the log confirmed the events.
        """
        assert events, "publish requires at least one event"
        self.offer(channel, *events)
        if self._stopped or self._overflowed:
            raise Unavailable(_STOPPED)
        # Several callers may await the same frame's future. Shield it, so that cancelling one
        # caller does not cancel the others.
        return await asyncio.shield(self._queue[-1].stored)

    async def flush(self) -> None:
        """Wait until all events that are queued so far have been stored.

        Raises:
            TooLarge: The last event exceeds the message size limit of the server.
            Unavailable: The publisher stopped before the log confirmed the events.
        """
        batch = self._queue[-1] if self._queue else self._in_flight
        if batch is not None:
            await asyncio.shield(batch.stored)

    async def run(self) -> None:
        """Append queued events to the log until cancelled.

        Raises:
            Unavailable: The queue overflowed during an outage of the log. The agent must join
                again.
            LogLost: The log was replaced or has lost messages.
        """
        try:
            while True:
                await self._wake.wait()
                while self._queue:
                    # The queue overflowed during an outage of the log, and events were dropped. The
                    # log stays incomplete until the agent publishes its full state again. Raise an
                    # error, so that the agent starts a new epoch with a full resync.
                    if self._overflowed:
                        raise Unavailable(_OVERFLOW)
                    self._in_flight = self._queue.popleft()
                    self._queued_bytes -= self._in_flight.content.size
                    await self._store(self._in_flight)
                    self._in_flight = None
                self._wake.clear()
        finally:
            self._stop()

    def _enqueue(self, channel: str, event: Observation, *, first: bool) -> None:
        """Queue one event, in a new frame if `first` is set.

        A `ResyncStarted` event must be the first event of its frame.
        """
        if self._stopped or self._overflowed:
            return
        tail = self._queue[-1] if self._queue else None
        if tail is None or (tail.channel, tail.content.schema) != (channel, self._schema) or first:
            tail = None
        size_before = tail.content.size if tail else 0
        if tail is None or not tail.content.add(event):
            tail, size_before = _Batch(channel, FrameContent(self._schema)), 0
            tail.content.add(event)
            if tail.content.size > FRAME_BYTES:
                for shortened in shorten_report(event):
                    self._enqueue(channel, shortened, first=first)
                return
            self._queue.append(tail)
        self._queued_bytes += tail.content.size - size_before
        # Enforce the backlog limit only while appends fail, because a large resync can exceed the
        # limit in normal operation.
        self._overflowed = self._failing and self._queued_bytes > self._backlog_bytes
        self._wake.set()

    async def _store(self, batch: _Batch) -> None:
        """Append a batch as one frame, and retry until it is stored."""
        subject = subjects.observation(self._cluster, batch.channel)
        number, previous = self._next.get(batch.channel, (0, ""))
        frame = ObservationFrame(
            schema=batch.content.schema,
            cluster=self._cluster,
            epoch=self.epoch,
            channel=batch.channel,
            number=number,
            previous=previous,
            at=format_metav1_micro_time(self._clock.now()),
            events=batch.content.get_frame_events(),
        )
        data = codec.encode(frame)
        try:
            sequence = await self._append_with_retry(subject, data)
        except TooLarge as error:
            self._split(batch, error)
            return
        self._next[batch.channel] = number + 1, digest(subject, data)
        batch.stored.set_result(sequence)
        _logger.debug("appended %d events to %s as %d", len(frame.events), subject, sequence)

    async def _append_with_retry(self, subject: str, data: bytes) -> int:
        """Append an encoded frame, and retry with back-off until the log confirms the append."""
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
                _logger.log(
                    level, "cannot append to %s, retrying in %.3g s: %s", subject, wait_s, error
                )
                logged = str(error)
            await self._clock.sleep(wait_s)
            wait_s = min(2 * wait_s, MAX_BACKOFF_S)

    def _split(self, batch: _Batch, error: TooLarge) -> None:
        """Requeue an oversized batch in smaller parts.

        Every frame fits into the default message size of NATS, so only a server with a much lower
        limit refuses a frame. A single event is then dropped, so that it does not block the others.
        """
        if len(batch.content.events) == 1:
            head = bytes(batch.content.events[0])[:120]
            _logger.error("dropped an event that is too large (%s): %r…", error, head)
            batch.stored.set_exception(
                TooLarge(f"one event of {batch.content.size} bytes: {error}")
            )
            return
        parts = [_Batch(batch.channel, content) for content in batch.content.split()]
        self._queued_bytes += sum(part.content.size for part in parts)
        # Callers are waiting on the future `batch.stored`, which must complete only when all events
        # are stored. The last part therefore takes over that future.
        parts[-1].stored = batch.stored
        self._queue.extendleft(reversed(parts))

    def _stop(self) -> None:
        self._stopped = True
        batches = [self._in_flight] if self._in_flight else []
        for batch in [*batches, *self._queue]:
            batch.stored.set_exception(Unavailable(_STOPPED))
        self._queue.clear()


class _Batch:
    """The events for one frame. The future `stored` resolves to the frame's sequence."""

    __slots__ = ("channel", "content", "stored")

    def __init__(self, channel: str, content: FrameContent) -> None:
        self.channel = channel
        self.content = content
        self.stored: asyncio.Future[int] = asyncio.get_running_loop().create_future()
        self.stored.add_done_callback(_mark_retrieved)


def _mark_retrieved(stored: asyncio.Future[int]) -> None:
    """Mark a future's exception as retrieved, so that asyncio does not log it if nobody waits."""
    if not stored.cancelled():
        stored.exception()
