"""Shrinking reduces a failing plan to the items that cause its violation."""

from simulator.plan import Burst, Kill
from simulator.plan_generator import generate_plan
from simulator.runner import RunResult
from simulator.shrink import shrink


def fails_if(condition):
    def run(plan):
        broken = condition(plan)
        return RunResult(
            plan=plan, failure="I9: it is so" if broken else "", invariant="I9" * broken
        )

    return run


def rich_plan(condition):
    return next(
        plan
        for plan in (generate_plan(seed) for seed in range(1, 500))
        if condition(plan) and len(plan.faults) >= 12 and len(plan.workload) >= 4
    )


def test_failing_plan_is_reduced_to_the_items_that_cause_the_failure():
    def condition(plan):
        kinds = [type(item) for item in plan.faults]
        return Kill in kinds and any(isinstance(item, Burst) for item in plan.workload)

    run = fails_if(condition)
    smallest, runs = shrink(run(rich_plan(condition)), run)
    assert [type(item) for item in smallest.plan.faults] == [Kill]
    assert [type(item) for item in smallest.plan.workload] == [Burst]
    killed = smallest.plan.faults[0].process
    assert smallest.plan.schedulers == (2 if killed == "scheduler-2" else 1)
    assert all(cluster.agents == 1 for cluster in smallest.plan.clusters)
    assert 0 < runs <= 150


def test_shrinking_a_failing_plan_rejects_a_smaller_plan_that_violates_another_invariant():
    plan = rich_plan(lambda plan: True)
    failed = RunResult(plan=plan, failure="I1: two", invariant="I1")
    smallest, _ = shrink(failed, fails_if(lambda plan: True))
    assert smallest is failed


def test_shrinking_stops_at_the_maximum_number_of_runs():
    count = []

    def run(plan):
        count.append(plan)
        return RunResult(plan=plan)

    plan = rich_plan(lambda plan: True)
    _, runs = shrink(RunResult(plan=plan, invariant="I1", failure="x"), run, runs_max=7)
    assert runs == len(count) == 7
