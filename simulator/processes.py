"""Simulated mcs processes, which are restarted after they exit, as Kubernetes would do."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Coroutine
from contextvars import Context
from random import Random
from typing import Any, Final

from mcs.errors import McsError, flatten_errors
from simulator.process_instance import Network, ProcessInstance

RESTART_DELAY_S: Final = 3.0
"""Delay before a process is restarted after it has exited by itself."""

GRACE_PERIOD_S: Final = 10.0
"""Grace period for a shutdown, after which the process is killed."""


class Crash(AssertionError):
    """The error raised when a process exits with an exception that is not an `McsError`."""


class StartedProcess:
    """The handles of a running process instance.

    Attributes:
        main: The main coroutine of the instance.
        stop: A function that requests a graceful shutdown.
        disconnect: A function that closes the connections of the instance.
    """

    def __init__(
        self,
        main: Coroutine[Any, Any, None],
        stop: Callable[[], None],
        disconnect: Callable[[], None],
    ) -> None:
        self.main, self.stop, self.disconnect = main, stop, disconnect


class Process:
    """A supervisor that runs one instance of a scheduler or agent at a time, and restarts it.

    The `start` callback starts an instance, and the `note` callback adds an entry to the trace.

    Attributes:
        name: The name of the process, such as `agent-c1-1`.
        errors: The expected errors with which instances have exited.
        instance: The running instance, or None while the process is down.
        started: The handles of the running instance, or None while the process is down.
    """

    def __init__(
        self,
        name: str,
        start: Callable[[ProcessInstance], StartedProcess],
        *,
        network: Network,
        random: Callable[[str], Random],
        note: Callable[[str, str], None],
    ) -> None:
        self.name = name
        self.errors: list[McsError] = []
        self.instance: ProcessInstance | None = None
        self.started: StartedProcess | None = None
        self._start, self._network, self._random, self._note = start, network, random, note
        self._instances = 0
        self._should_run = asyncio.Event()
        self._should_run.set()
        self._should_stop = asyncio.Event()
        self._killed = asyncio.Event()
        self._down_s = 0.0
        self._requests_left = -1

    async def run(self) -> None:
        """Run one instance after another until cancelled.

        Raises:
            Crash: An instance exited with an unexpected error.
        """
        try:
            while True:
                await self._should_run.wait()
                await self._run_instance()
                await asyncio.sleep(self._down_s)
        finally:
            self._kill_instance()

    def kill(self, *, calls: int, down_s: float) -> None:
        """Kill the process after `calls` more requests, and restart it after `down_s` seconds."""
        self._down_s = down_s
        if calls == 0:
            self._killed.set()
        self._requests_left = calls

    def shut_down(self) -> None:
        """Stop the process gracefully, and keep it down until `bring_up` is called."""
        self._should_run.clear()
        self._should_stop.set()
        if self.started is not None:
            self.started.stop()

    def take_down(self) -> None:
        """Kill the process, and keep it down until `bring_up` is called."""
        self._should_run.clear()
        self._should_stop.set()
        self._killed.set()

    def bring_up(self) -> None:
        """Allow the process to start again after `shut_down` or `take_down`."""
        self._should_run.set()
        self._should_stop.clear()

    async def _run_instance(self) -> None:
        """Start an instance, and wait until it exits, is killed, or exceeds its grace period."""
        self._instances += 1
        self._down_s, self._requests_left = RESTART_DELAY_S, -1
        self._killed.clear()
        name = f"{self.name}#{self._instances}"
        instance = self.instance = ProcessInstance(name, self._network, self._random(name))
        instance.on_request = self._count_request
        started = self.started = self._start(instance)
        main = asyncio.get_running_loop().create_task(started.main, context=Context())
        self._note(self.name, "starts")
        killed = asyncio.create_task(self._killed.wait())
        timed_out = asyncio.create_task(self._wait_for_stop_timeout())
        try:
            await asyncio.wait({main, killed, timed_out}, return_when=asyncio.FIRST_COMPLETED)
            self._kill_instance()
            # The instance is already marked as dead, so the cleanup code that the cancellation
            # triggers cannot send any requests.
            if not main.done():
                self._note(
                    self.name, "is killed" if killed.done() else "is killed after its grace period"
                )
                main.add_done_callback(_retrieve_error)
                main.cancel()
            else:
                self._check_exit(main)
        finally:
            killed.cancel()
            timed_out.cancel()

    async def _wait_for_stop_timeout(self) -> None:
        """Wait until a shutdown has been requested and its grace period has passed."""
        await self._should_stop.wait()
        await asyncio.sleep(GRACE_PERIOD_S)

    def _count_request(self) -> None:
        if self._requests_left > 0:
            self._requests_left -= 1
            if self._requests_left == 0:
                self._killed.set()

    def _kill_instance(self) -> None:
        if self.instance is not None and self.started is not None:
            self.instance.kill()
            self.started.disconnect()
        self.instance = self.started = None

    def _check_exit(self, main: asyncio.Task[None]) -> None:
        """Record the expected errors of an exited instance, and raise `Crash` for any other."""
        error = main.exception() if not main.cancelled() else asyncio.CancelledError()
        if error is None:
            self._note(self.name, "stopped")
            return
        for leaf in flatten_errors(error):
            if not isinstance(leaf, McsError):
                raise Crash(f"{self.name} crashed with {type(leaf).__name__}: {leaf}") from leaf
            self.errors.append(leaf)
            self._note(self.name, f"exits with an error: {leaf}")


def _retrieve_error(task: asyncio.Task[None]) -> None:
    if not task.cancelled():
        task.exception()
