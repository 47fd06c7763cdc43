"""The disk space that the log takes in NATS."""

from __future__ import annotations

from typing import Final

import msgspec

from mcs.ports import Storage, Stream
from mcs.query.reader import StateReader

_DAY_S: Final = 86_400


class LogSize(msgspec.Struct, frozen=True, kw_only=True):
    """The size and the age of a log.

    Attributes:
        bytes: The size of both streams.
        begins_ns: The Unix time of the oldest decision, or 0 if there is none.
        days: The days since `begins_ns`.
    """

    bytes: int
    begins_ns: int
    days: float


async def read_log_size(reader: StateReader, storage: Storage) -> LogSize:
    """Read the size of both streams, and the time of the oldest decision."""
    used = sum([await storage.used(stream) for stream in Stream])
    begins_ns = await reader.read_oldest_message_time_ns(Stream.DECISIONS)
    days = (reader.clock.now() - begins_ns / 1e9) / _DAY_S
    return LogSize(bytes=used, begins_ns=begins_ns, days=days)
