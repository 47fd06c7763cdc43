"""Autoscaling provisions no redundant node, and the checker detects two planted defects (I11)."""

import pytest

from mcs.agent.observer.new_nodes import NewNodeBuffer
from simulator.campaign import suppress_logging
from simulator.cluster_plan import ClusterPlan
from simulator.plan import Burst, Plan
from simulator.runner import run
from tests.defects.defect import Defect, Edit
from tests.defects.of_autoscaling import HAS_NO_PATIENCE

# The generated seeds do not catch this defect, so it is tested with a fixed plan only.
TAKES_NEW_NODES = Defect(
    "a new node is published before the pod that waited for it is bound",
    ("I11",),
    (Edit(NewNodeBuffer.hold_for_pending_pods, "if not fitting", "if True"),),
)


def plan(*targets, workload):
    """Return a plan with a source-only cluster, and targets whose new nodes boot in 12 seconds."""
    growing = [ClusterPlan(name=name, nodes=(500,), machines=4, boot_s=12) for name in targets]
    return Plan(
        seed=1,
        clusters=(ClusterPlan(name="c1", nodes=(500,), roles=("source",)), *growing),
        schedulers=1,
        lost_after_s=40,
        fault_phase_s=40,
        workload=tuple(workload),
        faults=(),
    )


def burst(name, cluster, at_s, **fields):
    return Burst(at_s=at_s, cluster=cluster, name=name, count=1, milli=900, run_s=5, **fields)


NODE_FOR_ANOTHER_POD = plan(
    "c2", workload=[burst("theirs", "c2", 5, plain=True), burst("ours", "c1", 15)]
)
TWO_TARGETS = plan("c2", "c3", workload=[burst("ours", "c1", 5)])


@pytest.mark.parametrize("plan", [NODE_FOR_ANOTHER_POD, TWO_TARGETS])
def test_no_node_is_provisioned_twice_for_one_pod_i11(plan):
    with suppress_logging():
        assert run(plan).failure == ""


@pytest.mark.parametrize(
    ("defect", "plan"), [(TAKES_NEW_NODES, NODE_FOR_ANOTHER_POD), (HAS_NO_PATIENCE, TWO_TARGETS)]
)
def test_a_redundant_scale_up_is_reported_as_an_invariant_violation(defect, plan):
    with suppress_logging(), defect.switched_on():
        assert run(plan).invariant == "I11"
