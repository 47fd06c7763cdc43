"""A process's connection to the event log through the real NATS adapter.

The in-memory log always delivers each message once and in order. In this module, the adapter has to
provide that guarantee while messages are lost, duplicated and delayed in both directions, and while
the server loses its consumers. These runs are several times slower, so few plans use the adapter.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Coroutine, Sequence
from typing import Any, Final, TypeVar

from mcs.adapters.nats.event_log import JetStream
from mcs.ports import Stream
from simulator.active_faults import ActiveFaults
from simulator.faulty_log import MAX_APPEND_DELAY_S, RESPONSE_TIMEOUT_S
from simulator.nats.server import MemoryNats
from simulator.process_instance import ProcessInstance
from simulator.process_log import ProcessLog, ProcessObserver

R = TypeVar("R")

MAX_DELAY_S: Final = 1.0
"""Maximum delay of a duplicated or delayed message."""


class AdapterLog(ProcessLog):
    """A connection that uses the real NATS adapter and injects faults into individual messages."""

    def __init__(
        self,
        instance: ProcessInstance,
        server: MemoryNats,
        faults: ActiveFaults,
        observer: ProcessObserver,
        process: str,
    ) -> None:
        self._client = server.create_client(
            delays=self._choose_delays, wait_until_running=instance.wait_until_running
        )
        self._adapter = JetStream(self._client.connect(request_timeout_s=RESPONSE_TIMEOUT_S))
        super().__init__(
            instance, self._client, self._adapter, faults, observer=observer, process=process
        )

    async def _store(self, batch: list[tuple[str, bytes]], expected_last: int | None) -> int:
        return await self._execute(lambda: self._adapter.append(batch, expected_last=expected_last))

    async def _execute(self, work: Callable[[], Coroutine[Any, Any, R]]) -> R:
        return await self._instance.call(work)

    async def trim(self, stream: Stream, first: int) -> None:
        """Remove the messages before sequence `first` from a stream."""
        await self._execute(lambda: self._adapter.trim(stream, first))

    async def used(self, stream: Stream) -> int:
        """Return the number of bytes that a stream uses."""
        return await self._execute(lambda: self._adapter.used(stream))

    async def ask(self, subject: str, data: bytes = b"", *, timeout_s: float = 2.0) -> bytes:
        """Report a request to the observer, send it, and return the response."""
        self._observer.read(self._process, subject)
        return await self._execute(lambda: self._adapter.ask(subject, data, timeout_s=timeout_s))

    async def answer(
        self, subject: str, reply: Callable[[str, bytes], Awaitable[bytes]]
    ) -> Callable[[], Awaitable[None]]:
        """Serve requests on `subject` with `reply`, and return a function that stops serving."""
        return await self._execute(lambda: self._adapter.answer(subject, reply))

    def disconnect(self) -> None:
        """Close the connection after the process has exited."""
        self._client.end()

    def _choose_delays(self, subject: str) -> Sequence[float]:
        """Choose the delay of each copy of a message on `subject`, in either direction.

        An empty result drops the message, and two delays duplicate it.
        """
        random, faults = self._instance.random, self._faults
        if faults.remaining_silence_s(self._process):
            return self._drop()
        roll = random.randrange(100)
        if subject.startswith("mcs.ctl.") and roll < faults.requests:
            return self._duplicate() if random.random() < 0.5 else self._drop()
        # Appends are lost or late, but never duplicated, because a client sends each only once.
        if subject.startswith(("mcs.obs.", "mcs.dec.")):
            if roll >= faults.appends.get(self._process, 0):
                return (0.0,)
            if random.random() < 0.5:
                return self._drop()
            faults.counts["append late"] += 1
            return (RESPONSE_TIMEOUT_S + random.uniform(0, MAX_APPEND_DELAY_S),)
        if roll >= faults.losses.get(self._process, 0):
            return (0.0,)
        return random.choice((self._drop, self._duplicate, self._delay))()

    def _drop(self) -> Sequence[float]:
        self._faults.counts["message lost"] += 1
        return ()

    def _duplicate(self) -> Sequence[float]:
        self._faults.counts["message duplicated"] += 1
        return (0.0, self._instance.random.uniform(0, MAX_DELAY_S))

    def _delay(self) -> Sequence[float]:
        self._faults.counts["message late"] += 1
        return (self._instance.random.uniform(0, MAX_DELAY_S),)
