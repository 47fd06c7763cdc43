"""API server requests that need a dedicated connection: protocol upgrades and log streams."""

from __future__ import annotations

import asyncio
from typing import Final
from urllib.parse import SplitResult, urlsplit

import h11

import mcs
from mcs.adapters.http.exchange import HttpConnection
from mcs.adapters.kubernetes.configuration import ApiServerClient
from mcs.adapters.kubernetes.login import Headers
from mcs.errors import Unavailable, Unreachable
from mcs.ports import HttpRequest

# The timeout for opening a connection is long, because the kubelet might have to start a process
# before it responds.
OPEN_TIMEOUT_S: Final = 30.0


async def send_on_new_connection(client: ApiServerClient, request: HttpRequest) -> HttpConnection:
    """Send a request to the API server over a new connection, and return that connection.

    Raises:
        Unreachable: The connection failed, or the API server did not respond in time.
    """
    url = urlsplit(client.url)
    where = f"{request.method.lower()} {request.target.partition('?')[0]} at {client.url}"
    port = url.port or (443 if client.route.tls else 80)
    try:
        async with asyncio.timeout(OPEN_TIMEOUT_S):
            reader, writer = await client.route.connect(url.hostname or "", port)
            connection = HttpConnection(reader, writer, h11.CLIENT)
            try:
                await connection.send_request(
                    _complete_request(request, url, await client.get_auth_headers())
                )
            except BaseException:
                await connection.close()
                raise
    except (OSError, Unavailable) as error:
        raise Unreachable(str(error) or "the request timed out", where=where) from error
    return connection


def _complete_request(request: HttpRequest, url: SplitResult, auth_headers: Headers) -> HttpRequest:
    """Return the request with the standard headers and the API server's path prefix added."""
    headers = [("host", url.netloc), ("user-agent", f"mcs/{mcs.__version__}")]
    headers += [*request.headers, *auth_headers]
    if not request.header("connection"):
        headers.append(("connection", "close"))
    if request.method == "POST":
        headers.append(("content-length", "0"))
    return HttpRequest(request.method, f"{url.path}{request.target}", tuple(headers))
