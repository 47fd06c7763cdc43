"""Detection of delegates that no scheduler of the cluster has handled.

A pod whose scheduler is missing or down gets neither a node, nor a condition, nor an Event. Without
this check, such a delegate would seem to be starting forever. A delegate can also be stuck with a
`nominatedNodeName`. Kubernetes sets that field during preemption and, since 1.35, while the pod
waits for a volume.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from mcs.events.observations import DelegateObserved
from mcs.kubernetes.kinds import Pod
from mcs.kubernetes.observations import is_unschedulable
from mcs.ports import Clock
from mcs.runtime.workqueue import WorkQueue

REPORT_AFTER_S: Final = 10.0
"""The time until an unhandled delegate is reported. A busy scheduler can lag by seconds."""
BINDING_WAIT_S: Final = 60.0
"""The time until a delegate is reported if it has a nominated node, but is not bound."""
PREEMPTION_WAIT_S: Final = 600.0
"""The time until an unschedulable delegate with a nominated node is reported.

Such a delegate may be waiting for preempted pods to terminate.
"""


class UnhandledPodTimer:
    """A record of how long each delegate has had neither a node nor a known problem.

    `republish` is called with a placement id when the problem of that placement becomes due.
    """

    def __init__(self, clock: Clock, republish: Callable[[str], None]) -> None:
        self._clock = clock
        self._republish = republish
        # For each placement, this holds the timeout in seconds and the monotonic deadline.
        self._waits: dict[str, tuple[float, float]] = {}
        self._timers = WorkQueue(self._on_timer, clock, name="unhandled pods", workers=1)

    async def run(self) -> None:
        """Report the delegates whose time has run out, until cancelled."""
        await self._timers.run()

    def find_problem(self, pod: Pod, observed: DelegateObserved) -> str:
        """Return a message if a delegate has been waiting for its scheduler too long, or ""."""
        placement, nominated = observed.placement, pod.status.nominated_node_name
        is_handled = observed.node or observed.problem
        if is_handled or observed.started or observed.deleting:
            self.forget(placement)
            return ""
        limit_s = REPORT_AFTER_S
        if nominated:
            limit_s = PREEMPTION_WAIT_S if is_unschedulable(pod) else BINDING_WAIT_S
        if placement not in self._waits or self._waits[placement][0] != limit_s:
            self._waits[placement] = limit_s, self._clock.monotonic() + limit_s
            self._timers.add_after(placement, limit_s)
        if self._get_remaining_s(placement) > 0:
            return ""
        if nominated:
            return "it is not bound to its nominated node: a volume or a preempted pod may be stuck"
        name = pod.spec.scheduler_name or "default-scheduler"
        return f"its scheduler {name} has not handled it, and may not be running in that cluster"

    def forget(self, placement: str) -> None:
        """Stop the timer of a placement's delegate."""
        self._waits.pop(placement, None)

    def _get_remaining_s(self, placement: str) -> float:
        return self._waits[placement][1] - self._clock.monotonic()

    async def _on_timer(self, placement: str) -> float | None:
        if placement not in self._waits:
            return None
        if (remaining_s := self._get_remaining_s(placement)) > 0:
            # The minimum delay keeps rounding errors from causing a busy loop.
            return max(remaining_s, 0.001)
        self._republish(placement)
        return None
