"""What ran and what waited over time, and what happened to clusters, for the page of ``mcs ui``.

Samples are kept as the JSON that they are sent as: so the longest past takes little memory.
"""

from __future__ import annotations

from array import array
from bisect import bisect_left, bisect_right
from collections.abc import Sequence
from typing import Final

import msgspec

SAMPLES: Final = 1000  # in one answer, at most
MARKS: Final = 2000  # as well


class Sample(msgspec.Struct, frozen=True, array_like=True):
    """How many pods waited, and how many each cluster had."""

    time_ms: int
    waiting: int
    running: dict[str, int]


class ClusterMark(msgspec.Struct, frozen=True, array_like=True):
    """What happened to a cluster: it ``joined``, ``is lost``, ``is back`` …"""

    time_ms: int
    cluster: str
    what: str


class TimeLine(msgspec.Struct, frozen=True, kw_only=True):
    """A part of the past, in samples that are mostly ``gap_ms`` apart. ``begins_ms``: when the log
    begins, which may not be read yet; 0 if it is empty.
    """

    samples: list[msgspec.Raw]
    marks: list[ClusterMark]
    gap_ms: int
    begins_ms: int


class Samples:
    """Samples of a part of the log, in the order of time. ``size``: their bytes."""

    def __init__(self) -> None:
        self.times = array("q")
        self.size = 0
        self._texts: list[bytes] = []

    def add(self, sample: Sample) -> None:
        """Add the newest one."""
        self.times.append(sample.time_ms)
        self._texts.append(msgspec.json.encode(sample))
        self.size += len(self._texts[-1])

    def thin(self) -> None:
        """Leave out every second one."""
        self.times, self._texts = self.times[::2], self._texts[::2]
        self.size = sum(map(len, self._texts))

    def forget(self, before_ms: int) -> None:
        """Forget the older ones."""
        count = bisect_left(self.times, before_ms)
        self.size -= sum(map(len, self._texts[:count]))
        del self.times[:count], self._texts[:count]

    def between(self, from_ms: int, to_ms: int) -> list[bytes]:
        """Those of a span, after the last one before it: that holds when the span begins."""
        first = max(0, bisect_right(self.times, from_ms) - 1)
        return self._texts[first : bisect_right(self.times, to_ms)]


def chosen(texts: Sequence[bytes]) -> list[msgspec.Raw]:
    """As many samples as a page draws, evenly chosen, with the newest."""
    step = -(-len(texts) // SAMPLES) or 1
    return [msgspec.Raw(text) for text in texts[(len(texts) - 1) % step :: step]]
