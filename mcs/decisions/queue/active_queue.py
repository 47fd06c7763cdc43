"""The order in which a cycle tries waiting pods, like the `activeQ` of kube-scheduler."""

from __future__ import annotations

import heapq
from collections.abc import Iterator

from mcs.projections.equivalence import EquivalenceClass, QueueOrder


class ActiveQueue:
    """An iterator that merges the pods of several equivalence classes by priority and age.

    A class yields its next pod only after a call of `enqueue_next_pod`. A class whose pod does not
    fit therefore drops out.
    """

    def __init__(self, classes: list[EquivalenceClass]) -> None:
        self._classes = classes
        self._iterators: list[Iterator[QueueOrder]] = [iter(pods.orders) for pods in classes]
        self._heads = [(next(orders), number) for number, orders in enumerate(self._iterators)]
        heapq.heapify(self._heads)

    def __iter__(self) -> Iterator[tuple[int, EquivalenceClass, QueueOrder]]:
        """Yield the waiting pods in queue order, as (class index, equivalence class, sort key)."""
        while self._heads:
            order, number = heapq.heappop(self._heads)
            yield number, self._classes[number], order

    def enqueue_next_pod(self, class_index: int) -> None:
        """Add the next waiting pod of the equivalence class with this index to the queue."""
        order = next(self._iterators[class_index], None)
        if order is not None:
            heapq.heappush(self._heads, (order, class_index))

    def requeue(self, order: QueueOrder, class_index: int) -> None:
        """Put a pod back into the queue because the cycle postponed it without trying it."""
        heapq.heappush(self._heads, (order, class_index))
