"""An in-memory TCP network, whose connections can be half-closed and reset like real ones."""

# ruff: noqa: SLF001 (the two ends of a connection access each other's state)

from __future__ import annotations

import asyncio
import contextlib
import itertools
from collections.abc import AsyncIterator, Awaitable, Callable
from typing import Final

from mcs.adapters.tcp import serve_client
from mcs.errors import BadSettings, Unavailable
from mcs.ports import DuplexConnection

BUFFER_BYTES: Final = 64 * 1024
"""The number of unread bytes at which a writer has to wait."""
_FIRST_FREE_PORT: Final = 40_000


class MemoryConnection:
    """One end of an in-memory `mcs.ports.DuplexConnection`. See `create_connection_pair`."""

    peer: MemoryConnection

    def __init__(self) -> None:
        self._received = bytearray()
        self._changed = asyncio.Event()
        self._has_finished = self._is_closed = False
        self._on_broken: Callable[[], None] | None = None

    async def read(self) -> bytes:
        """Return the next bytes, or empty bytes once the peer has finished writing."""
        await asyncio.sleep(0)
        while not (self._received or self._is_closed or self.peer._has_finished):
            self._check_open()
            await self._wait()
        if self._is_closed:
            self._check_open()
        data = bytes(self._received)
        self._received.clear()
        self._notify()
        return data

    async def write(self, data: bytes) -> None:
        """Send bytes, and wait while the peer's buffer is full."""
        for offset in range(0, len(data), BUFFER_BYTES):
            while len(self.peer._received) >= BUFFER_BYTES:
                self._check_open()
                await self._wait()
            self._check_open()
            if self._has_finished:
                raise Unavailable("cannot write to a connection after finishing writing")
            self.peer._received += data[offset : offset + BUFFER_BYTES]
            self._notify()

    async def finish_writing(self) -> None:
        """End the sending direction."""
        if self._is_closed:
            self._check_open()
        self._has_finished = True
        self._notify()

    async def close(self) -> None:
        """End both directions."""
        if not self._is_closed:
            self._has_finished = self._is_closed = True
            self._notify()

    def abort(self) -> None:
        """Reset the connection, so that the peer gets an error."""
        if not self._is_closed:
            self._is_closed = True
            self._notify()
            if self._on_broken is not None:
                self._on_broken()

    def call_when_broken(self, callback: Callable[[], None]) -> None:
        """Set the function to call when this end is aborted."""
        self._on_broken = callback

    def _check_open(self) -> None:
        if self._is_closed:
            raise Unavailable("the connection is closed")
        if self.peer._is_closed:
            raise Unavailable("the connection broke: Connection reset by peer")

    async def _wait(self) -> None:
        self._changed.clear()
        await self._changed.wait()

    def _notify(self) -> None:
        self._changed.set()
        self.peer._changed.set()


def create_connection_pair() -> tuple[MemoryConnection, MemoryConnection]:
    """Return the two ends of a new in-memory connection."""
    one, other = MemoryConnection(), MemoryConnection()
    one.peer, other.peer = other, one
    return one, other


class MemoryTcpNetwork:
    """An in-memory implementation of `mcs.ports.TcpNetwork`, as the host `address` sees it.

    Attributes:
        address: The address on which this host listens, and from which it connects.
    """

    def __init__(self, address: str = "127.0.0.1") -> None:
        self.address = address
        self._listeners: dict[tuple[str, int], Callable[[MemoryConnection, str], None]] = {}

    def add_host(self, address: str) -> MemoryTcpNetwork:
        """Return the same network as the host with another address or name sees it."""
        host = MemoryTcpNetwork(address)
        host._listeners = self._listeners
        return host

    async def connect(self, host: str, port: int) -> DuplexConnection:
        """Connect to a listener, or raise `Unavailable` if there is none."""
        await asyncio.sleep(0)
        if (host, port) not in self._listeners:
            raise Unavailable(f"cannot connect to {host} port {port}: Connection refused")
        client, server = create_connection_pair()
        self._listeners[host, port](server, self.address)
        return client

    @contextlib.asynccontextmanager
    async def listen(
        self,
        port: int,
        accept: Callable[[DuplexConnection, str], Awaitable[None]],
        *,
        keep_connections: bool = False,
    ) -> AsyncIterator[int]:
        """Accept connections while the context is open. See `mcs.ports.TcpNetwork.listen`."""
        ports = itertools.count(_FIRST_FREE_PORT)
        port = port or next(each for each in ports if (self.address, each) not in self._listeners)
        if (self.address, port) in self._listeners:
            raise BadSettings(f"cannot listen on port {port}: Address already in use")
        # The dict is an ordered set, so that the handlers are cancelled in a reproducible order.
        tasks: dict[asyncio.Task[None], None] = {}

        def start_handler(connection: MemoryConnection, address: str) -> None:
            task = asyncio.create_task(serve_client(accept, connection, address))
            tasks[task] = None
            task.add_done_callback(tasks.pop)
            task.add_done_callback(lambda _: connection.abort())

        self._listeners[self.address, port] = start_handler
        try:
            yield port
        finally:
            del self._listeners[self.address, port]
            if not keep_connections:
                for task in tasks:
                    task.cancel()
                await asyncio.gather(*tasks, return_exceptions=True)
