"""Folds both streams in one order: before each decision cycle the observations it was based on.

Standby schedulers, ``mcs status`` and every replay use this loop, so all of them reach the same
state at each cycle.
"""

from __future__ import annotations

import logging
import math
from collections import deque

from mcs.errors import LogLost
from mcs.events import subjects
from mcs.ports import EventLog, Reader, Stored, Stream
from mcs.projections.state import State

_SLICE = 512  # messages asked for at once
SLICE_BYTES = 4 * 1024 * 1024  # folded at once: a tenth of a second, in which nothing is decided
_logger = logging.getLogger(__name__)
_LOOK_S = 1.0  # without the observations that a decision names, before looking whether they exist


class MergedStreams:
    """Folds both streams into ``state``; standbys fold no observation beyond the last decision."""

    def __init__(self, log: EventLog, state: State, *, strict: bool = False) -> None:
        """``strict``: check that each decision was based on exactly these observations. Schedulers
        do; commands must be able to read a damaged log, and ``mcs verify`` reports the damage.
        """
        self.state = state
        self._strict = strict
        self.unknown: list[str] = []  # tags of decisions that only a newer version knows
        self._news_ns = 0  # the time of the last observation but heartbeats
        self._log = log
        self._decisions: Reader | None = None
        self._observations: Reader | None = None
        self._waiting: deque[Stored] = deque()

    @property
    def quiet_s(self) -> float:
        """For how long only heartbeats were observed."""
        return (self.state.now_ns - self._news_ns) / 1e9 if self._news_ns else math.inf

    async def open(self) -> None:
        """Start reading after the state's position."""
        self._decisions = await self._log.read(Stream.DECISIONS, after=self.state.decided.sequence)
        self._observations = await self._log.read(
            Stream.OBSERVATIONS, after=self.state.observed.sequence
        )

    async def lead(self) -> None:
        """Stop reading decisions: from here on they are this process's own."""
        if self._decisions is not None:
            await self._decisions.close()
            self._decisions = None

    async def close(self) -> None:
        """Stop reading."""
        for reader in (self._decisions, self._observations):
            if reader is not None:
                await reader.close()

    async def follow(self, *, timeout_s: float, upto: int | None = None) -> bool:
        """Fold the decisions that arrive within ``timeout_s``, up to ``upto``; False if none did.

        Raises:
            LogLost: a chain is broken, or observations are missing that a decision was based on.
        """
        assert self._decisions is not None
        limit = _SLICE if upto is None else min(_SLICE, upto - self.state.decided.sequence)
        arrived = await self._decisions.next(limit=limit, timeout_s=timeout_s)
        for stored in arrived:
            message = stored.sequence, stored.subject, stored.data
            opened = self.state.open(*message)
            if opened is None:
                _logger.error("skipped DECISIONS %d: no scheduler wrote it", stored.sequence)
                continue
            frame, unknown = opened
            self.unknown += [event.named for event in unknown]
            await self.observe_to(frame.based_on)
            if self._strict and frame.observations_digest != self.state.observed.digest:
                raise LogLost(
                    f"DECISIONS {stored.sequence} was decided on other observations up to "
                    f"{frame.based_on} than OBSERVATIONS holds"
                )
            self.state.decide(*message, frame)
        return bool(arrived)

    async def observe_to(self, sequence: int) -> None:
        """Fold the observations up to ``sequence``, which a decision names.

        Raises:
            LogLost: they are not in the log.
        """
        while self.state.observed.sequence < sequence:
            if not self._waiting:
                self._waiting.extend(await self.arrivals(timeout_s=_LOOK_S))
            if self._waiting:
                self._observe(self._waiting.popleft())
                continue
            end = (await self._log.info(Stream.OBSERVATIONS)).last
            if end < sequence:
                raise LogLost(
                    f"OBSERVATIONS ends at {end}, but DECISIONS {self.state.decided.sequence + 1} "
                    f"was based on {sequence}"
                )

    async def observe(self, *, timeout_s: float | None, limit: int) -> int:
        """Fold the observations that have arrived, at most ``limit`` messages or ``SLICE_BYTES``;
        waits for the first one up to ``timeout_s``. Returns how many were folded.
        """
        if not self._waiting:
            self._waiting.extend(await self.arrivals(timeout_s=timeout_s))
        count = size = 0
        while self._waiting and count < limit and size < SLICE_BYTES:
            stored = self._waiting.popleft()
            count, size = count + 1, size + len(stored.data)
            self._observe(stored)
        return count

    async def has_news(self) -> bool:
        """Whether more than heartbeats has arrived after the last decision."""
        self._waiting.extend(await self.arrivals(timeout_s=0.0))
        return any(not subjects.is_heartbeat(each.subject) for each in self._waiting)

    async def arrivals(self, *, timeout_s: float | None) -> list[Stored]:
        """The next observations, unfolded."""
        assert self._observations is not None
        return await self._observations.next(limit=_SLICE, timeout_s=timeout_s)

    def _observe(self, stored: Stored) -> None:
        if not subjects.is_heartbeat(stored.subject):
            self._news_ns = stored.time_ns
        self.state.observe(stored.sequence, stored.subject, stored.time_ns, stored.data)
