"""Runs an application of aiohttp on a port, until its context ends."""

from __future__ import annotations

import contextlib
from collections.abc import AsyncGenerator

from aiohttp import web

from mcs.errors import BadSettings


@contextlib.asynccontextmanager
async def served(
    app: web.Application,
    host: str,
    port: int,
    *,
    what: str,
    remedy: str,
    ending_s: float,
    cancel_on_disconnect: bool = False,
) -> AsyncGenerator[int, None]:
    """Serve ``app``; yields the port (``port`` 0 chooses a free one). Requests that are still open
    at the end get ``ending_s`` seconds. With ``cancel_on_disconnect``, a handler is cancelled when
    its client closes the connection.

    Raises:
        BadSettings: the port cannot be used; the message has ``what`` is served, and the remedy.
    """
    runner = web.AppRunner(
        app,
        access_log=None,
        handle_signals=False,
        shutdown_timeout=ending_s,
        handler_cancellation=cancel_on_disconnect,
    )
    await runner.setup()
    try:
        try:
            await web.TCPSite(runner, host, port).start()
        except OSError as error:
            raise BadSettings(f"cannot serve {what}: {error.strerror}; {remedy}") from error
        yield runner.addresses[0][1]
    finally:
        await runner.cleanup()
