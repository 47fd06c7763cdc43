"""A process's faulty connections to the in-memory log and snapshot store, and its skewed clock.

The in-memory adapters behave correctly. This module adds latency and faults to them, and stops them
when the process is paused or killed. It never inspects the content of messages.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Coroutine
from typing import Any, Final, TypeVar

from mcs.errors import Unavailable, Uncertain
from mcs.ports import Clock, Stream
from mcs.testing.event_log import MemoryBroker
from mcs.testing.snapshots import MemorySnapshots
from simulator.active_faults import ActiveFaults
from simulator.process_instance import ProcessInstance
from simulator.process_log import BreakableConnection, ProcessLog, ProcessObserver

R = TypeVar("R")

RESPONSE_TIMEOUT_S: Final = 2.0
"""Time that a process waits for a response from NATS, such as the acknowledgement of an append."""

MAX_APPEND_DELAY_S: Final = 6.0
"""Maximum time after the response timeout at which a delayed append is still stored."""


class SkewedClock:
    """A process's clock, whose wall time is offset and whose timers wait while it is paused."""

    def __init__(self, instance: ProcessInstance, clock: Clock, skew_s: float) -> None:
        self._instance, self._clock, self._skew_s = instance, clock, skew_s

    def now(self) -> float:
        """Return the wall-clock time, including the offset."""
        return self._clock.now() + self._skew_s

    def monotonic(self) -> float:
        """Return the monotonic time, which has no offset."""
        return self._clock.monotonic()

    async def sleep(self, seconds: float) -> None:
        """Sleep for `seconds`, and then for as long as the process is paused."""
        await self._clock.sleep(seconds)
        await self._instance.wait_until_running()


class FaultyLog(ProcessLog):
    """A connection to the in-memory log that injects faults into appends and requests."""

    def __init__(
        self,
        instance: ProcessInstance,
        broker: MemoryBroker,
        faults: ActiveFaults,
        observer: ProcessObserver,
        process: str,
    ) -> None:
        self._memory, self._broker = broker.connect(), broker
        super().__init__(
            instance, self._memory, self._memory, faults, observer=observer, process=process
        )

    async def _store(self, batch: list[tuple[str, bytes]], expected_last: int | None) -> int:
        random, rate = self._instance.random, self._faults.appends.get(self._process, 0)
        # The append is not sent (0), is lost (1), is stored without an acknowledgement (2), is
        # stored after the timeout (3), or succeeds (4).
        outcome = random.randrange(4) if rate and random.randrange(100) < rate else 4
        if self._faults.remaining_silence_s(self._process):
            outcome = random.choice((1, 3))
        if not self._memory.connected or outcome == 0:
            await self._instance.wait_until_running()
            await asyncio.sleep(self._instance.draw_latency_s())
            await self._instance.wait_until_running()
            raise Unavailable("not connected")

        async def store() -> int:
            # If the connection broke while the append was in transit, the append may be lost.
            if not self._memory.connected and random.random() < 0.5:
                raise Uncertain("the connection broke")
            if outcome in (1, 3):
                self._faults.counts[("", "append lost", "", "append late")[outcome]] += 1
                await asyncio.sleep(RESPONSE_TIMEOUT_S)
                if outcome == 1:
                    raise Uncertain("no answer")
                late_s = random.uniform(0, MAX_APPEND_DELAY_S)
                asyncio.get_running_loop().call_later(
                    late_s, self._store_late, batch, expected_last
                )
                raise Uncertain("no answer")
            last = self._broker.store(batch, expected_last)
            if outcome == 2:
                self._faults.counts["append unanswered"] += 1
                await asyncio.sleep(RESPONSE_TIMEOUT_S)
            if outcome == 2 or not self._memory.connected:
                raise Uncertain("no answer")
            return last

        return await self._instance.request(store)

    async def _execute(self, work: Callable[[], Coroutine[Any, Any, R]]) -> R:
        async def call_unless_silent() -> R:
            if self._faults.remaining_silence_s(self._process):
                await asyncio.sleep(RESPONSE_TIMEOUT_S)
                raise Unavailable("no answer")
            return await work()

        return await self._instance.request(call_unless_silent)

    async def trim(self, stream: Stream, first: int) -> None:
        """Remove the messages before sequence `first` from a stream."""
        await self._execute(lambda: self._memory.trim(stream, first))

    async def used(self, stream: Stream) -> int:
        """Return the number of bytes that a stream uses."""
        return await self._execute(lambda: self._memory.used(stream))

    async def ask(self, subject: str, data: bytes = b"", *, timeout_s: float = 2.0) -> bytes:
        """Send a request that may be lost or duplicated, and return the response."""
        random, rate = self._instance.random, self._faults.requests
        # The request is lost (0), is delivered twice (1), or is delivered once (2).
        outcome = random.randrange(2) if rate and random.randrange(100) < rate else 2
        outcome = 0 if self._faults.remaining_silence_s(self._process) else outcome
        outcome = 0 if self._faults.lost_requests.get(self._process) else outcome
        self._observer.read(self._process, subject)

        async def send() -> bytes:
            if outcome == 0:
                self._faults.counts["request lost"] += 1
                await asyncio.sleep(timeout_s)
                raise Unavailable("no answer")
            if outcome == 1:
                self._faults.counts["request twice"] += 1
                await self._memory.ask(subject, data, timeout_s=timeout_s)
            return await self._memory.ask(subject, data, timeout_s=timeout_s)

        return await self._instance.request(send)

    async def answer(
        self, subject: str, reply: Callable[[str, bytes], Awaitable[bytes]]
    ) -> Callable[[], Awaitable[None]]:
        """Serve the requests on `subject` with `reply`, except while the process is paused."""
        await self._instance.wait_until_running()

        async def reply_when_running(request_subject: str, data: bytes) -> bytes:
            await self._instance.wait_until_running()
            return await reply(request_subject, data)

        return await self._memory.answer(subject, reply_when_running)

    def disconnect(self) -> None:
        """Close the connection after the process has exited."""
        connection = self._memory
        connection.closed = True
        connection.cut()
        connection.answering.clear()
        if connection in self._broker.connections:
            self._broker.connections.remove(connection)

    def _store_late(self, messages: list[tuple[str, bytes]], expected_last: int | None) -> None:
        """Store an append after its sender has timed out, unless the broker rejects it."""
        try:
            self._broker.store(messages, expected_last)
        except Exception:  # noqa: BLE001 (the sender has timed out, so nothing can handle it)
            self._faults.counts["append late, refused"] += 1


class FaultySnapshots:
    """A scheduler's snapshot store, which uses its NATS connection and corrupts some snapshots."""

    name_index = None

    def __init__(
        self,
        instance: ProcessInstance,
        connection: BreakableConnection,
        bucket: dict[str, bytes],
        faults: ActiveFaults,
        *,
        on_save: Callable[[bytes], None] = lambda _: None,
    ) -> None:
        self._on_save = on_save
        self._instance, self._connection, self._faults = instance, connection, faults
        self._snapshots = MemorySnapshots(bucket)

    async def names(self) -> list[str]:
        """Return the names of the stored snapshots."""
        return await self._instance.request(lambda: self._call_if_connected(self._snapshots.names))

    async def load(self, name: str) -> bytes:
        """Return the data of a snapshot."""
        return await self._instance.request(
            lambda: self._call_if_connected(lambda: self._snapshots.load(name))
        )

    async def save(self, name: str, data: bytes) -> None:
        """Save a snapshot, and flip one of its bits in one case out of 20."""
        self._on_save(data)
        random = self._instance.random
        if random.randrange(20) == 0:
            self._faults.counts["snapshot damaged"] += 1
            offset = random.randrange(len(data))
            data = data[:offset] + bytes([data[offset] ^ 1]) + data[offset + 1 :]
        await self._instance.request(
            lambda: self._call_if_connected(lambda: self._snapshots.save(name, data))
        )

    async def delete(self, name: str) -> None:
        """Delete a snapshot."""
        await self._instance.request(
            lambda: self._call_if_connected(lambda: self._snapshots.delete(name))
        )

    async def _call_if_connected(self, work: Callable[[], Coroutine[Any, Any, R]]) -> R:
        if not self._connection.connected:
            raise Unavailable("not connected")
        return await work()
