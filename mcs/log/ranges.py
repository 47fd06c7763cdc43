"""Iteration over a sequence range of one stream."""

from __future__ import annotations

from collections.abc import AsyncGenerator
from typing import Final

from mcs.ports import EventLog, StoredMessage, Stream

_PAGE_SIZE: Final = 1000
# How often a reader with a subject filter checks whether it has reached the end of the range. If
# the range ends with messages on other subjects, the reader never receives the last message. It
# must therefore poll its position in the stream.
_POLL_INTERVAL_S: Final = 0.1


async def read_message_range(
    log: EventLog, stream: Stream, *, after: int, upto: int, subject: str = ""
) -> AsyncGenerator[StoredMessage, None]:
    """Yield the messages after sequence `after` and up to `upto`, optionally filtered by subject.

    The generator keeps a reader open, so use it with `contextlib.aclosing`.

    Raises:
        LogLost: The log lost messages.
        Unavailable: The log did not respond.
    """
    if after >= upto:
        return
    reader = await log.read(stream, after=after, subject=subject)
    try:
        while reader.position < upto:
            limit = min(_PAGE_SIZE, upto - reader.position)
            timeout_s = _POLL_INTERVAL_S if subject else None
            for stored in await reader.next(limit=limit, timeout_s=timeout_s):
                if stored.sequence > upto:
                    return
                yield stored
    finally:
        await reader.close()
