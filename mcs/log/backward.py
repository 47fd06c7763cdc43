"""Reads the log from newer to older messages, so that the cost depends only on the distance.

NATS delivers messages only in ascending order. These functions therefore read windows of sequences,
and reverse each window.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncGenerator, Callable
from contextlib import aclosing
from typing import Final, TypeVar

from mcs.errors import LogLost, Unavailable
from mcs.log.positions import StreamPositions, get_chronological_key, read_log_beginning
from mcs.log.ranges import read_message_range
from mcs.log.search import find_last_sequence
from mcs.ports import EventLog, StoredMessage, Stream

T = TypeVar("T")
MessageParser = Callable[[StoredMessage, StoredMessage | None], T | None]

_FIRST_WINDOW: Final = 256
# Each window costs several round trips, and a reader fetches up to 3,000 messages beyond the end of
# its window. Later windows are therefore sized to contain about this many messages.
_WINDOW_MESSAGES: Final = 4000
_MAX_GROWTH: Final = 16
MAX_WINDOW: Final = 250_000
"""The most sequences in a window, which limits the memory if a burst precedes a quiet period."""


async def read_backward(
    log: EventLog,
    stream: Stream,
    *,
    upto: int,
    after: int = 0,
    subject: str = "",
    window: int = _FIRST_WINDOW,
) -> AsyncGenerator[StoredMessage, None]:
    """Yield the stored messages from sequence `upto` down to `after + 1`, newest first.

    Args:
        log: The log to read.
        stream: The stream to read.
        upto: The sequence of the newest message.
        after: The sequence before the oldest message. Trimmed messages are left out.
        subject: A subject filter. With a filter, the messages of the last few milliseconds can be
            missing, because a replica of the stream reports where the subject ends.
        window: The number of sequences in the first window.
    """
    after = max(after, (await log.info(stream)).first - 1)
    if subject and upto > after:
        last = await log.last(stream, subject)
        upto = min(upto, last.sequence if last else 0)
    messages = _read_windows(log, stream, after=after, upto=upto, subject=subject, window=window)
    async with aclosing(messages):
        async for stored in messages:
            yield stored


async def _read_windows(
    log: EventLog,
    stream: Stream,
    *,
    after: int,
    upto: int,
    subject: str,
    window: int = _FIRST_WINDOW,
) -> AsyncGenerator[StoredMessage, None]:
    while upto > after:
        low = max(after, upto - window)
        reading = read_message_range(log, stream, after=low, upto=upto, subject=subject)
        async with aclosing(reading):
            messages = [stored async for stored in reading]
        for stored in reversed(messages):
            yield stored
        upto = low
        window = choose_next_window(window, len(messages), _WINDOW_MESSAGES)


def choose_next_window(window: int, count: int, wanted_count: int) -> int:
    """Return the size of a window for `wanted_count` messages, if the last one had `count`."""
    return min(window * wanted_count // max(1, count), window * _MAX_GROWTH, MAX_WINDOW)


async def search_backward(
    log: EventLog, stream: Stream, subject: str, parse: MessageParser[T]
) -> T | None:
    """Return the result of `parse` for the newest message on a subject that has a result.

    `parse` receives a message, and the next message on the subject or None.

    Raises:
        LogLost: The log lost messages.
        Unavailable: The log did not respond, or was trimmed during the search.
    """
    following = await log.last(stream, subject)
    if following is None:
        return None
    if (result := parse(following, None)) is not None:
        return result
    info = await log.info(stream)
    messages = _read_windows(
        log, stream, after=info.first - 1, upto=following.sequence - 1, subject=subject
    )
    try:
        async with aclosing(messages):
            async for stored in messages:
                if (result := parse(stored, following)) is not None:
                    return result
                following = stored
    except LogLost as error:
        if (await log.info(stream)).first > info.first:
            raise Unavailable(f"{stream} was trimmed while being read") from error
        raise
    return None


async def read_newest_first(
    log: EventLog, *, after: StreamPositions, upto: StreamPositions
) -> AsyncGenerator[tuple[StoredMessage, StreamPositions], None]:
    """Yield the messages of both streams in the reverse order of `read_chronologically`.

    Each message comes with the position in the log that ends with this message.
    """
    sources = {
        stream: read_backward(
            log, stream, after=after.get_sequence(stream), upto=upto.get_sequence(stream)
        )
        for stream in Stream
    }
    async with aclosing(sources[Stream.OBSERVATIONS]), aclosing(sources[Stream.DECISIONS]):
        heads = {stream: await anext(source, None) for stream, source in sources.items()}
        position = upto
        while head := max(filter(None, heads.values()), key=get_chronological_key, default=None):
            yield head, position
            stream = Stream.of(head.subject)
            position = position.move_to(stream, head.sequence - 1)
            heads[stream] = await anext(sources[stream], None)


async def find_position_before(
    log: EventLog, ends: StreamPositions, time_ns: int, margin: int = 0
) -> StreamPositions:
    """Find the position after which to read, in order to get all messages since a Unix time.

    The position is moved back by `margin` messages in each stream, but never before the beginning
    of the log. For the time 0, the result is the beginning of the log.
    """
    beginning = await read_log_beginning(log)
    if not time_ns:
        return beginning

    async def find(stream: Stream) -> int:
        last = await find_last_sequence(log, stream, ends, lambda each: each.time_ns, time_ns - 1)
        return max(beginning.get_sequence(stream), last - margin)

    return StreamPositions(*await asyncio.gather(find(Stream.DECISIONS), find(Stream.OBSERVATIONS)))
