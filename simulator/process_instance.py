"""One instance of a simulated process, from its start until it exits or is killed.

A killed instance cannot do anything, not even clean up, because all of its connections are dead. A
request that it has already sent still arrives, as on a real network.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Coroutine
from contextvars import Context
from random import Random
from typing import Any, Final, TypeVar

T = TypeVar("T")

LATENCY_S: Final = (0.0003, 0.003)
"""Minimum and maximum one-way latency of a message."""


class Network:
    """A simulated network, which delivers a request even if its sender has been killed.

    It uses timers and callbacks instead of sleeping tasks, because requests account for most of the
    CPU
    time of a run.
    """

    def __init__(self) -> None:
        self._context = Context()
        self._tasks: set[asyncio.Task[Any]] = set()

    def send(
        self, work: Callable[[], Coroutine[Any, Any, T]], latency_s: Callable[[], float]
    ) -> asyncio.Future[T]:
        """Run `work` after one network delay, and resolve the returned future after another."""
        loop = asyncio.get_running_loop()
        response: asyncio.Future[T] = loop.create_future()

        def arrive() -> None:
            task = loop.create_task(work(), context=self._context)
            self._tasks.add(task)
            task.add_done_callback(respond, context=self._context)

        def respond(task: asyncio.Task[T]) -> None:
            self._tasks.discard(task)
            if task.cancelled():
                response.cancel()
                return
            # Retrieve the exception so that asyncio does not log it if the sender was killed.
            task.exception()
            loop.call_later(latency_s(), _deliver_response, response, task, context=self._context)

        loop.call_later(latency_s(), arrive, context=self._context)
        return response


class ProcessInstance:
    """One execution of a simulated process, which can be paused, resumed and killed.

    Attributes:
        name: The name of the process and the number of this instance, such as `scheduler-1#2`.
        random: The random generator for the latencies and faults of its connections.
        dead: Whether the instance has exited or was killed.
        requests: The number of requests that it has made.
    """

    def __init__(self, name: str, network: Network, random: Random) -> None:
        self.name, self.random = name, random
        self.dead = False
        self.requests = 0
        self.on_request: Callable[[], None] = _do_nothing
        """A callback that runs before each request, and that may kill the instance."""
        self._network = network
        self._running = asyncio.Event()
        self._running.set()

    def kill(self) -> None:
        """Mark the instance as dead, so that all of its requests raise `CancelledError`."""
        self.dead = True
        # Wake up the tasks of a paused instance, so that they end as well.
        self._running.set()

    def pause(self) -> None:
        """Suspend the instance, as SIGSTOP does."""
        self._running.clear()

    def resume(self) -> None:
        """Let a paused instance continue, as SIGCONT does."""
        self._running.set()

    async def wait_until_running(self) -> None:
        """Wait until the instance is not paused.

        Raises:
            asyncio.CancelledError: The instance is dead.
        """
        while not self._running.is_set():
            await self._running.wait()
        if self.dead:
            raise asyncio.CancelledError

    async def request(self, work: Callable[[], Coroutine[Any, Any, T]]) -> T:
        """Run `work` as a request over the simulated network, and return its response."""
        self.requests += 1
        self.on_request()
        await self.wait_until_running()
        try:
            return await self._network.send(work, self.draw_latency_s)
        finally:
            await self.wait_until_running()

    async def send_late(self, work: Callable[[], Coroutine[Any, Any, T]], delay_s: float) -> None:
        """Send a request that arrives after `delay_s` seconds, without waiting for its response."""
        await self.wait_until_running()
        # Cancelling the future discards the response. The request still arrives.
        self._network.send(work, lambda: delay_s).cancel()

    async def call(self, work: Callable[[], Coroutine[Any, Any, T]]) -> T:
        """Run `work` inside of the process after one network delay, and return its result.

        This is for calls to the process's own NATS client. Unlike a request, such a call is
        cancelled
        together with the process.
        """
        self.requests += 1
        self.on_request()
        await self.wait_until_running()
        await asyncio.sleep(self.draw_latency_s())
        try:
            return await work()
        finally:
            await self.wait_until_running()

    def draw_latency_s(self) -> float:
        """Draw a random one-way latency for the next message."""
        return self.random.uniform(*LATENCY_S)


def _deliver_response(response: asyncio.Future[T], task: asyncio.Task[T]) -> None:
    """Pass the result of a request to its sender, unless the sender has stopped waiting."""
    if response.done():
        return
    if (error := task.exception()) is not None:
        response.set_exception(error)
    else:
        response.set_result(task.result())


def _do_nothing() -> None:
    pass
