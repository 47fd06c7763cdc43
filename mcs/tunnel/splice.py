"""Copying between two connections, so that they behave like a single connection."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Sequence
from typing import Final

from mcs.errors import Unavailable
from mcs.ports import DuplexConnection
from mcs.tunnel.limits import BandwidthLimiter

# After a connection breaks, the data that it has already received has this long to be passed on.
# That data often explains the failure, as an HTTP error response does.
GRACE_S: Final = 1.0


class _SpliceProgress:
    """The results of the directions that have ended, and a future for the end of the copying.

    `asyncio.wait` and `asyncio.gather` could do the same, but take more CPU time per connection.
    """

    def __init__(self, needed_results: int) -> None:
        self.ended: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        self.results: list[bool] = []
        self._needed_results = needed_results
        self._grace: asyncio.TimerHandle | None = None

    @property
    def is_clean(self) -> bool:
        """Whether enough directions were copied to their end."""
        return self.results.count(True) >= self._needed_results

    def add_result(self, is_complete: bool) -> None:
        """Record that a direction was copied to its end, or that its sink broke."""
        self.results.append(is_complete)
        if len(self.results) >= self._needed_results:
            self.end()
        elif not is_complete:
            self.report_break()

    def report_break(self) -> None:
        """End the copying after the grace period."""
        if self._grace is None and not self.ended.done():
            self._grace = self.ended.get_loop().call_later(GRACE_S, self.end)

    def end(self) -> None:
        """End the copying now."""
        if self._grace is not None:
            self._grace.cancel()
        if not self.ended.done():
            self.ended.set_result(None)


async def splice(
    one: DuplexConnection,
    other: DuplexConnection,
    count: Callable[[int], None] = lambda _: None,
    *,
    limiters: Sequence[BandwidthLimiter] = (),
    half_close: bool = True,
) -> None:
    """Copy bytes in both directions until both have ended, and then close both connections.

    When one connection finishes writing, the other is half-closed. When one connection breaks, or
    this call is cancelled, both are reset. A broken connection raises no exception.

    Args:
        one: A connection.
        other: The connection to join it with.
        count: Called with the size of each copied chunk.
        limiters: Bandwidth limits, each of which applies to the sum of both directions.
        half_close: If false, the end of either direction also ends the other direction.
    """
    progress = _SpliceProgress(needed_results=2 if half_close else 1)

    async def copy(origin: DuplexConnection, sink: DuplexConnection) -> None:
        try:
            progress.add_result(await _copy(origin, sink, count, limiters))
        except BaseException:
            progress.end()
            raise

    # A direction notices a break only while it reads from or writes to the broken connection. Both
    # directions can be waiting for the other connection instead.
    for connection in (one, other):
        if call_when_broken := getattr(connection, "call_when_broken", None):
            call_when_broken(progress.report_break)
    loop = progress.ended.get_loop()
    directions = [loop.create_task(copy(one, other)), loop.create_task(copy(other, one))]
    unclosed: Sequence[DuplexConnection] = (one, other)
    try:
        await progress.ended
        for direction in directions:
            if direction.done():
                direction.result()
            direction.cancel()
        if progress.is_clean:
            await one.close()
            await other.close()
            unclosed = ()
    except Unavailable:
        pass
    finally:
        progress.end()
        for connection in unclosed:
            connection.abort()
        if len(progress.results) < len(directions):
            for direction in directions:
                direction.cancel()
            await asyncio.gather(*directions, return_exceptions=True)


async def _copy(
    origin: DuplexConnection,
    sink: DuplexConnection,
    count: Callable[[int], None],
    limiters: Sequence[BandwidthLimiter],
) -> bool:
    """Copy one direction to its end. Return False if `sink` breaks first.

    Raises:
        Unavailable: `origin` broke.
    """
    while True:
        data = await origin.read()
        try:
            if not data:
                await sink.finish_writing()
                return True
            await sink.write(data)
        except Unavailable:
            return False
        count(len(data))
        for limiter in limiters:
            limiter.count(len(data))
            await limiter.wait()
        # Do not keep the chunk in memory while the connection is idle.
        del data
