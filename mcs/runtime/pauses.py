"""Pauses in long computations, during which a server can answer requests."""

from __future__ import annotations

import asyncio
import time
from typing import Final

_MAX_BUSY_S: Final = 0.02
# Answering one HTTP request takes several iterations of the event loop, so `sleep(0)` is too short.
_PAUSE_S: Final = 0.002


class Pacer:
    """A timer that lets other tasks run whenever a computation has been busy for a while."""

    def __init__(self) -> None:
        self._busy_since_s = time.monotonic()

    async def pause_if_due(self) -> None:
        """Pause briefly, unless the computation began or paused only a moment ago."""
        if time.monotonic() - self._busy_since_s > _MAX_BUSY_S:
            await asyncio.sleep(_PAUSE_S)
            self._busy_since_s = time.monotonic()
