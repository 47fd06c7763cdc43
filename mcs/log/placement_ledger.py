"""The placements that concern one cluster, folded from two filtered readers.

A target reads the decisions for it and its own observations of delegates, a source the decisions
about its proxies and what targets observe of their delegates. Any cluster may write to a source, so
it believes a cluster only about what was placed there. The two streams have no common order here;
the ledger's folds commute (ADR 0001). Listeners are called after each event was folded.
"""

from __future__ import annotations

import logging
from collections import Counter
from collections.abc import Callable
from typing import Final

from mcs.errors import Unavailable
from mcs.events import Decision, Observation, subjects
from mcs.events.decisions import PlacementDecision, ProxyReleased
from mcs.events.event import LogPosition
from mcs.events.frames import DecisionFrame, ObservationFrame
from mcs.log.consumer import StreamConsumer
from mcs.ports import EventLog, Stored, Stream
from mcs.projections.ledger import DelegateEvent, Ledger
from mcs.projections.placement import Placement
from mcs.runtime.counters import COUNTERS
from mcs.runtime.endless_tasks import EndlessTasks

MAX_EARLY: Final = 10_000
"""Observations of one cluster that are kept until their decision is read."""
EARLY_RETENTION_NS: Final = 600 * 10**9
"""How long such an observation is kept, in log time. This allows for skew between NATS servers."""

_logger = logging.getLogger(__name__)

Listener = Callable[[Stored, Decision | Observation, Placement | None], None]
"""Called with an event that was folded, and the placement it changed, if any. It must not block."""


class PlacementLedger:
    """The ledger of one cluster as a target or as a source; ``run`` keeps it up to date.

    ``sources``: all clusters whose pods were ever placed, or observed, there. ``own``: all
    observations are this cluster's own. ``waiting``: why the executor has not yet done what a
    placement asks for, by its id.
    """

    def __init__(self, log: EventLog, decided: str, observed: str, *, own: bool) -> None:
        """``decided`` and ``observed``: the subjects that concern the cluster."""
        self.ledger = Ledger()
        self.sources: set[str] = set()
        self.waiting: dict[str, str] = {}
        self.decisions = StreamConsumer(log, Stream.DECISIONS, decided)
        self.observations = StreamConsumer(log, Stream.OBSERVATIONS, observed)
        self._own = own
        self._early: dict[str, list[tuple[Stored, str, DelegateEvent]]] = {}  # by placement
        self._early_of: Counter[str] = Counter()  # by cluster
        self._listeners: list[Listener] = []

    @classmethod
    def of_target(cls, log: EventLog, cluster: str) -> PlacementLedger:
        """The placements of pods on ``cluster``."""
        observed = subjects.observation(cluster, subjects.delegate_channel("*"))
        return cls(log, subjects.decision(cluster, "*"), observed, own=True)

    @classmethod
    def of_source(cls, log: EventLog, cluster: str) -> PlacementLedger:
        """The placements of the pods of ``cluster``."""
        observed = subjects.observation("*", subjects.delegate_channel(cluster))
        return cls(log, subjects.decision("*", cluster), observed, own=False)

    @property
    def last(self) -> LogPosition:
        """The last decision read."""
        return self.decisions.last

    def subscribe(self, listener: Listener) -> None:
        """Call ``listener`` for every event from now on, placement or not."""
        self._listeners.append(listener)

    async def caught_up(self) -> None:
        """Wait until both readers have reached what the log held when they began.

        Raises:
            Unavailable: observations are missing that belong to the decisions, since the log was
                trimmed meanwhile: a delegate that ended would be created again.
        """
        await self.decisions.caught_up.wait()
        await self.observations.caught_up.wait()
        based_on, first = self.decisions.based_on, self.observations.floor
        if based_on is not None and based_on + 1 < first:
            raise Unavailable(
                f"OBSERVATIONS begins at {first}, but DECISIONS with one based on {based_on}: the "
                "log was trimmed while it was read, or only one stream was"
            )

    async def run(self) -> None:
        """Read and fold, until cancelled.

        Raises (in an exception group):
            LogLost: as ``StreamConsumer.run``.
        """
        async with EndlessTasks() as tasks:
            tasks.create_task(self.decisions.run(self._decide))
            if not self._own:
                await self.decisions.caught_up.wait()  # they say whom to believe
            tasks.create_task(self.observations.run(self._observe))

    def _decide(self, stored: Stored, frame: DecisionFrame) -> None:
        for event in frame.events:
            placement = None
            if isinstance(event, PlacementDecision | ProxyReleased):
                self.sources.add(event.source)
                placement = self.ledger.apply(event, sequence=stored.sequence)
            self._notify(stored, event, placement)
            if placement is not None and placement.target:
                self._believe(placement)
        self._drop_early(before_ns=stored.time_ns - EARLY_RETENTION_NS)

    def _observe(self, stored: Stored, frame: ObservationFrame) -> None:
        source = subjects.delegate_source(frame.channel) or ""
        self.sources.add(source)
        for event in frame.events:
            if not isinstance(event, DelegateEvent):
                self._notify(stored, event, None)
                continue
            placement = self.ledger.placements.get(event.placement)
            if self._own or (placement is not None and placement.target == frame.cluster):
                placement = self.ledger.apply(event)
                if placement is not None and not placement.source:
                    placement.source = source  # its decision was not read yet
                self._notify(stored, event, placement)
            elif placement is None or not placement.target:
                self._hold(stored, frame.cluster, event)
            else:
                self._reject(stored, event)

    def _hold(self, stored: Stored, cluster: str, event: DelegateEvent) -> None:
        """Keep an observation until the placement's decision is read."""
        if self._early_of[cluster] >= MAX_EARLY:
            self._reject(stored, event)
            return
        self._early_of[cluster] += 1
        self._early.setdefault(event.placement, []).append((stored, cluster, event))

    def _believe(self, placement: Placement) -> None:
        """Fold what its target observed of a placement before its decision was read."""
        for stored, cluster, event in self._early.pop(placement.id, ()):
            self._early_of[cluster] -= 1
            if cluster == placement.target:
                self._notify(stored, event, self.ledger.apply(event))
            else:
                self._reject(stored, event)

    def _drop_early(self, *, before_ns: int) -> None:
        """Drop observations whose decision will never be read.

        A decision is stored before the observations of its delegate. Once much newer decisions were
        read, the placement must have been forgotten or trimmed, or it never existed.
        """
        while self._early:
            placement, held = next(iter(self._early.items()))
            if held[0][0].time_ns >= before_ns:
                return
            for _, cluster, _ in self._early.pop(placement):
                self._early_of[cluster] -= 1

    def _reject(self, stored: Stored, event: DelegateEvent) -> None:
        COUNTERS["frames_skipped", "delegate of another cluster"] += 1
        _logger.error(
            "skipped OBSERVATIONS %d (%s): %s was not placed there",
            stored.sequence,
            stored.subject,
            event.placement,
        )

    def _notify(
        self, stored: Stored, event: Decision | Observation, placement: Placement | None
    ) -> None:
        for listener in self._listeners:
            listener(stored, event, placement)
