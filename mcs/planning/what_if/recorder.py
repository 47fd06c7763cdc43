"""Makes a recording of a log.

Fold the log to the moment in question into a ``Recorder``, call ``begin``, and fold the rest.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from statistics import median_low
from typing import Final, NamedTuple

import msgspec

from mcs.events import DecisionFrame, ObservationFrame, subjects
from mcs.events.decisions import (
    ClusterLost,
    ClusterRecovered,
    ClusterRemoved,
    PodPlaced,
    PolicyActivated,
)
from mcs.events.observations import (
    ClusterJoined,
    ClusterLeft,
    NodeGone,
    NodeObserved,
    NodePoolGone,
    NodePoolObserved,
    Observation,
    OperatorCommanded,
    ProxyDeleting,
    ProxyGone,
    ProxyObserved,
    ResyncCompleted,
    Verb,
    VirtualNodeObserved,
)
from mcs.planning.what_if.outcome import Demand, Outcome, Stay, Supply
from mcs.planning.what_if.recording import Bound, Fact, Happening, Recording
from mcs.planning.workload import Node
from mcs.projections.history import kind_of
from mcs.projections.proxy import Proxy
from mcs.projections.runs import Remembering, Run
from mcs.projections.serialization import dump

_AT_ONCE_MS: Final = 100  # room that comes and goes so fast may escape a scheduler


class _Arrival(NamedTuple):
    at_ms: int
    proxy: Proxy


class Recorder(Remembering):
    """A state that records what happens to it, once ``begin`` was called."""

    def __init__(self) -> None:
        super().__init__()
        self._base = b""
        self._begin_ms = 0
        self._facts: list[Fact] = []
        self._arrivals: dict[str, _Arrival] = {}
        self._left: dict[str, int] = {}
        self._stranded: set[str] = set()  # pods that were deleted while their cluster was lost
        self._lags: dict[int, int] = {}
        self._unanswered = (-1, 0)  # the last cycle before news for waiting pods, and their time
        self._burst_ms = 0  # when the last news began that came at once
        self._placing = (0, 0)  # the last observation before a cycle that placed, and its time
        self._supply: list[Supply] = []
        self._there: dict[tuple[str, str], Supply] = {}

    @property
    def now_ms(self) -> int:
        """See ``Remembering``. What a cycle did not know yet happens in a later millisecond."""
        sequence, at_ms = self._placing
        return max(super().now_ms, at_ms + (self.observed.sequence > sequence))

    def begin(self, begin_ms: int) -> None:
        """Record from now on, which is ``begin_ms`` (Unix)."""
        self._base, self._begin_ms = dump(self), max(begin_ms, self.now_ms)
        self.remember()
        running = {run.uid for run in self.runs.running.values()}
        for uid, proxy in self.backlog.proxies.items():
            leaves = proxy.ended or proxy.deleting or proxy.gone
            if uid in running or not (leaves or proxy.gated):
                self._arrivals[uid] = _Arrival(0, proxy)
                if leaves:
                    self._leave(uid)
        for cluster in self.inventory.nodes:
            self._look(cluster)
        self._await_cycle()

    def recording(self, end_ms: int) -> Recording:
        """All that happened until ``end_ms`` (Unix), which is not before the last event."""
        length_ms = max(self._elapsed_ms, end_ms - self._begin_ms)
        for supply in self._there.values():
            supply.end_ms = length_ms
        ended = {run.uid for run in self.runs.ended if not run.deleted}
        left = {uid: at_ms for uid, at_ms in self._left.items() if uid not in ended}
        runs = {run.uid: run for run in (*self.runs.ended, *self.runs.running.values())}
        stays = [self._stay(run, length_ms) for uid, run in runs.items() if uid in self._arrivals]
        graces = {
            stay.uid: stay.end_ms - left[stay.uid]
            for stay in stays
            if stay.uid in left and stay.uid not in self._stranded
        }
        outcome = Outcome(
            length_ms=length_ms,
            demand=self._demand(runs, graces),
            supply=self._supply,
            stays=sorted(stays, key=lambda stay: stay.begin_ms),
            waiting={
                uid: proxy.deferred or {}
                for uid, (_, proxy) in self._arrivals.items()
                if uid not in runs and uid not in left
            },
        )
        lags = sorted(self._lags.items())
        return Recording(base=self._base, facts=self._facts, left=left, lags=lags, outcome=outcome)

    def decide(self, sequence: int, subject: str, data: bytes, frame: DecisionFrame) -> None:
        """See ``State.decide``."""
        super().decide(sequence, subject, data, frame)
        if self._base and any(isinstance(event, PodPlaced) for event in frame.events):
            self._placing = self.observed.sequence, self.now_ms
            cycle, since_ms = self._unanswered
            if cycle == frame.cycle - 1 and since_ms < self._elapsed_ms:
                self._lags[since_ms] = self._elapsed_ms
        for event in frame.events if self._base and subject == subjects.GLOBAL_DECISIONS else ():
            if isinstance(event, ClusterLost | ClusterRecovered | PolicyActivated):
                self._note(event)
            elif isinstance(event, ClusterRemoved):
                self._look(event.cluster)

    def notice(self, placements: Iterable[str]) -> None:
        """See ``Attentive``."""
        runs, ended = self.runs, len(self.runs.ended)
        for id in placements if self._base else ():
            run, charge = runs.running.get(id), self.inventory.placed.get(id)
            if run and charge and (run.node, run.requests) != (charge.node, charge.requests):
                booked = self._placed_ms(run), run.target, run.node
                self._note(Bound(run.uid, booked, charge.node, charge.requests))
                self._await_cycle()
        super().notice(placements)
        for run in runs.ended[ended:] if self._base else ():
            if run.deleted:
                self._leave(run.uid)
            self._await_cycle()

    def _command(self, frame: ObservationFrame, sequence: int, subject: str) -> None:
        known = len(self.commands)
        super()._command(frame, sequence, subject)
        for event in frame.events if self._base and len(self.commands) > known else ():
            if isinstance(event, OperatorCommanded) and event.verb is not Verb.ERASE:
                self._note(event)

    def _admit(
        self, frame: ObservationFrame, sequence: int, subject: str, frame_digest: str
    ) -> None:
        if not self._base:
            super()._admit(frame, sequence, subject, frame_digest)
            return
        lists = any(isinstance(event, ResyncCompleted) for event in frame.events)
        before = self._present(frame.cluster) if lists else set()
        super()._admit(frame, sequence, subject, frame_digest)
        member = self.membership.members.get(frame.cluster)
        channel = member.channels.get(frame.channel) if member is not None else None
        if channel is None or channel.digest != frame_digest:
            return  # it was not accepted
        if lists:
            for uid in before - self._present(frame.cluster):
                self._leave(uid)
            self._look(frame.cluster)
        events = tuple(event for event in frame.events if self._is_given(frame, event))
        if events:
            self._note(msgspec.structs.replace(frame, events=events))
            self._await_cycle()

    def _is_given(self, frame: ObservationFrame, event: Observation) -> bool:
        """Whether an event would have happened under any scheduler; notes who came and went."""
        match event:
            case ProxyObserved():
                proxy = self.backlog.proxies.get(event.uid)
                if proxy is None or not (proxy.waits or proxy.gated):
                    return False  # it is as it is because of what was decided, or leaves
                if proxy.waits and event.uid not in self._arrivals:
                    self._arrivals[event.uid] = _Arrival(self._elapsed_ms, proxy)
                return True
            case ProxyDeleting() | ProxyGone():
                self._leave(event.uid)
                return False
            case NodeObserved() | NodeGone():
                self._see(frame.cluster, event.name)
                return True
            case NodePoolObserved() | NodePoolGone():
                return False  # nodes come when they came
            case ClusterJoined() | ClusterLeft() | VirtualNodeObserved():
                return True
            case _:
                return frame.channel == subjects.CAPACITY

    @property
    def _elapsed_ms(self) -> int:
        return max(0, self.now_ms - self._begin_ms)

    def _note(self, what: Happening) -> None:
        self._facts.append(Fact(self._elapsed_ms, self.observed.sequence, what))

    def _await_cycle(self) -> None:
        """Note news that may let a waiting pod start. The log does not say when the scheduler
        looked at them, unless it then placed a pod.
        """
        if not self.backlog.queue.count:
            return
        now_ms = self._elapsed_ms
        if self._unanswered[0] != self.cycle:
            self._unanswered, self._burst_ms = (self.cycle, now_ms), now_ms
        elif now_ms > self._burst_ms + _AT_ONCE_MS:
            self._burst_ms = now_ms
        elif now_ms > self._burst_ms:
            self._lags[self._burst_ms] = now_ms

    def _leave(self, uid: str) -> None:
        """Note that a pod, or its delegate, was deleted."""
        if uid in self._left:
            return
        self._left[uid] = self._elapsed_ms
        placement = self.ledger.live(uid)
        target = self.membership.members.get(placement.target) if placement else None
        if target is not None and target.lost:
            self._stranded.add(uid)

    def _present(self, cluster: str) -> set[str]:
        proxies = self.backlog.proxies.items()
        return {uid for uid, proxy in proxies if proxy.source == cluster and not proxy.gone}

    def _look(self, cluster: str) -> None:
        """Note which nodes a cluster has now."""
        gone = [name for of, name in self._there if of == cluster]
        for name in dict.fromkeys((*gone, *self.inventory.nodes.get(cluster, {}))):
            self._see(cluster, name)

    def _see(self, cluster: str, name: str) -> None:
        """Note whether a node is there now, and what it has."""
        seen = self.inventory.nodes.get(cluster, {}).get(name)
        known = self._there.get((cluster, name))
        if seen is None:
            if known is not None:
                self._there.pop((cluster, name)).end_ms = self._elapsed_ms
            return
        node = Node(name=name, allocatable=seen.allocatable, labels=seen.labels, taints=seen.taints)
        if known is None:
            known = Supply(cluster, node, self._elapsed_ms, 0)
            self._there[cluster, name] = known
            self._supply.append(known)
        known.node = node

    def _demand(self, runs: Mapping[str, Run], graces: Mapping[str, int]) -> dict[str, Demand]:
        """The pods that arrived. One that never ran would run as long as others of its kind, or as
        all others.
        """
        known = [ms for run in self.runs.ended if (ms := run.length_ms) is not None]
        of_all = median_low(known) if known else None
        found = {}
        for uid, (arrived_ms, proxy) in self._arrivals.items():
            run, length_ms = runs.get(uid), None
            if run is None:
                past = self.history.kinds.get(kind_of(proxy))
                length_ms = median_low(past.lengths_s) * 1000 if past is not None else of_all
            elif run.ended_ms and not run.deleted:
                length_ms = run.ended_ms - max(run.placed_ms, self._begin_ms)
            found[uid] = Demand(
                source=proxy.source,
                requests=proxy.requests,
                arrived_ms=arrived_ms,
                length_ms=length_ms,
                grace_ms=graces.get(uid, 0),
            )
        return found

    def _stay(self, run: Run, length_ms: int) -> Stay:
        """A run in the time of this recording."""
        end_ms = run.ended_ms - self._begin_ms if run.ended_ms else length_ms
        return Stay(run.uid, run.target, run.node, self._placed_ms(run), end_ms)

    def _placed_ms(self, run: Run) -> int:
        """When a run began, in the time of this recording."""
        return max(0, run.placed_ms - self._begin_ms)
