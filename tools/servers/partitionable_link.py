"""A TCP proxy on loopback that can simulate a network that drops all packets.

    async with PartitionableLink(server.port) as link:  # Clients connect to link.port.
        link.silence()
        link.heal()

During a partition, neither end gets an error. Connections stay open, and new connections are
accepted but get no response. Senders block once their buffers are full.
"""

import asyncio
import contextlib
import socket
from collections.abc import Coroutine
from types import TracebackType
from typing import Any, Self


class PartitionableLink:
    """A TCP proxy from its own `port` to the loopback port `to`, which tests can partition."""

    def __init__(self, to: int) -> None:
        self._upstream_port = to
        self._socket = socket.create_server(("127.0.0.1", 0), backlog=64)
        self.port: int = self._socket.getsockname()[1]
        self._tasks: set[asyncio.Task[None]] = set()
        self._forwarding = asyncio.Event()
        self._forwarding.set()

    async def __aenter__(self) -> Self:
        self.start()
        return self

    async def __aexit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        tasks = list(self._tasks)
        self.close()
        await asyncio.gather(*tasks, return_exceptions=True)

    def start(self) -> None:
        """Start accepting connections in the running event loop."""
        if not self._tasks:
            self._spawn(self._accept())

    def close(self) -> None:
        """Abort all connections and stop accepting new ones."""
        for task in self._tasks:
            task.cancel()
        # Once the proxy has started, the cancelled accept task closes the socket.
        if not self._tasks:
            self._socket.close()

    def silence(self) -> None:
        """Start a partition: stop forwarding data in both directions, but keep connections open."""
        self._forwarding.clear()

    def heal(self, *, forget: bool = False) -> None:
        """End the partition and deliver the delayed data, as TCP retransmission would.

        Args:
            forget: Whether existing connections stay blocked forever, as they do behind a firewall
                that has lost its connection table.
        """
        if forget:
            # Existing connections keep waiting for the old event, which is never set again.
            self._forwarding = asyncio.Event()
        self._forwarding.set()

    def _spawn(self, work: Coroutine[Any, Any, None]) -> None:
        task = asyncio.create_task(work)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    async def _accept(self) -> None:
        server = await asyncio.start_server(
            lambda reader, writer: self._spawn(self._forward(reader, writer)), sock=self._socket
        )
        try:
            await asyncio.get_running_loop().create_future()
        finally:
            server.close()

    async def _forward(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        forwarding, writers = self._forwarding, [writer]
        try:
            await forwarding.wait()
            # If either side closes or fails, the `finally` block aborts both connections.
            with contextlib.suppress(OSError):
                upstream_reader, upstream_writer = await asyncio.open_connection(
                    "127.0.0.1", self._upstream_port
                )
                writers.append(upstream_writer)
                await asyncio.gather(
                    _copy(reader, upstream_writer, forwarding),
                    _copy(upstream_reader, writer, forwarding),
                )
        finally:
            for stream in writers:
                stream.transport.abort()


async def _copy(
    reader: asyncio.StreamReader, writer: asyncio.StreamWriter, forwarding: asyncio.Event
) -> None:
    while data := await reader.read(1 << 16):
        await forwarding.wait()
        writer.write(data)
        await writer.drain()
    # The peer must not see the end of the connection during a partition.
    await forwarding.wait()
    raise ConnectionResetError
