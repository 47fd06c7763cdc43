"""A TCP proxy that can simulate a distant network, or a network that drops all packets.

    async with PartitionableLink(server.port) as link:  # Clients connect to link.port.
        link.silence()
        link.heal()

During a partition, neither end gets an error. Connections stay open, and new connections are
accepted but get no response. Senders block once their buffers are full.
"""

import asyncio
import contextlib
import socket
from collections import deque
from collections.abc import Coroutine
from types import TracebackType
from typing import Any, Self


class PartitionableLink:
    """A TCP proxy from its own `port` to the loopback port `to`, which tests can partition.

    Args:
        to: The port of the server.
        host: The local address on which the proxy listens.
        round_trip_s: The latency that the proxy adds. It does not limit the bandwidth.

    Attributes:
        received_bytes: The amount of data that the server has sent to clients.
    """

    def __init__(self, to: int, *, host: str = "127.0.0.1", round_trip_s: float = 0.0) -> None:
        self.round_trip_s = round_trip_s
        self.received_bytes = 0
        self._upstream_port = to
        self._socket = socket.create_server((host, 0), backlog=64)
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
                    self._copy(reader, upstream_writer, forwarding, is_response=False),
                    self._copy(upstream_reader, writer, forwarding, is_response=True),
                )
        finally:
            for stream in writers:
                stream.transport.abort()

    async def _copy(
        self,
        reader: asyncio.StreamReader,
        writer: asyncio.StreamWriter,
        forwarding: asyncio.Event,
        *,
        is_response: bool,
    ) -> None:
        loop = asyncio.get_running_loop()
        in_transit: deque[bytes] = deque()

        # Timers with equal deadlines can fire in any order, so each one delivers the oldest data.
        def deliver() -> None:
            data = in_transit.popleft()
            if not writer.is_closing():
                writer.write(data)

        while data := await reader.read(1 << 16):
            await forwarding.wait()
            if is_response:
                self.received_bytes += len(data)
            in_transit.append(data)
            if self.round_trip_s:
                loop.call_later(self.round_trip_s / 2, deliver)
            else:
                deliver()
            await writer.drain()
        # The peer must not see the end of the connection during a partition, or before the data.
        await forwarding.wait()
        await asyncio.sleep(self.round_trip_s)
        raise ConnectionResetError
