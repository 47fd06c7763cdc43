"""Waiting times and resource utilization, for `mcs estimate` and `mcs what-if`."""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from typing import Final

import msgspec
import numpy as np

from mcs.quantities import CPU, MEMORY, Resources
from mcs.text.amounts import format_duration

_LEADING_RESOURCES: Final = {CPU: 0, MEMORY: 1}


class WaitStatistics(msgspec.Struct, frozen=True, kw_only=True):
    """Distribution of the time that pods waited between their arrival and their start.

    Attributes:
        no_wait: The fraction of pods that started immediately.
    """

    no_wait: float = 1.0
    mean_s: float = 0.0
    p50_s: int = 0
    p90_s: int = 0
    p99_s: int = 0
    max_s: int = 0

    def format_table_cells(self) -> list[str]:
        """Return the fields as table cells, in the order of their definition."""
        times_s = (self.mean_s, self.p50_s, self.p90_s, self.p99_s, self.max_s)
        return [f"{self.no_wait:.1%}", *map(format_wait, times_s)]


def summarize_waits(waits_s: Iterable[int]) -> WaitStatistics:
    """Compute the mean, percentiles and maximum of waiting times."""
    ordered = sorted(waits_s)
    if not ordered:
        return WaitStatistics()
    return WaitStatistics(
        no_wait=sum(wait == 0 for wait in ordered) / len(ordered),
        mean_s=sum(ordered) / len(ordered),
        p50_s=compute_percentile(ordered, 50),
        p90_s=compute_percentile(ordered, 90),
        p99_s=compute_percentile(ordered, 99),
        max_s=ordered[-1],
    )


def compute_percentile(sorted_values: Sequence[int], percent: int) -> int:
    """Return the nearest-rank percentile of sorted values.

    This is the smallest value that at least `percent` percent of the values do not exceed.
    """
    return sorted_values[max(0, math.ceil(len(sorted_values) * percent / 100) - 1)]


def sum_resource_time(intervals: Iterable[tuple[Mapping[str, int], int]]) -> Resources:
    """Sum amount times duration for each resource, given (amounts, duration) pairs."""
    totals: Counter[str] = Counter()
    for amounts, duration in intervals:
        for name, amount in amounts.items():
            totals[name] += amount * duration
    return totals


def integrate_per_time_slice(
    boundaries: np.ndarray, times: Sequence[int], levels: Sequence[float]
) -> list[float]:
    """Integrate a step function over each slice of time between two adjacent boundaries.

    The function has the value `levels[i]` from `times[i]` until `times[i + 1]`.
    """
    # Bytes times milliseconds can exceed the range of 64-bit integers, so multiply as floats.
    areas = np.diff(times) * np.array(levels[:-1], dtype=float)
    cumulative = np.concatenate(([0.0], np.cumsum(areas)))
    integrals: list[float] = np.diff(np.interp(boundaries, times, cumulative)).tolist()
    return integrals


def compute_utilization(used: float, capacity: float) -> float:
    """Return the used fraction of a resource's capacity, or `used` if there is no capacity."""
    return used / (capacity or 1)


def sort_resource_names(names: Iterable[str]) -> list[str]:
    """Sort resource names for reports: cpu, memory, and then the others alphabetically."""
    return sorted(names, key=lambda name: (_LEADING_RESOURCES.get(name, 2), name))


def format_wait(seconds: float) -> str:
    """Format a waiting time, with a plain `0` for no wait."""
    return format_duration(seconds) if seconds else "0"


def shorten_resource_name(name: str) -> str:
    """Return a resource name without its domain, such as `gpu` for `nvidia.com/gpu`."""
    return name.rpartition("/")[2]
