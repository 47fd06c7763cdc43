"""Log compaction, which writes the facts that are still needed again so old events can be trimmed.

A compaction writes these events:

    compaction.started      with all known clusters
    proxy.released          again for proxies without a placement, in case an agent missed it
    placement.restated      for each placement that was decided before the start
    pod.deferred            again for each waiting pod
    compaction.completed
    scheduler.heartbeat     with a summary that refers starting agents to this compaction

It can take many cycles. Changes in the meantime are logged after its start, so a reader that begins
there misses nothing. This is the same idea as a fuzzy checkpoint in a database.

A compaction with a base snapshot is due once a day. An *extra* compaction is due when the events
about pods since the last compaction far outnumber the pods, so that agents start quickly.
"""

from __future__ import annotations

import heapq
from itertools import islice
from typing import Final

from mcs.decisions.cycle_budget import CycleBudget
from mcs.decisions.upkeep.summaries import build_summary, describe_clusters, summarize_if_due
from mcs.decisions.upkeep.withdrawals import build_release
from mcs.events.decisions import (
    CompactionCompleted,
    CompactionStarted,
    Decision,
    PlacementRestated,
    PodDeferred,
    PodPlaced,
    ProxyReleased,
    TerminationCause,
)
from mcs.events.shortening import measure_encoded_size
from mcs.names import is_virtual_node_name
from mcs.projections.placement import Placement
from mcs.projections.proxy import Proxy
from mcs.projections.state import State

EVENTS_PER_RESTATEMENT: Final = 8
"""How many events about pods make an extra compaction due, for each event that it would write.

A short-lived pod causes about this many events. A higher number would make the start of agents
slower, and a lower number would make the log larger.
"""
MAX_PLACEMENTS: Final = 500
"""The maximum number of placements, and of deferrals, that one cycle restates in about 10 ms."""
MAX_RELEASES: Final = 1000
"""The maximum number of proxy releases that a compaction writes again.

Agents apply releases at once, so few are pending.
"""
_MAX_RELEASE_BYTES: Final = 2048
"""The maximum size of a proxy release that a compaction writes again.

The release of a real pod is always smaller. Without this limit, a few huge releases could keep a
compaction from starting.
"""
_NS_PER_S: Final = 1_000_000_000


def advance_compaction(state: State, budget: CycleBudget) -> bool:
    """Start or continue a compaction if one is due, and return False if work remains."""
    compaction = state.compaction
    if not compaction.started:
        needs_base = _needs_base(state)
        if not (needs_base or _needs_extra_compaction(state)):
            summarize_if_due(state, budget)
            return True
        start = _build_start_event(state, is_extra=not needs_base)
        budget.try_add_all_decisions((start, *islice(_list_pending_releases(state), MAX_RELEASES)))
        return False
    if not _restate_placements(state, budget):
        return False
    completed = CompactionCompleted(started=compaction.started)
    if not compaction.is_full:
        return budget.try_add_decision(completed)
    if not (_restate_deferrals(state, budget) and budget.try_add_decision(completed)):
        return False
    budget.try_add_decision(build_summary(state, compaction=compaction.started))
    return True


def needs_base_snapshot(event: Decision) -> bool:
    """Return whether a decision starts a compaction up to which the log can later be trimmed."""
    return isinstance(event, CompactionStarted) and not event.is_extra


def _needs_base(state: State) -> bool:
    if state.compaction.demanded_by:
        return True
    every_ns = state.policy.compact_every_s * _NS_PER_S
    return every_ns > 0 and state.now_ns - state.compaction.since_ns >= every_ns


def _needs_extra_compaction(state: State) -> bool:
    if not (state.features.start_summaries and state.policy.compact_every_s):
        return False
    compaction, least = state.compaction, 2 * state.policy.summary_messages
    # The events of an older schema were not counted, so a long log needs a first compaction.
    if not compaction.completed_full and state.position >= least:
        return True
    restatements = len(state.ledger.placements) + state.backlog.queue.count
    return compaction.pod_events >= max(least, EVENTS_PER_RESTATEMENT * restatements)


def _build_start_event(state: State, *, is_extra: bool) -> CompactionStarted:
    return CompactionStarted(
        clusters=describe_clusters(state),
        schema=state.schema,
        erased_by=state.compaction.demanded_by,
        fair_sharing=state.policy.fair_sharing,
        grow_after_s=state.policy.grow_after_s if state.features.ungated_pods else 0,
        is_extra=is_extra,
    )


def _restate_placements(state: State, budget: CycleBudget) -> bool:
    """Restate the next placements, and return whether those were the last ones."""
    compaction = state.compaction
    ids = state.ledger.list_placement_ids_before(
        compaction.started, after=compaction.cursor, limit=MAX_PLACEMENTS
    )
    events = (_restate(state.ledger.placements[id], is_full=compaction.is_full) for id in ids)
    return all(map(budget.try_add_decision, events)) and len(ids) < MAX_PLACEMENTS


def _restate_deferrals(state: State, budget: CycleBudget) -> bool:
    """Restate the next deferrals, and return whether those were the last ones."""
    backlog, cursor = state.backlog, state.compaction.deferral_cursor
    # This cycle's decision about a pod replaces its last deferral. A placement also has another
    # subject than a deferral, so an agent could read it first.
    decisions = budget.accepted_decisions
    decided = {event.uid for event in decisions if isinstance(event, PodPlaced | PodDeferred)}
    deferred = (
        uid
        for uid, proxy in backlog.proxies.items()
        if proxy.deferred is not None and uid > cursor and uid not in decided
    )
    uids = heapq.nsmallest(MAX_PLACEMENTS, deferred)
    events = (_restate_deferral(state, backlog.proxies[uid]) for uid in uids)
    return all(map(budget.try_add_decision, events)) and len(uids) < MAX_PLACEMENTS


def _restate_deferral(state: State, proxy: Proxy) -> PodDeferred:
    return PodDeferred(
        uid=proxy.uid,
        source=proxy.source,
        namespace=proxy.namespace,
        name=proxy.name,
        reasons=state.backlog.get_recorded_verdicts(proxy),
        group=state.backlog.get_group_verdict(proxy),
        equivalence_class=proxy.deferred_class,
        recovery=state.groups.get_recovery(proxy.group_key),
        is_restated=True,
    )


def _list_pending_releases(state: State) -> list[ProxyReleased]:
    proxies = state.backlog.proxies
    uids = sorted(uid for uid, proxy in proxies.items() if proxy.released)
    releases = [
        build_release(proxies[uid], None, TerminationCause.PROXY_DELETED)
        for uid in uids
        if state.ledger.get_latest_placement(uid) is None
    ]
    if not state.features.size_limits:
        return releases
    return [event for event in releases if measure_encoded_size(event) <= _MAX_RELEASE_BYTES]


def _restate(placement: Placement, *, is_full: bool) -> PlacementRestated:
    is_virtual = is_virtual_node_name(placement.node)
    return PlacementRestated(
        placement=placement.id,
        uid=placement.uid,
        source=placement.source,
        target=placement.target,
        namespace=placement.namespace,
        name=placement.name,
        delegate=placement.delegate,
        decided=placement.decided,
        # Convert the enums to plain integers, so that this event equals its decoded copy from the
        # log.
        stage=int(placement.stage),
        intent=int(placement.intent),
        digest=placement.digest,
        reason=placement.reason,
        message=placement.message,
        grace_s=placement.grace_s,
        node=placement.node if is_virtual else "",
        seen=placement.seen,
        started=placement.started,
        deleting=placement.deleting,
        evicted=placement.evicted,
        end=placement.end,
        gang=placement.gang,
        gang_failure=placement.gang_failure,
        uses_source_services=placement.uses_source_services,
        uses_source_identity=placement.uses_source_identity,
        preferred_node=placement.preferred_node,
        avoids=placement.avoids,
        is_revoked=placement.is_revoked,
        claims=placement.claims,
        claim_uids=placement.claim_uids,
        booked_node=placement.node if is_full and not is_virtual else "",
        requests=placement.requests if is_full else {},
    )
