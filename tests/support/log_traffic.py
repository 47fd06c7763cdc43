"""Counts what a process reads from the event log, so that tests can guard costs without timing."""

import asyncio
from dataclasses import dataclass


@dataclass
class Traffic:
    """The number of requests, and the number and size of the messages in their responses."""

    requests: int = 0
    messages: int = 0
    bytes: int = 0

    def count(self, messages):
        self.messages += len(messages)
        self.bytes += sum(len(each.data) for each in messages)


class CountedLog:
    """A wrapper of an `EventLog` that counts reads in `traffic`, and can make them slow.

    Opening a reader counts as one request. All other methods go to the wrapped log unchanged.
    """

    def __init__(self, log, *, traffic=None, round_trip_s=0.0):
        self.traffic = traffic or Traffic()
        self._log = log
        self._round_trip_s = round_trip_s

    def __getattr__(self, name):
        return getattr(self._log, name)

    async def read(self, stream, *, after=0, subject=""):
        await self._request()
        reader = await self._log.read(stream, after=after, subject=subject)
        return _CountedReader(reader, self.traffic)

    async def info(self, stream):
        await self._request()
        return await self._log.info(stream)

    async def get(self, stream, sequence, subject=""):
        await self._request()
        return self._count(await self._log.get(stream, sequence, subject))

    async def last(self, stream, subject):
        await self._request()
        return self._count(await self._log.last(stream, subject))

    async def list_subjects(self, stream, pattern):
        await self._request()
        return await self._log.list_subjects(stream, pattern)

    async def _request(self):
        self.traffic.requests += 1
        if self._round_trip_s:
            await asyncio.sleep(self._round_trip_s)

    def _count(self, stored):
        self.traffic.count([stored] if stored else [])
        return stored


class _CountedReader:
    def __init__(self, reader, traffic):
        self._reader = reader
        self._traffic = traffic

    def __getattr__(self, name):
        return getattr(self._reader, name)

    async def next(self, *, limit=1000, timeout_s=None):
        messages = await self._reader.next(limit=limit, timeout_s=timeout_s)
        self._traffic.count(messages)
        return messages
