"""The HTTPS servers for the kubelet API of the virtual nodes, which run while this agent leads."""

from __future__ import annotations

import asyncio
import logging
from contextlib import AsyncExitStack
from typing import Final, NamedTuple

from mcs.agent.virtual_nodes.kubelet_api import KubeletApi
from mcs.errors import NotFound
from mcs.kubernetes.kinds import CONFIG_MAPS
from mcs.kubernetes.nodes.virtual_nodes import AUTHENTICATION_CONFIG_MAP, KubeletAddress
from mcs.ports import Clock, Cluster, NodeServers

CLIENT_CA_REFRESH_S: Final = 60.0
"""The interval at which the client CA is read again, because a cluster can rotate it."""

_logger = logging.getLogger(__name__)


class _RunningServer(NamedTuple):
    port: int
    client_ca: str
    stack: AsyncExitStack


class KubeletServers:
    """The HTTPS servers for the kubelet API, one for each virtual node, each started on demand."""

    def __init__(
        self, cluster: Cluster, servers: NodeServers, api: KubeletApi, clock: Clock
    ) -> None:
        self._cluster = cluster
        self._servers = servers
        self._api = api
        self._clock = clock
        self._running: dict[str, _RunningServer] = {}
        self._client_ca: str | None = None
        # The monotonic time at which the client CA must be read again.
        self._refresh_due_s = 0.0
        self._starting = asyncio.Lock()

    async def ensure_endpoint(self, node: str) -> KubeletAddress:
        """Return the address of a virtual node's kubelet API, starting its server if necessary.

        The server is restarted if the cluster's client CA has changed, and may get another port.

        Raises:
            ClusterError: The cluster's client CA cannot be read.
            BadSettings: The server cannot be started.
        """
        async with self._starting:
            client_ca = await self._get_client_ca()
            if node in self._running and self._running[node].client_ca != client_ca:
                await self._running.pop(node).stack.aclose()
            if node not in self._running:
                stack = AsyncExitStack()
                serving = self._servers.serve(node, self._api.handle_request, client_ca)
                port = await stack.enter_async_context(serving)
                self._running[node] = _RunningServer(port, client_ca, stack)
            return KubeletAddress(self._servers.address, self._running[node].port)

    async def run(self) -> None:
        """Keep the servers running until cancelled, then stop them."""
        try:
            await asyncio.get_running_loop().create_future()
        finally:
            async with AsyncExitStack() as stack:
                for server in self._running.values():
                    stack.push_async_callback(server.stack.aclose)

    async def _get_client_ca(self) -> str:
        if self._client_ca is None or self._clock.monotonic() >= self._refresh_due_s:
            self._client_ca = await self._read_client_ca()
            self._refresh_due_s = self._clock.monotonic() + CLIENT_CA_REFRESH_S
        return self._client_ca

    async def _read_client_ca(self) -> str:
        try:
            config_map = await self._cluster.read(
                CONFIG_MAPS, AUTHENTICATION_CONFIG_MAP, namespace="kube-system"
            )
        except NotFound:
            config_map = {}
        data = config_map.get("data")
        client_ca = data.get("client-ca-file", "") if isinstance(data, dict) else ""
        if not client_ca and self._client_ca != "":
            _logger.warning(
                "this cluster does not publish its client CA: kubectl logs and exec work for "
                "remote pods only if API servers authenticate to kubelets with a token"
            )
        return str(client_ca)
