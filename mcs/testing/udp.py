"""An in-memory UDP network, which loses no datagrams."""

from __future__ import annotations

import asyncio
import contextlib
import itertools
from collections.abc import AsyncIterator, Awaitable, Callable
from typing import Final

from mcs.errors import BadSettings, Unavailable

_FIRST_FREE_PORT: Final = 40_000


class MemoryUdpNetwork:
    """An in-memory implementation of `mcs.ports.UdpNetwork`, as the host `address` sees it."""

    def __init__(self, address: str = "127.0.0.1") -> None:
        self.address = address
        self._servers: dict[tuple[str, int], Callable[[bytes, str], Awaitable[bytes]]] = {}

    def add_host(self, address: str) -> MemoryUdpNetwork:
        """Return the same network as the host with another address sees it."""
        host = MemoryUdpNetwork(address)
        host._servers = self._servers
        return host

    async def exchange(self, address: str, port: int, request: bytes) -> bytes:
        """Return the response of a server, or wait forever if the server sends none."""
        await asyncio.sleep(0)
        if (address, port) not in self._servers:
            raise Unavailable(f"cannot reach {address} UDP port {port}: Connection refused")
        response = await self._servers[address, port](request, self.address)
        return response or await asyncio.Future[bytes]()

    @contextlib.asynccontextmanager
    async def listen(
        self, port: int, respond: Callable[[bytes, str], Awaitable[bytes]]
    ) -> AsyncIterator[int]:
        """Respond to requests while the context is open. See `mcs.ports.UdpNetwork.listen`."""
        ports = itertools.count(_FIRST_FREE_PORT)
        port = port or next(each for each in ports if (self.address, each) not in self._servers)
        if (self.address, port) in self._servers:
            raise BadSettings(f"cannot listen on UDP port {port}: Address already in use")
        self._servers[self.address, port] = respond
        try:
            yield port
        finally:
            del self._servers[self.address, port]
