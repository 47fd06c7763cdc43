"""The performance targets of mcs, each of which bounds one benchmark result."""

from __future__ import annotations

from typing import Final, NamedTuple


class PerformanceTarget(NamedTuple):
    """A lower or upper bound for one benchmark result.

    Attributes:
        bench: The name of the benchmark.
        case: The name of the result, which is a key in `docs/performance/*.jsonl`.
        value: The bound.
        most: Whether `value` is an upper bound. Otherwise it is a lower bound.
    """

    bench: str
    case: str
    value: float
    most: bool = False


TARGETS: Final = (
    PerformanceTarget("scale", "memory, highest", 4096, most=True),
    PerformanceTarget("scale", "resync: frame, longest", 100, most=True),
    PerformanceTarget("scale", "resync: cycle, longest", 100, most=True),
    PerformanceTarget("scale", "resync: snapshot, longest", 100, most=True),
    PerformanceTarget("scale", "steady: frame, longest", 100, most=True),
    PerformanceTarget("scale", "steady: cycle, longest", 100, most=True),
    PerformanceTarget("scale", "steady: snapshot, longest", 100, most=True),
    PerformanceTarget("fold", "full resync of nodes", 500_000),
    PerformanceTarget("fold", "full resync of pods, as columns", 500_000),
    PerformanceTarget("fold", "steady changes", 500_000),
    PerformanceTarget("fold", "lives of elected pods", 500_000),
    PerformanceTarget("fold", "mixed", 500_000),
    PerformanceTarget("decide", "full scale", 50_000),
    PerformanceTarget("decide", "rules: a placement, times one without", 1.2, most=True),
    PerformanceTarget("pipeline", "saturation", 10_000),
    PerformanceTarget("pipeline", "100 pods/s: p99", 20, most=True),
    PerformanceTarget("pipeline", "1000 pods/s: p99", 20, most=True),
    PerformanceTarget("agent", "memory after it: peak", 150, most=True),
    PerformanceTarget("agent", "CPU at rest", 40, most=True),
    PerformanceTarget("page", "moment: p99", 300, most=True),
    PerformanceTarget("page", "pod: p99", 300, most=True),
    PerformanceTarget("page", "live, 100 clusters of 5,000 nodes: p99", 200, most=True),
    PerformanceTarget("streams", "logs: first byte, added at p50", 100, most=True),
    PerformanceTarget("streams", "logs: throughput", 50),
)
