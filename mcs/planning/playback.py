"""Runs a workload through the scheduler's core on counted time, without failures.

Each second with an event is one step: pods end, pods arrive, the scheduler decides, and delegates
start at once on the nodes booked for them. So pods wait for capacity only, and for machines that
their clusters buy (``growth``).

For ``separate`` clusters each pod is pinned to its source: the same scheduler, no federation.
"""

from __future__ import annotations

import heapq
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from functools import partial
from itertools import count, groupby
from typing import Final

import msgspec

from mcs.decisions.policies.registry import scoring
from mcs.events import subjects
from mcs.events.decisions import PodDeferred, PodPlaced, Policy, Verdict
from mcs.events.observations import (
    DelegateGone,
    DelegateObserved,
    End,
    Observation,
    Phase,
    ProxyGone,
    ProxyObserved,
)
from mcs.names import pool_to_grow
from mcs.planning.federation import NAMESPACE, Federation, settle
from mcs.planning.growth import Autoscaler, Growth, Machine
from mcs.planning.workload import Pod, Workload
from mcs.runtime.timestamps import meta_time

_UNBOUNDED: Final = 1 << 40

Progress = Callable[[int], None]
"""Called with the number of pods placed since the last call."""


@dataclass(frozen=True, slots=True)
class PodRun:
    """A pod that ran on ``node`` of cluster ``target``, from second ``begin_s`` on."""

    pod: Pod
    target: str
    node: str
    begin_s: int

    @property
    def end_s(self) -> int:
        """The second in which it ends."""
        return self.begin_s + self.pod.duration_s

    @property
    def waited_s(self) -> int:
        """Seconds from arrival to placement."""
        return self.begin_s - self.pod.arrival_s


@dataclass(frozen=True, kw_only=True)
class Playback:
    """The result: ``runs`` in order of their begin, and the ``unschedulable`` pods, which still
    wait when nothing runs any more, each with the scheduler's last reasons. ``machines``: those
    that clusters bought.
    """

    workload: Workload
    separate: bool
    runs: tuple[PodRun, ...]
    unschedulable: tuple[tuple[Pod, dict[str, Verdict]], ...]
    machines: tuple[Machine, ...] = ()


def unlimited_policy(score: str) -> Policy:
    """A placement policy with no limits on frames, and no compactions.

    Raises:
        BadSettings: there is no such policy.
    """
    scoring(score)
    return Policy(
        score=score,
        cycle_bytes=_UNBOUNDED,
        cycle_frames=_UNBOUNDED,
        compact_every_s=0,
    )


def play(
    workload: Workload,
    score: str,
    *,
    separate: bool = False,
    growth: Growth | None = None,
    progress: Progress | None = None,
) -> Playback:
    """Run a workload until its last pod has ended."""
    return _Player(workload, score, growth or Growth(), separate=separate, progress=progress).play()


def arrive(
    federation: Federation, pods: Sequence[Pod], second: int = 0, *, pinned: bool = False
) -> None:
    """Report new pods in their sources; ``pinned``: they may run nowhere else."""
    for pod in pods:
        event = arrival(pod, second, pinned=pinned)
        federation.observe(pod.source, subjects.PROXY, event)


def arrival(pod: Pod, second: int, *, pinned: bool = False) -> ProxyObserved:
    """What is observed of a new pod."""
    return ProxyObserved(
        uid=pod.name,
        namespace=NAMESPACE,
        name=pod.name,
        created=meta_time(second),
        digest=pod.name,
        requests=pod.shape.requests,
        constraints=pod.shape.constraints,
        priority=pod.priority,
        pinned_to=pod.source if pinned else "",
    )


class _Player:
    def __init__(
        self,
        workload: Workload,
        score: str,
        growth: Growth,
        *,
        separate: bool,
        progress: Progress | None,
    ) -> None:
        self._workload = workload
        self._separate = separate
        self._progress = progress
        policy = msgspec.structs.replace(unlimited_policy(score), grow_after_s=growth.after_s)
        self._federation = Federation(workload.clusters, policy)
        self._grow_after_s = growth.after_s
        self._waiting: dict[str, Pod] = {}
        self._reasons: dict[str, dict[str, Verdict]] = {}
        self._due: list[tuple[int, int, Callable[[], None]]] = []  # a heap, by second
        self._numbers = count()
        self._runs: list[PodRun] = []
        names = [cluster.name for cluster in workload.clusters]
        self._autoscaler = Autoscaler(self._federation, names, growth, self._at)

    def play(self) -> Playback:
        for second, arrived in self._seconds():
            self._federation.state.now_ns = second * 1_000_000_000
            begun = len(self._runs)
            while self._due and self._due[0][0] <= second:
                heapq.heappop(self._due)[-1]()
            arrive(self._federation, arrived, second, pinned=self._separate)
            self._waiting.update({pod.name: pod for pod in arrived})
            if arrived and self._grow_after_s:
                self._at(second + self._grow_after_s, lambda: None)  # they may get a machine then
            if self._waiting:
                self._decide(second)
            if self._progress:
                self._progress(len(self._runs) - begun)
        return Playback(
            workload=self._workload,
            separate=self._separate,
            runs=tuple(self._runs),
            unschedulable=tuple(
                (pod, self._reasons.get(pod.name, {})) for pod in self._waiting.values()
            ),
            machines=tuple(self._autoscaler.machines),
        )

    def _at(self, second: int, action: Callable[[], None]) -> None:
        heapq.heappush(self._due, (second, next(self._numbers), action))

    def _seconds(self) -> Iterator[tuple[int, list[Pod]]]:
        """Each second in which something is due or pods arrive, with the new ones."""
        for second, pods in groupby(self._workload.pods, key=lambda pod: pod.arrival_s):
            while self._due and self._due[0][0] < second:
                yield self._due[0][0], []
            yield second, list(pods)
        while self._due:
            yield self._due[0][0], []

    def _decide(self, second: int) -> None:
        for event in settle(self._federation.state):
            if isinstance(event, PodDeferred):
                self._reasons[event.uid] = event.reasons
                continue
            assert isinstance(event, PodPlaced), f"unexpected without failures: {event}"
            self._reasons.pop(event.uid, None)
            start = partial(self._start, self._waiting.pop(event.uid), event)
            if pool_to_grow(event.node):
                self._autoscaler.start(event.target, event.node, second, start)
            else:
                start(event.node, second)

    def _start(self, pod: Pod, placed: PodPlaced, node: str, second: int) -> None:
        run = PodRun(pod, placed.target, node, second)
        self._runs.append(run)
        self._at(run.end_s, partial(self._end, run, placed.placement))
        self._report(run, _delegate(run, placed.placement, Phase.RUNNING))

    def _end(self, run: PodRun, placement: str) -> None:
        """Report that a delegate succeeded, and that it and its proxy are gone."""
        pod = {"namespace": NAMESPACE, "name": run.pod.name}
        gone = DelegateGone(placement=placement, end=End.SUCCEEDED, **pod)
        self._report(run, _delegate(run, placement, Phase.SUCCEEDED), gone)
        gone_too = ProxyGone(uid=run.pod.name, **pod)
        self._federation.observe(run.pod.source, subjects.PROXY, gone_too)
        self._autoscaler.free(run.target, run.node, run.end_s)

    def _report(self, run: PodRun, *events: Observation) -> None:
        channel = subjects.delegate_channel(run.pod.source)
        self._federation.observe(run.target, channel, *events)


def _delegate(run: PodRun, placement: str, phase: Phase) -> DelegateObserved:
    return DelegateObserved(
        placement=placement,
        namespace=NAMESPACE,
        name=run.pod.name,  # nothing here depends on it
        uid=placement,
        phase=phase,
        node=run.node,
        requests=run.pod.shape.requests,
        started=True,
        status=msgspec.Raw(b'{"startTime":"%s"}' % meta_time(run.begin_s).encode()),
    )
