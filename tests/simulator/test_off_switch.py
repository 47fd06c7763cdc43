"""The invariants hold if mcs is switched off and on while other faults occur."""

from random import Random

import pytest

from simulator.plan import CordonCluster
from simulator.plan_generator import generate_plan
from simulator.runner import run

SOAK_SEEDS = [pytest.param(seed, marks=pytest.mark.soak) for seed in range(4, 101)]


@pytest.mark.parametrize("seed", [1, 2, 3, *SOAK_SEEDS])
def test_switching_clusters_off_and_on_violates_no_invariant(seed):
    plan, random = generate_plan(seed), Random(seed)
    switches = [
        CordonCluster(
            at_s=random.choice(plan.workload).at_s + random.uniform(0, 0.2),
            cluster=cluster.name,
            for_s=random.choice((0.1, 3.0, 15.0)),
            switches_off=True,
        )
        for cluster in plan.clusters
    ]

    assert run(plan.replace(workload=(*plan.workload, *switches))).failure == ""
