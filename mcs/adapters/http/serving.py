"""Context manager that runs an aiohttp application on a port."""

from __future__ import annotations

import contextlib
from collections.abc import AsyncGenerator

from aiohttp import web

from mcs.adapters.tcp import open_listener
from mcs.errors import BadSettings


@contextlib.asynccontextmanager
async def serve_application(
    app: web.Application,
    host: str,
    port: int,
    *,
    what: str,
    remedy: str,
    ending_s: float,
    cancel_on_disconnect: bool = False,
) -> AsyncGenerator[int, None]:
    """Serve an aiohttp application while the context is open.

    Args:
        app: The application to serve.
        host: The address to listen on, or an empty string for all IPv4 and IPv6 addresses.
        port: The port to listen on, or 0 to choose a free port.
        what: A description of the server, for the error message.
        remedy: What the user can do if the port is unavailable, for the error message.
        ending_s: The seconds that open requests have to finish when the context exits.
        cancel_on_disconnect: Whether to cancel a handler when its client closes the connection.

    Yields:
        The port that the server listens on.

    Raises:
        BadSettings: The server cannot listen on the port.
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
            if host:
                # A name such as localhost can have several addresses, and TCPSite binds them all.
                await web.TCPSite(runner, host, port).start()
            else:
                await web.SockSite(runner, open_listener(host, port)).start()
        except OSError as error:
            raise BadSettings(f"cannot serve {what}: {error.strerror}; {remedy}") from error
        yield runner.addresses[0][1]
    finally:
        await runner.cleanup()
