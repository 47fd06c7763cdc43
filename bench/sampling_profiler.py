"""A sampling profiler for hot loops, which records the call stack at intervals of CPU time.

A tracing profiler slows down every call, which distorts a loop of many small calls. Time in C code
(numpy, msgspec, hashing) is attributed to the Python function that called it.
"""

from __future__ import annotations

import signal
from collections import Counter
from collections.abc import Mapping
from types import FrameType, TracebackType
from typing import Final, Self

from bench.report import PROFILE_PREFIX, Report

_INTERVAL_S: Final = 0.002
_TOP_FUNCTIONS: Final = 10


class SamplingProfiler:
    """A context manager that profiles the main thread. Entering it again adds more samples."""

    def __init__(self) -> None:
        self.functions: Counter[str] = Counter()
        self._stacks: Counter[tuple[str, ...]] = Counter()

    def __enter__(self) -> Self:
        signal.signal(signal.SIGPROF, self._take_sample)
        signal.setitimer(signal.ITIMER_PROF, _INTERVAL_S, _INTERVAL_S)
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        signal.setitimer(signal.ITIMER_PROF, 0)

    @property
    def count(self) -> int:
        """The number of samples taken."""
        return self.functions.total()

    def compute_stage_shares(self, stages: Mapping[str, str], otherwise: str) -> dict[str, float]:
        """Return the share of samples that belongs to each stage.

        Args:
            stages: The stage for each prefix of `module.function`. A sample belongs to the first
                prefix that matches a function on its stack.
            otherwise: The stage of the samples that match no prefix.
        """
        counts: Counter[str] = Counter(dict.fromkeys((*stages.values(), otherwise), 0))
        for stack, count in self._stacks.items():
            counts[_find_stage(stack, stages) or otherwise] += count
        return {stage: count / max(1, self.count) for stage, count in counts.items()}

    def report(self, report: Report, case: str) -> None:
        """Report the functions with the most samples, and their share in percent."""
        for function, count in self.functions.most_common(_TOP_FUNCTIONS):
            report.add(f"{PROFILE_PREFIX}{case}: {function}", 100 * count / self.count, "%")

    def _take_sample(self, _: int, frame: FrameType | None) -> None:
        stack = []
        while frame is not None:
            module = str(frame.f_globals.get("__name__", "")).removeprefix("mcs.")
            module = module.replace("__main__", "the bench")
            stack.append(f"{module}.{frame.f_code.co_qualname}")
            frame = frame.f_back
        if stack:
            self.functions[stack[0]] += 1
            self._stacks[tuple(stack)] += 1


def _find_stage(stack: tuple[str, ...], stages: Mapping[str, str]) -> str:
    for prefix, stage in stages.items():
        if any(function.startswith(prefix) for function in stack):
            return stage
    return ""
