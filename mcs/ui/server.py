"""The HTTP server of the web UI, which serves static files, JSON and live updates.

The server is read-only. Its content security policy allows only its own scripts and resources. It
has two defenses against other websites that are open in the same browser:

- On a loopback address, it rejects requests for any other host name. A website could otherwise read
  the responses through DNS rebinding.
- It rejects cross-origin API requests. A website cannot read those responses, but it could keep
  this machine busy.
"""

from __future__ import annotations

import asyncio
import contextlib
import functools
import ipaddress
from collections.abc import AsyncGenerator, Awaitable, Callable, Iterator, Mapping
from importlib import resources
from importlib.resources.abc import Traversable
from typing import Final

import msgspec
from aiohttp import web
from aiohttp.typedefs import Handler, Middleware

from mcs.adapters.http.request_bodies import RequestBodyReader
from mcs.adapters.http.request_slots import limit_concurrency, write_with_timeout
from mcs.adapters.http.serving import serve_application
from mcs.errors import McsError

LookupHandler = Callable[[Mapping[str, str]], Awaitable[bytes]]
"""A handler that returns JSON for the query parameters of a request, or raises `McsError`."""
UpdateSource = Callable[[], AsyncGenerator[bytes, None]]
"""A function that returns the stream of JSON updates for one browser."""
StreamingHandler = Callable[[Mapping[str, str], bytes], AsyncGenerator[bytes, None]]
"""A handler for a slow request with a body, which yields JSON lines: progress, then the result.

It may raise `McsError`. The server closes the generator when the browser disconnects.
"""

# The limit on concurrent requests per POST route. Each request keeps its body in memory.
MAX_STREAMING_REQUESTS: Final = 4
# The limit on concurrent requests per GET route. A browser tab sends one at a time.
MAX_LOOKUPS: Final = 32
# The limit on browser tabs that receive live updates.
MAX_LIVE_CONNECTIONS: Final = 256
# The timeout of a GET request. A request may have to wait until the log is read, which takes about
# a minute per million events.
LOOKUP_TIMEOUT_S: Final = 300.0

_CONTENT_TYPES: Final = {
    "html": "text/html",
    "js": "text/javascript",
    "css": "text/css",
    "svg": "image/svg+xml",
}
_HEADERS: Final = {
    "Content-Security-Policy": "default-src 'none'; script-src 'self'; style-src 'self'; "
    "connect-src 'self'; img-src 'self' data:; base-uri 'none'; form-action 'none'; "
    "frame-ancestors 'none'",
    "X-Content-Type-Options": "nosniff",
    "Referrer-Policy": "no-referrer",
    "Cache-Control": "no-store",
}
# The size limit of a request body. It equals the Kubernetes API server's limit for an object.
_BODY_MAX: Final = 3 * 1024 * 1024
_BODIES_MAX: Final = MAX_STREAMING_REQUESTS * _BODY_MAX


@contextlib.asynccontextmanager
async def serve_web_ui(
    host: str,
    port: int,
    lookups: Mapping[str, LookupHandler],
    updates: UpdateSource,
    streaming_handlers: Mapping[str, StreamingHandler] | None = None,
) -> AsyncGenerator[int, None]:
    """Serve the web UI for the duration of the context.

    Args:
        host: The address to listen on.
        port: The port to listen on, or 0 for any free port.
        lookups: The handlers for `GET /api/NAME`, by name.
        updates: The source of the server-sent events at `/api/live`.
        streaming_handlers: The handlers for `POST /api/NAME`, by name.

    Yields:
        The port that the server listens on.

    Raises:
        BadSettings: The server cannot listen on the address.
    """
    app = web.Application(middlewares=[_create_origin_guard(is_loopback=_is_loopback(host))])
    for path, file in _list_files(resources.files("mcs.ui") / "static"):
        # Editors and file managers can leave other files in the folder, such as `.DS_Store`.
        if kind := _CONTENT_TYPES.get(file.name.rpartition(".")[2]):
            route = "/" if path == "/index.html" else path
            app.router.add_get(route, _create_file_handler(file.read_bytes(), kind))
    limit = functools.partial(limit_concurrency, headers=_HEADERS)
    for name, lookup in lookups.items():
        handler = limit(_create_json_handler(lookup), MAX_LOOKUPS, what=f"`{name}` requests")
        app.router.add_get(f"/api/{name}", handler)
    bodies = RequestBodyReader(_BODY_MAX, _BODIES_MAX)
    for name, stream_lines in (streaming_handlers or {}).items():
        handler = limit(
            _create_json_lines_handler(stream_lines, bodies),
            MAX_STREAMING_REQUESTS,
            what=f"`{name}` requests",
        )
        app.router.add_post(f"/api/{name}", handler)
    app.router.add_get(
        "/api/live",
        limit(_create_event_stream_handler(updates), MAX_LIVE_CONNECTIONS, what="open pages"),
    )
    where, remedy = f"on {host}:{port}", "choose another address with --listen"
    async with serve_application(
        app, host, port, what=where, remedy=remedy, ending_s=0.1, cancel_on_disconnect=True
    ) as bound:
        yield bound


def _list_files(folder: Traversable, prefix: str = "") -> Iterator[tuple[str, Traversable]]:
    """Yield the URL path and the file for each file in a folder and its subfolders."""
    for entry in folder.iterdir():
        if entry.is_dir():
            yield from _list_files(entry, f"{prefix}/{entry.name}")
        else:
            yield f"{prefix}/{entry.name}", entry


def _create_origin_guard(*, is_loopback: bool) -> Middleware:
    @web.middleware
    async def guard(request: web.Request, handler: Handler) -> web.StreamResponse:
        if is_loopback and not _is_addressed_to_loopback(request):
            raise web.HTTPForbidden(text="the web UI is served only to localhost\n")
        if request.path.startswith("/api/") and _is_cross_origin(request):
            raise web.HTTPForbidden(text="cross-origin requests are not allowed\n")
        return await handler(request)

    return guard


def _is_loopback(host: str) -> bool:
    try:
        return host == "localhost" or ipaddress.ip_address(host).is_loopback
    except ValueError:
        return False


def _is_addressed_to_loopback(request: web.Request) -> bool:
    try:
        return _is_loopback(request.url.host or "")
    except ValueError:
        # The Host header is malformed.
        return False


def _is_cross_origin(request: web.Request) -> bool:
    """Return whether a request comes from a web page of another origin."""
    site, origin = request.headers.get("Sec-Fetch-Site"), request.headers.get("Origin")
    if site is not None:
        return site not in {"same-origin", "none"}
    # Browsers from before 2023 may not send Sec-Fetch-Site, so fall back to Origin.
    return origin is not None and origin.partition("://")[2] != request.host


def _create_file_handler(body: bytes, kind: str) -> Handler:
    async def send(_request: web.Request) -> web.Response:
        return web.Response(body=body, content_type=kind, charset="utf-8", headers=_HEADERS)

    return send


def _create_json_handler(lookup: LookupHandler) -> Handler:
    async def send(request: web.Request) -> web.Response:
        try:
            async with asyncio.timeout(LOOKUP_TIMEOUT_S):
                body = await lookup(request.query)
        except McsError as error:
            return web.json_response({"error": str(error)}, status=400, headers=_HEADERS)
        except TimeoutError:
            text = (
                f"mcs ui did not read this part of the log within {LOOKUP_TIMEOUT_S:g} s. Try again"
            )
            return web.json_response({"error": text}, status=503, headers=_HEADERS)
        response = web.Response(body=body, content_type="application/json", headers=_HEADERS)
        # The concurrency limit bounds memory use, but it counts a request only while the handler
        # runs. Send the response before the handler returns, so that the request is counted for as
        # long as its response is in memory.
        with contextlib.suppress(ConnectionResetError):
            await response.prepare(request)
            await write_with_timeout(request, response.write_eof())
        return response

    return send


def _create_json_lines_handler(
    stream_lines: StreamingHandler, bodies: RequestBodyReader
) -> Handler:
    async def send(request: web.Request) -> web.StreamResponse:
        body = await bodies.read(request)
        headers = {**_HEADERS, "Content-Type": "application/x-ndjson"}
        response = web.StreamResponse(headers=headers)
        await response.prepare(request)
        # A connection reset means that the browser has disconnected.
        with contextlib.suppress(ConnectionResetError):
            try:
                async with contextlib.aclosing(stream_lines(request.query, body)) as lines:
                    async for line in lines:
                        await write_with_timeout(request, response.write(line + b"\n"))
            except McsError as error:
                line = msgspec.json.encode({"error": str(error)})
                await write_with_timeout(request, response.write(line + b"\n"))
        return response

    return send


def _create_event_stream_handler(updates: UpdateSource) -> Handler:
    async def send(request: web.Request) -> web.StreamResponse:
        headers = {**_HEADERS, "Content-Type": "text/event-stream"}
        response = web.StreamResponse(headers=headers)
        await response.prepare(request)
        with contextlib.suppress(ConnectionResetError):
            async with contextlib.aclosing(updates()) as events:
                async for data in events:
                    await write_with_timeout(
                        request, response.write(b"event: now\ndata: %b\n\n" % data)
                    )
        return response

    return send
