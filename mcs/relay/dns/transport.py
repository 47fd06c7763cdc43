"""DNS messages over UDP and TCP, from clients and to the target's own DNS server."""

from __future__ import annotations

import asyncio
import contextlib
import itertools
from collections import Counter
from collections.abc import AsyncIterator, Awaitable, Callable
from typing import Final

from mcs.errors import Unavailable
from mcs.networking.alias_services import DNS_PORT
from mcs.ports import DuplexConnection
from mcs.relay.context import RelayContext
from mcs.runtime.counters import COUNTERS

# A pod's resolver waits five seconds for a response, so all attempts must fit into that time.
UPSTREAM_TIMEOUT_S: Final = 2.0
UPSTREAM_ATTEMPTS: Final = 2
IDLE_TIMEOUT_S: Final = 10.0
# The limits for unanswered queries and open connections. Each of them can hold a socket.
MAX_PENDING: Final = 2048
MAX_PENDING_PER_CLIENT: Final = 256

QueryHandler = Callable[[bytes, str, bool], Awaitable[bytes]]
"""A function that gets a query, the client's address and whether it uses TCP, and responds."""


class DnsTransport:
    """The sockets of the relay's DNS server."""

    def __init__(self, context: RelayContext) -> None:
        self._context = context
        self._pending: Counter[str] = Counter()
        self._pending_count = 0

    @contextlib.asynccontextmanager
    async def listen(self, port: int, handle: QueryHandler) -> AsyncIterator[None]:
        """Serve UDP and TCP on a port while the context is open.

        Raises:
            BadSettings: The port is not available.
        """

        async def respond(query: bytes, address: str) -> bytes:
            return await self._limit(address, lambda: handle(query, address, False))

        async def converse(connection: DuplexConnection, address: str) -> bytes:
            stream = _MessageStream(connection)
            with contextlib.suppress(TimeoutError):
                while query := await stream.read(IDLE_TIMEOUT_S):
                    await stream.write(await handle(query, address, True))
            return b""

        async def accept(connection: DuplexConnection, address: str) -> None:
            await self._limit(address, lambda: converse(connection, address))

        context = self._context
        async with context.udp.listen(port, respond), context.network.listen(port, accept):
            yield

    async def forward(self, query: bytes, *, is_tcp: bool) -> bytes:
        """Return the response of the target's DNS server.

        Raises:
            Unavailable: No server responds.
        """
        servers = self._context.settings.cluster_dns
        for server in itertools.islice(itertools.cycle(servers), UPSTREAM_ATTEMPTS):
            with contextlib.suppress(Unavailable, TimeoutError):
                async with asyncio.timeout(UPSTREAM_TIMEOUT_S):
                    response = await self._exchange(server, query, is_tcp=is_tcp)
                # A response starts with the id of its query.
                if response[:2] == query[:2]:
                    return response
        raise Unavailable(f"the DNS servers {', '.join(servers)} do not respond")

    async def _exchange(self, server: str, query: bytes, *, is_tcp: bool) -> bytes:
        if not is_tcp:
            return await self._context.udp.exchange(server, DNS_PORT, query)
        connection = await self._context.network.connect(server, DNS_PORT)
        try:
            stream = _MessageStream(connection)
            await stream.write(query)
            return await stream.read(UPSTREAM_TIMEOUT_S)
        finally:
            await connection.close()

    async def _limit(self, address: str, work: Callable[[], Awaitable[bytes]]) -> bytes:
        """Run `work`, or drop the request if it would exceed a limit on pending requests."""
        if self._pending[address] >= MAX_PENDING_PER_CLIENT or self._pending_count >= MAX_PENDING:
            COUNTERS["dns_queries", "dropped"] += 1
            return b""
        self._pending[address] += 1
        self._pending_count += 1
        try:
            return await work()
        finally:
            self._pending_count -= 1
            self._pending[address] -= 1
            if not self._pending[address]:
                del self._pending[address]


class _MessageStream:
    """A TCP connection on which two bytes with its length precede each message (RFC 1035)."""

    def __init__(self, connection: DuplexConnection) -> None:
        self._connection = connection
        self._received = bytearray()

    async def read(self, timeout_s: float) -> bytes:
        """Return the next message, or empty bytes at the end of the connection."""
        async with asyncio.timeout(timeout_s):
            while len(self._received) < (end := 2 + int.from_bytes(self._received[:2])):
                if not (data := await self._connection.read()):
                    return b""
                self._received += data
        message = bytes(self._received[2:end])
        del self._received[:end]
        return message

    async def write(self, message: bytes) -> None:
        if message:
            async with asyncio.timeout(IDLE_TIMEOUT_S):
                await self._connection.write(len(message).to_bytes(2) + message)
