"""An in-memory exchange for tests of encrypted streams."""

import asyncio

from mcs.ports import HttpResponse


class Pipe:
    """An in-memory `Exchange` that echoes what is written to it."""

    def __init__(self, *parts, upgraded=False):
        self.response = HttpResponse(101 if upgraded else 200, (("content-type", "text/plain"),))
        self.queue = asyncio.Queue()
        self.closed = False
        for part in parts:
            self.queue.put_nowait(part)

    async def read(self):
        return await self.queue.get()

    async def write(self, data):
        self.queue.put_nowait(data)

    async def close(self):
        self.closed = True
