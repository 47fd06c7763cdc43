"""The pods that a cycle still has to try, like the `activeQ` of kube-scheduler."""

from __future__ import annotations

import heapq
from collections.abc import Iterator
from typing import Any

import msgspec

from mcs.decisions.queue.order import PodQueue, Rank
from mcs.projections.equivalence import EquivalenceClass, QueueOrder


class Turn(msgspec.Struct, gc=False):
    """A pod's entry in the queue, which gives the pod one attempt to be placed.

    `following` yields the sort keys of the later pods in the same equivalence class.
    """

    rank: Rank
    uid: str
    pods: EquivalenceClass
    following: Iterator[QueueOrder]


class ActiveQueue:
    """A queue that merges the pods of several equivalence classes by their rank.

    The queue holds one pod of each class at a time, and `enqueue_next_pod` adds the next pod after
    a placement. If a pod does not fit, the rest of its class is therefore skipped.
    """

    def __init__(self, order: PodQueue) -> None:
        self._get_rank = order.get_rank
        # Each entry of this heap holds the parts of a rank, followed by the `Turn`. Flat tuples are
        # compared twice as fast as nested tuples.
        self._turns: list[tuple[Any, ...]] = []
        self._added: set[EquivalenceClass] = set()
        # The rank of the furthest pod that this cycle has reached in the queue, or None after the
        # end of the queue.
        self._position: Rank | None = ()

    def add(self, pods: EquivalenceClass) -> None:
        """Add the first pod of a class to the queue.

        Do nothing if the class was added before, or if the cycle has already passed the pod's rank.
        """
        if pods not in self._added:
            self._added.add(pods)
            following = iter(pods.orders)
            key = next(following)
            if not self.has_passed(rank := self._get_rank(key)):
                self._push(Turn(rank, key[2], pods, following))

    def get_next_rank(self) -> Rank | None:
        """Return the queue position of the next pod, or None if the queue is empty."""
        return self._turns[0][:-1] if self._turns else None

    def pop(self) -> Turn | None:
        """Remove and return the next pod's entry, or return None at the end of the queue."""
        if not self._turns:
            self._position = None
            return None
        turn: Turn = heapq.heappop(self._turns)[-1]
        if self._position is not None and turn.rank > self._position:
            self._position = turn.rank
        return turn

    def advance(self, rank: Rank) -> None:
        """Move the cycle's queue position forward to `rank`, so that earlier pods are not added."""
        if self._position is not None and rank > self._position:
            self._position = rank

    def has_passed(self, rank: Rank) -> bool:
        """Return whether the cycle has reached or passed the queue position `rank`."""
        return self._position is None or rank <= self._position

    def enqueue_next_pod(self, turn: Turn) -> None:
        """Add the pod that follows a placed pod in its equivalence class."""
        key = next(turn.following, None)
        if key is not None:
            self._push(Turn(self._get_rank(key), key[2], turn.pods, turn.following))

    def requeue(self, turn: Turn) -> None:
        """Put a pod back into the queue because the cycle has postponed it."""
        self._push(turn)

    def _push(self, turn: Turn) -> None:
        heapq.heappush(self._turns, (*turn.rank, turn))
