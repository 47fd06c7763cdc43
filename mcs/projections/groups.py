"""The waiting and placed members of pod groups (gangs), which are placed together or not at all."""

from __future__ import annotations

from collections import Counter

from sortedcontainers import SortedList

from mcs.events.groups import Group
from mcs.projections.equivalence import QueueOrder
from mcs.projections.ledger import Ledger
from mcs.projections.placement import Placement

GroupName = tuple[str, str, str]
"""The source, namespace and name of a pod group."""
GroupKey = tuple[str, str, str, int]
"""A `GroupName`, followed by the number of one run of that group (see `group_runs`)."""


class GroupMembers:
    """The known members of one run of a pod group.

    Attributes:
        declared: The group settings that each member declares, by UID.
        waiting: The sort keys of the members that wait for a placement.
        served: The UIDs of the members that are placed or have ended.
        ended: The UIDs of the members that have ended.
        settling: The UIDs of the members that are so new that their owner may create further pods.
        owners: The number of members of each owner.
    """

    def __init__(self) -> None:
        self.declared: dict[str, Group] = {}
        self.waiting: SortedList[QueueOrder] = SortedList()
        self.served: dict[str, None] = {}
        self.ended: set[str] = set()
        self.settling: set[str] = set()
        self.owners: Counter[str] = Counter()
        self._orders: dict[str, QueueOrder] = {}
        # The creation time of each member that has a revision.
        self._created: dict[str, str] = {}

    @property
    def size(self) -> int:
        """The number of pods to place at once: the largest size that a current member declares."""
        sizes = {group.size for group in self.declared.values()}
        if len(sizes) > 1 and (outdated := self.find_outdated()):
            sizes = {group.size for uid, group in self.declared.items() if uid not in outdated}
        return max(sizes)

    @property
    def may_span_clusters(self) -> bool:
        """Whether the group may span several clusters, which requires every member to allow it."""
        return all(group.spread for group in self.declared.values())

    @property
    def is_inferred(self) -> bool:
        """Whether no member has declared the group with annotations."""
        return all(group.inferred for group in self.declared.values())

    @property
    def is_gathering(self) -> bool:
        """Whether further members may be about to appear, so that it is worth waiting for them."""
        # A member with `expected_requests`, such as a Spark driver, creates the other members only
        # after it has started. Waiting for them would be pointless.
        return bool(self.settling) and not any(
            group.expected_requests or 0 < group.expected <= len(self.declared)
            for group in self.declared.values()
        )

    @property
    def has_finished(self) -> bool:
        """Whether the run is over, so that only replacements from its own owners may join it."""
        if len(self.served) > len(self.ended) or not self.ended:
            return False
        return len(self.ended) == len(self.declared) or len(self.ended) >= self.size

    @property
    def is_partly_placed(self) -> bool:
        """Whether some members wait while others run or are about to run."""
        return bool(self.waiting) and len(self.served) > len(self.ended)

    def list_starting_together(self) -> list[str]:
        """Return the UIDs of the waiting members that would be placed in one step."""
        is_new_inferred = self.is_inferred and not self.served
        count = len(self.waiting) if is_new_inferred else max(0, self.size - len(self.served))
        return [uid for *_, uid in self.waiting.islice(0, count)]

    def list_active_placements(self, ledger: Ledger) -> list[Placement]:
        """Return the placements of the members that run or are about to run, sorted by UID."""
        placements = map(ledger.get_live_placement, sorted(self.served.keys() - self.ended))
        return [each for each in placements if each is not None and not each.deleting]

    def find_outdated(self) -> set[str]:
        """Return the UIDs of the members that a rollout of their workload is going to replace."""
        numbers: dict[tuple[str, str], int] = {}
        appeared: dict[tuple[str, str], str] = {}
        for uid, created in self._created.items():
            key = self.declared[uid].workload, self.declared[uid].revision
            numbers[key] = max(numbers.get(key, 0), self.declared[uid].revision_number)
            appeared[key] = min(appeared.get(key, created), created)
        # Older agents and some controllers provide no revision numbers. In that case, assume that
        # the revision whose first pod appeared last is current. The newest pod may still have an
        # old revision, because an old ReplicaSet still replaces its own pods.
        newest = dict(sorted(appeared, key=lambda key: (numbers[key], appeared[key], key)))
        if len(newest) == len(appeared):
            return set()
        groups = ((uid, self.declared[uid]) for uid in self._created)
        return {uid for uid, group in groups if group.revision != newest[group.workload]}

    def set_member(
        self,
        uid: str,
        group: Group,
        sort_key: QueueOrder | None,
        *,
        served: bool,
        ended: bool = False,
        settling: bool = False,
        created: str = "",
    ) -> None:
        """Add or update a member.

        Args:
            uid: The UID of the member's proxy.
            group: The group settings that the member declares.
            sort_key: Its sort key in the queue, or None if it does not wait.
            served: Whether it is placed or has ended.
            ended: Whether it has ended.
            settling: Whether it is so new that its owner may create further pods.
            created: Its creation timestamp.
        """
        self.remove(uid)
        self.declared[uid] = group
        self.owners[group.owner] += 1
        if group.revision:
            self._created[uid] = created
        if sort_key is not None:
            self.waiting.add(sort_key)
            self._orders[uid] = sort_key
        if served:
            self.served[uid] = None
        if ended:
            self.ended.add(uid)
        if settling:
            self.settling.add(uid)

    def remove(self, uid: str) -> None:
        """Remove a member from the group, if it is present."""
        group = self.declared.pop(uid, None)
        if group is None:
            return
        self.owners[group.owner] -= 1
        if not self.owners[group.owner]:
            del self.owners[group.owner]
        self._created.pop(uid, None)
        self.served.pop(uid, None)
        self.ended.discard(uid)
        self.settling.discard(uid)
        order = self._orders.pop(uid, None)
        if order is not None:
            self.waiting.remove(order)
