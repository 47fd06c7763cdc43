"""Limits on the number of concurrent requests, and on how long a client may stall a response."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Mapping
from typing import Final

from aiohttp import web
from aiohttp.typedefs import Handler

WRITE_S: Final = 30.0
RETRY_AFTER_S: Final = 5


def limit_concurrency(
    handler: Handler, slots: int, *, what: str, headers: Mapping[str, str]
) -> Handler:
    """Wrap an HTTP handler so that it responds with 429 to requests beyond a concurrency limit.

    A request takes its slot before its body is read, and keeps it until `handler` returns.

    Args:
        handler: The handler for admitted requests.
        slots: How many requests may run or wait at once.
        what: A plural noun for these requests, for the error message.
        headers: Additional headers for the 429 response.
    """
    taken = 0

    async def handle(request: web.Request) -> web.StreamResponse:
        nonlocal taken
        if taken >= slots:
            error = f"mcs ui is busy with {slots} {what}, which is its limit. Try again in a moment"
            retry = {**headers, "Retry-After": str(RETRY_AFTER_S)}
            return web.json_response({"error": error}, status=429, headers=retry)
        taken += 1
        try:
            return await handler(request)
        finally:
            taken -= 1

    return handle


async def write_with_timeout(request: web.Request, write: Awaitable[None]) -> None:
    """Await a write to the client, and disconnect a client that has stopped reading.

    Raises:
        ConnectionResetError: The client is gone, or did not accept the data within `WRITE_S`.
    """
    try:
        async with asyncio.timeout(WRITE_S):
            await write
    except TimeoutError:
        if request.transport is not None:
            request.transport.abort()
        raise ConnectionResetError("the client stopped reading the response") from None
