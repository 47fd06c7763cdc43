"""The simulator detects pods that starve, and node reservations prevent that (I13)."""

import pytest
from msgspec.structs import replace

from simulator.campaign import suppress_logging
from simulator.cluster_plan import ClusterPlan
from simulator.plan import NEVER_S, Burst, Gang, Plan, PodStream
from simulator.runner import run
from simulator.starvation import list_jobs_that_must_start
from tests.defects.table import DEFECTS

FIELDS = {"cluster": "c1", "milli": 100}
LARGE = Burst(at_s=6, name="large", count=1, gpus=2, run_s=1, large=True, **FIELDS)
SECOND = replace(LARGE, at_s=7, name="second", milli=200)
GANG = Gang(at_s=6, name="gang", count=2, size=2, gpus=2, run_s=1, large=True, **FIELDS)
ENDLESS = Burst(at_s=4, name="endless", count=1, gpus=1, run_s=NEVER_S, node="c1-n1", **FIELDS)


def build_plan(*items, nodes=1, percent=100):
    """Return a plan in which a stream of small pods keeps nodes with two GPUs busy."""
    stream = PodStream(at_s=5, name="small", count=2 * nodes + 2, gpus=1, run_s=6, **FIELDS)
    cluster = ClusterPlan(name="c1", nodes=(1000,) * nodes, gpus=2, reservable_percent=percent)
    return Plan(
        seed=1,
        clusters=(cluster,),
        schedulers=1,
        lost_after_s=40,
        fault_phase_s=8,
        workload=(stream, *items),
        faults=(),
        score="auto",
        reserve_after_s=4,
    )


def find_failure(plan):
    with suppress_logging():
        return run(plan).failure


@pytest.mark.parametrize("job", [LARGE, GANG], ids=["pod", "gang"])
def test_a_large_job_starves_without_reservations_and_starts_with_them_i13(job):
    plan = build_plan(job, nodes=job.count)

    assert find_failure(plan.replace(reserve_after_s=0)).startswith(
        f"I13: pod c1/{job.name}-0 did not start by its deadline"
    )
    assert find_failure(plan) == ""


def test_a_reservation_that_never_stalls_is_reported_for_blocking_small_pods_i13():
    with DEFECTS["a reservation never stalls"].switched_on():
        assert find_failure(build_plan(ENDLESS, LARGE)).startswith("I13: no small pod has started")


def test_large_pods_that_stall_in_turn_do_not_block_small_pods_forever_i13():
    assert find_failure(build_plan(ENDLESS, LARGE, SECOND)) == ""


@pytest.mark.parametrize(
    ("plan", "jobs"),
    [
        (build_plan(LARGE, GANG, nodes=2), [LARGE, GANG]),
        (build_plan(LARGE, GANG, nodes=2, percent=50), [LARGE]),
        (build_plan(LARGE, percent=99), []),
        (build_plan(ENDLESS, LARGE, nodes=2), [LARGE]),
        (build_plan(ENDLESS, LARGE), []),
    ],
)
def test_a_job_must_start_only_if_it_may_reserve_enough_nodes_that_drain(plan, jobs):
    assert list_jobs_that_must_start(plan) == jobs
