"""Serves the page of ``mcs ui``: its files, its data as JSON, and changes as they happen.

It only reads. The page loads nothing from other hosts and runs no script but its own. On loopback,
requests for another host's name are refused: a foreign page could read the answers otherwise. Only
this page may ask at all: any other in the same browser could keep this machine busy.
"""

from __future__ import annotations

import asyncio
import contextlib
import functools
from collections.abc import AsyncGenerator, Awaitable, Callable, Mapping
from importlib import resources
from typing import Final

import msgspec
from aiohttp import web
from aiohttp.typedefs import Handler, Middleware

from mcs.adapters.http.request_bodies import RequestBodyReader
from mcs.adapters.http.request_slots import limit_concurrency, write_with_timeout
from mcs.adapters.http.serving import serve_application
from mcs.errors import McsError

Answer = Callable[[Mapping[str, str]], Awaitable[bytes]]
"""JSON for the parameters of a request. Raises McsError."""
News = Callable[[], AsyncGenerator[bytes, None]]
"""JSON for one page, as things happen."""
Question = Callable[[Mapping[str, str], bytes], AsyncGenerator[bytes, None]]
"""What is asked with a body, and takes long: lines of JSON with its progress, then its answer.
Raises McsError. It is closed when the page went away.
"""

MAX_QUESTIONS: Final = 4  # of each kind; each keeps its body in memory while it waits
MAX_LOOKUPS: Final = 32  # of each kind; a page sends one at a time
MAX_PAGES: Final = 256
LOOKUP_S: Final = 300.0  # a lookup may wait until the past is read: a minute per million events

_TYPES: Final = {"html": "text/html", "js": "text/javascript", "css": "text/css"}
_HEADERS: Final = {
    "Content-Security-Policy": "default-src 'none'; script-src 'self'; style-src 'self'; "
    "connect-src 'self'; img-src 'self' data:; base-uri 'none'; form-action 'none'; "
    "frame-ancestors 'none'",
    "X-Content-Type-Options": "nosniff",
    "Referrer-Policy": "no-referrer",
    "Cache-Control": "no-store",
}
_BODY_MAX: Final = 3 * 1024 * 1024  # an API server takes no larger object
_BODIES_MAX: Final = MAX_QUESTIONS * _BODY_MAX
_LOOPBACK: Final = frozenset({"127.0.0.1", "localhost", "::1"})


@contextlib.asynccontextmanager
async def page_server(
    host: str,
    port: int,
    answers: Mapping[str, Answer],
    news: News,
    questions: Mapping[str, Question] | None = None,
) -> AsyncGenerator[int, None]:
    """Serve; yields the port (``port`` 0 chooses a free one). Raises BadSettings."""
    app = web.Application(middlewares=[_guard(near=host in _LOOPBACK)])
    folder = resources.files("mcs.ui") / "static"
    for file in folder.iterdir():
        path = "/" if file.name == "index.html" else f"/{file.name}"
        kind = _TYPES[file.name.rpartition(".")[2]]
        app.router.add_get(path, _file(file.read_bytes(), kind))
    limit = functools.partial(limit_concurrency, headers=_HEADERS)
    for name, answer in answers.items():
        handler = limit(_json(answer), MAX_LOOKUPS, what=f"`{name}` requests")
        app.router.add_get(f"/api/{name}", handler)
    bodies = RequestBodyReader(_BODY_MAX, _BODIES_MAX)
    for name, question in (questions or {}).items():
        handler = limit(_lines(question, bodies), MAX_QUESTIONS, what=f"`{name}` requests")
        app.router.add_post(f"/api/{name}", handler)
    app.router.add_get("/api/live", limit(_stream(news), MAX_PAGES, what="open pages"))
    where, remedy = f"on {host}:{port}", "give another with --listen"
    async with serve_application(
        app, host, port, what=where, remedy=remedy, ending_s=0.1, cancel_on_disconnect=True
    ) as bound:
        yield bound


def _guard(*, near: bool) -> Middleware:
    @web.middleware
    async def guard(request: web.Request, handler: Handler) -> web.StreamResponse:
        if near and request.url.host not in _LOOPBACK:
            raise web.HTTPForbidden(text="this page is served for this machine only\n")
        if request.path.startswith("/api/") and _is_foreign(request):
            raise web.HTTPForbidden(text="only the page of this server may ask\n")
        return await handler(request)

    return guard


def _is_foreign(request: web.Request) -> bool:
    """Whether a page of another origin asks: browsers say so, those before 2023 by ``Origin``."""
    site, origin = request.headers.get("Sec-Fetch-Site"), request.headers.get("Origin")
    if site is not None:
        return site not in {"same-origin", "none"}
    return origin is not None and origin.partition("://")[2] != request.host


def _file(body: bytes, kind: str) -> Handler:
    async def send(_request: web.Request) -> web.Response:
        return web.Response(body=body, content_type=kind, charset="utf-8", headers=_HEADERS)

    return send


def _json(answer: Answer) -> Handler:
    async def send(request: web.Request) -> web.Response:
        try:
            async with asyncio.timeout(LOOKUP_S):
                body = await answer(request.query)
        except McsError as error:
            return web.json_response({"error": str(error)}, status=400, headers=_HEADERS)
        except TimeoutError:
            late = f"mcs ui did not read this part of the log within {LOOKUP_S:g} s. Try again"
            return web.json_response({"error": late}, status=503, headers=_HEADERS)
        response = web.Response(body=body, content_type="application/json", headers=_HEADERS)
        # The response is sent here so that it counts against the limit while it is in memory.
        with contextlib.suppress(ConnectionResetError):
            await response.prepare(request)
            await write_with_timeout(request, response.write_eof())
        return response

    return send


def _lines(question: Question, bodies: RequestBodyReader) -> Handler:
    async def send(request: web.Request) -> web.StreamResponse:
        body = await bodies.read(request)
        headers = {**_HEADERS, "Content-Type": "application/x-ndjson"}
        response = web.StreamResponse(headers=headers)
        await response.prepare(request)
        with contextlib.suppress(ConnectionResetError):  # the page went away
            try:
                async with contextlib.aclosing(question(request.query, body)) as lines:
                    async for line in lines:
                        await write_with_timeout(request, response.write(line + b"\n"))
            except McsError as error:
                line = msgspec.json.encode({"error": str(error)})
                await write_with_timeout(request, response.write(line + b"\n"))
        return response

    return send


def _stream(news: News) -> Handler:
    async def send(request: web.Request) -> web.StreamResponse:
        headers = {**_HEADERS, "Content-Type": "text/event-stream"}
        response = web.StreamResponse(headers=headers)
        await response.prepare(request)
        with contextlib.suppress(ConnectionResetError):
            async with contextlib.aclosing(news()) as events:
                async for data in events:
                    await write_with_timeout(
                        request, response.write(b"event: now\ndata: %b\n\n" % data)
                    )
        return response

    return send
