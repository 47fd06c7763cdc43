"""Random generation of the plans in which the scheduler packs accelerators and reserves nodes.

The order of the random draws defines what a seed means, so it must not change.
"""

from __future__ import annotations

import math
from random import Random
from typing import Final, NamedTuple

from msgspec.structs import asdict, replace

from simulator.cluster_plan import ClusterPlan
from simulator.hidden_rules_generator import compute_fault_phase_s, draw_short_faults
from simulator.plan import NEVER_S, Burst, Gang, Operation, Plan, PodStream, Upgrade

_ENDLESS_PODS_AT_S: Final = 4.0
_STREAMS_AT_S: Final = 5.0
_NODE_MILLI: Final = 1200
_LAST_SCHEMA_WITHOUT_RESERVATIONS: Final = 8

# Each rate is the fraction of plans that have the feature.
_GPU_RATE: Final = 0.6
_DEADLINE_RATE: Final = 0.4
_ENDLESS_POD_RATE: Final = 0.4
_SECOND_JOB_RATE: Final = 0.25
_FAULT_RATE: Final = 0.25


class _PodSize(NamedTuple):
    """The CPU request of a pod in millicores, and its number of GPUs."""

    milli: int
    gpus: int


def generate_starvation_plan(seed: int, random: Random) -> Plan:
    """Generate a plan in which small pods keep all nodes busy while large pods wait (I13)."""
    pods_per_node, has_gpus = random.choice((2, 3, 3)), random.random() < _GPU_RATE
    small = _PodSize(100, 1) if has_gpus else _PodSize(_NODE_MILLI // pods_per_node, 0)
    whole = _PodSize(100, pods_per_node) if has_gpus else _PodSize(_NODE_MILLI, 0)
    clusters = _draw_clusters(random, whole.gpus)
    endless = _draw_endless_pods(random, clusters, small)
    jobs = 2 if random.random() < (0.5 if endless else _SECOND_JOB_RATE) else 1
    room = pods_per_node * sum(len(each.nodes) for each in _list_targets(clusters)) - len(endless)
    workload: list[Operation] = [*endless, *_draw_streams(random, clusters, small, room)]
    for number in range(jobs):
        # The jobs differ in size, because identical pods would simply wait for each other.
        size = whole._replace(milli=whole.milli - number)
        workload.append(_draw_large_job(random, clusters, f"large{number}", size))
    faults = draw_short_faults(random, clusters) if random.random() < _FAULT_RATE else []
    return Plan(
        seed=seed,
        clusters=clusters,
        schedulers=1,
        lost_after_s=40,
        fault_phase_s=compute_fault_phase_s(workload, faults),
        workload=tuple(sorted(workload, key=lambda item: item.at_s)),
        faults=tuple(sorted(faults, key=lambda item: item.at_s)),
        score=random.choice(("auto", "auto", "auto", "most-replicas", "binpack")),
        reserve_after_s=random.choice((4, 8)),
    )


def add_reservations(random: Random, plan: Plan) -> Plan:
    """Add GPUs, deadlines, pods that need a whole node, and reservations to an ordinary plan."""
    clusters = tuple(
        replace(
            cluster,
            gpus=random.choice((0, 2, 4)),
            reservable_percent=random.choice((100, 100, 50, 0)),
        )
        for cluster in plan.clusters
    )
    workload: list[Operation] = []
    for item in plan.workload:
        if isinstance(item, Upgrade):
            workload.append(replace(item, agents=_LAST_SCHEMA_WITHOUT_RESERVATIONS))
            continue
        if not isinstance(item, Burst) or item.plain:
            workload.append(item)
            continue
        gpus = random.choice((0, 1, 1, 2))
        # A pod that runs until a user annotates it would exceed its deadline.
        has_deadline = random.random() < _DEADLINE_RATE and not item.signal_s
        deadline_s = math.ceil(item.run_s) + 1 if has_deadline else 0
        workload.append(replace(item, gpus=gpus, deadline_s=deadline_s))
        # This pod arrives when the burst occupies the nodes, so that it is likely to reserve one.
        cluster = random.choice(clusters)
        workload.append(
            Burst(
                at_s=round(item.at_s + random.uniform(0.1, 1), 2),
                cluster=item.cluster,
                name=f"w{item.name}",
                count=1,
                milli=max(cluster.nodes),
                gpus=cluster.gpus,
                run_s=random.choice((2.0, 8.0)),
            )
        )
    return plan.replace(
        clusters=clusters,
        fault_phase_s=max(plan.fault_phase_s, *(item.at_s + 0.1 for item in workload)),
        workload=tuple(sorted(workload, key=lambda item: item.at_s)),
        score="auto",
        reserve_after_s=random.choice((1, 2, 5)),
    )


def _draw_clusters(random: Random, gpus: int) -> tuple[ClusterPlan, ...]:
    """Draw one or two clusters with up to four nodes in total."""
    sizes = random.choice(((1,), (1,), (2,), (3,), (1, 1), (1, 2), (2, 2), (0, 2), (0, 3)))
    return tuple(
        ClusterPlan(
            name=f"c{number + 1}",
            nodes=(_NODE_MILLI,) * max(1, size),
            roles=("source", "target") if size else ("source",),
            gpus=gpus,
            reservable_percent=random.choice((100, 100, 100, 100, 67, 50, 0)),
        )
        for number, size in enumerate(sizes)
    )


def _list_targets(clusters: tuple[ClusterPlan, ...]) -> list[ClusterPlan]:
    return [cluster for cluster in clusters if "target" in cluster.roles]


def _draw_endless_pods(
    random: Random, clusters: tuple[ClusterPlan, ...], size: _PodSize
) -> list[Burst]:
    """Draw pods that never end on some or all nodes, so that those nodes cannot drain."""
    if random.random() >= _ENDLESS_POD_RATE:
        return []
    nodes = [
        (cluster.name, f"{cluster.name}-n{number + 1}")
        for cluster in _list_targets(clusters)
        for number in range(len(cluster.nodes))
    ]
    return [
        Burst(
            at_s=_ENDLESS_PODS_AT_S,
            cluster=cluster,
            name=f"endless-{node}",
            count=1,
            milli=size.milli,
            gpus=size.gpus,
            run_s=NEVER_S,
            node=node,
            plain=random.random() < 0.25,
        )
        for cluster, node in random.sample(nodes, random.choice((1, 1, len(nodes))))
    ]


def _draw_streams(
    random: Random, clusters: tuple[ClusterPlan, ...], size: _PodSize, room: int
) -> list[PodStream]:
    """Draw streams that have more pods than fit on the nodes, so that a pod is always waiting."""
    run_s, has_deadlines = random.choice((6.0, 12.0)), random.random() < _DEADLINE_RATE
    main = PodStream(
        at_s=_STREAMS_AT_S,
        cluster=random.choice(clusters).name,
        name="small",
        count=room + 2,
        milli=size.milli,
        gpus=size.gpus,
        run_s=run_s,
        deadline_s=int(run_s) + 1 if has_deadlines else 0,
    )
    if not has_deadlines:
        return [main]
    # These pods are short enough to use a reserved node before its holder can start.
    return [main, replace(main, name="brief", count=1, run_s=2.0, deadline_s=3)]


def _draw_large_job(
    random: Random, clusters: tuple[ClusterPlan, ...], name: str, size: _PodSize
) -> Burst:
    """Draw a pod that needs a whole node, or a gang of two such pods."""
    job = Burst(
        at_s=round(_STREAMS_AT_S + random.uniform(1, 5), 2),
        cluster=random.choice(clusters).name,
        name=name,
        count=1,
        milli=size.milli,
        gpus=size.gpus,
        run_s=2.0,
        large=True,
    )
    if random.random() < 0.6:
        return job
    fields = {**asdict(job), "count": 2}
    return Gang(**fields, size=2, spread=random.random() < 0.3)
