"""Ordered reading of a stream without gaps or duplicates, across reconnects and server restarts.

The reader owns the position in the stream, and treats JetStream consumers as disposable. A
background task creates a consumer and monitors it. When the consumer breaks, the task creates a new
one at the current position.

Before a new consumer gets its first pull request, the reader verifies at the stream leader that:

- The stream still has the same identity.
- The stream contains the reader's position.
- The last message that was read is unchanged. A stream that lost its end may have grown again.

A lost log stops the reader permanently. A server that has just started may report outdated data, so
the check must fail twice, half a second apart.

A reader with a subject filter cannot tell from the sequences whether unread messages were trimmed.
So if messages had to wait in the stream (the consumer was *behind*), the reader requests the
stream's first sequence before it returns them. If the stream still starts at or before the reader's
position, no unread message was trimmed. The messages stay in the buffer until the response arrives.
"""

from __future__ import annotations

import asyncio
import logging
from collections import deque
from contextlib import suppress
from itertools import islice
from typing import Final

from mcs.adapters.nats.connection import NatsConnection
from mcs.adapters.nats.consumer import HEARTBEAT_S, PullConsumer
from mcs.adapters.nats.consumer_api import get_message_on_subject
from mcs.adapters.nats.jetstream_api import fetch_stream_info, find_stream_gap_error, get_message
from mcs.errors import LOST, LogError, LogLost, Unavailable
from mcs.ports import StoredMessage, Stream

logger = logging.getLogger(__name__)

_MAX_IDLE_CHECKS: Final = 3
"""The number of consecutive checks without any message or heartbeat that break a consumer.

The checks are one heartbeat interval apart. The limit is a count instead of a duration, because a
busy process runs its checks late.
"""
_MAX_LAG: Final = 1000
"""The number of messages by which the replica that hosts a new consumer may lag.

A replica catches up on this many messages almost immediately.
"""
_COMPARE_S: Final = 5.0
"""The interval at which a consumer's position is compared with the leader's last sequence."""
_CONFIRM_LOSS_S: Final = 0.5
_FIRST_BACKOFF_S: Final = 0.05
_MAX_BACKOFF_S: Final = 2.0


class _IncompleteReplicaError(Unavailable):
    """An error raised when NATS creates a consumer on a replica that is still catching up."""


class JetStreamReader:
    """An implementation of `mcs.ports.Reader` for a JetStream stream.

    Only one task may call `next` at a time.
    """

    def __init__(
        self, connection: NatsConnection, stream: Stream, *, after: int, subject: str
    ) -> None:
        self._connection = connection
        self._stream = stream
        self._subject = subject
        self._buffer: deque[StoredMessage] = deque()
        self._buffer_bytes = 0
        self._position = after
        # The reader has verified that it missed no message up to this sequence. When the reader
        # replaces its JetStream consumer, the new consumer starts with this value.
        self._verified = after
        self._identity: str | None = None
        self._newest: StoredMessage | None = None
        self._gap_at: int | None = None
        # `_compare_with_leader` saves two sequences for its next call: the position of the
        # JetStream consumer, and the last sequence that the stream leader reported.
        self._compared_position, self._leader_last = -1, 0
        self._consumer: PullConsumer | None = None
        # This event wakes up a pending call to `next`.
        self._readable = asyncio.Event()
        # This event wakes up the background task that manages the consumer.
        self._changed = asyncio.Event()
        self._failure: BaseException | None = None
        self._connection.on_change.append(self._changed.set)
        self._task = asyncio.create_task(self._run())
        self._task.add_done_callback(self._task_done)

    @property
    def position(self) -> int:
        """The sequence up to which the reader has returned all messages that match its filter."""
        if self._buffer:
            return self._buffer[0].sequence - 1
        if not self._subject:
            return self._position
        return self._verified if self._consumer is None else self._consumer.verified

    async def next(
        self, *, limit: int = 1000, timeout_s: float | None = None
    ) -> list[StoredMessage]:
        """Return up to `limit` of the next messages, or an empty list after the timeout.

        Raises:
            LogLost: The stream lost messages, was replaced, or was trimmed past the position.
            Unavailable: The reader or its connection was closed.
        """
        while True:
            self._readable.clear()
            if count := await self._count_verified(limit):
                break
            if self._failure is not None:
                raise self._failure
            try:
                async with asyncio.timeout(timeout_s):
                    await self._readable.wait()
            except TimeoutError:
                return []
        if (consumer := self._consumer) is not None:
            taken_bytes = sum(len(message.data) for message in islice(self._buffer, count))
            await consumer.pull(len(self._buffer) - count, self._buffer_bytes - taken_bytes)
        # There must be no await below this point, so that a cancelled call never loses messages.
        if not self._buffer:
            # The buffer had messages before the call to `pull` above. If it is empty now, the
            # reader was closed during that call, and closing sets `_failure`.
            assert self._failure is not None
            raise self._failure
        taken = [self._buffer.popleft() for _ in range(count)]
        self._buffer_bytes -= sum(len(message.data) for message in taken)
        return taken

    @property
    def closed(self) -> bool:
        """Whether the reader has stopped, because it was closed or the log has lost messages."""
        return self._task.done()

    async def close(self) -> None:
        """Close the reader. A pending call to `next` raises `Unavailable`."""
        self._fail(Unavailable("the reader was closed"))
        self._buffer.clear()
        if self._changed.set in self._connection.on_change:
            self._connection.on_change.remove(self._changed.set)
        self._task.cancel()
        await asyncio.wait([self._task])

    async def _count_verified(self, limit: int) -> int:
        """Return how many buffered messages can be returned without risk of skipping a message."""
        consumer = self._consumer
        if not self._subject:
            return min(limit, len(self._buffer))
        # A check for trimmed messages costs a round trip, and covers the whole buffer. A caller
        # that takes a few messages at a time must not pay for a check in each call.
        if consumer is not None and consumer.behind and not consumer.broken:
            has_verified = bool(self._buffer) and self._buffer[0].sequence <= consumer.verified
            if not has_verified:
                await self._check_trim(consumer)
        verified = self._verified if self._consumer is None else self._consumer.verified
        return sum(message.sequence <= verified for message in islice(self._buffer, limit))

    def _add(self, message: StoredMessage) -> None:
        self._position = message.sequence
        self._newest = message
        self._buffer.append(message)
        self._buffer_bytes += len(message.data)
        self._readable.set()

    def _task_done(self, task: asyncio.Task[None]) -> None:
        if not task.cancelled() and (error := task.exception()) is not None:
            # An exception in the background task is a bug. Let `next` raise it, so that it is not
            # lost.
            self._fail(error)

    def _fail(self, failure: BaseException) -> None:
        self._failure = self._failure or failure
        self._readable.set()

    async def _run(self) -> None:
        """Keep a JetStream consumer running until the reader is closed or detects lost messages."""
        backoff_s, last_loss, last_warning = _FIRST_BACKOFF_S, "", ""
        while self._failure is None:
            try:
                if not await self._wait_for_connection():
                    break
                consumer = await self._open_consumer()
                backoff_s, last_loss = _FIRST_BACKOFF_S, ""
                await self._watch(consumer)
            except LogLost as error:
                # A NATS server that has just started might have outdated data, and wrongly report
                # that messages were lost. Fail the reader only if the same loss is reported twice
                # in a row.
                if str(error) == last_loss:
                    self._fail(error)
                last_loss = str(error)
                await asyncio.sleep(_CONFIRM_LOSS_S)
            except _IncompleteReplicaError as error:
                # The consumer was created on a stream replica that lacks some messages. NATS picks
                # a random replica for each new consumer, so retry after a short delay. A longer
                # delay would not improve the chance of getting a complete replica.
                logger.info("cannot read stream %s: %s; trying another server", self._stream, error)
                await asyncio.sleep(_FIRST_BACKOFF_S)
            except LogError as error:
                # Short outages are normal. Warn only once the back-off has reached its maximum, and
                # only once for each error.
                should_warn = backoff_s == _MAX_BACKOFF_S and str(error) != last_warning
                last_warning = str(error) if should_warn else last_warning
                level = logging.WARNING if should_warn else logging.INFO
                logger.log(level, "cannot read stream %s: %s; retrying", self._stream, error)
                await asyncio.sleep(backoff_s)
                backoff_s = min(backoff_s * 2, _MAX_BACKOFF_S)
            finally:
                await self._close_consumer()

    async def _wait_for_connection(self) -> bool:
        """Wait until the connection is up. Return False if it was closed permanently."""
        while not self._connection.connected.is_set():
            if self._connection.client.is_closed:
                url = self._connection.redacted_url
                self._fail(Unavailable(f"the connection to NATS at {url} was closed"))
                return False
            self._changed.clear()
            await self._changed.wait()
        return True

    async def _open_consumer(self) -> PullConsumer:
        """Create a consumer at the read position, validate the stream, and request messages."""
        consumer = PullConsumer(
            self._connection,
            self._stream,
            self._subject,
            after=self._position,
            verified=self._verified,
            on_message=self._add,
            on_change=self._changed.set,
        )
        try:
            await consumer.open()
            # The stream could be trimmed between a check and the creation of the consumer, so check
            # the stream afterwards. If the required messages still exist now, they also existed
            # when the consumer was created.
            await self._check_stream(consumer)
        except BaseException:
            await consumer.close()
            raise
        self._consumer = consumer
        # Buffered messages are held back until the stream has been checked. The check has now
        # passed, so wake up any `next` call that is waiting for messages.
        self._readable.set()
        await consumer.pull(len(self._buffer), self._buffer_bytes)
        return consumer

    async def _check_stream(self, consumer: PullConsumer) -> None:
        info = await fetch_stream_info(self._connection, self._stream)
        identity = info.config.identity
        if self._identity is not None and identity != self._identity:
            raise LogLost(
                f"stream {self._stream} was replaced by another stream: its identity is "
                f"{identity} instead of {self._identity}"
            )
        if info.state.last_seq < self._position:
            last = info.state.last_seq
            raise LogLost(
                f"stream {self._stream} ends at sequence {last}, but the reader has already "
                f"reached sequence {self._position}; {LOST}"
            )
        if not info.has_caught_up(consumer.server, max_lag=_MAX_LAG):
            raise _IncompleteReplicaError(
                f"replica {consumer.server} has not caught up with the stream"
            )
        self._check_first(info.state.first_seq, self._verified)
        await self._check_newest(info.state.first_seq)
        self._identity = identity
        self._verified = consumer.verified = self._position
        consumer.claimed_last = (
            info.state.last_seq if find_stream_gap_error(info.state, self._stream) else 0
        )

    async def _watch(self, consumer: PullConsumer) -> None:
        """Keep requesting messages and monitoring the consumer, until the consumer fails."""
        received, idle_checks = -1, 0
        now_s = asyncio.get_running_loop().time
        compare_s = now_s() + _COMPARE_S
        while not consumer.broken:
            self._changed.clear()
            try:
                async with asyncio.timeout(HEARTBEAT_S):
                    await self._changed.wait()
            except TimeoutError:
                is_stalled = (
                    consumer.received == received and consumer.pulls.outstanding_message_count > 0
                )
                idle_checks = idle_checks + 1 if is_stalled else 0
                received = consumer.received
                if idle_checks >= _MAX_IDLE_CHECKS:
                    consumer.stop("the server stopped sending heartbeats")
            if not self._connection.connected.is_set():
                consumer.stop("the connection broke")
            elif now_s() >= compare_s:
                await self._compare_with_leader(consumer)
                compare_s = now_s() + _COMPARE_S
            await consumer.pull(len(self._buffer), self._buffer_bytes)
        logger.info(
            "replacing the consumer of stream %s at sequence %d: %s",
            self._stream,
            self._position,
            consumer.broken,
        )
        if consumer.gap:
            await self._check_gap(consumer)

    async def _compare_with_leader(self, consumer: PullConsumer) -> None:
        """Stop a consumer that made no progress although the leader had newer messages.

        This means that the consumer's replica has fallen behind, which its heartbeats do not
        reveal.
        """
        waits = (
            consumer.position == self._compared_position
            and consumer.pulls.outstanding_message_count > 0
        )
        if waits and consumer.position < self._leader_last:
            consumer.stop(f"replica {consumer.server} has fallen behind the leader")
        self._compared_position = consumer.position
        with suppress(Unavailable):
            info = await fetch_stream_info(self._connection, self._stream)
            self._leader_last = info.state.last_seq

    async def _check_gap(self, consumer: PullConsumer) -> None:
        """Handle a gap in the delivered sequences, failing if the stream leader shows it twice.

        The first gap may be a message that was lost in transit. A gap on a follower only shows
        that this follower's copy is damaged.
        """
        if not (await fetch_stream_info(self._connection, self._stream)).is_leader(consumer.server):
            logger.warning(
                "the replica of stream %s on server %s lacks messages after sequence %d; reading "
                "from another server",
                self._stream,
                consumer.server,
                self._position,
            )
            return
        if self._gap_at == self._position:
            text = f"{self._stream} is missing messages after {self._position}; {LOST}"
            self._fail(LogLost(text))
        self._gap_at = self._position

    async def _check_trim(self, consumer: PullConsumer) -> None:
        """Check that no message was trimmed before the consumer delivered it."""
        position = consumer.position
        consumer.behind = not consumer.is_caught_up
        consumer.checking_trim = True
        try:
            info = await fetch_stream_info(self._connection, self._stream)
            self._check_first(info.state.first_seq, consumer.verified)
        except LogError as error:
            # The check for trimmed messages failed, so stop the consumer. No retry is needed,
            # because the reader checks the stream again when it creates the next consumer.
            consumer.stop(str(error))
            if isinstance(error, LogLost):
                self._fail(error)
        else:
            consumer.verified = position if consumer.behind else consumer.position
        finally:
            consumer.checking_trim = False

    async def _check_newest(self, first: int) -> None:
        """Check that the last message read is still in the stream, unchanged."""
        newest = self._newest
        if newest is None or newest.sequence < first:
            return
        if self._subject:
            stored = await get_message_on_subject(
                self._connection, self._stream, newest.sequence, newest.subject
            )
        else:
            stored = await get_message(self._connection, self._stream, {"seq": newest.sequence})
        if stored != newest:
            raise LogLost(
                f"message {newest.sequence} of {self._stream} is missing or was changed; {LOST}"
            )

    def _check_first(self, first: int, position: int) -> None:
        if first > position + 1:
            raise LogLost(
                f"stream {self._stream} was trimmed and begins at message {first}, but the reader "
                f"needs message {position + 1}"
            )

    async def _close_consumer(self) -> None:
        consumer, self._consumer = self._consumer, None
        if consumer is None:
            return
        # With a subject filter, the consumer's position can be past the last message that it
        # delivered, because the later messages did not match.
        self._position = max(self._position, consumer.position)
        self._verified = consumer.verified if self._subject else self._position
        await consumer.close()
