"""Connections to the ports of remote pods, over the same path as `kubectl port-forward`.

The data travels through NATS to the agent of the target, and from there through its API server.
"""

from __future__ import annotations

import msgspec

from mcs.agent.peers.pod_streams import PodStreamRequest, read_error_text
from mcs.agent.sealed.exchanges import AgentExchanges
from mcs.errors import Unavailable
from mcs.kubernetes.kinds import Pod
from mcs.networking.port_forward import (
    PortForwardDecoder,
    build_port_forward_request,
    encode_data_frame,
)
from mcs.ports import DuplexConnection, HttpExchange
from mcs.runtime.counters import COUNTERS
from mcs.tunnel.limits import BandwidthLimiter
from mcs.tunnel.splice import splice


class PodConnection:
    """A connection to one port of a remote pod, using the port-forward WebSocket protocol.

    That protocol has neither half-closes nor resets. The owner must always call `close`.
    """

    def __init__(self, exchange: HttpExchange) -> None:
        self._exchange = exchange
        self._frames = PortForwardDecoder()

    async def read(self) -> bytes:
        """Return the next bytes from the pod, or an empty result when the connection has ended.

        Raises:
            Unavailable: The connection broke, or ended without a WebSocket close frame.
        """
        while not self._frames.ended:
            if not (received := await self._exchange.read()):
                raise Unavailable("the connection to the pod's kubelet broke")
            if data := self._frames.feed(received):
                return data
        return b""

    async def write(self, data: bytes) -> None:
        """Send bytes to the pod."""
        await self._exchange.write(encode_data_frame(data))

    async def finish_writing(self) -> None:
        """Raise `Unavailable`, because the pod cannot be told that the client has finished."""
        raise Unavailable("the gateway does not support half-closed connections")

    def abort(self) -> None:
        """Do nothing, because only `close` can end the connection."""

    async def close(self) -> None:
        """Close the connection to the pod."""
        await self._exchange.close()


async def connect_to_pod(
    streams: AgentExchanges, target: str, proxy: Pod, port: int
) -> PodConnection:
    """Open a connection to a port of the proxy's delegate in cluster `target`.

    Raises:
        Refused: The target's agent is at its connection limit.
        Unavailable: The target does not respond or denies access. The message includes the remedy.
    """
    meta = proxy.metadata
    request = PodStreamRequest(
        meta.uid, build_port_forward_request(meta.namespace, meta.name, port)
    )
    exchange = await streams.open(target, msgspec.msgpack.encode(request))
    if exchange.response.upgraded:
        return PodConnection(exchange)
    raise Unavailable(await read_error_text(exchange))


async def forward_traffic(
    service: str, client: DuplexConnection, pod: PodConnection, *limiters: BandwidthLimiter
) -> None:
    """Copy bytes between a client and a pod until either side ends the connection.

    The client gets a reset unless the pod ended the connection. The bytes are counted in the
    metrics of `service`.
    """

    def count(size_bytes: int) -> None:
        COUNTERS["gateway_bytes", service] += size_bytes

    await splice(client, pod, count, limiters=limiters, half_close=False)
