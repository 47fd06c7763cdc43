"""The proxy through which the API server of k3s connects to kubelets and pods.

k3s reaches a kubelet through a tunnel that the node has opened. A virtual node opens no tunnel.

Source: https://github.com/k3s-io/k3s/blob/04fc08a77/pkg/daemons/control/tunnel.go
"""

import asyncio
import contextlib
import functools

from tools.cluster.api import Object
from tools.cluster.load_balancer import forward_connection
from tools.cluster.platforms.rules import ImitatedCluster, has_kubelet

_SOCKET = "egress.sock"
EGRESS_CONFIGURATION = f"""
apiVersion: apiserver.k8s.io/v1beta1
kind: EgressSelectorConfiguration
egressSelections:
- name: cluster
  connection:
    proxyProtocol: HTTPConnect
    transport: {{uds: {{udsName: FOLDER/{_SOCKET}}}}}
"""


async def start_egress_proxy(cluster: ImitatedCluster) -> asyncio.Server:
    """Start the proxy on the socket that `EGRESS_CONFIGURATION` names."""
    serve = functools.partial(_serve_connect, cluster)
    return await asyncio.start_unix_server(serve, cluster.folder / _SOCKET)


def _needs_tunnel(node: Object, host: str, port: int) -> bool:
    status = node["status"]
    is_node_ip = any(
        each["type"] in {"InternalIP", "ExternalIP"} and each["address"] == host
        for each in status.get("addresses", ())
    )
    is_kubelet = is_node_ip and port == status["daemonEndpoints"]["kubeletEndpoint"]["Port"]
    return bool(is_kubelet or host == node["metadata"]["name"])


async def _serve_connect(
    cluster: ImitatedCluster, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
) -> None:
    with contextlib.closing(writer), contextlib.suppress(OSError, EOFError):
        destination = (await reader.readuntil(b"\r\n\r\n")).decode().split()[1]
        bracketed, _, number = destination.rpartition(":")
        host, port = bracketed.strip("[]"), int(number)
        nodes = await cluster.api.items("/api/v1/nodes")
        if any(_needs_tunnel(node, host, port) and not has_kubelet(node) for node in nodes):
            writer.write(b"HTTP/1.1 502 Bad Gateway\r\nContent-Length: 0\r\n\r\n")
            return
        writer.write(b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n")
        await forward_connection(reader, writer, host, port)
