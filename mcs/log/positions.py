"""Positions in the two streams of the log, and the times of the messages at those positions."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING, NamedTuple

from mcs.ports import EventLog, StoredMessage, Stream

# Agents use this module, and must not load the scheduler's state, which imports numpy.
if TYPE_CHECKING:
    from mcs.projections.state import State


class StreamPositions(NamedTuple):
    """A position in the log, given as the sequence of the last included message of each stream."""

    decisions: int
    observations: int

    @classmethod
    async def from_log(cls, log: EventLog) -> StreamPositions:
        """Read the current end of both streams.

        Raises:
            LogLost: The streams do not exist.
            Unavailable: The log cannot be reached.
        """
        # A decision is always written after the observations that it is based on. Read the end of
        # DECISIONS first, so that the two positions never include a decision without its
        # observations.
        decisions = await log.info(Stream.DECISIONS)
        observations = await log.info(Stream.OBSERVATIONS)
        return cls(decisions.last, observations.last)

    @classmethod
    def from_state(cls, state: State) -> StreamPositions:
        """Return the position up to which a state has been folded."""
        return cls(state.decided.sequence, state.observed.sequence)

    def is_at_or_before(self, other: StreamPositions) -> bool:
        """Return whether this position is at or before `other` in both streams."""
        return self.decisions <= other.decisions and self.observations <= other.observations

    def get_sequence(self, stream: Stream) -> int:
        """Return the sequence of the last included message of a stream."""
        return self.decisions if stream is Stream.DECISIONS else self.observations

    def move_to(self, stream: Stream, sequence: int) -> StreamPositions:
        """Return a copy of this position with another sequence for one stream."""
        if stream is Stream.DECISIONS:
            return StreamPositions(sequence, self.observations)
        return StreamPositions(self.decisions, sequence)

    @property
    def total_messages(self) -> int:
        """The number of messages in both streams up to this position, including trimmed ones."""
        return self.decisions + self.observations


async def read_log_beginning(log: EventLog) -> StreamPositions:
    """Return the position before the oldest message of each stream."""
    infos = await asyncio.gather(log.info(Stream.DECISIONS), log.info(Stream.OBSERVATIONS))
    return StreamPositions(*(info.first - 1 for info in infos))


async def read_timestamp_ns(log: EventLog, stream: Stream, sequence: int) -> int:
    """Return a message's server timestamp in Unix nanoseconds, or 0 if it does not exist."""
    stored = await log.get(stream, sequence) if sequence else None
    return stored.time_ns if stored is not None else 0


async def read_newest_timestamp_ns(log: EventLog, end_position: StreamPositions) -> int:
    """Return the time at which NATS stored the newest message up to a position, in Unix ns.

    This serves as the current time for a log that is not being written to.
    """
    return max(
        [
            await read_timestamp_ns(log, stream, end_position.get_sequence(stream))
            for stream in Stream
        ]
    )


def get_chronological_key(stored: StoredMessage) -> tuple[int, bool]:
    """Return the key that sorts messages by server timestamp, with observations first on a tie."""
    return stored.time_ns, Stream.of(stored.subject) is Stream.DECISIONS
