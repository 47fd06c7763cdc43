"""Processes with tunnels on an in-memory NATS broker."""

import asyncio
import hashlib
import itertools
import random

from mcs.testing.event_log import MemoryBroker
from mcs.testing.sealing import PlainSealing
from mcs.testing.tcp import create_connection_pair
from mcs.testing.virtual_time import VirtualClock
from mcs.tunnel.tunnels import Tunnels


class Peers:
    """A context manager that runs `Tunnels`, and stops them at its end."""

    def __init__(self):
        self.clock = VirtualClock()
        self.broker = MemoryBroker(self.clock)
        self.buses = {}
        self.tasks = {}
        self._numbers = itertools.count()

    async def __aenter__(self):
        return self

    async def __aexit__(self, *_):
        for tunnels in list(self.tasks):
            await self.stop(tunnels)

    def start(self, cluster, *, bus=None, sealing=None, **options):
        """Start a process in `cluster`, and return its `Tunnels`."""
        name = f"{cluster}-{next(self._numbers)}"
        bus = bus or self.broker.connect()
        tunnels = Tunnels(
            *(cluster, "relay"),
            bus=bus,
            sealing=sealing or PlainSealing(name),
            clock=self.clock,
            draw_id=lambda: name,
            **options,
        )
        self.buses[tunnels] = bus
        self.tasks[tunnels] = asyncio.create_task(tunnels.run())
        return tunnels

    async def stop(self, tunnels):
        """Stop a process, and raise any error that has ended it before."""
        task = self.tasks.pop(tunnels)
        task.cancel()
        await asyncio.wait({task})
        if not task.cancelled():
            task.result()

    async def kill(self, tunnels):
        """Stop a process without letting it notify its peers."""
        self.buses[tunnels].cut()
        await self.stop(tunnels)


def accept_connections(tunnels, topic="test"):
    """Accept all connections with `topic`, and return the list that collects their server ends."""
    servers = []

    async def handle(_cluster, _request):
        near, far = create_connection_pair()
        servers.append(far)
        return near

    tunnels.add_handler(topic, handle)
    return servers


async def read_all(connection):
    """Return all bytes up to the clean end of a connection."""
    chunks = []
    while data := await connection.read():
        chunks.append(data)
    return b"".join(chunks)


async def transfer(writer, reader, size, *, finish=True, seed=0):
    """Send `size` random bytes, check that they arrive unchanged, and return the seconds taken."""
    loop, block = asyncio.get_running_loop(), random.Random(seed).randbytes(min(size, 100_003))
    started_s, sent, received = loop.time(), hashlib.sha256(), hashlib.sha256()

    async def send():
        for offset in range(0, size, len(block)):
            # Each block starts differently, so that reordered blocks change the digest.
            data = (offset.to_bytes(8, "little") + block)[: min(len(block), size - offset)]
            sent.update(data)
            await writer.write(data)
        if finish:
            await writer.finish_writing()

    async def receive():
        missing = size
        while (finish or missing) and (data := await reader.read()):
            received.update(data)
            missing -= len(data)
        assert missing == 0, "the connection ended cleanly before all data had arrived"

    for result in await asyncio.gather(receive(), send(), return_exceptions=True):
        if result is not None:
            raise result
    assert received.digest() == sent.digest()
    return loop.time() - started_s


def restart_nats(peers, outage_s=12):
    """Disconnect all peers from NATS now, and reconnect them after `outage_s` seconds."""
    for bus in peers.buses.values():
        bus.cut()
        asyncio.get_running_loop().call_later(outage_s, bus.mend)
