"""Reporting of delegates whose creation hangs without an error.

The executor reports a failed attempt itself (see `delays`). It cannot report an attempt that never
returns, or a placement that is queued behind such attempts, so a separate task finds these cases.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable
from typing import Final

from mcs.agent.context import AgentContext
from mcs.agent.executor.delays import CreationDelayTracker
from mcs.events import subjects
from mcs.lifecycle.user_messages import STALLED_CREATION_MESSAGE, format_unknown_creation
from mcs.projections.placement import Placement

CHECK_INTERVAL_S: Final = 10.0
STALLED_AFTER_S: Final = 40.0
"""The time limit for a creation if no other delegate appears. A request times out after 35 s."""
BUSY_LIMIT_S: Final = 600.0
"""The time limit while other delegates keep appearing, for example during a burst of pods."""
WITHDRAWAL_LIMIT_S: Final = 120.0
"""The time limit for confirming that a withdrawn delegate was never created.

The confirmation can normally take 100 seconds, in which the last request times out and expires.
"""


class StalledCreationReporter:
    """The executor's task that reports each placement whose delegate takes too long to appear."""

    def __init__(self, context: AgentContext, delays: CreationDelayTracker) -> None:
        self._clock = context.clock
        self._publisher = context.publisher
        self._delays = delays
        self._last_creation_s = -math.inf

    def record_creation(self) -> None:
        """Record that a delegate has appeared, which shows that the executor makes progress."""
        self._last_creation_s = self._clock.monotonic()

    async def run(self, list_pending: Callable[[], Iterable[Placement]]) -> None:
        """Check the placements that `list_pending` returns, until cancelled."""
        since_s: dict[tuple[str, bool], float] = {}
        while True:
            await self._clock.sleep(CHECK_INTERVAL_S)
            previous, since_s = since_s, {}
            for placement in list_pending():
                # A withdrawal changes the key, and thus restarts the timer.
                key = placement.id, placement.should_delegate_run
                since_s[key] = previous.get(key, self._clock.monotonic())
                if (message := self._describe_stall(placement, since_s[key])) and (
                    event := self._delays.record_failure(placement, message, since_s[key])
                ):
                    self._publisher.offer(subjects.delegate_channel(placement.source), event)

    def _describe_stall(self, placement: Placement, since_s: float) -> str:
        """Return the message for a placement that has exceeded its time limit, or ""."""
        now_s = self._clock.monotonic()
        if not placement.should_delegate_run:
            is_late = now_s >= since_s + WITHDRAWAL_LIMIT_S
            return format_unknown_creation(placement) if is_late else ""
        idle_s = now_s - max(since_s, self._last_creation_s)
        is_late = idle_s >= STALLED_AFTER_S or now_s >= since_s + BUSY_LIMIT_S
        # An error that the log already contains is more helpful than the general message.
        return STALLED_CREATION_MESSAGE if is_late and not placement.message else ""
