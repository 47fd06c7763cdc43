"""Limits how much the pods of one namespace add to the log, by refusing more pods for a while.

A token bucket for each namespace, as API Priority and Fairness and kubelets have for requests.
"""

from __future__ import annotations

import math
from typing import Final

from mcs.ports import Clock

HOUR_S: Final = 3600.0


class LogBudget:
    """Counts bytes by namespace. ``per_hour``: how many may be added at once, and in each hour; 0
    for no limit.
    """

    def __init__(self, clock: Clock, per_hour: int) -> None:
        self._clock = clock
        self._per_hour = per_hour
        self._full_s: dict[str, float] = {}  # when each budget is whole again (monotonic)

    def refusal(self, namespace: str, size: int) -> str:
        """Count ``size`` bytes; or, if too many were counted, the reason for which they are not."""
        if not self._per_hour:
            return ""
        now_s = self._clock.monotonic()
        full_s = max(self._full_s.get(namespace, now_s), now_s)
        if (wait_s := full_s - now_s - HOUR_S) > 0:
            return (
                f"the pods of namespace {namespace} have used its budget of the log, "
                f"{self._per_hour >> 20} MiB an hour: try again in {math.ceil(wait_s)} s, or have "
                "it raised (mcs agent --log-budget)"
            )
        if namespace not in self._full_s:  # a good time to forget others
            self._full_s = {name: at for name, at in self._full_s.items() if at > now_s}
        self._full_s[namespace] = full_s + size / self._per_hour * HOUR_S
        return ""
