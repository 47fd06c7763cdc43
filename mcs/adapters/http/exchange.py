"""HTTP/1.1 client and server connections that support protocol upgrades, based on h11.

kubectl's streams (exec, attach and port-forward) are HTTP requests that upgrade to SPDY or
WebSocket. After the upgrade, this module passes the bytes through without parsing them.
"""

from __future__ import annotations

import asyncio
import contextlib
import socket
from typing import Final

import h11

from mcs.adapters.http.chunked import ChunkedDecoder
from mcs.errors import Unavailable
from mcs.ports import HttpRequest, HttpResponse

READ_BYTES: Final = 256 * 1024
# When a connection is closed, the peer has this long to receive the buffered data.
_CLOSE_S: Final = 1.0
# A chunked body that trickles in is read at most once in this interval. Passing on each line of a
# log separately would cost both agents and NATS more CPU time than the line itself.
_BATCH_S: Final = 0.02
_BATCH_BYTES: Final = 64 * 1024


class TcpConnection:
    """An implementation of `mcs.ports.Connection` on top of asyncio streams."""

    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self._reader = reader
        self._writer = writer

    async def read(self) -> bytes:
        """Return the next received bytes, or empty bytes once the peer has closed the connection.

        Raises:
            Unavailable: The connection broke.
        """
        try:
            return await self._reader.read(READ_BYTES)
        except OSError as error:
            raise Unavailable(f"the connection broke: {error}") from error

    async def write(self, data: bytes) -> None:
        """Send bytes, and wait until the write buffer can accept more.

        Raises:
            Unavailable: The connection broke.
        """
        try:
            self._writer.write(data)
            await self._writer.drain()
        except OSError as error:
            raise Unavailable(f"the connection broke: {error}") from error

    async def close(self) -> None:
        """Close the connection, and abort it if the peer does not finish within a second."""
        self._writer.close()
        with contextlib.suppress(OSError, TimeoutError):
            async with asyncio.timeout(_CLOSE_S):
                # `wait_closed` awaits one future that all callers of `close` share. Shield that
                # future, so that one caller's timeout does not cancel it for the other callers.
                await asyncio.shield(self._writer.wait_closed())
                return
        self._writer.transport.abort()


class HttpConnection(TcpConnection):
    """The client or server end of a connection that carries a single HTTP request.

    Attributes:
        response: The status and headers of the response. It is set once they are sent or received.
    """

    response: HttpResponse

    def __init__(
        self,
        reader: asyncio.StreamReader,
        writer: asyncio.StreamWriter,
        role: type[h11.CLIENT | h11.SERVER],
    ) -> None:
        super().__init__(reader, writer)
        self._http = h11.Connection(role)
        self._socket = writer.get_extra_info("socket")
        # The bytes of an upgraded protocol or of a chunked body that arrived together with the HTTP
        # headers.
        self._trailing_data: bytes | None = None
        self._upgraded = False
        self._body_ended = False
        self._chunks: ChunkedDecoder | None = None
        self._next_batch_s = 0.0

    async def read_request(self) -> HttpRequest | None:
        """Read the request line and headers, or return None if the client disconnects first.

        Raises:
            Unavailable: The connection broke, or the client sent invalid HTTP.
        """
        event = await self._read_event()
        if not isinstance(event, h11.Request):
            return None
        headers = tuple((key.decode(), value.decode("latin-1")) for key, value in event.headers)
        return HttpRequest(event.method.decode(), event.target.decode("latin-1"), headers)

    async def send_request(self, request: HttpRequest) -> None:
        """Send a request without a body, and read the status and headers of the response.

        Raises:
            Unavailable: The connection broke before the response arrived.
        """
        head = h11.Request(
            method=request.method, target=request.target, headers=list(request.headers)
        )
        await self._send(head, h11.EndOfMessage())
        event = await self._read_event()
        # Skip interim responses, except for 101 (Switching Protocols), which is the final one for
        # an upgrade.
        while isinstance(event, h11.InformationalResponse) and event.status_code != 101:
            event = await self._read_event()
        if not isinstance(event, h11.InformationalResponse | h11.Response):
            raise Unavailable("the server closed the connection without sending a response")
        headers = tuple((key.decode(), value.decode("latin-1")) for key, value in event.headers)
        self._set_response(HttpResponse(event.status_code, headers))
        # h11 accepts no transfer coding other than "chunked".
        has_body = request.method != "HEAD" and event.status_code not in (101, 204, 304)
        if has_body and any(key == "transfer-encoding" for key, _ in headers):
            self._chunks = ChunkedDecoder()
            self._trailing_data = self._http.trailing_data[0]

    async def send_response(self, response: HttpResponse) -> None:
        """Send the status and headers of a response.

        Raises:
            Unavailable: The connection broke.
        """
        event_type = h11.InformationalResponse if response.upgraded else h11.Response
        await self._send(event_type(status_code=response.status, headers=list(response.headers)))
        self._set_response(response)

    async def read(self) -> bytes:
        """Return the next bytes of the body, or raw bytes after a protocol upgrade.

        Empty bytes mean that the body or the upgraded connection has ended.

        Raises:
            Unavailable: The connection broke.
        """
        if self._upgraded:
            if self._trailing_data:
                data, self._trailing_data = self._trailing_data, None
                return data
            return await super().read()
        if self._chunks is not None:
            return await self._read_chunks(self._chunks)
        if not self._body_ended:
            event = await self._read_event()
            if isinstance(event, h11.Data):
                return bytes(event.data)
            self._body_ended = True
        return b""

    async def write(self, data: bytes) -> None:
        """Send a part of the body, or raw bytes if the connection was upgraded.

        Raises:
            Unavailable: The connection broke.
        """
        if self._upgraded:
            await super().write(data)
        else:
            await self._send(h11.Data(data=data))

    async def end_body(self) -> None:
        """Send the end of the body, unless the connection was upgraded.

        Raises:
            Unavailable: The connection broke.
        """
        if not self._upgraded:
            await self._send(h11.EndOfMessage())

    async def wait_for_disconnect(self) -> None:
        """Wait until the peer closes the connection, discarding any data that it sends."""
        with contextlib.suppress(Unavailable):
            while await super().read():
                pass

    async def _read_chunks(self, chunks: ChunkedDecoder) -> bytes:
        """Return the data of all chunks that have arrived, or empty bytes after the last chunk."""
        loop = asyncio.get_running_loop()
        while not chunks.ended:
            chunks.check()
            received, self._trailing_data = self._trailing_data, None
            if not received:
                if (wait_s := self._next_batch_s - loop.time()) > 0:
                    await self._collect_batch(wait_s)
                if not (received := await super().read()):
                    raise Unavailable("the connection broke: the HTTP body is incomplete")
                self._next_batch_s = loop.time() + _BATCH_S if len(received) < _BATCH_BYTES else 0.0
            if data := chunks.feed(received):
                return data
        return b""

    async def _collect_batch(self, wait_s: float) -> None:
        """Wait, and keep the kernel from waking this process for each small packet meanwhile."""
        self._set_low_water_mark(_BATCH_BYTES)
        try:
            await asyncio.sleep(wait_s)
        finally:
            self._set_low_water_mark(1)

    def _set_low_water_mark(self, size_bytes: int) -> None:
        with contextlib.suppress(OSError):
            self._socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVLOWAT, size_bytes)

    def _set_response(self, response: HttpResponse) -> None:
        self.response = response
        self._upgraded = response.upgraded
        if self._upgraded:
            self._trailing_data = self._http.trailing_data[0]

    async def _read_event(self) -> object:
        """Return the next h11 event, reading from the socket as needed."""
        try:
            while (event := self._http.next_event()) is h11.NEED_DATA:
                self._http.receive_data(await super().read())
        except h11.RemoteProtocolError as error:
            raise Unavailable(f"the connection broke: {error}") from error
        return event

    async def _send(self, *events: h11.Event) -> None:
        await super().write(b"".join(self._http.send(event) or b"" for event in events))
