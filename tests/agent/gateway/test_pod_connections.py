"""Tests for port-forward connections to pods."""

import asyncio

import h11
import msgspec
import pytest
from aiohttp import web

from mcs.adapters.http.exchange import HttpConnection
from mcs.agent.gateway.pod_connections import PodConnection, connect_to_pod, forward_traffic
from mcs.agent.peers.pod_streams import PodStreamRequest, TextResponse
from mcs.errors import Unavailable
from mcs.kubernetes.kinds import Metadata, Pod
from mcs.kubernetes.nodes.kubelet_api import select_upgrade_headers
from mcs.ports import HttpRequest
from mcs.testing.tcp import create_connection_pair
from tests.tunnel.peers import read_all

pytestmark = pytest.mark.real_time  # these tests use sockets

PROXY = Pod(metadata=Metadata(name="lab", namespace="default", uid="u1"))


class Kubelet:
    """A port-forward WebSocket server that echoes in upper case and refuses port 1."""

    async def __aenter__(self):
        application = web.Application()
        application.router.add_get("/{path:.*}", self.forward)
        self.runner = web.AppRunner(application)
        await self.runner.setup()
        site = web.TCPSite(self.runner, "127.0.0.1", 0)
        await site.start()
        self.port = self.runner.addresses[0][1]
        return self

    async def __aexit__(self, *error):
        await self.runner.cleanup()

    async def forward(self, request):
        socket = web.WebSocketResponse(protocols=["v4.channel.k8s.io"], compress=False)
        await socket.prepare(request)
        assert socket.ws_protocol == "v4.channel.k8s.io"
        port = int(request.query["ports"])
        for channel in b"\0", b"\1":
            await socket.send_bytes(channel + port.to_bytes(2, "little"))
        if port == 1:
            await socket.send_bytes(b"\1connection refused")
        else:
            async for message in socket:
                assert message.data[:1] == b"\0"
                await socket.send_bytes(message.data.upper())
                if message.data.endswith(b"bye"):
                    break
        await socket.close()
        return socket

    async def open(self, _cluster, question):
        """Send the request as the other cluster's agent does."""
        asked = msgspec.msgpack.decode(question, type=PodStreamRequest).request
        reader, writer = await asyncio.open_connection("127.0.0.1", self.port)
        connection = HttpConnection(reader, writer, h11.CLIENT)
        headers = (("host", "kubelet"), *select_upgrade_headers(asked.headers))
        await connection.send_request(
            HttpRequest(asked.method, asked.build_path("ns", "lab"), headers)
        )
        return connection


async def test_data_flows_both_ways_until_the_pod_closes_the_connection():
    large = b"x" * 300_000
    async with Kubelet() as kubelet:
        pod = await connect_to_pod(kubelet, "c2", PROXY, 8888)
        found = b""
        for said in b"hello", large, b"bye":
            await pod.write(said)
        while data := await pod.read():
            found += data
        await pod.close()

    assert found == b"HELLO" + large.upper() + b"BYE"


async def test_connecting_to_a_pod_port_on_which_nothing_listens_fails():
    async with Kubelet() as kubelet:
        pod = await connect_to_pod(kubelet, "c2", PROXY, 1)
        with pytest.raises(Unavailable, match="connection refused"):
            await pod.read()
        await pod.close()


async def test_a_websocket_that_ends_without_a_close_frame_is_an_error():
    with pytest.raises(Unavailable, match="broke"):
        await PodConnection(TextResponse(101, "")).read()


async def test_an_endless_error_response_is_truncated():
    class Talker(TextResponse):
        async def read(self):
            return b"no" * 10_000

    class Streams:
        async def open(self, cluster, question):
            return Talker(400, "")

    with pytest.raises(Unavailable, match="nonono"):
        async with asyncio.timeout(5):
            await connect_to_pod(Streams(), "c2", PROXY, 80)


@pytest.mark.parametrize("end", ["pod closes", "pod fails", "client half-closes"])
async def test_the_client_sees_a_clean_end_only_if_the_pod_closed_the_connection(end):
    async with Kubelet() as kubelet:
        pod = await connect_to_pod(kubelet, "c2", PROXY, 1 if end == "pod fails" else 8888)
        client, near = create_connection_pair()
        if end == "pod closes":
            await client.write(b"bye")
        elif end == "client half-closes":
            await client.finish_writing()

        await forward_traffic("default/lab", near, pod)
        await pod.close()

    if end == "pod closes":
        assert await read_all(client) == b"BYE"
    else:
        with pytest.raises(Unavailable):
            await client.read()
