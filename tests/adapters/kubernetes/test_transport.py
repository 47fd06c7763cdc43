"""Tests for rejected credentials, broken connections, timeouts and the concurrency limit."""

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
from tools.servers.partitionable_link import PartitionableLink


async def test_credentials_are_reloaded_after_a_401(tmp_path):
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


async def test_concurrent_401_responses_reload_the_credentials_once(tmp_path):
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


async def test_a_persistent_401_reports_that_the_credentials_are_not_accepted(tmp_path):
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


async def test_a_request_raises_unreachable_if_its_credential_reload_finds_no_kubeconfig(tmp_path):
    async def answer(request, body):
        return status(401, "Unauthorized", "Unauthorized")

    server = FakeServer(tmp_path, answer)
    async with server.connected() as cluster:
        server.kubeconfig.unlink()
        with pytest.raises(Unreachable, match="kubeconfig"):
            await cluster.get(LEASES, "a", namespace="n")


async def test_a_credential_reload_does_not_switch_to_another_cluster(tmp_path):
    async def refuse(request, body):
        return status(401, "Unauthorized", "Unauthorized")

    async def answer(request, body):
        return web.json_response(lease("a"))

    here, there = FakeServer(tmp_path, refuse), FakeServer(tmp_path, answer)
    # The second server overwrites the kubeconfig of the first.
    async with here.connected() as cluster, there.connected():
        with pytest.raises(Unreachable, match=rf"points to .*:{there.port}.*restart"):
            await cluster.get(LEASES, "a", namespace="n")

    assert there.asked == []


async def test_a_request_whose_connection_breaks_raises_unreachable(tmp_path):
    async def answer(request, body):
        request.transport.abort()
        return web.Response()

    async with FakeServer(tmp_path, answer).connected() as cluster:
        with pytest.raises(Unreachable, match=r"^create leases n/a at http://127"):
            await cluster.create(LEASES, lease("a"), namespace="n")


async def test_a_refused_connection_raises_unreachable(tmp_path):
    server = FakeServer(tmp_path, None)
    server.port = 1
    server.write_kubeconfig()
    cluster = await connect(str(server.kubeconfig))
    with pytest.raises(Unreachable, match=r"127\.0\.0\.1:1"):
        await cluster.version()
    await cluster.close()


async def test_requests_to_an_unresponsive_server_time_out(tmp_path, monkeypatch):
    monkeypatch.setattr(transport, "REQUEST_TIMEOUT_S", 0.2)
    forever = asyncio.Event()

    async def answer(request, body):
        await forever.wait()

    async with FakeServer(tmp_path, answer).connected() as cluster:
        with pytest.raises(Unreachable, match="the request timed out"):
            await cluster.get(LEASES, "a", namespace="n")
        with pytest.raises(Unreachable, match="the request timed out"):
            async with cluster.watch(LEASES, since="1"):
                pass
        forever.set()


@asynccontextmanager
async def linked(server, link):
    """Yield a client that reaches the server through a link that can drop all traffic."""
    server.port = link.port
    server.write_kubeconfig()
    cluster = await connect(str(server.kubeconfig))
    try:
        yield cluster
    finally:
        await cluster.close()


@asynccontextmanager
async def watched(folder):
    """Yield a link, a client that uses it, and an open watch without events."""

    async def answer(request, body):
        if "watch" not in request.query:
            return web.json_response(lease("a"))
        response = web.StreamResponse()
        await response.prepare(request)
        return await asyncio.Event().wait()

    server = FakeServer(folder, answer)
    async with (
        server.connected(),
        PartitionableLink(server.port) as link,
        linked(server, link) as cluster,
        cluster.watch(LEASES, since="1") as events,
    ):
        yield link, cluster, events


async def test_one_stalled_read_request_makes_the_client_close_all_its_dead_connections(
    tmp_path, monkeypatch, caplog
):
    monkeypatch.setattr(transport, "RESEND_AFTER_S", 1.0)

    async def answer(request, body):
        if "watch" not in request.query:
            return web.json_response(lease("a"))
        response = web.StreamResponse()
        await response.prepare(request)
        return response if len(server.asked) > 2 else await asyncio.Event().wait()

    server = FakeServer(tmp_path, answer)
    async with (
        server.connected(),
        PartitionableLink(server.port) as link,
        linked(server, link) as cluster,
    ):
        async with cluster.watch(LEASES, since="1") as events:
            both = (cluster.get(LEASES, "a", namespace="n") for _ in range(2))
            # Two concurrent requests leave two idle connections in the pool.
            await asyncio.gather(*both)
            link.silence()
            # This simulates a load balancer that lost its connection table.
            link.heal(forget=True)
            writing = asyncio.create_task(cluster.create(LEASES, lease("a"), namespace="n"))
            await asyncio.sleep(0)
            # This timeout is far shorter than those of watches and requests.
            async with asyncio.timeout(20):
                await cluster.get(LEASES, "a", namespace="n")
                with pytest.raises(Unreachable):
                    await anext(events)
                with pytest.raises(Unreachable):
                    await writing
        await cluster.get(LEASES, "a", namespace="n")

    assert [method for method, *_ in server.asked] == ["GET"] * 5
    assert "responds only on new connections" in caplog.text


async def test_a_read_is_resent_if_an_earlier_read_closes_its_dead_connection(
    tmp_path, monkeypatch
):
    monkeypatch.setattr(transport, "RESEND_AFTER_S", 1.0)

    async def read(delay_s):
        await asyncio.sleep(delay_s)
        return (await cluster.get(LEASES, "a", namespace="n")).metadata.name

    async with watched(tmp_path) as (link, cluster, _):
        # Two concurrent requests leave two idle connections in the pool.
        await asyncio.gather(read(0), read(0))
        link.silence()
        link.heal(forget=True)

        assert await asyncio.gather(read(0), read(0.8)) == ["a", "a"]


@pytest.mark.parametrize("has_started_body", [False, True])
async def test_a_slow_read_is_resent_if_credential_reloads_close_its_connection(
    tmp_path, monkeypatch, has_started_body
):
    monkeypatch.setattr(transport, "RELOAD_INTERVAL_S", 0.0)
    started, finished = asyncio.Event(), asyncio.Event()

    async def answer(request, body):
        if request.headers["Authorization"] != f"Bearer {server.user['token']}":
            return status(401, "Unauthorized", "Unauthorized")
        if started.is_set():
            return web.json_response(lease("a"))
        response = web.StreamResponse()
        if has_started_body:
            await response.prepare(request)
            await response.write(b"{")
        started.set()
        await finished.wait()
        return response

    server = FakeServer(tmp_path, answer, user={"token": "first"})
    async with server.connected() as cluster:
        slow = asyncio.create_task(cluster.get(LEASES, "a", namespace="n"))
        slow.add_done_callback(lambda _: finished.set())
        await started.wait()
        for token in ("second", "third"):
            server.user = {"token": token}
            server.write_kubeconfig()
            await cluster.get(LEASES, "b", namespace="n")

        assert (await slow).metadata.name == "a"


async def test_dead_watches_are_closed_after_a_network_partition_heals(tmp_path, monkeypatch):
    monkeypatch.setattr(transport, "RESEND_AFTER_S", 1.0)

    async with watched(tmp_path) as (link, cluster, events):
        link.silence()
        # The request times out on an old connection, and then on a new one.
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(cluster.get(LEASES, "a", namespace="n"), 2.0)
        link.heal(forget=True)
        await cluster.get(LEASES, "a", namespace="n")
        with pytest.raises(Unreachable):
            await asyncio.wait_for(anext(events), 60)


async def test_reading_from_a_watch_fails_when_the_connection_of_the_watch_is_closed(
    tmp_path, monkeypatch
):
    monkeypatch.setattr(transport, "RESEND_AFTER_S", 0.5)

    async with watched(tmp_path) as (link, cluster, events):
        waiting = asyncio.ensure_future(anext(events))
        # This request leaves an idle connection in the pool.
        await cluster.get(LEASES, "a", namespace="n")
        link.silence()
        link.heal(forget=True)
        await cluster.get(LEASES, "a", namespace="n")
        with pytest.raises(Unreachable, match="closed"):
            await asyncio.wait_for(waiting, 60)


async def test_connections_to_a_slow_but_responsive_server_are_kept(tmp_path, monkeypatch):
    monkeypatch.setattr(transport, "RESEND_AFTER_S", 0.2)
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


async def test_connections_use_keepalive_and_a_short_tcp_user_timeout(tmp_path, monkeypatch):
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


async def test_the_limit_on_concurrent_api_requests_does_not_apply_to_watches(tmp_path):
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


async def test_a_leader_keeps_its_lease_when_its_connections_are_dropped_silently(
    tmp_path, monkeypatch
):
    monkeypatch.setattr(transport, "RESEND_AFTER_S", 1.0)
    stored, renewals = lease("mcs-agent"), asyncio.Queue()

    async def answer(request, body):
        if request.method == "PATCH":
            stored["spec"] |= json.loads(body)["spec"]
            renewals.put_nowait(request)
        return web.json_response(stored)

    server, settings = FakeServer(tmp_path, answer), LeaseSettings(retry_s=0.1)
    async with (
        server.connected(),
        PartitionableLink(server.port) as link,
        linked(server, link) as cluster,
    ):
        elector = LeaderElector(cluster, SystemClock(), Keys(), settings, "me")
        await elector.acquire()
        renewing = asyncio.create_task(elector.renew())
        for _ in range(3):
            link.silence()
            link.heal(forget=True)
            while not renewals.empty():
                renewals.get_nowait()
            # A second renewal proves that the first one got its response.
            for _ in range(2):
                await asyncio.wait_for(renewals.get(), 30)
            assert not renewing.done()
        renewing.cancel()
        await asyncio.gather(renewing, return_exceptions=True)
