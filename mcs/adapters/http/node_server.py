"""Servers for the kubelet API of virtual nodes, and plain TCP listeners for the gateway.

Each virtual node has its own HTTPS port, like a kubelet. Virtual nodes take ports from the start of
the port range, and the gateway takes them from its end.
"""

from __future__ import annotations

import asyncio
import contextlib
import ipaddress
import logging
import ssl
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping, Sequence
from collections.abc import Set as AbstractSet
from typing import Any, Final

import h11

from mcs.adapters.http.exchange import READ_BYTES, HttpConnection
from mcs.adapters.http.node_certificate import NodeCertificate
from mcs.adapters.http.server_tls import create_server_context
from mcs.adapters.tcp import SystemTcpNetwork
from mcs.errors import BadSettings, Unavailable
from mcs.kubernetes.nodes.remote_command import ExitStatusTracker, protocol_sends_exit_status
from mcs.kubernetes.nodes.virtual_nodes import KUBELET_PORT_COUNT
from mcs.ports import DuplexConnection, HttpExchange, HttpRequest, HttpResponse

# Virtual nodes and the gateway's Services get their ports from the same range. This many ports at
# the start of the range are reserved for virtual nodes, so that users cannot take all ports by
# creating many Services.
RESERVED_NODE_PORTS: Final = 200
# This timeout applies to the TLS handshake, and separately to the request headers.
HEADER_TIMEOUT_S: Final = 10.0
# An agent that shuts down has this long to send an error to each connected client.
SHUTDOWN_NOTICE_S: Final = 1.0
# At most this many connections to one virtual node are allowed to wait for a response.
MAX_PENDING_CONNECTIONS: Final = 512
_NO_FREE_PORT: Final = (
    "no port is free for virtual nodes and Services: choose another port range with --node-port"
)

KubeletHandler = Callable[[str, HttpRequest, Mapping[str, Any] | None], Awaitable[HttpExchange]]
"""A handler for kubelet API requests. It takes the node name, request and client certificate."""

_logger = logging.getLogger(__name__)


class TcpNodeServers:
    """An implementation of `mcs.ports.NodeServers` that listens on a range of TCP ports.

    Args:
        address: The IP address to listen on.
        first_port: The start of the port range. Each virtual node gets the lowest free port.
        certificate: The path of a serving certificate that the administrator provides, if any.
        key: The path of the certificate's private key.

    Attributes:
        renewable_certificate: The certificate in use, or None if it comes from a file.
    """

    def __init__(
        self, address: str, first_port: int, *, certificate: str = "", key: str = ""
    ) -> None:
        try:
            self.address = str(ipaddress.ip_address(address))
        except ValueError as error:
            raise BadSettings(f"--node-address {address!r} is not an IP address") from error
        last_port = min(first_port + KUBELET_PORT_COUNT - 1, 65_535)
        # The dict is an ordered set of the free ports, highest first. A released port goes to the
        # end, so that the gateway does not immediately reuse it for another Service.
        self._free_ports = dict.fromkeys(range(last_port, first_port - 1, -1))
        self._node_ports = set(range(first_port, first_port + RESERVED_NODE_PORTS))
        self._certificate = certificate
        self._key = key
        self.renewable_certificate = None if certificate else NodeCertificate(self.address)

    @contextlib.asynccontextmanager
    async def serve(self, node: str, answer: KubeletHandler, client_ca: str) -> AsyncIterator[int]:
        """Serve the kubelet API of a virtual node while the context is open.

        Args:
            node: The name of the virtual node.
            answer: The handler for requests.
            client_ca: The PEM certificates of the CAs that sign the client certificates of API
                servers.

        Yields:
            The port that the server listens on.

        Raises:
            BadSettings: No port is free, or a certificate is invalid.
        """

        async def accept(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            connection = HttpConnection(reader, writer, h11.SERVER)
            task = asyncio.current_task()
            assert task is not None
            connections.add(task)
            waiting[task] = None
            # If too many connections are waiting for a response, close the oldest of them.
            # Otherwise, idle clients could hold all connections and block the server.
            if len(waiting) > MAX_PENDING_CONNECTIONS:
                next(iter(waiting)).cancel()
            peer = writer.get_extra_info("ssl_object").getpeercert()

            async def handle(request: HttpRequest) -> HttpExchange:
                exchange = await answer(node, request, peer or None)
                waiting.pop(task, None)
                return exchange

            try:
                await _handle_request(connection, handle)
            except (Unavailable, TimeoutError) as error:
                reason = str(error) or "the client sent no request in time"
                _logger.debug("connection to virtual node %s ended: %s", node, reason)
            except asyncio.CancelledError:
                # Swallow the cancellation, because asyncio logs a cancelled connection handler as
                # an error.
                pass
            finally:
                connections.discard(task)
                waiting.pop(task, None)
                await connection.close()

        connections: set[asyncio.Task[Any]] = set()
        # The dict is an ordered set of the connections without a response, oldest first.
        waiting: dict[asyncio.Task[Any], None] = {}
        port, server = await self._listen(
            accept, sorted(self._free_ports), self._create_tls_context(client_ca)
        )
        try:
            yield port
        finally:
            await self._stop(port, server, connections)

    @contextlib.asynccontextmanager
    async def listen(
        self,
        accept: Callable[[DuplexConnection, str], Awaitable[None]],
        *,
        avoid: AbstractSet[int] = frozenset(),
    ) -> AsyncIterator[int]:
        """Accept plain TCP connections for the gateway while the context is open.

        Args:
            accept: The handler for a connection, which also receives the client's IP address. The
                connection is closed when the handler returns, and reset if it raises an exception.
            avoid: Ports to use only if no other port is free.

        Yields:
            The port that the server listens on.

        Raises:
            BadSettings: No port is free.
        """
        free = [port for port in self._free_ports if port not in self._node_ports]
        network = SystemTcpNetwork(self.address)
        async with contextlib.AsyncExitStack() as stack:
            for port in sorted(free, key=avoid.__contains__):
                try:
                    await stack.enter_async_context(network.listen(port, accept))
                except BadSettings:
                    # Another program is using this port.
                    continue
                del self._free_ports[port]
                stack.callback(self._free_ports.setdefault, port)
                yield port
                return
        raise BadSettings(_NO_FREE_PORT)

    async def _stop(
        self, port: int, server: asyncio.Server, connections: set[asyncio.Task[Any]]
    ) -> None:
        server.close()
        for task in connections:
            task.cancel()
        await asyncio.gather(*connections, return_exceptions=True)
        self._free_ports[port] = None

    async def _listen(
        self,
        accept: Callable[..., Awaitable[None]],
        ports: Sequence[int],
        tls: ssl.SSLContext,
    ) -> tuple[int, asyncio.Server]:
        """Start a server on the first available port, and return the port and the server."""
        for port in ports:
            try:
                server = await asyncio.start_server(
                    accept,
                    self.address,
                    port,
                    ssl=tls,
                    limit=READ_BYTES,
                    ssl_handshake_timeout=HEADER_TIMEOUT_S,
                )
            except OSError:
                # Another program is using this port.
                continue
            self._free_ports.pop(port, None)
            return port, server
        raise BadSettings(_NO_FREE_PORT)

    def _create_tls_context(self, client_ca: str) -> ssl.SSLContext:
        context = create_server_context()
        try:
            if client_ca:
                context.load_verify_locations(cadata=client_ca)
                # A client certificate is optional, because clients can also authenticate with a
                # bearer token.
                context.verify_mode = ssl.CERT_OPTIONAL
            if self.renewable_certificate is None:
                context.load_cert_chain(self._certificate, self._key)
            else:
                self.renewable_certificate.attach(context)
        except (OSError, ValueError) as error:
            raise BadSettings(
                f"cannot load the TLS certificates for virtual nodes: {error}"
            ) from error
        return context


async def _handle_request(
    client: HttpConnection, answer: Callable[[HttpRequest], Awaitable[HttpExchange]]
) -> None:
    """Handle one request, then relay data between the client and the upstream connection."""
    async with asyncio.timeout(HEADER_TIMEOUT_S):
        request = await client.read_request()
    if request is None:
        return
    upstream = await answer(request)
    try:
        await client.send_response(_filter_headers(upstream.response))
        to_client = asyncio.create_task(_relay_response(upstream, client))
        # On an upgraded connection, forward the client's data to the upstream server. On any other
        # connection, the client sends nothing after its request. In that case, wait for the client
        # to disconnect, so that the log stream of `kubectl logs --follow` is closed when kubectl
        # exits.
        from_client = asyncio.create_task(
            _copy_bytes(client, upstream)
            if upstream.response.upgraded
            else client.wait_for_disconnect()
        )
        try:
            await asyncio.wait({to_client, from_client}, return_when=asyncio.FIRST_COMPLETED)
        finally:
            for task in (to_client, from_client):
                task.cancel()
            await asyncio.gather(to_client, from_client, return_exceptions=True)
    finally:
        # Close the client first, because closing an unresponsive upstream can take a while.
        await client.close()
        await upstream.close()


async def _relay_response(upstream: HttpExchange, client: HttpConnection) -> None:
    """Copy the upstream response to the client, and report an error if it is interrupted."""
    status = ExitStatusTracker() if protocol_sends_exit_status(client.response.headers) else None
    try:
        while data := await upstream.read():
            await client.write(status.feed(data) if status else data)
        failure = "the connection to the container broke" if status else ""
    except Unavailable as error:
        failure = str(error)
    except asyncio.CancelledError:
        async with asyncio.timeout(SHUTDOWN_NOTICE_S):
            await _end_response(client, status, "the agent that served it has stopped")
        raise
    await _end_response(client, status, failure)


async def _end_response(
    client: HttpConnection, status: ExitStatusTracker | None, failure: str
) -> None:
    """End the HTTP response, and send the client an error message if it was cut short.

    Args:
        client: The connection to the client.
        status: The tracker of the exit status, if the stream belongs to a command.
        failure: Why the response is incomplete, or an empty string if it is complete.
    """
    if status:
        await client.write(status.build_failure_frame(f"the command's connection ended: {failure}"))
    elif failure and not client.response.upgraded:
        await client.write(f"\nmcs: the stream ends here: {failure}\n".encode())
    await client.end_body()


async def _copy_bytes(origin: HttpExchange, sink: HttpExchange) -> None:
    """Copy bytes from one connection to another until the origin reaches its end.

    Raises:
        Unavailable: One of the connections broke.
    """
    while data := await origin.read():
        await sink.write(data)


def _filter_headers(response: HttpResponse) -> HttpResponse:
    """Return the upstream's status with only those headers that the client should receive.

    Unless the connection is upgraded, only the content type is forwarded. The length of the body is
    unknown, and the connection closes after it.
    """
    if response.upgraded:
        return response
    kept = tuple(header for header in response.headers if header[0].lower() == "content-type")
    return HttpResponse(response.status, (*kept, ("connection", "close")))
