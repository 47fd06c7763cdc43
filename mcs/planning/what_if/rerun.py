"""Decides a recording again, with the scheduler's own code, and maybe with other clusters or under
another policy.

What was recorded happens again, and the scheduler decides, as late as it did. Each pod starts at
once on the node booked for it, and runs as long as it did. One that is booked as it was goes on to
the node that its kube-scheduler chose. So the same recording always gives the same result.
Events are folded as they are: no log is written.
"""

from __future__ import annotations

import heapq
from collections import deque
from collections.abc import Iterator, Mapping
from itertools import cycle, groupby, islice
from operator import attrgetter, itemgetter
from typing import Final

import msgspec

from mcs.events import subjects
from mcs.events.decisions import (
    ClusterLost,
    ClusterRecovered,
    PlacementWithdrawn,
    PodPlaced,
    Policy,
    PolicyActivated,
)
from mcs.events.event import LogPosition
from mcs.events.frames import ObservationFrame
from mcs.events.observations import (
    ClusterJoined,
    DelegateGone,
    End,
    NodeObserved,
    OperatorCommanded,
)
from mcs.names import pool_to_grow
from mcs.planning.federation import settle
from mcs.planning.playback import Progress
from mcs.planning.what_if.outcome import Outcome, Stay, Supply
from mcs.planning.what_if.recording import UNTIL_DONE, Bound, Fact, Recording
from mcs.projections.membership import Channel, Member
from mcs.projections.observation_folds import OBSERVED
from mcs.projections.placement import Placement
from mcs.projections.serialization import restore

_EVERY_RESYNC: Final = 1 << 62
_UNLIMITED: Final = 1 << 40


class Change(msgspec.Struct, frozen=True, kw_only=True):
    """What is different: the ``policy``, clusters ``without`` nodes, and nodes ``added`` to others,
    like those that they had.
    """

    policy: str = ""
    without: tuple[str, ...] = ()
    added: Mapping[str, int] = {}


def rerun(recording: Recording, change: Change, progress: Progress | None = None) -> Outcome:
    """Decide a recording again."""
    return _Rerun(recording, change, progress or (lambda _: None)).play()


def changed_supply(supply: list[Supply], change: Change) -> list[Supply]:
    """The nodes with this change. Those that it adds are copies of those that were there, for as
    long as their cluster had any.
    """
    found = [each for each in supply if each.cluster not in change.without]
    for name, count in change.added.items():
        known = [each for each in supply if each.cluster == name]
        begin_ms, end_ms = min(each.begin_ms for each in known), max(each.end_ms for each in known)
        nodes = sorted((each.node for each in known), key=attrgetter("name"))
        for number, node in enumerate(islice(cycle(nodes), count), 1):
            added = msgspec.structs.replace(node, name=f"added-{number}")
            found.append(Supply(name, added, begin_ms, end_ms))
    return found


class _Rerun:
    def __init__(self, recording: Recording, change: Change, progress: Progress) -> None:
        self._recording = recording
        self._change = change
        self._progress = progress
        self._state = restore(recording.base)
        self._began_ms = self._state.elapsed_ms
        before = recording.outcome
        self._demand = before.demand
        self._supply = changed_supply(before.supply, change)
        self._now_ms = 0
        self._stays: list[Stay] = []
        self._running: dict[str, int] = {}  # by pod, the index of its stay
        self._terminating: set[str] = set()  # pods that were deleted, and still run
        self._ends: list[tuple[int, int]] = []  # a heap: when, and the index of the stay

    def play(self) -> Outcome:
        """See ``rerun``."""
        self._begin()
        lags = deque(self._recording.lags)
        for now_ms, happened in self._moments():
            self._now_ms = now_ms
            self._state.elapsed_ms = self._began_ms + now_ms
            self._state.backlog.queue.advance(self._state.elapsed_ms)
            for each in happened:  # first: a pod may be bound in the moment of its end
                self._happen(each)
            while self._ends and self._ends[0][0] <= now_ms:
                index = heapq.heappop(self._ends)[1]
                uid = self._stays[index].uid
                if self._running.get(uid) == index:
                    self._end(uid, End.SUCCEEDED)
            while lags and lags[0][1] <= now_ms:
                lags.popleft()
            if not lags or now_ms < lags[0][0]:
                self._decide()
        proxies, length_ms = self._state.backlog.proxies, self._recording.outcome.length_ms
        if length_ms == UNTIL_DONE:
            length_ms = self._now_ms
            self._supply = [
                msgspec.structs.replace(each, end_ms=length_ms) for each in self._supply
            ]
        return Outcome(
            length_ms=length_ms,
            demand=self._demand,
            supply=self._supply,
            stays=self._stays,
            waiting={
                uid: proxies[uid].deferred or {}
                for uid in self._demand
                if uid in proxies and uid not in self._running
            },
        )

    def _begin(self) -> None:
        """Change the clusters, and take over what runs."""
        state, without = self._state, self._change.without
        self._activate(state.policy)
        for member in state.membership.members.values():
            state.inventory.prospects.forget(member.name)
            self._hear(member, lost=member.lost)
        for name in without:
            for node in list(state.inventory.nodes.get(name, {})):
                state.inventory.drop_node(name, node)
        for each in self._supply[len(self._supply) - sum(self._change.added.values()) :]:
            state.inventory.observe_node(each.cluster, each.node, _EVERY_RESYNC)
        for placement in [p for p in state.ledger.placements.values() if p.holds]:
            charge = state.inventory.placed.get(placement.id)
            if placement.uid not in self._demand:
                self._end(placement.uid, End.DELETED)  # it was on its way out
            elif charge is None or pool_to_grow(charge.node) or placement.target in without:
                self._report(placement, End.NEVER_CREATED)  # it waits again
            else:
                self._start(placement.uid, placement.target, charge.node)

    def _moments(self) -> Iterator[tuple[int, list[Fact | str]]]:
        """Each moment in which pods end or something happens, with that: facts, and the uids of
        pods that were deleted. So is the first moment, and the last of each lag.
        """
        recording = self._recording
        happened: list[tuple[int, Fact | str | None]] = [(0, None)]
        happened += ((fact.at_ms, fact) for fact in recording.facts)
        happened += ((at_ms, uid) for uid, at_ms in recording.left.items())
        happened += ((end_ms, None) for _, end_ms in recording.lags)
        happened.sort(key=itemgetter(0))
        for at_ms, each in groupby(happened, key=itemgetter(0)):
            while self._ends and self._ends[0][0] < at_ms:
                yield self._ends[0][0], []
            yield at_ms, [what for _, what in each if what is not None]
        while self._ends and self._ends[0][0] <= self._recording.outcome.length_ms:
            yield self._ends[0][0], []

    def _happen(self, what: Fact | str) -> None:
        """Fold what was recorded."""
        if isinstance(what, str):
            self._delete(what)
            return
        members = self._state.membership
        match what.what:
            case ObservationFrame() as frame:
                self._observe(frame, what.sequence)
            case Bound() as bound:
                self._bind(bound)
            case OperatorCommanded() as command:
                members.command(command)
            case PolicyActivated() as activated:
                self._activate(activated.policy)
            case ClusterLost() | ClusterRecovered() as found:
                members.decide(found)
                self._hear(members.members[found.cluster], lost=isinstance(found, ClusterLost))

    def _observe(self, frame: ObservationFrame, sequence: int) -> None:
        state, joins = self._state, isinstance(frame.events[0], ClusterJoined)
        state.observed = LogPosition(sequence=sequence)
        if joins:
            state.membership.admit(frame, sequence, "", state.elapsed_ms)
        member = state.membership.members[frame.cluster]
        channel = member.channels.setdefault(frame.channel, Channel())
        for event in frame.events:
            if not (isinstance(event, NodeObserved) and frame.cluster in self._change.without):
                OBSERVED[type(event)](state, frame, channel.resync, event)

    def _activate(self, policy: Policy) -> None:
        """The recorded policy, or the other one; without limits, and without regard to heartbeats,
        which are not recorded.
        """
        self._state.policy = msgspec.structs.replace(
            policy,
            score=self._change.policy or policy.score,
            lost_after_s=_UNLIMITED,
            cycle_bytes=_UNLIMITED,
            cycle_frames=_UNLIMITED,
            compact_every_s=0,
        )

    def _hear(self, member: Member, *, lost: bool) -> None:
        """Let the scheduler find that a cluster is lost, or is not."""
        member.last_seen_ms = -2000 * _UNLIMITED if lost else self._state.elapsed_ms

    def _decide(self) -> None:
        """Let the scheduler decide, if a pod waits or has to leave."""
        backlog, begun = self._state.backlog, len(self._stays)
        more = True
        while more and (backlog.queue.count or backlog.leaving):
            more = False
            for event in settle(self._state):
                if isinstance(event, PodPlaced):
                    more = self._make_room(event) or more
                    self._start(event.uid, event.target, event.node)
                elif isinstance(event, PlacementWithdrawn) and event.uid not in self._terminating:
                    more = True
                    self._stop(event.uid)
                    self._report(self._state.ledger.placements[event.placement], End.DELETED)
        self._progress(len(self._stays) - begun)

    def _make_room(self, event: PodPlaced) -> bool:
        """Less important pods leave a node, and elected ones of them wait again, as if their
        controllers had replaced them; False: there are none.
        """
        for victim in event.victims:
            placement = self._state.ledger.placements.get(victim)
            if placement is None:
                self._state.inventory.drop_pod(event.target, victim)
            elif placement.uid in self._terminating:
                self._end(placement.uid, End.DELETED)
            else:
                self._stop(placement.uid)
                self._report(placement, End.NEVER_CREATED)
        return bool(event.victims)

    def _start(self, uid: str, target: str, node: str) -> None:
        """A pod runs from now on."""
        index, length_ms = len(self._stays), self._demand[uid].length_ms
        end_ms = self._recording.outcome.length_ms
        if length_ms is not None:
            heapq.heappush(self._ends, (self._now_ms + length_ms, index))
        self._running[uid] = index
        self._stays.append(Stay(uid, target, node, self._now_ms, end_ms))

    def _bind(self, bound: Bound) -> None:
        """A pod that was booked as recorded runs where it did."""
        index, placement = self._running.get(bound.uid), self._state.ledger.live(bound.uid)
        if index is None or placement is None:
            return
        stay = self._stays[index]
        if (stay.begin_ms, stay.target, stay.node) == bound.booked:
            stay.node = bound.node
            self._state.inventory.charge(placement.id, stay.target, stay.node, bound.requests)

    def _delete(self, uid: str) -> None:
        """A pod is deleted: if it runs, it takes as long to end as it did."""
        index = self._running.get(uid)
        if index is not None and (grace_ms := self._demand[uid].grace_ms):
            self._terminating.add(uid)
            heapq.heappush(self._ends, (self._now_ms + grace_ms, index))
        else:
            self._end(uid, End.DELETED)

    def _stop(self, uid: str) -> None:
        """A pod runs no longer."""
        index = self._running.pop(uid, None)
        if index is not None:
            self._stays[index].end_ms = self._now_ms

    def _end(self, uid: str, how: End) -> None:
        """A pod ends or is deleted, and is gone at once."""
        self._stop(uid)
        self._terminating.discard(uid)
        placement = self._state.ledger.live(uid)
        if placement is not None:
            self._state.ledger.apply(_gone(placement, how))
            self._state.inventory.discharge(placement.id)
        self._state.backlog.remove(uid)

    def _report(self, placement: Placement, how: End) -> None:
        """A delegate is gone, and its pod is not."""
        channel, gone = subjects.delegate_channel(placement.source), _gone(placement, how)
        frame = ObservationFrame(cluster=placement.target, channel=channel, events=(gone,))
        OBSERVED[DelegateGone](self._state, frame, 0, gone)


def _gone(placement: Placement, how: End) -> DelegateGone:
    return DelegateGone(
        placement=placement.id, namespace=placement.namespace, name=placement.name, end=how
    )
