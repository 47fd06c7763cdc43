"""Measure how much work a fleet loses to the reservations of gangs that can never start.

    python -m bench.blocked_gangs [--short] [--only WORD]

Jobs with one or two GPUs request 75% of the fleet. Services with one GPU start during the first day
and never end. On the second day, a gang arrives that needs every node of a cluster. The baseline is
the same run without reservations. The results do not depend on the machine.
"""

from __future__ import annotations

from functools import cache, partial
from random import Random
from statistics import mean
from typing import Final, Literal, NamedTuple

from bench.gpu_traces import GPU, GPUS_PER_NODE, TraceJob, build_workload, create_job
from bench.report import Report, parse_arguments, print_progress
from mcs.events import subjects
from mcs.events.decisions import DEFAULT_POLICY
from mcs.events.observations import End, PodObserved
from mcs.planning.engine import fold_simulated_observations
from mcs.planning.estimate.autoscaler import AutoscalerSettings
from mcs.planning.estimate.workload_simulation import WorkloadSimulation

_HOUR_S: Final = 3600
_DAY_S: Final = 86_400


class BlockedFleet(NamedTuple):
    """A fleet in which pods that never end keep gangs from starting.

    Attributes:
        kind: The kind of those pods. A "permanent" pod belongs to a Deployment or a StatefulSet.
            "bare" and "unmanaged" pods look like jobs, and only the former are elected.
        nodes: The number of nodes in each cluster.
        job_h: The mean run time of the small jobs.
        resubmit_h: The interval at which the user replaces the gang, or 0.
        days: The length of the measurement, which begins with the first gang.
        team: The team of the first gang. The small jobs belong to team 0.
    """

    kind: Literal["permanent", "bare", "unmanaged"] = "bare"
    clusters: int = 1
    nodes: int = 8
    services: int = 1
    job_h: int = 2
    gangs: int = 1
    resubmit_h: int = 0
    days: int = 14
    team: int = 0


class SmallJobResult(NamedTuple):
    """The work and the mean wait of the small jobs, and the number of nodes with a service."""

    gpu_h: float
    wait_h: float
    service_nodes: int


CASES: Final = {
    "bare pod": BlockedFleet(),
    "Deployment": BlockedFleet("permanent"),
    "unmanaged pod": BlockedFleet("unmanaged"),
    "two gangs": BlockedFleet(gangs=2),
    "resubmitted": BlockedFleet(resubmit_h=6),
    "resubmitted, unmanaged pod": BlockedFleet("unmanaged", resubmit_h=6),
    "13 bare pods": BlockedFleet(clusters=2, services=13, job_h=8),
    "13 Deployments": BlockedFleet("permanent", clusters=2, services=13, job_h=8),
    "another team": BlockedFleet(clusters=2, services=13, job_h=8, resubmit_h=6, team=1),
}


def _create_jobs(fleet: BlockedFleet, end_s: int) -> list[TraceJob]:
    random, jobs, now_s = Random(1), list[TraceJob](), 0.0
    # Rounding the times to a step saves scheduling cycles.
    mean_s, step_s = fleet.job_h * _HOUR_S, fleet.job_h * 300
    gang_gpus = fleet.nodes * GPUS_PER_NODE
    while now_s < end_s:
        now_s += random.expovariate(0.75 * fleet.clusters * gang_gpus / (1.5 * mean_s))
        length_s = -(-int(random.expovariate(1 / mean_s)) // step_s) * step_s
        arrival_s, gpus = int(now_s) // step_s * step_s, random.choice((1, 2))
        jobs.append(create_job(f"job-{len(jobs)}", arrival_s, length_s, gpus, 0))
    for number in range(0 if fleet.kind == "unmanaged" else fleet.services):
        job = create_job(f"service-{number}", random.randrange(_DAY_S // 4, _DAY_S), end_s, 1, 0)
        jobs.append(job._replace(is_permanent=fleet.kind == "permanent"))
    for time_s in range(_DAY_S, end_s, fleet.resubmit_h * _HOUR_S or end_s):
        jobs += [
            create_job(
                f"gang-{time_s}-{n}", time_s + n * _HOUR_S, _HOUR_S, gang_gpus, fleet.team + n
            )
            for n in range(fleet.gangs)
        ]
    return sorted(jobs, key=lambda job: job.arrival_s)


@cache
def simulate_small_jobs(fleet: BlockedFleet) -> SmallJobResult:
    """Simulate a fleet. A fleet without gangs runs without reservations."""
    end_s = (1 + fleet.days) * _DAY_S
    jobs = _create_jobs(fleet, end_s)
    workload = build_workload(jobs, fleet.clusters * fleet.nodes, fleet.clusters)
    after_s = DEFAULT_POLICY.reserve_after_s if fleet.gangs else 0
    simulation = WorkloadSimulation(
        workload, "auto", AutoscalerSettings(), reserve_after_s=after_s, fair_sharing=True
    )
    for cluster in workload.clusters if fleet.kind == "unmanaged" else ():
        node = cluster.nodes[0].name
        service = PodObserved(
            uid=node, namespace="other", name=node, node=node, requests={GPU: 1}, is_permanent=False
        )
        fold_simulated_observations(simulation.state, cluster.name, subjects.CAPACITY, service)
    for pod in (each for each in workload.pods if each.group and fleet.resubmit_h):
        delete = partial(simulation.end_pod, pod.name, End.DELETED)
        simulation.call_at(pod.arrival_s + fleet.resubmit_h * _HOUR_S, delete)
    simulation.run(until=end_s)

    runs = {run.uid: run for run in simulation.runs}
    assert not any(uid.startswith("gang") for uid in runs), "the services must block every gang"
    work_s, waits_s = 0, []
    for job in (each for each in jobs if each.name.startswith("job")):
        if run := runs.get(f"{job.name}-0"):
            work_s += job.requests[GPU] * max(0, (run.end or end_s) - max(run.begin, _DAY_S))
        if job.arrival_s >= _DAY_S:
            waits_s.append((run.begin if run else end_s) - job.arrival_s)
    nodes = {run.node for uid, run in runs.items() if uid.startswith("service")}
    return SmallJobResult(work_s / _HOUR_S, mean(waits_s) / _HOUR_S, len(nodes) or fleet.clusters)


def main() -> None:
    """Measure all cases."""
    options = parse_arguments(__doc__, only="")
    report = Report("blocked_gangs")
    for name in (each for each in CASES if each.startswith(options.only)):
        print_progress(name)
        fleet = CASES[name]._replace(days=3) if options.short else CASES[name]
        result, best = map(simulate_small_jobs, (fleet, fleet._replace(gangs=0, resubmit_h=0)))
        report.add(f"{name}: GPU hours lost", 100 * (1 - result.gpu_h / best.gpu_h), "%")
        report.add(f"{name}: mean wait", result.wait_h, "h", best.wait_h)
        report.add(f"{name}: nodes with a service", result.service_nodes, "nodes")
    report.show()


if __name__ == "__main__":
    main()
