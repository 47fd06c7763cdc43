"""Tests for the kubelet API servers of virtual nodes and the TCP listeners of the gateway."""

import asyncio
import contextlib
import datetime as dt
import ssl

import pytest

from mcs.adapters.certificates import CLIENT_AUTH, build_subject, create_ca, issue_certificate
from mcs.adapters.http import node_server
from mcs.adapters.http.node_server import TcpNodeServers
from mcs.errors import BadSettings, Unavailable
from mcs.ports import HttpResponse
from tests.adapters.http.node_servers import SPDY, UPGRADE, Body, Echo, Node

NOW = dt.datetime.now(dt.UTC)
HEALTH = "GET /healthz HTTP/1.1\r\nHost: n\r\n\r\n"


async def answered(node, text, **options):
    reader, writer = await node.ask(text, **options)
    found = (await reader.read(-1)).decode()
    writer.close()
    return found


async def test_the_node_server_forwards_a_response_body_without_the_upstream_response_headers():
    async with Node(Body(200, b"one\n", b"two\n")) as node:
        found = await answered(node, "GET /containerLogs/default/p/c HTTP/1.1\r\nHost: n\r\n\r\n")

    head, _, body = found.partition("\r\n\r\n")
    assert head.startswith("HTTP/1.1 200")
    assert "text/plain" in head
    assert "secret" not in head
    assert body == "4\r\none\n\r\n4\r\ntwo\n\r\n0\r\n\r\n"
    assert (node.seen[0][0], node.seen[0][2]) == ("mcs-c2", None)


async def test_an_interrupted_pod_log_stream_ends_with_an_error_message():
    async with Node(Body(200, b"one\n", Unavailable("cluster c2 does not answer"))) as node:
        found = await answered(node, "GET /containerLogs/default/p/c HTTP/1.1\r\nHost: n\r\n\r\n")

    assert "mcs: the stream ends here: cluster c2 does not answer" in found


async def test_an_upgraded_connection_passes_bytes_both_ways():
    echo = Echo()
    async with Node(echo) as node:
        reader, writer = await node.ask(UPGRADE + SPDY + "early ")
        head = (await reader.readuntil(b"\r\n\r\n")).decode()
        writer.write(b"and late")
        found = await reader.readexactly(len("early and late"))
        writer.close()
        await asyncio.wait_for(echo.closed.wait(), 30)

    assert head.startswith("HTTP/1.1 101")
    assert "SPDY/3.1" in head
    assert found == b"EARLY AND LATE"


class Command(Body):
    """A fake SPDY stream of a command that returns the given parts."""

    def __init__(self, *parts):
        super().__init__(101, *parts)
        protocol = ("X-Stream-Protocol-Version", "v4.channel.k8s.io")
        self.response = HttpResponse(101, (("upgrade", "SPDY/3.1"), protocol))


OUTPUT = b"\x00\x00\x00\x03\x00\x00\x00\x02hi"
SUCCESS = b"\x00\x00\x00\x01\x00\x00\x00\x02{}"


@pytest.mark.parametrize(
    ("end", "why"),
    [
        ([OUTPUT[:9], Unavailable("c2 does not answer")], "c2 does not answer"),
        ([], "the connection to the container broke"),
        ([SUCCESS], ""),
    ],
)
async def test_an_interrupted_exec_session_reports_a_failure_status(end, why):
    async with Node(Command(OUTPUT, *end)) as node:
        reader, writer = await node.ask(UPGRADE + SPDY)
        _, _, frames = (await reader.read(-1)).partition(b"\r\n\r\n")
        writer.close()

    assert frames.startswith(OUTPUT)
    assert (b'"status":"Failure"' in frames) == bool(why)
    assert why.encode() in frames


async def test_open_exec_sessions_end_with_an_error_when_the_agent_stops():
    class Endless(Command):
        async def read(self):
            return await super().read() or await asyncio.get_running_loop().create_future()

    async with Node(Endless(OUTPUT)) as node:
        reader, writer = await node.ask(UPGRADE + SPDY)
        await reader.readuntil(OUTPUT)
    frames = await reader.read(-1)
    writer.close()

    assert b"the agent that served it has stopped" in frames


async def test_a_client_that_sends_nothing_is_disconnected_without_logging_an_error(
    monkeypatch, caplog
):
    monkeypatch.setattr(node_server, "HEADER_TIMEOUT_S", 0.5)
    async with Node(Body(200, b"ok")) as node:
        reader, writer = await node.ask("")
        assert await reader.read(-1) == b""
        writer.close()
        monkeypatch.setattr(node_server, "HEADER_TIMEOUT_S", 60.0)
        # Once this request is handled, the handler of the first connection has finished.
        assert "200" in await answered(node, HEALTH)

    assert not caplog.records


async def test_idle_clients_do_not_block_other_clients(monkeypatch):
    monkeypatch.setattr(node_server, "MAX_PENDING_CONNECTIONS", 3)
    async with Node(Body(200, b"ok")) as node:
        idle = [await node.ask("") for _ in range(5)]

        assert "200" in await answered(node, HEALTH)
        assert await idle[0][0].read(-1) == b""
        for _, writer in idle:
            writer.close()


async def test_a_client_disconnect_closes_the_upstream_log_stream():
    class Endless(Body):
        async def read(self):
            return await asyncio.get_running_loop().create_future()

    followed = Endless(200)
    async with Node(followed) as node:
        reader, writer = await node.ask("GET /containerLogs/a/b/c HTTP/1.1\r\nHost: n\r\n\r\n")
        await reader.readuntil(b"\r\n\r\n")
        writer.close()
        await asyncio.wait_for(followed.closed.wait(), 30)


async def test_the_node_server_verifies_client_certificates(tmp_path):
    authority = create_ca("clients", NOW, dt.timedelta(days=1))
    stranger = create_ca("others", NOW, dt.timedelta(days=1))
    request = "GET /healthz HTTP/1.1\r\nHost: n\r\n\r\n"
    async with Node(Body(200, b"ok"), authority) as node:
        for number, signer in enumerate((authority, stranger)):
            file = tmp_path / f"{number}.pem"
            pair = issue_certificate(
                signer, build_subject("apiserver"), NOW, dt.timedelta(days=1), usages=[CLIENT_AUTH]
            )
            file.write_bytes(pair.to_key_pem() + pair.to_certificate_pem())
            if signer is stranger:
                with contextlib.suppress(ssl.SSLError, ConnectionError):
                    assert not await answered(node, request, certificate=file)
            else:
                assert "200" in await answered(node, request, certificate=file)

    assert [certificate["subject"] for _, _, certificate in node.seen] == [
        ((("commonName", "apiserver"),),)
    ]


def test_the_address_of_the_node_server_must_be_an_ip_address():
    with pytest.raises(BadSettings, match="--node-address"):
        TcpNodeServers("node.example", 10250)


async def test_the_gateway_accepts_plain_tcp_connections_on_its_own_port():
    async def accept(client, address):
        await client.write(address.encode() + await client.read())

    async with Node(Echo()) as node:
        async with node.servers.listen(accept) as port:
            reader, writer = await asyncio.open_connection("127.0.0.1", port)
            writer.write(b" asks")
            assert await reader.read(-1) == b"127.0.0.1 asks"
            writer.close()
            assert port > node.port
        with pytest.raises(ConnectionRefusedError):
            await asyncio.open_connection("127.0.0.1", port)


async def test_a_released_port_is_not_immediately_reused_for_another_service():
    async with Node(Echo()) as node:
        async with node.servers.listen(None) as first:
            pass
        async with node.servers.listen(None) as second, node.servers.listen(None) as third:
            assert first not in {second, third}


async def test_the_gateway_can_listen_even_if_its_port_range_would_exceed_the_highest_tcp_port():
    async with TcpNodeServers("127.0.0.1", 65_000).listen(None) as port:
        assert port > 65_000


async def test_services_cannot_use_the_ports_reserved_for_virtual_nodes(monkeypatch):
    monkeypatch.setattr(node_server, "KUBELET_PORT_COUNT", 200)

    async with Node(Echo()) as node:
        with pytest.raises(BadSettings, match="no port is free"):
            async with node.servers.listen(None):
                pass


async def test_a_slow_client_receives_all_data_before_the_connection_closes():
    size = 8_000_000

    async def accept(client, _address):
        await client.write(bytes(size))

    async with Node(Echo()) as node, node.servers.listen(accept) as port:
        reader, writer = await asyncio.open_connection("127.0.0.1", port)
        found = 0
        while data := await reader.read(100_000):
            found += len(data)
            await asyncio.sleep(0)
        writer.close()
    assert found == size
