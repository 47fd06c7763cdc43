"""The transport: refused credentials, broken connections, time limits, few connections."""

import asyncio
import json
import socket
import ssl
from contextlib import asynccontextmanager

import pytest
from aiohttp import web

from mcs.adapters.kubernetes import transport
from mcs.adapters.kubernetes.cluster import connect
from mcs.adapters.process.clock import SystemClock
from mcs.agent.leader_election import LeaderElector
from mcs.errors import Unreachable
from mcs.kubernetes.kinds import LEASES
from mcs.names import Keys
from mcs.settings import LeaseSettings
from tests.adapters.kubernetes.api_servers import FakeServer, lease, status
from tests.adapters.kubernetes.plugins import Plugin
from tools.cluster.certificates import Authority
from tools.servers.silent_link import SilentLink


async def test_refused_credentials_are_read_again(tmp_path):
    async def answer(request, body):
        if request.headers["Authorization"] != "Bearer second":
            return status(401, "Unauthorized", "Unauthorized")
        return web.json_response(lease("a"))

    server = FakeServer(tmp_path, answer)
    async with server.connected() as cluster:
        server.user = {"token": "second"}
        server.write_kubeconfig()
        assert (await cluster.get(LEASES, "a", namespace="n")).metadata.name == "a"
        await cluster.get(LEASES, "a", namespace="n")

    sent = [headers["Authorization"] for _, _, headers, _ in server.asked]
    assert sent == ["Bearer first", "Bearer second", "Bearer second"]


async def test_requests_refused_together_read_the_credentials_once(tmp_path):
    plugin, together = Plugin(tmp_path, token="first"), asyncio.Barrier(5)

    async def answer(request, body):
        if request.headers["Authorization"] == "Bearer first":
            await together.wait()
            return status(401, "Unauthorized", "Unauthorized")
        return web.json_response(lease("a"))

    async with FakeServer(tmp_path, answer, user=plugin.user).connected() as cluster:
        plugin.gives(token="second")
        async with asyncio.timeout(30), asyncio.TaskGroup() as group:
            for _ in range(together.parties):
                group.create_task(cluster.get(LEASES, "a", namespace="n"))

    assert plugin.runs == 2


async def test_a_client_certificate_renewed_on_disk_is_picked_up(tmp_path):
    authority = Authority(tmp_path)
    served = authority.server("server", ["localhost"], ["127.0.0.1"])
    tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cafile=authority.pair.certificate)
    tls.load_cert_chain(served.certificate, served.key)
    tls.verify_mode = ssl.CERT_REQUIRED
    ours = authority.client("ours", "old")

    async def answer(request, body):
        names = dict(each[0] for each in request.transport.get_extra_info("peercert")["subject"])
        if names["commonName"] == "old":
            return status(401, "Unauthorized", "Unauthorized")
        return web.json_response(lease("a"))

    user = {"client-certificate": str(ours.certificate), "client-key": str(ours.key)}
    trust = {"certificate-authority": str(authority.pair.certificate)}
    server = FakeServer(tmp_path, answer, tls=tls, user=user, cluster=trust)
    async with server.connected() as cluster:
        authority.client("ours", "new")
        assert (await cluster.get(LEASES, "a", namespace="n")).metadata.name == "a"

    assert len(server.asked) == 2


async def test_credentials_that_stay_refused_say_so(tmp_path):
    async def answer(request, body):
        return status(401, "Unauthorized", "Unauthorized")

    server = FakeServer(tmp_path, answer)
    async with server.connected() as cluster:
        with pytest.raises(Unreachable, match="credentials are not accepted") as caught:
            await cluster.get(LEASES, "a", namespace="n")
        with pytest.raises(Unreachable, match="credentials are not accepted"):
            async with cluster.watch(LEASES, since="1"):
                pass

    assert caught.value.code == 401
    assert len(server.asked) == 4


async def test_a_kubeconfig_that_vanished_is_no_crash(tmp_path):
    async def answer(request, body):
        return status(401, "Unauthorized", "Unauthorized")

    server = FakeServer(tmp_path, answer)
    async with server.connected() as cluster:
        server.kubeconfig.unlink()
        with pytest.raises(Unreachable, match="kubeconfig"):
            await cluster.get(LEASES, "a", namespace="n")


async def test_a_context_switched_meanwhile_does_not_lead_to_another_cluster(tmp_path):
    async def refuse(request, body):
        return status(401, "Unauthorized", "Unauthorized")

    async def answer(request, body):
        return web.json_response(lease("a"))

    here, there = FakeServer(tmp_path, refuse), FakeServer(tmp_path, answer)
    async with here.connected() as cluster, there.connected():  # which writes the same kubeconfig
        with pytest.raises(Unreachable, match=rf"leads to .*:{there.port}.*restart"):
            await cluster.get(LEASES, "a", namespace="n")

    assert there.asked == []


async def test_a_connection_that_breaks_is_unreachable(tmp_path):
    async def answer(request, body):
        request.transport.abort()
        return web.Response()

    async with FakeServer(tmp_path, answer).connected() as cluster:
        with pytest.raises(Unreachable, match=r"^create leases n/a at http://127"):
            await cluster.create(LEASES, lease("a"), namespace="n")


async def test_nobody_there_is_unreachable(tmp_path):
    server = FakeServer(tmp_path, None)
    server.port = 1
    server.write_kubeconfig()
    cluster = await connect(str(server.kubeconfig))
    with pytest.raises(Unreachable, match=r"127\.0\.0\.1:1"):
        await cluster.version()
    await cluster.close()


async def test_a_silent_server_is_given_up(tmp_path, monkeypatch):
    monkeypatch.setattr(transport, "REQUEST_TIMEOUT_S", 0.2)
    forever = asyncio.Event()

    async def answer(request, body):
        await forever.wait()

    async with FakeServer(tmp_path, answer).connected() as cluster:
        with pytest.raises(Unreachable, match="no answer in time"):
            await cluster.get(LEASES, "a", namespace="n")
        with pytest.raises(Unreachable, match="no answer in time"):
            async with cluster.watch(LEASES, since="1"):
                pass
        forever.set()


@asynccontextmanager
async def linked(server, link):
    """The server behind a link that can go silent."""
    server.port = link.port
    server.write_kubeconfig()
    cluster = await connect(str(server.kubeconfig))
    try:
        yield cluster
    finally:
        await cluster.close()


@asynccontextmanager
async def watched(folder):
    """A link, a cluster behind it, and a watch there that has no events."""

    async def answer(request, body):
        if "watch" not in request.query:
            return web.json_response(lease("a"))
        response = web.StreamResponse()
        await response.prepare(request)
        return await asyncio.Event().wait()

    server = FakeServer(folder, answer)
    async with (
        server.connected(),
        SilentLink(server.port) as link,
        linked(server, link) as cluster,
        cluster.watch(LEASES, since="1") as events,
    ):
        yield link, cluster, events


async def test_all_leave_connections_that_went_silent(tmp_path, monkeypatch, caplog):
    monkeypatch.setattr(transport, "SILENT_S", 1.0)

    async def answer(request, body):
        if "watch" not in request.query:
            return web.json_response(lease("a"))
        response = web.StreamResponse()
        await response.prepare(request)
        return response if len(server.asked) > 2 else await asyncio.Event().wait()

    server = FakeServer(tmp_path, answer)
    async with server.connected(), SilentLink(server.port) as link, linked(server, link) as cluster:
        async with cluster.watch(LEASES, since="1") as events:
            both = (cluster.get(LEASES, "a", namespace="n") for _ in range(2))
            await asyncio.gather(*both)  # so two connections wait for requests
            link.silence()
            link.heal(forget=True)  # as a load balancer that lost its table
            writing = asyncio.create_task(cluster.create(LEASES, lease("a"), namespace="n"))
            await asyncio.sleep(0)
            async with asyncio.timeout(20):  # far less than the limits of watches and requests
                await cluster.get(LEASES, "a", namespace="n")
                with pytest.raises(Unreachable):
                    await anext(events)
                with pytest.raises(Unreachable):
                    await writing
        await cluster.get(LEASES, "a", namespace="n")

    assert [method for method, *_ in server.asked] == ["GET"] * 5
    assert "answers on new connections only" in caplog.text


async def test_watches_end_after_a_silence_that_nobody_survived(tmp_path, monkeypatch):
    monkeypatch.setattr(transport, "SILENT_S", 1.0)

    async with watched(tmp_path) as (link, cluster, events):
        link.silence()
        with pytest.raises(TimeoutError):  # on an old connection, then on a new one
            await asyncio.wait_for(cluster.get(LEASES, "a", namespace="n"), 2.0)
        link.heal(forget=True)
        await cluster.get(LEASES, "a", namespace="n")
        with pytest.raises(Unreachable):
            await asyncio.wait_for(anext(events), 60)


async def test_who_waits_for_an_event_learns_that_its_connection_was_closed(tmp_path, monkeypatch):
    monkeypatch.setattr(transport, "SILENT_S", 0.5)

    async with watched(tmp_path) as (link, cluster, events):
        waiting = asyncio.ensure_future(anext(events))
        await cluster.get(LEASES, "a", namespace="n")  # so another connection waits for requests
        link.silence()
        link.heal(forget=True)
        await cluster.get(LEASES, "a", namespace="n")
        with pytest.raises(Unreachable, match="closed"):
            await asyncio.wait_for(waiting, 60)


async def test_a_server_that_is_only_slow_keeps_its_connections(tmp_path, monkeypatch):
    monkeypatch.setattr(transport, "SILENT_S", 0.2)
    release = asyncio.Event()

    async def answer(request, body):
        if len(server.asked) == 3:
            release.set()
        await release.wait()
        await asyncio.sleep(0.3)
        return web.json_response(lease("a"))

    server = FakeServer(tmp_path, answer)
    async with server.connected() as cluster:
        writing = asyncio.create_task(cluster.create(LEASES, lease("a"), namespace="n"))
        await cluster.get(LEASES, "a", namespace="n")
        assert (await writing).metadata.name == "a"


async def test_a_peer_that_vanished_is_noticed_within_seconds(tmp_path, monkeypatch):
    opened = []
    connect = asyncio.BaseEventLoop.create_connection

    async def watched(loop, *arguments, sock=None, **options):
        opened.append((sock, sock.getsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT)))
        assert sock.getsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE)
        return await connect(loop, *arguments, sock=sock, **options)

    async def answer(request, body):
        return web.json_response(lease("a"))

    monkeypatch.setattr(asyncio.BaseEventLoop, "create_connection", watched)
    async with FakeServer(tmp_path, answer).connected() as cluster:
        await cluster.get(LEASES, "a", namespace="n")

    assert [limit_ms for _, limit_ms in opened] == [15_000]


async def test_waiting_for_a_connection_costs_no_time_and_watches_none(tmp_path):
    together, most = 0, 0

    async def answer(request, body):
        nonlocal together, most
        if "watch" in request.query:
            response = web.StreamResponse()
            await response.prepare(request)
            return response
        together += 1
        most = max(most, together)
        await asyncio.sleep(0.01)
        together -= 1
        return web.json_response(lease("a"))

    async with FakeServer(tmp_path, answer).connected(connections=3) as cluster:
        async with asyncio.TaskGroup() as group:
            for _ in range(20):
                group.create_task(cluster.get(LEASES, "a", namespace="n"))
        watches = [cluster.watch(LEASES, since="1") for _ in range(4)]
        for watch in watches:
            await watch.__aenter__()
        await cluster.get(LEASES, "a", namespace="n")
        for watch in watches:
            await watch.__aexit__(None, None, None)

    assert most == 3


async def test_redirects_are_not_followed(tmp_path):
    async def answer(request, body):
        raise web.HTTPFound("http://127.0.0.1:1/elsewhere")

    server = FakeServer(tmp_path, answer)
    async with server.connected() as cluster:
        with pytest.raises(Exception, match="302"):
            await cluster.get(LEASES, "a", namespace="n")

    assert len(server.asked) == 1


async def test_a_leader_keeps_its_lease_when_its_connections_go_silent(tmp_path, monkeypatch):
    monkeypatch.setattr(transport, "SILENT_S", 1.0)
    stored, renewals = lease("mcs-agent"), asyncio.Queue()

    async def answer(request, body):
        if request.method == "PATCH":
            stored["spec"] |= json.loads(body)["spec"]
            renewals.put_nowait(request)
        return web.json_response(stored)

    server, settings = FakeServer(tmp_path, answer), LeaseSettings(retry_s=0.1)
    async with server.connected(), SilentLink(server.port) as link, linked(server, link) as cluster:
        elector = LeaderElector(cluster, SystemClock(), Keys(), settings, "me")
        await elector.acquire()
        renewing = asyncio.create_task(elector.renew())
        for _ in range(3):
            link.silence()
            link.heal(forget=True)
            while not renewals.empty():
                renewals.get_nowait()
            for _ in range(2):  # the second one shows that the first had its answer
                await asyncio.wait_for(renewals.get(), 30)
            assert not renewing.done()
        renewing.cancel()
        await asyncio.gather(renewing, return_exceptions=True)
