"""Connections to a real NATS server through proxies, over WebSockets, and with TLS first."""

import asyncio
import socket
import ssl
from contextlib import asynccontextmanager

import pytest

from mcs.adapters.nats import transports
from mcs.adapters.nats.event_log import connect
from mcs.errors import BadSettings, Unavailable
from tests.proxy import Proxy
from tools.process.free_ports import reserve_port
from tools.servers.nats import NatsServer
from tools.servers.nats_credentials import FederationCredentials

pytestmark = pytest.mark.live

LOGIN = "u:s%3Ap%40%3As@"


@pytest.fixture(autouse=True)
def resolver(monkeypatch):
    """Resolve `direct.test` to loopback, and leave all other names to the proxy."""
    resolve = socket.getaddrinfo

    def resolve_locally(host, *rest, **options):
        if host not in {"direct.test", "127.0.0.1", "::1"}:
            raise socket.gaierror("unknown name")
        return resolve(host.replace("direct.test", "127.0.0.1"), *rest, **options)

    monkeypatch.setattr(socket, "getaddrinfo", resolve_locally)
    for name in ("HTTPS_PROXY", "https_proxy", "NO_PROXY", "no_proxy"):
        monkeypatch.delenv(name, raising=False)


@pytest.fixture
def members(tmp_path):
    return FederationCredentials(tmp_path / "members", ["c1"], ["hidden.test", "direct.test"])


@asynccontextmanager
async def serve(tmp_path, members, mode="tls"):
    """Run NATS, and yield the server and the port for a mode: tls, tls-first or wss."""
    settings, lease = members.configuration(), reserve_port()
    settings["websocket"] = {"host": "127.0.0.1", "port": lease.port, "tls": {**settings["tls"]}}
    settings["tls"]["handshake_first"] = mode == "tls-first"
    async with NatsServer(tmp_path / "nats", configuration=settings) as server:
        yield server, lease.port if mode == "wss" else int(server.url.rpartition(":")[2])
    lease.release()


async def exchange(url, members, timeout_s=30):
    log = await connect(url, credentials=members.credentials, timeout_s=timeout_s)
    await log.connection.flush()
    await log.close()


@pytest.mark.parametrize("mode", ["tls", "tls-first", "wss"])
@pytest.mark.parametrize("scheme", ["http", "socks5", ""])
async def test_a_client_connects_and_reconnects(tmp_path, members, monkeypatch, mode, scheme):
    proxy = Proxy(login=True)
    async with (
        proxy.socks() if scheme == "socks5" else proxy.http(),
        serve(tmp_path, members, mode) as (server, proxy.target),
    ):
        if scheme:
            monkeypatch.setenv("HTTPS_PROXY", f"{scheme}://{LOGIN}127.0.0.1:{proxy.port}")
        address = "hidden.test:443" if scheme else f"direct.test:{proxy.target}"
        log = await connect(
            f"{mode[:3]}://{address}", credentials=members.credentials, timeout_s=30
        )
        lost = asyncio.Event()
        log.connection.on_change.append(lost.set)
        server.kill()
        async with asyncio.timeout(60):
            await lost.wait()
            await server.start()
            await log.connection.connected.wait()
        await log.connection.flush()
        await log.close()

    assert {*proxy.asked} == ({address} if scheme else set())


async def test_a_greeting_that_arrives_with_the_proxys_response_is_not_lost(
    tmp_path, members, monkeypatch
):
    class BufferingProxy(Proxy):
        async def _join(self, reader, writer, place, answer):
            write, held = writer.write, [answer]
            writer.write = lambda data: data and write((held.pop() if held else b"") + data)
            await super()._join(reader, writer, place, b"")

    async with BufferingProxy().http() as proxy, serve(tmp_path, members) as (_, proxy.target):
        monkeypatch.setenv("HTTPS_PROXY", f"127.0.0.1:{proxy.port}")
        await exchange("tls://hidden.test:443", members)


async def test_the_proxy_is_used_if_a_firewall_accepts_the_connection_but_stays_silent(
    tmp_path, members, monkeypatch
):
    async with Proxy().http() as proxy, serve(tmp_path, members) as (_, proxy.target):
        monkeypatch.setenv("HTTPS_PROXY", f"127.0.0.1:{proxy.port}")
        with socket.create_server(("127.0.0.1", 0)) as silent:
            await exchange(f"tls://direct.test:{silent.getsockname()[1]}", members)


@pytest.mark.parametrize("scheme", ["http", "ftp"])
async def test_a_server_that_is_reachable_directly_needs_no_proxy(
    tmp_path, members, monkeypatch, scheme
):
    monkeypatch.setattr("mcs.adapters.nats.transports._HEAD_START_S", 30)
    async with Proxy().http() as proxy, serve(tmp_path, members) as (_, proxy.target):
        monkeypatch.setenv("HTTPS_PROXY", f"{scheme}://127.0.0.1:{proxy.port}")
        await exchange(f"tls://direct.test:{proxy.target}", members)

    assert proxy.asked == []


@pytest.mark.parametrize("host", ["nats", "nats.mcs-nats", "a.b.svc.corp", "excluded.test"])
async def test_services_and_excluded_hosts_never_use_the_proxy(members, monkeypatch, host):
    async with Proxy(login=True).http() as proxy:
        monkeypatch.setenv("HTTPS_PROXY", f"127.0.0.1:{proxy.port}")
        monkeypatch.setenv("NO_PROXY", "excluded.test")
        with pytest.raises(Unavailable, match=r"\(unknown name\)"):
            await exchange(f"tls://{host}:4222", members, 1)


@pytest.mark.parametrize(
    ("scheme", "password", "reason"),
    [
        ("tls", "sesame", "407"),
        ("wss", "sesame", "407"),
        ("tls", "sesame/1", "not a supported proxy URL"),
        ("tls", "[sesame]", "proxy"),
    ],
)
async def test_an_error_names_the_proxy_without_its_password(
    members, monkeypatch, caplog, scheme, password, reason
):
    async with Proxy(login=True).http() as proxy:
        monkeypatch.setenv("HTTPS_PROXY", f"http://u:{password}@127.0.0.1:{proxy.port}")
        with pytest.raises(Unavailable, match=f"direct: unknown name.*{reason}") as caught:
            await exchange(f"{scheme}://hidden.test:443", members, 2)

    assert "sesame" not in f"{caught.value} {caplog.text}"


@pytest.mark.parametrize("mode", ["tls", "tls-first", "wss"])
async def test_the_server_is_verified_behind_a_proxy(tmp_path, members, monkeypatch, mode):
    async with Proxy().http() as proxy, serve(tmp_path, members, mode) as (_, proxy.target):
        monkeypatch.setenv("HTTPS_PROXY", f"127.0.0.1:{proxy.port}")
        with pytest.raises(BadSettings, match="certificate for other host names"):
            await exchange(f"{mode[:3]}://other.test:443", members)


async def test_a_silent_server_is_reported_with_a_reason(members):
    with (
        socket.create_server(("127.0.0.1", 0)) as silent,
        pytest.raises(Unavailable, match=r"\(no response\)"),
    ):
        await exchange(f"tls://127.0.0.1:{silent.getsockname()[1]}", members, 3)


@pytest.mark.usefixtures("each_event_loop")
@pytest.mark.parametrize("scheme", ["http", "https"])
async def test_a_large_message_arrives_without_waiting_for_further_data(
    tmp_path, members, monkeypatch, scheme
):
    """The client lets the kernel collect a large message, of which TLS may already hold a part."""
    files, proxy, received = members.configuration()["tls"], Proxy(), asyncio.Queue()
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(files["cert_file"], files["key_file"])
    monkeypatch.setenv("SSL_CERT_FILE", files["ca_file"])
    async with (
        proxy.http(tls if scheme == "https" else None),
        serve(tmp_path, members) as (_, proxy.target),
    ):
        monkeypatch.setenv("HTTPS_PROXY", f"{scheme}://127.0.0.1:{proxy.port}")
        # uvloop has its own resolver, so use the proxy for a closed port instead of for a name.
        route, closed = transports.find_network_proxy("https://hidden.test"), reserve_port()
        monkeypatch.setattr(transports, "find_network_proxy", lambda _: route)
        url = f"tls://127.0.0.1:{closed.port}"
        log = await connect(url, credentials=members.credentials, timeout_s=30)
        closed.release()
        await log.subscribe("mcs.ctl.a.b.frames", lambda _, data: received.put_nowait(len(data)))
        for size in range(1, 800_000, 19_001):
            await log.publish("mcs.ctl.a.b.frames", bytes(size))
            async with asyncio.timeout(30):
                assert await received.get() == size
        await log.close()
