"""TCP connections that can be half-closed and reset.

This module uses non-blocking sockets directly. The streams of asyncio would buffer hundreds of
kilobytes for each connection whose reader is slow.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import os
import resource
import socket
import struct
from collections.abc import AsyncIterator, Awaitable, Callable
from typing import Final

from mcs.errors import BadSettings, Unavailable
from mcs.ports import DuplexConnection

CONNECT_TIMEOUT_S: Final = 10.0
MIN_READ_BYTES: Final = 8 * 1024
MAX_READ_BYTES: Final = 256 * 1024
_BACKLOG: Final = 4096
_ACCEPT_RETRY_S: Final = 0.1
_RESET_ON_CLOSE: Final = struct.pack("ii", 1, 0)
_FINISH_ON_CLOSE: Final = struct.pack("ii", 0, 0)
_TCP_OPTIONS: Final = {
    "TCP_NODELAY": 1,
    # Close a connection about two minutes after its peer has vanished.
    "TCP_KEEPIDLE": 60,
    "TCP_KEEPINTVL": 15,
    "TCP_KEEPCNT": 4,
    # Without this limit, the kernel accepts megabytes for a peer that does not read.
    "TCP_NOTSENT_LOWAT": MAX_READ_BYTES,
}

_logger = logging.getLogger(__name__)


class SocketConnection:
    """An implementation of `mcs.ports.DuplexConnection` on a connected TCP socket."""

    def __init__(self, connected: socket.socket) -> None:
        self._socket = connected
        self._loop = asyncio.get_running_loop()
        self._failure = ""
        self._read_bytes = 0
        self._on_broken: Callable[[], None] | None = None
        self._readable: asyncio.Future[None] | None = None
        self._writable: asyncio.Future[None] | None = None
        self._writing = asyncio.Lock()
        connected.setblocking(False)
        with contextlib.suppress(OSError):
            # If this process is killed, the kernel must reset the connection. By default it would
            # end the connection cleanly, and the peer could not tell that the data was truncated.
            connected.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, _RESET_ON_CLOSE)
            connected.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
            for name, value in _TCP_OPTIONS.items():
                # Not every operating system supports all of these options.
                if option := getattr(socket, name, 0):
                    connected.setsockopt(socket.IPPROTO_TCP, option, value)

    async def read(self) -> bytes:
        """Return the next bytes, or empty bytes once the peer has finished writing.

        Raises:
            Unavailable: The connection broke.
        """
        # The caller holds each chunk in memory until it can pass the chunk on. Use large chunks
        # only for a connection that has shown that its data keeps moving.
        size = min(max(self._read_bytes // 64, MIN_READ_BYTES), MAX_READ_BYTES)
        while True:
            # Wait even if data is available, so that a fast connection lets other tasks run.
            self._readable = self._loop.create_future()
            await self._wait(self._readable, self._loop.add_reader, self._loop.remove_reader)
            try:
                data = self._socket.recv(size)
            except BlockingIOError:
                continue
            except OSError as error:
                raise self._fail(error) from error
            # The kernel reports a reset only once. If a write got that error, a read looks like a
            # clean end.
            if not data and self._failure:
                raise Unavailable(self._failure)
            self._read_bytes += len(data)
            return data

    async def write(self, data: bytes) -> None:
        """Send bytes, and wait until the kernel has accepted all of them.

        Raises:
            Unavailable: The connection broke.
        """
        rest = memoryview(data)
        async with self._writing:
            while rest:
                try:
                    rest = rest[self._socket.send(rest) :]
                except BlockingIOError:
                    loop = self._loop
                    self._writable = loop.create_future()
                    await self._wait(self._writable, loop.add_writer, loop.remove_writer)
                except OSError as error:
                    raise self._fail(error) from error

    async def finish_writing(self) -> None:
        """End the sending direction after the data that was written so far.

        Raises:
            Unavailable: The connection broke.
        """
        try:
            self._socket.shutdown(socket.SHUT_WR)
        except OSError as error:
            raise self._fail(error) from error

    async def close(self) -> None:
        """Close the connection. The kernel still delivers the data that was written."""
        with contextlib.suppress(OSError):
            self._socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, _FINISH_ON_CLOSE)
        self._close_socket("the connection is closed")

    def abort(self) -> None:
        """Reset the connection, so that the peer gets an error."""
        if self._close_socket("the connection was aborted") and self._on_broken is not None:
            self._on_broken()

    def call_when_broken(self, callback: Callable[[], None]) -> None:
        """Set the function to call when the connection is aborted."""
        self._on_broken = callback

    def _close_socket(self, reason: str) -> bool:
        """Close the socket and wake the waiting calls. Return False if it was already closed."""
        if (descriptor := self._socket.fileno()) < 0:
            return False
        self._failure = self._failure or reason
        self._loop.remove_reader(descriptor)
        self._loop.remove_writer(descriptor)
        self._socket.close()
        _wake(self._readable)
        _wake(self._writable)
        return True

    async def _wait(
        self,
        ready: asyncio.Future[None],
        watch: Callable[..., object],
        unwatch: Callable[[int], object],
    ) -> None:
        if (descriptor := self._socket.fileno()) < 0:
            raise Unavailable(self._failure)
        watch(descriptor, _wake, ready)
        try:
            await ready
        finally:
            # After the socket was closed, its descriptor may belong to another socket.
            if self._socket.fileno() >= 0:
                unwatch(descriptor)

    def _fail(self, error: OSError) -> Unavailable:
        self._failure = self._failure or f"the connection broke: {error}"
        return Unavailable(self._failure)


class SystemTcpNetwork:
    """An implementation of `mcs.ports.TcpNetwork` that uses the operating system's sockets.

    Creating an instance raises the process's limit on open files to its maximum, because the usual
    default of 1,024 is too low for a proxy.

    Args:
        bind_address: The IP address to listen on. The default is all IPv4 and IPv6 addresses.
    """

    def __init__(self, bind_address: str = "") -> None:
        self._bind_address = bind_address
        with contextlib.suppress(OSError, ValueError):
            _, highest = resource.getrlimit(resource.RLIMIT_NOFILE)
            resource.setrlimit(resource.RLIMIT_NOFILE, (highest, highest))

    async def connect(self, host: str, port: int) -> DuplexConnection:
        """Connect to the first address of `host` that accepts the connection.

        Raises:
            Unavailable: The name is unknown, or no address accepts the connection in time.
        """
        reason = "the name has no address"
        try:
            async with asyncio.timeout(CONNECT_TIMEOUT_S):
                for family, address in await _resolve(host, port):
                    try:
                        return await _connect(family, address)
                    except OSError as error:
                        reason = os.strerror(error.errno) if error.errno else str(error)
        except (OSError, ValueError) as error:
            reason = str(error) or f"no response within {CONNECT_TIMEOUT_S:g} s"
        raise Unavailable(f"cannot connect to {host} port {port}: {reason}")

    @contextlib.asynccontextmanager
    async def listen(
        self,
        port: int,
        accept: Callable[[DuplexConnection, str], Awaitable[None]],
        *,
        keep_connections: bool = False,
    ) -> AsyncIterator[int]:
        """Accept connections while the context is open. See `mcs.ports.TcpNetwork.listen`."""
        try:
            listener = open_listener(self._bind_address, port)
        except (OSError, OverflowError) as error:
            raise BadSettings(f"cannot listen on port {port}: {error}") from error
        loop = asyncio.get_running_loop()
        tasks: set[asyncio.Task[None]] = set()

        def watch() -> None:
            if listener.fileno() >= 0:
                loop.add_reader(listener.fileno(), accept_next)

        def accept_next() -> None:
            try:
                client, address = listener.accept()
            except (BlockingIOError, ConnectionAbortedError):
                return
            except OSError as error:
                # The process is probably out of file descriptors. Pause, because the listener stays
                # readable and would keep the event loop busy.
                _logger.warning("cannot accept a connection on port %d: %s", port, error)
                loop.remove_reader(listener.fileno())
                loop.call_later(_ACCEPT_RETRY_S, watch)
                return
            connection = SocketConnection(client)
            task = loop.create_task(serve_client(accept, connection, address[0]))
            tasks.add(task)
            task.add_done_callback(tasks.discard)
            task.add_done_callback(lambda _: connection.abort())

        with listener:
            listener.setblocking(False)
            watch()
            try:
                yield listener.getsockname()[1]
            finally:
                loop.remove_reader(listener.fileno())
                listener.close()
                if not keep_connections:
                    for task in tasks:
                        task.cancel()
                    await asyncio.gather(*tasks, return_exceptions=True)


async def serve_client(
    accept: Callable[[DuplexConnection, str], Awaitable[None]],
    connection: DuplexConnection,
    address: str,
) -> None:
    """Run a connection handler, and close the connection unless the handler fails."""
    try:
        # A socket for both IP versions reports IPv4 clients with this prefix.
        await accept(connection, address.removeprefix("::ffff:"))
    except Unavailable as error:
        _logger.debug("the connection from %s is reset: %s", address, error)
    except Exception:
        _logger.exception("handling a connection from %s failed", address)
    else:
        await connection.close()


def open_listener(address: str, port: int) -> socket.socket:
    """Return a listening socket. An empty `address` means all IPv4 and IPv6 addresses.

    Raises:
        OSError: The address or the port is unavailable.
    """
    is_dual = not address and socket.has_dualstack_ipv6()
    family = socket.AF_INET6 if is_dual or ":" in address else socket.AF_INET
    listener = socket.create_server(
        (address, port), family=family, backlog=_BACKLOG, dualstack_ipv6=is_dual
    )
    # Accepted connections inherit this option. asyncio sets it only for its own listeners.
    listener.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    return listener


async def _resolve(host: str, port: int) -> list[tuple[int, tuple[object, ...]]]:
    """Return the address families and socket addresses of a host name or an IP address."""
    if not 0 < port < 65_536:
        raise ValueError("the port must be between 1 and 65535")
    try:
        found = socket.getaddrinfo(host, port, type=socket.SOCK_STREAM, flags=socket.AI_NUMERICHOST)
    except socket.gaierror:
        found = await asyncio.get_running_loop().getaddrinfo(host, port, type=socket.SOCK_STREAM)
    return [(family, address) for family, _, _, _, address in found]


async def _connect(family: int, address: tuple[object, ...]) -> SocketConnection:
    client = socket.socket(family, socket.SOCK_STREAM)
    try:
        client.setblocking(False)
        await asyncio.get_running_loop().sock_connect(client, address)
    except BaseException:
        client.close()
        raise
    return SocketConnection(client)


def _wake(waiter: asyncio.Future[None] | None) -> None:
    if waiter is not None and not waiter.done():
        waiter.set_result(None)
