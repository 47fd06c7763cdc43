"""Synthetic workloads, generated from a seed, for those who have no trace.

While pods arrive, they need ``LOAD`` of the federation's cpu on average. The models differ in how
this is spread over time, over clusters and over sizes of pods.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from random import Random
from typing import Final, NamedTuple

from mcs.planning.workload import (
    POD_LIMIT,
    Cluster,
    Node,
    Pod,
    Shape,
    Workload,
    seeded_random,
    shape,
)
from mcs.quantities import CPU, MEMORY, PODS

LOAD: Final = 0.7
_GIB: Final = 1 << 30
_NODE_CPU: Final = 16_000
_NODE_MEMORY: Final = 64 * _GIB
_MEAN_S: Final = 300
_DAYS: Final = 3

_SIZES: Final = (  # weight, cpu, memory
    (35, 500, _GIB),
    (30, 1_000, 2 * _GIB),
    (15, 1_000, 8 * _GIB),
    (12, 4_000, 8 * _GIB),
    (8, 8_000, 24 * _GIB),
)


@dataclass(frozen=True, kw_only=True)
class Size:
    """``nodes`` in each cluster, ``pods`` in total."""

    clusters: int = 4
    nodes: int = 6
    pods: int = 2000


class _Job(NamedTuple):
    """A pod without source and arrival time."""

    shape: Shape
    duration_s: int


def generate(name: str, size: Size, seed: int) -> Workload:
    """Generate the workload called ``name`` (see ``MODELS``)."""
    description, make = MODELS[name]
    clusters = tuple(_cluster(number, size.nodes) for number in range(1, size.clusters + 1))
    sources = [cluster.name for cluster in clusters]
    arrivals = sorted(make(seeded_random(name, seed), size), key=lambda arrival: arrival[0])
    width = len(str(size.pods))
    pods = tuple(
        Pod(
            name=f"{name}-{number:0{width}}",
            source=sources[source],
            arrival_s=int(moment),
            duration_s=job.duration_s,
            shape=job.shape,
        )
        for number, (moment, source, job) in enumerate(arrivals, 1)
    )
    return Workload(
        name=name, clusters=clusters, pods=pods, notes=(description, f"Generated from seed {seed}.")
    )


_Arrivals = Iterable[tuple[float, int, _Job]]


def _steady(random: Random, size: Size) -> _Arrivals:
    jobs = [_random_job(random) for _ in range(size.pods)]
    span_s = _span(jobs, size)
    return [(random.uniform(0, span_s), random.randrange(size.clusters), job) for job in jobs]


def _bursts(random: Random, size: Size) -> _Arrivals:
    """Batches of equal pods, each created in one cluster at one moment."""
    batches: list[list[_Job]] = []
    left = size.pods
    while left:
        count = min(left, random.randint(1, 4 * size.nodes))
        kind = _random_job(random).shape
        batches.append([_Job(kind, _exponential(random)) for _ in range(count)])
        left -= count
    span_s = _span([job for batch in batches for job in batch], size)
    found = []
    for batch in batches:
        moment, source = random.uniform(0, span_s), random.randrange(size.clusters)
        found += [(moment, source, job) for job in batch]
    return found


def _diurnal(random: Random, size: Size) -> _Arrivals:
    """Days and nights, shifted from cluster to cluster."""
    jobs = [_random_job(random) for _ in range(size.pods)]
    span_s = _span(jobs, size)
    return [(*_by_day(random, span_s, size.clusters), job) for job in jobs]


def _by_day(random: Random, span_s: float, clusters: int) -> tuple[float, int]:
    while True:
        moment, source = random.uniform(0, span_s), random.randrange(clusters)
        hour = _DAYS * moment / span_s + source / clusters
        if random.random() < (1 + math.sin(2 * math.pi * hour)) / 2:
            return moment, source


def _heavy(random: Random, size: Size) -> _Arrivals:
    """Most pods are small and short; a few are neither."""
    jobs = []
    for _ in range(size.pods):
        cpu = min(_NODE_CPU // 2, 250 * round(random.paretovariate(1.1)))
        memory = min(_NODE_MEMORY // 2, int(cpu / 1000 * random.choice((1, 2, 4, 8)) * _GIB))
        lasts_s = int(min(_MEAN_S / 4 * random.paretovariate(1.3), 6 * _MEAN_S))
        jobs.append(_Job(shape({CPU: cpu, MEMORY: memory}), lasts_s))
    span_s = _span(jobs, size)
    return [(random.uniform(0, span_s), random.randrange(size.clusters), job) for job in jobs]


MODELS: Final[dict[str, tuple[str, Callable[[Random, Size], _Arrivals]]]] = {
    "steady": ("Pods of five sizes arrive evenly in all clusters.", _steady),
    "bursts": ("Batches of equal pods arrive at once, each in another cluster.", _bursts),
    "diurnal": (f"{_DAYS} days and nights; clusters are in different time zones.", _diurnal),
    "heavy-tail": (
        "Most pods are small and short; a few need half a node, or run for very long.",
        _heavy,
    ),
}
"""Every synthetic workload: a description, and the function that generates it."""


def _cluster(number: int, nodes: int) -> Cluster:
    allocatable = {CPU: _NODE_CPU, MEMORY: _NODE_MEMORY, PODS: POD_LIMIT}
    width = len(str(nodes))
    return Cluster(
        name=f"cluster{number}",
        nodes=tuple(
            Node(name=f"node{each:0{width}}", allocatable=allocatable, labels={})
            for each in range(1, nodes + 1)
        ),
    )


def _random_job(random: Random) -> _Job:
    ((_, cpu, memory),) = random.choices(_SIZES, weights=[each[0] for each in _SIZES])
    return _Job(shape({CPU: cpu, MEMORY: memory}), _exponential(random))


def _exponential(random: Random) -> int:
    return 1 + int(random.expovariate(1 / _MEAN_S))


def _span(jobs: Iterable[_Job], size: Size) -> float:
    """Seconds in which these jobs need ``LOAD`` of the cpu."""
    work = sum(job.shape.requests[CPU] * job.duration_s for job in jobs)
    return work / (LOAD * size.clusters * size.nodes * _NODE_CPU)
