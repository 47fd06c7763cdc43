"""Spreads the periodic reviews of waiting pods evenly over time.

Almost any change of a node can change why a pod waits, or which nodes it should reserve. Neither
result is urgent, so each is reviewed once in a period. A hash of the first pod's UID determines
when the reasons of a class are reviewed. A hash of a namespace's name determines when its
reservation is reviewed. The period grows with the queue, which keeps the work per second constant.
A short queue is reviewed in every cycle.

These times depend only on the state, so a replay reviews the same pods in the same cycles.
"""

from __future__ import annotations

from typing import Final, NamedTuple
from zlib import crc32

import numpy as np

from mcs.decisions.capacity.shapes import PassFlags
from mcs.decisions.policies.candidates import Column
from mcs.projections.state import State
from mcs.quantities import MAX_AMOUNT

VERDICTS_PER_S: Final = 16
"""The target number of verdicts per second for periodic reviews, within a factor of two."""

_SHORT_QUEUE_S: Final = 4
"""The shortest review period. If the period would be shorter, every cycle reviews all pods."""

_BATCH_MS: Final = 4096
"""Reviews take place in batches at this interval, because the reviews of one cycle share work."""

_CLUSTERS_PER_VERDICT: Final = 8
_NODES_PER_VERDICT: Final = 2000
_SHORTEST_PERIOD_MS: Final = 1024


class ReviewWindow(NamedTuple):
    """The span of log time since the last cycle. The reviews within this span are due.

    `period_ms` is the time between two reviews of the same pod or namespace. If it is 0, all
    reviews are due in every cycle.
    """

    after_ms: int
    until_ms: int
    period_ms: int

    def includes(self, name: str) -> bool:
        """Return whether the review of a pod or namespace is due."""
        if not self.period_ms:
            return True
        return (
            self.until_ms - get_review_phase(name)
        ) % self.period_ms < self.until_ms - self.after_ms

    @property
    def is_empty(self) -> bool:
        """Whether no review at all is due."""
        return self.period_ms > 0 and self.after_ms == self.until_ms

    def select(self, phases: Column) -> PassFlags:
        """Return for each pod or namespace whether its periodic review is due.

        `phases` holds their time offsets within the review period (see `get_review_phase`).
        """
        if not self.period_ms:
            return np.ones(len(phases), np.bool_)
        return (self.until_ms - phases) % self.period_ms < self.until_ms - self.after_ms


def get_review_phase(name: str) -> int:
    """Return a hash of a pod UID or namespace, used as the time offset of its reviews in ms."""
    return crc32(name.encode())


def estimate_review_cost(state: State) -> int:
    """Estimate the cost of reviewing one class. One unit is one verdict for a typical cluster."""
    nodes = state.inventory.node_count
    clusters = len(state.membership.members)
    # The verdicts of all clusters are computed together, so further clusters add little work.
    clusters = min(clusters, _CLUSTERS_PER_VERDICT + clusters // _CLUSTERS_PER_VERDICT)
    return max(1, clusters + nodes // _NODES_PER_VERDICT)


def get_review_window(
    state: State, longest_s: int = MAX_AMOUNT, count: int | None = None
) -> ReviewWindow:
    """Return the time window that determines which waiting pods the next cycle reviews.

    `longest_s` is an approximate limit on the time between two reviews of the same pod. `count` is
    the number of reviews in each period, which by default is the number of waiting classes.
    """
    count = len(state.backlog.queue.classes) if count is None else count
    period_s = count * estimate_review_cost(state) // VERDICTS_PER_S
    is_long = period_s >= _SHORT_QUEUE_S and state.features.whole_queue
    period_ms = _round_period(min(period_s, longest_s)) if is_long else 0
    step_ms = min(period_ms, _BATCH_MS) or 1
    after_ms, until_ms = state.last_cycle_ms, state.elapsed_ms
    return ReviewWindow(after_ms - after_ms % step_ms, until_ms - until_ms % step_ms, period_ms)


def _round_period(seconds: int) -> int:
    # Each period is a multiple of all shorter ones. A pod therefore still gets its review if the
    # length of the queue keeps changing the period.
    return _SHORTEST_PERIOD_MS << (seconds - 1).bit_length()
