"""The web UI's server limits concurrent requests, and no client can keep a slot for ever."""

import asyncio
import contextlib
import functools

import aiohttp
import pytest

from mcs.adapters.http import request_slots
from mcs.adapters.http.request_bodies import RequestBodyReader
from mcs.ui import server as server_module
from mcs.ui.server import serve_web_ui
from tools.polling import eventually

ROUTES = [("GET", "/api/usage"), ("POST", "/api/ask"), ("GET", "/api/live")]
LARGER_THAN_SOCKET_BUFFERS = 32 * 2**20


@pytest.fixture(autouse=True)
def two_slots(monkeypatch):
    for name in ("MAX_STREAMING_REQUESTS", "MAX_LOOKUPS", "MAX_LIVE_CONNECTIONS"):
        monkeypatch.setattr(server_module, name, 2)


class Server:
    """A server whose handlers wait until `proceed` is set, and then send `response`."""

    def __init__(self):
        self.started = 0
        self.proceed = asyncio.Event()
        self.response = b"{}"
        self.writers = []

    async def _look_up(self, _asked):
        self.started += 1
        await self.proceed.wait()
        return self.response

    async def _stream(self, *_request):
        yield await self._look_up({})

    @contextlib.asynccontextmanager
    async def run(self):
        answers = {"usage": self._look_up, "other": self._look_up}
        async with (
            serve_web_ui("127.0.0.1", 0, answers, self._stream, {"ask": self._stream}) as self.port,
            aiohttp.ClientSession(f"http://127.0.0.1:{self.port}") as self.client,
        ):
            try:
                yield self
            finally:
                self.disconnect()

    async def send_headers(self, method, path, *, body_bytes=0):
        """Send a request without its body, and read nothing of the response."""
        reader, writer = await asyncio.open_connection("127.0.0.1", self.port)
        self.writers.append(writer)
        headers = f"Host: localhost\r\nContent-Length: {body_bytes}"
        writer.write(f"{method} {path} HTTP/1.1\r\n{headers}\r\n\r\n".encode())
        return reader

    async def take_all_slots(self, method, path):
        for _ in range(2):
            await self.send_headers(method, path)
        await eventually(lambda: self.started == 2, what="both requests are handled")

    def disconnect(self):
        for writer in self.writers:
            writer.transport.abort()

    async def wait_for_a_slot(self, method, path):
        async def is_admitted():
            started = self.started
            reader = await self.send_headers(method, path)
            status = asyncio.create_task(reader.readline())
            await eventually(lambda: self.started > started or status.done())
            status.cancel()
            return self.started > started

        await eventually(is_admitted, what="a slot is free", timeout_s=10)


@pytest.mark.parametrize(("method", "path"), ROUTES)
async def test_requests_beyond_a_routes_limit_get_429_while_other_routes_are_served(method, path):
    async with Server().run() as server:
        await server.take_all_slots(method, path)

        refused = await server.client.request(method, path)

        assert (refused.status, refused.headers["Retry-After"]) == (429, "5")
        assert (await refused.json())["error"].startswith("mcs ui is busy with 2 ")
        await server.wait_for_a_slot("GET", "/api/other")


async def test_a_post_beyond_the_limit_is_rejected_before_its_body_is_read():
    async with Server().run() as server:
        await server.take_all_slots("POST", "/api/ask")

        reader = await server.send_headers("POST", "/api/ask", body_bytes=3_000_000)

        assert b" 429 " in await reader.readline()


@pytest.mark.parametrize(("method", "path"), ROUTES)
async def test_a_client_that_disconnects_no_longer_counts_towards_the_request_limit(method, path):
    async with Server().run() as server:
        await server.take_all_slots(method, path)

        server.disconnect()

        await server.wait_for_a_slot(method, path)


@pytest.mark.parametrize(("method", "path"), ROUTES)
async def test_a_client_that_never_reads_its_response_stops_counting_towards_the_request_limit(
    monkeypatch, method, path
):
    monkeypatch.setattr(request_slots, "WRITE_S", 0.1)
    async with Server().run() as server:
        await server.take_all_slots(method, path)

        server.response = b" " * LARGER_THAN_SOCKET_BUFFERS
        server.proceed.set()

        await server.wait_for_a_slot(method, path)


async def test_a_request_whose_body_never_arrives_times_out_and_frees_its_request_slot(monkeypatch):
    impatient = functools.partial(RequestBodyReader, read_s=0.1)
    monkeypatch.setattr(server_module, "RequestBodyReader", impatient)
    async with Server().run() as server:
        readers = [await server.send_headers("POST", "/api/ask", body_bytes=9) for _ in range(2)]

        for reader in readers:
            assert b" 408 " in await reader.readline()
        await server.wait_for_a_slot("POST", "/api/ask")


async def test_a_get_request_that_times_out_gets_503(monkeypatch):
    monkeypatch.setattr(server_module, "LOOKUP_TIMEOUT_S", 0.01)
    async with Server().run() as server:
        late = await server.client.get("/api/usage")

        assert late.status == 503
        assert "within 0.01 s" in (await late.json())["error"]
