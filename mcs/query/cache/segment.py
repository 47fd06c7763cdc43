"""The cached data of a segment, which is a contiguous part of the log read in one pass.

`LogSegmentIndexer` is the listener that fills a segment. It samples the timeline, indexes the
messages and packs the state at intervals, so that a later position can be folded from there.
"""

from __future__ import annotations

import asyncio
import contextlib
import zlib
from collections.abc import Awaitable
from typing import Final, Self

import msgspec

from mcs.errors import Unavailable
from mcs.events import subjects
from mcs.log.positions import StreamPositions
from mcs.names import CLOCK
from mcs.ports import ChildProcessRunner
from mcs.projections.membership import ClusterMember, FrameAdmission
from mcs.projections.serialization import deserialize_state, serialize_state
from mcs.projections.state import DecodedDecision, DecodedObservation, Listener, State
from mcs.projections.timeline import ClusterTimelineMarker, SampleSeries, TimelineSample
from mcs.projections.usage import UsageKey, UsageTotals
from mcs.projections.usage_meter import UsageMeter
from mcs.quantities import Resources
from mcs.query.cache.message_index import MessageIndex
from mcs.query.status.model import count_deferred_pods

_MESSAGES_PER_DIGEST: Final = 100_000
_sums = msgspec.json.Decoder(list[tuple[UsageKey, Resources]])


class CacheSamplingIntervals(msgspec.Struct):
    """The intervals at which the cache saves timeline samples and compressed states.

    Attributes:
        gap_ms: The log time between two samples.
        messages: The number of messages between two packed states.
    """

    gap_ms: int
    messages: int


class CompressedState(msgspec.Struct, frozen=True):
    """A compressed copy of the state between two cycles, with its position in the log."""

    ends: StreamPositions
    data: bytes


class CachedLogSegment:
    """The cached data of one contiguous part of the log.

    Attributes:
        begin: The position after which the segment begins.
        begin_ms: The Unix time of `begin`.
        lost_at_start: The clusters that were lost or removed at `begin`.
        reached: The position up to which the segment was read, as the sum of both sequences.
        samples: The samples of the timeline.
        marks: The changes of clusters that the timeline shows.
        index: The index of the segment's messages.
        kept: The packed states, oldest first.
        packing: The task that is packing a state, if there is one.
        used: The resource usage of pods in the segment. It is set when the segment is complete.
    """

    def __init__(self, spacing: CacheSamplingIntervals, fork: ChildProcessRunner) -> None:
        """Create the empty cache for one contiguous part of the log.

        `fork` packs states in a child process, because a large state would block this process for
        seconds.
        """
        self.begin = StreamPositions(0, 0)
        self.begin_ms = 0
        self.lost_at_start: list[str] = []
        self.reached = 0
        self.spacing = spacing
        self.samples = SampleSeries()
        self.marks: list[ClusterTimelineMarker] = []
        self.index = MessageIndex()
        self.kept: list[CompressedState] = []
        self.packing: asyncio.Task[None] | None = None
        self.used: UsageTotals = {}
        self._fork = fork

    def store_compressed_state(self, metered_state: StateWithResourceUsage) -> None:
        """Compress a state in the background, and then store the result in this segment."""
        data = self._fork.start(metered_state.pack)
        self.packing = asyncio.create_task(
            self._keep(StreamPositions.from_state(metered_state.state), data)
        )

    async def _keep(self, ends: StreamPositions, packed: Awaitable[bytes]) -> None:
        # If the child process fails to compress the state, go on without that state. Some queries
        # are then slower, because they fold from an earlier state.
        with contextlib.suppress(Unavailable):
            self.kept.append(CompressedState(ends, await packed))
        self.packing = None

    def covers(self, position: StreamPositions) -> bool:
        """Return whether this cached segment of the log has been read as far as `position`.

        The result is False for a position before the beginning of the segment.
        """
        return self.begin.is_at_or_before(position) and position.total_messages <= self.reached

    def drop_trimmed_data(
        self, last_trimmed_position: StreamPositions, oldest_message_ms: int
    ) -> None:
        """Drop the cached data about messages that were trimmed from the log.

        `last_trimmed_position` is the position of the last trimmed message, and
        `oldest_message_ms` is the Unix time of the oldest remaining message.
        """
        self.kept = [each for each in self.kept if last_trimmed_position.is_at_or_before(each.ends)]
        self.samples.drop_before(oldest_message_ms)
        self.marks = [each for each in self.marks if each.time_ms >= oldest_message_ms]


class StateWithResourceUsage:
    """A state with the resources that its pods have used in one cached segment of the log."""

    def __init__(
        self, state: State, segment: CachedLogSegment, sums: UsageTotals | None = None
    ) -> None:
        """Start measuring the resource usage of pods in `state`, from the totals `sums`."""
        self.state = state
        self.segment = segment
        self.usage = UsageMeter(sums)
        state.add_listener(self.usage)

    @classmethod
    def unpack(cls, packed: CompressedState, segment: CachedLogSegment) -> Self:
        """Restore a state and its resource usage totals from the result of `pack`."""
        sums, _, data = zlib.decompress(packed.data).partition(b"\n")
        return cls(deserialize_state(data), segment, dict(_sums.decode(sums)))

    def pack(self) -> bytes:
        """Serialize and compress the state and its resource usage totals."""
        sums = self.usage.get_totals(self.state.now_ns // 1_000_000)
        return zlib.compress(
            msgspec.json.encode(list(sums.items())) + b"\n" + serialize_state(self.state), 1
        )


class LogSegmentIndexer(Listener):
    """A listener that fills the cache for one segment of the log while it is folded.

    It records timeline samples, the message index and compressed states.

    Attributes:
        initial_pod_uids: The elected pods that already existed when the segment began.
    """

    def __init__(self, metered: StateWithResourceUsage) -> None:
        """Register the indexer as a listener of the state that is being folded."""
        self._metered = metered
        self.state = metered.state
        self.segment = metered.segment
        self.initial_pod_uids = frozenset(self.state.backlog.proxies)
        # For each cluster, the condition that the timeline showed last, such as "is lost".
        self._conditions: dict[str, str] = {}
        self._packed_position = self._digested_position = 0
        # The time of the last message that may have changed the pod counts since the last timeline
        # sample, or 0 if there is no such message.
        self._unsampled_ms = 0
        self.state.add_listener(self)

    def record_segment_start(self) -> None:
        """Record the current state as the starting point of the cached part of the log.

        The state may come from a snapshot.
        """
        state = self.state
        self.segment.begin = StreamPositions.from_state(state)
        self.segment.begin_ms = state.now_ns // 1_000_000
        self.segment.lost_at_start = [
            name
            for name, member in state.membership.members.items()
            if member.lost or member.removed
        ]
        self.segment.reached = self._digested_position = state.position
        self._conditions = {
            name: _describe_condition(member) for name, member in state.membership.members.items()
        }
        self._keep_state()

    def record_segment_end(self) -> None:
        """Record the final resource usage totals, after the segment's last message is folded."""
        self.sample_state_if_due()
        self.segment.used = self._metered.usage.get_totals(self.state.now_ns // 1_000_000)

    def before_observation(self, state: State, _message: DecodedObservation) -> None:
        """Add the pod counts to the timeline if this observation ends a quiet period.

        The observation is not folded yet, so the counts are still those of the quiet period.
        """
        # A sample applies until the next sample, and the next cycle may be hours away.
        now_ms = state.now_ns // 1_000_000
        if self._unsampled_ms and now_ms - self._unsampled_ms >= self.segment.spacing.gap_ms:
            self._add_sample(self._unsampled_ms)

    def after_observation(
        self, state: State, message: DecodedObservation, _admission: FrameAdmission | None
    ) -> None:
        """Index an observation, and note cluster changes, such as a join, on the timeline."""
        frame, now_ms = message.frame, state.now_ns // 1_000_000
        if frame.cluster != CLOCK:
            self.segment.index.add(message.sequence, message.subject, frame)
            if frame.channel not in {subjects.CLUSTER, subjects.CAPACITY}:
                self._unsampled_ms = now_ms
        if frame.channel == subjects.CLUSTER:
            self._mark(frame.cluster)

    def before_decision(self, state: State, message: DecodedDecision) -> None:
        """At the first frame of a cycle, save a timeline sample or the state if one is due."""
        if message.frame.index == 0:
            self.sample_state_if_due(exact=state.observed.sequence <= message.frame.based_on)

    def after_decision(self, state: State, message: DecodedDecision) -> None:
        """Index a decision, and note cluster changes, such as a loss, on the timeline."""
        self.segment.index.add(message.sequence, message.subject, message.frame)
        self._unsampled_ms = state.now_ns // 1_000_000
        if message.subject == subjects.GLOBAL_DECISIONS:
            for name in state.membership.members:
                self._mark(name)

    def sample_state_if_due(self, *, exact: bool = True) -> None:
        """Save a timeline sample and a compressed state, each if its interval has passed.

        Args:
            exact: Whether the scheduler had exactly this state. Only such states are packed.
        """
        state, segment = self.state, self.segment
        now_ms, times = state.now_ns // 1_000_000, segment.samples.times
        segment.reached = state.position
        if now_ms and (not times or now_ms - times[-1] >= segment.spacing.gap_ms):
            self._add_sample(now_ms)
        is_due = state.position - self._packed_position >= segment.spacing.messages
        if exact and is_due and segment.packing is None:
            self._keep_state()
        # The state remembers every changed key until its digest is computed. Compute the digest
        # periodically and discard the result, so that the sets of changed keys do not grow without
        # limit.
        if state.position - self._digested_position >= _MESSAGES_PER_DIGEST:
            self._digested_position = state.position
            state.digest()

    def _add_sample(self, time_ms: int) -> None:
        pending, running = count_deferred_pods(self.state), self._metered.usage.running
        self.segment.samples.add(TimelineSample(time_ms, pending, running))
        self._unsampled_ms = 0

    def _keep_state(self) -> None:
        self._packed_position = self.state.position
        self.segment.store_compressed_state(self._metered)

    def _mark(self, cluster: str) -> None:
        """Note on the timeline if a cluster joined, left, or was lost, cordoned or removed.

        The end of such a condition is noted too.
        """
        member = self.state.membership.members.get(cluster)
        if member is None:
            return
        now, before = _describe_condition(member), self._conditions.get(cluster)
        if now != before:
            what = now or ("joined" if before is None else "is back")
            self._conditions[cluster] = now
            self.segment.marks.append(
                ClusterTimelineMarker(self.state.now_ns // 1_000_000, cluster, what)
            )


def _describe_condition(member: ClusterMember) -> str:
    """Describe a cluster's problem for the timeline, or return an empty string if it has none."""
    if member.removed:
        return "was removed"
    if member.left:
        return "left"
    if member.lost:
        return "is lost"
    return "is cordoned" if member.cordoned else ""
