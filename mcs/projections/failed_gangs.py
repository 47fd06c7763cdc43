"""Remembers in which clusters a gang started only in part, for the pods that replace its members.

A pod records its own failed attempts in `Proxy.backoff`. That is not enough for a gang, because a
controller such as JobSet replaces all pods of the gang after one of them was evicted.
"""

from __future__ import annotations

from typing import Final

import msgspec

from mcs.projections.groups import GroupName
from mcs.projections.proxy import Backoff, Proxy
from mcs.projections.tables import ProjectionTables

MAX_GANGS: Final = 256
"""The most gangs whose failures are remembered. The oldest entry is dropped first."""
REMEMBER_MS: Final = 3_600_000
"""How long a failure still affects new members after its back-off has expired."""


def record_gang_failure(state: ProjectionTables, member: Proxy, cluster: str, reason: str) -> None:
    """Back a gang off from a cluster. Further calls during that back-off have no effect."""
    name, now_ms, policy = member.group_key[:3], state.elapsed_ms, state.policy
    failures = _get_recent_failures(state, name)
    previous = failures.get(cluster)
    if previous is not None and previous.until_ms > now_ms:
        return
    # The evicted members need some time to terminate, so the back-off is longer than a pod's.
    first_ms = (policy.stuck_after_s + policy.backoff_s) * 1000
    failures[cluster] = Backoff.create_next(
        *(previous, now_ms, reason, (first_ms, max(first_ms, policy.backoff_max_s * 1000))),
        known_objects=state.objects.get_last_change_sequence(cluster, member.namespace),
    )
    state.failed_gangs.pop("/".join(name), None)
    state.failed_gangs["/".join(name)] = failures
    if len(state.failed_gangs) > MAX_GANGS:
        del state.failed_gangs[next(iter(state.failed_gangs))]


def inherit_gang_failures(state: ProjectionTables, member: Proxy) -> None:
    """Give a new member the back-offs of its gang, as if it had failed in those clusters itself."""
    failures = _get_recent_failures(state, member.group_key[:3])
    oldest_first = sorted(
        failures, key=lambda name: failures[name].until_ms - failures[name].wait_ms
    )
    # Negative attempt numbers put these failures before the member's own attempts.
    for attempt, cluster in enumerate(oldest_first, -len(oldest_first)):
        member.backoff[cluster] = msgspec.structs.replace(
            failures[cluster], attempt=attempt, keeps_order=state.features.failover
        )


def _get_recent_failures(state: ProjectionTables, name: GroupName) -> dict[str, Backoff]:
    return {
        cluster: backoff
        for cluster, backoff in sorted(state.failed_gangs.get("/".join(name), {}).items())
        if state.elapsed_ms < backoff.until_ms + REMEMBER_MS
    }
