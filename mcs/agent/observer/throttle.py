"""Limits how often the changes of one object are published, as some programs write all the time."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from mcs.ports import Clock
from mcs.runtime.workqueue import WorkQueue

BURST: Final = 10  # changes of one object that are published at once
INTERVAL_S: Final = 30.0  # between later ones


class Throttle:
    """A token bucket for each key, as client-go's event recorder has one for each object.

    ``again`` is called with a key that was not allowed once it may be.
    """

    def __init__(self, clock: Clock, again: Callable[[str], None], *, name: str) -> None:
        self._clock = clock
        self._again = again
        self._full_s: dict[str, float] = {}  # when each bucket is full again (monotonic)
        self._delayed = WorkQueue(self._retry, clock, name=name, workers=1)

    async def run(self) -> None:
        """Retry what was not allowed, until cancelled."""
        await self._delayed.run()

    def allows(self, key: str) -> bool:
        """Whether a change of ``key`` may be published now; if so, it is counted."""
        now_s = self._clock.monotonic()
        full_s = max(self._full_s.get(key, now_s), now_s)
        wait_s = full_s - (BURST - 1) * INTERVAL_S - now_s
        if wait_s > 0:
            self._delayed.add_after(key, wait_s)
            return False
        self._full_s[key] = full_s + INTERVAL_S
        return True

    def forget(self, key: str) -> None:
        """Drop a key that is gone."""
        self._full_s.pop(key, None)

    async def _retry(self, key: str) -> None:
        self._again(key)
