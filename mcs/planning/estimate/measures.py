"""Waiting times, utilization and fragmentation of a workload that was played.

**Utilization** is averaged from the first arrival until the last pod is placed, and has three
parts for each resource: *used*, *fragmented* and free. Free capacity is fragmented as far as pods
cannot use it: if half of the pods that request cpu do not fit on a node, half of its free cpu is
fragmented. This is F(M) of Weng et al., "Beware of Fragmentation" (USENIX ATC 2023, section 3),
for any resource, and with all devices of a node as one amount. As there, only the most common
shapes count that make up 95 % of the pods. In separate clusters, only a cluster's own pods count.

**Waits** are seconds from arrival to placement of the pods that ran, with nearest-rank percentiles.
Pods for which a machine was bought wait until it has booted.
"""

from __future__ import annotations

import math
from collections import Counter, defaultdict
from collections.abc import Iterable, Sequence
from typing import Final, NamedTuple

import msgspec
import numpy as np

from mcs.planning.growth import Machine
from mcs.planning.playback import Playback, PodRun
from mcs.planning.workload import Node, Pod, Shape
from mcs.quantities import PODS, Resources

_COMMON: Final = 0.95
_SLICES: Final = 24


class Waits(msgspec.Struct, frozen=True, kw_only=True):
    """Seconds from arrival to placement. ``no_wait``: the share of pods that did not wait."""

    no_wait: float = 1.0
    mean_s: float = 0.0
    p50_s: int = 0
    p90_s: int = 0
    p99_s: int = 0
    max_s: int = 0


class Utilization(msgspec.Struct, frozen=True, kw_only=True):
    """Of one resource. ``used`` and ``fragmented``: average shares of ``capacity``, which is an
    average if clusters grew; ``peak``: the highest share used; ``timeline``: the share used in
    equal slices of time.
    """

    capacity: int
    used: float
    fragmented: float
    peak: float
    timeline: tuple[float, ...]


class Machines(msgspec.Struct, frozen=True, kw_only=True):
    """``paid_s``: seconds of all nodes until the last pod ends; of those that were ``bought``, from
    the order to the removal. ``idle_s``: those without a pod.
    """

    bought: int
    paid_s: int
    idle_s: int


class Measures(msgspec.Struct, frozen=True, kw_only=True):
    """Of one playback. ``remote``: pods that ran in another cluster than their source;
    ``makespan_s``: from the first arrival to the last end.
    """

    pods: int
    ran: int
    remote: int
    unschedulable: int
    makespan_s: int
    waits: Waits
    utilization: dict[str, Utilization]
    machines: Machines


def measure(played: Playback) -> Measures:
    """All measures of a playback."""
    runs = played.runs
    begin_s, end_s = _window(played)
    return Measures(
        pods=len(played.workload.pods),
        ran=len(runs),
        remote=sum(run.target != run.pod.source for run in runs),
        unschedulable=len(played.unschedulable),
        makespan_s=_last_end(played, begin_s) - begin_s,
        waits=waits_of([run.waited_s for run in runs]),
        utilization=_utilization(played, begin_s, end_s),
        machines=_machines(played, begin_s),
    )


def waits_of(waits_s: Iterable[int]) -> Waits:
    """Statistics of some waiting times."""
    ordered = sorted(waits_s)
    if not ordered:
        return Waits()
    return Waits(
        no_wait=sum(wait == 0 for wait in ordered) / len(ordered),
        mean_s=sum(ordered) / len(ordered),
        p50_s=percentile(ordered, 50),
        p90_s=percentile(ordered, 90),
        p99_s=percentile(ordered, 99),
        max_s=ordered[-1],
    )


def percentile(ordered: Sequence[int], percent: int) -> int:
    """The nearest-rank percentile: the smallest value that ``percent`` of them do not exceed."""
    return ordered[max(0, math.ceil(len(ordered) * percent / 100) - 1)]


def _window(played: Playback) -> tuple[int, int]:
    """From the first arrival to the last placement; if no pod waited, to the last end."""
    begin_s = min((pod.arrival_s for pod in played.workload.pods), default=0)
    placed_s = max((run.begin_s for run in played.runs), default=begin_s)
    return begin_s, placed_s if placed_s > begin_s else _last_end(played, begin_s)


def _last_end(played: Playback, begin_s: int) -> int:
    return max((run.end_s for run in played.runs), default=begin_s)


def _machines(played: Playback, begin_s: int) -> Machines:
    paid_s = played.workload.nodes * (_last_end(played, begin_s) - begin_s)
    paid_s += sum(machine.gone_s - machine.ordered_s for machine in played.machines)
    busy_s, until_s = 0, dict[tuple[str, str], int]()
    for run in played.runs:  # in order of their begin
        place = run.target, run.node
        since_s = max(run.begin_s, until_s.get(place, 0))
        if run.end_s > since_s:
            busy_s += run.end_s - since_s
            until_s[place] = run.end_s
    return Machines(bought=len(played.machines), paid_s=paid_s, idle_s=paid_s - busy_s)


def _utilization(played: Playback, begin_s: int, end_s: int) -> dict[str, Utilization]:
    nodes, seconds = _Nodes(played), [begin_s]
    there = [dict(nodes.capacity)]
    used, fragmented = [dict(nodes.used)], [dict(nodes.fragmented)]
    for second, change in _changes(played):
        nodes.change(change)
        seconds.append(second)
        there.append(dict(nodes.capacity))
        used.append(dict(nodes.used))
        fragmented.append(dict(nodes.fragmented))
    length_s = max(1, end_s - begin_s)
    slices = np.linspace(begin_s, begin_s + length_s, _SLICES + 1)
    found = {}
    for name in played.workload.resources:
        capacity = _in_slices(slices, seconds, [each[name] for each in there])
        work = _in_slices(slices, seconds, [each[name] for each in used])
        lost = _in_slices(slices, seconds, [each[name] for each in fragmented])
        whole = sum(capacity) or 1
        shares = (
            now[name] / max(1, of[name])
            for now, of, at_s in zip(used, there, seconds, strict=True)
            if at_s < end_s
        )
        found[name] = Utilization(
            capacity=round(sum(capacity) / length_s),
            used=sum(work) / whole,
            fragmented=sum(lost) / whole,
            peak=max(shares, default=0),
            timeline=tuple(now / (of or 1) for now, of in zip(work, capacity, strict=True)),
        )
    return found


def _in_slices(slices: np.ndarray, seconds: Sequence[int], levels: Sequence[float]) -> list[float]:
    """Integrates over slices of time what has these levels from these seconds on."""
    upto = np.concatenate(([0.0], np.cumsum(np.diff(seconds) * levels[:-1])))
    return np.diff(np.interp(slices, seconds, upto)).tolist()  # type: ignore[no-any-return]


class _Change(NamedTuple):
    """What begins and ends in one second."""

    starts: list[PodRun]
    ends: list[PodRun]
    come: list[Machine]
    gone: list[Machine]


def _changes(played: Playback) -> list[tuple[int, _Change]]:
    """Each second in which pods begin or end, or bought machines come or go, in order."""
    found: dict[int, _Change] = defaultdict(lambda: _Change([], [], [], []))
    for run in played.runs:
        found[run.begin_s].starts.append(run)
        found[run.end_s].ends.append(run)
    for machine in played.machines:
        found[machine.ready_s].come.append(machine)
        found[machine.gone_s].gone.append(machine)
    return sorted(found.items())


class _Common(NamedTuple):
    """The common shapes of pods, and by resource the share of each among the pods requesting it."""

    shapes: tuple[Shape, ...]
    shares: dict[str, tuple[float, ...]]


class _Nodes:
    """Free amounts of each node, and the totals: ``capacity``, and what is ``used`` and
    ``fragmented`` of it.
    """

    def __init__(self, played: Playback) -> None:
        self._names = played.workload.resources
        self._free: dict[tuple[str, str], Resources] = {}
        self._nodes: dict[tuple[str, str], Node] = {}
        self._common: dict[str, _Common] = {}
        self._lost: dict[tuple[str, str], tuple[float, ...]] = {}
        self._known: dict[object, tuple[float, ...]] = {}
        self.capacity = dict.fromkeys(self._names, 0)
        self.used = dict.fromkeys(self._names, 0)
        self.fragmented = dict.fromkeys(self._names, 0.0)
        of_all = _common(played.workload.pods, self._names)
        for cluster in played.workload.clusters:
            own = [pod for pod in played.workload.pods if pod.source == cluster.name]
            common = _common(own, self._names) if played.separate else of_all
            self._common[cluster.name] = common
            for node in cluster.nodes:
                self._add(cluster.name, node)

    def change(self, change: _Change) -> None:
        """Pods begin and end, and machines come and go."""
        for machine in change.come:
            self._add(machine.cluster, machine.node)
        changed = set()
        for runs, sign in ((change.ends, 1), (change.starts, -1)):
            for run in runs:
                free = self._free[run.target, run.node]
                free[PODS] = free.get(PODS, 0) + sign
                for name, amount in run.pod.shape.amounts:
                    free[name] = free.get(name, 0) + sign * amount
                    self.used[name] -= sign * amount
                changed.add((run.target, run.node))
        for key in sorted(changed):
            self._update(key)
        for machine in change.gone:
            self._remove(machine.cluster, machine.node)

    def _add(self, cluster: str, node: Node) -> None:
        key = (cluster, node.name)
        self._nodes[key], self._free[key] = node, dict(node.allocatable)
        self._lost[key] = (0.0,) * len(self._names)
        self._update(key)
        for name in self._names:
            self.capacity[name] += node.allocatable.get(name, 0)

    def _remove(self, cluster: str, node: Node) -> None:
        for name, lost in zip(self._names, self._lost.pop((cluster, node.name)), strict=True):
            self.fragmented[name] -= lost
            self.capacity[name] -= node.allocatable.get(name, 0)

    def _update(self, key: tuple[str, str]) -> None:
        lost = self._fragments(key)
        for name, before, now in zip(self._names, self._lost[key], lost, strict=True):
            self.fragmented[name] += now - before
        self._lost[key] = lost

    def _fragments(self, key: tuple[str, str]) -> tuple[float, ...]:
        """The fragmented amount of each resource on a node; cached, since many nodes are equal."""
        node, free = self._nodes[key], self._free[key]
        common = self._common[key[0]]
        like = (id(common), tuple(sorted(node.labels.items())), tuple(sorted(free.items())))
        if like not in self._known:
            misfits = [not (shape.matches(node) and shape.fits(free)) for shape in common.shapes]
            self._known[like] = tuple(
                free.get(name, 0)
                * math.fsum(
                    share for share, out in zip(common.shares[name], misfits, strict=True) if out
                )
                for name in self._names
            )
        return self._known[like]


def _common(pods: Iterable[Pod], names: Sequence[str]) -> _Common:
    """The most common shapes that make up a ``_COMMON`` share of the pods."""
    counts = Counter(pod.shape for pod in pods)
    total, covered, taken = counts.total(), 0, []
    for shape, count in sorted(counts.items(), key=lambda item: (-item[1], item[0].amounts)):
        if covered >= _COMMON * total:
            break
        taken.append(shape)
        covered += count
    shares = {}
    for name in names:
        asking = [counts[shape] if name in shape.requests else 0 for shape in taken]
        shares[name] = tuple(count / max(1, sum(asking)) for count in asking)
    return _Common(tuple(taken), shares)
