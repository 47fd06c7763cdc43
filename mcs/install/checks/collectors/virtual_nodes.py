"""Reads the virtual nodes of a source, and tests whether its API server can reach them."""

from __future__ import annotations

import asyncio
import contextlib
import datetime as dt
import json
from typing import Final

from mcs.errors import ClusterError, Unavailable
from mcs.install.checks.cluster_facts import UnissuedRequest, VirtualNodeFacts
from mcs.kubernetes.kinds import NODES, PODS, Node
from mcs.kubernetes.nodes.serving_certificates import (
    REQUEST_SELECTOR,
    SIGNING_REQUESTS,
    SigningRequest,
)
from mcs.kubernetes.nodes.virtual_nodes import VIRTUAL_NODE_LABELS, get_kubelet_ip
from mcs.names import Keys
from mcs.ports import Cluster, HttpRequest

PROBE_TIMEOUT_S: Final = 5.0
_MAX_ERROR_BYTES: Final = 1000
# A request normally gets its certificate within seconds, so a new request is not yet a problem.
_ISSUE_WITHIN_S: Final = 30.0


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
                with contextlib.suppress(ValueError, KeyError, TypeError):
                    # The API server wraps the reason in a Status object.
                    text = str(json.loads(text)["message"])
                return text or f"HTTP {exchange.response.status}"
            finally:
                await exchange.close()
    except TimeoutError:
        return f"no response within {PROBE_TIMEOUT_S:g} s"
    except (ClusterError, Unavailable) as error:
        return str(error)


async def read_unissued_requests(
    cluster: Cluster, namespace: str, now_s: float
) -> tuple[UnissuedRequest, ...]:
    """Return the latest certificate request of each agent, unless that request was signed.

    Raises:
        ClusterError: The requests or the agent's pods cannot be listed.
    """
    requests = (await cluster.list(SIGNING_REQUESTS, labels=REQUEST_SELECTOR)).items
    pods = (await cluster.list(PODS, namespace=namespace, labels=REQUEST_SELECTOR)).items
    # Requests outlive their pods. The requests of an agent outside the cluster name no pod.
    senders = {pod.metadata.name for pod in pods} or {""}
    latest = {each.pod_name: each for each in sorted(requests, key=_get_creation_time_s)}
    return tuple(
        UnissuedRequest(request, now_s - _get_creation_time_s(request) > _ISSUE_WITHIN_S)
        for sender, request in latest.items()
        if sender in senders and not request.status.certificate
    )


def _get_creation_time_s(request: SigningRequest) -> float:
    return dt.datetime.fromisoformat(request.metadata.creation_timestamp or "").timestamp()
