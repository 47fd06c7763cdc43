"""A consumer that reads selected subjects of a stream and passes each frame to a handler.

Unreadable frames are skipped and counted. In OBSERVATIONS, a writer resends a frame if its append
got no response, so the consumer also skips duplicates and frames of an earlier epoch. In DECISIONS,
each frame refers to its predecessor on the same subject. `DecisionHashChainVerifier` uses these
references to skip foreign frames and to detect missing ones.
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
from mcs.events.observations import ResyncStarted, UnknownEvent
from mcs.log.subject_chains import DecisionHashChainVerifier, DecisionMessage
from mcs.ports import EventLog, Reader, StoredMessage, Stream
from mcs.runtime.counters import COUNTERS

F = TypeVar("F", bound=ObservationFrame | DecisionFrame)

# The number of frames handled before yielding to the event loop. Decoding them takes about 10 ms.
READ_LIMIT: Final = 64
# How often a reader checks its position while it catches up with the stream. The reader receives
# only the messages on its own subjects. If the stream ends with messages on other subjects, the
# reader reaches the end without receiving anything, and only polling detects that.
POLL_INTERVAL_S: Final = 0.1
# The maximum number of distinct metric labels for unreadable events. The scheduler uses the same
# limit.
MAX_UNKNOWN_TAGS: Final = 64
_UNREADABLE_EVENT: Final = "unreadable event"

_Decode = Callable[[str, bytes], tuple[F, tuple[UnknownEvent, ...]]]
_logger = logging.getLogger(__name__)


def _unreadable_event_reason(event: UnknownEvent) -> str:
    """Return the metric label for an event that cannot be read.

    The writer chooses the event's tag, so only the first few tags get their own series.
    """
    reason = f"{_UNREADABLE_EVENT} {event.named}"
    if ("frames_skipped", reason) in COUNTERS:
        return reason
    tags = sum(label.startswith(_UNREADABLE_EVENT) for _, label in COUNTERS)
    return reason if tags < MAX_UNKNOWN_TAGS else "others"


class StreamConsumer(Generic[F]):
    """A consumer of the frames in `stream` that match `subject`, starting after sequence `after`.

    The subject may contain wildcards. With `after=0`, reading starts at the oldest stored message.

    Attributes:
        position: The sequence of the last frame that was handled.
        last: The same position with the frame's digest. It is only set for DECISIONS.
        skipped: The number of frames and events that were skipped as invalid.
        gaps: The number of gaps that were found in frame numbers.
        caught_up: Set once all frames that existed at the start of `run` have been handled.
        floor: The first sequence that the consumer reads.
        based_on: The `based_on` of the first decision that was handled.
        newest_based_on: The `based_on` of the last decision that was handled.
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
        # The overloads above guarantee that `F` is the frame type of this stream.
        self._decode: _Decode[F] = cast("_Decode[F]", decode)
        self.floor = 0
        self.based_on: int | None = None
        self.newest_based_on = 0
        self._chains = DecisionHashChainVerifier()
        # The epoch and number of the last accepted frame, by subject.
        self._numbers: dict[str, tuple[int, int]] = {}
        # For each subject, the number and digest of a frame that arrived after a gap in the frame
        # numbers. That number might be wrong, so it is accepted only when the next frame names this
        # frame as its predecessor.
        self._unconfirmed: dict[str, tuple[int, str]] = {}
        # This event is set and then replaced whenever `position` advances.
        self._moved = asyncio.Event()

    async def wait_for_sequence(self, sequence: int) -> None:
        """Wait until the frame with this sequence, or a later frame, has been handled."""
        while self.position < sequence:
            await self._moved.wait()

    async def run(
        self, handler: Callable[[StoredMessage, F], None], *, follow: bool = True
    ) -> None:
        """Call `handler` with each frame until cancelled, or without `follow` until caught up.

        The handler is synchronous, and `position` advances after it returns.

        Raises:
            LogLost: The stream ends before `position`, or a chain of decisions is broken.
            Unavailable: The log did not respond at startup, or was trimmed while being read.
        """
        info = await self._log.info(self.stream)
        if info.last < self.position:
            raise LogLost(
                f"the log lost messages: {self.stream} ends at message {info.last}, "
                f"but message {self.position} was read earlier"
            )
        self.floor = max(info.first, self.position + 1)
        # Position 0 means the oldest stored message, whose sequence is above 1 after a trim.
        after = self.position or max(info.first - 1, 0)
        reader = await self._log.read(self.stream, after=after, subject=self.subject)
        try:
            try:
                await self._catch_up(reader, handler, info.last)
            except LogLost as error:
                if (await self._log.info(self.stream)).first > max(self.position, after) + 1:
                    raise Unavailable(f"{self.stream} was trimmed while being read") from error
                raise
            self._handle_decisions(self._chains.flush_buffered_frames(), handler)
            self.caught_up.set()
            while follow:
                self._handle(await reader.next(limit=READ_LIMIT), handler)
                await asyncio.sleep(0)
        finally:
            await reader.close()

    async def _catch_up(
        self, reader: Reader, handler: Callable[[StoredMessage, F], None], goal: int
    ) -> None:
        """Handle all frames up to sequence `goal`, which NATS reported as the end of the stream.

        That report comes from the stream's leader. A replica may lack the newest decisions, which
        determine what may run in this cluster.
        """
        while max(self.position, reader.position) < goal:
            self._handle(await reader.next(limit=READ_LIMIT, timeout_s=POLL_INTERVAL_S), handler)
            await asyncio.sleep(0)

    def _handle(
        self, messages: list[StoredMessage], handler: Callable[[StoredMessage, F], None]
    ) -> None:
        for stored in messages:
            frame = self._decode_frame(stored)
            if self.stream is Stream.DECISIONS:
                self._follow_chain(stored, frame, handler)
            elif frame is not None and not self._should_skip(stored, frame):
                handler(stored, frame)
            self.position = stored.sequence
        self._moved.set()
        self._moved = asyncio.Event()

    def _decode_frame(self, stored: StoredMessage) -> F | None:
        try:
            frame, unknown = self._decode(stored.subject, stored.data)
        except BadFrame as error:
            self._skip(stored, "unreadable frame", str(error))
            return None
        for event in unknown:
            self._skip(stored, _unreadable_event_reason(event), event.error)
        return frame

    def _should_skip(self, stored: StoredMessage, frame: ObservationFrame | DecisionFrame) -> bool:
        """Return whether an observation frame is a duplicate, is outdated or has an invalid epoch.

        Joins, operator commands and ticks have no epoch and are never skipped.
        """
        if isinstance(frame, DecisionFrame) or frame.epoch == 0:
            return False
        # An epoch is identified by the stream sequence of the join that started it. An agent writes
        # its frames after its join, so a frame's epoch cannot exceed the frame's own sequence.
        if frame.epoch > stored.sequence:
            # The text "frame of a later epoch" is a metric label, so it must not be reworded.
            self._skip(stored, "frame of a later epoch", f"epoch {frame.epoch} has not begun")
            return True
        current = frame.epoch, frame.number
        epoch, number = self._numbers.get(stored.subject, (0, 0))
        if current <= (epoch, number):
            _logger.debug(
                "skipped %s %s: duplicate or outdated frame", self.stream, stored.sequence
            )
            return True
        if epoch == frame.epoch and frame.number > number + 1:
            return self._is_duplicate_after_gap(stored, frame, number)
        self._numbers[stored.subject] = current
        return False

    def _is_duplicate_after_gap(
        self, stored: StoredMessage, frame: ObservationFrame, number: int
    ) -> bool:
        """Log a gap in the frame numbers, and return whether `frame` was already handled.

        `number` is the last frame number before the gap. The frame after a gap is handled, but its
        number is trusted only if the frame starts a resync or the next frame refers to it.
        Otherwise, a single number that is too high would make all later frames look outdated.
        """
        subject, frame_digest = stored.subject, digest(stored.subject, stored.data)
        before = self._unconfirmed.get(subject)
        if before == (frame.number, frame_digest):
            return True
        resync = bool(frame.events) and isinstance(frame.events[0], ResyncStarted)
        if resync or before == (frame.number - 1, frame.previous):
            self._numbers[subject] = frame.epoch, frame.number
            self._unconfirmed.pop(subject, None)
        else:
            self._unconfirmed[subject] = frame.number, frame_digest
        if before != (frame.number - 1, frame.previous):
            self.gaps += 1
            first, last = number + 1, frame.number - 1
            COUNTERS["frames_missing", self.stream] += last - first + 1
            _logger.error("%s: frames %d to %d are missing", subject, first, last)
        return False

    def _follow_chain(
        self, stored: StoredMessage, frame: F | None, handler: Callable[[StoredMessage, F], None]
    ) -> None:
        """Check a decision against its subject's hash chain, and handle the verified frames."""
        decision = frame if isinstance(frame, DecisionFrame) else None
        accepted = self._chains.add(DecisionMessage(stored, decision), floor=self.floor)
        for foreign in self._chains.foreign:
            self._skip(foreign, "foreign decision", "it was not written by a scheduler")
        self._chains.foreign.clear()
        frame_digest = digest(stored.subject, stored.data)
        self.last = LogPosition(sequence=stored.sequence, digest=frame_digest)
        self._handle_decisions(accepted, handler)

    def _handle_decisions(
        self, accepted: list[DecisionMessage], handler: Callable[[StoredMessage, F], None]
    ) -> None:
        if accepted and self.based_on is None and accepted[0].frame is not None:
            self.based_on = accepted[0].frame.based_on
        for stored, frame in accepted:
            if frame is not None:
                self.newest_based_on = frame.based_on
            handler(stored, cast("F", frame))

    def _skip(self, stored: StoredMessage, reason: str, detail: str) -> None:
        self.skipped += 1
        COUNTERS["frames_skipped", reason] += 1
        where = f"{self.stream} {stored.sequence} ({stored.subject})"
        _logger.error("skipped invalid data in message %s: %s: %s", where, reason, detail)
