"""A search for the newest message of some kind, whose cost depends only on the message's age."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import aclosing
from typing import Final, TypeVar

from mcs.errors import LogLost, Unavailable
from mcs.log.ranges import read_message_range
from mcs.ports import EventLog, StoredMessage, Stream

T = TypeVar("T")
MessageParser = Callable[[StoredMessage, StoredMessage | None], T | None]

_FIRST_WINDOW: Final = 512
# Each window costs a few round trips, so the windows grow quickly.
_WINDOW_GROWTH: Final = 4


async def search_backward(
    log: EventLog, newest: StoredMessage, parse: MessageParser[T]
) -> T | None:
    """Return the result of `parse` for the newest message on a subject that has a result.

    NATS reads only forward, so this reads windows of sequences that lie further and further back.

    Args:
        log: The event log.
        newest: The message at which the search begins. Only its subject is searched.
        parse: Receives a message and the next message on the subject, which is None for `newest`.

    Raises:
        LogLost: The log lost messages.
        Unavailable: The log did not respond, or was trimmed during the search.
    """
    if (result := parse(newest, None)) is not None:
        return result
    stream = Stream.of(newest.subject)
    first = (await log.info(stream)).first
    try:
        return await _search_windows(log, newest, parse, first)
    except LogLost as error:
        if (await log.info(stream)).first > first:
            raise Unavailable(f"{stream} was trimmed while being read") from error
        raise


async def _search_windows(
    log: EventLog, newest: StoredMessage, parse: MessageParser[T], first: int
) -> T | None:
    stream = Stream.of(newest.subject)
    result = None
    # The oldest message that was read so far. A read that ends with this message on the subject
    # need not wait to learn that no further message matches.
    oldest = newest
    after = newest.sequence - 1
    window = _FIRST_WINDOW
    while result is None and after >= first:
        after = max(after - window, first - 1)
        window *= _WINDOW_GROWTH
        messages = read_message_range(
            log, stream, after=after, upto=oldest.sequence, subject=newest.subject
        )
        previous = None
        async with aclosing(messages):
            async for stored in messages:
                if previous is None:
                    oldest = stored
                else:
                    result = parse(previous, stored) or result
                previous = stored
    return result
