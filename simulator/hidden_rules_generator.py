"""Generation of the plans in which the real rules of the clusters are hidden from mcs (I12).

The runs are small, so that thousands of them are affordable. All probes of a plan fit on one large
node together, so the outcome of a probe does not depend on the other probes.

The order of the random draws defines what a seed means, so it must not change.
"""

from __future__ import annotations

from collections.abc import Sequence
from random import Random
from typing import Final

import msgspec

from simulator.cluster_plan import AutoscalerKind, ClusterPlan
from simulator.fault_generator import FaultGenerator
from simulator.guarantee import FALLBACK_S
from simulator.plan import (
    NEVER_S,
    ApiErrors,
    BadFrame,
    CordonNode,
    Fault,
    Kill,
    LateWrites,
    NatsDown,
    Obstacle,
    ObstacleKind,
    Operation,
    Partition,
    Pause,
    Plan,
    Probe,
    StopAgents,
)

_EARLIEST_S: Final = 3.0
"""Earliest time of a probe. Without faults, the clusters have joined by then."""
_SMALL_NODE_MILLI: Final = 500
_LARGE_NODE_MILLI: Final = 1000
_SMALL_POD_MILLI: Final = 50
_LARGE_POD_MILLI: Final = 800

# Each rate is the fraction of plans that have the feature.
_RACE_RATE: Final = 0.3
_REPEATED_HOLDS_RATE: Final = 0.05
_OUTAGE_RATE: Final = 0.2
_FAULT_RATE: Final = 0.25
_SOURCE_ONLY_RATE: Final = 0.08
_LONG_OUTAGE_RATE: Final = 0.025
_STALLED_POOL_RATE: Final = 0.002
"""A pod waits 15 minutes for a node that an autoscaler has promised, which makes a run slow."""

_REFUSED_EVERYWHERE_RATE: Final = 0.04
"""Fraction of probes that the kubelets of all clusters refuse."""
_MAX_FAULT_S: Final = 6.0
"""Maximum duration of a common fault."""

_SOURCE_OBSTACLES: Final = (
    *(ObstacleKind.NODES, ObstacleKind.NODES, ObstacleKind.NODES, ObstacleKind.NO_SCHEDULER),
    *(ObstacleKind.SCHEDULER_ERROR, ObstacleKind.KUBELET, ObstacleKind.KUBELET, ObstacleKind.IMAGE),
)
"""The obstacles in a probe's source. A kind that is listed several times is chosen more often."""
_TEMPORARY: Final = frozenset({ObstacleKind.NODES, ObstacleKind.IMAGE, ObstacleKind.ADMISSION})
"""The kinds of obstacles that can end during a run."""


def generate_hidden_rules_plan(seed: int, random: Random) -> Plan:
    """Generate a plan with two to four clusters, up to five probes, and sometimes faults."""
    draw_setup = random.choices((_draw_mixed_setup, _draw_detour, _draw_search), (72, 20, 8))[0]
    clusters, first = draw_setup(random)
    workload: list[Operation] = [first]
    workload += [
        _draw_probe(random, number, clusters) for number in range(1, random.choice((1, 2, 3, 3)))
    ]
    faults: list[Fault] = []
    if random.random() < _LONG_OUTAGE_RATE:
        faults.append(_draw_long_outage(random))
    else:
        if random.random() < _RACE_RATE:
            _add_race(random, clusters, workload, faults)
        if random.random() < _REPEATED_HOLDS_RATE:
            _add_repeated_holds(random, clusters, workload, faults)
        if random.random() < _OUTAGE_RATE:
            _add_outage(random, workload, faults)
        if random.random() < _FAULT_RATE:
            faults += draw_short_faults(random, clusters)
    return Plan(
        seed=seed,
        clusters=clusters,
        schedulers=1,
        lost_after_s=40,
        fault_phase_s=compute_fault_phase_s(workload, faults),
        workload=tuple(sorted(workload, key=lambda item: item.at_s)),
        faults=tuple(sorted(faults, key=lambda item: item.at_s)),
        hidden_rules=True,
    )


def _draw_mixed_setup(random: Random) -> tuple[tuple[ClusterPlan, ...], Probe]:
    """Draw clusters and a first probe whose properties are independent of each other."""
    count = random.choice((2, 2, 3, 3, 3, 4))
    clusters = tuple(_draw_cluster(random, number) for number in range(count))
    return clusters, _draw_probe(random, 0, clusters)


def _draw_detour(random: Random) -> tuple[tuple[ClusterPlan, ...], Probe]:
    """Draw a probe that seems to fit in every cluster but its source, and can run only there.

    The source has a node pool that mcs does not know.
    """
    source = ClusterPlan(
        name="c1",
        nodes=(_SMALL_NODE_MILLI,),
        machines=9,
        boot_s=round(random.uniform(1, 8), 2),
        autoscaler=random.choice((AutoscalerKind.REPORTING, AutoscalerKind.SILENT)),
        declares_pool=False,
    )
    others = [
        msgspec.structs.replace(_draw_cluster(random, number), nodes=(_LARGE_NODE_MILLI,))
        for number in range(1, random.choice((2, 2, 3)))
    ]
    return (source, *others), _draw_blocked_probe(random, _LARGE_POD_MILLI, others)


def _draw_search(random: Random) -> tuple[tuple[ClusterPlan, ...], Probe]:
    """Draw a probe that can run only in the last of three targets, which has the lowest score."""
    source = ClusterPlan(name="c1", nodes=(_SMALL_NODE_MILLI,), roles=("source",))
    best = [ClusterPlan(name=name, nodes=(_LARGE_NODE_MILLI,)) for name in ("c2", "c3")]
    last = ClusterPlan(name="c4", nodes=(_SMALL_NODE_MILLI,), roles=("target",))
    return (source, *best, last), _draw_blocked_probe(random, _SMALL_POD_MILLI, best)


def _draw_blocked_probe(random: Random, milli: int, blocking: list[ClusterPlan]) -> Probe:
    """Draw a probe of the first cluster that has a permanent obstacle in each given cluster."""
    obstacles = {each.name: Obstacle(random.choice(tuple(ObstacleKind))) for each in blocking}
    return Probe(at_s=_EARLIEST_S, cluster="c1", name="p0", milli=milli, obstacles=obstacles)


def _draw_cluster(random: Random, number: int) -> ClusterPlan:
    """Draw a cluster with one node, which has a node pool in half of the cases."""
    roles: tuple[str, ...] = ("target",) if number > 1 else ("source", "target")
    if not number and random.random() < _SOURCE_ONLY_RATE:
        roles = ("source",)
    cluster = ClusterPlan(
        name=f"c{number + 1}",
        nodes=(random.choice((_SMALL_NODE_MILLI, _SMALL_NODE_MILLI, _LARGE_NODE_MILLI)),),
        roles=roles,
    )
    if random.random() < 0.5:
        return cluster
    autoscaler = random.choice((AutoscalerKind.REPORTING, *AutoscalerKind))
    stalled = random.random() < _STALLED_POOL_RATE
    return msgspec.structs.replace(
        cluster,
        machines=9,
        boot_s=NEVER_S if stalled else round(random.uniform(1, 4), 2),
        sold_out_s=random.choice((0, 0, 0, 0, 8, NEVER_S)),
        autoscaler=autoscaler,
        declares_pool=autoscaler is AutoscalerKind.ABSENT or random.random() < 0.35,
    )


def _draw_probe(random: Random, number: int, clusters: tuple[ClusterPlan, ...]) -> Probe:
    """Draw a probe that usually has an obstacle in every cluster but one."""
    names = [cluster.name for cluster in clusters]
    source = random.choice(("c1", "c1", "c1", "c2"))
    at_s = round(_EARLIEST_S + random.uniform(0, 2), 2)
    spared = random.choice((source, *names, *names, ""))
    obstacles = {}
    for name in names:
        if name != spared and random.random() < 0.85:
            kind = random.choice(_SOURCE_OBSTACLES if name == source else tuple(ObstacleKind))
            ends = kind in _TEMPORARY and random.random() < 0.25
            until_s = round(at_s + random.uniform(1, 8), 2) if ends else 0.0
            obstacles[name] = Obstacle(kind, until_s)
    rule = random.choice(("pin", "avoid", *[""] * 8))
    if random.random() < _REFUSED_EVERYWHERE_RATE:
        obstacles = dict.fromkeys(names, Obstacle(ObstacleKind.KUBELET))
        rule = random.choice(("pin", "avoid", ""))
    return Probe(
        at_s=at_s,
        cluster=source,
        name=f"p{number}",
        # Only the first probe can be large, so that the probes never compete for capacity.
        milli=_LARGE_POD_MILLI if not number and random.random() < 0.5 else _SMALL_POD_MILLI,
        obstacles=obstacles,
        pin=random.choice(names) if rule == "pin" else "",
        avoid=random.choice(names) if rule == "avoid" else "",
        unlisted_resource=random.random() < 0.08,
        last_gate=random.random() < 0.05,
    )


def _add_race(
    random: Random,
    clusters: tuple[ClusterPlan, ...],
    workload: list[Operation],
    faults: list[Fault],
) -> None:
    """Add a probe that waits in its source until a local and a remote node open at about one time.

    The source's scheduler then tries to bind the pod while mcs sends the pod to the other cluster.
    Faults of the source's agent and API server are aimed at that moment.
    """
    opens_s = round(_EARLIEST_S + random.uniform(6, 8), 2)
    workload.extend(
        CordonNode(at_s=2.0, cluster=cluster.name, number=0, for_s=opens_s - 2.0)
        for cluster in clusters[1:]
    )
    delay_s = random.choice(
        (random.uniform(-0.02, 0.05), random.uniform(0, 1), random.uniform(0, 4))
    )
    obstacles = {"c1": Obstacle(ObstacleKind.NODES, round(opens_s + delay_s, 3))}
    if random.random() < 0.5:
        obstacles["c2"] = Obstacle(random.choice(tuple(ObstacleKind)))
    workload.append(
        Probe(
            at_s=_EARLIEST_S, cluster="c1", name="race", milli=_SMALL_POD_MILLI, obstacles=obstacles
        )
    )
    for _ in range(random.choice((0, 1, 1, 2))):
        at_s = round(opens_s + random.choice((-0.01, random.uniform(-0.5, 3))), 2)
        for_s = round(random.uniform(0.5, 4), 2)
        process = random.choice(("agent-c1-1", "agent-c1-1", "agent-c2-1"))
        choices: tuple[Fault, ...] = (
            Kill(at_s=at_s, process=process, calls=random.randint(1, 16), down_s=0.1),
            ApiErrors(at_s=at_s, cluster="c1", for_s=for_s, rate=50),
            LateWrites(at_s=at_s, cluster="c1", for_s=for_s, delay_s=random.choice((0.5, 3, 8))),
            Partition(at_s=round(at_s + 0.03, 2), who=process, for_s=for_s),
        )
        faults.append(random.choice(choices))


def _add_repeated_holds(
    random: Random,
    clusters: tuple[ClusterPlan, ...],
    workload: list[Operation],
    faults: list[Fault],
) -> None:
    """Add a probe that is held and released several times, while requests take effect late.

    A request that ends one hold can then arrive during the next hold.
    """
    until_s = round(random.uniform(20, 28), 2)
    obstacles = {cluster.name: Obstacle(ObstacleKind.IMAGE, until_s) for cluster in clusters}
    obstacles["c1"] = Obstacle(ObstacleKind.NODES, until_s)
    workload.append(
        Probe(
            at_s=_EARLIEST_S, cluster="c1", name="held", milli=_SMALL_POD_MILLI, obstacles=obstacles
        )
    )
    faults.append(LateWrites(at_s=_EARLIEST_S, cluster="c1", for_s=until_s - 5, delay_s=12.0))


def compute_fault_phase_s(workload: Sequence[Operation], faults: Sequence[Fault]) -> float:
    """Return the length of a fault phase that lasts until the last operation or fault has ended."""
    return round(max(item.at_s + getattr(item, "for_s", 0.1) for item in (*workload, *faults)), 2)


def draw_short_faults(random: Random, clusters: tuple[ClusterPlan, ...]) -> list[Fault]:
    """Draw up to six of the faults that ordinary seeds have."""
    faults = FaultGenerator(random, clusters, 1, 12.0).generate_common_faults()[:6]
    return [
        msgspec.structs.replace(fault, for_s=_MAX_FAULT_S)
        if getattr(fault, "for_s", 0) > _MAX_FAULT_S
        else fault
        for fault in faults
        # After a forged frame, a cluster may stay unusable until its agent restarts.
        if not isinstance(fault, BadFrame)
    ]


def _draw_long_outage(random: Random) -> Fault:
    """Draw an outage of NATS or the scheduler that lasts until all probes have fallen back."""
    at_s, for_s = _EARLIEST_S - 0.5, FALLBACK_S + 12
    # The webhook does not notice that a scheduler is paused, so it still gates the probes.
    pause = Pause(at_s=at_s, process="scheduler-1", for_s=for_s)
    return random.choice((pause, pause, NatsDown(at_s=at_s, for_s=for_s)))


def _add_outage(random: Random, workload: list[Operation], faults: list[Fault]) -> None:
    """Stop the source's agent, NATS or the scheduler just before or after a probe is created."""
    probe = random.choice([item for item in workload if isinstance(item, Probe)])
    at_s = round(probe.at_s + random.choice((-0.5, -0.5, -0.001, 0.002, 1.0)), 3)
    for_s = round(random.uniform(1, 8), 2)
    match random.choice((*("stop", "kill", "nats", "scheduler") * 2, "partition")):
        case "partition":
            # The source's agent lets its gated pods fall back, while the scheduler places them.
            faults.append(Partition(at_s=probe.at_s + 0.003, who=probe.cluster, for_s=24.0))
        case "stop":
            workload.append(StopAgents(at_s=at_s, cluster=probe.cluster, for_s=for_s))
        case "kill":
            faults.append(Kill(at_s=at_s, process=f"agent-{probe.cluster}-1", calls=0, down_s=2.0))
        case "nats":
            faults.append(NatsDown(at_s=at_s, for_s=for_s))
        case _:
            faults.append(Kill(at_s=at_s, process="scheduler-1", calls=0, down_s=for_s))
