"""Serves the kubelet's API for each virtual node while this agent leads."""

from __future__ import annotations

import asyncio
import logging
from contextlib import AsyncExitStack

from mcs.agent.virtual_nodes.kubelet_api import KubeletApi
from mcs.errors import NotFound
from mcs.kubernetes.kinds import CONFIG_MAPS
from mcs.kubernetes.nodes.virtual_nodes import AUTHENTICATION, Endpoint
from mcs.ports import Cluster, NodeServers

_logger = logging.getLogger(__name__)


class KubeletServers:
    """One server for each virtual node, started when its address is first asked for."""

    def __init__(self, cluster: Cluster, servers: NodeServers, api: KubeletApi) -> None:
        self._cluster = cluster
        self._servers = servers
        self._api = api
        self._stack = AsyncExitStack()
        self._ports: dict[str, int] = {}
        self._starting = asyncio.Lock()

    async def endpoint(self, node: str) -> Endpoint:
        """Where API servers reach this virtual node. Raises ClusterError, BadSettings."""
        async with self._starting:
            if node not in self._ports:
                serving = self._servers.serve(node, self._api.answer, await self._client_ca())
                self._ports[node] = await self._stack.enter_async_context(serving)
        return Endpoint(self._servers.address, self._ports[node])

    async def run(self) -> None:
        """Serve, until cancelled."""
        try:
            await asyncio.get_running_loop().create_future()
        finally:
            await self._stack.aclose()

    async def _client_ca(self) -> str:
        try:
            found = await self._cluster.read(CONFIG_MAPS, AUTHENTICATION, namespace="kube-system")
        except NotFound:
            found = {}
        data = found.get("data")
        authority = data.get("client-ca-file", "") if isinstance(data, dict) else ""
        if not authority:
            _logger.warning(
                "this cluster does not publish the authority of its clients' certificates: "
                "kubectl logs and exec work only where API servers come with a token"
            )
        return str(authority)
