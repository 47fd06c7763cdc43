"""A CONNECT and SOCKS5 proxy on loopback, as a stand-in for a bastion or `ssh -D`."""

import asyncio
import base64
from contextlib import asynccontextmanager

BASIC = base64.b64encode(b"u:s:p@:s").decode()


class Proxy:
    """A proxy that records requested destinations in `asked`, but connects to port `target`."""

    def __init__(self, target=0, *, login=False):
        self.target, self.login, self.asked = target, login, []

    @asynccontextmanager
    async def serving(self, handler, tls=None):
        async with await asyncio.start_server(handler, "127.0.0.1", 0, ssl=tls) as server:
            self.port = server.sockets[0].getsockname()[1]
            yield self

    def http(self, tls=None):
        return self.serving(self._http, tls)

    def socks(self):
        return self.serving(self._socks)

    async def _http(self, reader, writer):
        head = (await reader.readuntil(b"\r\n\r\n")).decode()
        method, place, _ = head.split(None, 2)
        if method != "CONNECT" or (self.login and f"Basic {BASIC}" not in head):
            writer.write(b"HTTP/1.1 407 Proxy Authentication Required\r\n\r\n")
            writer.close()
            return
        await self._join(reader, writer, place, b"HTTP/1.1 200 OK\r\n\r\n")

    async def _socks(self, reader, writer):
        methods = await reader.readexactly((await reader.readexactly(2))[1])
        if self.login:
            assert 2 in methods
            writer.write(b"\x05\x02")
            _, size = await reader.readexactly(2)
            name = await reader.readexactly(size)
            password = await reader.readexactly((await reader.readexactly(1))[0])
            assert (name, password) == (b"u", b"s:p@:s")
            writer.write(b"\x01\x00")
        else:
            writer.write(b"\x05\x00")
        kind = (await reader.readexactly(4))[3]
        if kind == 3:
            host = (await reader.readexactly((await reader.readexactly(1))[0])).decode()
        else:
            host = ".".join(map(str, await reader.readexactly({1: 4, 4: 16}[kind])))
        port = int.from_bytes(await reader.readexactly(2), "big")
        await self._join(reader, writer, f"{host}:{port}", b"\x05\x00\x00\x01" + bytes(6))

    async def _join(self, reader, writer, place, answer):
        self.asked.append(place)
        there, back = await asyncio.open_connection("127.0.0.1", self.target)
        writer.write(answer)
        await asyncio.gather(_copy(reader, back), _copy(there, writer))


async def _copy(reader, writer):
    try:
        while data := await reader.read(2**16):
            writer.write(data)
            await writer.drain()
    except OSError:
        pass
    finally:
        writer.close()
