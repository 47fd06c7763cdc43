"""A source cluster that runs a gateway, with fake clients and a fake target."""

import asyncio
import contextlib

import msgspec

from mcs.agent.peers.pod_streams import PodStreamRequest, TextResponse
from mcs.errors import BadSettings
from mcs.kubernetes.kinds import SERVICES
from mcs.networking.gateway_slices import ENDPOINT_SLICES
from mcs.ports import HttpResponse
from tests.support.feedback_source import Source
from tests.support.reachable_proxies import service
from tests.support.websocket_frames import sent
from tools.polling import eventually

ADDRESS = "10.0.0.9"
HTTP = {"name": "http", "port": 80, "targetPort": 8888, "protocol": "TCP"}


class Gateways:
    """A fake for the ports on which the gateway listens."""

    address = ADDRESS

    def __init__(self):
        self.accepting = {}
        self.ports = [*range(11240, 11250)]
        self.full = False

    @contextlib.asynccontextmanager
    async def listen(self, accept, *, avoid=()):
        if self.full:
            raise BadSettings("no port is free")
        port = next(port for port in reversed(self.ports) if port not in avoid)
        self.ports.remove(port)
        self.accepting[port] = accept
        yield port
        del self.accepting[port]
        self.ports.append(port)


class Container:
    """A fake `Exchange` with a pod's port, which echoes its input in upper case."""

    response = HttpResponse(101)

    def __init__(self, number):
        self.sent = asyncio.Queue()
        self.closed = False
        port = number.to_bytes(2, "little")
        self.sent.put_nowait(sent(b"\0" + port) + sent(b"\1" + port))

    async def read(self):
        return await self.sent.get()

    async def write(self, data):
        self.sent.put_nowait(sent(b"\0" + data[7:].upper()))

    async def close(self):
        self.closed = True


class Target:
    """A fake agent of the target, which records requests and can fail them."""

    def __init__(self):
        self.error = None
        # The name of the pod whose node is unreachable.
        self.broken = ""
        self.refusal = ""
        self.asked = []
        self.opened = []
        self.answers = asyncio.Event()
        self.answers.set()

    async def open(self, cluster, question):
        await self.answers.wait()
        asked = msgspec.msgpack.decode(question, type=PodStreamRequest).request
        self.asked.append((cluster, asked.pod, dict(asked.query)["ports"]))
        if self.error:
            raise self.error
        if asked.pod == self.broken:
            return TextResponse(500, "dial tcp 10.0.0.3:10250: i/o timeout")
        if self.refusal:
            return TextResponse(400, self.refusal.format(pod=asked.pod))
        self.opened.append(Container(int(dict(asked.query)["ports"])))
        return self.opened[-1]


class Client:
    """A connection from a pod of this cluster."""

    def __init__(self, *said):
        self.says = asyncio.Queue()
        self.heard = b""
        for each in said:
            self.says.put_nowait(each)

    async def read(self):
        return await self.says.get()

    async def write(self, data):
        self.heard += data

    async def finish_writing(self):
        pass

    async def close(self):
        pass

    def abort(self):
        pass


class Home(Source):
    """A source whose agent can be reached by Services."""

    def __init__(self, **more):
        self.gateways, self.target = Gateways(), Target()
        super().__init__(servers=self.gateways, streams=self.target, **more)

    async def serve(self, **spec):
        await self.cluster.create(
            SERVICES, service(**{"ports": [HTTP]} | spec), namespace="default"
        )

    async def slices(self):
        listed = await self.cluster.list(ENDPOINT_SLICES)
        return {each.metadata.name: each for each in listed.items}

    async def slice(self):
        return (await self.slices()).get("web-mcs-gateway")

    @contextlib.asynccontextmanager
    async def connected(self, client, address="10.0.0.5"):
        """Connect a client to the first port of the Service."""
        found = await eventually(self.slice)
        accept = self.gateways.accepting[found.ports[0].port]
        task = asyncio.create_task(accept(client, address))
        try:
            yield task
        finally:
            client.says.put_nowait(b"")
            await asyncio.gather(task, return_exceptions=True)
