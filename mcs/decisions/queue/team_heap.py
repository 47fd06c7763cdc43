"""A heap for the fair order, in which one placement changes the ranks of all pods of a team."""

from __future__ import annotations

import heapq
from collections import defaultdict
from collections.abc import Callable
from typing import Generic

from mcs.decisions.queue.order import Rank, RankHeap, T
from mcs.projections.equivalence import QueueOrder


class TeamHeap(Generic[T]):
    """A `RankHeap` that keeps an inner heap for each team, and compares only their first items.

    Ranks may rise while their items are in the heap, but must never fall.

    Args:
        get_team: The function that returns the name of a pod's team.
        create_heap: The function that creates the inner heap of a team.
        add_share: The function that converts a rank within a team to a rank among all teams. For
            the rank `()`, it must return a lower bound for all ranks of the team.
    """

    def __init__(
        self,
        get_team: Callable[[QueueOrder], str],
        create_heap: Callable[[str], RankHeap[T]],
        add_share: Callable[[str, Rank], Rank],
    ) -> None:
        self._get_team, self._create_heap, self._add_share = get_team, create_heap, add_share
        self._heaps: dict[str, RankHeap[T]] = {}
        # Most teams never get a turn in a full fleet, so a team's items are sorted on demand.
        self._unsorted: defaultdict[str, list[tuple[QueueOrder, T]]] = defaultdict(list)
        # `_bounds` is a heap of teams, ordered by a lower bound for the ranks of their items.
        # `_entries` holds each team's current entry, so that `peek` can discard older entries.
        self._bounds: list[tuple[Rank, str]] = []
        self._entries: dict[str, tuple[Rank, str]] = {}

    def push(self, sort_key: QueueOrder, item: T) -> None:
        """Add the item of the pod with this `Proxy.queue_sort_key`."""
        team = self._get_team(sort_key)
        if team not in self._unsorted:
            entry = self._entries[team] = self._add_share(team, ()), team
            heapq.heappush(self._bounds, entry)
        self._unsorted[team].append((sort_key, item))

    def peek(self) -> tuple[Rank, T] | None:
        """Return the first item and its current rank, or None if there are no items."""
        bounds = self._bounds
        while bounds:
            team = bounds[0][1]
            first = self._sort(team).peek() if self._entries[team] is bounds[0] else None
            if first is None:
                heapq.heappop(bounds)
                continue
            entry = self._entries[team] = self._add_share(team, first[0]), team
            heapq.heapreplace(bounds, entry)
            if bounds[0] is entry:
                return entry[0], first[1]
        return None

    def pop(self) -> tuple[Rank, T] | None:
        """Remove and return the first item with its rank, or return None if there are no items."""
        if (first := self.peek()) is not None:
            self.drop_peeked()
        return first

    def drop_peeked(self) -> None:
        """Remove the item that `peek` has just returned."""
        heap = self._heaps[self._bounds[0][1]]
        # `pop` would compute the ranks of an inner team heap a second time.
        if isinstance(heap, TeamHeap):
            heap.drop_peeked()
        else:
            heap.pop()

    def _sort(self, team: str) -> RankHeap[T]:
        if (heap := self._heaps.get(team)) is None:
            heap = self._heaps[team] = self._create_heap(team)
        for sort_key, item in self._unsorted.pop(team, ()):
            heap.push(sort_key, item)
        return heap
