"""A rate limit on how much data the pods of one namespace can add to the event log.

Each namespace has a token bucket. While it is empty, the webhook denies new elected pods.
"""

from __future__ import annotations

import math
from typing import Final

from mcs.ports import Clock

HOUR_S: Final = 3600.0


class EventLogRateLimiter:
    """A per-namespace limit on the bytes that elected pods add to the event log, as a token bucket.

    `per_hour` is both the size of a bucket and its hourly refill. 0 disables the limit.
    """

    def __init__(self, clock: Clock, per_hour: int) -> None:
        self._clock = clock
        self._per_hour = per_hour
        # The monotonic time at which each namespace's token bucket will be full again.
        self._full_s: dict[str, float] = {}

    def charge_or_get_denial(self, namespace: str, size_bytes: int) -> str:
        """Deduct a pod's size from its namespace's log budget, or return why the pod is denied.

        The result is "" if the pod is allowed.
        """
        if not self._per_hour:
            return ""
        now_s = self._clock.monotonic()
        full_s = max(self._full_s.get(namespace, now_s), now_s)
        if (wait_s := full_s - now_s - HOUR_S) > 0:
            return (
                f"namespace {namespace} has used up its event log budget of "
                f"{self._per_hour >> 20} MiB per hour: try again in {math.ceil(wait_s)} s, or ask "
                "an administrator to raise it (mcs agent --log-budget)"
            )
        # A namespace whose token bucket is full needs no entry, because a missing entry also means
        # a full bucket. Remove such entries before adding a namespace, so that the dictionary stays
        # small.
        if namespace not in self._full_s:
            self._full_s = {name: at for name, at in self._full_s.items() if at > now_s}
        self._full_s[namespace] = full_s + size_bytes / self._per_hour * HOUR_S
        return ""
