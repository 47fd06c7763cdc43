"""Reads the log for commands: both streams merged by time, and the state at a position.

A command reads up to the end that the log had when it began (``follow`` continues from there), so a
busy log cannot keep it from ending.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncGenerator, Callable
from contextlib import aclosing
from itertools import chain
from typing import Final

from mcs.log.merged_streams import MergedStreams
from mcs.log.ranges import read_range
from mcs.ports import EventLog, Stored, Stream
from mcs.projections.state import State

_PAGE: Final = 1000
_HOLD_S: Final = 0.1  # messages that arrive within this time are sorted
_LOOK_S: Final = 1.0
_LEARN_FROM: Final = 20_000  # earlier messages that are read, too: they name pods


class Ends:
    """The last sequence of each stream when a command began."""

    def __init__(self, decisions: int, observations: int) -> None:
        self.decisions = decisions
        self.observations = observations

    @classmethod
    async def of(cls, log: EventLog) -> Ends:
        """The present ends. Raises LogLost if there are no streams, Unavailable."""
        decisions = await log.info(Stream.DECISIONS)  # first: it names observations, not vice versa
        observations = await log.info(Stream.OBSERVATIONS)
        return cls(decisions.last, observations.last)

    @classmethod
    def in_state(cls, state: State) -> Ends:
        """The last messages that were folded into a state."""
        return cls(state.decided.sequence, state.observed.sequence)

    def precede(self, other: Ends) -> bool:
        """Whether a state here can be folded on to ``other``."""
        return self.decisions <= other.decisions and self.observations <= other.observations

    def last(self, stream: Stream) -> int:
        """The last sequence of a stream."""
        return self.decisions if stream is Stream.DECISIONS else self.observations

    @property
    def total(self) -> int:
        """Messages of both streams up to here, if their heads are there."""
        return self.decisions + self.observations


Progress = Callable[[int, int], None]
"""Called with the number of messages folded so far, and of all."""


async def fold(
    log: EventLog, state: State, ends: Ends, *, progress: Progress | None = None
) -> None:
    """Fold both streams into ``state`` up to ``ends``; calls ``progress`` now and then.

    Raises:
        LogLost: the logs do not fit together.
        Unavailable: they cannot be read.
    """
    streams = MergedStreams(log, state)
    await streams.open()
    try:
        while state.decided.sequence < ends.decisions:
            await streams.fold_next_decisions(timeout_s=_LOOK_S, upto=ends.decisions)
            _report(progress, state, ends)
        while (done := state.observed.sequence) < ends.observations:
            await streams.fold_observations_up_to(min(ends.observations, done + _PAGE))
            _report(progress, state, ends)
    finally:
        await streams.close()


def _report(progress: Progress | None, state: State, ends: Ends) -> None:
    if progress is not None:
        progress(state.decided.sequence + state.observed.sequence, ends.total)


async def chronicle(
    log: EventLog, ends: Ends, *, since_ns: int = 0, follow: bool = False
) -> AsyncGenerator[Stored, None]:
    """The messages of both streams in the order of the server's time, observations first.

    It begins somewhat before ``since_ns``, since earlier messages name pods; with ``follow`` it
    never ends.
    """
    after = {stream: await _start(log, stream, ends, since_ns) for stream in Stream}
    sources = {
        stream: read_range(log, stream, after=after[stream], upto=ends.last(stream))
        for stream in Stream
    }
    async with aclosing(sources[Stream.OBSERVATIONS]), aclosing(sources[Stream.DECISIONS]):
        heads = {stream: await anext(source, None) for stream, source in sources.items()}
        while head := min(filter(None, heads.values()), key=chronicled, default=None):
            yield head
            stream = Stream.of(head.subject)
            heads[stream] = await anext(sources[stream], None)
    if follow:
        async with aclosing(_news(log, ends)) as news:
            async for stored in news:
                yield stored


async def stored_at(log: EventLog, stream: Stream, sequence: int) -> int:
    """Server time (Unix, nanoseconds) of a message; 0 when it is not there."""
    stored = await log.get(stream, sequence) if sequence else None
    return stored.time_ns if stored is not None else 0


async def newest_ns(log: EventLog, ends: Ends) -> int:
    """Server time (Unix, nanoseconds) of the newest message: "now" of a log that has ended."""
    return max([await stored_at(log, stream, ends.last(stream)) for stream in Stream])


async def _start(log: EventLog, stream: Stream, ends: Ends, since_ns: int) -> int:
    """The sequence after which to read, by binary search."""
    first = (await log.info(stream)).first
    if not since_ns:
        return first - 1
    before = await last_where(log, stream, ends, lambda stored: stored.time_ns < since_ns)
    return max(first - 1, before - _LEARN_FROM)


async def last_where(
    log: EventLog, stream: Stream, ends: Ends, holds: Callable[[Stored], bool]
) -> int:
    """The last message for which ``holds`` is true, by binary search; 0 if there is none. Messages
    that were trimmed meanwhile count as true.
    """
    low, high = (await log.info(stream)).first, ends.last(stream)
    head = low
    while low <= high:
        middle = (low + high) // 2
        stored = await log.get(stream, middle)
        if stored is None or holds(stored):
            low = middle + 1
        else:
            high = middle - 1
    return high if high >= head else 0


def chronicled(stored: Stored) -> tuple[int, bool]:
    """Sort key of messages: the order of the server's time, observations first."""
    return stored.time_ns, Stream.of(stored.subject) is Stream.DECISIONS


async def _news(log: EventLog, ends: Ends) -> AsyncGenerator[Stored, None]:
    """New messages, sorted within each tenth of a second."""
    # Decisions first: whatever they were based on is there, too.
    streams = Stream.DECISIONS, Stream.OBSERVATIONS
    readers = [await log.read(stream, after=ends.last(stream)) for stream in streams]
    try:
        while True:
            await asyncio.sleep(_HOLD_S)
            pages = [await reader.next(limit=_PAGE, timeout_s=0.0) for reader in readers]
            for stored in sorted(chain(*pages), key=chronicled):
                yield stored
    finally:
        for reader in readers:
            await reader.close()
