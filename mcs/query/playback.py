"""Plays the log back at a multiple of its real speed, for `mcs replay`.

Messages are played in the order of their NATS timestamps. An observation is folded when it is
played, unless the next cycle was decided without it. In that case it is folded after that cycle, so
that the state is always one that the scheduler had.

Playback has two phases. `fast_forward` folds everything before the start at full speed. `play` then
yields one step for each message, and shortens long periods without visible events.
"""

from __future__ import annotations

from collections.abc import AsyncGenerator, Sequence
from contextlib import aclosing
from typing import Final

import msgspec

from mcs.errors import BadFrame
from mcs.events import DecisionFrame, codec
from mcs.events.frames import digest
from mcs.log.backward import find_position_before
from mcs.log.merged_streams import MergedStreams
from mcs.log.points_in_time import ResolvedPointInTime
from mcs.log.positions import StreamPositions
from mcs.log.ranges import read_message_range
from mcs.log.reader import FoldProgressCallback, read_chronologically
from mcs.ports import Clock, EventLog, StoredMessage, Stream
from mcs.projections.state import State
from mcs.query.progress import QueryProgress
from mcs.query.reader import StateReader
from mcs.text.log_lines import LogFormatter, LogLine

_POLL_S: Final = 1.0
# Playback needs the time of the next displayed event to know how long to pause. It reads ahead and
# buffers messages until it finds that event. The buffer holds at most this many messages.
_MAX_BUFFERED: Final = 10_000
# When playback is behind schedule, it does not pause between events. It still yields to other
# asyncio tasks at this interval.
_YIELD_S: Final = 0.05

DecisionIterator = AsyncGenerator[StoredMessage, None]
"""An iterator that reads decisions ahead of the playback."""
# The number of extra messages to read before the requested start time. They contain the names of
# pods that later events refer to only by UID.
_LOOKBACK_MESSAGES: Final = 20_000


class PlaybackSpeed(msgspec.Struct, frozen=True, kw_only=True):
    """The speed and the start time of a playback.

    Attributes:
        speed: The seconds of log time that are played in one real second.
        pause_s: The longest real time that may pass without a visible event.
        since_ns: The Unix time at which playback starts.
    """

    speed: float = 1.0
    pause_s: float = 2.0
    since_ns: int = 0


class PlaybackStep(msgspec.Struct, frozen=True, kw_only=True):
    """One message of a playback, with its formatted events.

    Attributes:
        shortened_s: The length in log time of the pause before this message if that pause was
            shortened, and 0 otherwise.
    """

    stored: StoredMessage
    lines: tuple[LogLine, ...]
    shortened_s: float = 0.0


class LogPlayer:
    """A player that folds a period of the log in real time, or faster or slower.

    Attributes:
        state: The state at the current position. It may be read between steps.
        now_ns: The Unix time in the log that playback has reached.
    """

    def __init__(
        self,
        log: EventLog,
        clock: Clock,
        pace: PlaybackSpeed,
        *,
        start: StreamPositions,
        ends: StreamPositions,
        state: State | None = None,
    ) -> None:
        """Prepare to play a period of a log.

        Args:
            log: The log to play.
            clock: The clock that paces the playback.
            pace: The speed and the start time.
            start: The position of the start time.
            ends: The position at which playback ends.
            state: A state from before `start`. The default is the empty state.
        """
        self.state = state or State()
        self.now_ns = pace.since_ns
        self._log = log
        self._clock = clock
        self._pace = pace
        self._start = start
        self._ends = ends
        self._streams = MergedStreams(log, self.state)
        self._due_s = self._yielded_s = 0.0
        self._played = 0
        # Playback reads one decision frame ahead. `_next` holds that frame's sequence and the
        # sequence of the last observation it is based on, and `_tip` holds the frame's digest.
        self._next = 0, 0
        self._tip = ""

    async def fast_forward(self, on_progress: FoldProgressCallback) -> None:
        """Fold all messages before the playback's start time, without any delay.

        Raises:
            LogLost: The log is incomplete or damaged.
            Unavailable: The log cannot be read.
        """
        await self._streams.open()
        state, start = self.state, self._start
        while state.decided.sequence < start.decisions:
            await self._streams.fold_next_decisions(timeout_s=_POLL_S, upto=start.decisions)
            on_progress(state.decided.sequence + state.observed.sequence, start.total_messages)

    async def play(self) -> AsyncGenerator[PlaybackStep, None]:
        """Yield each message of the period as a `PlaybackStep`, at its playback time.

        Raises:
            LogLost: The log is incomplete or damaged.
            Unavailable: The log cannot be read.
        """
        formatter = LogFormatter()
        buffered: list[PlaybackStep] = []
        self._due_s = self._yielded_s = self._clock.monotonic()
        self._tip, decided = self.state.tip, self.state.decided.sequence
        decisions = read_message_range(
            self._log, Stream.DECISIONS, after=decided, upto=self._ends.decisions
        )
        try:
            start = await find_position_before(
                self._log, self._ends, self._pace.since_ns, _LOOKBACK_MESSAGES
            )
            messages = read_chronologically(self._log, self._ends, start=start)
            async with aclosing(messages):
                async for stored in messages:
                    lines = tuple(formatter.format_message(stored))
                    if stored.time_ns < self._pace.since_ns:
                        # Messages from before the start time are not played. They are read only to
                        # collect pod names for the formatter.
                        continue
                    buffered.append(PlaybackStep(stored=stored, lines=lines))
                    if any(not line.quiet for line in lines) or len(buffered) >= _MAX_BUFFERED:
                        async for step in self._play_buffered(buffered, decisions):
                            yield step
                        buffered.clear()
            async for step in self._play_buffered(buffered, decisions):
                yield step
            await self._streams.fold_observations_up_to(self._ends.observations)
        finally:
            await decisions.aclose()
            await self._streams.close()

    async def _play_buffered(
        self, buffered: Sequence[PlaybackStep], decisions: DecisionIterator
    ) -> AsyncGenerator[PlaybackStep, None]:
        """Fold and yield each buffered message at its playback time.

        Only the last buffered message can contain an event that is displayed.
        """
        if not buffered:
            return
        begun_ns = self.now_ns or buffered[0].stored.time_ns
        log_time_s = max(0, buffered[-1].stored.time_ns - begun_ns) / 1e9
        real_s = min(log_time_s / self._pace.speed, self._pace.pause_s)
        shortened = log_time_s / self._pace.speed > self._pace.pause_s
        scale = real_s / log_time_s if log_time_s else 0.0
        begun_s = self._due_s
        for number, step in enumerate(buffered):
            passed_s = max(0, step.stored.time_ns - begun_ns) / 1e9
            await self._wait(begun_s + passed_s * scale)
            self.now_ns = max(self.now_ns, step.stored.time_ns)
            await self._fold(step.stored, decisions)
            if shortened and number == len(buffered) - 1:
                yield msgspec.structs.replace(step, shortened_s=log_time_s)
            else:
                yield step

    async def _wait(self, due_s: float) -> None:
        """Sleep until the monotonic time `due_s`.

        If that time has passed, do not sleep, but let other tasks run occasionally.
        """
        self._due_s = due_s
        now_s = self._clock.monotonic()
        if due_s > now_s or now_s - self._yielded_s > _YIELD_S:
            await self._clock.sleep(max(0.0, due_s - now_s))
            self._yielded_s = self._clock.monotonic()

    async def _fold(self, stored: StoredMessage, decisions: DecisionIterator) -> None:
        """Fold the log up to the message `stored`.

        Observations that the next cycle was decided without are folded after that cycle.
        """
        if Stream.of(stored.subject) is Stream.DECISIONS:
            while self.state.decided.sequence < stored.sequence:
                await self._streams.fold_next_decisions(timeout_s=_POLL_S, upto=stored.sequence)
        upto = min(self._mark_played(stored), await self._find_fold_limit(decisions))
        if upto > self.state.observed.sequence:
            await self._streams.fold_observations_up_to(upto)

    def _mark_played(self, stored: StoredMessage) -> int:
        """Record that a message was played, and return the last played observation's sequence."""
        if Stream.of(stored.subject) is Stream.OBSERVATIONS:
            self._played = stored.sequence
        return self._played

    async def _find_fold_limit(self, decisions: DecisionIterator) -> int:
        """Return the sequence of the last observation that may be folded before the next cycle."""
        while self._next[0] <= self.state.decided.sequence:
            stored = await anext(decisions, None)
            if stored is None:
                return self._ends.observations
            frame = _try_decode(stored)
            # Each frame that a scheduler writes contains the digest of the previous frame. Ignore a
            # frame with any other digest, because no scheduler wrote it.
            if frame is not None and frame.previous == self._tip:
                self._next = stored.sequence, frame.based_on
                self._tip = digest(stored.subject, stored.data)
        return self._next[1]


async def prepare_log_player(
    reader: StateReader, start: ResolvedPointInTime | None, end: ResolvedPointInTime, speed: float
) -> LogPlayer:
    """Create a player, and fold the log up to `start`, where playback begins.

    If `start` is None, playback begins with the first message of the log.
    """
    begin = start.ends if start is not None else StreamPositions(0, 0)
    state = await reader.snapshot_before(begin)
    pace = PlaybackSpeed(speed=speed, since_ns=start.time_ns if start else 0)
    player = LogPlayer(reader.log, reader.clock, pace, start=begin, ends=end.ends, state=state)
    await player.fast_forward(
        lambda done, total: reader.on_progress(QueryProgress("reading", done, total))
    )
    return player


def _try_decode(stored: StoredMessage) -> DecisionFrame | None:
    try:
        return codec.decode_decision(stored.subject, stored.data)[0]
    except BadFrame:
        return None
