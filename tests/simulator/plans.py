"""A simulation plan without faults."""

from simulator.cluster_plan import ClusterPlan
from simulator.plan import Burst, Plan

FAULT_FREE_PLAN = Plan(
    seed=3,
    clusters=(ClusterPlan(name="c1", nodes=(1000,)), ClusterPlan(name="c2", nodes=(2000,))),
    schedulers=1,
    lost_after_s=20,
    fault_phase_s=15,
    workload=(Burst(at_s=5, cluster="c1", name="b", count=4, milli=400, run_s=2),),
    faults=(),
)
