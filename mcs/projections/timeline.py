"""Data for the web UI's timeline: running and pending pods over time, and cluster events.

Samples are stored as the JSON that is sent to the browser, which keeps a long history small.
"""

from __future__ import annotations

from array import array
from bisect import bisect_left, bisect_right
from collections.abc import Sequence
from typing import Final

import msgspec

# The maximum numbers of samples and of cluster events in one response to the web UI.
MAX_SAMPLES: Final = 1000
MAX_MARKS: Final = 2000


class TimelineSample(msgspec.Struct, frozen=True, array_like=True):
    """The number of pending pods, and of running pods in each cluster, at one point in time."""

    time_ms: int
    waiting: int
    running: dict[str, int]


class ClusterTimelineMarker(msgspec.Struct, frozen=True, array_like=True):
    """A marker on the web UI's timeline for a change of a cluster, such as `joined`.

    `what` is a phrase such as `joined` or `is lost`.
    """

    time_ms: int
    cluster: str
    what: str


class Timeline(msgspec.Struct, frozen=True, kw_only=True):
    """The samples and cluster events of a period, as they are sent to the web UI.

    Attributes:
        samples: The encoded samples, oldest first.
        marks: The cluster events.
        gap_ms: The typical interval between two samples.
        begins_ms: The start time of the log, even if that part is not read yet. It is 0 if the log
            is empty.
        read_since_ms: The time from which the log has been read, or 0 if all of it has been read.
        lost_at_start: The clusters that were already lost or removed before the first mark.
    """

    samples: list[msgspec.Raw]
    marks: list[ClusterTimelineMarker]
    gap_ms: int
    begins_ms: int
    read_since_ms: int = 0
    lost_at_start: list[str] = []


class SampleSeries:
    """The JSON-encoded timeline samples for one period of the log, oldest first.

    Attributes:
        times: The Unix time of each sample, in milliseconds.
        size: The total size of the encoded samples, in bytes.
    """

    def __init__(self) -> None:
        self.times = array("q")
        self.size = 0
        self._texts: list[bytes] = []

    def add(self, sample: TimelineSample) -> None:
        """Append a sample, which must not be older than any existing sample."""
        self.times.append(sample.time_ms)
        self._texts.append(msgspec.json.encode(sample))
        self.size += len(self._texts[-1])

    def drop_every_second_sample(self) -> None:
        """Drop every second sample to save memory."""
        self.times, self._texts = self.times[::2], self._texts[::2]
        self.size = sum(map(len, self._texts))

    def drop_before(self, before_ms: int) -> None:
        """Drop the samples that are older than `before_ms`."""
        count = bisect_left(self.times, before_ms)
        self.size -= sum(map(len, self._texts[:count]))
        del self.times[:count], self._texts[:count]

    def get_between(self, from_ms: int, to_ms: int) -> list[bytes]:
        """Return the samples from `from_ms` to `to_ms`, including the last sample before that.

        If a sample has exactly the time `from_ms`, the result starts with that sample.
        """
        first = max(0, bisect_right(self.times, from_ms) - 1)
        return self._texts[first : bisect_right(self.times, to_ms)]


def downsample(samples: Sequence[bytes]) -> list[msgspec.Raw]:
    """Select at most `MAX_SAMPLES` evenly spaced samples, always including the newest."""
    # The double negation rounds the quotient up.
    step = -(-len(samples) // MAX_SAMPLES) or 1
    return [msgspec.Raw(text) for text in samples[(len(samples) - 1) % step :: step]]
