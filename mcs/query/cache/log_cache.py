"""Keeps the past of a log at hand: any moment of it is there within a fraction of a second.

The present comes first, from the scheduler's newest snapshot, and is followed. Then the past is
read, the newest segment first: each from a snapshot to where the next segment begins, the oldest
from the log's head. ``segment`` says what is remembered of each. All of it has a limited size, and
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
from mcs.query.cache.fact_sources import MessageRef, Position
from mcs.query.cache.message_index import about_fact
from mcs.query.cache.segment import CacheSegment, MeteredState, PackedState, SegmentIndexer, Spacing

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


class LogCache:
    """The present ``state``, and the way to any moment before it.

    ``changed`` is set anew with each change; ``current``: the present was reached.
    """

    def __init__(
        self, log: EventLog, snapshots: Snapshots | None, fork: Fork, *, indexed: int = 0
    ) -> None:
        """``fork``: see ``CacheSegment``; ``indexed``: the most entries by which messages are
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
        self._segments: list[CacheSegment] = []  # oldest first
        self._is_read = False  # all that can be
        self._present: SegmentIndexer | None = None
        self._recent: MeteredState | None = None
        self._finding = asyncio.Lock()

    @property
    def read(self) -> float:
        """The part of the log that was read."""
        if self._is_read:
            return 1.0
        read = sum(each.reached - each.begin.total for each in self._segments)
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
        if self._present is None:
            newest = [await stored_at(self._log, each, ends.last(each)) for each in Stream]
            past_ms = max(newest) // 1_000_000 - self._begins_ms
            self._spacing.gap_ms = max(_FINEST_MS, past_ms // _FINE)
            self._present = await self._begin(ends)
            self.state = self._present.state
        reading = [asyncio.create_task(self._follow(self._present, ends, live=live))]
        reading.append(asyncio.create_task(self._fill(live=live)))
        try:
            for each in asyncio.as_completed(reading):
                await each
        finally:
            for task in reading:
                task.cancel()
            await asyncio.wait(reading)

    async def at(self, ends: Ends) -> State:
        """The state at a position; do not change or keep it. Waits until the log was read there.

        Raises:
            LogLost, Unavailable.
        """
        return (await self._fold_to(ends)).state

    async def used(self, moment: Moment) -> Sums:
        """What pods held until a moment. Only the difference of two moments says something: the log
        may have been trimmed. Raises LogLost, Unavailable.
        """
        while not self._is_read and len(self._segments) > 1:
            if moment.ends.total >= self._segments[1].begin.total:
                break  # all is read from there on
            await self.changed.wait()
        metered = await self._fold_to(moment.ends)
        sums = metered.usage.upto(max(moment.time_ns, metered.state.now_ns) // 1_000_000)
        for each in self._segments:
            if each.begin.total < metered.segment.begin.total:
                sums = plus(sums, each.used)
        return sums

    def line(self, from_ms: int = 0, to_ms: int = 2**62) -> TimeLine:
        """The time line, or a part of it."""
        texts = [text for each in self._segments for text in each.samples.between(from_ms, to_ms)]
        marks = [mark for each in self._segments for mark in each.marks]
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
        segment = CacheSegment(Spacing(gap_ms, _CLOSE + 1), self._fork)
        indexer = SegmentIndexer(MeteredState.unpack(kept[0], segment))
        await fold(self._log, indexer.state, end.ends)
        indexer.between_cycles(exact=False)
        samples = chosen(segment.samples.between(from_ms, to_ms))
        return msgspec.structs.replace(line, samples=samples, gap_ms=gap_ms)

    def messages(self, text: str) -> list[tuple[Stream, int]]:
        """The messages about a text (see ``MessageIndex``), and maybe some of others."""
        return [place for each in self._segments for place in each.index.find(text)]

    def behind(self, fact: Fact, position: Position) -> MessageRef | None:
        """The latest message about a fact at a position, as ``FactSources.behind``."""
        places = [MessageRef(*place) for place in self.messages(about_fact(fact))]
        upto = Ends(*position)
        return max(
            (place for place in places if place.sequence <= upto.last(place.stream)), default=None
        )

    async def _fold_to(self, ends: Ends) -> MeteredState:
        while not (self._is_read or any(each.covers(ends) for each in self._segments)):
            await self.changed.wait()
        async with self._finding:
            await self._look()
            packing = [each.packing for each in self._segments if each.packing is not None]
            if packing and self._kept_before(ends) is None:
                await asyncio.wait(packing)
            metered, self._recent = self._nearest(ends), None
            if metered is None:
                state = await starting_state(self._log, self._snapshots, ends, whole=True)
                metered = MeteredState(state, CacheSegment(self._spacing, self._fork))
            await fold(self._log, metered.state, ends)
            self._recent = metered
            return metered

    async def _begin(self, ends: Ends) -> SegmentIndexer:
        """Begin a segment before ``ends``, with the newest snapshot there or the log's head."""
        segment = CacheSegment(self._spacing, self._fork)
        state = await starting_state(self._log, self._snapshots, ends, whole=False)
        indexer = SegmentIndexer(MeteredState(state, segment))
        indexer.begin()
        self._segments.insert(0, segment)
        return indexer

    async def _follow(self, indexer: SegmentIndexer, ends: Ends, *, live: bool) -> None:
        """Read the newest segment, and go on with the present."""
        streams = MergedStreams(self._log, indexer.state)
        await streams.open()
        try:
            await self._read(streams, ends)
            if not live:
                await streams.fold_observations_up_to(ends.observations)
            indexer.between_cycles()
            self.current = True
            self._tell()
            while live:
                # A scheduler mostly decides sooner about what it observes. If not, it is shown.
                if await streams.fold_next_decisions(
                    timeout_s=_LOOK_S
                ) or await streams.fold_next_observations(timeout_s=0.0, limit=_FOLDED):
                    indexer.between_cycles(exact=False)
                    self._tell()
        finally:
            await streams.close()

    async def _fill(self, *, live: bool) -> None:
        """Read what precedes the newest segment, the newest first; then look what was trimmed."""
        while not self.current:
            await self.changed.wait()
        while not self._is_read:
            ends = self._segments[0].begin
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
        indexer = await self._begin(ends)
        streams = MergedStreams(self._log, indexer.state)
        await streams.open()
        try:
            await self._read(streams, ends)
            await streams.fold_observations_up_to(ends.observations)
            indexer.end()
        except BaseException:
            self._segments.remove(indexer.segment)  # it is read again from its beginning
            raise
        finally:
            await streams.close()

    async def _read(self, streams: MergedStreams, ends: Ends) -> None:
        """Fold all decisions before ``ends``, and let others work in between."""
        while (done := streams.state.decided.sequence) < ends.decisions:
            await streams.fold_next_decisions(
                timeout_s=_LOOK_S, upto=min(ends.decisions, done + _SLICE)
            )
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
            for each in self._segments:
                each.forget(head, self._begins_ms)
        return ends

    def _nearest(self, ends: Ends) -> MeteredState | None:
        """The latest known state before ``ends``."""
        kept, recent = self._kept_before(ends), self._recent
        if recent is None or not Ends.in_state(recent.state).precede(ends):
            return kept and MeteredState.unpack(*kept)
        is_near = kept is None or recent.state.position >= kept[0].ends.total
        return recent if is_near else kept and MeteredState.unpack(*kept)

    def _kept_before(self, ends: Ends) -> tuple[PackedState, CacheSegment] | None:
        """The latest kept state before ``ends``."""
        for segment in reversed(self._segments):
            for kept in reversed(segment.kept):
                if kept.ends.precede(ends):
                    return kept, segment
        return None

    def _tell(self) -> None:
        self._limit()
        self.changed.set()
        self.changed = asyncio.Event()

    def _limit(self) -> None:
        """Of too much, leave out every second one, or the oldest."""
        kept = [(each, one) for each in self._segments for one in each.kept]
        if sum(len(one.data) for _, one in kept) > KEPT_BYTES:
            for each, one in kept[1::2]:
                each.kept.remove(one)
            self._spacing.messages *= 2
        if sum(each.samples.size for each in self._segments) > SAMPLED_BYTES:
            for each in self._segments:
                each.samples.thin()
            self._spacing.gap_ms *= 2
        surplus = sum(len(each.index) for each in self._segments) - self._indexed
        if surplus > 0:
            oldest = next(each for each in self._segments if len(each.index))
            oldest.index.forget(surplus + self._indexed // 10)
