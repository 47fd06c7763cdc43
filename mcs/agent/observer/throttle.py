"""Rate limiting for the observations of objects that a controller updates constantly."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from mcs.ports import Clock
from mcs.runtime.workqueue import WorkQueue

# The number of changes to one object that are published without delay.
BURST: Final = 10
# After an object has used up its `BURST`, at most one change is published in each interval of this
# length.
INTERVAL_S: Final = 30.0


class PerKeyRateLimiter:
    """A token bucket for each key, like the spam filter of client-go's event recorder.

    After a change was throttled, `on_allowed` is called with its key as soon as a token is
    available.
    """

    def __init__(self, clock: Clock, on_allowed: Callable[[str], None], *, name: str) -> None:
        self._clock = clock
        self._on_allowed = on_allowed
        # The monotonic time at which each key's token bucket will be full again.
        self._full_s: dict[str, float] = {}
        self._delayed = WorkQueue(self._retry, clock, name=name, workers=1)

    async def run(self) -> None:
        """Call `on_allowed` for each throttled key once it has a token again, until cancelled."""
        await self._delayed.run()

    def try_acquire(self, key: str) -> bool:
        """Take a token for `key` and return True, or schedule a retry and return False."""
        now_s = self._clock.monotonic()
        full_s = max(self._full_s.get(key, now_s), now_s)
        wait_s = full_s - (BURST - 1) * INTERVAL_S - now_s
        if wait_s > 0:
            self._delayed.add_after(key, wait_s)
            return False
        self._full_s[key] = full_s + INTERVAL_S
        return True

    def forget(self, key: str) -> None:
        """Drop the bucket of a deleted object."""
        self._full_s.pop(key, None)

    async def _retry(self, key: str) -> None:
        self._on_allowed(key)
