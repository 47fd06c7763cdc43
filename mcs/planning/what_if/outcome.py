"""The outcome of a what-if recording, which is where and when its pods ran, and its statistics.

Unless noted otherwise, times are milliseconds since the start of the recording.
"""

from __future__ import annotations

import contextlib
from collections import Counter
from collections.abc import Mapping
from itertools import groupby
from operator import itemgetter
from typing import Final

import msgspec

from mcs.errors import BadQuantity
from mcs.events.decisions import Verdict
from mcs.planning.statistics import (
    WaitStatistics,
    compute_utilization,
    sort_resource_names,
    sum_resource_time,
    summarize_waits,
)
from mcs.planning.workload import Node
from mcs.projections.timeline import TimelineSample
from mcs.quantities import CPU, Resources, parse

_HOUR_MS: Final = 3_600_000
_TIMELINE_SAMPLES: Final = 500
"""Resolution of a timeline, which matches the chart in the web UI."""
_WAITING: Final = ""
"""Placeholder for the cluster name when counting waiting pods."""


class RecordedPod(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """The source cluster, requests, arrival time and duration of a recorded pod.

    Attributes:
        duration_ms: The pod's duration, or None if it runs until it is deleted.
        grace_ms: How long the pod keeps running after it is deleted.
    """

    source: str
    requests: Resources
    arrived_ms: int
    duration_ms: int | None
    grace_ms: int = 0


class RunInterval(msgspec.Struct, gc=False):
    """The interval in which a pod ran on a node. A preempted pod can have several intervals."""

    uid: str
    target: str
    node: str
    begin_ms: int
    end_ms: int


class NodeLifetime(msgspec.Struct):
    """A node as it was last observed, with the interval in which it existed."""

    cluster: str
    node: Node
    begin_ms: int
    end_ms: int


class SchedulingOutcome(msgspec.Struct, frozen=True, kw_only=True):
    """The recorded or simulated result of scheduling the pods of a recording.

    Attributes:
        length_ms: The length of the recording.
        pods: The pods that arrived, by uid.
        nodes: The nodes that existed.
        runs: The intervals in which pods ran, in the order of their start.
        waiting: The pods that were still waiting at the end, with the verdict for each cluster.
    """

    length_ms: int
    pods: Mapping[str, RecordedPod]
    nodes: list[NodeLifetime]
    runs: list[RunInterval]
    waiting: Mapping[str, Mapping[str, Verdict]]


class ClusterStatistics(msgspec.Struct, frozen=True, kw_only=True):
    """The counts of a cluster's pods that ran, its nodes, and its nodes that stayed unused."""

    pods: int
    nodes: int
    unused: int


class OutcomeStatistics(msgspec.Struct, frozen=True, kw_only=True):
    """Pod counts, waiting times, utilization and cost of a recorded or simulated period.

    Attributes:
        remote: The number of pods that ran outside their source cluster.
        used: For each resource, the average fraction of the capacity that running pods requested.
        price: The sum of all core hours, each multiplied by the `price` label of its node, or None
            if no node has a price.
    """

    ran: int
    waiting: int
    remote: int
    waits: WaitStatistics
    used: dict[str, float]
    price: float | None
    clusters: dict[str, ClusterStatistics]


class OutcomeDifference(msgspec.Struct, frozen=True, kw_only=True):
    """The differences in clusters and waits between two scheduling outcomes for the same pods.

    Attributes:
        both: The number of pods that ran in both outcomes.
        same: The number of these pods that ran in the same cluster.
        waits_differ_s: The mean absolute difference between a pod's waiting times.
        moved: Triples of old cluster, new cluster and number of pods, largest number first.
    """

    both: int
    same: int
    waits_differ_s: float
    moved: list[tuple[str, str, int]]


def compute_statistics(outcome: SchedulingOutcome) -> OutcomeStatistics:
    """Compute the pod counts, waiting times, utilization and cost of an outcome."""
    nodes = {(lifetime.cluster, lifetime.node.name) for lifetime in outcome.nodes}
    busy = {(run.target, run.node) for run in outcome.runs}
    # A pod that was preempted has several runs. Keep only the first run of each pod, so that the
    # pod is counted once.
    first_runs = {run.uid: run for run in reversed(outcome.runs)}.values()
    ran = Counter(run.target for run in first_runs)
    return OutcomeStatistics(
        ran=len(first_runs),
        waiting=len(outcome.waiting),
        remote=sum(run.target != outcome.pods[run.uid].source for run in first_runs),
        waits=summarize_waits(_compute_wait_ms(outcome, run) // 1000 for run in first_runs),
        used=_measure_utilization(outcome),
        price=_compute_price(outcome),
        clusters={
            name: ClusterStatistics(
                pods=ran[name],
                nodes=sum(cluster == name for cluster, _ in nodes),
                unused=sum(cluster == name for cluster, _ in nodes - busy),
            )
            for name in sorted({cluster for cluster, _ in nodes} | ran.keys())
        },
    )


def compare_outcomes(before: SchedulingOutcome, after: SchedulingOutcome) -> OutcomeDifference:
    """Compare the clusters and waiting times of the pods that ran in both outcomes."""
    old_runs = {run.uid: run for run in before.runs}
    pairs = [(old_runs[run.uid], run) for run in after.runs if run.uid in old_runs]
    targets = Counter((old.target, new.target) for old, new in pairs)
    moves = [(old, new, count) for (old, new), count in targets.items() if old != new]
    differences_ms = (
        abs(_compute_wait_ms(after, new) - _compute_wait_ms(before, old)) for old, new in pairs
    )
    return OutcomeDifference(
        both=len(pairs),
        same=len(pairs) - sum(count for *_, count in moves),
        waits_differ_s=sum(differences_ms) / 1000 / max(1, len(pairs)),
        moved=sorted(moves, key=lambda move: (-move[2], move)),
    )


def build_timeline(
    outcome: SchedulingOutcome, deleted_at_ms: Mapping[str, int], begin_ms: int
) -> list[TimelineSample]:
    """Return the numbers of running and waiting pods over time, for the chart in the web UI.

    Args:
        outcome: The outcome to chart.
        deleted_at_ms: The deletion time of each pod that was deleted before it finished, by uid.
        begin_ms: The start of the recording, in Unix milliseconds.
    """
    # Each change is (time, cluster or _WAITING, change in the number of pods).
    changes: list[tuple[int, str, int]] = []
    waiting_since = {uid: pod.arrived_ms for uid, pod in outcome.pods.items()}
    for run in outcome.runs:
        since_ms = min(waiting_since[run.uid], run.begin_ms)
        changes += [(since_ms, _WAITING, 1), (run.begin_ms, _WAITING, -1)]
        changes += [(run.begin_ms, run.target, 1), (run.end_ms, run.target, -1)]
        # If the pod was preempted, it waits again from the end of this run.
        waiting_since[run.uid] = run.end_ms
    ran = {run.uid for run in outcome.runs}
    for uid, since_ms in waiting_since.items():
        if uid in outcome.waiting or uid not in ran:
            changes += [
                (since_ms, _WAITING, 1),
                (deleted_at_ms.get(uid, outcome.length_ms), _WAITING, -1),
            ]
    step_ms = max(1, outcome.length_ms // _TIMELINE_SAMPLES)
    # Round each time up to a multiple of the chart's resolution, `step_ms`.
    steps = sorted((-(-at_ms // step_ms), cluster, delta) for at_ms, cluster, delta in changes)
    samples, counts = [], Counter[str]()
    for step, group in groupby(steps, key=itemgetter(0)):
        for _, cluster, delta in group:
            counts[cluster] += delta
        running = {name: pods for name, pods in sorted(counts.items()) if name != _WAITING and pods}
        samples.append(TimelineSample(begin_ms + step * step_ms, counts[_WAITING], running))
    return samples


def _compute_wait_ms(outcome: SchedulingOutcome, run: RunInterval) -> int:
    return max(0, run.begin_ms - outcome.pods[run.uid].arrived_ms)


def _measure_utilization(outcome: SchedulingOutcome) -> dict[str, float]:
    used = sum_resource_time(
        (outcome.pods[run.uid].requests, run.end_ms - run.begin_ms) for run in outcome.runs
    )
    capacity = sum_resource_time(
        (lifetime.node.allocatable, lifetime.end_ms - lifetime.begin_ms)
        for lifetime in outcome.nodes
    )
    return {
        name: compute_utilization(used[name], capacity[name])
        for name in sort_resource_names(used)
        if capacity.get(name)
    }


def _compute_price(outcome: SchedulingOutcome) -> float | None:
    prices = {}
    for lifetime in outcome.nodes:
        with contextlib.suppress(KeyError, BadQuantity):
            # A node's `price` label is a decimal number. The parser for CPU quantities is reused to
            # convert that number to an integer in thousandths, such as "1.5" to 1500.
            prices[lifetime.cluster, lifetime.node.name] = parse(CPU, lifetime.node.labels["price"])
    if not prices:
        return None
    total = sum(
        prices.get((run.target, run.node), 0)
        * outcome.pods[run.uid].requests.get(CPU, 0)
        * (run.end_ms - run.begin_ms)
        for run in outcome.runs
    )
    return total / (1000 * 1000 * _HOUR_MS)
