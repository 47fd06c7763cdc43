"""HTTP requests to one API server, with timeouts and recovery from connection problems.

Bodies are bytes in both directions, because kubernetes_asyncio would decode entire objects although
mcs reads only a few fields. An agent sends thousands of requests in a burst, so each one must be
cheap. Watches do not count towards the limit on concurrent requests, and waiting for that limit
does not count towards a request's timeout.

After a 401 response, the transport reloads the credentials and opens new connections, so that a
renewed client certificate also takes effect. Requests in flight finish on the old connections.

A load balancer or a firewall may drop connections silently. If a read gets no response, it is
therefore resent over a new connection. The same applies to a patch with a resourceVersion
precondition, which cannot take effect twice. If the new connection responds promptly, the old
connections are closed. Their watches and requests then fail, and are retried within seconds instead
of minutes.
"""

from __future__ import annotations

import asyncio
import logging
import time
from collections import Counter
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from typing import Any, Final, TypeVar

import aiohttp
from multidict import CIMultiDict

from mcs.adapters.http.exchange import HttpConnection
from mcs.adapters.kubernetes.configuration import JSON, ApiServerClient
from mcs.adapters.kubernetes.errors import error_from_response, to_unreachable_error
from mcs.adapters.kubernetes.exchange import send_on_new_connection
from mcs.adapters.kubernetes.proxies import CONNECT_S
from mcs.errors import BadSettings
from mcs.ports import HttpRequest

# This is the default limit on concurrent requests, not counting watches.
CONNECTIONS: Final = 64
# An API server can wait up to 30 s for an admission webhook before it responds, so the request
# timeout must be longer than that.
REQUEST_TIMEOUT_S: Final = 35.0
# A read request is sent again if it gets no response for this long. The delay is short, so that a
# leader whose first request hangs can still renew its Lease within the 10 s deadline.
RESEND_AFTER_S: Final = 4.0
# When the API server rejects the credentials, they are reloaded at most once in this interval.
RELOAD_INTERVAL_S: Final = 5.0

T = TypeVar("T")

_logger = logging.getLogger(__name__)


class ApiServerTransport:
    """A pool of connections to one API server."""

    def __init__(
        self,
        client: ApiServerClient,
        open_client: Callable[[], Awaitable[ApiServerClient]],
        connections: int,
    ) -> None:
        """Create the transport.

        Args:
            client: The client to use initially.
            open_client: A function that reloads the credentials and returns a new client.
            connections: The maximum number of concurrent requests.
        """
        self.requests: Counter[str] = Counter()
        """The number of requests sent, by verb and resource, such as `create pods/binding`."""
        self._client = client
        self._retired: ApiServerClient | None = None
        # When a read request times out, the API client is replaced with a new one. This field holds
        # the old client, whose connections might be dead. It is cleared if a request on the old
        # client succeeds after all.
        self._suspect: ApiServerClient | None = None
        self._closed_count = 0
        self._open_client = open_client
        self._renewing = asyncio.Lock()
        self._next_renewal = 0.0
        self._request_slots = asyncio.Semaphore(connections)

    @property
    def url(self) -> str:
        """The URL of the API server."""
        return self._client.url

    async def close(self) -> None:
        """Close all connections. Open watches fail with `Unreachable`."""
        for client in filter(None, (self._client, self._retired)):
            await client.close()

    async def send(
        self,
        method: str,
        path: str,
        request_label: str,
        body: bytes | None = None,
        content_type: str = JSON,
        *,
        accept: str = JSON,
        repeatable: bool = False,
    ) -> bytes:
        """Send a request, and return the body of the response.

        Args:
            method: The HTTP method.
            path: The path, including the query.
            request_label: A description of the request for error messages. It must start with the
                verb and the resource, by which requests are counted.
            body: The body of the request.
            content_type: The content type of the body.
            accept: The value of the Accept header.
            repeatable: Whether the request is safe to send twice. GET requests always are.

        Raises:
            ClusterError: The API server returned an error, or could not be reached (`Unreachable`).
        """
        self._count(request_label)
        timeout = aiohttp.ClientTimeout(total=REQUEST_TIMEOUT_S, sock_connect=CONNECT_S)
        repeatable = repeatable or method == "GET"

        async def fetch() -> tuple[aiohttp.ClientResponse, bytes]:
            response = await self._open(
                method,
                path,
                repeatable=repeatable,
                timeout=timeout,
                body=body,
                content=content_type,
                accept=accept,
            )
            return response, await response.read()

        try:
            async with self._request_slots:
                response, data = await (self._repeat_if_closed(fetch) if repeatable else fetch())
        except (aiohttp.ClientError, OSError, BadSettings) as error:
            raise to_unreachable_error(error, request_label) from error
        if response.status >= 300:
            raise error_from_response(response.status, response.headers, data, request_label)
        return data

    @asynccontextmanager
    async def stream(
        self, path: str, request_label: str, idle_timeout_s: float
    ) -> AsyncIterator[aiohttp.StreamReader]:
        """Stream the body of a long-running GET request, such as a watch.

        The connection is closed when the context exits, or after `idle_timeout_s` without data.

        Raises:
            ClusterError: The request failed before the body started.
        """
        self._count(request_label)
        timeout = aiohttp.ClientTimeout(sock_connect=CONNECT_S, sock_read=idle_timeout_s)
        try:
            async with asyncio.timeout(REQUEST_TIMEOUT_S):
                response = await self._repeat_if_closed(
                    lambda: self._open("GET", path, repeatable=True, timeout=timeout)
                )
                error_body = b"" if response.status == 200 else await response.read()
        except (aiohttp.ClientError, OSError, BadSettings) as error:
            raise to_unreachable_error(error, request_label) from error
        try:
            if response.status != 200:
                raise error_from_response(
                    response.status, response.headers, error_body, request_label
                )
            yield response.content
        finally:
            _abort_connection(response)

    async def exchange(self, request: HttpRequest) -> HttpConnection:
        """Send a request over a dedicated connection, and return that connection.

        Raises:
            Unreachable: The connection failed, or the API server did not respond in time.
        """
        client = self._client
        exchange = await send_on_new_connection(client, request)
        if exchange.response.status != 401:
            return exchange
        await exchange.close()
        await self._reload_credentials(client)
        return await send_on_new_connection(self._client, request)

    @asynccontextmanager
    async def open_websocket(
        self, path: str, protocol: str
    ) -> AsyncIterator[aiohttp.ClientWebSocketResponse]:
        """Open a WebSocket to the API server with the given subprotocol.

        Raises:
            Unreachable: The connection or the handshake failed.
        """
        client = self._client
        try:
            async with asyncio.timeout(REQUEST_TIMEOUT_S):
                socket = await client.session.ws_connect(
                    f"{client.url}{path}",
                    protocols=(protocol,),
                    headers=CIMultiDict(await client.get_auth_headers()),
                    server_hostname=client.route.name,
                )
        except (aiohttp.ClientError, OSError) as error:
            raise to_unreachable_error(
                error, f"open {path.partition('?')[0]} at {self.url}"
            ) from error
        async with socket:
            yield socket

    def _count(self, request_label: str) -> None:
        verb, resource, _ = request_label.split(" ", 2)
        self.requests[f"{verb} {resource}"] += 1

    async def _repeat_if_closed(self, request: Callable[[], Awaitable[T]]) -> T:
        """Run a request, and repeat it if it fails after the transport has closed an old client."""
        closed_count = self._closed_count
        try:
            return await request()
        except aiohttp.ClientError:
            if closed_count == self._closed_count or self._client.session.closed:
                raise
        return await request()

    async def _open(
        self, method: str, path: str, *, repeatable: bool, **request: Any
    ) -> aiohttp.ClientResponse:
        """Send a request, and send it again with reloaded credentials if the response is 401."""
        if repeatable:
            client, response = await self._send_with_retry(method, path, **request)
        else:
            client = self._client
            response = await client.open(method, path, **request)
            if client is self._suspect:
                self._suspect = None
        if response.status != 401:
            return response
        _abort_connection(response)
        await self._reload_credentials(client)
        return await self._client.open(method, path, **request)

    async def _send_with_retry(
        self, method: str, path: str, **request: Any
    ) -> tuple[ApiServerClient, aiohttp.ClientResponse]:
        """Send a request, and resend it over a new connection if no response arrives in time."""
        client, sent_s = self._client, time.monotonic()
        try:
            async with asyncio.timeout(RESEND_AFTER_S):
                response = await client.open(method, path, **request)
        except TimeoutError:
            # Several concurrent requests often time out together. Replace the API client only if
            # another request has not already replaced it.
            if self._client is client:
                self._suspect = client
                await self._replace_client(client.clone_with_new_connections())
            client, sent_s = self._client, time.monotonic()
            response = await client.open(method, path, **request)
        # An earlier request timed out on the old API client. If the new client got its response
        # quickly, the server is healthy and the old client's connections must be dead, so close
        # them. After a slow response, keep them, because the server is probably just overloaded.
        if self._suspect not in {None, client} and time.monotonic() < sent_s + RESEND_AFTER_S:
            await self._close_suspect()
        return client, response

    async def _close_suspect(self) -> None:
        """Close the old connections, on which a read timed out although new connections work."""
        suspect, self._suspect = self._suspect, None
        if suspect is not None and not suspect.session.closed:
            _logger.warning(
                "%s responds only on new connections, so the old connections are being closed",
                self.url,
            )
            self._closed_count += 1
            await suspect.close()

    async def _reload_credentials(self, rejected: ApiServerClient) -> None:
        """Create a client with reloaded credentials after a 401, unless that was just done.

        Another request may have replaced the rejected client already.
        """
        async with self._renewing:
            if self._client is rejected and time.monotonic() >= self._next_renewal:
                self._next_renewal = time.monotonic() + RELOAD_INTERVAL_S
                client = await self._open_client()
                if client.url != self.url:
                    await client.close()
                    raise BadSettings(
                        f"the kubeconfig now points to a different API server, {client.url}; "
                        "restart mcs to use it"
                    )
                await self._replace_client(client)

    async def _replace_client(self, successor: ApiServerClient) -> None:
        """Switch to a new API server client, and keep the old client open until the next switch.

        This gives requests in flight time to finish.
        """
        oldest, self._retired, self._client = self._retired, self._client, successor
        if oldest is not None:
            self._closed_count += 1
            await oldest.close()


def _abort_connection(response: aiohttp.ClientResponse) -> None:
    """Abort the connection of a response, without a TLS shutdown handshake.

    aiohttp does not track a connection that is released before its body was read, so closing the
    session would leave its socket open.
    """
    if response.connection is not None and response.connection.transport is not None:
        response.connection.transport.abort()
    response.close()
