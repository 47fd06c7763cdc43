"""Records the demand and the supply in a period of the log, as input for `mcs what-if`.

Fold the log to the beginning of the period, add a `Recorder` to the state, and fold the rest.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from statistics import median_low
from typing import Final, NamedTuple

import msgspec

from mcs.events import ObservationFrame, subjects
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
from mcs.planning.what_if.outcome import NodeLifetime, RecordedPod, RunInterval, SchedulingOutcome
from mcs.planning.what_if.recording import RecordableEvent, RecordedBinding, RecordedFact, Recording
from mcs.planning.workload import Node
from mcs.projections.listeners import PlacementListener
from mcs.projections.membership import FrameAdmission
from mcs.projections.proxy import Proxy
from mcs.projections.run_history import get_workload_key
from mcs.projections.runs import Run, RunTracker
from mcs.projections.serialization import dump
from mcs.projections.state import DecodedDecision, DecodedObservation, State

_AT_ONCE_MS: Final = 100  # room that comes and goes so fast may escape a scheduler


class _Arrival(NamedTuple):
    at_ms: int
    proxy: Proxy


class Recorder(PlacementListener):
    """A listener that records what happens from `begin_ms` (Unix time) on."""

    _state: State

    def __init__(self, begin_ms: int) -> None:
        self._base = b""
        self._begin_ms = begin_ms
        self._runs = RunTracker()
        self._facts: list[RecordedFact] = []
        self._arrivals: dict[str, _Arrival] = {}
        self._left: dict[str, int] = {}
        self._stranded: set[str] = set()  # pods that were deleted while their cluster was lost
        self._lags: dict[int, int] = {}
        self._unanswered = (-1, 0)  # the last cycle before news for waiting pods, and their time
        self._burst_ms = 0  # when the last news began that came at once
        self._placing = (0, 0)  # the last observation before a cycle that placed, and its time
        self._supply: list[NodeLifetime] = []
        self._there: dict[tuple[str, str], NodeLifetime] = {}
        # These two describe the state before the observation frame that is being folded.
        self._pods_before: set[str] = set()
        self._commands_before = 0

    def on_attach(self, state: State) -> None:
        """Record the initial state, with the pods and the nodes that it already has."""
        self._state = state
        self._base, self._begin_ms = dump(state), max(self._begin_ms, self._now_ms)
        self._runs.on_attach(state)
        running = {run.uid for run in self._runs.running.values()}
        for uid, proxy in self._state.backlog.proxies.items():
            leaves = proxy.ended or proxy.deleting or proxy.gone
            if uid in running or not (leaves or proxy.gated):
                self._arrivals[uid] = _Arrival(0, proxy)
                if leaves:
                    self._leave(uid)
        for cluster in self._state.inventory.nodes:
            self._look(cluster)
        self._await_cycle()

    def recording(self, end_ms: int) -> Recording:
        """All that happened until ``end_ms`` (Unix), which is not before the last event."""
        length_ms = max(self._elapsed_ms, end_ms - self._begin_ms)
        for supply in self._there.values():
            supply.end_ms = length_ms
        ended = {run.uid for run in self._runs.ended if not run.deleted}
        left = {uid: at_ms for uid, at_ms in self._left.items() if uid not in ended}
        runs = {run.uid: run for run in (*self._runs.ended, *self._runs.running.values())}
        stays = [self._stay(run, length_ms) for uid, run in runs.items() if uid in self._arrivals]
        graces = {
            stay.uid: stay.end_ms - left[stay.uid]
            for stay in stays
            if stay.uid in left and stay.uid not in self._stranded
        }
        outcome = SchedulingOutcome(
            length_ms=length_ms,
            pods=self._demand(runs, graces),
            nodes=self._supply,
            runs=sorted(stays, key=lambda stay: stay.begin_ms),
            waiting={
                uid: proxy.deferred or {}
                for uid, (_, proxy) in self._arrivals.items()
                if uid not in runs and uid not in left
            },
        )
        lags = sorted(self._lags.items())
        return Recording(
            initial_state=self._base,
            facts=self._facts,
            deleted_at_ms=left,
            scheduler_lags=lags,
            outcome=outcome,
        )

    def after_decision(self, state: State, message: DecodedDecision) -> None:
        """Record how late the scheduler placed pods, and what it decided about clusters."""
        super().after_decision(state, message)
        frame = message.frame
        if any(isinstance(event, PodPlaced) for event in frame.events):
            self._placing = state.observed.sequence, self._now_ms
            cycle, since_ms = self._unanswered
            if cycle == frame.cycle - 1 and since_ms < self._elapsed_ms:
                self._lags[since_ms] = self._elapsed_ms
        for event in frame.events if message.subject == subjects.GLOBAL_DECISIONS else ():
            if isinstance(event, ClusterLost | ClusterRecovered | PolicyActivated):
                self._note(event)
            elif isinstance(event, ClusterRemoved):
                self._look(event.cluster)

    def after_placement_events(self, state: State, placements: Iterable[str]) -> None:
        """Record delegates that were not bound as reserved, and runs that have ended."""
        runs, ended = self._runs, len(self._runs.ended)
        for id in placements:
            run, charge = runs.running.get(id), state.inventory.placed.get(id)
            if run and charge and (run.node, run.requests) != (charge.node, charge.requests):
                booked = self._placed_ms(run), run.target, run.node
                self._note(RecordedBinding(run.uid, booked, charge.node, charge.requests))
                self._await_cycle()
        runs.update(state, placements, self._now_ms)
        for run in runs.ended[ended:]:
            if run.deleted:
                self._leave(run.uid)
            self._await_cycle()

    def before_observation(self, state: State, message: DecodedObservation) -> None:
        """Remember what is needed to find out what the frame changes."""
        frame = message.frame
        self._commands_before = len(state.commands)
        # A completed resync removes the pods that it did not list, without an event for each.
        self._pods_before = self._present(frame.cluster) if _completes_resync(frame) else set()

    def after_observation(
        self, state: State, message: DecodedObservation, admission: FrameAdmission | None
    ) -> None:
        """Record the observations that do not depend on the scheduler's decisions."""
        super().after_observation(state, message, admission)
        if admission is not None:
            self._record_agent_frame(message)
        elif len(state.commands) > self._commands_before:
            for event in message.frame.events:
                if isinstance(event, OperatorCommanded) and event.verb is not Verb.ERASE:
                    self._note(event)

    def _record_agent_frame(self, message: DecodedObservation) -> None:
        frame = message.frame
        member = self._state.membership.members.get(frame.cluster)
        channel = member.channels.get(frame.channel) if member is not None else None
        # The channel has the digest of its last accepted frame.
        if channel is None or channel.digest != message.digest:
            return
        if _completes_resync(frame):
            for uid in self._pods_before - self._present(frame.cluster):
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
                proxy = self._state.backlog.proxies.get(event.uid)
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
    def _now_ms(self) -> int:
        """The Unix time of the last observation.

        An observation that a placing cycle was not based on counts as a later millisecond than that
        cycle, so that the simulation keeps their order.
        """
        sequence, at_ms = self._placing
        is_later = self._state.observed.sequence > sequence
        return max(self._state.now_ns // 1_000_000, at_ms + is_later)

    @property
    def _elapsed_ms(self) -> int:
        return max(0, self._now_ms - self._begin_ms)

    def _note(self, what: RecordableEvent) -> None:
        self._facts.append(RecordedFact(self._elapsed_ms, self._state.observed.sequence, what))

    def _await_cycle(self) -> None:
        """Note news that may let a waiting pod start. The log does not say when the scheduler
        looked at them, unless it then placed a pod.
        """
        if not self._state.backlog.queue.count:
            return
        now_ms = self._elapsed_ms
        if self._unanswered[0] != self._state.cycle:
            self._unanswered, self._burst_ms = (self._state.cycle, now_ms), now_ms
        elif now_ms > self._burst_ms + _AT_ONCE_MS:
            self._burst_ms = now_ms
        elif now_ms > self._burst_ms:
            self._lags[self._burst_ms] = now_ms

    def _leave(self, uid: str) -> None:
        """Note that a pod, or its delegate, was deleted."""
        if uid in self._left:
            return
        self._left[uid] = self._elapsed_ms
        placement = self._state.ledger.get_live(uid)
        target = self._state.membership.members.get(placement.target) if placement else None
        if target is not None and target.lost:
            self._stranded.add(uid)

    def _present(self, cluster: str) -> set[str]:
        proxies = self._state.backlog.proxies.items()
        return {uid for uid, proxy in proxies if proxy.source == cluster and not proxy.gone}

    def _look(self, cluster: str) -> None:
        """Note which nodes a cluster has now."""
        gone = [name for of, name in self._there if of == cluster]
        for name in dict.fromkeys((*gone, *self._state.inventory.nodes.get(cluster, {}))):
            self._see(cluster, name)

    def _see(self, cluster: str, name: str) -> None:
        """Note whether a node is there now, and what it has."""
        seen = self._state.inventory.nodes.get(cluster, {}).get(name)
        known = self._there.get((cluster, name))
        if seen is None:
            if known is not None:
                self._there.pop((cluster, name)).end_ms = self._elapsed_ms
            return
        node = Node(name=name, allocatable=seen.allocatable, labels=seen.labels, taints=seen.taints)
        if known is None:
            known = NodeLifetime(cluster, node, self._elapsed_ms, 0)
            self._there[cluster, name] = known
            self._supply.append(known)
        known.node = node

    def _demand(self, runs: Mapping[str, Run], graces: Mapping[str, int]) -> dict[str, RecordedPod]:
        """The pods that arrived. One that never ran would run as long as others of its kind, or as
        all others.
        """
        known = [ms for run in self._runs.ended if (ms := run.length_ms) is not None]
        of_all = median_low(known) if known else None
        found = {}
        for uid, (arrived_ms, proxy) in self._arrivals.items():
            run, length_ms = runs.get(uid), None
            if run is None:
                past = self._state.history.kinds.get(get_workload_key(proxy))
                length_ms = median_low(past.lengths_s) * 1000 if past is not None else of_all
            elif run.ended_ms and not run.deleted:
                length_ms = run.ended_ms - max(run.placed_ms, self._begin_ms)
            found[uid] = RecordedPod(
                source=proxy.source,
                requests=proxy.requests,
                arrived_ms=arrived_ms,
                duration_ms=length_ms,
                grace_ms=graces.get(uid, 0),
            )
        return found

    def _stay(self, run: Run, length_ms: int) -> RunInterval:
        """A run in the time of this recording."""
        end_ms = run.ended_ms - self._begin_ms if run.ended_ms else length_ms
        return RunInterval(run.uid, run.target, run.node, self._placed_ms(run), end_ms)

    def _placed_ms(self, run: Run) -> int:
        """When a run began, in the time of this recording."""
        return max(0, run.placed_ms - self._begin_ms)


def _completes_resync(frame: ObservationFrame) -> bool:
    return any(isinstance(event, ResyncCompleted) for event in frame.events)
