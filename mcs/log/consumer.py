"""Reads one stream through one subject filter and hands each frame to a synchronous handler.

A frame that cannot be read is skipped and counted. On OBSERVATIONS a writer that got no answer
sends a frame again; duplicates, and frames of an epoch that is over, are skipped too. On DECISIONS
each frame names the one before it on its subject: ``SubjectChains`` skips what does not belong, and
finds what is missing.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable
from typing import Final, Generic, Literal, TypeVar, cast, overload

from mcs.errors import BadFrame, LogLost, Unavailable
from mcs.events import codec
from mcs.events.event import LogPosition
from mcs.events.frames import DecisionFrame, ObservationFrame, digest
from mcs.events.observations import ResyncStarted, Unknown
from mcs.log.subject_chains import ReadDecision, SubjectChains
from mcs.ports import EventLog, Reader, Stored, Stream
from mcs.runtime.counters import COUNTERS

F = TypeVar("F", bound=ObservationFrame | DecisionFrame)

READ_LIMIT: Final = 64  # frames between two turns of the event loop: some 10 ms of decoding
LOOK_AGAIN_S: Final = 0.1  # while catching up: the last frames may be on other subjects
MAX_UNKNOWN_TAGS: Final = 64  # series of the metric for skipped frames, as in the scheduler
_UNREADABLE_EVENT: Final = "unreadable event"

_Decode = Callable[[str, bytes], tuple[F, tuple[Unknown, ...]]]
_logger = logging.getLogger(__name__)


def _unreadable_event_reason(event: Unknown) -> str:
    """Return the metric label for an event that cannot be read.

    The writer chooses the event's tag, so only the first tags get a series of their own.
    """
    reason = f"{_UNREADABLE_EVENT} {event.named}"
    if ("frames_skipped", reason) in COUNTERS:
        return reason
    tags = sum(label.startswith(_UNREADABLE_EVENT) for _, label in COUNTERS)
    return reason if tags < MAX_UNKNOWN_TAGS else "others"


class StreamConsumer(Generic[F]):
    """Consumes ``subject`` (wildcards allowed) of ``stream`` from the message after ``after``; 0 is
    the stream's first message, which need not have sequence 1.

    ``position``: sequence of the last frame handled; ``last``: the same with its digest (DECISIONS
    only). ``skipped`` counts frames and events that could not be read, ``gaps`` missing frames.
    ``caught_up`` is set once everything was handled that the subject held when ``run`` began.
    """

    @overload
    def __init__(
        self: StreamConsumer[ObservationFrame],
        log: EventLog,
        stream: Literal[Stream.OBSERVATIONS],
        subject: str,
        *,
        after: int = ...,
    ) -> None: ...

    @overload
    def __init__(
        self: StreamConsumer[DecisionFrame],
        log: EventLog,
        stream: Literal[Stream.DECISIONS],
        subject: str,
        *,
        after: int = ...,
    ) -> None: ...

    def __init__(self, log: EventLog, stream: Stream, subject: str, *, after: int = 0) -> None:
        self.stream = stream
        self.subject = subject
        self.position = after
        self.last = LogPosition()
        self.skipped = self.gaps = 0
        self.caught_up = asyncio.Event()
        self._log = log
        decode = codec.decode_decision if stream is Stream.DECISIONS else codec.decode_observation
        # The overloads define the type of frames in each stream.
        self._decode: _Decode[F] = cast("_Decode[F]", decode)
        self.floor = 0  # frames before this sequence are not read
        self.based_on: int | None = None  # of the first decision handled
        self.newest_based_on = 0  # of the last decision handled
        self._chains = SubjectChains()
        self._numbers: dict[str, tuple[int, int]] = {}  # epoch and number, by subject
        self._beyond: dict[str, tuple[int, str]] = {}  # number and digest of a frame after a gap
        self._moved = asyncio.Event()  # set, and made anew, when ``position`` moves

    async def reached(self, sequence: int) -> None:
        """Wait until the frame with that sequence, or a later one, was handled."""
        while self.position < sequence:
            await self._moved.wait()

    async def run(self, handler: Callable[[Stored, F], None]) -> None:
        """Call ``handler`` with each frame, until cancelled. The position moves after it returned.

        Raises:
            LogLost: the stream ends before the position, or its chain is broken.
            Unavailable: the log did not answer at the start, or was trimmed while it was read.
        """
        info = await self._log.info(self.stream)
        if info.last < self.position:
            raise LogLost(f"{self.stream} ends at {info.last}, but {self.position} was read before")
        self.floor = max(info.first, self.position + 1)
        after = self.position or max(info.first - 1, 0)  # from the beginning is from the head
        reader = await self._log.read(self.stream, after=after, subject=self.subject)
        try:
            try:
                await self._catch_up(reader, handler, info.last)
            except LogLost as error:
                if (await self._log.info(self.stream)).first > max(self.position, after) + 1:
                    raise Unavailable(f"{self.stream} was trimmed while it was read") from error
                raise
            self._handle_decisions(self._chains.settle(), handler)
            self.caught_up.set()
            while True:
                self._handle(await reader.next(limit=READ_LIMIT), handler)
                await asyncio.sleep(0)
        finally:
            await reader.close()

    async def _catch_up(
        self, reader: Reader, handler: Callable[[Stored, F], None], goal: int
    ) -> None:
        """Handle everything up to ``goal``, the end of the stream at its leader: any other server
        may not have the newest decisions yet, on which it depends what may run here.
        """
        while max(self.position, reader.position) < goal:
            self._handle(await reader.next(limit=READ_LIMIT, timeout_s=LOOK_AGAIN_S), handler)
            await asyncio.sleep(0)

    def _handle(self, messages: list[Stored], handler: Callable[[Stored, F], None]) -> None:
        for stored in messages:
            frame = self._decode_frame(stored)
            if self.stream is Stream.DECISIONS:
                self._follow(stored, frame, handler)
            elif frame is not None and not self._is_old(stored, frame):
                handler(stored, frame)
            self.position = stored.sequence
        self._moved.set()
        self._moved = asyncio.Event()

    def _decode_frame(self, stored: Stored) -> F | None:
        try:
            frame, unknown = self._decode(stored.subject, stored.data)
        except BadFrame as error:
            self._skip(stored, "unreadable frame", str(error))
            return None
        for event in unknown:
            self._skip(stored, _unreadable_event_reason(event), event.error)
        return frame

    def _is_old(self, stored: Stored, frame: ObservationFrame | DecisionFrame) -> bool:
        """Whether an observation was handled before. Joins, operators' commands and ticks have no
        epoch: they always count.
        """
        if isinstance(frame, DecisionFrame) or frame.epoch == 0:
            return False
        if frame.epoch > stored.sequence:
            self._skip(stored, "frame of a later epoch", f"epoch {frame.epoch} has not begun")
            return True
        now = frame.epoch, frame.number
        epoch, number = self._numbers.get(stored.subject, (0, 0))
        if now <= (epoch, number):
            _logger.debug("skipped %s %s: stored twice, or late", self.stream, stored.sequence)
            return True
        if epoch == frame.epoch and frame.number > number + 1:
            return self._after_gap(stored, frame, number)
        self._numbers[stored.subject] = now
        return False

    def _after_gap(self, stored: Stored, frame: ObservationFrame, number: int) -> bool:
        """Whether a frame that does not follow ``number`` was handled before. If not, it counts;
        but later frames are counted from it only if it begins a resync, or the next one names it:
        else one wrong number would make all later frames look old.
        """
        subject, mark = stored.subject, digest(stored.subject, stored.data)
        before = self._beyond.get(subject)
        if before == (frame.number, mark):
            return True
        resync = bool(frame.events) and isinstance(frame.events[0], ResyncStarted)
        if resync or before == (frame.number - 1, frame.previous):
            self._numbers[subject] = frame.epoch, frame.number
            self._beyond.pop(subject, None)
        else:
            self._beyond[subject] = frame.number, mark
        if before != (frame.number - 1, frame.previous):
            self.gaps += 1
            first, last = number + 1, frame.number - 1
            COUNTERS["frames_missing", self.stream] += last - first + 1
            _logger.error("%s: frames %d to %d are missing", subject, first, last)
        return False

    def _follow(
        self, stored: Stored, frame: F | None, handler: Callable[[Stored, F], None]
    ) -> None:
        """Handle the decisions that are known to belong to the chain of this one's subject."""
        decision = frame if isinstance(frame, DecisionFrame) else None
        found = self._chains.add(ReadDecision(stored, decision), floor=self.floor)
        for foreign in self._chains.foreign:
            self._skip(foreign, "foreign decision", "no scheduler wrote it")
        self._chains.foreign.clear()
        mark = digest(stored.subject, stored.data)
        self.last = LogPosition(sequence=stored.sequence, digest=mark)
        self._handle_decisions(found, handler)

    def _handle_decisions(
        self, found: list[ReadDecision], handler: Callable[[Stored, F], None]
    ) -> None:
        if found and self.based_on is None and found[0].frame is not None:
            self.based_on = found[0].frame.based_on
        for stored, frame in found:
            if frame is not None:
                self.newest_based_on = frame.based_on
            handler(stored, cast("F", frame))

    def _skip(self, stored: Stored, reason: str, detail: str) -> None:
        self.skipped += 1
        COUNTERS["frames_skipped", reason] += 1
        where = f"{self.stream} {stored.sequence} ({stored.subject})"
        _logger.error("skipped %s: %s: %s", where, reason, detail)
