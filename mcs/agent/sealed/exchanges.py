"""HTTP exchanges between agents, for kubectl's streams and for the gateway.

An exchange is a connection through the tunnel. The serving agent first sends the status and the
headers of the HTTP response, preceded by their length. The body or the upgraded protocol follows.

Agents of earlier releases have no tunnel. Exchanges with them use `mcs.agent.sealed.streams`.
"""

from __future__ import annotations

import asyncio
import contextlib
import functools
from collections.abc import Callable
from typing import Final

import msgspec

from mcs.agent.sealed.streams import MAX_STREAMS, SealedStreams, StreamHandler
from mcs.errors import NoAnswer, NoResponders, Refused, Unavailable
from mcs.log.joins import find_public_key
from mcs.ports import (
    Clock,
    DuplexConnection,
    EventLog,
    HttpExchange,
    HttpResponse,
    MessageBus,
    Sealing,
)
from mcs.tunnel.limits import TunnelLimits
from mcs.tunnel.tunnels import RESPONSE_TIMEOUT_S, Tunnels

TOPIC: Final = "pods"
MAX_HEAD_BYTES: Final = 128 * 1024
_LENGTH_BYTES: Final = 4


class AgentExchanges:
    """The client and server that the agent of the cluster `name` uses for HTTP exchanges.

    `bus` should be a dedicated NATS connection, so that large transfers do not delay the log.
    """

    def __init__(
        self,
        name: str,
        *,
        log: EventLog,
        bus: MessageBus,
        sealing: Sealing,
        clock: Clock,
        draw_id: Callable[[], str],
    ) -> None:
        self._name = name
        self._tunnels = Tunnels(
            name,
            "agent",
            bus=bus,
            sealing=sealing,
            clock=clock,
            draw_id=draw_id,
            limits=TunnelLimits(max_connections=MAX_STREAMS),
            find_key=functools.partial(find_public_key, log),
        )
        self._tunnels.add_handler(TOPIC, self._accept)
        self._fallback = SealedStreams(
            name, log=log, requests=bus, sealing=sealing, clock=clock, draw_id=draw_id
        )
        self._handler: StreamHandler | None = None
        self._serving = asyncio.Event()
        self._closing: set[asyncio.Task[None]] = set()

    async def run(self) -> None:
        """Carry the exchanges until cancelled, and then close them."""
        try:
            await self._tunnels.run()
        finally:
            await asyncio.gather(*self._closing)

    async def serve(self, handler: StreamHandler) -> None:
        """Pass the exchanges that other clusters open to `handler`, until cancelled.

        Raises:
            Unavailable: There is no connection to NATS.
        """
        self._handler = handler
        self._serving.set()
        try:
            await self._fallback.serve(handler)
        finally:
            self._serving.clear()
            self._handler = None

    async def open(self, cluster: str, payload: bytes) -> HttpExchange:
        """Open an exchange with the agent of `cluster`, and wait for the HTTP response headers.

        An exchange with this cluster itself is handled within the process.

        Raises:
            Refused: The agent refuses the exchange, for example because it serves too many.
            NoAnswer: The agent does not respond in time.
            Unavailable: The log, which holds the public keys, is unreachable.
        """
        if cluster == self._name:
            if self._handler is None:
                raise NoAnswer("this agent does not accept connections to its pods yet")
            return await self._handler(cluster, payload)
        try:
            # A retry could run the command of a `kubectl exec` twice.
            connection = await self._tunnels.open(cluster, TOPIC, payload, retry=False)
        except NoAnswer as error:
            if not isinstance(error.__cause__, NoResponders):
                raise
            # The agent either has no tunnel or is restarting. The fallback handles both cases.
            return await self._fallback.open(cluster, payload)
        try:
            return await _read_head(cluster, connection)
        except BaseException:
            connection.abort()
            raise

    async def _accept(self, cluster: str, payload: bytes) -> DuplexConnection:
        # A new leader runs the tunnel before its informers have synced.
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(RESPONSE_TIMEOUT_S):
                await self._serving.wait()
        if self._handler is None:
            raise Refused(
                f"the agent of cluster {self._name} does not accept connections to its pods yet: "
                "try again"
            )
        return _ServedExchange(await self._handler(cluster, payload), self._closing)


class _ServedExchange:
    """The exchange with an API server, as the `DuplexConnection` that the tunnel splices."""

    def __init__(self, exchange: HttpExchange, closing: set[asyncio.Task[None]]) -> None:
        self._exchange = exchange
        self._closing = closing
        head = msgspec.msgpack.encode(exchange.response)
        self._head = len(head).to_bytes(_LENGTH_BYTES) + head
        self._has_ended = False

    async def read(self) -> bytes:
        """Return the encoded status and headers at first, and then the body."""
        head, self._head = self._head, b""
        data = head or await self._exchange.read()
        self._has_ended = not data
        return data

    async def write(self, data: bytes) -> None:
        """Pass the client's data on, if the connection was upgraded."""
        if self._exchange.response.upgraded and not self._has_ended:
            # A command can exit while the client still sends input. The rest of its output must
            # reach the client anyway, so only a failed read ends the exchange.
            with contextlib.suppress(Unavailable):
                await self._exchange.write(data)

    async def finish_writing(self) -> None:
        """End the exchange, because a client finishes writing only by closing it."""
        if not self._has_ended:
            self.abort()
            raise Unavailable("the client has closed the exchange")

    async def close(self) -> None:
        """Close the connection to the API server."""
        await self._exchange.close()

    def abort(self) -> None:
        """Close the connection to the API server in the background."""
        task = asyncio.create_task(self._exchange.close())
        self._closing.add(task)
        task.add_done_callback(self._closing.discard)


class _OpenedExchange:
    """The client side of an exchange, as an `HttpExchange`."""

    def __init__(self, connection: DuplexConnection, response: HttpResponse, body: bytes) -> None:
        self.response = response
        self._connection = connection
        self._body = body

    async def read(self) -> bytes:
        """Return the next chunk of data, or an empty result when the exchange has ended."""
        body, self._body = self._body, b""
        return body or await self._connection.read()

    async def write(self, data: bytes) -> None:
        """Send data."""
        await self._connection.write(data)

    async def close(self) -> None:
        """Close the exchange in both agents."""
        await self._connection.close()


async def _read_head(cluster: str, connection: DuplexConnection) -> _OpenedExchange:
    """Read the status and headers from a new connection, and return the exchange."""
    received = bytearray()
    try:
        while len(received) < (end := _LENGTH_BYTES + int.from_bytes(received[:_LENGTH_BYTES])):
            if end > MAX_HEAD_BYTES or not (data := await connection.read()):
                raise Unavailable("the HTTP headers are incomplete or too long")
            received += data
        response = msgspec.msgpack.decode(received[_LENGTH_BYTES:end], type=HttpResponse)
    except (Unavailable, ValueError, RecursionError) as error:
        raise NoAnswer(f"cluster {cluster} sent no valid response: {error}") from error
    return _OpenedExchange(connection, response, bytes(received[end:]))
