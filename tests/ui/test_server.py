"""The web UI's server serves files, JSON and events, and rejects requests from other websites."""

import asyncio
import io

import aiohttp
import pytest

from mcs.errors import BadSettings, NoSuchMoment
from mcs.ui.server import serve_web_ui


async def moment(asked):
    if asked.get("at") == "never":
        raise NoSuchMoment("the log has no <b>never</b>")
    return b'{"at":"%b"}' % asked.get("at", "").encode()


async def updates():
    yield b"{}"


async def test_the_server_serves_static_files_json_and_events():
    async with (
        serve_web_ui("127.0.0.1", 0, {"moment": moment}, updates) as port,
        aiohttp.ClientSession(f"http://127.0.0.1:{port}") as client,
    ):
        page = await client.get("/")
        assert page.content_type == "text/html"
        assert "default-src 'none'" in page.headers["Content-Security-Policy"]
        assert (await client.get("/core/api.js")).content_type == "text/javascript"
        assert await (await client.get("/api/moment?at=10m")).json() == {"at": "10m"}
        refused = await client.get("/api/moment?at=never")
        assert (refused.status, refused.content_type) == (400, "application/json")
        assert await refused.json() == {"error": "the log has no <b>never</b>"}
        live = await client.get("/api/live")
        assert await live.content.read() == b"event: now\ndata: {}\n\n"


@pytest.mark.parametrize("address", ["127.0.0.1", "127.0.0.2"])
async def test_a_server_on_loopback_rejects_requests_with_a_non_local_host_header(address):
    """Any website could otherwise read the log through DNS rebinding."""
    async with (
        serve_web_ui(address, 0, {"moment": moment}, updates) as port,
        aiohttp.ClientSession(f"http://{address}:{port}") as client,
    ):
        for host, status in (
            ("localhost:1", 200),
            (f"{address}:{port}", 200),
            ("a:b", 403),
            ("evil.example", 403),
            (f"evil.example:{port}", 403),
        ):
            answer = await client.get("/api/moment", headers={"Host": host})
            assert answer.status == status, host


async def echo(asked, body):
    yield b'{"progress":"1 of 2"}'
    if not body:
        raise BadSettings("<b>nothing</b> was asked")
    yield b'{"answer":"%b%b"}' % (asked["at"].encode(), body)


async def test_a_post_request_streams_its_progress_and_result_as_json_lines():
    async with (
        serve_web_ui("127.0.0.1", 0, {}, updates, {"echo": echo}) as port,
        aiohttp.ClientSession(f"http://127.0.0.1:{port}") as client,
    ):
        answer = await client.post("/api/echo?at=10m", data=b"!")
        assert await answer.read() == b'{"progress":"1 of 2"}\n{"answer":"10m!"}\n'
        refused = await (await client.post("/api/echo")).read()
        assert refused.endswith(b'\n{"error":"<b>nothing</b> was asked"}\n')
        large = io.BytesIO(b"x" * (3 * 2**20 + 1))
        assert (await client.post("/api/echo", data=large)).status == 413
        assert (await client.get("/api/echo")).status == 405


async def test_a_streaming_handler_is_closed_when_the_browser_disconnects():
    closed = asyncio.Event()

    async def endless(_asked, _body):
        try:
            while True:
                yield b"{}"
                await asyncio.sleep(0)
        finally:
            closed.set()

    async with (
        serve_web_ui("127.0.0.1", 0, {}, updates, {"endless": endless}) as port,
        aiohttp.ClientSession(f"http://127.0.0.1:{port}") as client,
    ):
        answer = await client.post("/api/endless")
        await answer.content.readline()
        answer.close()
        async with asyncio.timeout(60):
            await closed.wait()


async def test_cross_origin_api_requests_are_rejected():
    """Another website could not read the responses, but it could keep the machine busy."""
    async with (
        serve_web_ui("127.0.0.1", 0, {"moment": moment}, updates, {"echo": echo}) as port,
        aiohttp.ClientSession(f"http://127.0.0.1:{port}") as client,
    ):
        for headers, status in (
            ({"Sec-Fetch-Site": "same-origin", "Origin": "https://rewritten.example"}, 200),
            ({"Sec-Fetch-Site": "none"}, 200),
            ({"Sec-Fetch-Site": "cross-site"}, 403),
            # This request comes from another port of the same machine.
            ({"Sec-Fetch-Site": "same-site"}, 403),
            ({"Origin": f"http://127.0.0.1:{port}"}, 200),
            ({"Origin": "http://127.0.0.1:1"}, 403),
            ({"Origin": "null"}, 403),
        ):
            asked = await client.post("/api/echo?at=1", data=b"!", headers=headers)
            assert asked.status == status, headers
            assert (await client.get("/api/moment", headers=headers)).status == status, headers
        followed = await client.get("/", headers={"Sec-Fetch-Site": "cross-site"})
        # Links from other websites to the web UI must still work.
        assert followed.status == 200


async def test_the_error_for_a_port_in_use_names_the_port_and_the_option():
    async with serve_web_ui("127.0.0.1", 0, {}, updates) as port:
        with pytest.raises(BadSettings, match=rf"127.0.0.1:{port}: .*--listen"):
            async with serve_web_ui("127.0.0.1", port, {}, updates):
                pass
