"""Copying between two connections, so that they behave like a single connection."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Sequence
from typing import Any, Final

from mcs.errors import Unavailable
from mcs.ports import DuplexConnection
from mcs.tunnel.limits import BandwidthLimiter

# After a connection breaks, the data that it has already received has this long to be passed on.
# That data often explains the failure, as an HTTP error response does.
GRACE_S: Final = 1.0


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
    loop = asyncio.get_running_loop()
    broken: asyncio.Future[None] = loop.create_future()

    def report_break() -> None:
        if not broken.done():
            broken.set_result(None)

    # A direction notices a break only while it reads from or writes to the broken connection. Both
    # directions can be waiting for the other connection instead.
    for connection in (one, other):
        if call_when_broken := getattr(connection, "call_when_broken", None):
            call_when_broken(report_break)
    directions = [
        asyncio.create_task(_copy(origin, sink, count, limiters, report_break))
        for origin, sink in ((one, other), (other, one))
    ]
    copying = asyncio.gather(*directions)
    awaited: list[asyncio.Future[Any]] = [copying] if half_close else [*directions]
    unclosed: Sequence[DuplexConnection] = (one, other)
    try:
        await asyncio.wait([*awaited, broken], return_when=asyncio.FIRST_COMPLETED)
        if not any(each.done() for each in awaited):
            await asyncio.wait(awaited, timeout=GRACE_S, return_when=asyncio.FIRST_COMPLETED)
        for direction in directions:
            direction.cancel()
        results = [direction.result() for direction in directions if direction.done()]
        if results.count(True) >= (2 if half_close else 1):
            await one.close()
            await other.close()
            unclosed = ()
    except Unavailable:
        pass
    finally:
        for connection in unclosed:
            connection.abort()
        for direction in directions:
            direction.cancel()
        await asyncio.gather(copying, *directions, return_exceptions=True)


async def _copy(
    origin: DuplexConnection,
    sink: DuplexConnection,
    count: Callable[[int], None],
    limiters: Sequence[BandwidthLimiter],
    report_break: Callable[[], None],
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
            report_break()
            return False
        count(len(data))
        for limiter in limiters:
            limiter.count(len(data))
            await limiter.wait()
        # Do not keep the chunk in memory while the connection is idle.
        del data
