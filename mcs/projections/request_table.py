"""Stores each distinct set of resource requests and priority once, for all pods that share it."""

from __future__ import annotations

import msgspec
import numpy as np

from mcs.projections.hashing import HashArray, hash_text
from mcs.quantities import Resources

_encoder = msgspec.json.Encoder(order="sorted")


class ResourceRequestTable:
    """A reference-counted table that assigns an index to each distinct (requests, priority).

    Pods that differ in `PodObserved.is_permanent` get separate indexes.
    A number is reused once no pod refers to it.
    """

    def __init__(self) -> None:
        self.requests: list[Resources] = []
        self.priorities: list[int] = []
        self.permanent: list[bool | None] = []
        self.lanes: HashArray = np.zeros((0, 2), np.uint64)
        self._numbers: dict[tuple[int, bool | None, tuple[tuple[str, int], ...]], int] = {}
        self._counts: list[int] = []
        self._free: list[int] = []

    def find_index(
        self, requests: Resources, priority: int = 0, *, is_permanent: bool | None = None
    ) -> int:
        """Return the table index of a (requests, priority) pair, or -1 if no pod uses the pair."""
        return self._numbers.get((priority, is_permanent, tuple(requests.items())), -1)

    def add_references(
        self,
        requests: Resources,
        count: int = 1,
        priority: int = 0,
        *,
        is_permanent: bool | None = None,
    ) -> int:
        """Add `count` references to a (requests, priority) pair, and return its table index."""
        key = priority, is_permanent, tuple(requests.items())
        number = self._numbers.get(key)
        if number is None:
            number = self._numbers[key] = self._add_entry(
                requests, priority, is_permanent=is_permanent
            )
        self._counts[number] += count
        return number

    def remove_reference(self, index: int) -> Resources:
        """Remove one reference to the pair at a table index, and return the pair's requests."""
        requests = self.requests[index]
        self._counts[index] -= 1
        if not self._counts[index]:
            del self._numbers[
                self.priorities[index], self.permanent[index], tuple(requests.items())
            ]
            self.requests[index], self.priorities[index] = {}, 0
            self._free.append(index)
        return requests

    def _add_entry(self, requests: Resources, priority: int, *, is_permanent: bool | None) -> int:
        if self._free:
            number = self._free.pop()
            self.requests[number], self.priorities[number] = requests, priority
            self.permanent[number] = is_permanent
        else:
            number = len(self.requests)
            self.requests.append(requests)
            self.priorities.append(priority)
            self.permanent.append(is_permanent)
            self._counts.append(0)
            if number >= len(self.lanes):
                more = np.zeros((max(8, number), 2), np.uint64)
                self.lanes = np.concatenate((self.lanes, more))
        text = _encoder.encode(requests).decode()
        if is_permanent is not None:
            text += "permanent" if is_permanent else "finite"
        # A priority of 0 is not hashed, so that digests from versions without priorities (before
        # event schema 5) stay valid.
        self.lanes[number : number + 1] = hash_text(f"{text}{priority}" if priority else text)
        return number
