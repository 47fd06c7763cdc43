"""Reading of request bodies under a shared memory limit.

Any client that can reach the port can start requests and never finish them. When the limit is
reached, the oldest unfinished request is therefore aborted. Requests from API servers are not
affected in practice, because they arrive within milliseconds.
"""

from __future__ import annotations

import asyncio
from typing import Final

from aiohttp import web

# This is the time limit for reading a request body. It equals the timeout in mcs's webhook
# configurations, after which the API server stops waiting for a response.
READ_S: Final = 10.0


class RequestBodyReader:
    """A reader of request bodies that limits their size, individually and in total.

    Args:
        body_max: The maximum size of one body, in bytes.
        total_max: The maximum total size of all bodies that are being read, in bytes.
        read_s: The timeout for reading one body, in seconds.
    """

    def __init__(self, body_max: int, total_max: int, *, read_s: float = READ_S) -> None:
        self._body_max = body_max
        self._total_max = total_max
        self._read_s = read_s
        # This holds the number of body bytes received so far for each unfinished request, oldest
        # first. A request is identified by its timeout object.
        self._sizes: dict[asyncio.Timeout, int] = {}

    async def read(self, request: web.Request) -> bytes:
        """Read and return the body of a request.

        Raises:
            HTTPRequestEntityTooLarge: The body is larger than `body_max`.
            HTTPRequestTimeout: The body did not arrive in time, the client disconnected, or the
                request was aborted to free memory for newer requests.
        """
        body = bytearray()
        try:
            async with asyncio.timeout(self._read_s) as timeout:
                try:
                    async for chunk in request.content.iter_any():
                        body += chunk
                        if len(body) > self._body_max:
                            raise web.HTTPRequestEntityTooLarge(self._body_max, len(body))
                        self._sizes[timeout] = len(body)
                        self._abort_oldest_over_limit()
                finally:
                    self._sizes.pop(timeout, None)
        except (TimeoutError, ConnectionError):
            raise web.HTTPRequestTimeout from None
        return bytes(body)

    def _abort_oldest_over_limit(self) -> None:
        excess = sum(self._sizes.values()) - self._total_max
        for timeout, size in list(self._sizes.items()):
            if excess <= 0:
                return
            excess -= size
            del self._sizes[timeout]
            # Expire the request's timeout immediately, which aborts its `read` call.
            timeout.reschedule(asyncio.get_running_loop().time())
