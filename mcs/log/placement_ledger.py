"""An agent's live ledger of the placements whose source or target is the agent's cluster.

A target reads the decisions that place pods on it, and its own observations of delegates. A source
reads the decisions about its proxies, and the targets' observations of their delegates. Any cluster
can write to a source's channel, so a source accepts an observation only from the placement's
target.

The two streams are read independently. This is safe because the ledger gives the same result for
any order of events (decision 0001). Listeners are called after each event has been folded.
"""

from __future__ import annotations

import asyncio
import logging
from collections import Counter
from collections.abc import Callable, Collection
from typing import Final

from mcs.errors import Unavailable
from mcs.events import Decision, Observation, subjects
from mcs.events.decisions import PlacementDecision, PlacementWithdrawn, PodPlaced, ProxyReleased
from mcs.events.event import LogPosition
from mcs.events.frames import DecisionFrame, ObservationFrame
from mcs.log.agent_start import WHOLE_LOG, AgentStart
from mcs.log.consumer import StreamConsumer
from mcs.log.positions import StreamPositions
from mcs.ports import EventLog, StoredMessage, Stream
from mcs.projections.ledger import DelegateEvent, Ledger
from mcs.projections.placement import Placement
from mcs.runtime.counters import COUNTERS
from mcs.runtime.endless_tasks import EndlessTaskGroup

MAX_EARLY_OBSERVATIONS: Final = 10_000
"""The maximum number of observations per cluster that are buffered until their decision is read."""
EARLY_RETENTION_NS: Final = 600 * 10**9
"""How long an observation is buffered, in log time. This allows for skew between NATS servers."""

_logger = logging.getLogger(__name__)

LedgerListener = Callable[[StoredMessage, Decision | Observation, Placement | None], None]
"""A callback for each folded event and the placement it changed, if any. It must not block."""


class PlacementLedger:
    """The placements of one source or target cluster, which `run` keeps up to date from the log.

    Args:
        log: The event log.
        decided: The subject filter for the cluster's decisions.
        observed: The subject filter for the observations of its delegates.
        own: Whether all of these observations come from this cluster, and so need no validation.
        after: The position after which to read.

    Attributes:
        ledger: The folded placements.
        sources: All source clusters that have appeared in a placement or an observation.
        waiting: The reason why the executor has not carried out a placement yet, by placement id.
    """

    def __init__(
        self, log: EventLog, decided: str, observed: str, *, own: bool, after: StreamPositions
    ) -> None:
        self.ledger = Ledger()
        self.sources: set[str] = set()
        self.waiting: dict[str, str] = {}
        self.decisions = StreamConsumer(log, Stream.DECISIONS, decided, after=after.decisions)
        self.observations = StreamConsumer(
            log, Stream.OBSERVATIONS, observed, after=after.observations
        )
        self._log = log
        self._skipped_decisions = after.decisions
        self._has_read_decisions = asyncio.Event()
        self._own = own
        # Observations of delegates that were read before the decision that placed them, by
        # placement id.
        self._early: dict[str, list[tuple[StoredMessage, str, DelegateEvent]]] = {}
        # The number of buffered observations in `_early` from each cluster.
        self._early_counts: Counter[str] = Counter()
        self._listeners: list[LedgerListener] = []

    @classmethod
    def for_target(
        cls, log: EventLog, cluster: str, start: AgentStart = WHOLE_LOG
    ) -> PlacementLedger:
        """Create a ledger of the placements whose target is `cluster`."""
        observed = subjects.observation(cluster, subjects.delegate_channel("*"))
        return cls(log, subjects.decision(cluster, "*"), observed, own=True, after=start.pods)

    @classmethod
    def for_source(
        cls, log: EventLog, cluster: str, start: AgentStart = WHOLE_LOG
    ) -> PlacementLedger:
        """Create a ledger of the placements whose source is `cluster`."""
        observed = subjects.observation("*", subjects.delegate_channel(cluster))
        return cls(log, subjects.decision("*", cluster), observed, own=False, after=start.pods)

    @property
    def last_decision_position(self) -> LogPosition:
        """The position of the last decision that was read."""
        return self.decisions.last

    def subscribe(self, listener: LedgerListener) -> None:
        """Call `listener` for every future event, including events that affect no placement."""
        self._listeners.append(listener)

    async def wait_until_caught_up(self) -> None:
        """Wait until the decisions and observations that existed at startup have been folded.

        Raises:
            Unavailable: The log was trimmed in the meantime, so observations for some decisions are
                missing. Continuing could recreate a delegate that has already ended.
        """
        await self._has_read_decisions.wait()
        await self.observations.caught_up.wait()
        based_on, first = self.decisions.based_on, self.observations.floor
        if based_on is not None and based_on + 1 < first:
            raise Unavailable(
                f"OBSERVATIONS begins at message {first}, but the first decision is based on "
                f"observation {based_on}: the log was trimmed while being read, or only one of its "
                "streams was trimmed"
            )

    async def run(self) -> None:
        """Read and fold both streams until cancelled.

        Raises:
            LogLost: The log lost or changed messages. This is raised in an exception group.
        """
        async with EndlessTaskGroup() as tasks:
            tasks.create_task(self.decisions.run(self._decide))
            if not self._own:
                # Read the decisions first. They name the target of each placement, which is the
                # only cluster whose reports about that placement are accepted.
                await self.decisions.caught_up.wait()
            tasks.create_task(self.observations.run(self._observe))
            await self.decisions.caught_up.wait()
            if self._own:
                await self._read_omitted_bookings()
            self._has_read_decisions.set()

    async def read_earlier_ends(self, ids: Collection[str]) -> None:
        """Fold the withdrawals and releases of some placements from the part that `run` skipped.

        A compaction omits the placements whose proxy is gone. A delegate can outlive its proxy, for
        example while its cluster is unreachable, and only those decisions allow its deletion.

        Raises:
            LogLost: The log lost or changed decisions.
            Unavailable: The log did not respond, or was trimmed while being read.
        """
        ends: list[tuple[StoredMessage, PlacementWithdrawn | ProxyReleased]] = []

        def collect(stored: StoredMessage, frame: DecisionFrame) -> None:
            ends.extend(
                (stored, event)
                for event in frame.events
                if isinstance(event, PlacementWithdrawn | ProxyReleased) and event.placement in ids
            )

        if not ids or not self._skipped_decisions:
            return
        await self._read_again(collect)
        for stored, event in ends:
            self._notify(stored, event, self.ledger.apply(event, sequence=stored.sequence))

    async def _read_omitted_bookings(self) -> None:
        """Read the nodes and requests that a compaction before schema 21 has not restated.

        A target needs them only until the delegate has started.
        """
        sequences = {
            each.decided
            for each in self.ledger.placements.values()
            if each.holds_capacity
            and each.decided <= self._skipped_decisions
            and not (each.started or each.node or each.requests)
        }
        if not sequences:
            return
        first_stored = (await self._log.info(Stream.DECISIONS)).first
        sequences = {each for each in sequences if each >= first_stored}

        def restore(stored: StoredMessage, frame: DecisionFrame) -> None:
            for event in frame.events:
                if isinstance(event, PodPlaced) and stored.sequence in sequences:
                    self.ledger.restore_booking(event)

        if sequences:
            await self._read_again(restore, after=min(sequences) - 1)

    async def _read_again(
        self, handler: Callable[[StoredMessage, DecisionFrame], None], *, after: int = 0
    ) -> None:
        consumer = StreamConsumer(self._log, Stream.DECISIONS, self.decisions.subject, after=after)
        await consumer.run(handler, follow=False)

    def _decide(self, stored: StoredMessage, frame: DecisionFrame) -> None:
        for event in frame.events:
            placement = None
            if isinstance(event, PlacementDecision | ProxyReleased):
                self.sources.add(event.source)
                placement = self.ledger.apply(event, sequence=stored.sequence)
            self._notify(stored, event, placement)
            if placement is not None and placement.target:
                self._fold_early(placement)
        self._drop_early(before_ns=stored.time_ns - EARLY_RETENTION_NS)

    def _observe(self, stored: StoredMessage, frame: ObservationFrame) -> None:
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
                    # The placement has no source yet, because the decision that created it has not
                    # been read. The name of the frame's channel also contains the source cluster,
                    # so use that name.
                    placement.source = source
                self._notify(stored, event, placement)
            elif placement is None or not placement.target:
                self._buffer_early(stored, frame.cluster, event)
            else:
                self._reject(stored, event)

    def _buffer_early(self, stored: StoredMessage, cluster: str, event: DelegateEvent) -> None:
        """Buffer an observation until the decision for its placement is read."""
        if self._early_counts[cluster] >= MAX_EARLY_OBSERVATIONS:
            self._reject(stored, event)
            return
        self._early_counts[cluster] += 1
        self._early.setdefault(event.placement, []).append((stored, cluster, event))

    def _fold_early(self, placement: Placement) -> None:
        """Fold a placement's buffered observations, rejecting those from the wrong cluster."""
        for stored, cluster, event in self._early.pop(placement.id, ()):
            self._early_counts[cluster] -= 1
            if cluster == placement.target:
                self._notify(stored, event, self.ledger.apply(event))
            else:
                self._reject(stored, event)

    def _drop_early(self, *, before_ns: int) -> None:
        """Drop old buffered observations, because no decision for their placement will arrive.

        A decision is stored before the observations of its delegate. Once much newer decisions were
        read, the placement must have been forgotten or trimmed, or it never existed.
        """
        while self._early:
            placement, held = next(iter(self._early.items()))
            if held[0][0].time_ns >= before_ns:
                return
            for _, cluster, _ in self._early.pop(placement):
                self._early_counts[cluster] -= 1

    def _reject(self, stored: StoredMessage, event: DelegateEvent) -> None:
        COUNTERS["frames_skipped", "delegate of another cluster"] += 1
        _logger.error(
            "skipped observation %d (%s): placement %s does not belong to the reporting cluster",
            stored.sequence,
            stored.subject,
            event.placement,
        )

    def _notify(
        self, stored: StoredMessage, event: Decision | Observation, placement: Placement | None
    ) -> None:
        for listener in self._listeners:
            listener(stored, event, placement)
