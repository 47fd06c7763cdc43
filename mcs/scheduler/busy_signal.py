"""The busy signal, which keeps standbys from taking over while the active scheduler computes.

A scheduler cannot append a heartbeat in the middle of a cycle, because every decision refers to the
complete state. It sends a core NATS request to the standbys instead. The signal only delays a
takeover, so safety does not depend on it (decision 0065).
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import math
from collections.abc import AsyncGenerator, Generator
from typing import Final

from mcs.errors import Unavailable
from mcs.events import subjects
from mcs.ports import Clock, RequestReplyClient

MAX_BUSY_S: Final = 60.0
"""The time without an append after which a scheduler counts as stuck, and stops its busy signal.

The liveness probe restarts a blocked process after the same time.
"""

# Schedulers have been permitted to publish and subscribe to these subjects since the first release.
# The subscription needs the wildcard, for the reason that `mcs.deployment.nats_accounts` gives.
_SUBJECT: Final = subjects.build_request_subject(subjects.SCHEDULER, "_standby", "busy")
_SUBSCRIPTION: Final = subjects.build_request_subject(subjects.SCHEDULER, "_standby", "*")
# Several signals fit into a standby's timeout, because a throttled process sends them late.
_SIGNALS_PER_TIMEOUT: Final = 8
# A scheduler counts as busy if it computed for this fraction of the interval between two signals.
_BUSY_FRACTION: Final = 0.25
_logger = logging.getLogger(__name__)


class BusySignalSender:
    """A sender of busy signals, which measures how long the active scheduler computes.

    The sending thread shares only two tuples with the scheduler's thread, which replaces them
    atomically. The sending thread never reads the scheduler's state.

    Args:
        clock: The process's clock.
        silence_s: The time without a decision or a signal after which a standby takes over.
    """

    def __init__(self, clock: Clock, silence_s: float) -> None:
        self._clock = clock
        self._interval_s = silence_s / _SIGNALS_PER_TIMEOUT
        # The term and the time of the last append, or None if this scheduler is a standby.
        self._last_append: tuple[int, float] | None = None
        # The total duration of all finished waits, and the start of the current wait or infinity.
        self._waits_s = 0.0, math.inf
        self._is_working = asyncio.Event()
        self._reported_stuck: tuple[int, float] | None = None

    def record_append(self, term: int) -> None:
        """Record that NATS has stored a cycle of this scheduler."""
        self._last_append = term, self._clock.monotonic()

    def end_term(self) -> None:
        """Stop sending signals until this scheduler appends again."""
        self._last_append = None
        self._is_working.clear()

    @contextlib.contextmanager
    def pause(self) -> Generator[None, None, None]:
        """Mark a wait for NATS, which does not count as computation.

        A scheduler that cannot reach the log must not prevent a takeover.
        """
        total_s, began_s = self._waits_s[0], self._clock.monotonic()
        self._waits_s = total_s, began_s
        self._is_working.clear()
        try:
            yield
        finally:
            self._waits_s = total_s + self._clock.monotonic() - began_s, math.inf
            if self._last_append:
                self._is_working.set()

    async def run_in_other_thread(self, requests: RequestReplyClient) -> None:
        """Send signals until cancelled, even while a cycle blocks the scheduler's event loop."""
        while True:
            await self._watch_one_interval(requests)

    async def run_in_scheduler_loop(self, requests: RequestReplyClient) -> None:
        """Send signals until cancelled, in a simulation that represents computation by a delay."""
        while True:
            # Timers would slow a simulation down, so start them only during such a delay.
            await self._is_working.wait()
            if self._is_working.is_set():
                await self._watch_one_interval(requests)

    async def _watch_one_interval(self, requests: RequestReplyClient) -> None:
        """Wait for an interval, and send a signal if the scheduler computed but did not append."""
        began_s = self._read_work_clock_s()
        await self._clock.sleep(self._interval_s)
        worked_s, last_append = self._read_work_clock_s() - began_s, self._last_append
        if last_append is None or worked_s < self._interval_s * _BUSY_FRACTION:
            return
        term, appended_s = last_append
        silent_s = self._clock.monotonic() - appended_s
        if self._interval_s <= silent_s <= MAX_BUSY_S:
            # There may be no standby, or the standby may be too busy to respond in time.
            with contextlib.suppress(Unavailable):
                await requests.ask(_SUBJECT, _encode(term), timeout_s=self._interval_s)
        elif silent_s > MAX_BUSY_S and self._reported_stuck != last_append:
            self._reported_stuck = last_append
            _logger.warning(
                "no cycle has finished for %.0f s, so a standby may take over; check whether this "
                "scheduler gets enough CPU",
                silent_s,
            )

    def _read_work_clock_s(self) -> float:
        """Return the time on a clock that stands still while the scheduler waits for NATS."""
        total_s, began_s = self._waits_s
        return min(self._clock.monotonic(), began_s) - total_s


class BusySignalReceiver:
    """A standby's record of when the last busy signal of each term arrived."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._received_s: dict[bytes, float] = {}

    @contextlib.asynccontextmanager
    async def subscribe(self, requests: RequestReplyClient) -> AsyncGenerator[None, None]:
        """Receive signals while the context is open.

        Raises:
            Unavailable: NATS did not confirm the subscription.
        """
        unsubscribe = await requests.answer(_SUBSCRIPTION, self._receive)
        try:
            yield
        finally:
            await unsubscribe()
            self._received_s.clear()

    def measure_silence_s(self, term: int) -> float:
        """Return the seconds since the last signal from the scheduler of a term, or infinity.

        A replaced scheduler sends signals until its cycle ends, so other terms do not count.
        """
        return self._clock.monotonic() - self._received_s.get(_encode(term), -math.inf)

    async def _receive(self, subject: str, data: bytes) -> bytes:
        if subject == _SUBJECT:
            self._received_s[data] = self._clock.monotonic()
        return b""


def _encode(term: int) -> bytes:
    return str(term).encode()
