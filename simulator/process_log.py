"""The parts that all of a simulated process's connections to the event log have in common."""

from __future__ import annotations

import asyncio
import functools
from abc import ABC, abstractmethod
from collections.abc import Awaitable, Callable, Coroutine, Sequence
from typing import Any, Final, Protocol, TypeVar

from mcs.adapters.nats.append_limits import get_stream_for_subject
from mcs.errors import LogLost
from mcs.ports import EventLog, Reader, StoredMessage, Stream, StreamInfo
from mcs.testing.api_server.registry import Request
from simulator.active_faults import ActiveFaults
from simulator.process_instance import ProcessInstance

R = TypeVar("R")

LOSS_RECHECK_S: Final = 0.5
"""Delay before a reader reports lost messages, because the real adapter checks a second time."""


class ProcessObserver(Protocol):
    """A receiver of every external read and write of a process. `Checkers` implements it."""

    def on_object_write(self, process: str, cluster: str, request: Request) -> None:
        """Handle a write by a process that an API server has executed."""

    def read(self, process: str, subject: str) -> None:
        """Handle a process reading a subject or sending a request on it."""

    def acknowledged(
        self, process: str, stream: Stream, sequence: int, messages: Sequence[tuple[str, bytes]]
    ) -> None:
        """Handle an acknowledged append, whose last message was stored at `sequence`."""

    def on_append_after_loss(self, process: str, stream: Stream, sequence: int) -> None:
        """Handle an append by a process that knows of messages that the log has lost."""


class BreakableConnection(Protocol):
    """A connection to NATS that can be broken and restored."""

    connected: bool

    def cut(self) -> None:
        """Break the connection."""

    def mend(self) -> None:
        """Restore the connection."""


class ProcessLog(ABC):
    """Base class that implements the `EventLog`, `Storage` and `MessageBus` ports for one process.

    It reports every access to the observer, and tracks which messages the process knows.
    """

    def __init__(
        self,
        instance: ProcessInstance,
        connection: BreakableConnection,
        log: EventLog,
        faults: ActiveFaults,
        *,
        observer: ProcessObserver,
        process: str,
    ) -> None:
        self.connection = connection
        self.known = dict.fromkeys(Stream, 0)
        """For each stream, the last sequence number that the process has read or written."""
        self.written = dict.fromkeys(Stream, 0)
        """For each stream, the sequence number of the process's last acknowledged append."""
        self.ahead_of_log = False
        """Whether the log has lost messages that the process knows. If so, it must not append."""
        self._instance, self._log, self._faults = instance, log, faults
        self._observer, self._process = observer, process

    @property
    def disconnects(self) -> int:
        """The number of times that the connection has been lost."""
        return self._log.disconnects

    async def append(
        self, messages: Sequence[tuple[str, bytes]], *, expected_last: int | None = None
    ) -> int:
        """Append messages, report them to the observer, and return the last sequence number."""
        # Read the flag before sending, because an append that was already in transit when the loss
        # happened is not a violation.
        batch, was_ahead = list(messages), self.ahead_of_log
        last = await self._store(batch, expected_last)
        stream = get_stream_for_subject(batch[0][0])
        if was_ahead:
            self._observer.on_append_after_loss(self._process, stream, last)
        self.known[stream] = max(self.known[stream], last)
        self.written[stream] = max(self.written[stream], last)
        self._observer.acknowledged(self._process, stream, last, batch)
        return last

    async def read(self, stream: Stream, *, after: int = 0, subject: str = "") -> FaultyReader:
        """Open a reader for the messages on `subject` after sequence `after`."""
        self._observer.read(self._process, subject or _get_wildcard_subject(stream))
        await self._instance.wait_until_running()
        reader = await self._log.read(stream, after=after, subject=subject)
        return FaultyReader(
            self._instance,
            reader,
            self._faults,
            stream=stream,
            process=self._process,
            known=self.known,
        )

    async def info(self, stream: Stream) -> StreamInfo:
        """Return the current state of a stream."""
        return await self._execute(lambda: self._log.info(stream))

    async def get(self, stream: Stream, sequence: int, subject: str = "") -> StoredMessage | None:
        """Return the message with the given sequence number, or None if it is not stored."""
        self._observer.read(self._process, subject or _get_wildcard_subject(stream))
        return await self._execute(lambda: self._log.get(stream, sequence, subject))

    async def last(self, stream: Stream, subject: str) -> StoredMessage | None:
        """Return the last message on a subject, or None if the subject has no messages."""
        self._observer.read(self._process, subject)
        return await self._execute(lambda: self._log.last(stream, subject))

    async def list_subjects(self, stream: Stream, pattern: str) -> list[str]:
        """Return the sorted subjects that match a pattern and have a stored message."""
        return await self._execute(lambda: self._log.list_subjects(stream, pattern))

    async def publish(self, subject: str, data: bytes) -> None:
        """Fail, because only the tunnel publishes messages, and no simulated user opens one."""
        raise NotImplementedError(f"the simulator does not deliver messages on {subject}")

    async def subscribe(
        self,
        subject: str,  # noqa: ARG002 (required by the port)
        receive: Callable[[str, bytes], None],  # noqa: ARG002 (required by the port)
    ) -> Callable[[], Awaitable[None]]:
        """Accept a subscription, which receives nothing because nothing is published."""
        return functools.partial(asyncio.sleep, 0)

    @abstractmethod
    async def trim(self, stream: Stream, first: int) -> None:
        """Remove the messages before sequence `first` from a stream."""

    @abstractmethod
    async def used(self, stream: Stream) -> int:
        """Return the number of bytes that a stream uses."""

    @abstractmethod
    async def ask(self, subject: str, data: bytes = b"", *, timeout_s: float = 2.0) -> bytes:
        """Send a request on `subject`, and return the response."""

    @abstractmethod
    async def answer(
        self, subject: str, reply: Callable[[str, bytes], Awaitable[bytes]]
    ) -> Callable[[], Awaitable[None]]:
        """Serve requests on `subject` with `reply`, and return a function that stops serving."""

    @abstractmethod
    def disconnect(self) -> None:
        """Close the connection after the process has exited."""

    @abstractmethod
    async def _store(self, batch: list[tuple[str, bytes]], expected_last: int | None) -> int:
        """Append a batch of messages, and return the sequence number of the last message."""

    @abstractmethod
    async def _execute(self, work: Callable[[], Coroutine[Any, Any, R]]) -> R:
        """Run `work` as a request to NATS, and return its result."""


class FaultyReader:
    """A log reader that adds delays, and that stops while its process is paused or cut off."""

    def __init__(
        self,
        instance: ProcessInstance,
        reader: Reader,
        faults: ActiveFaults,
        *,
        stream: Stream,
        process: str,
        known: dict[Stream, int],
    ) -> None:
        self._instance, self._reader, self._faults = instance, reader, faults
        self._stream, self._process, self._known = stream, process, known

    @property
    def position(self) -> int:
        """The sequence number up to which `next` has returned every message."""
        return self._reader.position

    async def next(
        self, *, limit: int = 1000, timeout_s: float | None = None
    ) -> list[StoredMessage]:
        """Return the next messages after the injected delay, or an empty list after a timeout."""
        await self._instance.wait_until_running()
        max_delay_s = self._faults.delivery_s.get(self._process, 0.0)
        delay_s = self._instance.random.uniform(0, max_delay_s) if max_delay_s else 0.0
        if silence_s := self._faults.remaining_silence_s(self._process):
            wait_s = silence_s if timeout_s is None else min(silence_s, timeout_s)
            await asyncio.sleep(wait_s)
            if wait_s < silence_s:
                return []
        # Sleep before taking the messages, so that cancelling the call cannot lose any of them.
        await asyncio.sleep(delay_s + self._instance.draw_latency_s())
        try:
            messages = await self._reader.next(limit=limit, timeout_s=timeout_s)
        except LogLost:
            await asyncio.sleep(LOSS_RECHECK_S)
            raise
        finally:
            await self._instance.wait_until_running()
        if messages:
            known = max(self._known[self._stream], messages[-1].sequence)
            self._known[self._stream] = known
        return messages

    async def close(self) -> None:
        """Close the underlying reader."""
        await self._reader.close()


def _get_wildcard_subject(stream: Stream) -> str:
    """Return the wildcard subject that matches all messages of a stream."""
    return "mcs.dec.>" if stream is Stream.DECISIONS else "mcs.obs.>"
