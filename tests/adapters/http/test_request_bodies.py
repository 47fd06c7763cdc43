"""Tests that half-sent requests use a bounded amount of memory and do not delay other requests."""

import asyncio
import contextlib

import pytest

from mcs.adapters.http.request_bodies import RequestBodyReader
from tests.support.webhook_servers import material, post, serving, trusting

PART = 100_000


@contextlib.asynccontextmanager
async def half_sent(url, tls, count):
    """Start requests that send only half of their bodies, and yield their stream readers."""
    port, opened = int(url.rpartition(":")[2]), []
    try:
        for _ in range(count):
            reader, writer = await asyncio.open_connection("127.0.0.1", port, ssl=tls)
            opened.append((reader, writer))
            head = f"POST /mutate HTTP/1.1\r\nHost: x\r\nContent-Length: {2 * PART}\r\n\r\n"
            writer.write(head.encode() + b"x" * PART)
            await writer.drain()
        yield [reader for reader, _ in opened]
    finally:
        for _, writer in opened:
            writer.close()


async def test_the_oldest_unfinished_requests_are_aborted_at_the_memory_limit():
    data = material()
    tls = trusting(data)

    async with (
        serving(data, body_max=3 * PART, bodies_max=4 * PART) as (_, url),
        half_sent(url, tls, 12) as readers,
    ):
        for reader in readers[:8]:
            assert b" 408 " in await reader.readline()
            # This read returns only when the server closes the connection.
            await reader.read()
        assert await post(f"{url}/mutate", b"x" * PART, tls) == (200, b"x" * PART)


class SlowRequest:
    """A fake request whose body never ends."""

    @property
    def content(self):
        return self

    async def iter_any(self):
        yield b"x"
        await asyncio.Event().wait()


async def test_reading_a_request_body_that_never_ends_times_out():
    bodies = RequestBodyReader(10, 10, read_s=0.01)

    with pytest.raises(Exception, match="Request Timeout"):
        await bodies.read(SlowRequest())

    assert not bodies._sizes
