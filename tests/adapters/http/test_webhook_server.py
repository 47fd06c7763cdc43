"""Tests for the HTTPS server of the admission webhooks."""

import asyncio
import contextlib
import os
import socket

import aiohttp
import pytest

from mcs.admission.pod_review import review_pod
from mcs.errors import BadSettings
from mcs.kubernetes.kinds import CERTIFICATE, KEY
from mcs.names import Keys
from tests.support.webhook_servers import material, post, serving, trusting


async def test_the_server_presents_a_certificate_signed_by_its_ca():
    data = material()

    async with serving(data) as (_, url):
        assert await post(f"{url}/mutate", b"hello", trusting(data)) == (200, b"hello")
        with pytest.raises(aiohttp.ClientConnectorCertificateError):
            await post(f"{url}/mutate", b"hello", trusting(material()))


async def test_the_webhook_server_is_reachable_over_ipv6():
    data = material(["::1"])

    async with serving(data) as (server, _):
        url = f"https://[::1]:{server.url_port}/mutate"
        assert await post(url, b"hello", trusting(data)) == (200, b"hello")


async def test_the_webhook_server_serves_only_registered_paths():
    data, asked = material(), []

    def answer(body):
        asked.append(body)
        return 200, body

    async with serving(data, answer, paths=["/mutate/3f9c"]) as (_, url):
        assert await post(f"{url}/mutate/3f9c?timeout=10s", b"x", trusting(data)) == (200, b"x")
        for guessed in ("", "/", "/3f9", "/3f9c/"):
            assert (await post(f"{url}/mutate{guessed}", b"forged", trusting(data)))[0] == 404

    assert asked == [b"x"]


async def test_the_webhook_server_serves_a_health_endpoint():
    data = material()

    async with serving(data) as (_, url), aiohttp.ClientSession() as session:
        async with session.get(f"{url}/healthz", ssl=trusting(data)) as answer:
            assert answer.status == 200
        async with session.get(f"{url}/mutate", ssl=trusting(data)) as answer:
            assert answer.status == 405


async def test_the_certificate_can_be_replaced_while_the_server_runs():
    old, new = material(), material()

    async with serving(old) as (server, url):
        port = server.url_port
        await server.serve_with_certificate(new[CERTIFICATE], new[KEY])

        assert server.url_port == port
        assert (await post(f"{url}/mutate", b"x", trusting(new)))[0] == 200
        with pytest.raises(aiohttp.ClientConnectorCertificateError):
            await post(f"{url}/mutate", b"x", trusting(old))


@pytest.mark.parametrize("certificate", [b"", b"nonsense"])
async def test_the_webhook_server_keeps_its_old_certificate_if_the_new_certificate_is_invalid(
    certificate,
):
    data = material()

    async with serving(data) as (server, url):
        with pytest.raises(BadSettings):
            await server.serve_with_certificate(certificate, data[KEY])
        with pytest.raises(BadSettings):
            await server.serve_with_certificate(data[CERTIFICATE], material()[KEY])

        assert (await post(f"{url}/mutate", b"x", trusting(data)))[0] == 200


async def test_the_webhook_server_refuses_a_request_body_above_the_size_limit():
    data = material()

    async with serving(data, body_max=1000) as (_, url):
        assert (await post(f"{url}/mutate", b"x" * 1000, trusting(data)))[0] == 200
        assert (await post(f"{url}/mutate", b"x" * 1001, trusting(data)))[0] == 413


@pytest.mark.parametrize(("isolated", "status"), [(["/queries"], b"200"), ([], b"408")])
async def test_large_requests_for_an_isolated_path_do_not_displace_other_requests(isolated, status):
    data = material()
    tls, limits = trusting(data), {"body_max": 1000, "bodies_max": 1000, "isolated": isolated}

    async with serving(data, paths=["/mutate", "/queries"], **limits) as (server, url):
        reader, writer = await asyncio.open_connection("127.0.0.1", server.url_port, ssl=tls)
        writer.write(b"POST /mutate HTTP/1.1\r\nHost: a\r\nContent-Length: 2\r\n\r\nx")
        assert (await post(f"{url}/queries", b"x" * 1000, tls))[0] == 200
        writer.write(b"x")
        assert (await reader.readline()).split()[1] == status
        writer.close()


async def test_the_webhook_server_closes_its_oldest_connections_at_the_connection_limit():
    data = material()
    tls = trusting(data)

    async with serving(data, connections_max=3) as (server, url):
        opened = [
            await asyncio.open_connection("127.0.0.1", server.url_port, ssl=tls) for _ in range(5)
        ]
        for reader, _ in opened[:2]:
            with contextlib.suppress(ConnectionResetError):
                assert await reader.read() == b""
        assert (await post(f"{url}/mutate", b"x", tls))[0] == 200
        for _, writer in opened:
            writer.close()


async def test_malformed_json_gets_a_400_and_the_server_keeps_working():
    data = material()

    async with serving(data, lambda body: review_pod(body, Keys())) as (_, url):
        assert (await post(f"{url}/mutate", b"{", trusting(data)))[0] == 400
        good = b'{"request": {"uid": "r", "object": {}}}'
        assert (await post(f"{url}/mutate", good, trusting(data)))[0] == 200


async def test_an_exception_in_a_handler_gets_a_500_and_the_server_keeps_working():
    data = material()

    def answer(body):
        if body == b"bug":
            raise RuntimeError("bug")
        return 200, body

    async with serving(data, answer) as (_, url):
        assert (await post(f"{url}/mutate", b"bug", trusting(data)))[0] == 500
        assert (await post(f"{url}/mutate", b"x", trusting(data)))[0] == 200


async def test_concurrent_requests_each_get_their_own_response():
    data = material()

    async with serving(data) as (_, url):
        answers = await asyncio.gather(
            *(post(f"{url}/mutate", b"%d" % number, trusting(data)) for number in range(50))
        )

    assert answers == [(200, b"%d" % number) for number in range(50)]


def request_without_closing(port, tls):
    """Send a request, and return the socket without closing the TLS session."""
    with tls.wrap_socket(
        socket.create_connection(("127.0.0.1", port)), server_hostname="localhost"
    ) as made:
        made.sendall(b"GET /healthz HTTP/1.1\r\nHost: localhost\r\n\r\n")
        assert made.recv(1000).startswith(b"HTTP/1.1 200")
        return socket.socket(fileno=os.dup(made.fileno()))


def read_until_closed(bare):
    with bare:
        bare.settimeout(10.0)
        while bare.recv(1000):
            pass


async def test_on_shutdown_the_webhook_server_aborts_connections_that_send_no_tls_close_notify():
    data = material()

    async with serving(data) as (server, _):
        bare = await asyncio.to_thread(request_without_closing, server.url_port, trusting(data))

    await asyncio.to_thread(read_until_closed, bare)


async def test_idle_connections_are_closed_at_shutdown():
    data = material()

    async with aiohttp.ClientSession() as session:
        async with serving(data) as (_, url):
            for _ in range(2):
                async with session.get(f"{url}/healthz", ssl=trusting(data)) as answer:
                    assert await answer.text() == "ok"

        with pytest.raises(aiohttp.ClientConnectorError):
            await session.get(f"{url}/healthz", ssl=trusting(data))
