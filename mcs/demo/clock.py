"""An accelerated clock for the demo's clusters and workloads. mcs itself runs in real time."""

from __future__ import annotations

from mcs.ports import Clock


class ScaledClock:
    """A `Clock` that starts at the time of another clock and then runs `speed` times as fast."""

    def __init__(self, clock: Clock, speed: float) -> None:
        self._clock = clock
        self._speed = speed
        self._now = clock.now()
        self._monotonic = clock.monotonic()

    def now(self) -> float:
        """Return the accelerated Unix time in seconds."""
        return self._now + (self.monotonic() - self._monotonic)

    def monotonic(self) -> float:
        """Return the accelerated monotonic time in seconds."""
        return self._monotonic + (self._clock.monotonic() - self._monotonic) * self._speed

    async def sleep(self, seconds: float) -> None:
        """Sleep for `seconds` of accelerated time."""
        await self._clock.sleep(seconds / self._speed)
