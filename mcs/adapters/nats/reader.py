"""Reads a stream in order, without gaps or repeats, across reconnects and server restarts.

The reader owns the position in the stream; consumers (``consumer``) are replaceable. A background
task creates a consumer, watches it, and creates the next one from the position when it breaks.
Before a new consumer gets its first pull request, the reader checks the stream at its leader: it
has the same identity, it contains the position, and the last message read is unchanged (a stream
that lost its end may have grown again). A lost log ends the reader for good, but a server that has
just started may report old data. So the check must fail twice, half a second apart.

A filtered reader cannot see in the sequences that messages were trimmed before it read them. So
when messages waited in the stream (the reader was *behind*), it asks for the stream's first
sequence before it returns them: if the stream still begins at or before its position, nothing was
trimmed unread. Until it gets a reply, it keeps the messages in its buffer.
"""

from __future__ import annotations

import asyncio
import logging
from collections import deque
from contextlib import suppress
from itertools import islice
from typing import Final

from mcs.adapters.nats.connection import Connection
from mcs.adapters.nats.consumer import HEARTBEAT_S, Consumer
from mcs.adapters.nats.consumer_api import get_on_subject
from mcs.adapters.nats.jetstream_api import find_gap, get_message, stream_info
from mcs.errors import LOST, LogError, LogLost, Unavailable
from mcs.ports import Stored, Stream

logger = logging.getLogger(__name__)

_MAX_SILENT_CHECKS: Final = 3
"""Silent checks in a row, a heartbeat apart, that break a consumer. A count and not a time, since a
busy process checks late.
"""
_MAX_LAG: Final = 1000
"""Messages that a consumer's server may lack when it begins: what it gets in a moment."""
_COMPARE_S: Final = 5.0
"""How often a consumer's position is compared with the end of the stream at its leader."""
_CONFIRM_LOSS_S: Final = 0.5
_FIRST_BACKOFF_S: Final = 0.05
_MAX_BACKOFF_S: Final = 2.0


class _IncompleteReplicaError(Unavailable):
    """NATS put a consumer on a replica that is still catching up."""


class JetStreamReader:
    """See ``mcs.ports.Reader``. Only one task may call ``next`` at a time."""

    def __init__(self, connection: Connection, stream: Stream, *, after: int, subject: str) -> None:
        self._connection = connection
        self._stream = stream
        self._subject = subject
        self._buffer: deque[Stored] = deque()
        self._buffer_bytes = 0
        self._position = after
        self._verified = after  # see Consumer.verified
        self._identity: str | None = None
        self._newest: Stored | None = None
        self._gap_at: int | None = None
        self._seen, self._leader_last = -1, 0  # the consumer's position, the stream's end; then
        self._consumer: Consumer | None = None
        self._readable = asyncio.Event()  # wakes ``next``
        self._changed = asyncio.Event()  # wakes the background task
        self._failure: BaseException | None = None
        self._connection.on_change.append(self._changed.set)
        self._task = asyncio.create_task(self._run())
        self._task.add_done_callback(self._task_done)

    @property
    def position(self) -> int:
        """See ``mcs.ports.Reader.position``."""
        if self._buffer:
            return self._buffer[0].sequence - 1
        if not self._subject:
            return self._position
        return self._verified if self._consumer is None else self._consumer.verified

    async def next(self, *, limit: int = 1000, timeout_s: float | None = None) -> list[Stored]:
        """See ``mcs.ports.Reader.next``."""
        while True:
            self._readable.clear()
            if count := await self._verified_count(limit):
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
        # No await from here on: a caller that is cancelled earlier has removed nothing.
        if not self._buffer:  # closed during the pull
            assert self._failure is not None
            raise self._failure
        taken = [self._buffer.popleft() for _ in range(count)]
        self._buffer_bytes -= sum(len(message.data) for message in taken)
        return taken

    @property
    def closed(self) -> bool:
        """Whether the reader has ended: it was closed, or the log is lost."""
        return self._task.done()

    async def close(self) -> None:
        """See ``mcs.ports.Reader.close``."""
        self._fail(Unavailable("the reader was closed"))
        self._buffer.clear()
        if self._changed.set in self._connection.on_change:
            self._connection.on_change.remove(self._changed.set)
        self._task.cancel()
        await asyncio.wait([self._task])

    async def _verified_count(self, limit: int) -> int:
        """How many buffered messages ``next`` may return: nothing is missing before them."""
        consumer = self._consumer
        if not self._subject:
            return min(limit, len(self._buffer))
        if consumer is not None and consumer.behind and not consumer.broken:
            await self._check_trim(consumer)
        verified = self._verified if self._consumer is None else self._consumer.verified
        return sum(message.sequence <= verified for message in islice(self._buffer, limit))

    def _add(self, message: Stored) -> None:
        self._position = message.sequence
        self._newest = message
        self._buffer.append(message)
        self._buffer_bytes += len(message.data)
        self._readable.set()

    def _task_done(self, task: asyncio.Task[None]) -> None:
        if not task.cancelled() and (error := task.exception()) is not None:
            self._fail(error)  # a bug: ``next`` raises it, so that it does not get lost in the task

    def _fail(self, failure: BaseException) -> None:
        self._failure = self._failure or failure
        self._readable.set()

    async def _run(self) -> None:
        """Use one consumer after the other, until the reader is closed or the log is lost."""
        backoff_s, loss, told = _FIRST_BACKOFF_S, "", ""
        while self._failure is None:
            try:
                if not await self._wait_for_connection():
                    break
                consumer = await self._open_consumer()
                backoff_s, loss = _FIRST_BACKOFF_S, ""
                await self._watch(consumer)
            except LogLost as error:
                if str(error) == loss:
                    self._fail(error)
                loss = str(error)
                await asyncio.sleep(_CONFIRM_LOSS_S)
            except _IncompleteReplicaError as error:
                # The next consumer gets a random server again, so a longer wait would not help.
                logger.info("reading %s: %s; trying another server", self._stream, error)
                await asyncio.sleep(_FIRST_BACKOFF_S)
            except LogError as error:
                lasts = backoff_s == _MAX_BACKOFF_S and str(error) != told
                told = str(error) if lasts else told
                level = logging.WARNING if lasts else logging.INFO
                logger.log(level, "reading %s: %s; trying again", self._stream, error)
                await asyncio.sleep(backoff_s)
                backoff_s = min(backoff_s * 2, _MAX_BACKOFF_S)
            finally:
                await self._close_consumer()

    async def _wait_for_connection(self) -> bool:
        """Wait until the connection is up; False if it is closed and will not reconnect."""
        while not self._connection.connected.is_set():
            if self._connection.client.is_closed:
                url = self._connection.redacted_url
                self._fail(Unavailable(f"{url}: the connection was closed"))
                return False
            self._changed.clear()
            await self._changed.wait()
        return True

    async def _open_consumer(self) -> Consumer:
        """Create a consumer at the position, check the stream, and send the first pull request."""
        consumer = Consumer(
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
            # After ``open``: what the stream has now, it also had when the consumer was created.
            await self._check_stream(consumer)
        except BaseException:
            await consumer.close()
            raise
        self._consumer = consumer
        self._readable.set()  # the check may have verified buffered messages
        await consumer.pull(len(self._buffer), self._buffer_bytes)
        return consumer

    async def _check_stream(self, consumer: Consumer) -> None:
        info = await stream_info(self._connection, self._stream)
        identity = info.config.identity
        if self._identity is not None and identity != self._identity:
            raise LogLost(f"{self._stream} is another stream now: {identity}, not {self._identity}")
        if info.state.last_seq < self._position:
            last = info.state.last_seq
            raise LogLost(
                f"{self._stream} ends at {last}, before position {self._position}; {LOST}"
            )
        if not info.has_all(consumer.server, but=_MAX_LAG):
            raise _IncompleteReplicaError(f"{consumer.server} still copies the stream")
        self._check_first(info.state.first_seq, self._verified)
        await self._check_newest(info.state.first_seq)
        self._identity = identity
        self._verified = consumer.verified = self._position
        consumer.claimed_last = info.state.last_seq if find_gap(info.state, self._stream) else 0

    async def _watch(self, consumer: Consumer) -> None:
        """Keep pull requests outstanding; return when the consumer is broken."""
        received, silent = -1, 0
        now_s = asyncio.get_running_loop().time
        compare_s = now_s() + _COMPARE_S
        while not consumer.broken:
            self._changed.clear()
            try:
                async with asyncio.timeout(HEARTBEAT_S):
                    await self._changed.wait()
            except TimeoutError:
                waits = consumer.received == received and consumer.pulls.outstanding > 0
                silent = silent + 1 if waits else 0
                received = consumer.received
                if silent >= _MAX_SILENT_CHECKS:
                    consumer.stop("no heartbeats")
            if not self._connection.connected.is_set():
                consumer.stop("the connection broke")
            elif now_s() >= compare_s:
                await self._compare(consumer)
                compare_s = now_s() + _COMPARE_S
            await consumer.pull(len(self._buffer), self._buffer_bytes)
        logger.info("reading %s after %d: %s", self._stream, self._position, consumer.broken)
        if consumer.gap:
            await self._check_gap(consumer)

    async def _compare(self, consumer: Consumer) -> None:
        """Stop a consumer that has not moved since the last look although the leader had more then:
        its server has fallen behind, which its heartbeats do not tell.
        """
        waits = consumer.position == self._seen and consumer.pulls.outstanding > 0
        if waits and consumer.position < self._leader_last:
            consumer.stop(f"{consumer.server} stays behind the leader")
        self._seen = consumer.position
        with suppress(Unavailable):
            info = await stream_info(self._connection, self._stream)
            self._leader_last = info.state.last_seq

    async def _check_gap(self, consumer: Consumer) -> None:
        """Fail when the leader has skipped the same position twice.

        The first gap may be a message that was lost in transit. A gap on a follower only shows
        that this follower's copy is damaged.
        """
        if not (await stream_info(self._connection, self._stream)).is_leader(consumer.server):
            logger.warning(
                "the copy of %s on %s lacks messages after %d; reading from another server",
                self._stream,
                consumer.server,
                self._position,
            )
            return
        if self._gap_at == self._position:
            text = f"{self._stream} misses messages after {self._position}; {LOST}"
            self._fail(LogLost(text))
        self._gap_at = self._position

    async def _check_trim(self, consumer: Consumer) -> None:
        """Check that no message was trimmed before the consumer delivered it."""
        position = consumer.position
        consumer.behind = not consumer.caught_up
        consumer.checking_trim = True
        try:
            info = await stream_info(self._connection, self._stream)
            self._check_first(info.state.first_seq, consumer.verified)
        except LogError as error:
            consumer.stop(str(error))  # the next consumer begins with a check of the stream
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
            found = await get_on_subject(
                self._connection, self._stream, newest.sequence, newest.subject
            )
        else:
            found = await get_message(self._connection, self._stream, {"seq": newest.sequence})
        if found != newest:
            raise LogLost(f"{self._stream} {newest.sequence} is missing or was changed; {LOST}")

    def _check_first(self, first: int, position: int) -> None:
        if first > position + 1:
            raise LogLost(f"{self._stream} begins at {first}, after position {position} + 1")

    async def _close_consumer(self) -> None:
        consumer, self._consumer = self._consumer, None
        if consumer is None:
            return
        # With a filter, the consumer may be beyond its last message: nothing matched in between.
        self._position = max(self._position, consumer.position)
        self._verified = consumer.verified if self._subject else self._position
        await consumer.close()
