"""HTTPS server for the admission webhooks.

Each path has a handler that maps the request body to a status and a response body. A path can end
in a secret token that only API servers know, such as `/evict/3f9c…`.

The certificate can be replaced while the server runs. A chain that is loaded into the active TLS
context applies to all later handshakes, and open connections keep the old certificate.
"""

from __future__ import annotations

import asyncio
import ssl
from collections.abc import Awaitable, Callable, Collection, Mapping
from typing import Final, Self

from aiohttp import web

from mcs.adapters.http.request_bodies import RequestBodyReader
from mcs.adapters.http.server_tls import create_server_context, load_certificate
from mcs.adapters.tcp import open_listener
from mcs.errors import BadSettings

# An API server accepts objects of up to 3 MB, and an AdmissionReview can contain both the old and
# the new object.
MAX_BODY_BYTES: Final = 8 * 1024 * 1024
# This limits the total size of all request bodies that are being read at the same time. The limit
# is rarely reached, because most pods are only a few kB in size.
MAX_TOTAL_BODY_BYTES: Final = 4 * MAX_BODY_BYTES
# Each connection takes 270 kB of memory. An API server uses one connection per open request.
MAX_CONNECTIONS: Final = 512
HEALTH_PATH: Final = "/healthz"
# When the webhook server shuts down, requests in progress have this long to finish. The API server
# retries an aborted request on another webhook replica.
_SHUTDOWN_S: Final = 2.0
_HANDSHAKE_S: Final = 5.0
# This limits the wait for a client's TLS close_notify alert, which some clients never send.
_TLS_SHUTDOWN_S: Final = 1.0
ReviewHandler = Callable[[bytes], Awaitable[tuple[int, bytes]]]
PathPredicate = Callable[[str], Awaitable[bool]]


def remove_token(path: str) -> str:
    """Remove the random token from a webhook's URL path: `/evict/3f9c` becomes `/evict`."""
    return "/" + path.split("/")[1]


class WebhookServer:
    """An HTTPS server for admission webhooks, used as an async context manager.

    The server starts listening when `use` provides the first certificate.

    Args:
        handlers: The handler for each path.
        is_registered: Returns whether a full request path is registered with the API server.
            Requests for other paths get a 404 response.
        host: The address to listen on, or an empty string for all IPv4 and IPv6 addresses.
        port: The port to listen on, or 0 to choose a free port.
        body_max: The maximum size of one request body, in bytes.
        bodies_max: The maximum total size of all bodies that are being read, in bytes.
        connections_max: The maximum number of open connections.
        isolated: The paths that each have their own `bodies_max`, so that their requests cannot
            displace the requests for other paths.
        route: Returns the key in `handlers` for a full request path.

    Attributes:
        url_port: The port that the server listens on.
    """

    def __init__(
        self,
        handlers: Mapping[str, ReviewHandler],
        is_registered: PathPredicate,
        *,
        host: str = "",
        port: int = 9443,
        body_max: int = MAX_BODY_BYTES,
        bodies_max: int = MAX_TOTAL_BODY_BYTES,
        connections_max: int = MAX_CONNECTIONS,
        isolated: Collection[str] = (),
        route: Callable[[str], str] = remove_token,
    ) -> None:
        self._route = route
        self._handlers = handlers
        self._is_registered = is_registered
        self._host = host
        self.url_port = port
        self._tls: ssl.SSLContext | None = None
        self._listener: asyncio.Server | None = None
        self._connections_max = connections_max
        self._bodies = RequestBodyReader(body_max, bodies_max)
        self._isolated_bodies = {path: RequestBodyReader(body_max, bodies_max) for path in isolated}
        self._app = web.Application()
        for path in handlers:
            for pattern in (path, path + "/{word}"):
                self._app.router.add_post(pattern, self._handle_review)
        self._app.router.add_get(HEALTH_PATH, self._handle_health)
        self._runner = web.AppRunner(
            self._app,
            access_log=None,
            shutdown_timeout=_SHUTDOWN_S,
            handle_signals=False,
            # Do not decompress, because a small body could expand beyond the size limit.
            auto_decompress=False,
            # Close the connection instead of reading the rest of a rejected body.
            lingering_time=0,
            read_bufsize=64 * 1024,
        )

    async def __aenter__(self) -> Self:
        await self._runner.setup()
        return self

    async def __aexit__(self, *_: object) -> None:
        if self._listener is not None:
            self._listener.close()
        server = self._runner.server
        transports = [] if server is None else [conn.transport for conn in server.connections]
        sockets = [
            transport.get_extra_info("socket") for transport in transports if transport is not None
        ]
        await self._runner.cleanup()
        # aiohttp returns before the TLS shutdown of its connections has finished, so poll until
        # their sockets are closed. A connection that has just closed has no socket.
        while any(sock and sock.fileno() >= 0 for sock in sockets):  # noqa: ASYNC110 (no event exists)
            await asyncio.sleep(0.01)

    async def serve_with_certificate(self, certificate: bytes, key: bytes) -> None:
        """Use a PEM certificate chain and key for new connections, and start listening if needed.

        Raises:
            BadSettings: The certificate or the key is invalid, or they do not match. The previous
                certificate stays in use.
        """
        # Loading an invalid certificate could leave the server's active TLS context unusable. Test
        # the certificate first by loading it into a new context.
        tls = create_server_context()
        await asyncio.to_thread(_load, tls, certificate, key)
        if self._tls is not None:
            await asyncio.to_thread(_load, self._tls, certificate, key)
            return
        self._listener = await asyncio.get_running_loop().create_server(
            self._accept,
            sock=open_listener(self._host, self.url_port),
            ssl=tls,
            ssl_handshake_timeout=_HANDSHAKE_S,
            ssl_shutdown_timeout=_TLS_SHUTDOWN_S,
        )
        self._tls = tls
        self.url_port = self._listener.sockets[0].getsockname()[1]

    def _accept(self) -> asyncio.Protocol:
        """Return the protocol for a new connection, aborting the oldest connection at the limit."""
        server = self._runner.server
        assert server is not None, "the runner is set up before the server listens"
        transports = [conn.transport for conn in server.connections if conn.transport]
        if len(transports) >= self._connections_max:
            transports[0].abort()
        return server()

    async def _handle_review(self, request: web.Request) -> web.Response:
        if not await self._is_registered(request.path):
            raise web.HTTPNotFound
        path = self._route(request.path)
        bodies = self._isolated_bodies.get(path, self._bodies)
        status, body = await self._handlers[path](await bodies.read(request))
        return web.Response(status=status, body=body, content_type="application/json")

    async def _handle_health(self, _request: web.Request) -> web.Response:
        return web.Response(text="ok")


def _load(context: ssl.SSLContext, certificate: bytes, key: bytes) -> None:
    try:
        load_certificate(context, certificate, key)
    except (ssl.SSLError, ValueError) as error:
        raise BadSettings(f"the webhook's certificate is invalid: {error}") from error
