"""A part of the log that is read in one go, and what is remembered of it.

``Followed`` is a state that notes on its way: samples and marks of the time line, in which messages
each pod is, and now and then itself, so that a later moment is folded from there.
"""

from __future__ import annotations

import asyncio
import contextlib
import zlib
from collections.abc import Awaitable
from typing import Final, Self

import msgspec

from mcs.errors import Unavailable
from mcs.events import DecisionFrame, ObservationFrame, subjects
from mcs.log.reader import Ends
from mcs.ports import Fork
from mcs.projections.membership import Member
from mcs.projections.serialization import dump, restore
from mcs.projections.timeline import Mark, Sample, Samples
from mcs.projections.usage import Holder, Metered, Sums, Usage
from mcs.quantities import Resources
from mcs.query.cache.message_index import MessageIndex
from mcs.query.status.picture import count_waiting

_SETTLED: Final = 100_000  # messages: the digest, which is not read here, lists what changed
_sums = msgspec.json.Decoder(list[tuple[Holder, Resources]])


class Spacing(msgspec.Struct):
    """How far apart samples are, in log time, and kept states, in messages."""

    gap_ms: int
    messages: int


class Kept(msgspec.Struct, frozen=True):
    """A state between two cycles, packed."""

    ends: Ends
    data: bytes


class Stretch:
    """What is remembered of a part of the log. ``begin``: what precedes it; ``reached``: how many
    messages that is, with those that were read; ``used``: what pods held in it, once it was read.
    """

    def __init__(self, spacing: Spacing, fork: Fork) -> None:
        """``fork``: packs states beside this process, which would stop for seconds if large."""
        self.begin = Ends(0, 0)
        self.reached = 0
        self.spacing = spacing
        self.samples = Samples()
        self.marks: list[Mark] = []
        self.index = MessageIndex()
        self.kept: list[Kept] = []
        self.packing: asyncio.Task[None] | None = None
        self.used: Sums = {}
        self._fork = fork

    def keep(self, state: Measured) -> None:
        """Keep a state, once it is packed."""
        data = self._fork.start(state.packed)
        self.packing = asyncio.create_task(self._keep(Ends.in_state(state), data))

    async def _keep(self, ends: Ends, packed: Awaitable[bytes]) -> None:
        with contextlib.suppress(Unavailable):  # a later one will do
            self.kept.append(Kept(ends, await packed))
        self.packing = None

    def covers(self, ends: Ends) -> bool:
        """Whether a moment was read."""
        return self.begin.total <= ends.total <= self.reached

    def forget(self, head: Ends, begins_ms: int) -> None:
        """Forget what cannot be folded any more: the log begins after ``head`` now."""
        self.kept = [each for each in self.kept if head.precede(each.ends)]
        self.samples.forget(begins_ms)
        self.marks = [each for each in self.marks if each.time_ms >= begins_ms]


class Measured(Metered):
    """A state with what pods held since its ``stretch`` began."""

    def __init__(self, stretch: Stretch) -> None:
        super().__init__()
        self.stretch = stretch

    @classmethod
    def unpacked(cls, kept: Kept, stretch: Stretch) -> Self:
        """The state that was kept."""
        sums, _, data = zlib.decompress(kept.data).partition(b"\n")
        state = cls(stretch)
        restore(data, state)
        state.usage = Usage(dict(_sums.decode(sums)))
        state.usage.begin(state)
        return state

    def packed(self) -> bytes:
        """The state, to be kept."""
        sums = msgspec.json.encode(list(self.usage.upto(self.now_ns // 1_000_000).items()))
        return zlib.compress(sums + b"\n" + dump(self), 1)


class Followed(Measured):
    """A state that notes in its stretch what happens to it."""

    def __init__(self, stretch: Stretch) -> None:
        super().__init__(stretch)
        self._standing: dict[str, str] = {}  # by cluster
        self._kept = self._settled = 0  # positions

    def begin(self) -> None:
        """Begin the stretch with this state, maybe one of a snapshot."""
        self.stretch.begin = Ends.in_state(self)
        self.stretch.reached = self._settled = self.position
        self._standing = {
            name: _standing(member) for name, member in self.membership.members.items()
        }
        self.usage.begin(self)
        self._keep()

    def end(self) -> None:
        """The stretch was read."""
        self.between_cycles()
        self.stretch.used = self.usage.upto(self.now_ns // 1_000_000)

    def observe(self, sequence: int, subject: str, time_ns: int, data: bytes) -> None:
        """See ``State.observe``."""
        super().observe(sequence, subject, time_ns, data)
        if subject.endswith(f".{subjects.CLUSTER}"):
            self._mark(subject.split(".")[2])

    def decide(self, sequence: int, subject: str, data: bytes, frame: DecisionFrame) -> None:
        """See ``State.decide``."""
        if frame.index == 0:
            self.between_cycles(exact=self.observed.sequence <= frame.based_on)
        super().decide(sequence, subject, data, frame)
        self.stretch.index.note(sequence, subject, frame)
        if subject == subjects.GLOBAL_DECISIONS:
            for name in self.membership.members:
                self._mark(name)

    def between_cycles(self, *, exact: bool = True) -> None:
        """Add to the time line, and keep the state, if it is time. ``exact``: the scheduler had it,
        too, as all that are kept.
        """
        stretch, now_ms = self.stretch, self.now_ns // 1_000_000
        stretch.reached = self.position
        times = stretch.samples.times
        if now_ms and (not times or now_ms - times[-1] >= stretch.spacing.gap_ms):
            stretch.samples.add(Sample(now_ms, count_waiting(self), self.usage.running))
        is_due = self.position - self._kept >= stretch.spacing.messages
        if exact and is_due and stretch.packing is None:
            self._keep()
        if self.position - self._settled >= _SETTLED:
            self._settled = self.position
            self.digest()

    def _admit(
        self, frame: ObservationFrame, sequence: int, subject: str, frame_digest: str
    ) -> None:
        super()._admit(frame, sequence, subject, frame_digest)
        self.stretch.index.note(sequence, subject, frame)

    def _command(self, frame: ObservationFrame, sequence: int, subject: str) -> None:
        super()._command(frame, sequence, subject)
        self.stretch.index.note(sequence, subject, frame)

    def _keep(self) -> None:
        self._kept = self.position
        self.stretch.keep(self)

    def _mark(self, cluster: str) -> None:
        """Note what happened to a cluster, if anything did."""
        member = self.membership.members.get(cluster)
        if member is None:
            return
        now, before = _standing(member), self._standing.get(cluster)
        if now != before:
            what = now or ("joined" if before is None else "is back")
            self._standing[cluster] = now
            self.stretch.marks.append(Mark(self.now_ns // 1_000_000, cluster, what))


def _standing(member: Member) -> str:
    """What is wrong with a cluster, in a word or two."""
    if member.removed:
        return "was removed"
    if member.left:
        return "left"
    if member.lost:
        return "is lost"
    return "is cordoned" if member.cordoned else ""
