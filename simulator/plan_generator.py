"""Generation of a plan from a seed: a small federation, a varied workload, and faults.

Each part of a plan has its own random generator, so that changing one part does not affect the
others. A generator is seeded with the seed and a purpose string. These strings are data, and
changing one changes the plan of every seed.
"""

from __future__ import annotations

from random import Random
from typing import Final

import msgspec

from simulator.cluster_plan import ClusterPlan
from simulator.failover_generator import generate_failover_plan
from simulator.fair_sharing_generator import add_fair_sharing, generate_fair_sharing_plan
from simulator.fault_generator import FaultGenerator, generate_startup_faults
from simulator.full_fleet_generator import generate_full_fleet_plan
from simulator.groups_generator import generate_groups_plan
from simulator.hidden_rules_generator import generate_hidden_rules_plan
from simulator.hotspots import Hotspots
from simulator.lending_generator import generate_lending_plan
from simulator.plan import Fault, Hostile, Plan, StrayDecision
from simulator.reservations_generator import add_reservations, generate_starvation_plan
from simulator.volumes_generator import generate_volumes_plan
from simulator.workload_generator import (
    WorkloadGenerator,
    add_competing_pods,
    add_exit_signals,
    add_high_priority_pods,
    mix_gang_requests,
)

FIRST_HOSTILE_SEED: Final = 10_000_000
"""The first seed whose plan has a malicious member cluster."""

FIRST_HIDDEN_RULES_SEED: Final = 20_000_000
"""The first seed whose clusters have rules that mcs does not know."""

FIRST_RESERVATIONS_SEED: Final = 30_000_000
"""The first seed whose schedulers pack accelerators and reserve nodes."""

FIRST_FULL_FLEET_SEED: Final = 40_000_000
"""The first seed with a backlog of pods that have topology rules, groups and source limits."""

FIRST_GROUPS_SEED: Final = 50_000_000
"""The first seed whose pod groups have controllers, and are disrupted while they run."""
FIRST_FAILOVER_SEED: Final = 60_000_000
FIRST_VOLUMES_SEED: Final = 70_000_000
FIRST_FAIR_SHARING_SEED: Final = 80_000_000
FIRST_LENDING_SEED: Final = 90_000_000

FAIR_SHARING_OFFSET: Final = 100_000_000
"""Adding this number to a seed turns on fair sharing in the plan of that seed."""
SUMMARIES_OFFSET: Final = 200_000_000
"""Adding this number to a seed makes the agents of that seed's plan start from summaries."""

# Every 40th seed loses acknowledged messages, and every 25th seed has no faults at all.
_DATA_LOSS_PERIOD: Final = 40
_NO_FAULTS_PERIOD: Final = 25

# Each rate is the fraction of plans that have the feature.
_HOTSPOT_RATE: Final = 0.4
_SILENCE_RATE: Final = 0.3
_POD_CREATION_FAILURE_RATE: Final = 0.15
_AUTOSCALER_RATE: Final = 0.1
_NATS_ADAPTER_RATE: Final = 0.05


def generate_plan(seed: int) -> Plan:
    """Generate the plan of a seed, which is always the same for one version of the simulator.

    Seeds from `FIRST_HOSTILE_SEED` on produce a small federation with a malicious member. Seeds
    from `FIRST_HIDDEN_RULES_SEED` on produce clusters with rules that mcs does not know instead,
    and seeds from `FIRST_RESERVATIONS_SEED` on produce plans with node reservations. Seeds from
    `FIRST_FULL_FLEET_SEED` on produce a full fleet with a backlog, and seeds from
    `FIRST_GROUPS_SEED` on produce disrupted pod groups. From `FIRST_FAILOVER_SEED` on, a target
    fails just as pods are placed there, and from `FIRST_VOLUMES_SEED` on, pods mount claims.
    From `FIRST_FAIR_SHARING_SEED` on, teams compete for a full fleet.
    """
    if seed >= SUMMARIES_OFFSET:
        return generate_plan(seed % SUMMARIES_OFFSET).replace(seed=seed, summarizes=True)
    if seed >= FAIR_SHARING_OFFSET:
        return add_fair_sharing(
            _generate_original_plan(seed % FAIR_SHARING_OFFSET).replace(seed=seed)
        )
    return _generate_original_plan(seed)


def _generate_original_plan(seed: int) -> Plan:  # noqa: PLR0911 (one for each range of seeds)
    if seed >= FIRST_LENDING_SEED:
        return generate_lending_plan(seed, _create_random(seed, "lending"))
    if seed >= FIRST_FAIR_SHARING_SEED:
        return generate_fair_sharing_plan(seed, _create_random(seed, "fair sharing"))
    if seed >= FIRST_VOLUMES_SEED:
        return generate_volumes_plan(seed, _create_random(seed, "volumes"))
    if seed >= FIRST_FAILOVER_SEED:
        return generate_failover_plan(seed, _create_random(seed, "failover"))
    if seed >= FIRST_GROUPS_SEED:
        return generate_groups_plan(seed, _create_random(seed, "groups"))
    if seed >= FIRST_FULL_FLEET_SEED:
        return generate_full_fleet_plan(seed, _create_random(seed, "full fleet"))
    if seed >= FIRST_RESERVATIONS_SEED:
        return _generate_plan_with_reservations(seed)
    if seed >= FIRST_HIDDEN_RULES_SEED:
        return generate_hidden_rules_plan(seed, _create_random(seed, "hidden rules"))
    if seed >= FIRST_HOSTILE_SEED:
        return _generate_hostile_plan(seed)
    return _generate_ordinary_plan(seed)


def _generate_plan_with_reservations(seed: int) -> Plan:
    """Generate a plan in which large pods could starve, or add reservations to another plan."""
    random = _create_random(seed, "reservations")
    if seed % 2 == 0:
        return generate_starvation_plan(seed, random)
    if seed % 10 == 9:
        plan = generate_hidden_rules_plan(seed, _create_random(seed, "hidden rules"))
        return plan.replace(score="auto", reserve_after_s=1)
    return add_reservations(random, _generate_ordinary_plan(seed))


def _generate_ordinary_plan(seed: int) -> Plan:
    """Generate a plan with up to three clusters, a varied workload, and usually faults."""
    shape = _create_random(seed, "shape")
    clusters = _add_autoscalers(
        _create_random(seed, "new machines"),
        _generate_clusters(shape, _create_random(seed, "pods")),
    )
    schedulers = shape.choice((1, 2, 2, 3))
    fault_phase_s = shape.uniform(20, 45)

    def generator(purpose: str) -> WorkloadGenerator:
        return WorkloadGenerator(_create_random(seed, purpose), clusters, fault_phase_s)

    gangs = generator("gangs").generate_gangs()
    workload = [
        *add_exit_signals(
            _create_random(seed, "signals"), generator("work").generate_common_operations()
        ),
        *mix_gang_requests(_create_random(seed, "gang shapes"), gangs),
        *generator("grouped jobs").generate_gang_job(),
        *generator("starts").generate_start_failures(),
        *generator("gates").generate_gate_removals(),
        *generator("versions").generate_upgrade(),
    ]
    random = _create_random(seed, "crowd")
    hotspots = Hotspots(random, fault_phase_s) if random.random() < _HOTSPOT_RATE else None
    if hotspots is not None:
        workload = hotspots.gather(workload)
    workload = add_competing_pods(_create_random(seed, "rivals"), workload, clusters)
    workload, clusters = add_high_priority_pods(_create_random(seed, "urgency"), workload, clusters)
    random = _create_random(seed, "wires")
    adapter = random.random() < _NATS_ADAPTER_RATE
    faults: list[Fault] = []
    if seed % _NO_FAULTS_PERIOD:
        faults = _generate_faults(
            seed,
            clusters,
            schedulers,
            fault_phase_s,
            hotspots=hotspots,
            adapter_random=random if adapter else None,
        )
    return Plan(
        seed=seed,
        clusters=clusters,
        schedulers=schedulers,
        lost_after_s=shape.choice((12, 20, 40)),
        fault_phase_s=fault_phase_s,
        workload=tuple(sorted(workload, key=lambda item: item.at_s)),
        faults=tuple(sorted(faults, key=lambda item: item.at_s)),
        adapter=adapter,
    )


def _generate_faults(
    seed: int,
    clusters: tuple[ClusterPlan, ...],
    schedulers: int,
    fault_phase_s: float,
    *,
    hotspots: Hotspots | None,
    adapter_random: Random | None,
) -> list[Fault]:
    """Generate all faults of a plan.

    `adapter_random` generates the faults that need the real NATS adapter. It is None if the plan
    does not use the adapter.
    """
    common = FaultGenerator(_create_random(seed, "accidents"), clusters, schedulers, fault_phase_s)
    faults = common.generate_common_faults()
    if hotspots is not None:
        faults = hotspots.gather(faults)
    if not seed % _DATA_LOSS_PERIOD:
        faults.append(common.generate_data_loss())
    if adapter_random is not None:
        lossy = FaultGenerator(adapter_random, clusters, schedulers, fault_phase_s)
        faults += lossy.generate_lossy_connections()
    random = _create_random(seed, "silence")
    if random.random() < _SILENCE_RATE:
        faults += FaultGenerator(random, clusters, schedulers, fault_phase_s).generate_silences()
    random = _create_random(seed, "creates")
    if random.random() < _POD_CREATION_FAILURE_RATE:
        creations = FaultGenerator(random, clusters, schedulers, fault_phase_s)
        faults.append(creations.generate_pod_creation_failure())
    faults += generate_startup_faults(
        _create_random(seed, "starts"), faults, common.processes, fault_phase_s
    )
    return faults


def _generate_hostile_plan(seed: int) -> Plan:
    """Generate a plan with two small clusters, a malicious member, and stray decisions."""
    shape = _create_random(seed, "shape")
    nodes = tuple(shape.choice((500, 1000, 2000)) for _ in range(2))
    clusters = tuple(ClusterPlan(name=f"c{n + 1}", nodes=(size,)) for n, size in enumerate(nodes))
    fault_phase_s = shape.uniform(10, 20)
    generator = WorkloadGenerator(_create_random(seed, "work"), clusters, fault_phase_s)
    operations = (*generator.generate_common_operations(), *generator.generate_gangs())
    workload = sorted(operations, key=lambda item: item.at_s)
    return Plan(
        seed=seed,
        clusters=clusters,
        schedulers=1,
        lost_after_s=20,
        fault_phase_s=fault_phase_s,
        workload=tuple(workload),
        faults=(
            Hostile(at_s=shape.uniform(0.5, 5), for_s=fault_phase_s),
            *(
                StrayDecision(at_s=shape.uniform(2, fault_phase_s), number=shape.randrange(1000))
                for _ in range(shape.choice((0, 0, 1, 3)))
            ),
        ),
    )


def _create_random(seed: int, purpose: str) -> Random:
    return Random(f"{seed}/{purpose}")  # noqa: S311 (repeatable, not secret)


def _add_autoscalers(random: Random, clusters: tuple[ClusterPlan, ...]) -> tuple[ClusterPlan, ...]:
    """Return the clusters, in some plans reduced to one node each and given an autoscaler."""
    if random.random() >= _AUTOSCALER_RATE:
        return clusters
    return tuple(
        msgspec.structs.replace(
            cluster,
            nodes=cluster.nodes[:1],
            machines=random.choice((3, 9)),
            boot_s=random.uniform(5, 20),
            sold_out_s=random.choice((0, 0, 20)),
        )
        for cluster in clusters
    )


def _generate_clusters(random: Random, limits: Random) -> tuple[ClusterPlan, ...]:
    """Generate one to three clusters, of which the first is both a source and a target."""
    clusters = []
    for number in range(random.choice((1, 2, 2, 2, 3))):
        roles: tuple[str, ...] = ("source", "target")
        if number:
            roles = random.choice((roles, roles, ("target",), ("source",)))
        clusters.append(
            ClusterPlan(
                name=f"c{number + 1}",
                nodes=tuple(random.choice((500, 1000, 2000)) for _ in range(random.randint(1, 3))),
                pods=limits.choice((20, 20, 20, 3)),
                agents=random.choice((1, 1, 1, 2)),
                roles=roles,
                begins_s=random.uniform(5, 15) if number and random.random() < 0.15 else 0.0,
            )
        )
    return tuple(clusters)
