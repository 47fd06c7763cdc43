"""Opens a connection to NATS, either directly or through an HTTP proxy.

The client detects two properties of the connection automatically:

- The connection is direct, or it uses the HTTP proxy in `HTTPS_PROXY`. A direct connection is
  preferred, because some platforms set that variable in every pod, and many proxies allow only
  port 443.
- The server sends its greeting before the TLS handshake, or it expects the handshake first, as a
  server behind an SNI router must.

In both cases, the client tries the second alternative if the first one fails or is slow. It uses
the connection on which the server's greeting arrives first.
"""

from __future__ import annotations

import asyncio
import ssl
from collections.abc import AsyncGenerator, Callable, Coroutine
from contextlib import asynccontextmanager, suppress
from typing import Final, cast
from urllib.parse import ParseResult

import aiohttp
from nats.aio.client import DEFAULT_BUFFER_SIZE
from nats.aio.transport import TcpTransport, WebSocketTransport

from mcs.adapters.kubernetes.proxies import ConnectionRoute, NetworkProxy, find_network_proxy
from mcs.adapters.nats.message_filter import ImmediateReceiver, MessageFilter
from mcs.deployment.nats_server import SERVER_NAMESPACE
from mcs.errors import BadSettings

_ABORT_AFTER_S: Final = 1.0
_HEAD_START_S: Final = 0.5
# This timeout applies separately to the connection, the TLS handshake and the greeting.
_STEP_S: Final = 2
_IN_CLUSTER_SUFFIXES: Final = (".svc", ".cluster.local", f".{SERVER_NAMESPACE}", ".nats-headless")


class NatsTcpTransport(TcpTransport):
    """A TCP connection to NATS, which may go through an HTTP or SOCKS5 proxy.

    The connection closes promptly even if the server is unresponsive.
    """

    is_encrypted = False
    is_filtered = False
    _greeting = b""

    async def dial(self, uri: ParseResult, proxy: NetworkProxy | None) -> None:
        """Connect to the server, through the HTTP or SOCKS5 proxy if `proxy` is set."""
        host, port = uri.hostname or "", uri.port or 0
        async with asyncio.timeout(_STEP_S * 2 if proxy else _STEP_S):
            reader, writer = await (
                ConnectionRoute(proxy=proxy).connect(host, port)
                if proxy
                else asyncio.open_connection(host, port, limit=DEFAULT_BUFFER_SIZE)
            )
        self._bare_io_reader = self._io_reader = reader
        self._bare_io_writer = self._io_writer = writer

    async def wait_for_greeting(self) -> None:
        """Wait for the server's first line, and keep it for `readline`."""
        async with asyncio.timeout(_STEP_S):
            self._greeting = await self.readline()
        if not self._greeting:
            raise ConnectionError("the connection was closed before the server's greeting")
        if not self._greeting.startswith(b"INFO "):
            raise ConnectionError("the response is not from a NATS server")

    async def readline(self) -> bytes:
        """Return the next line from the server."""
        greeting, self._greeting = self._greeting, b""
        return greeting or await super().readline()  # type: ignore[no-untyped-call]

    def install_filter(self, find_receiver: Callable[[int], ImmediateReceiver | None]) -> None:
        """Pass all further bytes through a `MessageFilter`, unless earlier bytes are unread."""
        unread = self._io_reader._buffer  # type: ignore[union-attr]  # noqa: SLF001 (no public API)
        if self._io_writer is not None and not unread and not self._io_writer.is_closing():
            stream = self._io_writer.transport
            inner = cast(asyncio.Protocol, stream.get_protocol())
            stream.set_protocol(
                MessageFilter(inner, find_receiver, stream.get_extra_info("socket"))
            )
            self.is_filtered = True

    @property
    def is_flushed(self) -> bool:
        """Whether the connection is open, and has no backlog of data to send."""
        writer = self._io_writer
        return not (
            writer is None or writer.is_closing() or writer.transport.get_write_buffer_size()
        )

    def close(self) -> None:
        """Start to close the connection."""
        super().close()  # type: ignore[no-untyped-call]
        self.abort_soon()

    async def wait_closed(self) -> None:
        """Wait until the transport is closed, even if another task that waits is cancelled.

        All waiters share one future, so cancelling any of them raises `CancelledError` in all.
        """
        try:
            await super().wait_closed()  # type: ignore[no-untyped-call]
        except asyncio.CancelledError:
            task = asyncio.current_task()
            if task is None or task.cancelling():
                raise

    def abort_soon(self) -> None:
        """Abort the connection after a short delay, to release any blocked write or close."""
        if self._io_writer is not None:
            abort = self._io_writer.transport.abort
            asyncio.get_running_loop().call_later(_ABORT_AFTER_S, abort)


class _NatsWebSocket(WebSocketTransport):
    """A WebSocket connection to NATS, which may go through an HTTP or SOCKS5 proxy."""

    is_encrypted = False

    async def dial(self, uri: ParseResult, route: ConnectionRoute) -> None:
        """Open the WebSocket."""
        await self._client.close()
        self._client = aiohttp.ClientSession(connector=route.create_connector())
        url = (uri._replace(scheme="wss") if route.tls else uri).geturl()
        timeout = aiohttp.ClientWSTimeout(ws_close=_ABORT_AFTER_S)
        try:
            async with asyncio.timeout(_STEP_S * 2):
                self._ws = await self._client.ws_connect(url, timeout=timeout, max_msg_size=0)
        except aiohttp.ClientResponseError as error:
            raise ConnectionError(f"HTTP status {error.status} instead of a WebSocket") from None
        except aiohttp.ClientOSError as error:
            # Only the original error has the details of a failed TLS handshake.
            raise error.__cause__ or error from None
        self.is_encrypted = self._using_tls = route.tls is not None


NatsTransport = NatsTcpTransport | _NatsWebSocket
_Attempt = Callable[[], Coroutine[None, None, NatsTransport]]


async def open_transport(
    uri: ParseResult, tls: ssl.SSLContext | None, tls_name: str
) -> NatsTransport:
    """Connect to a NATS server.

    Args:
        uri: The URL of the server.
        tls: The TLS context, or None if the client does not require TLS.
        tls_name: The name to expect in the server's certificate.

    Raises:
        OSError: The server is unreachable, both directly and through any configured HTTP proxy.
    """

    async def open_through(proxy: NetworkProxy | None) -> NatsTransport:
        if uri.scheme not in {"ws", "wss"}:
            return await _open_tcp(uri, proxy, tls, tls_name)
        socket = _NatsWebSocket()
        async with _close_on_error(socket):
            await socket.dial(uri, ConnectionRoute(tls, tls_name, proxy, shares_tls=False))
        return socket

    try:
        proxy = _find_proxy(uri)
    except BadSettings as invalid:
        # An invalid proxy variable must not prevent a direct connection.
        try:
            return await open_through(None)
        except OSError as error:
            raise _combine_errors(error, str(invalid)) from None
    if proxy is None:
        return await open_through(None)

    def explain(direct: BaseException, proxied: BaseException) -> BaseException:
        if isinstance(proxied, ssl.SSLError):
            return proxied
        reason = describe_connection_error(proxied)
        return _combine_errors(direct, reason if str(proxy) in reason else f"{proxy}: {reason}")

    return await _race(lambda: open_through(None), lambda: open_through(proxy), explain)


async def close_transport(transport: NatsTransport) -> None:
    """Close a transport, even if its connection is broken or was never opened."""
    transport.close()
    with suppress(OSError):
        await transport.wait_closed()


def describe_connection_error(error: BaseException | None) -> str:
    """Return why a connection failed, even for a timeout error that has no message."""
    if error is None or isinstance(error, TimeoutError):
        return "no response"
    if isinstance(error, ConnectionRefusedError):
        return "connection refused"
    return str(error) or type(error).__name__


def _combine_errors(direct: BaseException, proxy_problem: str) -> ConnectionError:
    return ConnectionError(f"direct: {describe_connection_error(direct)}; {proxy_problem}")


def _find_proxy(uri: ParseResult) -> NetworkProxy | None:
    host = (uri.hostname or "").rstrip(".")
    is_short_name = "." not in host and ":" not in host
    if is_short_name or host.endswith(_IN_CLUSTER_SUFFIXES) or ".svc." in host:
        return None
    return find_network_proxy(uri._replace(scheme="https").geturl())


async def _open_tcp(
    uri: ParseResult, proxy: NetworkProxy | None, tls: ssl.SSLContext | None, tls_name: str
) -> NatsTransport:
    plain = NatsTcpTransport()  # type: ignore[no-untyped-call]
    await plain.dial(uri, proxy)

    async def greet_first() -> NatsTransport:
        async with _close_on_error(plain):
            await plain.wait_for_greeting()
        return plain

    if tls is None:
        return await greet_first()

    # This attempt needs its own connection, because a late greeting would break the handshake.
    async def encrypt_first() -> NatsTransport:
        encrypted = NatsTcpTransport()  # type: ignore[no-untyped-call]
        async with _close_on_error(encrypted):
            await encrypted.dial(uri, proxy)
            await encrypted.connect_tls(tls_name, tls, DEFAULT_BUFFER_SIZE, _STEP_S)
            await encrypted.wait_for_greeting()
        encrypted.is_encrypted = True
        return encrypted

    def explain(greeting: BaseException, handshake: BaseException) -> BaseException:
        # Callers treat a TLS error as permanent, so report it only if the server did speak TLS.
        is_alert = isinstance(handshake, ssl.SSLError) and "ALERT" in str(handshake)
        is_untrusted = isinstance(handshake, ssl.SSLCertVerificationError)
        return handshake if is_alert or is_untrusted else greeting

    async with _close_on_error(plain):
        return await _race(greet_first, encrypt_first, explain)


async def _race(
    preferred: _Attempt,
    other: _Attempt,
    explain: Callable[[BaseException, BaseException], BaseException],
) -> NatsTransport:
    """Try two ways to connect to NATS, and return the connection that opens first.

    The attempt `other` starts only if `preferred` fails or is slow.

    If both attempts fail, `explain` receives their errors and returns the exception to raise.
    """
    tasks = [asyncio.create_task(preferred())]

    def list_opened() -> list[NatsTransport]:
        ended = (task for task in tasks if task.done() and not task.cancelled())
        return [task.result() for task in ended if task.exception() is None]

    async def stop_attempts(*, keep: int) -> None:
        for task in tasks:
            task.cancel()
        await asyncio.wait(tasks)
        for transport in list_opened()[keep:]:
            await close_transport(transport)

    try:
        await asyncio.wait(tasks, timeout=_HEAD_START_S)
        if not list_opened():
            tasks.append(asyncio.create_task(other()))
        while not list_opened() and (running := [task for task in tasks if not task.done()]):
            await asyncio.wait(running, return_when=asyncio.FIRST_COMPLETED)
        await stop_attempts(keep=1)
    except asyncio.CancelledError:
        await stop_attempts(keep=0)
        raise
    if opened := list_opened():
        return opened[0]
    raise explain(*(error for task in tasks if (error := task.exception())))


@asynccontextmanager
async def _close_on_error(transport: NatsTransport) -> AsyncGenerator[None, None]:
    try:
        yield
    except BaseException:
        await close_transport(transport)
        raise
