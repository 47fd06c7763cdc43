"""A read-only log over given messages, for tests that change what was stored."""

import asyncio

from mcs.adapters.archive.writer import open_archive
from mcs.adapters.process.clock import SystemClock
from mcs.errors import LogLost
from mcs.ports import StoredMessage, Stream, StreamInfo
from mcs.query.audit.export import copy_log_to_archive


class StoredLog:
    """An `EventLog` for reading any messages, in the order of the lists."""

    def __init__(self, observations, decisions):
        self.streams = {
            Stream.OBSERVATIONS: list(observations),
            Stream.DECISIONS: list(decisions),
        }

    @classmethod
    def of(cls, world):
        """Build the log of a `World`. Each decision gets the time of its last observation."""
        observations = [StoredMessage(*message) for message in world.observations]
        times = {stored.sequence: stored.time_ns for stored in observations}
        # The scheduler's claim precedes all observations, and times never decrease in a stream.
        times[0] = min(times.values(), default=world.now_ns)
        decisions = [
            StoredMessage(sequence, subject, times.get(frame.based_on, world.now_ns), data)
            for sequence, subject, data, frame in world.decisions
        ]
        return cls(observations, decisions)

    def copy(self):
        return StoredLog(self.streams[Stream.OBSERVATIONS], self.streams[Stream.DECISIONS])

    def trim(self, stream, first):
        self.streams[stream] = [each for each in self.streams[stream] if each.sequence >= first]

    async def info(self, stream):
        messages = self.streams[stream]
        if not messages:
            return StreamInfo(first=1, last=0, identity="stored")
        first, last = messages[0].sequence, messages[-1].sequence
        return StreamInfo(first=first, last=last, identity="stored")

    async def get(self, stream, sequence):
        found = [each for each in self.streams[stream] if each.sequence == sequence]
        return found[0] if found else None

    async def last(self, stream, subject):
        found = [each for each in self.streams[stream] if each.subject == subject]
        return found[-1] if found else None

    async def read(self, stream, *, after=0, subject=""):
        assert not subject, "whole streams only"
        return _Reader([each for each in self.streams[stream] if each.sequence > after])


class _Reader:
    def __init__(self, messages):
        self._messages = messages

    @property
    def position(self):
        return self._messages[0].sequence - 1 if self._messages else 1 << 62

    async def next(self, *, limit=1000, timeout_s=None):
        page, self._messages = self._messages[:limit], self._messages[limit:]
        if not page and timeout_s is None:
            raise LogLost("the reader would wait forever")
        return page

    async def close(self):
        pass


def exported(world, folder):
    """Return the path of a new folder with the log of a `World`, as `mcs export` writes it."""
    with open_archive(folder, SystemClock()) as archive:
        asyncio.run(copy_log_to_archive(StoredLog.of(world), archive))
    return str(folder)
