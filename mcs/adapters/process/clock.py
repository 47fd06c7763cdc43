"""The system clock."""

from __future__ import annotations

import asyncio
import time


class SystemClock:
    """An implementation of `mcs.ports.Clock` that uses the operating system's clocks."""

    def now(self) -> float:
        """Return the Unix time in seconds. It can jump when the system clock is set."""
        return time.time()

    def monotonic(self) -> float:
        """Return the seconds since an arbitrary starting point. This clock never jumps."""
        return time.monotonic()

    async def sleep(self, seconds: float) -> None:
        """Sleep for the given number of seconds."""
        await asyncio.sleep(seconds)
