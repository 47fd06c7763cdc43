"""Random generation of the plans in which a backlog of varied pods waits for a full fleet.

The order of the random draws defines what a seed means, so it must not change.
"""

from __future__ import annotations

from random import Random
from typing import Final

from msgspec.structs import asdict, replace

from simulator.cluster_plan import CLUSTER_NAME_LABEL, REGION_LABEL, ZONE_LABEL, ClusterPlan
from simulator.hidden_rules_generator import compute_fault_phase_s, draw_short_faults
from simulator.plan import (
    BreakStarts,
    Burst,
    CordonCluster,
    CordonNode,
    DeletePod,
    Gang,
    Operation,
    Plan,
    ReplicaRule,
    Replicas,
    Upgrade,
)

_START_S: Final = 5.0
_NODE_MILLI: Final = 1000
_LAST_SCHEMA_WITHOUT_SHARED_REASONS: Final = 11
_LIMITS: Final[tuple[dict[str, int], ...]] = (
    {},
    {"cpu": 600},
    {"cpu": 900, "pods": 3},
    {"pods": 1},
)

# Before schema 12, each namespace got an equal share of 512 equivalence classes in each cycle. The
# product of these numbers is larger, so the busy namespace exceeds its share.
_NAMESPACES: Final = 32
_SHAPES: Final = 24

# Each rate is the fraction of plans that have the feature.
_FAULT_RATE: Final = 0.3
_OLDER_AGENT_RATE: Final = 0.2
_UPGRADE_RATE: Final = 0.15


def generate_full_fleet_plan(seed: int, random: Random) -> Plan:
    """Generate a plan that tests the placement rules and the queue order (I14 and I15)."""
    clusters = _draw_clusters(random)
    workload: list[Operation] = []
    if seed % 5 == 4:
        workload += _draw_many_namespaces(random, clusters)
    elif seed % 5 == 3:
        workload += _draw_stuck_replicas(random, clusters)
    for number in range(1 if workload else 3):
        workload.append(_draw_replicas(random, clusters, f"app{number}"))
        workload.append(_draw_competitors(random, clusters, f"job{number}"))
    # No node has a GPU, so these identical pods must show a true reason at the end of the run.
    workload.append(replace(_draw_burst(random, clusters, "gpu"), count=2, milli=300, gpus=1))
    workload += [_draw_disruption(random, clusters) for _ in range(random.randint(0, 2))]
    if random.random() < _UPGRADE_RATE:
        at_s = _draw_time_s(random) + 4
        workload.append(Upgrade(at_s=at_s, for_s=3.0, agents=_LAST_SCHEMA_WITHOUT_SHARED_REASONS))
    faults = draw_short_faults(random, clusters) if random.random() < _FAULT_RATE else []
    return Plan(
        seed=seed,
        clusters=clusters,
        schedulers=1,
        lost_after_s=40,
        fault_phase_s=max(20.0, compute_fault_phase_s(workload, faults)),
        workload=tuple(sorted(workload, key=lambda item: item.at_s)),
        faults=tuple(sorted(faults, key=lambda item: item.at_s)),
        score=random.choice(("auto", "auto", "binpack", "prefer-home")),
        reserve_after_s=random.choice((0, 0, 3, 8)),
        full_fleet=True,
    )


def _draw_clusters(random: Random) -> tuple[ClusterPlan, ...]:
    """Draw three clusters. The first has no limits, and is large enough for every gang."""
    first = ClusterPlan(name="c1", nodes=(_NODE_MILLI,) * 2, region="east", urgent=True)
    second, third = (
        replace(
            first,
            name=name,
            nodes=(_NODE_MILLI,) * random.randint(1, 2),
            region=region,
            limits=random.choice(_LIMITS),
        )
        for name, region in (("c2", "west"), ("c3", random.choice(("north", "north", "west"))))
    )
    is_older = random.random() < _OLDER_AGENT_RATE
    return (
        replace(first, schema=_LAST_SCHEMA_WITHOUT_SHARED_REASONS if is_older else 0),
        second,
        replace(third, roles=random.choice((third.roles, third.roles, ("source",)))),
    )


def _draw_time_s(random: Random) -> float:
    return round(_START_S + random.uniform(0, 5), 2)


def _draw_burst(random: Random, clusters: tuple[ClusterPlan, ...], name: str) -> Burst:
    return Burst(
        at_s=_draw_time_s(random),
        cluster=random.choice(clusters).name,
        namespace=random.choice(("", "team-0", "team-1")),
        name=name,
        count=random.randint(3, 5),
        milli=random.choice((200, 300, 400, 500)),
        run_s=random.choice((3.0, 5.0, 8.0)),
        urgent=random.random() < 0.25,
    )


def _draw_competitors(random: Random, clusters: tuple[ClusterPlan, ...], name: str) -> Burst:
    """Draw a gang, or pods without rules that are large enough to fill the fleet."""
    burst = _draw_burst(random, clusters, name)
    if random.random() < 0.3:
        size = random.randint(2, 3)
        return Gang(**asdict(replace(burst, count=size)), size=size)
    return replace(burst, milli=random.choice((450, 600, _NODE_MILLI)))


def _draw_replicas(random: Random, clusters: tuple[ClusterPlan, ...], name: str) -> Replicas:
    """Draw pods with a topology rule, or inferred groups that usually have such a rule too."""
    burst, group_size = _draw_burst(random, clusters, name), random.choice((0, 0, 0, 0, 1, 2, 3))
    # A rule over the cluster's name would keep mcs from inferring a group.
    keys = (REGION_LABEL,) if group_size else (REGION_LABEL, ZONE_LABEL, CLUSTER_NAME_LABEL)
    spread = ReplicaRule(kind="spread", key=random.choice(keys))
    rules = (
        *(spread, replace(spread, kind="anti-affinity")) * 2,
        replace(spread, kind="affinity"),
        replace(spread, max_skew=2),
        replace(spread, preferred=True),
        None if group_size else replace(spread, key=CLUSTER_NAME_LABEL, min_domains=3),
    )
    return Replicas(
        **asdict(replace(burst, count=6) if group_size > 1 else burst),
        rule=random.choice(rules),
        group_size=group_size,
        interval_s=random.choice((0.0, 0.0, 0.5, 3.0 if group_size else 1.0)),
    )


def _draw_many_namespaces(random: Random, clusters: tuple[ClusterPlan, ...]) -> list[Burst]:
    """Draw many shapes of pods in one namespace, and a younger pod in many other namespaces."""
    pod = Burst(at_s=_START_S, cluster=clusters[-1].name, name="", count=1, milli=330, run_s=1.0)
    shapes = [
        replace(
            pod,
            name=f"shape{number}",
            namespace="busy",
            milli=510 + number,
            run_s=round(random.uniform(1.2, 2.5), 2),
            urgent=number < _SHAPES // 4,
        )
        for number in range(_SHAPES)
    ]
    others = [
        replace(pod, at_s=_START_S + 1, name=f"pod{number}", namespace=f"team-{number}", milli=500)
        for number in range(_NAMESPACES)
    ]
    return shapes + others


def _draw_stuck_replicas(random: Random, clusters: tuple[ClusterPlan, ...]) -> list[Operation]:
    """Draw replicas that repel each other, and a cluster that cannot start its replica."""
    replicas = Replicas(
        at_s=_START_S,
        cluster=clusters[-1].name,
        name="apart",
        count=random.randint(2, 3),
        milli=100,
        run_s=16.0,
        rule=ReplicaRule(kind="anti-affinity", key=CLUSTER_NAME_LABEL),
    )
    broken = random.choice(clusters[:2]).name
    return [replicas, BreakStarts(at_s=_START_S - 1, cluster=broken, trouble="image", for_s=16.0)]


def _draw_disruption(random: Random, clusters: tuple[ClusterPlan, ...]) -> Operation:
    """Draw an operation that makes room for waiting pods although no pod finishes."""
    at_s, cluster = _draw_time_s(random), random.choice(clusters).name
    choices: tuple[Operation, ...] = (
        CordonNode(at_s=at_s, cluster=cluster, number=0, for_s=5.0),
        CordonNode(at_s=at_s, cluster=cluster, number=1, for_s=5.0, virtual=True),
        CordonCluster(at_s=at_s, cluster=cluster, for_s=5.0),
        DeletePod(at_s=at_s + 3, number=random.randrange(100)),
    )
    return random.choice(choices)
