"""Reads the virtual nodes of a source, and tests whether its API server can reach them."""

from __future__ import annotations

import asyncio
from typing import Final

from mcs.errors import ClusterError, Unavailable
from mcs.install.checks.cluster_facts import VirtualNodeFacts
from mcs.kubernetes.kinds import NODES, Node
from mcs.kubernetes.nodes.virtual_nodes import VIRTUAL_NODE_LABELS, get_kubelet_ip
from mcs.names import Keys
from mcs.ports import Cluster, HttpRequest

PROBE_TIMEOUT_S: Final = 5.0
_MAX_ERROR_BYTES: Final = 300


async def read_virtual_nodes(cluster: Cluster, keys: Keys) -> dict[str, VirtualNodeFacts]:
    """Return the address and reachability of each virtual node, by target cluster.

    Raises:
        ClusterError: The nodes cannot be listed.
    """
    selector = ",".join(f"{key}={value}" for key, value in VIRTUAL_NODE_LABELS.items())
    nodes = (await cluster.list(NODES, labels=selector)).items
    targets = [(node.metadata.labels or {}).get(keys.target_label, "") for node in nodes]
    facts = await asyncio.gather(*(_read_virtual_node(cluster, node) for node in nodes))
    return {target: node for target, node in zip(targets, facts, strict=True) if target}


async def _read_virtual_node(cluster: Cluster, node: Node) -> VirtualNodeFacts:
    port = node.status.daemon_endpoints.kubelet_endpoint.port
    if not (ip := get_kubelet_ip(node)):
        return VirtualNodeFacts()
    error = await _probe_kubelet(cluster, node.metadata.name)
    host = f"[{ip}]" if ":" in ip else ip
    return VirtualNodeFacts(address=f"{host}:{port}", error=error)


async def _probe_kubelet(cluster: Cluster, node: str) -> str:
    """Probe a node's kubelet through the API server, and return the error or an empty string."""
    request = HttpRequest("GET", f"/api/v1/nodes/{node}/proxy/healthz")
    try:
        async with asyncio.timeout(PROBE_TIMEOUT_S):
            exchange = await cluster.exchange(request)
            try:
                if exchange.response.status < 500:
                    # A client error such as 403 does not indicate a network problem.
                    return ""
                text = (await exchange.read())[:_MAX_ERROR_BYTES].decode(errors="replace").strip()
                return text or f"HTTP {exchange.response.status}"
            finally:
                await exchange.close()
    except TimeoutError:
        return f"no response within {PROBE_TIMEOUT_S:g} s"
    except (ClusterError, Unavailable) as error:
        return str(error)
