"""Replays the log at its own pace, or faster or slower (``mcs replay``).

Messages are shown in the order of the server's time. An observation is folded when it is shown,
unless the next cycle was decided without it; then it waits for that cycle. So the state is always
one that the scheduler had.

    wind    fold everything before the start, at full speed
    play    one beat for each message; a long time without visible events is shortened
"""

from __future__ import annotations

from collections.abc import AsyncGenerator, Sequence
from contextlib import aclosing
from typing import Final

import msgspec

from mcs.errors import BadFrame
from mcs.events import DecisionFrame, codec
from mcs.events.frames import digest
from mcs.log.merged_streams import MergedStreams
from mcs.log.moments import Moment
from mcs.log.ranges import read_range
from mcs.log.reader import Ends, Progress, chronicle
from mcs.ports import Clock, EventLog, Stored, Stream
from mcs.projections.state import State
from mcs.query.progress import QueryProgress
from mcs.query.reader import StateReader
from mcs.text.log_lines import LogFormatter, LogLine

_LOOK_S: Final = 1.0
_MAX_HELD: Final = 10_000  # messages without visible events that are read ahead
_YIELD_S: Final = 0.05  # other tasks run so often at least, also when playback is late

Decisions = AsyncGenerator[Stored, None]
"""The decisions to come."""


class PlaybackSpeed(msgspec.Struct, frozen=True, kw_only=True):
    """The speed of playback: ``speed`` seconds of history in a real one, and at most ``pause_s``
    real seconds without a visible event.
    """

    speed: float = 1.0
    pause_s: float = 2.0
    since_ns: int = 0


class PlaybackStep(msgspec.Struct, frozen=True, kw_only=True):
    """One message and its lines. ``shortened_s``: seconds of history without visible events before
    it, if they were shortened to ``pause_s``.
    """

    stored: Stored
    lines: tuple[LogLine, ...]
    shortened_s: float = 0.0


class Player:
    """Plays a log from ``pace.since_ns``, which is at ``start``, to ``ends``.

    ``state`` is one before ``start``; it may be read between beats.
    """

    def __init__(
        self,
        log: EventLog,
        clock: Clock,
        pace: PlaybackSpeed,
        *,
        start: Ends,
        ends: Ends,
        state: State | None = None,
    ) -> None:
        self.state = state or State()
        self.now_ns = pace.since_ns
        self._log = log
        self._clock = clock
        self._pace = pace
        self._start = start
        self._ends = ends
        self._streams = MergedStreams(log, self.state)
        self._due_s = self._rested_s = 0.0
        self._played = 0
        self._next = 0, 0  # the next decision, which was read ahead, and its ``based_on``
        self._tip = ""  # its digest

    async def wind(self, progress: Progress) -> None:
        """Fold everything before the start. Raises LogLost, Unavailable."""
        await self._streams.open()
        state, start = self.state, self._start
        while state.decided.sequence < start.decisions:
            await self._streams.fold_next_decisions(timeout_s=_LOOK_S, upto=start.decisions)
            progress(state.decided.sequence + state.observed.sequence, start.total)

    async def play(self) -> AsyncGenerator[PlaybackStep, None]:
        """One beat for each message up to the end.

        Raises:
            LogLost, Unavailable.
        """
        formatter = LogFormatter()
        held: list[PlaybackStep] = []
        self._due_s = self._rested_s = self._clock.monotonic()
        self._tip, decided = self.state.tip, self.state.decided.sequence
        decisions = read_range(
            self._log, Stream.DECISIONS, after=decided, upto=self._ends.decisions
        )
        try:
            messages = chronicle(self._log, self._ends, since_ns=self._pace.since_ns)
            async with aclosing(messages):
                async for stored in messages:
                    lines = tuple(formatter.format_message(stored))
                    if stored.time_ns < self._pace.since_ns:
                        continue  # read only since it names pods
                    held.append(PlaybackStep(stored=stored, lines=lines))
                    if any(not line.quiet for line in lines) or len(held) >= _MAX_HELD:
                        async for beat in self._release(held, decisions):
                            yield beat
                        held.clear()
            async for beat in self._release(held, decisions):
                yield beat
            await self._streams.fold_observations_up_to(self._ends.observations)
        finally:
            await decisions.aclose()
            await self._streams.close()

    async def _release(
        self, held: Sequence[PlaybackStep], decisions: Decisions
    ) -> AsyncGenerator[PlaybackStep, None]:
        """Yield messages, of which the last one is visible, each when it is due."""
        if not held:
            return
        begun_ns = self.now_ns or held[0].stored.time_ns
        whole_s = max(0, held[-1].stored.time_ns - begun_ns) / 1e9
        real_s = min(whole_s / self._pace.speed, self._pace.pause_s)
        shortened = whole_s / self._pace.speed > self._pace.pause_s
        scale = real_s / whole_s if whole_s else 0.0
        begun_s = self._due_s
        for number, beat in enumerate(held):
            passed_s = max(0, beat.stored.time_ns - begun_ns) / 1e9
            await self._wait(begun_s + passed_s * scale)
            self.now_ns = max(self.now_ns, beat.stored.time_ns)
            await self._fold(beat.stored, decisions)
            if shortened and number == len(held) - 1:
                yield msgspec.structs.replace(beat, shortened_s=whole_s)
            else:
                yield beat

    async def _wait(self, due_s: float) -> None:
        """Wait until ``due_s``; if that is over, only let other tasks run now and then."""
        self._due_s = due_s
        now_s = self._clock.monotonic()
        if due_s > now_s or now_s - self._rested_s > _YIELD_S:
            await self._clock.sleep(max(0.0, due_s - now_s))
            self._rested_s = self._clock.monotonic()

    async def _fold(self, stored: Stored, decisions: Decisions) -> None:
        """Fold up to a message, but no observation that the next cycle did not know."""
        if Stream.of(stored.subject) is Stream.DECISIONS:
            while self.state.decided.sequence < stored.sequence:
                await self._streams.fold_next_decisions(timeout_s=_LOOK_S, upto=stored.sequence)
        upto = min(self._seen(stored), await self._horizon(decisions))
        if upto > self.state.observed.sequence:
            await self._streams.fold_observations_up_to(upto)

    def _seen(self, stored: Stored) -> int:
        """The last observation that was played."""
        if Stream.of(stored.subject) is Stream.OBSERVATIONS:
            self._played = stored.sequence
        return self._played

    async def _horizon(self, decisions: Decisions) -> int:
        """The last observation that may be folded before the next cycle."""
        while self._next[0] <= self.state.decided.sequence:
            stored = await anext(decisions, None)
            if stored is None:
                return self._ends.observations
            frame = _decoded(stored)
            if frame is not None and frame.previous == self._tip:
                self._next = stored.sequence, frame.based_on
                self._tip = digest(stored.subject, stored.data)
        return self._next[1]


async def prepare_player(
    reader: StateReader, start: Moment | None, end: Moment, speed: float
) -> Player:
    """Create a player, and fold the log up to `start`. Without `start`, it plays the whole log."""
    begin = start.ends if start is not None else Ends(0, 0)
    state = await reader.snapshot_before(begin)
    pace = PlaybackSpeed(speed=speed, since_ns=start.time_ns if start else 0)
    player = Player(reader.log, reader.clock, pace, start=begin, ends=end.ends, state=state)
    await player.wind(lambda done, total: reader.on_progress(QueryProgress("reading", done, total)))
    return player


def _decoded(stored: Stored) -> DecisionFrame | None:
    try:
        return codec.decode_decision(stored.subject, stored.data)[0]
    except BadFrame:
        return None
