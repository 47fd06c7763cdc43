"""The waiting and placed members of pod groups (gangs), which are placed together or not at all."""

from __future__ import annotations

from sortedcontainers import SortedList

from mcs.events.groups import Group
from mcs.projections.equivalence import QueueOrder

GroupKey = tuple[str, str, str]
"""The source, namespace and name of a pod group."""


class GroupMembers:
    """The known members of one pod group.

    Attributes:
        declared: The group settings that each member declares, by UID.
        waiting: The sort keys of the members that wait for a placement.
        served: The UIDs of the members that are placed or have ended.
    """

    def __init__(self) -> None:
        self.declared: dict[str, Group] = {}
        self.waiting: SortedList[QueueOrder] = SortedList()
        self.served: dict[str, None] = {}
        self._orders: dict[str, QueueOrder] = {}

    @property
    def size(self) -> int:
        """The number of pods to place at once, which is the largest size that a member declares."""
        return max(group.size for group in self.declared.values())

    @property
    def may_span_clusters(self) -> bool:
        """Whether the group may span several clusters, which requires every member to allow it."""
        return all(group.spread for group in self.declared.values())

    def set_member(
        self, uid: str, group: Group, sort_key: QueueOrder | None, *, served: bool
    ) -> None:
        """Add or update a member.

        Args:
            uid: The UID of the member's proxy.
            group: The group settings that the member declares.
            sort_key: Its sort key in the queue, or None if it does not wait.
            served: Whether it is placed or has ended.
        """
        self.remove(uid)
        self.declared[uid] = group
        if sort_key is not None:
            self.waiting.add(sort_key)
            self._orders[uid] = sort_key
        if served:
            self.served[uid] = None

    def remove(self, uid: str) -> None:
        """Remove a member from the group, if it is present."""
        self.declared.pop(uid, None)
        self.served.pop(uid, None)
        order = self._orders.pop(uid, None)
        if order is not None:
            self.waiting.remove(order)
