"""Detection of delegates that no scheduler of the cluster has handled.

A pod whose scheduler is missing or down gets neither a node, nor a condition, nor an Event. Without
this check, such a delegate would seem to be starting forever.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from mcs.events.observations import DelegateObserved
from mcs.kubernetes.kinds import Pod
from mcs.ports import Clock
from mcs.runtime.workqueue import WorkQueue

REPORT_AFTER_S: Final = 10.0
"""The time until an unhandled delegate is reported. A busy scheduler can lag by seconds."""


class UnhandledPodTimer:
    """A record of how long each delegate has had neither a node nor a known problem.

    `republish` is called with a placement id when the problem of that placement becomes due.
    """

    def __init__(self, clock: Clock, republish: Callable[[str], None]) -> None:
        self._clock = clock
        self._republish = republish
        # The monotonic time since which each placement's delegate has been waiting.
        self._since_s: dict[str, float] = {}
        self._timers = WorkQueue(self._on_timer, clock, name="unhandled pods", workers=1)

    async def run(self) -> None:
        """Report the delegates whose time has run out, until cancelled."""
        await self._timers.run()

    def find_problem(self, pod: Pod, observed: DelegateObserved) -> str:
        """Return a message if a delegate has been waiting for its scheduler too long, or ""."""
        is_handled = observed.node or observed.problem or pod.status.nominated_node_name
        if is_handled or observed.started or observed.deleting:
            self.forget(observed.placement)
            return ""
        if observed.placement not in self._since_s:
            self._since_s[observed.placement] = self._clock.monotonic()
            self._timers.add_after(observed.placement, REPORT_AFTER_S)
        if self._get_remaining_s(observed.placement) > 0:
            return ""
        name = pod.spec.scheduler_name or "default-scheduler"
        return f"its scheduler {name} has not handled it, and may not be running in that cluster"

    def forget(self, placement: str) -> None:
        """Stop the timer of a placement's delegate."""
        self._since_s.pop(placement, None)

    def _get_remaining_s(self, placement: str) -> float:
        return self._since_s[placement] + REPORT_AFTER_S - self._clock.monotonic()

    async def _on_timer(self, placement: str) -> float | None:
        if placement not in self._since_s:
            return None
        if (remaining_s := self._get_remaining_s(placement)) > 0:
            # The minimum delay keeps rounding errors from causing a busy loop.
            return max(remaining_s, 0.001)
        self._republish(placement)
        return None
