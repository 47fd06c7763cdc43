"""Connections to the ports of remote pods, over the same path as `kubectl port-forward`.

The data travels through NATS to the agent of the target, and from there through its API server.
"""

from __future__ import annotations

import asyncio
from typing import Final

import msgspec

from mcs.agent.peers.pod_streams import PodStreamRequest, read_error_text
from mcs.agent.sealed.exchanges import AgentExchanges
from mcs.errors import Unavailable
from mcs.kubernetes.kinds import Pod
from mcs.kubernetes.nodes.port_forward import (
    PortForwardDecoder,
    build_port_forward_request,
    encode_data_frame,
)
from mcs.ports import Clock, Connection, HttpExchange
from mcs.runtime.counters import COUNTERS

# The burst size of the rate limit, in seconds of traffic. It lets a web page load at full speed.
BURST_S: Final = 2.0


class PodConnection:
    """A `Connection` to one port of a remote pod, using the port-forward WebSocket protocol."""

    def __init__(self, exchange: HttpExchange) -> None:
        self._exchange = exchange
        self._frames = PortForwardDecoder()

    async def read(self) -> bytes:
        """Return the next bytes from the pod, or an empty result when the connection has ended."""
        while not self._frames.ended and (received := await self._exchange.read()):
            if data := self._frames.feed(received):
                return data
        return b""

    async def write(self, data: bytes) -> None:
        """Send bytes to the pod."""
        await self._exchange.write(encode_data_frame(data))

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


class BandwidthLimiter:
    """A bandwidth limit of `rate` bytes per second that allows a burst of `BURST_S` seconds."""

    def __init__(self, clock: Clock, rate: float) -> None:
        self._clock = clock
        self._rate = rate
        # A deadline on the monotonic clock that tracks the bandwidth used. Each transfer moves it
        # forward by `size_bytes / rate` seconds. Callers have to wait while it is more than
        # `BURST_S` seconds in the future.
        self._until_s = 0.0

    async def consume(self, size_bytes: int) -> None:
        """Account for `size_bytes` transferred bytes, and wait if the rate is exceeded."""
        now_s = self._clock.monotonic()
        self._until_s = max(self._until_s, now_s) + size_bytes / self._rate
        if (wait_s := self._until_s - now_s - BURST_S) > 0:
            await self._clock.sleep(wait_s)


async def forward_traffic(
    service: str, client: Connection, pod: Connection, *limiters: BandwidthLimiter
) -> None:
    """Copy bytes between a client and a pod in both directions until either side closes.

    The bytes are counted in the metrics of `service`.

    Raises:
        Unavailable: One of the connections failed.
    """
    directions = {
        asyncio.create_task(_copy(service, client, pod, limiters)),
        asyncio.create_task(_copy(service, pod, client, limiters)),
    }
    try:
        ended, _ = await asyncio.wait(directions, return_when=asyncio.FIRST_COMPLETED)
        for task in ended:
            task.result()
    finally:
        for task in directions:
            task.cancel()
        await asyncio.gather(*directions, return_exceptions=True)


async def _copy(
    service: str, origin: Connection, sink: Connection, limiters: tuple[BandwidthLimiter, ...]
) -> None:
    while data := await origin.read():
        await sink.write(data)
        COUNTERS["gateway_bytes", service] += len(data)
        for limiter in limiters:
            await limiter.consume(len(data))
