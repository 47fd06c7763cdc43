"""Merges both streams, so that each cycle follows the observations that it was based on.

Standby schedulers, `mcs status` and every replay use this loop, so they all reach the same state at
each cycle.
"""

from __future__ import annotations

import logging
import math
from collections import deque

from mcs.errors import LogLost
from mcs.events import subjects
from mcs.ports import EventLog, Reader, StoredMessage, Stream
from mcs.projections.state import State

# The maximum number of messages to request from a reader at once.
_READ_LIMIT = 512
# The maximum number of bytes to fold at once. This takes about 0.1 s, during which the scheduler
# cannot decide.
SLICE_BYTES = 4 * 1024 * 1024
_logger = logging.getLogger(__name__)
# How long to wait for the observations that a decision was based on, before checking whether the
# log has lost them.
_OBSERVATION_WAIT_S = 1.0


class MergedStreams:
    """A reader that folds both streams into `state` in the order in which the scheduler saw them.

    A standby does not fold observations beyond those that the last decision was based on.

    Args:
        log: The event log.
        state: The state to fold into.
        strict: Whether to check that each decision was based on exactly the stored observations.
            Schedulers enable this. Commands do not, because they must be able to read a damaged
            log, and `mcs verify` reports the damage.

    Attributes:
        unknown: The tags of the decisions that only a newer version of mcs can read.
    """

    def __init__(self, log: EventLog, state: State, *, strict: bool = False) -> None:
        self.state = state
        self._strict = strict
        self.unknown: list[str] = []
        # The time of the last observation that was not a heartbeat.
        self._last_activity_ns = 0
        self._log = log
        self._decisions: Reader | None = None
        self._observations: Reader | None = None
        self._pending: deque[StoredMessage] = deque()

    @property
    def seconds_since_last_activity(self) -> float:
        """The seconds since the last observation that was not a heartbeat, by the log's clock."""
        return (
            (self.state.now_ns - self._last_activity_ns) / 1e9
            if self._last_activity_ns
            else math.inf
        )

    async def open(self) -> None:
        """Start reading both streams after the state's current position."""
        self._decisions = await self._log.read(Stream.DECISIONS, after=self.state.decided.sequence)
        self._observations = await self._log.read(
            Stream.OBSERVATIONS, after=self.state.observed.sequence
        )

    async def stop_reading_decisions(self) -> None:
        """Stop reading decisions, because this process has become the one that writes them."""
        if self._decisions is not None:
            await self._decisions.close()
            self._decisions = None

    async def close(self) -> None:
        """Stop reading both streams."""
        for reader in (self._decisions, self._observations):
            if reader is not None:
                await reader.close()

    async def fold_next_decisions(self, *, timeout_s: float, upto: int | None = None) -> bool:
        """Fold the next decisions, up to sequence `upto`, together with their observations.

        Returns:
            Whether any decision arrived within `timeout_s`.

        Raises:
            LogLost: The chain of decisions is broken, or a decision's observations are missing.
        """
        assert self._decisions is not None
        limit = (
            _READ_LIMIT if upto is None else min(_READ_LIMIT, upto - self.state.decided.sequence)
        )
        arrived = await self._decisions.next(limit=limit, timeout_s=timeout_s)
        for stored in arrived:
            message = stored.sequence, stored.subject, stored.data
            opened = self.state.verify_next_decision(*message)
            if opened is None:
                _logger.error(
                    "skipped decision %d: it was not written by a scheduler", stored.sequence
                )
                continue
            frame, unknown = opened
            self.unknown += [event.named for event in unknown]
            await self.fold_observations_up_to(frame.based_on)
            if self._strict and frame.observations_digest != self.state.observed.digest:
                raise LogLost(
                    f"decision {stored.sequence} was based on observations that differ from those "
                    f"now stored: OBSERVATIONS has changed at or before message {frame.based_on}"
                )
            self.state.fold_decision_frame(*message, frame)
        return bool(arrived)

    async def fold_observations_up_to(self, sequence: int) -> None:
        """Fold the observations up to `sequence`, which a decision was based on.

        Raises:
            LogLost: The log does not contain these observations.
        """
        while self.state.observed.sequence < sequence:
            if not self._pending:
                self._pending.extend(await self.read_observations(timeout_s=_OBSERVATION_WAIT_S))
            if self._pending:
                self._observe(self._pending.popleft())
                continue
            end = (await self._log.info(Stream.OBSERVATIONS)).last
            if end < sequence:
                raise LogLost(
                    f"the log lost observations: OBSERVATIONS ends at message {end}, but decision "
                    f"{self.state.decided.sequence + 1} was based on observation {sequence}"
                )

    async def fold_next_observations(self, *, timeout_s: float | None, limit: int) -> int:
        """Fold the available observations, waiting up to `timeout_s` for the first one.

        Returns:
            The number of messages that were folded, which is at most `limit`.
        """
        await self.wait_for_observations(timeout_s=timeout_s)
        return self.fold_pending_observations(limit=limit)

    async def wait_for_observations(self, *, timeout_s: float | None) -> None:
        """Wait up to `timeout_s` until there is an observation to fold."""
        if not self._pending:
            self._pending.extend(await self.read_observations(timeout_s=timeout_s))

    def fold_pending_observations(self, *, limit: int) -> int:
        """Fold the observations that have been read, and return the number of folded messages.

        Folding stops after `limit` messages or `SLICE_BYTES` bytes.
        """
        count = size = 0
        while self._pending and count < limit and size < SLICE_BYTES:
            stored = self._pending.popleft()
            count, size = count + 1, size + len(stored.data)
            self._observe(stored)
        return count

    async def has_new_activity(self) -> bool:
        """Return whether any observation other than a heartbeat arrived after the last decision."""
        self._pending.extend(await self.read_observations(timeout_s=0.0))
        return any(not subjects.is_heartbeat(stored.subject) for stored in self._pending)

    async def read_observations(self, *, timeout_s: float | None) -> list[StoredMessage]:
        """Read the next observations without folding them."""
        assert self._observations is not None
        return await self._observations.next(limit=_READ_LIMIT, timeout_s=timeout_s)

    def _observe(self, stored: StoredMessage) -> None:
        if not subjects.is_heartbeat(stored.subject):
            self._last_activity_ns = stored.time_ns
        self.state.observe(stored.sequence, stored.subject, stored.time_ns, stored.data)
