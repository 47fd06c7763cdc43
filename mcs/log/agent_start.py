"""Finds the positions at which a starting agent or relay begins to read the log.

The scheduler regularly summarizes the federation, and each summary names the newest compaction that
has restated all pods. A start therefore reads only the end of the log (decision 0070). In a schema
without summaries, a start reads the events since the daily compaction.
"""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from typing import Final, NamedTuple

import msgspec

from mcs.errors import BadFrame
from mcs.events import codec, subjects
from mcs.events.decisions import (
    CompactionCompleted,
    CompactionStarted,
    Decision,
    SchedulerHeartbeat,
)
from mcs.events.event import LogPosition
from mcs.events.features import get_features
from mcs.events.frames import DecisionFrame, digest
from mcs.events.summaries import FederationSummary, KnownCluster
from mcs.log.backward import search_backward
from mcs.log.checked_log import StreamFingerprint
from mcs.log.compactions import find_first_compaction
from mcs.log.positions import StreamPositions
from mcs.ports import EventLog, StoredMessage, Stream, StreamInfo

SHORT_LOG_MESSAGES: Final = 1000
"""The number of messages up to which reading a whole log is cheaper than searching it."""
MAX_MISSED_DECISIONS: Final = 1000
"""The number of decisions before a compaction that an agent reads because its predecessor has not.

A compaction restates the state of each pod, but not the Kubernetes Events that users should see.
Reading from the predecessor's position keeps those Events during a takeover.
"""
_BEGINNING: Final = StreamPositions(0, 0)


class AgentStart(NamedTuple):
    """The positions after which an agent reads. The position 0 is the oldest stored message.

    Attributes:
        federation: The position for federation-wide decisions, joins and heartbeats.
        pods: The position for the decisions about pods, and the observations of delegates.
        clusters: The clusters that joined before the position `federation`.
        unsummarized: The number of stored observations after the position `federation`.
    """

    federation: StreamPositions = _BEGINNING
    pods: StreamPositions = _BEGINNING
    clusters: tuple[KnownCluster, ...] = ()
    unsummarized: int = 0


WHOLE_LOG: Final = AgentStart()


def get_summary(event: Decision) -> FederationSummary | None:
    """Return the summary of the federation that a decision contains, if any."""
    if isinstance(event, SchedulerHeartbeat):
        return event.summary
    if isinstance(event, CompactionStarted):
        return FederationSummary(
            clusters=event.clusters,
            schema=event.schema,
            grow_after_s=event.grow_after_s,
            fair_sharing=event.fair_sharing,
        )
    return None


async def find_agent_start(
    log: EventLog,
    infos: Mapping[Stream, StreamInfo] | None = None,
    *,
    predecessor: StreamFingerprint | None = None,
) -> AgentStart:
    """Find the latest positions from which an agent can rebuild its state.

    Args:
        log: The event log.
        infos: The current information about both streams, if the caller has it.
        predecessor: The last decision that the previous agent of this cluster has read.

    Raises:
        LogLost: The log lost messages.
        Unavailable: The log did not respond, or was trimmed during the search.
    """
    infos = infos or {stream: await log.info(stream) for stream in Stream}
    observations = infos[Stream.OBSERVATIONS]
    if sum(info.last - info.first + 1 for info in infos.values()) > SHORT_LOG_MESSAGES:
        subject = subjects.GLOBAL_DECISIONS
        found = await search_backward(log, Stream.DECISIONS, subject, _SummaryParser().parse)
        if found is not None:
            position, summary = found
            pods = await _find_start_of_pods(log, summary.compaction, predecessor)
            unsummarized = observations.last - position.observations
            return AgentStart(position, pods, summary.clusters, unsummarized)
    compaction = await find_first_compaction(log) if infos[Stream.DECISIONS].first > 1 else None
    return AgentStart(
        clusters=compaction.clusters if compaction is not None else (),
        unsummarized=observations.last - observations.first + 1,
    )


class _SummaryParser:
    """A parser of the federation-wide decisions, which must receive the newest message first."""

    def __init__(self) -> None:
        self._completed_compactions: set[int] = set()

    def parse(
        self, stored: StoredMessage, following: StoredMessage | None
    ) -> tuple[StreamPositions, FederationSummary] | None:
        """Return a message's summary and the position before it, if a scheduler has written one."""
        # Most messages are plain heartbeats, and this test is much faster than decoding them.
        is_relevant = b'"clusters"' in stored.data or b'"compaction.completed"' in stored.data
        frame = _decode(stored) if is_relevant else None
        if frame is None:
            return None
        for event in frame.events:
            if isinstance(event, CompactionCompleted):
                self._completed_compactions.add(event.started)
            summary = self._choose_summary(event, stored.sequence)
            if summary is not None and _is_confirmed(stored, following):
                return _get_position_before_cycle(stored.sequence, frame), summary
        return None

    def _choose_summary(self, event: Decision, sequence: int) -> FederationSummary | None:
        summary = get_summary(event)
        if summary is None or isinstance(event, SchedulerHeartbeat):
            return summary
        # Before schema 21, the log has no summaries, so agents start at a completed compaction.
        features = get_features(summary.schema)
        if features.start_summaries or sequence not in self._completed_compactions:
            return None
        # That compaction does not restate why pods wait. Since schema 7, the scheduler writes those
        # reasons again after the compaction, so agents can skip the earlier events about pods.
        compaction = sequence if features.ungated_pods else 0
        return msgspec.structs.replace(summary, compaction=compaction)


def _is_confirmed(stored: StoredMessage, following: StoredMessage | None) -> bool:
    """Return whether the next message on a decision's subject refers to that decision."""
    # A foreign message can claim anything, but no later decision refers to it (decision 0031).
    successor = _decode(following) if following is not None else None
    position = LogPosition(sequence=stored.sequence, digest=digest(stored.subject, stored.data))
    return successor is not None and successor.previous_on_subject == position


async def _find_start_of_pods(
    log: EventLog, compaction: int, predecessor: StreamFingerprint | None
) -> StreamPositions:
    """Return a position at or shortly before the compaction that began at `compaction`."""
    start = await _read_position_before(log, compaction, subjects.GLOBAL_DECISIONS)
    if predecessor is None or not predecessor.subject:
        return start
    if not 0 < start.decisions - predecessor.position <= MAX_MISSED_DECISIONS:
        return start
    earlier = await _read_position_before(log, predecessor.position, predecessor.subject)
    # The predecessor's last message can be a foreign one, which may name any position.
    return earlier if earlier.decisions >= 0 and earlier.is_at_or_before(start) else start


async def _read_position_before(log: EventLog, sequence: int, subject: str) -> StreamPositions:
    """Return the position before a decision's cycle, or the beginning if it cannot be read."""
    stored = await log.get(Stream.DECISIONS, sequence, subject)
    frame = _decode(stored) if stored is not None else None
    return _BEGINNING if frame is None else _get_position_before_cycle(sequence, frame)


def _get_position_before_cycle(sequence: int, frame: DecisionFrame) -> StreamPositions:
    """Return the position of the state in which the cycle of a frame was decided."""
    return StreamPositions(decisions=sequence - frame.index - 1, observations=frame.based_on)


def _decode(stored: StoredMessage) -> DecisionFrame | None:
    with suppress(BadFrame):
        return codec.decode_decision(stored.subject, stored.data)[0]
    return None
