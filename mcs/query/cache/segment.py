"""A segment of the log that is read in one pass, and what the cache keeps of it.

`SegmentIndexer` is the listener that fills a segment. It samples the timeline, indexes the messages
and packs the state at intervals, so that a later position can be folded from there.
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
from mcs.log.reader import StreamPositions
from mcs.names import CLOCK
from mcs.ports import Fork
from mcs.projections.membership import ClusterMember, FrameAdmission
from mcs.projections.serialization import dump, restore
from mcs.projections.state import DecodedDecision, DecodedObservation, Listener, State
from mcs.projections.timeline import ClusterMark, SampleSeries, TimelineSample
from mcs.projections.usage import UsageKey, UsageMeter, UsageTotals
from mcs.quantities import Resources
from mcs.query.cache.message_index import MessageIndex
from mcs.query.status.model import count_deferred

_MESSAGES_PER_DIGEST: Final = 100_000
_sums = msgspec.json.Decoder(list[tuple[UsageKey, Resources]])


class CacheSpacing(msgspec.Struct):
    """The intervals at which the cache samples the timeline and packs the state.

    Attributes:
        gap_ms: The log time between two samples.
        messages: The number of messages between two packed states.
    """

    gap_ms: int
    messages: int


class PackedState(msgspec.Struct, frozen=True):
    """A serialized and compressed state from between two cycles, with its position."""

    ends: StreamPositions
    data: bytes


class CacheSegment:
    """The cached data of one contiguous part of the log.

    Attributes:
        begin: The position after which the segment begins.
        reached: The position up to which the segment was read, as the sum of both sequences.
        samples: The samples of the timeline.
        marks: The changes of clusters that the timeline shows.
        index: The index of the segment's messages.
        kept: The packed states, oldest first.
        packing: The task that is packing a state, if there is one.
        used: The resource usage of pods in the segment. It is set when the segment is complete.
    """

    def __init__(self, spacing: CacheSpacing, fork: Fork) -> None:
        """Create an empty segment.

        `fork` packs states in a child process, because a large state would block this process for
        seconds.
        """
        self.begin = StreamPositions(0, 0)
        self.reached = 0
        self.spacing = spacing
        self.samples = SampleSeries()
        self.marks: list[ClusterMark] = []
        self.index = MessageIndex()
        self.kept: list[PackedState] = []
        self.packing: asyncio.Task[None] | None = None
        self.used: UsageTotals = {}
        self._fork = fork

    def keep(self, metered: MeteredState) -> None:
        """Start packing a state in the background, and add it to the segment when it is done."""
        data = self._fork.start(metered.pack)
        self.packing = asyncio.create_task(
            self._keep(StreamPositions.from_state(metered.state), data)
        )

    async def _keep(self, ends: StreamPositions, packed: Awaitable[bytes]) -> None:
        # A failure only makes some queries slower, because they fold from an earlier state.
        with contextlib.suppress(Unavailable):
            self.kept.append(PackedState(ends, await packed))
        self.packing = None

    def covers(self, ends: StreamPositions) -> bool:
        """Return whether a position lies in the part of this segment that was read."""
        return self.begin.total <= ends.total <= self.reached

    def forget(self, head: StreamPositions, begins_ms: int) -> None:
        """Drop the states, samples and marks from before a trim, after which the log begins."""
        self.kept = [each for each in self.kept if head.is_at_or_before(each.ends)]
        self.samples.drop_before(begins_ms)
        self.marks = [each for each in self.marks if each.time_ms >= begins_ms]


class MeteredState:
    """A state with the usage of its pods since the beginning of its segment."""

    def __init__(
        self, state: State, segment: CacheSegment, sums: UsageTotals | None = None
    ) -> None:
        """Attach a meter to `state`, which continues from `sums`."""
        self.state = state
        self.segment = segment
        self.usage = UsageMeter(sums)
        state.add_listener(self.usage)

    @classmethod
    def unpack(cls, packed: PackedState, segment: CacheSegment) -> Self:
        """Restore a state and its usage from the result of `pack`."""
        sums, _, data = zlib.decompress(packed.data).partition(b"\n")
        return cls(restore(data), segment, dict(_sums.decode(sums)))

    def pack(self) -> bytes:
        """Serialize and compress the state and its usage."""
        sums = self.usage.get_totals(self.state.now_ns // 1_000_000)
        return zlib.compress(msgspec.json.encode(list(sums.items())) + b"\n" + dump(self.state), 1)


class SegmentIndexer(Listener):
    """A listener that records the timeline, the message index and packed states in a segment."""

    def __init__(self, metered: MeteredState) -> None:
        """Attach the indexer to the state."""
        self._metered = metered
        self.state = metered.state
        self.segment = metered.segment
        # The last marked condition of each cluster.
        self._conditions: dict[str, str] = {}
        self._packed_position = self._digested_position = 0
        self.state.add_listener(self)

    def begin(self) -> None:
        """Begin the segment with the current state, which may come from a snapshot."""
        state = self.state
        self.segment.begin = StreamPositions.from_state(state)
        self.segment.reached = self._digested_position = state.position
        self._conditions = {
            name: _describe_condition(member) for name, member in state.membership.members.items()
        }
        self._keep_state()

    def end(self) -> None:
        """Complete the segment after its last message."""
        self.record_if_due()
        self.segment.used = self._metered.usage.get_totals(self.state.now_ns // 1_000_000)

    def after_observation(
        self, _state: State, message: DecodedObservation, _admission: FrameAdmission | None
    ) -> None:
        """Index the message, and mark a change of its cluster's condition."""
        frame = message.frame
        if frame.cluster != CLOCK:
            self.segment.index.add(message.sequence, message.subject, frame)
        if frame.channel == subjects.CLUSTER:
            self._mark(frame.cluster)

    def before_decision(self, state: State, message: DecodedDecision) -> None:
        """Sample the state in which a cycle was decided."""
        if message.frame.index == 0:
            self.record_if_due(exact=state.observed.sequence <= message.frame.based_on)

    def after_decision(self, state: State, message: DecodedDecision) -> None:
        """Index the message, and mark the clusters whose condition it has changed."""
        self.segment.index.add(message.sequence, message.subject, message.frame)
        if message.subject == subjects.GLOBAL_DECISIONS:
            for name in state.membership.members:
                self._mark(name)

    def record_if_due(self, *, exact: bool = True) -> None:
        """Add a sample to the timeline and pack the state, if either is due.

        Args:
            exact: Whether the scheduler had exactly this state. Only such states are packed.
        """
        state, segment = self.state, self.segment
        now_ms, times = state.now_ns // 1_000_000, segment.samples.times
        segment.reached = state.position
        if now_ms and (not times or now_ms - times[-1] >= segment.spacing.gap_ms):
            segment.samples.add(
                TimelineSample(now_ms, count_deferred(state), self._metered.usage.running)
            )
        is_due = state.position - self._packed_position >= segment.spacing.messages
        if exact and is_due and segment.packing is None:
            self._keep_state()
        # The digest is not needed here. Computing it empties the state's sets of changed keys,
        # which would otherwise grow without limit.
        if state.position - self._digested_position >= _MESSAGES_PER_DIGEST:
            self._digested_position = state.position
            state.digest()

    def _keep_state(self) -> None:
        self._packed_position = self.state.position
        self.segment.keep(self._metered)

    def _mark(self, cluster: str) -> None:
        """Add a mark to the timeline if the condition of a cluster has changed."""
        member = self.state.membership.members.get(cluster)
        if member is None:
            return
        now, before = _describe_condition(member), self._conditions.get(cluster)
        if now != before:
            what = now or ("joined" if before is None else "is back")
            self._conditions[cluster] = now
            self.segment.marks.append(ClusterMark(self.state.now_ns // 1_000_000, cluster, what))


def _describe_condition(member: ClusterMember) -> str:
    """Describe a cluster's problem for the timeline, or return an empty string if it has none."""
    if member.removed:
        return "was removed"
    if member.left:
        return "left"
    if member.lost:
        return "is lost"
    return "is cordoned" if member.cordoned else ""
