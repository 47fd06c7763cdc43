"""Measure the scheduling cycles of one generated full fleet, and print the result as JSON.

    python -m bench.fleet_cycles CLUSTERS NODES_EACH BACKLOG ENDED_PODS

`bench.full_fleet` runs this module in child processes, against this tree and an earlier commit.
"""

from __future__ import annotations

import gc
import sys

import msgspec

from bench.fleet_generator import FleetSize, InMemoryFleet
from bench.report import median, percentile

_HEARTBEAT_CYCLES = 16


class CycleCosts(msgspec.Struct, frozen=True, kw_only=True):
    """The CPU time and the log bytes that a scheduler needs while pods end one at a time.

    Attributes:
        after_end_ms: The median duration of the first cycle after a pod has ended.
        per_end_ms: The mean total duration of the cycles that one ended pod causes.
        p99_ms: The 99th percentile of the durations of those cycles.
        after_heartbeats_ms: The median duration of a cycle after heartbeats only.
        mean_after_heartbeats_ms: The mean duration, which includes the periodic reviews.
        longest_ms: The duration of the longest cycle, including the cycles that fill the fleet.
        per_end_kb: The mean size of the decision frames that one ended pod causes.
        placed_per_end: The mean number of placements that one ended pod causes.
        waiting: The number of waiting pods after the measurement.
        running: The number of running pods after the measurement.
    """

    after_end_ms: float
    per_end_ms: float
    p99_ms: float
    after_heartbeats_ms: float
    mean_after_heartbeats_ms: float
    longest_ms: float
    per_end_kb: float
    placed_per_end: float
    waiting: int
    running: int


def measure_cycles(fleet: InMemoryFleet, ends: int) -> CycleCosts:
    """Measure the cycles of a full fleet while `ends` pods end, and then while it is idle."""
    bytes_before = fleet.appended_bytes
    cycles_by_end = [fleet.end_pod_and_run_cycles() for _ in range(ends)]
    appended_bytes = fleet.appended_bytes - bytes_before
    cycles = [cycle for caused in cycles_by_end for cycle in caused]
    after_heartbeats_s = []
    for _ in range(_HEARTBEAT_CYCLES):
        fleet.send_heartbeats()
        after_heartbeats_s.append(fleet.run_cycle().total_s)
    return CycleCosts(
        after_end_ms=1000 * median([caused[0].total_s for caused in cycles_by_end]),
        per_end_ms=1000 * sum(cycle.total_s for cycle in cycles) / ends,
        p99_ms=1000 * percentile([cycle.total_s for cycle in cycles], 99),
        after_heartbeats_ms=1000 * median(after_heartbeats_s),
        mean_after_heartbeats_ms=1000 * sum(after_heartbeats_s) / _HEARTBEAT_CYCLES,
        longest_ms=1000 * fleet.longest_cycle_s,
        per_end_kb=appended_bytes / 1000 / ends,
        placed_per_end=sum(len(cycle.placed) for cycle in cycles) / ends,
        waiting=len(fleet.agents.waiting),
        running=len(fleet.agents.running),
    )


def create_full_fleet(size: FleetSize) -> InMemoryFleet:
    """Create a fleet, and run the cycles that fill it."""
    fleet = InMemoryFleet(size)
    fleet.fill()
    # A garbage collection during a measured cycle would otherwise scan the generator's objects too.
    gc.collect()
    gc.freeze()
    return fleet


def main() -> None:
    """Fill and measure the fleet that the command line describes."""
    clusters, nodes, backlog, ends = map(int, sys.argv[1:])
    fleet = create_full_fleet(FleetSize(clusters, nodes, backlog))
    print(msgspec.json.encode(measure_cycles(fleet, ends)).decode())


if __name__ == "__main__":
    main()
