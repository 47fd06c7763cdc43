"""The HTTPS servers for the kubelet API of the virtual nodes, which run while this agent leads."""

from __future__ import annotations

import asyncio
import logging
from contextlib import AsyncExitStack

from mcs.agent.virtual_nodes.kubelet_api import KubeletApi
from mcs.errors import NotFound
from mcs.kubernetes.kinds import CONFIG_MAPS
from mcs.kubernetes.nodes.virtual_nodes import AUTHENTICATION_CONFIG_MAP, KubeletAddress
from mcs.ports import Cluster, NodeServers

_logger = logging.getLogger(__name__)


class KubeletServers:
    """The HTTPS servers for the kubelet API, one for each virtual node, each started on demand."""

    def __init__(self, cluster: Cluster, servers: NodeServers, api: KubeletApi) -> None:
        self._cluster = cluster
        self._servers = servers
        self._api = api
        self._stack = AsyncExitStack()
        self._ports: dict[str, int] = {}
        self._starting = asyncio.Lock()

    async def ensure_endpoint(self, node: str) -> KubeletAddress:
        """Return the address of a virtual node's kubelet API, starting its server if necessary.

        Raises:
            ClusterError: The cluster's client CA cannot be read.
            BadSettings: The server cannot be started.
        """
        async with self._starting:
            if node not in self._ports:
                serving = self._servers.serve(
                    node, self._api.handle_request, await self._read_client_ca()
                )
                self._ports[node] = await self._stack.enter_async_context(serving)
        return KubeletAddress(self._servers.address, self._ports[node])

    async def run(self) -> None:
        """Keep the servers running until cancelled, then stop them."""
        try:
            await asyncio.get_running_loop().create_future()
        finally:
            await self._stack.aclose()

    async def _read_client_ca(self) -> str:
        try:
            config_map = await self._cluster.read(
                CONFIG_MAPS, AUTHENTICATION_CONFIG_MAP, namespace="kube-system"
            )
        except NotFound:
            config_map = {}
        data = config_map.get("data")
        client_ca = data.get("client-ca-file", "") if isinstance(data, dict) else ""
        if not client_ca:
            _logger.warning(
                "this cluster does not publish its client CA: kubectl logs and exec work for "
                "remote pods only if API servers authenticate to kubelets with a token"
            )
        return str(client_ca)
