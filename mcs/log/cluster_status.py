"""A projection of the federation-wide decisions (`mcs.dec._._`), for agents.

It tracks which clusters are lost or removed, and which event schema agents may write. Wait for
`caught_up` before acting on it. While the history is only partly folded, a cluster can appear lost
although it recovered long ago.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable

from mcs.events import subjects
from mcs.events.decisions import (
    ClusterLost,
    ClusterRecovered,
    ClusterRemoved,
    PolicyActivated,
)
from mcs.events.event import EventPart, LogPosition
from mcs.events.features import get_features
from mcs.events.frames import SCHEMA, DecisionFrame
from mcs.events.summaries import FederationSummary
from mcs.log.agent_start import WHOLE_LOG, AgentStart, get_summary
from mcs.log.consumer import StreamConsumer
from mcs.ports import EventLog, StoredMessage, Stream

_logger = logging.getLogger(__name__)

ClusterStatusListener = Callable[[str], None]
"""A callback that receives the name of a cluster whose status changed. It must not block."""


class ClusterRemoval(EventPart, frozen=True, kw_only=True):
    """The log position at which a cluster was removed from the federation.

    Attributes:
        sequence: The sequence of the decision that removed the cluster.
        based_on: The last observation that the decision was based on. A later join starts a new
            membership.
    """

    sequence: int
    based_on: int


class ClusterStatus:
    """A live view of the lost and removed clusters, and of the active event schema.

    Attributes:
        lost: The clusters that are currently lost.
        removed: The most recent removal of each cluster.
        schema: The newest schema that agents may write, or 0 if no scheduler has been active.
        grow_after_s: The time that a pod must wait before a cluster may scale up for it.
        fair_sharing: Whether the active scheduler orders its queue by the shares of the teams.
    """

    def __init__(self, log: EventLog, start: AgentStart = WHOLE_LOG) -> None:
        self.lost: set[str] = set()
        self.removed: dict[str, ClusterRemoval] = {}
        self.schema = 0
        self.grow_after_s = 0
        self.fair_sharing = False
        self._order_listeners: list[Callable[[], None]] = []
        self._set_schema: Callable[[int], None] | None = None
        self._consumer = StreamConsumer(
            log, Stream.DECISIONS, subjects.GLOBAL_DECISIONS, after=start.federation.decisions
        )
        self._listeners: list[ClusterStatusListener] = []

    @property
    def caught_up(self) -> asyncio.Event:
        """An event that is set once all decisions that existed at startup have been folded."""
        return self._consumer.caught_up

    @property
    def last_decision_position(self) -> LogPosition:
        """The position of the last decision that was read."""
        return self._consumer.last

    @property
    def last_decided_observation_sequence(self) -> int:
        """The sequence of the last observation that preceded the newest federation-wide decision.

        This is the `based_on` of that decision's frame.
        """
        return self._consumer.newest_based_on

    @property
    def supports_ungated_pods(self) -> bool:
        """Whether the active scheduler, if there is one, knows that a source can bind a proxy."""
        return not self.schema or get_features(self.schema).ungated_pods

    def subscribe(self, listener: ClusterStatusListener) -> None:
        """Call `listener` for every future change of a cluster's status."""
        self._listeners.append(listener)

    def subscribe_to_queue_order(self, listener: Callable[[], None]) -> None:
        """Call `listener` for every future change of `fair_sharing`."""
        self._order_listeners.append(listener)

    def subscribe_to_schema_version(self, set_schema: Callable[[int], None]) -> None:
        """Call `set_schema` with the active event schema version, now and at each activation.

        The value is capped at the newest schema that this version supports. Call this method after
        `caught_up` is set.
        """
        self._set_schema = set_schema
        self._apply_schema()

    async def run(self, *, follow: bool = True) -> None:
        """Fold the federation-wide decisions until cancelled, or without `follow` until caught up.

        Raises:
            LogLost: The log lost or changed decisions.
        """
        await self._consumer.run(self._fold, follow=follow)

    def _set_order(self, *, fair_sharing: bool) -> None:
        if fair_sharing != self.fair_sharing:
            self.fair_sharing = fair_sharing
            for listener in self._order_listeners:
                listener()

    def _apply_schema(self) -> None:
        """Notify the subscriber of the event schema version that this agent must write.

        The version is older than the agent's own if the scheduler is not upgraded yet, or holds
        an older schema.
        """
        if not self.schema:
            return
        if self.schema < SCHEMA:
            _logger.info(
                "the scheduler has activated event schema %d, and this agent supports schema %d, "
                "so the agent omits newer events and fields; this is normal during an upgrade, or "
                "while the scheduler has --hold-schema",
                self.schema,
                SCHEMA,
            )
        if self._set_schema is not None:
            self._set_schema(min(self.schema, SCHEMA))

    def _fold_summary(self, sequence: int, based_on: int, summary: FederationSummary) -> None:
        """Take the cluster statuses and the schema version from a summary of earlier decisions.

        If those decisions were read, the summary changes nothing.
        """
        self.schema = summary.schema
        self.grow_after_s = summary.grow_after_s
        self._set_order(fair_sharing=summary.fair_sharing)
        # A removed cluster keeps its last status in the summary, but rejoins without a recovery.
        self.lost = {each.name for each in summary.clusters if each.lost and not each.removed}
        for cluster in summary.clusters:
            if cluster.removed and cluster.name not in self.removed:
                self.removed[cluster.name] = ClusterRemoval(sequence=sequence, based_on=based_on)

    def _fold(self, stored: StoredMessage, frame: DecisionFrame) -> None:
        # A summary describes the state before its cycle, even if it follows other decisions.
        for summary in filter(None, map(get_summary, frame.events)):
            self._fold_summary(stored.sequence, frame.based_on, summary)
        for event in frame.events:
            match event:
                case ClusterLost():
                    self.lost.add(event.cluster)
                case ClusterRecovered():
                    self.lost.discard(event.cluster)
                case ClusterRemoved():
                    self.lost.discard(event.cluster)
                    self.removed[event.cluster] = ClusterRemoval(
                        sequence=stored.sequence, based_on=frame.based_on
                    )
                case PolicyActivated():
                    self.schema = event.schema
                    self.grow_after_s = event.policy.grow_after_s
                    self._set_order(fair_sharing=event.policy.fair_sharing)
                    if self.caught_up.is_set():
                        self._apply_schema()
                    continue
                case _:
                    # Other decisions, such as a scheduler's takeover or heartbeat, do not change
                    # the status of any cluster.
                    continue
            for listener in self._listeners:
                listener(event.cluster)
