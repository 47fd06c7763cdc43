"""Forwarding of local TCP connections to a pod's port through the API server.

This works like `kubectl port-forward`, over WebSockets. The first byte of each message is its
channel: 0 for data and 1 for errors. The first message on each channel contains the port number.
See https://github.com/kubernetes/kubelet/blob/master/pkg/cri/streaming/portforward/websocket.go
"""

from __future__ import annotations

import asyncio
import contextlib
import functools
import logging
from collections.abc import AsyncGenerator
from typing import Final
from urllib.parse import quote, unquote, urlsplit

import aiohttp

from mcs.adapters.kubernetes.cluster import KubernetesCluster, connect
from mcs.errors import BadSettings, ClusterError

_PROTOCOL: Final = "v4.channel.k8s.io"
_DATA_CHANNEL: Final = b"\0"
# The port-forward protocol carries several numbered data streams over one WebSocket. The first
# message of each stream has a three-byte prefix: one byte for the stream number and two bytes for
# the port number.
_FIRST_PREFIX_BYTES: Final = 3
_READ_BYTES: Final = 64 * 1024

_logger = logging.getLogger(__name__)


def build_port_forward_url(context: str, namespace: str, pod: str, port: int) -> str:
    """Return the `kubernetes://` URL that identifies a pod's port for `open_port_forward`."""
    return f"kubernetes://{quote(context, safe='')}/{namespace}/{pod}/{port}"


@contextlib.asynccontextmanager
async def open_port_forward(url: str) -> AsyncGenerator[str, None]:
    """Forward a local port to the NATS server at a `kubernetes://` URL while the context is open.

    Yields:
        The `tls://` URL of the local port.

    Raises:
        BadSettings: The URL is malformed, or its context is not in the kubeconfig.
        Unreachable: The API server does not respond, or the pod is not running.
    """
    parts = urlsplit(url)
    try:
        namespace, pod, port = parts.path.strip("/").split("/")
    except ValueError:
        raise BadSettings(
            f"{url} does not have the form kubernetes://CONTEXT/NAMESPACE/POD/PORT"
        ) from None
    cluster = await connect(context=unquote(parts.netloc))
    path = f"/api/v1/namespaces/{namespace}/pods/{pod}/portforward?ports={port}"
    forward = functools.partial(_forward, cluster, path)
    try:
        # Open a test connection first, so that a failure is raised to the caller. Failures of later
        # connections are only logged.
        async with cluster.open_websocket(path, _PROTOCOL):
            pass
        async with await asyncio.start_server(forward, "127.0.0.1", 0) as server:
            yield f"tls://127.0.0.1:{server.sockets[0].getsockname()[1]}"
    finally:
        await cluster.close()


async def _forward(
    cluster: KubernetesCluster,
    path: str,
    reader: asyncio.StreamReader,
    writer: asyncio.StreamWriter,
) -> None:
    """Forward one connection until either side closes it."""
    try:
        async with cluster.open_websocket(path, _PROTOCOL) as socket:
            sending = asyncio.create_task(_send(reader, socket))
            try:
                await _receive(socket, writer)
            finally:
                sending.cancel()
                await asyncio.gather(sending, return_exceptions=True)
    except (ClusterError, OSError) as error:
        _logger.warning("port forwarding to NATS failed: %s", error)
    finally:
        writer.close()


async def _send(reader: asyncio.StreamReader, socket: aiohttp.ClientWebSocketResponse) -> None:
    while data := await reader.read(_READ_BYTES):
        await socket.send_bytes(_DATA_CHANNEL + data)
    await socket.close()


async def _receive(socket: aiohttp.ClientWebSocketResponse, writer: asyncio.StreamWriter) -> None:
    started_channels = set[bytes]()
    async for message in socket:
        if message.type is not aiohttp.WSMsgType.BINARY:
            continue
        channel = message.data[:1]
        data = message.data[1 if channel in started_channels else _FIRST_PREFIX_BYTES :]
        started_channels.add(channel)
        if data and channel != _DATA_CHANNEL:
            _logger.warning("port forwarding to NATS failed: %s", data.decode(errors="replace"))
        elif data:
            writer.write(data)
            await writer.drain()
