"""Running totals of the pod requests on each node, so that heartbeats need not sum all pods."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping

from mcs.quantities import Resources


class NodeRequestTotals:
    """The total resource requests and the number of pods on each node.

    Attributes:
        used: The sum of the requests, by node name.
        pods: The number of pods, by node name.
    """

    def __init__(self) -> None:
        self.used: dict[str, Resources] = {}
        self.pods: Counter[str] = Counter()
        # The node and requests that are counted for each delegate, by placement id.
        self._delegates: dict[str, tuple[str, Resources]] = {}

    def add_pod(self, node: str, requests: Mapping[str, int]) -> None:
        """Add a pod's requests to the totals of a node."""
        self._add(node, requests, 1)

    def remove_pod(self, node: str, requests: Mapping[str, int]) -> None:
        """Subtract a pod's requests from the totals of a node."""
        self._add(node, requests, -1)
        if not self.pods[node]:
            del self.used[node], self.pods[node]

    def set_delegate(self, placement: str, node: str, requests: Resources) -> None:
        """Count a delegate's requests on a node, replacing what was counted for it before."""
        if self._delegates.get(placement) == (node, requests):
            return
        self.remove_delegate(placement)
        self._delegates[placement] = node, requests
        self.add_pod(node, requests)

    def remove_delegate(self, placement: str) -> None:
        """Subtract a delegate's requests from the totals, if they were counted."""
        if placement in self._delegates:
            self.remove_pod(*self._delegates.pop(placement))

    def _add(self, node: str, requests: Mapping[str, int], sign: int) -> None:
        used = self.used.setdefault(node, {})
        for name, amount in requests.items():
            used[name] = used.get(name, 0) + sign * amount
            if not used[name]:
                del used[name]
        self.pods[node] += sign
