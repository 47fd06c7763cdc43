"""TCP connections that can be half-closed and reset.

This module uses non-blocking sockets directly. The streams of asyncio would buffer hundreds of
kilobytes for each connection whose reader is slow.
"""

from __future__ import annotations

import asyncio
import contextlib
import errno
import logging
import os
import resource
import socket
import struct
from collections.abc import AsyncIterator, Awaitable, Callable
from typing import Final

from mcs.adapters.chunk_sizes import MAX_READ_BYTES, ChunkPool, ChunkSizer
from mcs.errors import BadSettings, Unavailable
from mcs.ports import DuplexConnection

CONNECT_TIMEOUT_S: Final = 10.0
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
_SOCKET_OPTIONS: Final[list[tuple[int, int, int | bytes]]] = [
    # If this process is killed, the kernel must reset the connection. By default it would end the
    # connection cleanly, and the peer could not tell that the data was truncated.
    (socket.SOL_SOCKET, socket.SO_LINGER, _RESET_ON_CLOSE),
    (socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1),
    *(
        (socket.IPPROTO_TCP, getattr(socket, name), value)
        for name, value in _TCP_OPTIONS.items()
        # Not every operating system supports all of these options.
        if hasattr(socket, name)
    ),
]

_logger = logging.getLogger(__name__)


class SocketConnection:
    """An implementation of `mcs.ports.DuplexConnection` on a TCP socket."""

    def __init__(self, tcp_socket: socket.socket, pool: ChunkPool) -> None:
        self._socket = tcp_socket
        self._loop = asyncio.get_running_loop()
        self._failure = ""
        self._sizer = ChunkSizer(pool)
        self._on_broken: Callable[[], None] | None = None
        # The result of the last `recv`, until `read` returns or raises it.
        self._received: bytes | OSError | None = None
        self._is_watched = False
        # These futures exist while a call waits for the socket.
        self._readable: asyncio.Future[None] | None = None
        self._writable: asyncio.Future[None] | None = None
        self._writing = asyncio.Lock()
        self._waiting_writes = 0
        tcp_socket.setblocking(False)

    async def connect(self, address: tuple[object, ...]) -> None:
        """Connect a new socket to an IP address and port. If that fails, close the socket.

        Raises:
            OSError: The connection was refused, or the address is unreachable.
        """
        try:
            _set_options(self._socket)
            code = self._socket.connect_ex(address)
            if code == errno.EINPROGRESS:
                await self._wait_until_writable()
                code = self._socket.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR)
        except BaseException:
            self.abort()
            raise
        if code:
            self.abort()
            raise OSError(code, os.strerror(code))

    async def read(self) -> bytes:
        """Return the next bytes, or empty bytes once the peer has finished writing.

        Raises:
            Unavailable: The connection broke.
        """
        while self._received is None:
            descriptor = self._get_descriptor()
            # The caller has passed the previous chunk on.
            self._sizer.release()
            self._readable = self._loop.create_future()
            # Data is often waiting already. Also, uvloop calls `_receive` only once after a TCP
            # reset, and that call may have read earlier data and not the reset.
            self._receive()
            if not self._readable.done():
                if not self._is_watched:
                    self._is_watched = True
                    self._loop.add_reader(descriptor, self._receive)
                await self._readable
            elif self._received:
                # A fast connection must let other tasks run.
                await asyncio.sleep(0)
        received, self._received = self._received, None
        if isinstance(received, OSError):
            raise self._fail(received) from received
        # The kernel reports a reset only once. If a write got that error, a read looks like a clean
        # end.
        if not received and self._failure:
            raise Unavailable(self._failure)
        return received

    async def write(self, data: bytes) -> None:
        """Send bytes, and wait until the kernel has accepted all of them.

        Raises:
            Unavailable: The connection broke.
        """
        rest = memoryview(data)
        if not self._waiting_writes and not (rest := self._send(rest)):
            return
        self._waiting_writes += 1
        try:
            async with self._writing:
                while rest := self._send(rest):
                    await self._wait_until_writable()
        finally:
            self._waiting_writes -= 1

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
        if self._socket.fileno() >= 0:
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
        self._stop_watching()
        if self._writable is not None:
            self._loop.remove_writer(descriptor)
        self._socket.close()
        self._received = None
        self._sizer.release()
        _wake(self._readable)
        _wake(self._writable)
        return True

    def _send(self, data: memoryview) -> memoryview:
        """Pass bytes to the kernel, and return those for which it has no room."""
        try:
            return data[self._socket.send(data) :] if data else data
        except BlockingIOError:
            return data
        except OSError as error:
            raise self._fail(error) from error

    def _receive(self) -> None:
        """Read from the socket for the waiting `read` call.

        The event loop keeps watching the socket between two calls, because starting to watch it
        costs more than a small read. It stops when data arrives that no call is waiting for.
        """
        if self._readable is None or self._readable.done():
            self._stop_watching()
            return
        try:
            self._received = self._socket.recv(self._sizer.choose_size())
        except BlockingIOError:
            return
        except OSError as error:
            self._received = error
        else:
            if self._received:
                self._sizer.count(len(self._received))
            else:
                self._stop_watching()
        self._readable.set_result(None)

    def _stop_watching(self) -> None:
        if self._is_watched:
            self._is_watched = False
            self._loop.remove_reader(self._socket.fileno())

    async def _wait_until_writable(self) -> None:
        descriptor = self._get_descriptor()
        self._writable = self._loop.create_future()
        self._loop.add_writer(descriptor, _wake, self._writable)
        try:
            await self._writable
        finally:
            self._writable = None
            # After the socket was closed, its descriptor may belong to another socket.
            if self._socket.fileno() >= 0:
                self._loop.remove_writer(descriptor)

    def _get_descriptor(self) -> int:
        if (descriptor := self._socket.fileno()) < 0:
            raise Unavailable(self._failure)
        return descriptor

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
        self._pool = ChunkPool()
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
                        connection = SocketConnection(socket.socket(family), self._pool)
                        await connection.connect(address)
                    except OSError as error:
                        reason = os.strerror(error.errno) if error.errno else str(error)
                    else:
                        return connection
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
            listener = open_listener(self._bind_address, port, is_proxy=True)
        except (OSError, OverflowError) as error:
            raise BadSettings(f"cannot listen on port {port}: {error}") from error
        loop = asyncio.get_running_loop()
        tasks: dict[asyncio.Task[None], SocketConnection] = {}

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
            connection = SocketConnection(client, self._pool)
            task = loop.create_task(serve_client(accept, connection, address[0]))
            tasks[task] = connection
            task.add_done_callback(lambda done: tasks.pop(done).abort())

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


def open_listener(address: str, port: int, *, is_proxy: bool = False) -> socket.socket:
    """Return a listening socket. An empty `address` means all IPv4 and IPv6 addresses.

    With `is_proxy`, accepted sockets have the options that `SocketConnection` needs.

    Raises:
        OSError: The address or the port is unavailable.
    """
    is_dual = not address and socket.has_dualstack_ipv6()
    family = socket.AF_INET6 if is_dual or ":" in address else socket.AF_INET
    listener = socket.socket(family)
    try:
        listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        if family == socket.AF_INET6:
            listener.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, not is_dual)
        # A connection inherits the options during its handshake, so set them before `listen`.
        # asyncio sets TCP_NODELAY only for its own listeners.
        listener.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if is_proxy:
            _set_options(listener)
        listener.bind((address, port))
        listener.listen(_BACKLOG)
    except BaseException:
        listener.close()
        raise
    return listener


async def _resolve(host: str, port: int) -> list[tuple[int, tuple[object, ...]]]:
    """Return the address families and socket addresses of a host name or an IP address."""
    if not 0 < port < 65_536:
        raise ValueError("the port must be between 1 and 65535")
    for family in socket.AF_INET, socket.AF_INET6:
        with contextlib.suppress(OSError):
            socket.inet_pton(family, host)
            return [(family, (host, port))]
    found = await asyncio.get_running_loop().getaddrinfo(host, port, type=socket.SOCK_STREAM)
    return [(family, address) for family, _, _, _, address in found]


def _set_options(tcp_socket: socket.socket) -> None:
    with contextlib.suppress(OSError):
        for option in _SOCKET_OPTIONS:
            tcp_socket.setsockopt(*option)


def _wake(waiter: asyncio.Future[None] | None) -> None:
    if waiter is not None and not waiter.done():
        waiter.set_result(None)
