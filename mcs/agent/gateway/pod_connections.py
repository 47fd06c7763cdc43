"""Connections to ports of pods that run elsewhere, on the way of ``kubectl port-forward``: by NATS
to the agent of the pod's cluster, and from there through its API server.
"""

from __future__ import annotations

import asyncio
from typing import Final

import msgspec

from mcs.agent.peers.pod_streams import PodQuestion, error_text
from mcs.agent.sealed.streams import SealedStreams
from mcs.errors import Unavailable
from mcs.kubernetes.kinds import Pod
from mcs.kubernetes.nodes.port_forward import PortFrames, framed, port_request
from mcs.ports import Clock, Connection, Exchange
from mcs.runtime.counters import COUNTERS

BURST_S: Final = 2.0  # a page that loads is not slowed down


class PodConnection:
    """A ``Connection`` to a port of a pod."""

    def __init__(self, exchange: Exchange) -> None:
        self._exchange = exchange
        self._frames = PortFrames()

    async def read(self) -> bytes:
        """See ``mcs.ports.Connection.read``."""
        while not self._frames.ended and (received := await self._exchange.read()):
            if data := self._frames.data(received):
                return data
        return b""

    async def write(self, data: bytes) -> None:
        """See ``mcs.ports.Connection.write``."""
        await self._exchange.write(framed(data))

    async def close(self) -> None:
        """See ``mcs.ports.Connection.close``."""
        await self._exchange.close()


async def connect(streams: SealedStreams, target: str, proxy: Pod, port: int) -> PodConnection:
    """A connection to the pod that runs for ``proxy`` in cluster ``target``.

    Raises:
        Refused: that cluster's agent serves no more connections now.
        Unavailable: it does not answer, or does not allow this; says why, and the remedy.
    """
    meta = proxy.metadata
    question = PodQuestion(meta.uid, port_request(meta.namespace, meta.name, port))
    exchange = await streams.open(target, msgspec.msgpack.encode(question))
    if exchange.response.upgraded:
        return PodConnection(exchange)
    raise Unavailable(await error_text(exchange))


class Pace:
    """Lets ``rate`` bytes a second pass, and after a pause those of ``BURST_S`` at once."""

    def __init__(self, clock: Clock, rate: float) -> None:
        self._clock = clock
        self._rate = rate
        self._until_s = 0.0  # when all that passed would have, at this rate

    async def passed(self, size: int) -> None:
        """Wait until more may follow these bytes."""
        now_s = self._clock.monotonic()
        self._until_s = max(self._until_s, now_s) + size / self._rate
        if (wait_s := self._until_s - now_s - BURST_S) > 0:
            await self._clock.sleep(wait_s)


async def join(service: str, client: Connection, pod: Connection, *paces: Pace) -> None:
    """Pass bytes both ways until one side ends, counted for a Service. Raises Unavailable."""
    ways = {
        asyncio.create_task(_pass_on(service, client, pod, paces)),
        asyncio.create_task(_pass_on(service, pod, client, paces)),
    }
    try:
        ended, _ = await asyncio.wait(ways, return_when=asyncio.FIRST_COMPLETED)
        for each in ended:
            each.result()
    finally:
        for each in ways:
            each.cancel()
        await asyncio.gather(*ways, return_exceptions=True)


async def _pass_on(
    service: str, origin: Connection, sink: Connection, paces: tuple[Pace, ...]
) -> None:
    while data := await origin.read():
        await sink.write(data)
        COUNTERS["gateway_bytes", service] += len(data)
        for pace in paces:
            await pace.passed(len(data))
