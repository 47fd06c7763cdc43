"""Assigns each member of a pod group to a run, so that every run is all or nothing on its own.

Users reuse group names, for example in a CronJob. The pods that must start together are therefore
not all pods with one group name, but the pods of one *run*. A new member joins:

1. the run that has another pod of the same owner, because the member is a replacement or an
   additional pod
2. or else the newest run that has not finished, unless that run belongs to another owner of the
   same kind
3. or else a new run.

The first pods of two Jobs do not show whether the Jobs are two runs, or two parts of one gang such
as a launcher and its workers. The Jobs therefore begin as separate runs. Runs that are still
incomplete after `SETTLE_MS` are merged.

The name of an inferred group identifies its workload, so such a group has only one run. Its first
members wait briefly for further members, so that the scheduler can choose a cluster for them all.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from mcs.events.groups import Group
from mcs.projections.backlog import ProxyTable
from mcs.projections.groups import GroupMembers
from mcs.projections.proxy import Proxy

SETTLE_MS: Final = 5000
"""The time without a new member after which an owner is assumed to have created all of its pods."""

GATHER_MS: Final = 2000
"""The equivalent of `SETTLE_MS` for an inferred group that does not state its number of pods."""

MAX_GATHER_MS: Final = 10_000
"""The longest wait for further members of an inferred group.

It must be well below `local_wait.NO_DECISION_S`, after which an agent starts the pods by itself.
"""

REPLICA_CONTROLLERS: Final = frozenset({"ReplicaSet", "ReplicationController", "StatefulSet"})
"""The owner kinds whose pods never finish, and are replaced one after another."""

_KINDS_WITHOUT_RUNS: Final = REPLICA_CONTROLLERS | {""}
"""The owner kinds that do not separate runs, because one gang often has several such owners.

The empty string stands for pods without an owner.
"""


def choose_run(runs: Mapping[int, GroupMembers], group: Group) -> int:
    """Return the number of the run that a new member joins.

    Args:
        runs: The existing runs of the member's group, by number.
        group: The group settings that the member declares.
    """
    if group.inferred:
        return 0
    newest_first = sorted(runs, reverse=True)
    unfinished = [number for number in newest_first if not runs[number].has_finished]
    if group.size == 1 and unfinished:
        # This pod does not wait for other pods, and only has to run in the same cluster.
        newest_first = unfinished
    for number in newest_first:
        if group.owner and group.owner in runs[number].owners:
            return number
    for number in unfinished:
        if group.size == 1 or not _belongs_to_rival(runs[number], group):
            return number
    return max(runs, default=-1) + 1


def join_run(backlog: ProxyTable, proxy: Proxy, run: int) -> None:
    """Move a proxy that was just reported for the first time to the run that was chosen for it."""
    assert proxy.group is not None, "only a member of a group has a run"
    proxy.group_run = run
    if proxy.group.inferred:
        _start_gathering(backlog, proxy, proxy.group)
    elif proxy.group.size > 1 and proxy.group.owner_kind not in _KINDS_WITHOUT_RUNS:
        proxy.settles_ms = backlog.queue.now_ms + SETTLE_MS
    backlog.refresh_phase_and_indexes(proxy.uid)


def stop_gathering(backlog: ProxyTable) -> None:
    """End the wait of all inferred groups, for a simulation whose clock jumps between events."""
    for _, uid in list(backlog.queue.settling):
        if backlog.proxies[uid].is_in_inferred_group:
            backlog.proxies[uid].settles_ms = 0
            backlog.refresh_phase_and_indexes(uid)


def _start_gathering(backlog: ProxyTable, proxy: Proxy, group: Group) -> None:
    """Let a new member of an inferred group wait for further members, unless a member runs."""
    members, now_ms = backlog.queue.groups.get(proxy.group_key), backlog.queue.now_ms
    if members is None or len(members.served) > len(members.ended):
        return
    # Use the queue's order, because a restore from a snapshot can change the order of `declared`.
    others = (uid for *_, uid in members.waiting if uid != proxy.uid)
    earlier = backlog.proxies.get(next(others, ""))
    proxy.gathers_until_ms = earlier.gathers_until_ms if earlier else now_ms + MAX_GATHER_MS
    wait_ms = SETTLE_MS if group.expected else GATHER_MS
    if proxy.gathers_until_ms > now_ms:
        proxy.settles_ms = min(now_ms + wait_ms, proxy.gathers_until_ms)


def merge_incomplete_runs(backlog: ProxyTable) -> None:
    """Merge the runs whose owners have stopped creating pods before the runs were complete."""
    queue = backlog.queue
    while queue.settling and queue.settling[0][0] <= queue.now_ms:
        proxy = backlog.proxies[queue.settling[0][1]]
        proxy.settles_ms = 0
        backlog.refresh_phase_and_indexes(proxy.uid)
        members = queue.groups[proxy.group_key]
        if members.settling or members.served or len(members.declared) >= members.size:
            continue
        runs = queue.runs[proxy.group_key[:3]]
        kinds = {group.owner_kind for group in members.declared.values()}
        partners = (
            number
            for number, other in runs.items()
            if other is not members
            and not (other.settling or other.has_finished)
            and not any(_is_filled_by(other, kind) for kind in kinds)
        )
        if (partner := max(partners, default=None)) is not None:
            for uid in list(members.declared):
                backlog.proxies[uid].group_run = partner
                backlog.refresh_phase_and_indexes(uid)


def _belongs_to_rival(members: GroupMembers, newcomer: Group) -> bool:
    """Return whether a run may belong to another owner of the same kind as the newcomer's owner."""
    kind = newcomer.owner_kind
    if not _count_pods_by_owner(members, kind):
        return False
    return len(members.declared) < members.size or _is_filled_by(members, kind)


def _is_filled_by(members: GroupMembers, kind: str) -> bool:
    """Return whether owners of this kind provide enough pods to complete a run.

    The pods of several owners add up only if the run has no other members. For example, several
    small Jobs that have joined a Ray cluster as its clients do not fill its run.
    """
    counts = _count_pods_by_owner(members, kind)
    total = sum(counts)
    return (total if total == len(members.declared) else max(counts, default=0)) >= members.size


def _count_pods_by_owner(members: GroupMembers, kind: str) -> list[int]:
    """Count the members per owner of this kind. Return [] for `_KINDS_WITHOUT_RUNS`."""
    if kind in _KINDS_WITHOUT_RUNS:
        return []
    return [count for owner, count in members.owners.items() if owner.startswith(f"{kind}/")]
