"""Measure how long jobs of each size wait in a simulated fleet of GPU nodes.

    python -m bench.fleets [--short] [--data FOLDER] [--only WORD] [--samples 3]

Each trace runs in four setups, with a default kube-scheduler in every target:

- "spread" uses `most-replicas` without reservations.
- "by age" uses packing and reservations, without fair sharing.
- "default" also uses fair sharing, like a new installation.
- "one cluster" is "by age" with all nodes in a single cluster. It is the baseline of the others.

A trace has few gangs, so their mean wait depends on chance. The results therefore combine
`--samples` runs of each public trace. All runs but the first leave out a random 2% of the jobs.

`--data` names the folder with the public traces (see `bench.gpu_traces`). Without it, only the
generated trace runs. The results do not depend on the machine.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from pathlib import Path
from random import Random
from typing import Final, NamedTuple

import msgspec

from bench.gpu_traces import (
    GPU,
    GPUS_PER_NODE,
    TraceJob,
    build_workload,
    create_stream_with_large_pod,
    read_alibaba,
    read_itp,
    read_nasa,
    read_philly,
)
from bench.report import Report, parse_arguments, print_progress
from mcs.events.decisions import DEFAULT_POLICY, Policy
from mcs.planning.estimate.workload_simulation import simulate_workload
from mcs.planning.workload import WorkloadPod

_SECONDS_PER_HOUR: Final = 3600
_OMITTED_FRACTION: Final = 0.02
_SPREAD: Final = Policy(score="most-replicas")
_FAIR: Final = msgspec.structs.replace(DEFAULT_POLICY, fair_sharing=True)


class Fleet(NamedTuple):
    """A trace, and the nodes and clusters on which it runs."""

    name: str
    read_jobs: Callable[[], list[TraceJob]]
    nodes: int
    clusters: int = 4


def list_fleets(data: Path | None, *, short: bool) -> Iterator[Fleet]:
    """Yield the fleets to measure."""
    yield Fleet("stream", create_stream_with_large_pod, 4, 2)
    if data is None:
        return
    yield Fleet("Alibaba", lambda: read_alibaba(data), 12)
    yield Fleet("Philly", lambda: read_philly(data), 44)
    if not short:
        yield Fleet("Alibaba, 8 nodes", lambda: read_alibaba(data), 8)
        yield Fleet("Philly, third part", lambda: read_philly(data, 2), 44)
        yield Fleet("NASA", lambda: read_nasa(data, 2.5, 2500), 16)
        yield Fleet("ITP 2", lambda: read_itp(data, 2, 32), 16)
        yield Fleet("ITP 3", lambda: read_itp(data, 3), 32)
        yield Fleet("ITP 6", lambda: read_itp(data, 6), 32)


def measure_waits_h(
    jobs: list[TraceJob], nodes: int, clusters: int, policy: Policy
) -> dict[str, list[float]]:
    """Simulate a trace, and return the wait of each job in hours, by job size."""
    result = simulate_workload(
        build_workload(jobs, nodes, clusters),
        policy.score,
        reserve_after_s=policy.reserve_after_s,
        fair_sharing=policy.fair_sharing,
    )
    assert not result.unschedulable, "every job of a trace must fit in some cluster"
    last_runs = {run.pod.group or run.pod.name: run for run in result.runs}
    waits: dict[str, list[float]] = {}
    for run in last_runs.values():
        for size in (_name_size(run.pod), "all jobs"):
            waits.setdefault(size, []).append(run.waited_s / _SECONDS_PER_HOUR)
    return waits


def measure_samples_h(
    samples: list[list[TraceJob]], nodes: int, clusters: int, policy: Policy
) -> dict[str, list[float]]:
    """Return the combined results of `measure_waits_h` for several samples of a trace."""
    combined: dict[str, list[float]] = {}
    for jobs in samples:
        for size, waits in measure_waits_h(jobs, nodes, clusters, policy).items():
            combined.setdefault(size, []).extend(waits)
    return combined


def draw_samples(jobs: list[TraceJob], count: int) -> list[list[TraceJob]]:
    """Return the whole trace, followed by `count - 1` copies that each lack a few jobs."""
    draws = map(Random, range(1, count))
    return [jobs, *([job for job in jobs if each.random() >= _OMITTED_FRACTION] for each in draws)]


def _name_size(pod: WorkloadPod) -> str:
    if pod.group:
        return "gangs"
    return "whole nodes" if pod.shape.requests[GPU] == GPUS_PER_NODE else "small pods"


def report_fleet(report: Report, fleet: Fleet, sample_count: int = 1) -> None:
    """Report the mean and the longest wait for each job size and policy."""
    jobs = fleet.read_jobs()
    print_progress(f"{fleet.name}: {len(jobs):,} jobs on {fleet.nodes} nodes")
    samples = draw_samples(jobs, sample_count)
    baseline = measure_samples_h(samples, fleet.nodes, 1, DEFAULT_POLICY)
    for label, policy in (("spread", _SPREAD), ("by age", DEFAULT_POLICY), ("default", _FAIR)):
        waits = measure_samples_h(samples, fleet.nodes, fleet.clusters, policy)
        for size in sorted(waits):
            case, own, best = f"{fleet.name}, {label}: {size}", waits[size], baseline[size]
            report.add(f"{case}, mean", sum(own) / len(own), "h", sum(best) / len(best))
            report.add(f"{case}, longest", max(own), "h", max(best))


def main() -> None:
    """Measure all fleets."""
    options = parse_arguments(__doc__, data="", only="", samples=3)
    report = Report("fleets")
    for fleet in list_fleets(Path(options.data) if options.data else None, short=options.short):
        if fleet.name.startswith(options.only):
            is_single = options.short or fleet.name == "stream"
            report_fleet(report, fleet, 1 if is_single else options.samples)
    report.show()


if __name__ == "__main__":
    main()
