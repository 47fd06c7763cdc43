"""In-memory versions of the event log and of request-reply messaging, which behave like NATS.

`MemoryBroker` plays the JetStream servers, and its `connect()` method returns a connection. Tests
inject faults through these objects. They can break and restore a connection, choose the outcome of
an append, and trim, truncate, replace or remove a stream.

Nothing is random, and time comes only from the given clock. Every call yields to other tasks, as a
network request would.
"""

from __future__ import annotations

import asyncio
import heapq
import itertools
from collections.abc import Awaitable, Callable, Sequence
from enum import Enum, auto
from typing import Protocol

from mcs.adapters.nats.append_limits import MAX_PAYLOAD, validate_messages_to_append
from mcs.errors import (
    AppendRejected,
    LogFull,
    NoResponders,
    NoStream,
    Refused,
    TooLarge,
    Unavailable,
    Uncertain,
)
from mcs.events.subjects import matches
from mcs.ports import Clock, StoredMessage, Stream, StreamInfo
from mcs.testing.stream import MemoryReader, MemoryStream

Messages = Sequence[tuple[str, bytes]]
Reply = Callable[[str, bytes], Awaitable[bytes]]


class AppendOutcome(Enum):
    """The simulated outcome of an append, for fault injection."""

    DELIVERED = auto()
    UNSENT = auto()
    """The request is not sent, and the caller gets `Unavailable`."""
    LOST = auto()
    """The request is lost in transit, and the caller gets `Uncertain`."""
    ANSWER_LOST = auto()
    """The messages are stored but the response is lost, and the caller gets `Uncertain`."""


class BrokerListener(Protocol):
    """A listener that `MemoryBroker` calls synchronously on each change. It must not raise."""

    def stored(self, stream: Stream, message: StoredMessage) -> None:
        """Handle a message that was just stored."""

    def trimmed(self, stream: Stream, first: int) -> None:
        """Handle the deliberate removal of the messages before sequence `first`."""

    def lost(self, stream: Stream, last: int) -> None:
        """Handle the loss of the messages after sequence `last`.

        `last` is 0 if the stream was replaced or removed.
        """


class MemoryBroker:
    """An in-memory stand-in for the NATS servers, with both streams and all connections."""

    def __init__(
        self, clock: Clock, *, identity: str = "memory", max_payload: int = MAX_PAYLOAD
    ) -> None:
        self.clock = clock
        self.max_payload = max_payload
        # The storage limit, as the total number of messages in both streams.
        self.max_messages = 1 << 60
        self.streams: dict[Stream, MemoryStream] = {
            name: MemoryStream(name, f"{identity}-{name.lower()}") for name in Stream
        }
        self.connections: list[MemoryLog] = []
        self.tasks: set[asyncio.Task[None]] = set()
        self.observers: list[BrokerListener] = []
        self.route: Callable[[str, bytes], Sequence[float]] = lambda _subject, _data: (0.0,)
        """A hook that returns the delay in seconds of each copy of a published message."""
        self._in_transit: list[tuple[float, int, str, bytes]] = []
        self._message_numbers = itertools.count()

    def connect(self) -> MemoryLog:
        """Open a new connection to this broker."""
        connection = MemoryLog(self)
        self.connections.append(connection)
        return connection

    def store(self, messages: Messages, expected_last: int | None = None) -> int:
        """Append messages without going through a connection, and return the last sequence.

        Raises:
            AppendRejected: The stream does not end at `expected_last`.
            LogFull: The streams would exceed `max_messages`.
            Unavailable: The stream does not exist.
        """
        name = validate_messages_to_append(messages, self.max_payload)
        stream = self.streams.get(name)
        if stream is None:
            raise Unavailable(f"no JetStream stream exists for the subject {messages[0][0]}")
        if expected_last is not None and expected_last != stream.last:
            raise AppendRejected(expected_last, stream.last)
        if len(messages) + sum(len(each.messages) for each in self.streams.values()) > (
            self.max_messages
        ):
            raise LogFull(f"cannot append to stream {name}: insufficient resources")
        time_ns = int(self.clock.now() * 1_000_000_000)
        for subject, data in messages:
            stream.add(subject, data, time_ns)
            for observer in self.observers:
                observer.stored(name, stream.messages[-1])
        self.serve(name)
        return stream.last

    def trim(self, name: Stream, first: int) -> None:
        """Remove the messages before sequence `first`."""
        self.streams[name].trim(first)
        for observer in self.observers:
            observer.trimmed(name, self.streams[name].first)

    def lose_tail(self, name: Stream, last: int) -> None:
        """Simulate a crash and restart that loses the messages after sequence `last`.

        All connected readers then check their position against the stream.
        """
        self.streams[name].lose_tail(last)
        self._notify_lost(name, last)
        self.serve()

    def rewrite_tail(self, name: Stream, last: int, messages: Messages) -> None:
        """Replace the messages after sequence `last` in one step, so that readers see no loss."""
        stream, time_ns = self.streams[name], int(self.clock.now() * 1_000_000_000)
        stream.lose_tail(last)
        for subject, data in messages:
            stream.add(subject, data, time_ns)
        self.serve()

    def damage(self, name: Stream, last: int) -> None:
        """Simulate truncated server files, which lose the messages after sequence `last`.

        The stream still counts the sequences of the lost messages.
        """
        stream = self.streams[name]
        stream.missing |= set(range(last + 1, stream.last + 1))
        self.serve()

    def replace(self, name: Stream, identity: str) -> None:
        """Replace a stream with an empty stream that has the given identity."""
        self.streams[name] = MemoryStream(name, identity)
        self._notify_lost(name, 0)
        self.serve()

    def remove(self, name: Stream) -> None:
        """Delete a stream."""
        del self.streams[name]
        self._notify_lost(name, 0)
        self.serve()

    def serve(self, name: Stream | None = None) -> None:
        """Deliver new messages to all readers, or only to the readers of stream `name`."""
        for connection in self.connections:
            for reader in connection.readers:
                if name is None or reader.name is name:
                    reader.serve()

    def send(self, subject: str, data: bytes) -> None:
        """Schedule the delivery of a published message, as the `route` hook directs."""
        loop = asyncio.get_running_loop()
        for delay_s in self.route(subject, data):
            # Timers with the same deadline fire in any order, so each timer delivers the message
            # that is next in this queue.
            due_s = loop.time() + delay_s
            heapq.heappush(self._in_transit, (due_s, next(self._message_numbers), subject, data))
            loop.call_at(due_s, self._deliver_next)

    def _deliver_next(self) -> None:
        _, _, subject, data = heapq.heappop(self._in_transit)
        for connection in self.connections:
            for pattern, receive in list(connection.subscriptions.values()):
                if connection.connected and matches(pattern, subject):
                    receive(subject, data)

    def _notify_lost(self, name: Stream, last: int) -> None:
        for observer in self.observers:
            observer.lost(name, last)


class MemoryLog:
    """A connection to a `MemoryBroker` that implements `EventLog`, `Storage` and `MessageBus`."""

    def __init__(self, broker: MemoryBroker) -> None:
        self.broker = broker
        self.fate: Callable[[Messages], AppendOutcome] = lambda _: AppendOutcome.DELIVERED
        """A hook that chooses the outcome of each append."""
        self.connected = True
        self.closed = False
        self.disconnects = 0
        self.readers: list[MemoryReader] = []
        self.answering: dict[int, tuple[str, Reply]] = {}
        self.subscriptions: dict[int, tuple[str, Callable[[str, bytes], None]]] = {}
        self._numbers = itertools.count()

    def cut(self) -> None:
        """Break the connection, so that appends in flight raise `Uncertain`."""
        self.disconnects += self.connected
        self.connected = False
        for reader in self.readers:
            reader.connected = False

    def mend(self) -> None:
        """Restore the connection, and let readers resume from their positions."""
        if self.closed:
            return
        self.connected = True
        for reader in self.readers:
            reader.connected = True
            reader.serve()

    async def close(self) -> None:
        """Close the connection permanently."""
        self.closed = True
        self.cut()
        self.answering.clear()
        self.subscriptions.clear()
        for reader in self.readers:
            await reader.close()
        if self in self.broker.connections:
            self.broker.connections.remove(self)

    async def append(self, messages: Messages, *, expected_last: int | None = None) -> int:
        """Append messages atomically, or simulate the failure that the `fate` callback returns."""
        validate_messages_to_append(messages, self.broker.max_payload)
        self._check_connected()
        fate = self.fate(messages)
        if fate is AppendOutcome.UNSENT:
            raise Unavailable("not connected to the in-memory NATS broker")
        await asyncio.sleep(0)
        if fate is AppendOutcome.LOST or not self.connected:
            raise Uncertain("the append got no answer, so it may or may not be stored")
        last = self.broker.store(messages, expected_last)
        await asyncio.sleep(0)
        if fate is AppendOutcome.ANSWER_LOST or not self.connected:
            raise Uncertain("the append got no answer, so it may or may not be stored")
        return last

    async def read(self, stream: Stream, *, after: int = 0, subject: str = "") -> MemoryReader:
        """Open a reader for the messages after sequence `after`, optionally filtered by subject."""
        reader = MemoryReader(
            lambda: self.broker.streams.get(stream), name=stream, after=after, subject=subject
        )
        reader.connected = self.connected
        self.readers = [old for old in self.readers if not old.ended]
        self.readers.append(reader)
        reader.serve()
        if self.closed:
            await reader.close()
        return reader

    async def info(self, stream: Stream) -> StreamInfo:
        """Return the sequence range and identity of a stream."""
        stored = await self._stream(stream)
        if (hole := stored.hole()) is not None:
            raise hole
        return StreamInfo(first=stored.first, last=stored.last, identity=stored.identity)

    async def get(self, stream: Stream, sequence: int, subject: str = "") -> StoredMessage | None:
        """Return the message at `sequence`, or None if it is missing or is not on `subject`."""
        message = (await self._stream(stream)).get(sequence)
        return message if message is not None and matches(subject, message.subject) else None

    async def last(self, stream: Stream, subject: str) -> StoredMessage | None:
        """Return the last message on `subject`, or None."""
        return (await self._stream(stream)).last_on(subject)

    async def list_subjects(self, stream: Stream, pattern: str) -> list[str]:
        """Return the sorted subjects that match a pattern and have a stored message."""
        stored = {message.subject for message in (await self._stream(stream)).messages}
        return sorted(subject for subject in stored if matches(pattern, subject))

    async def trim(self, stream: Stream, first: int) -> None:
        """Remove the messages before sequence `first`."""
        await self._stream(stream)
        self.broker.trim(stream, first)

    async def used(self, stream: Stream) -> int:
        """Return the total payload size of a stream's messages in bytes."""
        return sum(len(stored.data) for stored in (await self._stream(stream)).messages)

    async def ask(self, subject: str, data: bytes = b"", *, timeout_s: float = 2.0) -> bytes:
        """Send a request to all matching subscribers, and return the first response."""
        if len(data) > self.broker.max_payload:
            raise TooLarge(f"a request of {len(data)} bytes exceeds the maximum message size")
        self._check_connected()
        await asyncio.sleep(0)
        response: asyncio.Future[bytes] = asyncio.get_running_loop().create_future()
        responders = [
            (connection, reply)
            for connection in self.broker.connections
            if connection.connected
            for pattern, reply in connection.answering.values()
            if matches(pattern, subject)
        ]
        if not responders:
            raise NoResponders(f"{subject} has no responders")
        for connection, reply in responders:
            # As with NATS, the handler runs to completion even if the request times out.
            task = asyncio.create_task(_send_response(connection, reply, subject, data, response))
            self.broker.tasks.add(task)
            task.add_done_callback(self.broker.tasks.discard)
        try:
            async with asyncio.timeout(timeout_s):
                answer = await response
        except TimeoutError:
            raise Unavailable(f"no reply on {subject} within {timeout_s:g} s") from None
        self._check_connected()
        return answer

    async def answer(self, subject: str, reply: Reply) -> Callable[[], Awaitable[None]]:
        """Respond to requests on `subject` with `reply`, and return a function to unsubscribe."""
        self._check_connected()
        number = next(self._numbers)
        self.answering[number] = (subject, reply)

        async def stop() -> None:
            self.answering.pop(number, None)

        return stop

    async def publish(self, subject: str, data: bytes) -> None:
        """Send a message to all matching subscribers, as the broker's `route` hook directs."""
        if len(data) > self.broker.max_payload:
            raise TooLarge(f"a message of {len(data)} bytes exceeds the maximum message size")
        self._check_connected()
        self.broker.send(subject, data)

    async def subscribe(
        self, subject: str, receive: Callable[[str, bytes], None]
    ) -> Callable[[], Awaitable[None]]:
        """Call `receive` for each message on `subject`, and return a function to unsubscribe."""
        self._check_connected()
        number = next(self._numbers)
        self.subscriptions[number] = (subject, receive)

        async def stop() -> None:
            self.subscriptions.pop(number, None)

        return stop

    async def _stream(self, name: Stream) -> MemoryStream:
        self._check_connected()
        await asyncio.sleep(0)
        self._check_connected()
        stream = self.broker.streams.get(name)
        if stream is None:
            raise NoStream(f"there is no stream {name}; run `mcs streams apply` to create it")
        return stream

    def _check_connected(self) -> None:
        if not self.connected:
            raise Unavailable("not connected to the in-memory NATS broker")


async def _send_response(
    connection: MemoryLog,
    reply: Reply,
    subject: str,
    data: bytes,
    response: asyncio.Future[bytes],
) -> None:
    """Run a request handler, and deliver its response unless a timeout or disconnect came first."""
    try:
        answer = await reply(subject, data)
    except Exception as error:  # noqa: BLE001 (every error becomes an error response)
        if connection.connected and not response.done():
            text = f"{subject}: the request failed: {type(error).__name__}"
            response.set_exception(Refused(text))
    else:
        if connection.connected and not response.done():
            response.set_result(answer)


# Earlier releases used these names, which must stay importable.
Fate = AppendOutcome
Observer = BrokerListener
