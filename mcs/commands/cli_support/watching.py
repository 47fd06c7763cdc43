"""Repeats a query for `--watch`, and reconnects after an outage."""

from __future__ import annotations

import asyncio
import contextlib
import logging
import select
import sys
import time
from collections.abc import Awaitable, Callable
from typing import Final, NoReturn

import click

from mcs.app.history import connect_history
from mcs.app.log_source import LogSource
from mcs.commands.cli_support.messages import print_note, print_warning
from mcs.commands.cli_support.progress import QueryProgressDisplay
from mcs.errors import BadSettings, LogLost, Unavailable
from mcs.log.points_in_time import ResolvedPointInTime
from mcs.log.positions import StreamPositions
from mcs.projections.state import State

_INTERVAL_S: Final = 0.5
_RETRY_S: Final = 2.0
# If NATS stops in the middle of an update, reading the event log hangs instead of failing. This
# timeout ends the update, so that the watch can reconnect.
_UPDATE_TIMEOUT_S: Final = 30.0
# A watch uses at most this fraction of a CPU core to print updates. If an update is expensive, as
# in a large federation, the watch waits longer before the next update.
_MAX_CPU_SHARE: Final = 0.25


class WatchSession:
    """Paces the updates of a `--watch` command, and reports outages to the user."""

    def __init__(self, interval_s: float = _INTERVAL_S) -> None:
        self.has_started = False
        self._interval_s = interval_s
        self._is_interrupted = False

    async def run(self, follow: Callable[[], Awaitable[None]]) -> NoReturn:
        """Call a function that connects and prints updates, and call it again after each outage.

        A failure before the first update probably means wrong options, so it ends the command.
        """
        while True:
            try:
                await follow()
            except (Unavailable, LogLost, TimeoutError) as error:
                if not self.has_started:
                    raise
                self._report_outage(str(error) or "NATS does not respond")
            await _sleep_while_output_is_read(_RETRY_S)

    async def print_and_wait(self, print_update: Callable[[], None]) -> None:
        """Print an update, and wait until the next update is due."""
        if self._is_interrupted:
            self._is_interrupted = False
            print_note("The watch has resumed.")
        began_s = time.process_time()
        print_update()
        self.has_started = True
        cpu_s = time.process_time() - began_s
        await _sleep_while_output_is_read(max(self._interval_s, cpu_s / _MAX_CPU_SHARE))

    def _report_outage(self, cause: str) -> None:
        if not self._is_interrupted:
            self._is_interrupted = True
            print_warning(f"the watch is interrupted, and will resume automatically: {cause}")


def refuse_watch_of_the_past(at: str) -> None:
    """Refuse `--watch` together with `--at`.

    Raises:
        click.UsageError: `at` is not empty.
    """
    if at:
        raise click.UsageError(
            "--watch and --at cannot be combined: leave out one of them, or play back the past "
            "with `mcs replay --follow --since TIME`"
        )


def watch_log(
    source: LogSource,
    print_state: Callable[[State, ResolvedPointInTime], None],
    *,
    interval_s: float = _INTERVAL_S,
) -> None:
    """Call a function with the current state again and again, until the user ends the command.

    Raises:
        BadSettings: The source is an exported log.
    """
    if source.folder:
        raise BadSettings(
            f"{source.folder} is an exported log, which gets no new events: leave out --watch"
        )
    # Silence the warnings that the NATS client logs for every attempt to reconnect. `WatchSession`
    # prints a single warning for the whole outage instead.
    logging.getLogger("mcs.adapters.nats").setLevel(logging.ERROR)
    session = WatchSession(interval_s)

    async def follow() -> None:
        # Open a new connection after each outage. If mcs reaches NATS through a Kubernetes port
        # forward, connecting again also restarts that port forward.
        async with connect_history(source, name="mcs watch", on_progress=progress) as history:
            state = await history.at()
            while True:
                async with asyncio.timeout(_UPDATE_TIMEOUT_S):
                    moment = await history.locate()
                    if moment.ends != StreamPositions.from_state(state):
                        await history.catch_up(state)
                progress.close()
                await session.print_and_wait(lambda: print_state(state, moment))  # noqa: B023 (runs now)

    with QueryProgressDisplay() as progress:
        asyncio.run(session.run(follow))


async def _sleep_while_output_is_read(seconds: float) -> None:
    """Sleep, and then end the command if the program that reads its output has exited.

    Otherwise, `mcs get pods -w | head` would keep running until a row changes, because only a write
    would reveal the closed pipe.

    Raises:
        BrokenPipeError: Standard output is a pipe without a reader.
    """
    await asyncio.sleep(seconds)
    is_closed = False
    # Assume that the output is still open if it cannot be polled. Windows has no `select.poll`, and
    # a replacement for `sys.stdout`, as in tests, may have no file descriptor.
    with contextlib.suppress(AttributeError, OSError):
        output = select.poll()
        output.register(sys.stdout.fileno(), select.POLLERR | select.POLLHUP)
        is_closed = bool(output.poll(0))
    if is_closed:
        raise BrokenPipeError
