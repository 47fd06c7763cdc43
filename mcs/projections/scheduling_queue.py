"""The scheduling queue: the proxies that wait for a placement, by equivalence class and group.

Pods are ordered by descending priority, then by creation timestamp, then by UID.
"""

from __future__ import annotations

import heapq
from collections.abc import Mapping

import msgspec
from sortedcontainers import SortedList

from mcs.projections.changes import ChangeLog
from mcs.projections.equivalence import (
    EquivalenceClass,
    EquivalenceKey,
    QueueOrder,
    WaitingReasons,
    round_up_deadline,
)
from mcs.projections.groups import GroupKey, GroupMembers, GroupName
from mcs.projections.proxy import WAITING, Proxy

_encoder = msgspec.json.Encoder(order="sorted")


class _QueueEntry(msgspec.Struct, gc=False):
    """The place of a waiting proxy in its equivalence class.

    The garbage collector would track a tuple, so a large backlog would cause long collections.
    """

    pods: EquivalenceClass
    order: QueueOrder
    reasons: WaitingReasons | None


class SchedulingQueue:
    """The waiting proxies, indexed by equivalence class and by pod group.

    Attributes:
        classes: The equivalence classes of the waiting proxies, by key.
        groups: The members of each run of a pod group.
        runs: The same objects by the name of the group, and then by the number of the run.
        settling: The `Proxy.settles_ms` and the UID of each group member that has such a time.
        requeued: The UIDs of the group members that wait again after a placement has failed.
        partly_placed: The runs in which some members wait while others are placed.
        now_ms: The current log time, against which back-offs expire.
        namespaces: The equivalence classes of the waiting proxies, by source and namespace.
        changes: The UIDs of the proxies that have changed, or whose placement has changed.
        deferrals: The UIDs of the proxies that were deferred. A deferral adds nothing to `changes`.
    """

    def __init__(self, proxies: Mapping[str, Proxy]) -> None:
        self.classes: dict[EquivalenceKey, EquivalenceClass] = {}
        self.groups: dict[GroupKey, GroupMembers] = {}
        self.runs: dict[GroupName, dict[int, GroupMembers]] = {}
        self.settling: SortedList[tuple[int, str]] = SortedList()
        self.requeued: set[str] = set()
        self.partly_placed: set[GroupKey] = set()
        self.now_ms = 0
        self.namespaces: dict[tuple[str, str], set[EquivalenceClass]] = {}
        self.changes: ChangeLog[str] = ChangeLog()
        self.deferrals: ChangeLog[str] = ChangeLog()
        self._proxies = proxies
        self._queued: dict[str, _QueueEntry] = {}
        self._group_by_uid: dict[str, tuple[GroupKey, int]] = {}
        # A heap with the next expiry time and the UID of each proxy that is backed off.
        self._backoffs: list[tuple[int, str]] = []

    @property
    def waiting(self) -> list[QueueOrder]:
        """The sort keys of all waiting proxies, in queue order."""
        return sorted(each.order for each in self._queued.values())

    @property
    def count(self) -> int:
        """The number of waiting proxies."""
        return len(self._queued)

    def get_equivalence_class(self, uid: str) -> EquivalenceClass | None:
        """Return the equivalence class of a waiting proxy, or None if the proxy does not wait."""
        queued = self._queued.get(uid)
        return queued.pods if queued is not None else None

    def compute_equivalence_class(self, proxy: Proxy) -> EquivalenceClass:
        """Return the equivalence class in which a proxy waits or would wait."""
        key = self._build_key(proxy)
        return self.classes.get(key) or EquivalenceClass(key, proxy.requests, proxy.constraints)

    def advance_time(self, elapsed_ms: int) -> None:
        """Set the current time, and requeue the proxies whose back-offs have expired.

        `elapsed_ms` is the log time (see `State`).
        """
        self.now_ms = elapsed_ms
        while self._backoffs and self._backoffs[0][0] <= elapsed_ms:
            _, uid = entry = heapq.heappop(self._backoffs)
            # Every update of a proxy adds an entry, so skip duplicates to requeue it only once.
            if self._backoffs[:1] != [entry]:
                self._requeue(uid, self._proxies.get(uid))

    def update(self, uid: str) -> None:
        """Update the indexes after a proxy was added, changed or removed."""
        proxy = self._proxies.get(uid)
        self._requeue(uid, proxy)
        if uid in self._group_by_uid or (proxy is not None and proxy.group is not None):
            self._regroup(uid, proxy)

    def update_reasons(self, proxy: Proxy) -> None:
        """Update the indexes after a deferral, which does not change where any pod fits."""
        if (queued := self._queued.get(proxy.uid)) is not None:
            queued.pods.remove(queued.order, queued.reasons)
            self._add_to_class(queued.pods, proxy)
            self.deferrals.add(proxy.uid)

    def _requeue(self, uid: str, proxy: Proxy | None) -> None:
        """Move a proxy to its current equivalence class, or dequeue it if it does not wait."""
        self.changes.add(uid)
        queued = self._queued.pop(uid, None)
        if queued is not None and not queued.pods.remove(queued.order, queued.reasons):
            self._remove_class(queued.pods)
        if proxy is not None and proxy.is_awaiting_placement:
            key = self._build_key(proxy)
            if (known := self.classes.get(key)) is not None:
                pods = known
            else:
                pods = self.classes[key] = EquivalenceClass(key, proxy.requests, proxy.constraints)
                self.namespaces.setdefault((proxy.source, proxy.namespace), set()).add(pods)
            if pods.key.blocked:
                self._schedule_next_expiry(proxy)
            self._add_to_class(pods, proxy)

    def _add_to_class(self, pods: EquivalenceClass, proxy: Proxy) -> None:
        # A pod that has changed its class needs a new deferral, which names the new class.
        is_deferred = proxy.deferred is not None and proxy.deferred_class == pods.id
        sort_key = proxy.queue_sort_key
        reasons = pods.add(sort_key, proxy.waiting_reasons if is_deferred else None)
        if reasons is not None:
            # Pods that wait for the same reasons share one object that holds those reasons,
            # which saves memory when many pods wait.
            proxy.deferred = reasons.reasons
        self._queued[proxy.uid] = _QueueEntry(pods, sort_key, reasons)

    def _schedule_next_expiry(self, proxy: Proxy) -> None:
        # Each expiry requeues the proxy, which then schedules the following expiry.
        ends = (each.until_ms for each in proxy.backoff.values() if not each.is_permanent)
        if next_ms := min((end for end in ends if end > self.now_ms), default=0):
            heapq.heappush(self._backoffs, (next_ms, proxy.uid))

    def _remove_class(self, pods: EquivalenceClass) -> None:
        namespace = pods.key.source, pods.key.namespace
        del self.classes[pods.key]
        self.namespaces[namespace].remove(pods)
        if not self.namespaces[namespace]:
            del self.namespaces[namespace]

    def _regroup(self, uid: str, proxy: Proxy | None) -> None:
        """Add a proxy to its pod group, update it there, or remove it from the group."""
        if (before := self._group_by_uid.pop(uid, None)) is not None:
            self._leave_group(uid, *before)
        if proxy is None or proxy.group is None or not proxy.counts_as_group_member:
            return
        key = proxy.group_key
        if (members := self.groups.get(key)) is None:
            members = self.groups[key] = GroupMembers()
            self.runs.setdefault(key[:3], {})[proxy.group_run] = members
        is_waiting = uid in self._queued and not proxy.problem
        members.set_member(
            uid,
            proxy.group,
            proxy.queue_sort_key if is_waiting else None,
            served=proxy.phase is not WAITING,
            ended=proxy.ended,
            settling=bool(proxy.settles_ms),
            created=proxy.created,
        )
        if members.is_partly_placed:
            self.partly_placed.add(key)
        self._group_by_uid[uid] = key, proxy.settles_ms
        if proxy.settles_ms:
            self.settling.add((proxy.settles_ms, uid))
        if is_waiting and proxy.attempts:
            self.requeued.add(uid)

    def _leave_group(self, uid: str, key: GroupKey, settles_ms: int) -> None:
        self.settling.discard((settles_ms, uid))
        self.requeued.discard(uid)
        self.groups[key].remove(uid)
        if not self.groups[key].is_partly_placed:
            self.partly_placed.discard(key)
        if not self.groups[key].declared:
            name, run = key[:3], key[3]
            del self.groups[key], self.runs[name][run]
            if not self.runs[name]:
                del self.runs[name]

    def _build_key(self, proxy: Proxy) -> EquivalenceKey:
        blocked, tried = [], []
        for cluster, backoff in sorted(proxy.backoff.items()) if proxy.backoff else ():
            # While the source's autoscaler adds a node for the pod, clusters that have already
            # failed stay backed off. Another attempt would keep the pod from the new node.
            is_blocked = backoff.until_ms > self.now_ms or proxy.awaits_node
            if is_blocked:
                blocked.append((cluster, backoff.reason, backoff.known_objects))
            if backoff.attempt and (backoff.keeps_order or not is_blocked):
                tried.append((backoff.attempt, cluster))
        return EquivalenceKey(
            source=proxy.source,
            namespace=proxy.namespace,
            pin=proxy.pinned_to,
            shape=_encoder.encode((proxy.requests, proxy.constraints_digest or proxy.constraints)),
            blocked=tuple(blocked),
            problem=proxy.problem,
            group=f"{proxy.group.name}/{proxy.group_run}" if proxy.group else "",
            conflict=proxy.group.conflict if proxy.group else "",
            needs=proxy.needs,
            missing=proxy.missing,
            is_overdue=proxy.is_overdue,
            tried=tuple(cluster for _, cluster in sorted(tried)) if tried else (),
            shares_reasons=proxy.shares_reasons,
            awaits_node=proxy.awaits_node,
            uses_target_identity=proxy.uses_target_identity,
            deadline_s=round_up_deadline(proxy.deadline_s) if proxy.deadline_s else 0,
            expected_s=proxy.expected_s,
        )
