"""The order of the waiting pods, which placement, reservations and all displays follow."""

from __future__ import annotations

from typing import Any

from mcs.projections.equivalence import QueueOrder
from mcs.projections.state import State

Rank = tuple[Any, ...]
"""The place of a pod in the queue, where a lower rank comes first.

All ranks have the same length, and no two pods have the same rank.
"""


class PodQueue:
    """The waiting pods of one state, by descending priority and then by age.

    For another order, override `get_rank` and `get_version`, and set `QUEUE`. The pods of one
    equivalence class, and the members of one group, must keep their order among themselves.
    """

    def __init__(self, state: State) -> None:
        self.state = state

    def get_rank(self, sort_key: QueueOrder) -> Rank:
        """Return the rank of the waiting or placed pod with this `Proxy.queue_sort_key`."""
        return sort_key

    def get_version(self) -> object:
        """Return a value that changes whenever the order could change without any pod changing."""
        return None

    def list_uids(self) -> list[str]:
        """Return the UIDs of all waiting pods, beginning with the head of the queue."""
        return [key[2] for key in sorted(self.state.backlog.queue.waiting, key=self.get_rank)]


QUEUE: type[PodQueue] = PodQueue
"""The order that the scheduler uses."""


def create_queue(state: State) -> PodQueue:
    """Return the queue of a state. It is valid until the state changes."""
    return QUEUE(state)
