"""A seed always produces the same plan, and many seeds cover every operation and fault."""

import msgspec

from mcs.events.frames import SCHEMA
from simulator.cluster_plan import AutoscalerKind, list_process_names
from simulator.guarantee import Outcome, predict_elected_outcome
from simulator.plan import (
    Burst,
    Fault,
    Gang,
    Job,
    Kill,
    LossyConnection,
    ObstacleKind,
    Operation,
    Plan,
    Replicas,
    Upgrade,
)
from simulator.plan_generator import (
    FIRST_FAILOVER_SEED,
    FIRST_FAIR_SHARING_SEED,
    FIRST_FULL_FLEET_SEED,
    FIRST_GROUPS_SEED,
    FIRST_HIDDEN_RULES_SEED,
    FIRST_HOSTILE_SEED,
    FIRST_RESERVATIONS_SEED,
    FIRST_VOLUMES_SEED,
    generate_plan,
)

SEEDS = range(400)
HIDDEN_RULES_SEEDS = range(FIRST_HIDDEN_RULES_SEED, FIRST_HIDDEN_RULES_SEED + 200)
RESERVATIONS_SEEDS = range(FIRST_RESERVATIONS_SEED, FIRST_RESERVATIONS_SEED + 100)
FULL_FLEET_SEEDS = range(FIRST_FULL_FLEET_SEED, FIRST_FULL_FLEET_SEED + 50)
VOLUMES_SEEDS = range(FIRST_VOLUMES_SEED, FIRST_VOLUMES_SEED + 50)


def test_each_seed_produces_a_different_reproducible_simulation_plan():
    assert all(generate_plan(seed) == generate_plan(seed) for seed in range(20))
    assert len({msgspec.json.encode(generate_plan(seed).replace(seed=0)) for seed in SEEDS}) == len(
        SEEDS
    )


def test_plan_survives_a_json_round_trip():
    for seed in (
        *SEEDS[:50],
        *HIDDEN_RULES_SEEDS[:20],
        *RESERVATIONS_SEEDS[:20],
        *FULL_FLEET_SEEDS,
        *VOLUMES_SEEDS,
    ):
        plan = generate_plan(seed)
        assert msgspec.json.decode(msgspec.json.encode(plan), type=Plan) == plan


def test_every_kind_of_operation_and_fault_is_generated():
    hostile_seeds = range(FIRST_HOSTILE_SEED, FIRST_HOSTILE_SEED + 9)
    seeds = (*SEEDS, *hostile_seeds, *HIDDEN_RULES_SEEDS, *RESERVATIONS_SEEDS, *FULL_FLEET_SEEDS)
    plans = [generate_plan(seed) for seed in seeds]
    plans += [generate_plan(FIRST_GROUPS_SEED + offset) for offset in range(100)]
    plans += [generate_plan(seed) for seed in VOLUMES_SEEDS]
    plans += [generate_plan(FIRST_FAIR_SHARING_SEED + offset) for offset in range(60)]
    assert {type(item) for plan in plans for item in plan.workload} == set(Operation.__args__)
    plans += [generate_plan(FIRST_FAILOVER_SEED + offset) for offset in range(10)]
    assert {type(item) for plan in plans for item in plan.faults} == set(Fault.__args__)
    assert any(isinstance(item, Job) and item.size for plan in plans for item in plan.workload)
    upgrades = [item for plan in plans for item in plan.workload if isinstance(item, Upgrade)]
    assert {item.agents for item in upgrades} == set(range(SCHEMA))
    assert any(not plan.faults for plan in plans)
    assert any(plan.loses_data for plan in plans)
    assert any(plan.adapter for plan in plans)
    assert any(isinstance(item, Burst) and item.plain for plan in plans for item in plan.workload)
    assert any(
        isinstance(item, Gang) and item.other_milli for plan in plans for item in plan.workload
    )


def test_plans_with_hidden_rules_cover_every_obstacle_autoscaler_and_outcome():
    plans = [generate_plan(seed) for seed in HIDDEN_RULES_SEEDS]
    probes = [probe for plan in plans for probe in plan.probes]
    outcomes = {predict_elected_outcome(p, plan.clusters) for plan in plans for p in plan.probes}

    assert {each.kind for probe in probes for each in probe.obstacles.values()} == set(ObstacleKind)
    assert {each.autoscaler for plan in plans for each in plan.clusters} == set(AutoscalerKind)
    assert {len(plan.clusters) for plan in plans} == {2, 3, 4}
    assert outcomes == set(Outcome)
    for feature in ("pin", "avoid", "unlisted_resource", "last_gate"):
        assert any(getattr(probe, feature) for probe in probes)


def test_full_fleet_plans_cover_every_topology_rule_with_and_without_an_inferred_group():
    plans = [generate_plan(seed) for seed in FULL_FLEET_SEEDS]
    replicas = [item for plan in plans for item in plan.workload if isinstance(item, Replicas)]

    assert len({(each.rule.kind, each.group_size > 0) for each in replicas if each.rule}) == 6
    assert any(len(plan.extra_namespaces) > 30 for plan in plans)
    assert any(cluster.limits for plan in plans for cluster in plan.clusters)
    assert any(cluster.schema == 11 for plan in plans for cluster in plan.clusters)


def test_generated_plans_have_valid_times_and_process_names():
    for seed in (*SEEDS, *HIDDEN_RULES_SEEDS, *RESERVATIONS_SEEDS, *FULL_FLEET_SEEDS):
        plan = generate_plan(seed)
        names = list_process_names(plan.clusters, plan.schedulers)
        assert "source" in plan.clusters[0].roles
        assert all(item.at_s < plan.fault_phase_s for item in (*plan.workload, *plan.faults))
        assert all(item.process in names for item in plan.faults if isinstance(item, Kill))
        lossy = [item for item in plan.faults if isinstance(item, LossyConnection)]
        assert plan.adapter or not lossy
        assert list(plan.workload) == sorted(plan.workload, key=lambda item: item.at_s)


def test_plan_item_is_printed_with_its_fields():
    item = Kill(at_s=3.25, process="agent-c1-1", calls=2, down_s=1.0)
    assert str(item) == "   3.25 s  Kill process=agent-c1-1 calls=2 down_s=1.0"
