"""A running virtual node server, and fakes of its upstream connections."""

import asyncio
import ssl

from mcs.adapters.http.node_server import TcpNodeServers
from mcs.ports import HttpResponse
from tools.process.free_ports import reserve_port

UPGRADE = "POST /exec/default/p/c?command=sh HTTP/1.1\r\nHost: n\r\nConnection: Upgrade\r\n"
SPDY = "Upgrade: SPDY/3.1\r\nContent-Length: 0\r\n\r\n"


class Body:
    """A fake upstream response that returns the given parts, or raises them if they are errors."""

    def __init__(self, status, *parts):
        self.response = HttpResponse(status, (("content-type", "text/plain"), ("x", "secret")))
        self.parts = list(parts)
        self.closed = asyncio.Event()

    async def read(self):
        if not self.parts:
            return b""
        part = self.parts.pop(0)
        if isinstance(part, Exception):
            raise part
        return part

    async def close(self):
        self.closed.set()


class Echo(Body):
    """A fake upgraded connection that echoes its input in upper case."""

    def __init__(self):
        super().__init__(101)
        self.response = HttpResponse(
            101,
            (
                ("connection", "Upgrade"),
                ("upgrade", "SPDY/3.1"),
                ("x-stream-protocol-version", "v4"),
            ),
        )
        self.queue = asyncio.Queue()

    async def read(self):
        return await self.queue.get()

    async def write(self, data):
        self.queue.put_nowait(data.upper())


class Node:
    """A running virtual node server. `ask` sends a request and returns the connection."""

    def __init__(self, answer, authority=None):
        self.answer = answer
        self.seen = []
        self.authority = authority
        self.lease = reserve_port()

    async def __aenter__(self):
        async def answer(node, request, certificate):
            self.seen.append((node, request, certificate))
            return self.answer

        ca = self.authority.to_certificate_pem().decode() if self.authority else ""
        self.servers = TcpNodeServers("127.0.0.1", self.lease.port)
        self.serving = self.servers.serve("mcs-c2", answer, ca)
        self.port = await self.serving.__aenter__()
        return self

    async def __aexit__(self, *error):
        await self.serving.__aexit__(*error)
        self.lease.release()

    async def ask(self, text, certificate=None):
        context = ssl.create_default_context()
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        if certificate:
            context.load_cert_chain(certificate)
        reader, writer = await asyncio.open_connection("127.0.0.1", self.port, ssl=context)
        writer.write(text.encode())
        return reader, writer
