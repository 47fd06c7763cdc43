"""Lookup of the compaction with which a trimmed log begins."""

from __future__ import annotations

from contextlib import aclosing, suppress
from typing import Final

from mcs.errors import BadFrame
from mcs.events import codec, subjects
from mcs.events.decisions import CompactionStarted
from mcs.log.ranges import read_message_range
from mcs.ports import EventLog, Stream

# A cycle is appended as one atomic batch, which holds at most this many frames.
_MAX_CYCLE_FRAMES: Final = 1000


async def find_first_compaction(log: EventLog) -> CompactionStarted | None:
    """Return the compaction at the start of a trimmed log, or None if the log is untrimmed.

    Raises:
        LogLost: The log lost messages.
        Unavailable: The log did not respond.
    """
    info, subject = await log.info(Stream.DECISIONS), subjects.GLOBAL_DECISIONS
    if info.first <= 1:
        return None
    upto = min(info.last, info.first + _MAX_CYCLE_FRAMES)
    decisions = read_message_range(
        log, Stream.DECISIONS, after=info.first - 1, upto=upto, subject=subject
    )
    async with aclosing(decisions):
        async for stored in decisions:
            with suppress(BadFrame):
                frame, _ = codec.decode_decision(stored.subject, stored.data)
                for event in frame.events:
                    if isinstance(event, CompactionStarted):
                        return event
    return None
