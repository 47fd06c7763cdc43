"""Searches a stream for a time or another number that never decreases along the stream.

Each step of a search is a round trip to NATS. A search therefore starts near the expected result,
widens its steps until it has passed the result, and then interpolates. The number of steps depends
on the distance to the result, and not on the length of the log.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final, NamedTuple

from mcs.log.positions import StreamPositions
from mcs.ports import EventLog, StoredMessage, Stream

_WIDENING_FACTOR: Final = 16
# Interpolation is slow if the messages come in bursts, so a search bisects after this many steps.
_MAX_INTERPOLATIONS: Final = 6


class _Bound(NamedTuple):
    """One end of the range that remains to be searched, with the key of its message if known."""

    sequence: int
    key: int | None = None


async def find_last_sequence(
    log: EventLog,
    stream: Stream,
    ends: StreamPositions,
    get_key: Callable[[StoredMessage], int],
    limit: int,
    *,
    near: StreamPositions | None = None,
) -> int:
    """Find the sequence of the last message whose key is at most `limit`, or 0 if there is none.

    A message that is trimmed during the search counts as a match.

    Args:
        log: The log to search.
        stream: The stream to search.
        ends: The position after which messages are ignored.
        get_key: A function that returns a message's key, which never decreases along the stream.
        limit: The largest key that matches.
        near: The position at which the search starts. The default is `ends`.
    """
    first, last = (await log.info(stream)).first, ends.get_sequence(stream)
    # The message at `low` matches, and the message at `high` does not.
    low, high = _Bound(first - 1), _Bound(last + 1)
    sequence = (near or ends).get_sequence(stream)
    step = 1
    interpolations = 0
    while high.sequence - low.sequence > 1:
        sequence = max(low.sequence + 1, min(high.sequence - 1, sequence))
        stored = await log.get(stream, sequence)
        key = None if stored is None else get_key(stored)
        if key is None or key <= limit:
            low = _Bound(sequence, key)
        else:
            high = _Bound(sequence, key)
        if high.sequence > last or low.sequence < first:
            sequence += step if high.sequence > last else -step
            step *= _WIDENING_FACTOR
            continue
        interpolations += 1
        sequence = _choose_sequence(low, high, limit, bisect=interpolations > _MAX_INTERPOLATIONS)
    return low.sequence if low.sequence >= first else 0


def _choose_sequence(low: _Bound, high: _Bound, limit: int, *, bisect: bool) -> int:
    """Return the next sequence to read between two bounds."""
    width = high.sequence - low.sequence
    if bisect or low.key is None or high.key is None:
        return low.sequence + width // 2
    return low.sequence + width * (limit - low.key) // (high.key - low.key)
