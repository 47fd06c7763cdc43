"""The first phase of a run, during which faults are injected."""

from __future__ import annotations

import asyncio


class FaultPhase:
    """A timer that ends the waits of all faults and operations when recovery begins.

    Attributes:
        over: The event that is set when the fault phase ends.
    """

    def __init__(self) -> None:
        self.over = asyncio.Event()

    async def wait(self, seconds: float) -> None:
        """Wait for `seconds`, or until the fault phase ends if that is sooner."""
        try:
            async with asyncio.timeout(seconds):
                await self.over.wait()
        except TimeoutError:
            return
