"""The simulator detects groups that stay stuck, and evictions that mcs must not request (I16)."""

import pytest
from msgspec.structs import replace

from mcs.decisions.groups import gang_recovery
from mcs.decisions.groups.group_states import DEGRADED, RESTARTING, TRANSITIONS
from simulator.campaign import suppress_logging
from simulator.cluster_plan import ClusterPlan
from simulator.group_plan import DisruptGroup, Disruption, GroupWorkload
from simulator.plan import Plan
from simulator.runner import run
from tests.defects.defect import Defect, Edit

JOB = GroupWorkload(at_s=4, cluster="c1", name="a", kind="Job", replicas=2, size=2, milli=900)
PREEMPTION = DisruptGroup(at_s=6, name="a", kind=Disruption.PREEMPT)


def simulate(*workload, restart_after_s=4):
    """Run a workload in two clusters, each of which has room for exactly two members."""
    plan = Plan(
        seed=2,
        clusters=tuple(ClusterPlan(name=n, nodes=(1000, 1000), urgent=True) for n in ("c1", "c2")),
        schedulers=1,
        lost_after_s=12,
        fault_phase_s=max(each.at_s + getattr(each, "for_s", 0) for each in workload) + 1,
        workload=workload,
        faults=(),
        restart_after_s=restart_after_s,
    )
    with suppress_logging():
        return run(plan)


def test_a_preempted_gang_stays_stuck_without_restarts_and_recovers_with_them_i16():
    stuck = simulate(JOB, PREEMPTION, restart_after_s=0)
    recovered = simulate(JOB, PREEMPTION)

    assert stuck.failure.startswith("I16: Job a does not run whole")
    assert recovered.failure == ""
    assert "a workload ran whole" in recovered.mechanisms


@pytest.mark.parametrize(
    ("changes", "obstacle"),
    [
        ({"backoff_limit": 1}, "no controller would replace the members"),
        ({"kind": "StatefulSet", "budget": 0}, "a budget denied the evictions"),
    ],
)
def test_the_command_that_a_pod_names_completes_its_group_i16(changes, obstacle):
    result = simulate(replace(JOB, **changes), PREEMPTION)

    assert result.failure == ""
    assert {f"a person had to act because {obstacle}", "a workload ran whole"} <= {
        *result.mechanisms
    }


def test_an_eviction_from_a_gang_that_has_recovered_is_reported():
    workload = replace(JOB, budget=1), replace(PREEMPTION, for_s=11)
    edit = Edit(gang_recovery.cancel_evictions, "if each.is_due_for_eviction", "if False")

    assert simulate(*workload).failure == ""
    with Defect("evictions are never cancelled", ("I16",), (edit,)).switched_on():
        assert "although its workload ran whole" in simulate(*workload).failure


def test_a_transition_that_is_not_in_the_table_is_reported(monkeypatch):
    monkeypatch.delitem(TRANSITIONS, (DEGRADED, RESTARTING))

    assert "from degraded to restarting, which the table" in simulate(JOB, PREEMPTION).failure
