"""Plain HTTP server for /metrics, /healthz, /readyz and /debug/placements."""

from __future__ import annotations

import contextlib
import functools
import json
from collections.abc import AsyncGenerator, Callable, Mapping

from aiohttp import web
from prometheus_client import CollectorRegistry
from prometheus_client.exposition import CONTENT_TYPE_LATEST, generate_latest

from mcs.adapters.http.serving import serve_application


@contextlib.asynccontextmanager
async def serve_health(
    port: int,
    registry: CollectorRegistry,
    *,
    unready_reason: Callable[[], str],
    degraded_reason: Callable[[], str] = str,
    fatal_reason: Callable[[], str] = str,
    describe_placements: Callable[[], Mapping[str, object]] | None = None,
    host: str = "",
) -> AsyncGenerator[int, None]:
    """Serve health probes and metrics while the context is open.

    The three `*_reason` callbacks return an empty string if there is no problem.

    Args:
        port: The port to listen on, or 0 to choose a free port.
        registry: The metrics to serve at /metrics.
        unready_reason: Returns why the process is not ready. A reason makes /readyz fail.
        degraded_reason: Returns a problem that /readyz reports without failing.
        fatal_reason: Returns why the process needs a restart. A reason makes /healthz fail. Waiting
            for NATS or for the API server is not such a reason.
        describe_placements: Returns the content of /debug/placements. If it is None, that path is
            not served.
        host: The address to listen on, or an empty string for all IPv4 and IPv6 addresses.

    Yields:
        The port that the server listens on.

    Raises:
        BadSettings: The server cannot listen on the port.
    """

    async def metrics(_request: web.Request) -> web.Response:
        body = generate_latest(registry)
        return web.Response(body=body, headers={"Content-Type": CONTENT_TYPE_LATEST})

    async def healthz(_request: web.Request) -> web.Response:
        reason = fatal_reason()
        return web.Response(status=503 if reason else 200, text=f"{reason or 'ok'}\n")

    async def readyz(_request: web.Request) -> web.Response:
        if reason := unready_reason():
            return web.Response(status=503, text=f"{reason}\n")
        return web.Response(text=f"ok, but {reason}\n" if (reason := degraded_reason()) else "ok\n")

    app = web.Application()
    for path, handler in (("/metrics", metrics), ("/healthz", healthz), ("/readyz", readyz)):
        app.router.add_get(path, handler)
    if describe_placements is not None:
        app.router.add_get(
            "/debug/placements", functools.partial(_handle_placements, describe_placements)
        )
    what, remedy = f"metrics on port {port}", "choose another port with --metrics-port"
    async with serve_application(app, host, port, what=what, remedy=remedy, ending_s=1.0) as bound:
        yield bound


async def _handle_placements(
    describe_placements: Callable[[], Mapping[str, object]], _request: web.Request
) -> web.Response:
    # By default, `json.dumps` escapes control characters. This prevents a malicious name in the
    # output from sending escape sequences to the user's terminal.
    text = json.dumps(describe_placements(), indent=2)
    return web.json_response(text=f"{text}\n")
