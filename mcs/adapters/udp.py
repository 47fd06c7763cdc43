"""Requests and responses over UDP.

This module uses sockets directly, because asyncio cannot choose the source address of a datagram.
"""

from __future__ import annotations

import asyncio
import contextlib
import socket
from collections.abc import AsyncIterator, Awaitable, Callable
from typing import Any, Final

from mcs.errors import BadSettings, Unavailable

_MAX_DATAGRAM_BYTES: Final = 65_535
_ANCILLARY_BYTES: Final = 64
# The number of requests that are read before other tasks get their turn.
_BATCH_SIZE: Final = 16
_RECEIVE_BUFFER_BYTES: Final = 1024 * 1024
# Python 3.11 lacks this constant of Linux.
_IP_PKTINFO: Final = getattr(socket, "IP_PKTINFO", 8)


class SystemUdpNetwork:
    """An implementation of `mcs.ports.UdpNetwork` that uses the operating system's sockets."""

    async def exchange(self, address: str, port: int, request: bytes) -> bytes:
        """Send a request, and return the response. See `mcs.ports.UdpNetwork.exchange`."""
        family = socket.AF_INET6 if ":" in address else socket.AF_INET
        try:
            # Each request gets a new socket, because a random port makes responses hard to forge.
            with socket.socket(family, socket.SOCK_DGRAM) as client:
                client.setblocking(False)
                client.connect((address, port))
                client.send(request)
                return await asyncio.get_running_loop().sock_recv(client, _MAX_DATAGRAM_BYTES)
        except OSError as error:
            raise Unavailable(f"cannot reach {address} UDP port {port}: {error}") from error

    @contextlib.asynccontextmanager
    async def listen(
        self, port: int, respond: Callable[[bytes, str], Awaitable[bytes]]
    ) -> AsyncIterator[int]:
        """Respond to requests while the context is open. See `mcs.ports.UdpNetwork.listen`."""
        loop = asyncio.get_running_loop()
        tasks: set[asyncio.Task[None]] = set()

        async def serve(request: bytes, destination: list[Any], client: Any) -> None:
            if response := await respond(request, client[0].removeprefix("::ffff:")):
                # On a host with several addresses, the response must come from the address that
                # received the request. Otherwise, the node would not translate it back.
                with contextlib.suppress(OSError):
                    server.sendmsg([response], destination, 0, client)

        def receive() -> None:
            with contextlib.suppress(OSError):
                for _ in range(_BATCH_SIZE):
                    data, ancillary, _, client = server.recvmsg(
                        _MAX_DATAGRAM_BYTES, _ANCILLARY_BYTES
                    )
                    task = loop.create_task(serve(data, ancillary, client))
                    tasks.add(task)
                    task.add_done_callback(tasks.discard)

        with _bind(port) as server:
            loop.add_reader(server.fileno(), receive)
            try:
                yield server.getsockname()[1]
            finally:
                loop.remove_reader(server.fileno())
                for task in tasks:
                    task.cancel()
                await asyncio.gather(*tasks, return_exceptions=True)


def _bind(port: int) -> socket.socket:
    """Return a socket for all IPv4 and IPv6 addresses, which reports each datagram's destination.

    Raises:
        BadSettings: The port is not available.
    """
    is_dual = socket.has_dualstack_ipv6()
    server = socket.socket(socket.AF_INET6 if is_dual else socket.AF_INET, socket.SOCK_DGRAM)
    try:
        server.setblocking(False)
        server.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, _RECEIVE_BUFFER_BYTES)
        if is_dual:
            server.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 0)
            server.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_RECVPKTINFO, 1)
        else:
            server.setsockopt(socket.IPPROTO_IP, _IP_PKTINFO, 1)
        server.bind(("", port))
    except (OSError, OverflowError) as error:
        server.close()
        raise BadSettings(f"cannot listen on UDP port {port}: {error}") from error
    return server
