"""The simulator reaches every row of the transition table, and reports any other change."""

import pytest
from msgspec.structs import replace

from mcs.lifecycle import gate
from mcs.lifecycle.transitions import TRANSITIONS
from simulator.checkers.transitions import describe_transition
from simulator.cluster_plan import ClusterPlan
from simulator.plan import Burst, CordonNode, DeletePod, Gang, Pause
from simulator.plan_generator import FIRST_HIDDEN_RULES_SEED, generate_plan
from simulator.runner import run
from tests.simulator.plans import FAULT_FREE_PLAN

POD = {"at_s": 5.0, "cluster": "c1", "name": "p", "milli": 100}
CLUSTERS = (ClusterPlan(name="c1", nodes=(4000,)), ClusterPlan(name="c2", nodes=(1000,)))
PLAN = replace(FAULT_FREE_PLAN, clusters=CLUSTERS, fault_phase_s=70)
# The agent receives the local placement only after the node was cordoned, so the pod is stuck.
CORDON = CordonNode(at_s=6.5, cluster="c1", number=0, for_s=60)
PAUSES = (
    Pause(at_s=4.9, process="scheduler-1", for_s=2),
    Pause(at_s=6, process="agent-c1-1", for_s=3),
)
SLOW = replace(PLAN, faults=PAUSES)
RARE_SITUATIONS = (
    replace(SLOW, workload=(Gang(**POD, count=1, size=1, run_s=1), CORDON)),
    replace(SLOW, workload=(Burst(**POD, count=1, run_s=1), CORDON), schema=6),
    replace(
        PLAN,
        workload=(Burst(**POD, count=1, run_s=1, gate_s=60), DeletePod(at_s=25, number=0)),
        faults=(Pause(at_s=20, process="scheduler-1", for_s=40),),
    ),
)


@pytest.mark.e2e
def test_the_simulator_reaches_every_row():
    seeds = (first + offset for offset in range(100) for first in (1, FIRST_HIDDEN_RULES_SEED))
    unreached = set(map(describe_transition, TRANSITIONS))
    for plan in (*RARE_SITUATIONS, *map(generate_plan, seeds)):
        result = run(plan)
        assert not result.failure
        if not (unreached := unreached.difference(result.mechanisms)):
            break

    assert unreached == set()


def test_a_patch_with_an_effect_that_is_not_in_the_table_is_a_violation(monkeypatch):
    monkeypatch.setattr(gate, "_build_waiting_mark", lambda *_: {})

    assert "from gated to ordinary" in run(RARE_SITUATIONS[-1]).failure
