"""Deduplicates resource requests and priorities, of which thousands of pods share a few."""

from __future__ import annotations

import msgspec
import numpy as np

from mcs.projections.hashing import HashArray, hash_text
from mcs.quantities import Resources

_encoder = msgspec.json.Encoder(order="sorted")


class RequestTable:
    """A numbered, reference-counted table of the distinct pairs of requests and priority.

    A number is reused once no pod refers to it.
    """

    def __init__(self) -> None:
        self.requests: list[Resources] = []
        self.priorities: list[int] = []
        self.lanes: HashArray = np.zeros((0, 2), np.uint64)
        self._numbers: dict[tuple[int, tuple[tuple[str, int], ...]], int] = {}
        self._counts: list[int] = []
        self._free: list[int] = []

    def find(self, requests: Resources, priority: int = 0) -> int:
        """Return the number of these requests and priority, or -1 if no pod has them."""
        return self._numbers.get((priority, tuple(requests.items())), -1)

    def acquire(self, requests: Resources, count: int = 1, priority: int = 0) -> int:
        """Add `count` references to these requests and priority, and return their number."""
        key = priority, tuple(requests.items())
        number = self._numbers.get(key)
        if number is None:
            number = self._numbers[key] = self._add_entry(requests, priority)
        self._counts[number] += count
        return number

    def release(self, number: int) -> Resources:
        """Remove one reference to an entry, and return its requests."""
        requests = self.requests[number]
        self._counts[number] -= 1
        if not self._counts[number]:
            del self._numbers[self.priorities[number], tuple(requests.items())]
            self.priorities[number] = 0
            self._free.append(number)
        return requests

    def _add_entry(self, requests: Resources, priority: int) -> int:
        if self._free:
            number = self._free.pop()
            self.requests[number], self.priorities[number] = requests, priority
        else:
            number = len(self.requests)
            self.requests.append(requests)
            self.priorities.append(priority)
            self._counts.append(0)
            if number >= len(self.lanes):
                more = np.zeros((max(8, number), 2), np.uint64)
                self.lanes = np.concatenate((self.lanes, more))
        text = _encoder.encode(requests).decode()
        # Priority 0 is left out, so that digests from before schema 5 stay valid.
        self.lanes[number : number + 1] = hash_text(f"{text}{priority}" if priority else text)
        return number
