"""The order in which a cycle tries waiting pods, like the `activeQ` of kube-scheduler."""

from __future__ import annotations

import heapq
from collections.abc import Iterator

from mcs.projections.equivalence import EquivalenceClass, QueueOrder


class ActiveQueue:
    """An iterator that merges the pods of several equivalence classes by priority and age.

    A class yields its next pod only after a call of `advance`. A class whose pod does not fit
    therefore
    drops out.
    """

    def __init__(self, classes: list[EquivalenceClass]) -> None:
        self._classes = classes
        self._iterators: list[Iterator[QueueOrder]] = [iter(pods.orders) for pods in classes]
        self._heads = [(next(orders), number) for number, orders in enumerate(self._iterators)]
        heapq.heapify(self._heads)

    def __iter__(self) -> Iterator[tuple[int, EquivalenceClass, QueueOrder]]:
        """Yield the class index, the class and the sort key of each next pod."""
        while self._heads:
            order, number = heapq.heappop(self._heads)
            yield number, self._classes[number], order

    def advance(self, number: int) -> None:
        """Queue the next pod of the class with this index."""
        order = next(self._iterators[number], None)
        if order is not None:
            heapq.heappush(self._heads, (order, number))

    def requeue(self, order: QueueOrder, number: int) -> None:
        """Queue a pod again that was yielded but not tried."""
        heapq.heappush(self._heads, (order, number))
