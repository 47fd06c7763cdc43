"""Delta debugging, which reduces a failing plan to a smaller plan with the same violation.

The method follows Zeller and Hildebrandt, "Simplifying and isolating failure-inducing input"
(2002). It removes all faults, then each half of them, then each quarter, and so on. It does the
same with the workload. Finally, it tries fewer schedulers and a single agent for each cluster.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from typing import Final, TypeVar

import msgspec

from simulator.cluster_plan import list_process_names
from simulator.plan import Plan
from simulator.runner import RunResult

T = TypeVar("T")

RUNS_MAX: Final = 150


def shrink(
    failed: RunResult, run: Callable[[Plan], RunResult], *, runs_max: int = RUNS_MAX
) -> tuple[RunResult, int]:
    """Search for the smallest plan that violates the same invariant as a failed run.

    Args:
        failed: The result of the failed run.
        run: The function that runs a plan.
        runs_max: The maximum number of plans to try.

    Returns:
        The result of the smallest failing plan that was found, and the number of plans that were
        tried.
    """
    best, runs, progress = failed, 0, True
    while progress:
        progress = False
        for plan in _simplify(best.plan):
            if runs >= runs_max:
                return best, runs
            runs += 1
            result = run(plan)
            if result.invariant == failed.invariant:
                best, progress = result, True
                break
    return best, runs


def _simplify(plan: Plan) -> Iterator[Plan]:
    """Yield every plan that results from one simplification of `plan`."""
    for faults in _remove_slices(plan.faults):
        yield plan.replace(faults=faults)
    for workload in _remove_slices(plan.workload):
        yield plan.replace(workload=workload)
    if plan.schedulers > 1:
        yield _drop_orphaned_faults(plan.replace(schedulers=plan.schedulers - 1))
    for number, cluster in enumerate(plan.clusters):
        if cluster.agents > 1:
            single_agent = msgspec.structs.replace(cluster, agents=1)
            clusters = *plan.clusters[:number], single_agent, *plan.clusters[number + 1 :]
            yield _drop_orphaned_faults(plan.replace(clusters=clusters))


def _drop_orphaned_faults(plan: Plan) -> Plan:
    """Return the plan without the faults whose process has been removed from it."""
    processes = list_process_names(plan.clusters, plan.schedulers)
    faults = tuple(
        item
        for item in plan.faults
        if getattr(item, "process", getattr(item, "who", ""))
        in {"", *processes, *_list_cluster_names(plan)}
    )
    return plan.replace(faults=faults)


def _list_cluster_names(plan: Plan) -> list[str]:
    return [cluster.name for cluster in plan.clusters]


def _remove_slices(items: Sequence[T]) -> Iterator[tuple[T, ...]]:
    """Yield copies of `items` with one slice removed, starting with the largest slices."""
    size = len(items)
    while size:
        for begin in range(0, len(items), size):
            yield (*items[:begin], *items[begin + size :])
        size //= 2
