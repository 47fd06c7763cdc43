"""Reporting of delegates whose creation keeps failing.

The report lets the proxy show the reason, and lets the scheduler move the pod to another cluster.
"""

from __future__ import annotations

from typing import NamedTuple

from mcs.events.observations import DelegateDelayed
from mcs.lifecycle.user_messages import MAX_MESSAGE
from mcs.ports import Clock
from mcs.projections.placement import Placement
from mcs.runtime.lasting_failures import MIN_REPORT_INTERVAL_S, REPORT_AFTER_S


class _Delay(NamedTuple):
    # The monotonic time at which the first failed attempt to create the delegate started.
    since_s: float
    reported_s: float = float("-inf")
    reported: str = ""


class CreationDelayTracker:
    """A tracker of failed creation attempts that decides when to report a delay."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._delays: dict[str, _Delay] = {}

    def record_failure(
        self, placement: Placement, reason: str, started_s: float
    ) -> DelegateDelayed | None:
        """Record a failed attempt, and return the event to publish if a report is due.

        Args:
            placement: The placement whose delegate could not be created.
            reason: The error message for the user.
            started_s: The monotonic time at which the attempt started.
        """
        delay = self._delays.setdefault(placement.id, _Delay(started_s))
        now_s = self._clock.monotonic()
        if now_s < max(delay.since_s + REPORT_AFTER_S, delay.reported_s + MIN_REPORT_INTERVAL_S):
            return None
        # An unchanged message is repeated whenever the delay has doubled, because a scheduler of an
        # older version skips the reports.
        if reason == delay.reported and now_s - delay.reported_s < delay.reported_s - delay.since_s:
            return None
        self._delays[placement.id] = delay._replace(reported_s=now_s, reported=reason)
        return DelegateDelayed(
            placement=placement.id,
            namespace=placement.namespace,
            name=placement.delegate,
            message=reason[:MAX_MESSAGE],
        )

    def forget(self, placement: str) -> None:
        """Forget the failed attempts of a placement whose delegate was created or never will be."""
        self._delays.pop(placement, None)
