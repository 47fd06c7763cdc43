"""Tests that the kubelet API of a virtual node follows a rotation of the cluster's client CA."""

import asyncio
import contextlib
from types import SimpleNamespace

from mcs.adapters.process.clock import SystemClock
from mcs.agent.virtual_nodes.kubelet_servers import CLIENT_CA_REFRESH_S, KubeletServers
from mcs.kubernetes.kinds import CONFIG_MAPS
from mcs.kubernetes.nodes.virtual_nodes import AUTHENTICATION_CONFIG_MAP
from mcs.testing.api_server.cluster import MemoryCluster
from tests.support.members import running


class RecordingServers:
    """Node servers that record the client CA of each running server, by port."""

    address = "10.0.0.1"

    def __init__(self):
        self.client_cas = {}
        self._next_port = 10250

    @contextlib.asynccontextmanager
    async def serve(self, _node, _answer, client_ca):
        port, self._next_port = self._next_port, self._next_port + 1
        self.client_cas[port] = client_ca
        try:
            yield port
        finally:
            del self.client_cas[port]


async def test_a_kubelet_server_restarts_only_when_the_client_ca_has_changed():
    clock, servers = SystemClock(), RecordingServers()
    cluster = MemoryCluster("c1", clock)
    manifest = {"metadata": {"name": AUTHENTICATION_CONFIG_MAP}, "data": {"client-ca-file": "old"}}
    await cluster.create(CONFIG_MAPS, manifest, namespace="kube-system")
    kubelets = KubeletServers(cluster, servers, SimpleNamespace(handle_request=None), clock)

    async with running(kubelets):
        first = await kubelets.ensure_endpoint("mcs-c2")
        await asyncio.sleep(CLIENT_CA_REFRESH_S + 1)
        assert await kubelets.ensure_endpoint("mcs-c2") == first

        rotated = {"data": {"client-ca-file": "new"}}
        await cluster.patch(
            CONFIG_MAPS, AUTHENTICATION_CONFIG_MAP, rotated, namespace="kube-system"
        )
        await asyncio.sleep(CLIENT_CA_REFRESH_S + 1)
        second = await kubelets.ensure_endpoint("mcs-c2")

        assert servers.client_cas == {second.port: "new"}

    assert servers.client_cas == {}
