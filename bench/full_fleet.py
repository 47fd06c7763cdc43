"""Measure the scheduler in a full fleet with gangs, priorities, spread rules and reservations.

    python -m bench.full_fleet [--short] [--only cycles|standby] [--baseline COMMIT] [--limit-s 150]

`bench.fleet_generator` describes the fleet. The benchmark has two parts:

- `cycles` measures CPU time and log bytes in memory, while pods end one at a time. It uses a basic
  fleet, and fleets with ten times the backlog, the nodes and the clusters.
- `standby` runs the fleet with the most clusters on a real NATS server with two schedulers, and
  counts their takeovers.

The floor (baseline) of `cycles` is the same fleet with the scheduler of commit 202b983. A result
has no floor if Git does not have that commit, or if its scheduler needs more than `--limit-s`
seconds for the fleet. `--baseline ""` skips the comparison. A second pass compares the larger
fleets with the basic fleet.
"""

from __future__ import annotations

import asyncio
import os
import shutil
import subprocess
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Final, NamedTuple

import msgspec

from bench.commits import ROOT, export_commit
from bench.fleet_cycles import CycleCosts, create_full_fleet
from bench.fleet_generator import FleetSize
from bench.fleet_standby import measure_with_standby
from bench.report import Report, median, parse_arguments, print_progress

_RESULTS: Final = (
    ("cycle after one pod ends", "after_end_ms", "ms"),
    ("cycle after heartbeats", "after_heartbeats_ms", "ms"),
    ("cycle after heartbeats, mean", "mean_after_heartbeats_ms", "ms"),
    ("all cycles for one ended pod", "per_end_ms", "ms"),
    ("cycle, p99", "p99_ms", "ms"),
    ("cycle, longest since the start", "longest_ms", "ms"),
    ("log for one ended pod", "per_end_kb", "kB"),
    ("placed for one ended pod", "placed_per_end", "pods"),
    ("waiting", "waiting", "pods"),
    ("running", "running", "pods"),
)
"""The name, the field of `CycleCosts` and the unit of each result for a fleet."""


class FleetCase(NamedTuple):
    """A fleet, and the number of pods that end in it. Each end causes at least one cycle.

    Attributes:
        size: The size of the fleet.
        ends: The number of ended pods for the current scheduler.
        baseline_ends: The number of ended pods for the baseline scheduler. It can be lower, because
            that scheduler needs seconds per pod in a large fleet.
    """

    size: FleetSize
    ends: int
    baseline_ends: int


CASES: Final = {
    "basic": FleetCase(FleetSize(10, 100, 10_000), 200, 30),
    "clusters": FleetCase(FleetSize(100, 100, 10_000), 200, 200),
    "backlog": FleetCase(FleetSize(10, 100, 100_000), 200, 10),
    "nodes": FleetCase(FleetSize(10, 1000, 10_000), 200, 10),
}
"""The basic case, and the cases in which the named quantity is ten times as large."""
SHORT_CASES: Final = {
    "basic": FleetCase(FleetSize(2, 10, 50), 5, 5),
    "clusters": FleetCase(FleetSize(20, 10, 50), 5, 5),
    "backlog": FleetCase(FleetSize(2, 10, 500), 5, 5),
    "nodes": FleetCase(FleetSize(2, 100, 50), 5, 5),
}


def export_baseline(commit: str, folder: Path) -> bool:
    """Export a commit with the current fleet benchmark, and return whether it is available."""
    if not export_commit(commit, folder):
        return False
    for name in ("fleet_generator.py", "fleet_cycles.py"):
        shutil.copy(ROOT / "bench" / name, folder / "bench")
    return True


def measure_tree(
    tree: Path, size: FleetSize, ends: int, limit_s: float | None = None
) -> CycleCosts:
    """Measure one fleet in a child process that imports mcs from this source tree.

    Raises:
        subprocess.TimeoutExpired: The process exceeded the time limit, and was killed.
    """
    output = subprocess.check_output(
        [sys.executable, "-m", "bench.fleet_cycles", *map(str, (*size, ends))],
        cwd=tree,
        env=os.environ | {"PYTHONPATH": str(tree)},
        timeout=limit_s,
    )
    return msgspec.json.decode(output, type=CycleCosts)


def measure_baseline(tree: Path | None, case: FleetCase, limit_s: float) -> CycleCosts | None:
    """Measure the exported commit, or return None if it is missing or exceeds the time limit."""
    try:
        return measure_tree(tree, case.size, case.baseline_ends, limit_s) if tree else None
    except subprocess.TimeoutExpired:
        print_progress(f"{case.size}: the baseline did not finish within {limit_s:g} s")
        return None


def report_cycles(
    report: Report, cases: dict[str, FleetCase], baseline: Path | None, limit_s: float
) -> None:
    """Report the costs of each fleet, with the earlier scheduler as the floor."""
    # The results are CPU times, so two processes can measure at once.
    with ThreadPoolExecutor(2) as pool:
        current, earlier = {}, {}
        for name, case in cases.items():
            earlier[name] = pool.submit(measure_baseline, baseline, case, limit_s)
            current[name] = pool.submit(measure_tree, ROOT, case.size, case.ends)
        for name, case in cases.items():
            costs, floor = current[name].result(), earlier[name].result()
            for result, field, unit in _RESULTS:
                floor_value = getattr(floor, field) if floor else None
                report.add(f"{case.size}: {result}", getattr(costs, field), unit, floor_value)


def report_growth(report: Report, cases: dict[str, FleetCase]) -> None:
    """Report the duration of a cycle in each larger fleet, with the basic fleet as the floor."""
    fleets = {name: create_full_fleet(case.size) for name, case in cases.items()}
    durations_ms: dict[str, list[float]] = {name: [] for name in fleets}
    # The fleets take turns, so that a change in the machine's speed affects all of them alike.
    for _ in range(cases["basic"].ends):
        for name, fleet in fleets.items():
            durations_ms[name].append(1000 * fleet.end_pod_and_run_cycles()[0].total_s)
    basic_ms = median(durations_ms.pop("basic"))
    for name, values in durations_ms.items():
        report.add(
            f"ten times the {name}: cycle after one pod ends", median(values), "ms", basic_ms
        )


def report_standby(report: Report, size: FleetSize, seconds: int) -> None:
    """Report the takeovers between two real schedulers, and whether new pods were still placed."""
    result = asyncio.run(measure_with_standby(size, seconds))
    prefix = f"{size}, two schedulers"
    report.add(f"{prefix}: takeovers", result.takeovers, "takeovers")
    report.add(f"{prefix}: tiny pods placed, of {seconds}", len(result.delays_s), "pods")
    if result.delays_s:
        report.add(f"{prefix}: delay of a tiny pod, median", 1000 * median(result.delays_s), "ms")
        report.add(f"{prefix}: delay of a tiny pod, longest", 1000 * max(result.delays_s), "ms")
    report.add(f"{prefix}: waiting", result.waiting, "pods")
    report.add(f"{prefix}: running", result.running, "pods")


def main() -> None:
    """Run both parts of the benchmark, or the part that `--only` names."""
    options = parse_arguments(__doc__, only="", baseline="202b983", limit_s=150.0)
    if options.only not in {"", "cycles", "standby"}:
        sys.exit(f"--only must be cycles or standby, not {options.only!r}")
    report, cases = Report("full_fleet"), SHORT_CASES if options.short else CASES
    if options.only != "standby":
        with tempfile.TemporaryDirectory(prefix="mcs-baseline-") as folder:
            is_exported = options.baseline and export_baseline(options.baseline, Path(folder))
            report_cycles(report, cases, Path(folder) if is_exported else None, options.limit_s)
        report_growth(report, cases)
    if options.only != "cycles":
        report_standby(report, cases["clusters"].size, 5 if options.short else 30)
    report.show()


if __name__ == "__main__":
    main()
