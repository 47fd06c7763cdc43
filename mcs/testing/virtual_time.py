"""An event loop on simulated time, which never sleeps and runs a program deterministically.

Where a normal event loop would sleep until the next timer, this loop advances its clock instead. So
simulated hours take only as long as their computation. The loop does no I/O, and raises `Stuck` if
every task is waiting and no timer is pending.
"""

from __future__ import annotations

import asyncio
import math
import selectors
from collections.abc import Callable, Coroutine, Mapping
from typing import Any, Final, TypeVar

T = TypeVar("T")

EPOCH_S: Final = 1_767_225_600.0
"""The Unix time at which simulated time begins, 2026-01-01T00:00:00Z."""


class Stuck(RuntimeError):
    """A deadlock in simulated time, where every task is waiting and no timer is pending."""


class _Selector(selectors.BaseSelector):
    """A selector that never blocks, and instead calls `advance` with the time it would sleep."""

    def __init__(self) -> None:
        self.advance: Callable[[float], None] = lambda _: None
        self._keys: dict[Any, selectors.SelectorKey] = {}

    def register(self, fileobj: Any, events: int, data: Any = None) -> selectors.SelectorKey:
        """Register a file object. Only the event loop's wake-up socket is ever registered."""
        key = selectors.SelectorKey(fileobj, fileobj, events, data)
        self._keys[fileobj] = key
        return key

    def unregister(self, fileobj: Any) -> selectors.SelectorKey:
        """Remove a file object."""
        return self._keys.pop(fileobj)

    def select(self, timeout: float | None = None) -> list[tuple[selectors.SelectorKey, int]]:
        """Advance the time by `timeout`, or raise `Stuck` if there is no timeout."""
        if timeout is None:
            raise Stuck("deadlock: every task is waiting, and no timer is pending")
        if timeout > 0:
            self.advance(timeout)
        return []

    def get_map(self) -> Mapping[Any, selectors.SelectorKey]:
        """Return all registered file objects."""
        return self._keys


class VirtualLoop(asyncio.SelectorEventLoop):
    """An asyncio event loop whose time starts at 0 and jumps ahead instead of sleeping."""

    _clock_resolution: float

    def __init__(self) -> None:
        self._now_s = 0.0
        selector = _Selector()
        selector.advance = self._advance
        super().__init__(selector)

    def time(self) -> float:
        """Return the simulated seconds since the loop was created."""
        return self._now_s

    def _advance(self, seconds: float) -> None:
        self._now_s += seconds
        # asyncio fires the timers that are due before `time() + _clock_resolution`. After 194 days,
        # the default resolution of a nanosecond is lost in rounding, and no timer would fire again.
        self._clock_resolution = max(self._clock_resolution, math.ulp(self._now_s))


class VirtualClock:
    """An implementation of the `Clock` port that uses the time of the running event loop."""

    def now(self) -> float:
        """Return the simulated Unix time, which starts at `EPOCH_S`."""
        return EPOCH_S + asyncio.get_running_loop().time()

    def monotonic(self) -> float:
        """Return the time of the running event loop."""
        return asyncio.get_running_loop().time()

    async def sleep(self, seconds: float) -> None:
        """Wait for the given number of simulated seconds."""
        await asyncio.sleep(seconds)


def run_virtually(main: Coroutine[Any, Any, T]) -> T:
    """Run the coroutine `main` on simulated time, and return its result.

    Raises:
        Stuck: Every task is waiting, and no timer is pending.
    """
    with asyncio.Runner(loop_factory=VirtualLoop) as runner:
        return runner.run(main)
