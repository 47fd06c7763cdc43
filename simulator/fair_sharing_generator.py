"""Random generation of the plans in which sources and namespaces compete for a full fleet.

The order of the random draws defines what a seed means, so it must not change.
"""

from __future__ import annotations

from random import Random
from typing import Final, NamedTuple

from msgspec.structs import asdict, replace

from simulator.cluster_plan import ClusterPlan
from simulator.hidden_rules_generator import compute_fault_phase_s, draw_short_faults
from simulator.plan import (
    NEVER_S,
    Burst,
    CordonCluster,
    EnableFairSharing,
    Gang,
    Operation,
    Plan,
    TeamStream,
    Upgrade,
)

_START_S: Final = 5.0
_NODE_MILLI: Final = 1000
_SLOT_MILLI: Final = 500
_NAMESPACES: Final = ("team-0", "team-1", "team-2")
_LAST_SCHEMA_WITHOUT_FAIR_SHARING: Final = 15

# Each rate is the fraction of plans that have the feature.
_FAULT_RATE: Final = 0.25
_LATE_OPTION_RATE: Final = 0.15
_UPGRADE_RATE: Final = 0.15


class _Contest(NamedTuple):
    """The parts of a plan that differ between the kinds of seeds."""

    clusters: tuple[ClusterPlan, ...]
    workload: list[Operation]
    reserve_after_s: int


def generate_fair_sharing_plan(seed: int, random: Random) -> Plan:
    """Generate a plan that tests the fair order (I15), and that this order starves no pod (I13)."""
    kinds = (_draw_bursts, _draw_bursts, _draw_sources, _draw_namespaces, _draw_team_above_share)
    clusters, workload, reserve_after_s = kinds[seed % len(kinds)](random)
    pods = [item for item in workload if isinstance(item, Burst)]
    teams = {name for e in pods for name in (e.cluster, f"{e.cluster}/{e.namespace}")}
    weights = {team: random.choice((2, 3, 3)) for team in sorted(teams) if random.random() < 0.4}
    at_s, chance = round(_START_S + random.uniform(3, 15), 2), random.random()
    if chance < _LATE_OPTION_RATE:
        workload.append(EnableFairSharing(at_s=at_s))
    elif chance < _LATE_OPTION_RATE + _UPGRADE_RATE:
        # In three of four plans, fair sharing is already on before the upgrade.
        schema = _LAST_SCHEMA_WITHOUT_FAIR_SHARING + (0, 1, 3, 5, 0, 3, 4, 2)[seed % 8]
        workload.append(Upgrade(at_s=at_s, for_s=4.0, agents=schema))
    # A restarted agent first waits for the Lease of its predecessor to expire.
    restarted_s = at_s + 30 if chance < _LATE_OPTION_RATE + _UPGRADE_RATE else 0
    faults = draw_short_faults(random, clusters) if random.random() < _FAULT_RATE else []
    return Plan(
        seed=seed,
        clusters=clusters,
        schedulers=1,
        lost_after_s=40,
        fault_phase_s=max(restarted_s, compute_fault_phase_s(workload, faults)),
        workload=tuple(sorted(workload, key=lambda item: item.at_s)),
        faults=tuple(sorted(faults, key=lambda item: item.at_s)),
        score=random.choice(("auto", "auto", "most-replicas", "prefer-home")),
        reserve_after_s=reserve_after_s,
        full_fleet=True,
        fair_sharing=True,
        weights=weights,
    )


def add_fair_sharing(plan: Plan) -> Plan:
    """Turn on fair sharing in the plan of another range of seeds, and add a second namespace."""
    if plan.fair_sharing:
        return plan
    workload = [
        replace(item, namespace=_NAMESPACES[0]) if number % 2 and _can_move(item) else item
        for number, item in enumerate(plan.workload)
    ]
    # The fair order applies only while several namespaces wait, so add a pod that fits nowhere.
    source = next(cluster.name for cluster in plan.clusters if "source" in cluster.roles)
    pod = Burst(at_s=4.0, cluster=source, name="oversized", count=1, milli=1, gpus=64, run_s=1.0)
    workload.append(replace(pod, namespace=_NAMESPACES[1]))
    workload.sort(key=lambda item: item.at_s)
    return plan.replace(fair_sharing=True, workload=tuple(workload))


def _can_move(item: Operation) -> bool:
    """Return whether an operation creates pods that do not depend on their namespace."""
    if not isinstance(item, Burst):
        return False
    return not (item.namespace or item.claim or item.gate_s or item.signal_s)


def _build_clusters(sizes: tuple[int, ...]) -> tuple[ClusterPlan, ...]:
    """Build clusters with the given numbers of nodes. A size of 0 means a source-only cluster."""
    return tuple(
        ClusterPlan(
            name=f"c{number + 1}",
            nodes=(_NODE_MILLI,) * max(1, size),
            roles=("source", "target") if size else ("source",),
            urgent=True,
            # The targets give the class no advantage, so a pod's priority orders only the queue.
            urgent_value=0 if size else 1000,
            gpus=2,
        )
        for number, size in enumerate(sizes)
    )


def _draw_bursts(random: Random) -> _Contest:
    """Draw pods and gangs that differ in team, size, priority and dominant resource."""
    sizes = random.choice(((0, 0, 2), (0, 0, 3), (0, 1, 2), (1, 1, 2), (1, 2), (0, 2)))
    clusters = tuple(
        replace(each, urgent_value=1000) if random.random() < 0.5 else each
        for each in _build_clusters(sizes)
    )
    workload: list[Operation] = []
    for number in range(7):
        cluster = clusters[number % len(clusters)]
        burst = Burst(
            at_s=round(_START_S + random.uniform(0, random.choice((3, 3, 16))), 2),
            cluster=cluster.name,
            namespace=random.choice(_NAMESPACES),
            name=f"job{number}",
            count=random.randint(2, 5),
            milli=random.choice((200, 300, 500, 500, _NODE_MILLI)),
            gpus=random.choice((0, 0, 1, 2)),
            run_s=random.choice((3.0, 5.0, 8.0)),
            urgent=random.random() < 0.3,
        )
        is_gang = random.random() < 0.25
        workload.append(Gang(**asdict(replace(burst, count=2)), size=2) if is_gang else burst)
    # When the cordons end, one cycle divides many nodes.
    for_s = random.choice((5.0, 15.0))
    if random.random() < 0.5:
        workload += [CordonCluster(at_s=4.5, cluster=each.name, for_s=for_s) for each in clusters]
    return _Contest(clusters, workload, random.choice((0, 3, 8)))


def _draw_stream(random: Random, source: str, namespace: str, count: int) -> TeamStream:
    return TeamStream(
        at_s=round(_START_S + random.uniform(0, 3), 2),
        cluster=source,
        namespace=namespace,
        name=f"{source}-{namespace}",
        count=count,
        milli=_SLOT_MILLI,
        run_s=20.0,
    )


def _draw_sources(random: Random) -> _Contest:
    """Draw two sources, of which the first has more pods, and may have a higher priority."""
    clusters = _build_clusters(random.choice(((0, 0, 4), (0, 0, 4), (0, 1, 3), (1, 1, 2), (1, 3))))
    urgent = random.random() < 0.5
    workload: list[Operation] = [
        replace(_draw_stream(random, "c1", namespace, 9), urgent=urgent)
        for namespace in _NAMESPACES[: random.randint(2, 3)]
    ]
    workload.append(_draw_stream(random, "c2", _NAMESPACES[0], 10))
    if random.random() < 0.5:
        # The priority now counts in the targets too, so the first source could gain by preemption.
        clusters = tuple(replace(each, urgent_value=1000) for each in clusters)
    return _Contest(clusters, workload, random.choice((0, 10, 20)))


def _draw_namespaces(random: Random) -> _Contest:
    """Draw two namespaces with unequal backlogs, whose source has most or all of the nodes."""
    clusters = _build_clusters(random.choice(((4,), (3, 1))))
    workload: list[Operation] = [
        _draw_stream(random, "c1", namespace, count)
        for namespace, count in zip(_NAMESPACES, (24, 9), strict=False)
    ]
    return _Contest(clusters, workload, random.choice((0, 10, 20)))


def _draw_team_above_share(random: Random) -> _Contest:
    """Draw a team whose endless pods use all GPUs, and whose next job competes with a stream."""
    sizes, rival = random.choice(
        (((0, 0, 2), "c2"), ((0, 2), "c2"), ((0, 2), "c1"), ((2,), "c1"), ((1, 1), "c1"))
    )
    *others, last = _build_clusters(sizes)
    clusters = (*(replace(each, gpus=0) for each in others), last)
    pod = Burst(at_s=4.0, cluster="c1", namespace="team-0", name="", count=1, milli=0, run_s=2.0)
    workload: list[Operation] = [
        replace(pod, name=f"endless{number}", gpus=2, run_s=NEVER_S)
        for number in range(len(last.nodes))
    ]
    workload.append(replace(_draw_stream(random, rival, "team-1", 7), run_s=10.0))
    for number in range(random.choice((1, 1, 2))):
        at_s = round(_START_S + random.uniform(4, 8), 2)
        job = replace(pod, at_s=at_s, name=f"late{number}", milli=_SLOT_MILLI)
        gang = Gang(**asdict(replace(job, count=2)), size=2)
        workload.append(random.choice((job, replace(job, milli=_NODE_MILLI), gang)))
    if random.random() < 0.3:
        # The oldest waiting pod of the source fits nowhere, and must not block the other jobs.
        workload.append(replace(pod, name="oversized", milli=2 * _NODE_MILLI, run_s=NEVER_S))
    return _Contest(clusters, workload, random.choice((3, 5)))
