"""Readers for the public traces on which `bench.fleets` and `bench.forecasts` measure mcs.

The files are not part of this repository. docs/reference/performance.md names their publishers and
says where to get them. All nodes have 8 GPUs, and a larger job is a gang of whole nodes.
"""

from __future__ import annotations

import csv
from collections.abc import Iterable
from pathlib import Path
from random import Random
from typing import Final, NamedTuple

from mcs.planning.workload import (
    MAX_PODS_PER_NODE,
    ClusterDefinition,
    Node,
    SimulatedWorkload,
    WorkloadPod,
    create_pod_shape,
)
from mcs.quantities import CPU, MEMORY, PODS

GPU: Final = "nvidia.com/gpu"
GPUS_PER_NODE: Final = 8
ALIBABA_FILE: Final = "openb_pod_list_default.csv"
PHILLY_FILE: Final = "philly.csv"
NASA_FILE: Final = "nasa.swf"

_GIB: Final = 1 << 30
_NODE: Final = {CPU: 96_000, MEMORY: 768 * _GIB, GPU: GPUS_PER_NODE, PODS: MAX_PODS_PER_NODE}
_ALIBABA_START_S: Final = 9_500_000
"""The start of the trace's last 40 days, before which it has very few pods."""


class TraceJob(NamedTuple):
    """A job of a trace, which is a gang if it has more than one pod.

    Attributes:
        requests: The requests of each pod.
        team: A number that determines the job's source cluster.
        is_permanent: Whether the job is the pod of a Deployment or a StatefulSet.
    """

    name: str
    arrival_s: int
    duration_s: int
    pods: int
    requests: dict[str, int]
    team: int
    is_permanent: bool = False


def create_job(name: str, arrival_s: int, duration_s: int, gpus: int, team: int) -> TraceJob:
    """Create a job of which only the GPUs are known, with 8 cores and 64 GiB for each GPU."""
    pods, each = -(-gpus // GPUS_PER_NODE), min(gpus, GPUS_PER_NODE)
    requests = {CPU: 8000 * each, MEMORY: 64 * _GIB * each, GPU: each}
    return TraceJob(name, arrival_s, max(1, duration_s), pods, requests, team)


def create_stream_with_large_pod(hours: int = 24) -> list[TraceJob]:
    """Create one-hour pods that keep 8 GPUs busy, and one pod that requests all 8 GPUs."""
    small = (create_job(f"small-{n}", n * 450, 3600, 1, n) for n in range(hours * 8))
    large = create_job("large-1", 7201, 600, GPUS_PER_NODE, 0)
    return sorted((*small, large), key=lambda job: job.arrival_s)


def read_philly(folder: Path, part: int = 0, parts: int = 4) -> list[TraceJob]:
    """Read a sample of the GPU jobs in Microsoft's Philly trace.

    The sample takes one of every `parts` jobs, starting at the index `part`. The file gives times
    in minutes, which this function converts to seconds.
    """
    rows = [row for row in _read_rows(folder / PHILLY_FILE) if int(row["num_gpu"])]
    rows.sort(key=lambda row: (int(row["submit_time"]), int(row["job_id"])))
    teams = sorted({row["user"] for row in rows})
    return [
        create_job(
            f"{row['user'].replace('_', '')}-{row['job_id']}",
            int(row["submit_time"]) * 60,
            int(row["duration"]) * 60,
            int(row["num_gpu"]),
            teams.index(row["user"]),
        )
        for row in rows[part::parts]
    ]


def read_itp(folder: Path, cluster: int, largest: int = 64) -> list[TraceJob]:
    """Read the jobs with up to `largest` GPUs from one of Microsoft's ITP clusters.

    The trace names no users, so the sources take turns.
    """
    rows = sorted(
        (int(row["submission_time"]), int(row["duration"]), int(row["num_gpu"]))
        for row in _read_rows(folder / f"cluster{cluster:02}.csv")
    )
    return [
        create_job(f"job-{number}", arrival_s, duration_s, gpus, number)
        for number, (arrival_s, duration_s, gpus) in enumerate(rows)
        if gpus <= largest
    ]


def read_alibaba(folder: Path) -> list[TraceJob]:
    """Read the GPU pods of the last 40 days of Alibaba's trace. A shared GPU counts as whole."""
    teams = Random(1)
    return [
        TraceJob(
            row["name"],
            int(row["creation_time"]) - _ALIBABA_START_S,
            max(1, int(row["deletion_time"]) - int(row["scheduled_time"])),
            1,
            {CPU: int(row["cpu_milli"]), MEMORY: int(row["memory_mib"]) << 20, GPU: gpus},
            teams.randrange(4),
        )
        for row in _read_rows(folder / ALIBABA_FILE)
        if row["scheduled_time"]
        and int(row["creation_time"]) > _ALIBABA_START_S
        and (gpus := int(row["num_gpu"]))
        and int(row["cpu_milli"]) <= _NODE[CPU]
    ]


def read_nasa(
    folder: Path, speed_up: float = 5, count: int = 6000, largest: int = 32
) -> list[TraceJob]:
    """Read the first jobs of NASA's iPSC/860 log, counting a processor as a GPU.

    Args:
        folder: The folder that holds the log in the Standard Workload Format.
        speed_up: The factor by which jobs arrive faster than they did.
        count: The number of jobs.
        largest: The most processors that a job may have.
    """
    lines = (folder / NASA_FILE).read_text().splitlines()
    rows = [line.split() for line in lines if line.strip() and not line.startswith(";")]
    jobs = [
        create_job(
            f"u{user}app{application.lstrip('-')}-{number}",
            int(int(submit_s) / speed_up),
            int(run_s),
            int(processors),
            int(user),
        )
        for number, submit_s, _, run_s, processors, *rest in rows
        for user, application in [(rest[6], rest[8])]
        if 0 < int(processors) <= largest and int(run_s) > 0
    ]
    return jobs[:count]


def build_workload(jobs: Iterable[TraceJob], nodes: int, clusters: int = 4) -> SimulatedWorkload:
    """Build a workload that runs jobs on identical nodes, which are divided among clusters."""
    definitions = tuple(
        ClusterDefinition(
            name=f"c{number}",
            nodes=tuple(
                Node(name=f"n{index:04}", allocatable=_NODE)
                for index in range(number, nodes, clusters)
            ),
        )
        for number in range(clusters)
    )
    pods = tuple(
        WorkloadPod(
            name=f"{job.name}-{index}",
            source=f"c{job.team % clusters}",
            arrival_s=job.arrival_s,
            duration_s=job.duration_s,
            shape=create_pod_shape(job.requests),
            group=job.name if job.pods > 1 else "",
            group_size=job.pods if job.pods > 1 else 0,
            is_permanent=job.is_permanent,
        )
        for job in jobs
        for index in range(job.pods)
    )
    return SimulatedWorkload(name="trace", clusters=definitions, pods=pods)


def _read_rows(path: Path) -> list[dict[str, str]]:
    with path.open(newline="") as file:
        return list(csv.DictReader(file))
