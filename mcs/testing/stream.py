"""An in-memory JetStream stream and its readers.

Messages are delivered to readers immediately, up to the size of their buffers. So, as with NATS, a
reader still receives the messages that were delivered before a trim.
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Callable
from typing import Final

from mcs.errors import LOST, LogError, LogLost, NoStream, Unavailable
from mcs.events.subjects import matches
from mcs.ports import StoredMessage, Stream

WINDOW: Final = 3000
"""The size of a reader's buffer, in messages."""


class MemoryStream:
    """An in-memory stream of messages with consecutive sequences.

    Attributes:
        missing: The sequences that a damaged server still counts although their messages are lost.
    """

    def __init__(self, name: Stream, identity: str) -> None:
        self.name = name
        self.identity = identity
        self.first = 1
        self.messages: list[StoredMessage] = []
        self.missing: set[int] = set()

    @property
    def last(self) -> int:
        """The sequence of the last message, even if it was trimmed, or 0 if there never was one."""
        return self.first + len(self.messages) - 1

    def add(self, subject: str, data: bytes, time_ns: int) -> int:
        """Store a message with a timestamp that never decreases, and return its sequence."""
        if self.messages:
            time_ns = max(time_ns, self.messages[-1].time_ns)
        self.messages.append(StoredMessage(self.last + 1, subject, time_ns, bytes(data)))
        return self.last

    def get(self, sequence: int) -> StoredMessage | None:
        """Return the message at `sequence`, or None."""
        if not self.first <= sequence <= self.last or sequence in self.missing:
            return None
        return self.messages[sequence - self.first]

    def last_on(self, subject: str) -> StoredMessage | None:
        """Return the last message on `subject`, which may contain wildcards, or None."""
        present = (
            message for message in reversed(self.messages) if message.sequence not in self.missing
        )
        return next((message for message in present if matches(subject, message.subject)), None)

    def trim(self, first: int) -> None:
        """Remove the messages before sequence `first`."""
        count = max(0, min(first, self.last + 1) - self.first)
        del self.messages[:count]
        self.first += count

    def lose_tail(self, last: int) -> None:
        """Drop the messages after sequence `last`, as a power failure drops unsynced writes."""
        del self.messages[max(0, last - self.first + 1) :]

    @property
    def lacks(self) -> int:
        """The number of messages that are missing from the stream's sequence range."""
        return sum(sequence >= self.first for sequence in self.missing)

    def hole(self) -> LogLost | None:
        """Return a `LogLost` error if messages are missing from the stream, and otherwise None."""
        if not self.lacks:
            return None
        return LogLost(
            f"{self.name} has sequences {self.first} to {self.last}, but {self.lacks} of these "
            f"messages are missing; {LOST}"
        )


class MemoryReader:
    """An implementation of the `Reader` port for a `MemoryStream`."""

    def __init__(
        self,
        find: Callable[[], MemoryStream | None],
        *,
        name: Stream,
        after: int,
        subject: str,
    ) -> None:
        self._find = find
        self.name = name
        self._subject = subject
        self._identity: str | None = None
        self._newest: StoredMessage | None = None
        self._position = after
        self._buffer: deque[StoredMessage] = deque()
        self._arrived = asyncio.Event()
        self._failure: LogError | None = None
        self.connected = True

    @property
    def position(self) -> int:
        """The stream sequence up to which this reader has returned all messages on its subject."""
        return self._buffer[0].sequence - 1 if self._buffer else self._position

    async def next(
        self, *, limit: int = 1000, timeout_s: float | None = None
    ) -> list[StoredMessage]:
        """Wait for messages and return up to `limit`, or an empty list after `timeout_s`."""
        try:
            async with asyncio.timeout(timeout_s):
                while not self._buffer and self._failure is None:
                    self._arrived.clear()
                    await self._arrived.wait()
        except TimeoutError:
            return []
        if not self._buffer:
            assert self._failure is not None
            raise self._failure
        batch = [self._buffer.popleft() for _ in range(min(limit, len(self._buffer)))]
        self.serve()
        return batch

    @property
    def ended(self) -> bool:
        """Whether the reader was closed or has failed."""
        return self._failure is not None

    async def close(self) -> None:
        """Discard the buffered messages, and make `next` raise `Unavailable`."""
        self.fail(Unavailable("the reader was closed"))
        self._buffer.clear()

    def fail(self, failure: LogError) -> None:
        """Make `next` raise `failure` after it has returned the buffered messages."""
        self._failure = self._failure or failure
        self._arrived.set()

    def serve(self) -> None:
        """Copy the stream's new messages into this reader's buffer."""
        if not self.connected or self._failure is not None:
            return
        stream = self._find()
        if stream is None:
            self.fail(
                NoStream(f"there is no stream {self.name}; run `mcs streams apply` to create it")
            )
            return
        if (lost := self._detect_loss(stream)) is not None:
            self.fail(lost)
            return
        while len(self._buffer) < WINDOW:
            message = stream.get(self._position + 1)
            if message is None:
                break
            self._position += 1
            if matches(self._subject, message.subject):
                self._newest = message
                self._buffer.append(message)
                self._arrived.set()

    def _detect_loss(self, stream: MemoryStream) -> LogLost | None:
        if self._identity is None:
            self._identity = stream.identity
        if stream.identity != self._identity:
            text = (
                f"was replaced by another stream: its identity is {stream.identity}, "
                f"not {self._identity}"
            )
        elif stream.last < self._position:
            text = f"ends at {stream.last}, before position {self._position}; {LOST}"
        elif stream.first > self._position + 1:
            text = f"begins at {stream.first}, after position {self._position} + 1"
        elif self._was_rewritten(stream):
            text = f"{self._position} differs from the message that was read; {LOST}"
        else:
            return stream.hole() if stream.missing else None
        return LogLost(f"{self.name} {text}")

    def _was_rewritten(self, stream: MemoryStream) -> bool:
        newest = self._newest
        if newest is None or newest.sequence < stream.first:
            return False
        stored = stream.get(newest.sequence)
        return stored is not newest and stored != newest
