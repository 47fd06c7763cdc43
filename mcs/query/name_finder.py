"""Finds the names of pods that events mention only by UID, for readers of a part of the log."""

from __future__ import annotations

from collections.abc import AsyncGenerator, Iterable
from contextlib import aclosing, suppress
from typing import Final

from mcs.errors import BadFrame, LogLost, NewerFormat, Unavailable
from mcs.events import Decision, Observation, codec, subjects
from mcs.events.decisions import PodPlaced
from mcs.events.observations import PodGone
from mcs.log.backward import read_backward
from mcs.log.positions import StreamPositions
from mcs.log.ranges import read_message_range
from mcs.ports import StoredMessage, Stream
from mcs.query.progress import QueryProgress
from mcs.query.reader import StateReader
from mcs.text.pod_names import PodNameIndex, split_placement_id_leniently

_NEARBY_DECISIONS: Final = 256
# The state has no names of non-elected pods, so only this many observations are searched for them.
_LOOKBACK_OBSERVATIONS: Final = 20_000


def decode_events(stored: StoredMessage) -> tuple[Iterable[Observation | Decision], str]:
    """Return the readable events of a message, and the cluster that observed them, if any."""
    try:
        if Stream.of(stored.subject) is Stream.DECISIONS:
            return codec.decode_decision(stored.subject, stored.data)[0].events, ""
        frame, _ = codec.decode_observation(stored.subject, stored.data)
    except BadFrame:
        return (), ""
    return frame.events, frame.cluster


class PodNameFinder:
    """A reader that adds missing names to an index, and reads only as far back as necessary.

    Args:
        reader: The log and its snapshots.
        names: The index to add the names to.
        start: The position before which the caller has not read the log.
        end: The end of the log, before which the newest snapshot is searched.
    """

    def __init__(
        self, reader: StateReader, names: PodNameIndex, start: StreamPositions, end: StreamPositions
    ) -> None:
        self._reader = reader
        self._names = names
        self._start = start
        self._end = end
        self._placement_steps = self._search_placements()
        self._capacity_reports = read_backward(
            reader.log,
            Stream.OBSERVATIONS,
            upto=start.observations,
            after=start.observations - _LOOKBACK_OBSERVATIONS,
            subject=subjects.observation("*", subjects.CAPACITY),
            window=_LOOKBACK_OBSERVATIONS // 4,
        )
        self._decided = start.decisions
        self._read_ahead_to = 0

    async def aclose(self) -> None:
        """Stop reading."""
        await self._placement_steps.aclose()
        await self._capacity_reports.aclose()

    async def find_names(self, stored: StoredMessage) -> None:
        """Find the names that are needed to describe the events of a message."""
        events, cluster = decode_events(stored)
        if not cluster:
            self._decided = max(self._decided, stored.sequence)
        for event in events:
            if isinstance(event, PodPlaced):
                await self.find_victims(event)
            elif isinstance(event, PodGone):
                await self._find_other_pod(cluster, event.uid, stored)
            elif cluster and (placement := getattr(event, "placement", "")):
                await self._find_placement(placement)

    async def find_victims(self, event: PodPlaced) -> None:
        """Find the names of the pods that a placement preempts."""
        for victim in event.victims:
            if split_placement_id_leniently(victim)[1]:
                await self._find_placement(victim)
            else:
                await self._find_other_pod(event.target, victim, None)

    async def _find_other_pod(self, cluster: str, uid: str, message: StoredMessage | None) -> None:
        # A short-lived pod can begin and end in one message, which then contains its UID twice.
        if message is not None and message.data.count(uid.encode()) > 1:
            return
        while not self._names.has_pod(cluster, uid):
            stored = await anext(self._capacity_reports, None)
            if stored is None:
                return
            self._record(stored)

    async def _find_placement(self, placement: str) -> None:
        if not self._names.has_placement(placement):
            await self._read_ahead()
        while not self._names.has_placement(placement):
            if not await anext(self._placement_steps, False):
                return

    async def _read_ahead(self) -> None:
        """Record the next decisions, because a report can be read before its placement."""
        upto = self._decided + _NEARBY_DECISIONS
        if self._read_ahead_to >= upto:
            return
        log = self._reader.log
        after = max(self._decided, self._read_ahead_to)
        upto = min(upto, (await log.info(Stream.DECISIONS)).last)
        reading = read_message_range(log, Stream.DECISIONS, after=after, upto=upto)
        async with aclosing(reading):
            async for stored in reading:
                self._record(stored)
        self._read_ahead_to = upto

    async def _search_placements(self) -> AsyncGenerator[bool, None]:
        """Record earlier placements in the order of their cost, and yield True after each step."""
        start = self._start.decisions
        nearby = max(0, start - _NEARBY_DECISIONS)
        log = self._reader.log
        async for stored in read_backward(log, Stream.DECISIONS, upto=start, after=nearby):
            yield self._record(stored)
        for position in dict.fromkeys([self._start, self._end]):
            yield await self._record_snapshot(position)
        async for stored in read_backward(log, Stream.DECISIONS, upto=nearby):
            if stored.sequence % _NEARBY_DECISIONS == 0:
                progress = QueryProgress("finding pod names", start - stored.sequence, start)
                self._reader.on_progress(progress)
            yield self._record(stored)
        yield await self._record_snapshot(StreamPositions(0, 0))

    async def _record_snapshot(self, position: StreamPositions) -> bool:
        # The events must stay readable if no snapshot is usable. They then show a UID as the name.
        with suppress(LogLost, NewerFormat, Unavailable):
            self._names.record_state(await self._reader.snapshot_before(position))
        return True

    def _record(self, stored: StoredMessage) -> bool:
        events, cluster = decode_events(stored)
        for event in events:
            self._names.record_event(event, cluster)
        return True
