"""What pods use of each node, as a running sum: a heartbeat must not add up 20,000 pods."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping

from mcs.quantities import Resources


class NodeUsage:
    """``used`` and ``pods``: the requests and the number of the pods on each node, by its name."""

    def __init__(self) -> None:
        self.used: dict[str, Resources] = {}
        self.pods: Counter[str] = Counter()
        self._delegates: dict[str, tuple[str, Resources]] = {}  # node and requests, by placement

    def take(self, node: str, requests: Mapping[str, int]) -> None:
        """Add a pod with ``requests`` to ``node``."""
        self._add(node, requests, 1)

    def free(self, node: str, requests: Mapping[str, int]) -> None:
        """Remove a pod with ``requests`` from ``node``."""
        self._add(node, requests, -1)
        if not self.pods[node]:
            del self.used[node], self.pods[node]

    def set_delegate(self, placement: str, node: str, requests: Resources) -> None:
        """Count a delegate with ``requests`` on ``node``, in place of what it used before."""
        if self._delegates.get(placement) == (node, requests):
            return
        self.remove_delegate(placement)
        self._delegates[placement] = node, requests
        self.take(node, requests)

    def remove_delegate(self, placement: str) -> None:
        """Stop counting a delegate."""
        if placement in self._delegates:
            self.free(*self._delegates.pop(placement))

    def _add(self, node: str, requests: Mapping[str, int], sign: int) -> None:
        used = self.used.setdefault(node, {})
        for name, amount in requests.items():
            used[name] = used.get(name, 0) + sign * amount
        self.pods[node] += sign
