"""Reads the virtual nodes of a source, and whether its API server reaches them."""

from __future__ import annotations

import asyncio
from typing import Final

from mcs.errors import ClusterError, Unavailable
from mcs.install.checks.cluster_facts import VirtualNode
from mcs.kubernetes.kinds import NODES, Node
from mcs.kubernetes.nodes.virtual_nodes import VIRTUAL_NODE_LABELS
from mcs.names import Keys
from mcs.ports import Cluster, HttpRequest

ANSWER_S: Final = 5.0
_SHOWN: Final = 300  # bytes of an error


async def virtual_nodes(cluster: Cluster, keys: Keys) -> dict[str, VirtualNode]:
    """The virtual nodes, by target. Raises ClusterError."""
    ours = ",".join(f"{key}={value}" for key, value in VIRTUAL_NODE_LABELS.items())
    nodes = (await cluster.list(NODES, labels=ours)).items
    targets = [(node.metadata.labels or {}).get(keys.target, "") for node in nodes]
    found = await asyncio.gather(*(_virtual_node(cluster, node) for node in nodes))
    return {target: node for target, node in zip(targets, found, strict=True) if target}


async def _virtual_node(cluster: Cluster, node: Node) -> VirtualNode:
    port = node.status.daemon_endpoints.kubelet_endpoint.port
    for each in node.status.addresses or ():
        if each.type == "InternalIP":
            error = await _error(cluster, node.metadata.name)
            return VirtualNode(address=f"{each.address}:{port}", error=error)
    return VirtualNode()


async def _error(cluster: Cluster, node: str) -> str:
    """Why the API server gets no answer from the kubelet of a node."""
    request = HttpRequest("GET", f"/api/v1/nodes/{node}/proxy/healthz")
    try:
        async with asyncio.timeout(ANSWER_S):
            exchange = await cluster.exchange(request)
            try:
                if exchange.response.status < 500:
                    return ""  # a refusal is an answer, too
                text = (await exchange.read())[:_SHOWN].decode(errors="replace").strip()
                return text or f"HTTP {exchange.response.status}"
            finally:
                await exchange.close()
    except TimeoutError:
        return f"no answer within {ANSWER_S:g} s"
    except (ClusterError, Unavailable) as error:
        return str(error)
