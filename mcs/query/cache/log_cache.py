"""Keeps the past of a log at hand: any moment of it is there within a fraction of a second.

The present comes first, from the scheduler's newest snapshot, and is followed. Then the past is
read, the newest stretch first: each from a snapshot to where the next stretch begins, the oldest
from the log's head. ``stretch`` says what is remembered of each. All of it has a limited size, and
what the log no longer has is forgotten.
"""

from __future__ import annotations

import asyncio
import contextlib
from typing import Final

import msgspec

from mcs.decisions.verdict_basis import Fact
from mcs.errors import LogLost, NewerFormat, Unavailable
from mcs.log.merged_streams import MergedStreams
from mcs.log.moments import Moment
from mcs.log.reader import Ends, fold, stored_at
from mcs.log.starting_state import starting_state
from mcs.ports import EventLog, Fork, Snapshots, Stream
from mcs.projections.state import State
from mcs.projections.timeline import MARKS, SAMPLES, TimeLine, chosen
from mcs.projections.usage import Sums, plus
from mcs.query.cache.message_index import about_fact
from mcs.query.cache.segment import Followed, Kept, Measured, Spacing, Stretch
from mcs.query.why.fact_sources import Place, Position

KEPT_BYTES: Final = 128 * 2**20  # of packed states
SAMPLED_BYTES: Final = 32 * 2**20  # of the time line
INDEXED: Final = 10_000_000  # entries of twelve bytes: some four million events
_FOLDED: Final = 1000  # messages between two states: some 50 ms to read and fold
_FINEST_MS: Final = 100
_FINE: Final = 50_000  # samples of the whole past, to begin with
_SLICE: Final = 16  # decisions that are folded at once, with what they were based on
_CLOSE: Final = 10 * _FOLDED  # messages that are read again for a closer look
_LOOK_S: Final = 0.05  # an observation is shown so late, at most
_AGAIN_S: Final = 1.0
_HEAD_S: Final = 60.0  # between two looks where the log begins


class Past:
    """The present ``state``, and the way to any moment before it.

    ``changed`` is set anew with each change; ``current``: the present was reached.
    """

    def __init__(
        self, log: EventLog, snapshots: Snapshots | None, fork: Fork, *, indexed: int = 0
    ) -> None:
        """``fork``: see ``Stretch``; ``indexed``: the most entries by which messages are
        found, if not the usual ones.
        """
        self.state = State()
        self.current = False
        self.changed = asyncio.Event()
        self._log = log
        self._snapshots = snapshots
        self._fork = fork
        self._indexed = indexed or INDEXED
        self._identities: list[str] = []
        self._head = Ends(0, 0)  # what the log no longer has
        self._begins_ms = 0
        self._spacing = Spacing(_FINEST_MS, _FOLDED)
        self._stretches: list[Stretch] = []  # oldest first
        self._is_read = False  # all that can be
        self._recent: Measured | None = None
        self._finding = asyncio.Lock()

    @property
    def read(self) -> float:
        """The part of the log that was read."""
        if self._is_read:
            return 1.0
        read = sum(each.reached - each.begin.total for each in self._stretches)
        return min(0.999, read / max(1, self.state.position - self._head.total))

    def reopen(self, log: EventLog, snapshots: Snapshots | None) -> None:
        """Go on with another connection to the same log: call ``follow`` again."""
        self._log, self._snapshots = log, snapshots

    async def follow(self, *, live: bool) -> None:
        """Read the log; for ever, if it is ``live``.

        Raises:
            LogLost: it is not the log that was read so far, or it cannot be folded.
            Unavailable.
        """
        ends = await self._look()
        if not self._stretches:
            newest = [await stored_at(self._log, each, ends.last(each)) for each in Stream]
            past_ms = max(newest) // 1_000_000 - self._begins_ms
            self._spacing.gap_ms = max(_FINEST_MS, past_ms // _FINE)
            self.state = await self._begin(ends)
        assert isinstance(self.state, Followed)
        reading = [asyncio.create_task(self._follow(self.state, ends, live=live))]
        reading.append(asyncio.create_task(self._fill(live=live)))
        try:
            for each in asyncio.as_completed(reading):
                await each
        finally:
            for task in reading:
                task.cancel()
            await asyncio.wait(reading)

    async def at(self, ends: Ends) -> Measured:
        """The state at a position; do not change or keep it. Waits until the log was read there.

        Raises:
            LogLost, Unavailable.
        """
        while not (self._is_read or any(each.covers(ends) for each in self._stretches)):
            await self.changed.wait()
        async with self._finding:
            await self._look()
            packing = [each.packing for each in self._stretches if each.packing is not None]
            if packing and self._kept_before(ends) is None:
                await asyncio.wait(packing)
            state, self._recent = self._nearest(ends), None
            if state is None:
                new = Stretch(self._spacing, self._fork)
                state = await starting_state(
                    self._log, self._snapshots, ends, lambda: Measured(new), whole=True
                )
            await fold(self._log, state, ends)
            self._recent = state
            return state

    async def used(self, moment: Moment) -> Sums:
        """What pods held until a moment. Only the difference of two moments says something: the log
        may have been trimmed. Raises LogLost, Unavailable.
        """
        while not self._is_read and len(self._stretches) > 1:
            if moment.ends.total >= self._stretches[1].begin.total:
                break  # all is read from there on
            await self.changed.wait()
        state = await self.at(moment.ends)
        sums = state.usage.upto(max(moment.time_ns, state.now_ns) // 1_000_000)
        for each in self._stretches:
            if each.begin.total < state.stretch.begin.total:
                sums = plus(sums, each.used)
        return sums

    def line(self, from_ms: int = 0, to_ms: int = 2**62) -> TimeLine:
        """The time line, or a part of it."""
        texts = [text for each in self._stretches for text in each.samples.between(from_ms, to_ms)]
        marks = [mark for each in self._stretches for mark in each.marks]
        samples = chosen(texts)
        return TimeLine(
            samples=samples,
            marks=[mark for mark in marks if from_ms <= mark.time_ms <= to_ms][-MARKS:],
            gap_ms=self._spacing.gap_ms * (-(-len(texts) // max(1, len(samples)))),
            begins_ms=self._begins_ms,
        )

    async def closely(self, begin: Moment, end: Moment) -> TimeLine:
        """The time line between two moments; if that is short, it is read again for more samples.

        Raises:
            LogLost, Unavailable.
        """
        from_ms, to_ms = begin.time_ns // 1_000_000, end.time_ns // 1_000_000
        line, kept = self.line(from_ms, to_ms), self._kept_before(begin.ends)
        if kept is None or end.ends.total - kept[0].ends.total > _CLOSE:
            return line
        gap_ms = max(1, (to_ms - from_ms) // SAMPLES)
        stretch = Stretch(Spacing(gap_ms, _CLOSE + 1), self._fork)
        await fold(self._log, (state := Followed.unpacked(kept[0], stretch)), end.ends)
        state.between_cycles(exact=False)
        samples = chosen(stretch.samples.between(from_ms, to_ms))
        return msgspec.structs.replace(line, samples=samples, gap_ms=gap_ms)

    def messages(self, text: str) -> list[tuple[Stream, int]]:
        """The messages about a text (see ``MessageIndex``), and maybe some of others."""
        return [place for each in self._stretches for place in each.index.find(text)]

    def behind(self, fact: Fact, position: Position) -> Place | None:
        """The latest message about a fact at a position, as ``FactSources.behind``."""
        places = [Place(*place) for place in self.messages(about_fact(fact))]
        upto = Ends(*position)
        return max(
            (place for place in places if place.sequence <= upto.last(place.stream)), default=None
        )

    async def _begin(self, ends: Ends) -> Followed:
        """Begin a stretch before ``ends``, with the newest snapshot there or the log's head."""
        stretch = Stretch(self._spacing, self._fork)
        state = await starting_state(
            self._log, self._snapshots, ends, lambda: Followed(stretch), whole=False
        )
        state.begin()
        self._stretches.insert(0, stretch)
        return state

    async def _follow(self, state: Followed, ends: Ends, *, live: bool) -> None:
        """Read the newest stretch, and go on with the present."""
        streams = MergedStreams(self._log, state)
        await streams.open()
        try:
            await self._read(streams, ends)
            if not live:
                await streams.observe_to(ends.observations)
            state.between_cycles()
            self.current = True
            self._tell()
            while live:
                # A scheduler mostly decides sooner about what it observes. If not, it is shown.
                if await streams.follow(timeout_s=_LOOK_S) or await streams.observe(
                    timeout_s=0.0, limit=_FOLDED
                ):
                    state.between_cycles(exact=False)
                    self._tell()
        finally:
            await streams.close()

    async def _fill(self, *, live: bool) -> None:
        """Read what precedes the newest stretch, the newest first; then look what was trimmed."""
        while not self.current:
            await self.changed.wait()
        while not self._is_read:
            ends = self._stretches[0].begin
            try:
                if ends.decisions > self._head.decisions:
                    await self._read_before(ends)
                else:
                    self._is_read = True
            except (LogLost, NewerFormat):  # it was trimmed, and no snapshot is left of that time
                self._is_read = True
            except Unavailable:
                await asyncio.sleep(_AGAIN_S)
        self._tell()
        while live:
            await asyncio.sleep(_HEAD_S)
            with contextlib.suppress(Unavailable):
                await self._look()

    async def _read_before(self, ends: Ends) -> None:
        state = await self._begin(ends)
        streams = MergedStreams(self._log, state)
        await streams.open()
        try:
            await self._read(streams, ends)
            await streams.observe_to(ends.observations)
            state.end()
        except BaseException:
            self._stretches.remove(state.stretch)  # it is read again from its beginning
            raise
        finally:
            await streams.close()

    async def _read(self, streams: MergedStreams, ends: Ends) -> None:
        """Fold all decisions before ``ends``, and let others work in between."""
        while (done := streams.state.decided.sequence) < ends.decisions:
            await streams.follow(timeout_s=_LOOK_S, upto=min(ends.decisions, done + _SLICE))
            self._tell()
            await asyncio.sleep(0)

    async def _look(self) -> Ends:
        """The log's ends now; forgets what it no longer has. Raises LogLost, Unavailable."""
        known = Ends.in_state(self.state)
        decisions = await self._log.info(Stream.DECISIONS)  # first, as in ``Ends.of``
        observations = await self._log.info(Stream.OBSERVATIONS)
        ends = Ends(decisions.last, observations.last)
        identities = [decisions.identity, observations.identity]
        if self._identities not in ([], identities) or not known.precede(ends):
            raise LogLost("the log was replaced, or has lost its end")
        self._identities = identities
        head = Ends(decisions.first - 1, observations.first - 1)
        if not self._begins_ms or head.total > self._head.total:
            self._head, self._recent = head, None
            times = [await stored_at(self._log, each, head.last(each) + 1) for each in Stream]
            self._begins_ms = min(filter(None, times), default=0) // 1_000_000
            for each in self._stretches:
                each.forget(head, self._begins_ms)
        return ends

    def _nearest(self, ends: Ends) -> Measured | None:
        """The latest known state before ``ends``."""
        kept, recent = self._kept_before(ends), self._recent
        if recent is None or not Ends.in_state(recent).precede(ends):
            return kept and Measured.unpacked(*kept)
        is_near = kept is None or recent.position >= kept[0].ends.total
        return recent if is_near else kept and Measured.unpacked(*kept)

    def _kept_before(self, ends: Ends) -> tuple[Kept, Stretch] | None:
        """The latest kept state before ``ends``."""
        for stretch in reversed(self._stretches):
            for kept in reversed(stretch.kept):
                if kept.ends.precede(ends):
                    return kept, stretch
        return None

    def _tell(self) -> None:
        self._limit()
        self.changed.set()
        self.changed = asyncio.Event()

    def _limit(self) -> None:
        """Of too much, leave out every second one, or the oldest."""
        kept = [(each, one) for each in self._stretches for one in each.kept]
        if sum(len(one.data) for _, one in kept) > KEPT_BYTES:
            for each, one in kept[1::2]:
                each.kept.remove(one)
            self._spacing.messages *= 2
        if sum(each.samples.size for each in self._stretches) > SAMPLED_BYTES:
            for each in self._stretches:
                each.samples.thin()
            self._spacing.gap_ms *= 2
        surplus = sum(len(each.index) for each in self._stretches) - self._indexed
        if surplus > 0:
            oldest = next(each for each in self._stretches if len(each.index))
            oldest.index.forget(surplus + self._indexed // 10)
