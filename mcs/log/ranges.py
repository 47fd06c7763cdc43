"""Reads a part of one stream, message by message."""

from __future__ import annotations

from collections.abc import AsyncGenerator
from typing import Final

from mcs.ports import EventLog, Stored, Stream

_PAGE: Final = 1000
_LOOK_AGAIN_S: Final = 0.1  # the last messages may be on other subjects


async def read_range(
    log: EventLog, stream: Stream, *, after: int, upto: int, subject: str = ""
) -> AsyncGenerator[Stored, None]:
    """The messages after sequence ``after``, up to ``upto``; those on one ``subject``, if it is
    given. Use it with ``aclosing``, as it keeps a reader open. Raises LogLost, Unavailable.
    """
    if after >= upto:
        return
    reader = await log.read(stream, after=after, subject=subject)
    try:
        while reader.position < upto:
            limit = min(_PAGE, upto - reader.position)
            timeout_s = _LOOK_AGAIN_S if subject else None
            for stored in await reader.next(limit=limit, timeout_s=timeout_s):
                if stored.sequence > upto:
                    return
                yield stored
    finally:
        await reader.close()
