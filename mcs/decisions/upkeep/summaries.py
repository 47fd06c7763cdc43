"""Summaries of the federation, after which a starting agent reads heartbeats and joins.

Heartbeats are most of the messages in a log, and an agent needs only the newest ones. The interval
of the summaries is a number of messages, because that number is what a start costs.
"""

from __future__ import annotations

from typing import Final

from mcs.decisions.cycle_budget import CycleBudget
from mcs.events.decisions import SchedulerHeartbeat
from mcs.events.summaries import FederationSummary, KnownCluster
from mcs.projections.membership import ClusterMember
from mcs.projections.state import State

# A summary grows with the number of clusters. So does its interval, which keeps the summaries at a
# few percent of the heartbeats' size.
_MESSAGES_PER_CLUSTER: Final = 10


def summarize_if_due(state: State, budget: CycleBudget) -> None:
    """Add a summary if the log has grown enough since the last one."""
    policy = state.policy
    if not (state.features.start_summaries and policy.compact_every_s):
        return
    interval = policy.summary_messages + _MESSAGES_PER_CLUSTER * len(state.membership.members)
    if state.position - state.compaction.summarized >= interval:
        budget.try_add_decision(build_summary(state, compaction=state.compaction.completed_full))


def build_summary(state: State, *, compaction: int) -> SchedulerHeartbeat:
    """Build the decision that summarizes the federation and refers agents to a compaction."""
    summary = FederationSummary(
        clusters=describe_clusters(state),
        schema=state.schema,
        grow_after_s=state.policy.grow_after_s,
        fair_sharing=state.policy.fair_sharing,
        compaction=compaction,
    )
    return SchedulerHeartbeat(summary=summary)


def describe_clusters(state: State) -> tuple[KnownCluster, ...]:
    """Return all clusters that have ever joined, sorted by name."""
    members = state.membership.members
    return tuple(_describe_cluster(members[name]) for name in sorted(members))


def _describe_cluster(member: ClusterMember) -> KnownCluster:
    return KnownCluster(
        name=member.name,
        uid=member.uid,
        key=member.key,
        epoch=member.epoch,
        roles=member.roles,
        kubernetes=member.version,
        lost=member.lost,
        removed=member.removed,
    )
