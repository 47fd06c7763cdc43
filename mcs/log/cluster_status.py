"""Which clusters are lost or removed, and which schema agents may write: the decisions for all
clusters (``mcs.dec._._``), folded.

Wait for ``caught_up`` before acting on it: in half a history a cluster is lost that came back long
ago. Subscribers are called for each change.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable
from contextlib import aclosing, suppress
from typing import Final

from mcs.errors import BadFrame
from mcs.events import codec, subjects
from mcs.events.decisions import (
    ClusterLost,
    ClusterRecovered,
    ClusterRemoved,
    CompactionStarted,
    KnownCluster,
    PolicyActivated,
)
from mcs.events.event import LogPosition, Part
from mcs.events.frames import SCHEMA, DecisionFrame
from mcs.log.consumer import StreamConsumer
from mcs.log.ranges import read_range
from mcs.ports import EventLog, Stored, Stream

_CYCLE_MOST: Final = 1000  # frames; an atomic batch holds no more
_logger = logging.getLogger(__name__)

Listener = Callable[[str], None]
"""Called with the name of a cluster whose status changed. It must not block."""


class Removal(Part, frozen=True, kw_only=True):
    """A cluster was removed by decision ``sequence``, which had read observations up to
    ``based_on``: a join after that is a new life.
    """

    sequence: int
    based_on: int


class ClusterStatus:
    """``lost``: clusters that are lost now. ``removed``: the newest removal of each cluster.
    ``schema``: the newest one that agents may write; 0 before any scheduler was active.
    ``known``: the clusters as the last compaction of the log found them.
    """

    def __init__(self, log: EventLog) -> None:
        self.lost: set[str] = set()
        self.removed: dict[str, Removal] = {}
        self.schema = 0
        self.known: dict[str, KnownCluster] = {}
        self._set_schema: Callable[[int], None] | None = None
        self._consumer = StreamConsumer(log, Stream.DECISIONS, subjects.GLOBAL_DECISIONS)
        self._listeners: list[Listener] = []

    @property
    def caught_up(self) -> asyncio.Event:
        """Set once all that the log held at the beginning was folded."""
        return self._consumer.caught_up

    @property
    def last(self) -> LogPosition:
        """The last decision read."""
        return self._consumer.last

    @property
    def newest_based_on(self) -> int:
        """The last observation that the scheduler had read at its newest global decision."""
        return self._consumer.newest_based_on

    def subscribe(self, listener: Listener) -> None:
        """Call ``listener`` for every change from now on."""
        self._listeners.append(listener)

    def subscribe_schema(self, set_schema: Callable[[int], None]) -> None:
        """Call ``set_schema`` with the active schema, and with each that is activated, at most with
        this version's. Call this after ``caught_up``.
        """
        self._set_schema = set_schema
        self._apply_schema()

    async def run(self) -> None:
        """Read and fold, until cancelled. Raises LogLost, as ``StreamConsumer.run``."""
        await self._consumer.run(self._fold)

    def _apply_schema(self) -> None:
        """Write an older schema if the active scheduler was not upgraded yet."""
        if not self.schema:
            return
        if self.schema < SCHEMA:
            _logger.warning(
                "the active scheduler knows events of schema %d, this agent those of schema %d: "
                "it leaves out what is new; upgrade the schedulers",
                self.schema,
                SCHEMA,
            )
        if self._set_schema is not None:
            self._set_schema(min(self.schema, SCHEMA))

    def _restate(self, sequence: int, based_on: int, event: CompactionStarted) -> None:
        """Fold what was decided before the log begins; if that was read, it changes nothing."""
        self.schema = event.schema
        self.known = {cluster.name: cluster for cluster in event.clusters}
        self.lost = {name for name, cluster in self.known.items() if cluster.lost}
        for name, cluster in self.known.items():
            if cluster.removed and name not in self.removed:
                self.removed[name] = Removal(sequence=sequence, based_on=based_on)

    def _fold(self, stored: Stored, frame: DecisionFrame) -> None:
        for event in frame.events:
            match event:
                case ClusterLost():
                    self.lost.add(event.cluster)
                case ClusterRecovered():
                    self.lost.discard(event.cluster)
                case ClusterRemoved():
                    self.lost.discard(event.cluster)
                    self.removed[event.cluster] = Removal(
                        sequence=stored.sequence, based_on=frame.based_on
                    )
                case PolicyActivated():
                    self.schema = event.schema
                    if self.caught_up.is_set():
                        self._apply_schema()
                    continue
                case CompactionStarted():
                    self._restate(stored.sequence, frame.based_on, event)
                    continue
                case _:
                    continue  # claims, marks
            for listener in self._listeners:
                listener(event.cluster)


async def first_compaction(log: EventLog) -> CompactionStarted | None:
    """The compaction with which a trimmed log begins. Raises LogLost, Unavailable."""
    info, subject = await log.info(Stream.DECISIONS), subjects.GLOBAL_DECISIONS
    if info.first <= 1:
        return None
    upto = min(info.last, info.first + _CYCLE_MOST)
    decisions = read_range(log, Stream.DECISIONS, after=info.first - 1, upto=upto, subject=subject)
    async with aclosing(decisions):
        async for stored in decisions:
            with suppress(BadFrame):
                frame, _ = codec.decode_decision(stored.subject, stored.data)
                for event in frame.events:
                    if isinstance(event, CompactionStarted):
                        return event
    return None
