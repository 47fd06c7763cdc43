"""Random generation of the plans in which pod groups are disrupted (I16).

The order of the random draws defines what a seed means, so it must not change.
"""

from __future__ import annotations

from random import Random
from typing import Final

from msgspec.structs import replace

from simulator.cluster_plan import ClusterPlan
from simulator.group_plan import DisruptGroup, Disruption, GroupWorkload, UpdateGroup
from simulator.hidden_rules_generator import compute_fault_phase_s, draw_short_faults
from simulator.plan import BreakStarts, Burst, Operation, Plan, Upgrade

_START_S: Final = 4.0
# By this age, agents have cleaned up their records of a pod.
_OLD_AGE_S: Final = 130.0
_LAST_SCHEMA_WITHOUT_RECOVERY: Final = 12
_LAST_SCHEMA_WITHOUT_REVISION_NUMBERS: Final = 13
_NODE_MILLI: Final = 1000
# A member needs a whole node or half of a node, and leaves room for a Ray head.
_MEMBER_MILLI: Final = (900, 900, 900, 450)
_OVERSIZED_MILLI: Final = 9000
_KINDS: Final = (*("Job", "StatefulSet", "Deployment", "RayCluster") * 2, "JobSet", "Pod")
_ROLLING_KINDS: Final = frozenset({"StatefulSet", "Deployment"})
_DISRUPTIONS: Final = (
    *(each for each in Disruption if each is not Disruption.CLEAN_UP),
    *(Disruption.LOSE_NODE, Disruption.PREEMPT, Disruption.DRAIN_NODE, Disruption.DRAIN_CLUSTER),
)


def generate_groups_plan(seed: int, random: Random) -> Plan:
    """Generate one or two groups in clusters that have hardly more nodes than a group needs."""
    replicas = random.choice((2, 2, 3, 3, 4))
    clusters = _draw_clusters(random, replicas)
    group = _draw_group(random, "a", replicas)
    if seed % 10 == 4 and group.kind == "StatefulSet":
        group = replace(group, size=0)
    workload = _draw_life(random, group)
    if random.random() < 0.15:
        workload += _draw_life(random, _draw_group(random, "b", 2))
    if random.random() < 0.3:
        workload.append(_draw_obstacle(random, random.choice(clusters)))
    faults = draw_short_faults(random, clusters)[:3] if random.random() < 0.2 else []
    # Some faults come late enough to interrupt a restart.
    faults = [replace(each, at_s=each.at_s + random.choice((2, 6))) for each in faults]
    # An older scheduler may evict pods that nothing replaces, so those plans get no upgrade.
    groups = [each for each in workload if isinstance(each, GroupWorkload)]
    if seed % 20 == 19 and all(each.kind in {*_ROLLING_KINDS, "RayCluster"} for each in groups):
        workload.append(Upgrade(at_s=_START_S + 4, for_s=1.0, agents=_LAST_SCHEMA_WITHOUT_RECOVERY))
    if seed % 20 == 13:
        schema = _LAST_SCHEMA_WITHOUT_REVISION_NUMBERS
        workload.append(Upgrade(at_s=_START_S + 4, for_s=1.0, agents=schema))
    if seed % 20 == 11:
        faults = [replace(each, at_s=each.at_s + _OLD_AGE_S) for each in faults]
        workload = [e if e in groups else replace(e, at_s=e.at_s + _OLD_AGE_S) for e in workload]
    return Plan(
        seed=seed,
        clusters=clusters,
        schedulers=1,
        lost_after_s=12,
        fault_phase_s=compute_fault_phase_s(workload, faults) + 0.1,
        workload=tuple(sorted(workload, key=lambda item: item.at_s)),
        faults=tuple(sorted(faults, key=lambda item: item.at_s)),
        score=random.choice(("auto", "binpack", "prefer-home")),
        reserve_after_s=random.choice((0, 0, 0, 5)),
        # The agents' own time limits cannot be shortened, so a few runs keep the default
        # `restart_after_s`.
        restart_after_s=45 if random.random() < 0.03 else 4,
    )


def _draw_clusters(random: Random, replicas: int) -> tuple[ClusterPlan, ...]:
    """Draw a source, which is often too small for a group, and one or two other targets."""
    full = (_NODE_MILLI,) * replicas
    own = random.choice((full, full, full, full[1:], (200,)))
    clusters = [ClusterPlan(name="c1", nodes=own, urgent=True, nominates=True)]
    for name in ("c2",) if random.random() < (0.7 if own == full else 0.2) else ("c2", "c3"):
        nodes = (_NODE_MILLI,) * (replicas + random.choice((0, 0, 1)))
        clusters.append(replace(clusters[0], name=name, nodes=nodes, roles=("target",)))
    return tuple(clusters)


def _draw_group(random: Random, name: str, replicas: int) -> GroupWorkload:
    kind, size = random.choice(_KINDS), random.choice((replicas, replicas, replicas - 1, 1))
    if kind == "RayCluster":
        replicas += 1
    if kind in {"RayCluster", "JobSet"}:
        size = random.choice((0, 0, 0, replicas))
    is_job = kind in {"Job", "JobSet"}
    return GroupWorkload(
        at_s=round(_START_S + random.random(), 2),
        cluster="c1",
        name=name,
        kind=kind,
        replicas=replicas,
        size=size,
        milli=random.choice(_MEMBER_MILLI),
        budget=random.choice((None, None, None, None, 1, 1, 0)),
        backoff_limit=random.choice((100, 100, 6, 2, 1)) if is_job else 100,
        finishing=random.choice((0, 0, 1, replicas // 2)) if is_job else 0,
        # An `OrderedReady` StatefulSet never creates enough pods for a gang.
        cautious=random.random() < 0.5 and (kind == "Deployment" or size == 1),
    )


def _draw_life(random: Random, group: GroupWorkload) -> list[Operation]:
    """Return the operations that create a group, and then randomly update and disrupt it."""
    life: list[Operation] = [group]
    at_s = group.at_s
    # Kubernetes itself never replaces a Pending pod of an `OrderedReady` StatefulSet.
    is_ordered = group.kind == "StatefulSet" and group.cautious
    if group.kind in _ROLLING_KINDS and not is_ordered and random.random() < 0.15:
        at_s += 1
        life = [replace(group, milli=_OVERSIZED_MILLI), _build_rollout(group, at_s)]
    if group.finishing and random.random() < 0.7:
        at_s += 4
        life.append(DisruptGroup(at_s=at_s, name=group.name, kind=Disruption.CLEAN_UP))
    for _ in range(random.choice((1, 1, 2, 2, 3))):
        # The short delays hit the group while it starts, and the long delays while it restarts.
        at_s = round(at_s + random.uniform(0, random.choice((0.4, 3, 6, 6))), 2)
        if group.kind in {*_ROLLING_KINDS, "RayCluster"} and random.random() < 0.3:
            life.append(_draw_update(random, group, at_s))
            continue
        kind, for_s = random.choice(_DISRUPTIONS), random.choice((0, 0, 0, random.uniform(1, 8)))
        for_s = round(for_s * (3 if kind is Disruption.LOSE_CLUSTER else 1), 2)
        number = random.randrange(12)
        life.append(DisruptGroup(at_s=at_s, name=group.name, kind=kind, number=number, for_s=for_s))
    return life


def _build_rollout(group: GroupWorkload, at_s: float) -> UpdateGroup:
    return UpdateGroup(
        at_s=at_s, name=group.name, replicas=group.replicas, size=group.size, milli=group.milli
    )


def _draw_update(random: Random, group: GroupWorkload, at_s: float) -> UpdateGroup:
    """Draw an additional replica, or a rollout that may change the requests or the size."""
    rollout = _build_rollout(group, at_s)
    scaled = replace(rollout, replicas=group.replicas + 1, rolls_out=False)
    if group.kind not in _ROLLING_KINDS:
        return scaled
    replicas = group.replicas + random.choice((-1, 1))
    resized = replace(rollout, replicas=replicas, size=replicas if group.size > 1 else group.size)
    changed = replace(rollout, milli=random.choice(_MEMBER_MILLI))
    return random.choice((scaled, resized, resized, changed, changed))


def _draw_obstacle(random: Random, cluster: ClusterPlan) -> Operation:
    """Draw plain pods that fill a cluster for a while, or kubelets that cannot pull images."""
    for_s = round(random.uniform(4, 20), 2)
    if random.random() < 0.3:
        at_s = round(_START_S + random.uniform(0, 6), 2)
        return BreakStarts(at_s=at_s, cluster=cluster.name, trouble="image", for_s=for_s)
    count = random.randint(1, len(cluster.nodes))
    return Burst(
        at_s=2.0, cluster=cluster.name, name="busy", count=count, milli=900, run_s=for_s, plain=True
    )
