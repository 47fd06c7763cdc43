"""Makes forecasts for waiting pods beside the scheduler's cycles, and sends them to the sources."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable, Collection
from typing import Final

import msgspec

from mcs.errors import McsError
from mcs.ports import Clock, Fork, Requests
from mcs.projections.state import State
from mcs.runtime.control.forecasts import Forecasts, decoded, send_forecasts

EVERY_S: Final = 60.0
PODS_MOST: Final = 20
"""The first ones in the queue: each of their conditions is written."""

Make = Callable[[State, Collection[str]], Forecasts]
"""Makes the forecasts of some waiting pods, in a process of its own."""

_logger = logging.getLogger(__name__)


class Forecaster:
    """Forecasts once a minute, while pods wait; in a forked process, so that no cycle waits."""

    def __init__(
        self, requests: Requests, fork: Fork | None, clock: Clock, make: Make | None
    ) -> None:
        self._requests = requests
        self._fork = fork
        self._clock = clock
        self._make = make
        self._began_s = clock.monotonic()
        self._making: asyncio.Task[None] | None = None

    def consider(self, state: State) -> None:
        """Begin if it is time, and nothing is under way."""
        now_s, make = self._clock.monotonic(), self._make
        if make is None or self._fork is None or now_s - self._began_s < EVERY_S:
            return
        if self._making is not None and not self._making.done():
            return
        self._began_s = now_s
        if not state.backlog.queue.count or not state.history.kinds:
            return
        sources = {
            uid: state.backlog.proxies[uid].source
            for _, _, uid in state.backlog.queue.waiting[:PODS_MOST]
        }
        made = self._fork.start(lambda: msgspec.json.encode(make(state, sources)))
        self._making = asyncio.create_task(self._send(made, sources))

    async def close(self) -> None:
        """Cancel what is under way."""
        if self._making is not None:
            self._making.cancel()
            await asyncio.wait([self._making])

    async def _send(self, made: Awaitable[bytes], sources: dict[str, str]) -> None:
        try:
            found = decoded(await made)
        except McsError as error:
            _logger.warning("no forecasts: %s", error)
            return
        for source in sorted(set(sources.values())):
            mine = {uid: each for uid, each in found.items() if sources[uid] == source}
            await send_forecasts(self._requests, source, mine)
