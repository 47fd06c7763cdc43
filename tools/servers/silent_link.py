"""A TCP proxy on loopback whose connections can go silent, as if a network dropped all packets.

    async with SilentLink(server.port) as link:  # connect to link.port
        link.silence()
        link.heal()

Neither end notices: connections stay open, and new ones are accepted but not answered. So senders
block once the buffers are full.
"""

import asyncio
import contextlib
import socket
from collections.abc import Coroutine
from types import TracebackType
from typing import Any, Self


class SilentLink:
    """A link to ``to``, a port of this machine, at its own ``port``."""

    def __init__(self, to: int) -> None:
        self._to = to
        self._socket = socket.create_server(("127.0.0.1", 0), backlog=64)
        self.port: int = self._socket.getsockname()[1]
        self._tasks: set[asyncio.Task[None]] = set()
        self._heard = asyncio.Event()
        self._heard.set()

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
        """Accept connections, in the running event loop."""
        if not self._tasks:
            self._begin(self._accept())

    def close(self) -> None:
        """Break all connections, and accept no more."""
        for task in self._tasks:
            task.cancel()
        if not self._tasks:  # else the event loop closes it
            self._socket.close()

    def silence(self) -> None:
        """Carry nothing more, in both directions."""
        self._heard.clear()

    def heal(self, *, forget: bool = False) -> None:
        """Carry everything again, also what waited, as TCP does. With ``forget``, earlier
        connections stay silent for ever, as behind a firewall that lost its table.
        """
        if forget:
            self._heard = asyncio.Event()
        self._heard.set()

    def _begin(self, work: Coroutine[Any, Any, None]) -> None:
        task = asyncio.create_task(work)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    async def _accept(self) -> None:
        server = await asyncio.start_server(
            lambda reader, writer: self._begin(self._carry(reader, writer)), sock=self._socket
        )
        try:
            await asyncio.get_running_loop().create_future()
        finally:
            server.close()

    async def _carry(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        heard, writers = self._heard, [writer]
        try:
            await heard.wait()
            with contextlib.suppress(OSError):  # one side broke the connection: so does the other
                far_reader, far_writer = await asyncio.open_connection("127.0.0.1", self._to)
                writers.append(far_writer)
                await asyncio.gather(
                    _copy(reader, far_writer, heard), _copy(far_reader, writer, heard)
                )
        finally:
            for each in writers:
                each.transport.abort()


async def _copy(
    reader: asyncio.StreamReader, writer: asyncio.StreamWriter, heard: asyncio.Event
) -> None:
    while data := await reader.read(1 << 16):
        await heard.wait()
        writer.write(data)
        await writer.drain()
    await heard.wait()
    raise ConnectionResetError
