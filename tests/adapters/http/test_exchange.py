"""Tests for reading a chunked response body from an `HttpConnection`."""

import asyncio
import socket

import h11
import pytest

from mcs.adapters.http.exchange import HttpConnection
from mcs.errors import Unavailable
from mcs.ports import HttpRequest

LINES = [b"line %d\n" % number for number in range(1000)]
HEAD = b"HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n"
CHUNKS = b"".join(b"%x\r\n%s\r\n" % (len(line), line) for line in LINES)


async def answered_with(server, client, data):
    server.sendall(HEAD + data)
    connection = HttpConnection(*await asyncio.open_connection(sock=client), h11.CLIENT)
    await connection.send_request(HttpRequest("GET", "/log", (("host", "node"),)))
    return connection


@pytest.fixture
def sockets():
    server, client = socket.socketpair()
    with server, client:
        yield server, client


async def test_one_read_returns_all_http_chunks_that_have_arrived(sockets):
    connection = await answered_with(*sockets, CHUNKS)
    assert await connection.read() == b"".join(LINES)
    sockets[0].sendall(b"5\r\nlater\r\n0\r\n\r\n")
    assert [await connection.read() for _ in range(3)] == [b"later", b"", b""]
    await connection.close()


@pytest.mark.parametrize("end", [b"", b"no chunk\r\n"])
async def test_reading_a_truncated_http_body_returns_the_received_data_and_then_fails(sockets, end):
    connection = await answered_with(*sockets, CHUNKS + end)
    sockets[0].shutdown(socket.SHUT_WR)
    assert await connection.read() == b"".join(LINES)
    with pytest.raises(Unavailable, match="the connection broke"):
        await connection.read()
    await connection.close()
