"""Progress reports of long queries."""

from __future__ import annotations

from collections.abc import Callable
from typing import NamedTuple


class QueryProgress(NamedTuple):
    """The progress of one step of a query.

    Attributes:
        step: The name of the step, such as `folding`.
        done: The amount of work that is done.
        total: The amount of work in the whole step.
        unit: The unit of both amounts, such as `messages`.
    """

    step: str
    done: int
    total: int
    unit: str = "messages"

    def describe(self, elapsed_s: float) -> str:
        """Format the progress, the rate and the remaining time after `elapsed_s` seconds."""
        rate = self.done / elapsed_s
        left = f", {(self.total - self.done) / rate:.0f}s left" if rate else ""
        return f"{self.step}: {self.done:,} of {self.total:,} {self.unit}, {rate:,.0f}/s{left}"


ProgressCallback = Callable[[QueryProgress], None]
NoticeCallback = Callable[[str], None]
"""A function that receives a sentence about a limitation of a result."""


def ignore_progress_or_notice(_report: object) -> None:
    """Discard a progress report or a notice."""
