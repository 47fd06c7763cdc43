"""Folds decisions into the projections."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import assert_never

from mcs.events.decisions import (
    ClusterLost,
    ClusterRecovered,
    ClusterRemoved,
    CompactionCompleted,
    CompactionStarted,
    Decision,
    DelegateUpdated,
    GroupChanged,
    NodesReleased,
    NodesReserved,
    PlacementRestated,
    PlacementWithdrawn,
    PodDeferred,
    PodPlaced,
    PolicyActivated,
    ProxyEvicted,
    ProxyReleased,
    SchedulerClaimed,
    SchedulerHeartbeat,
    TerminationCause,
)
from mcs.names import VIRTUAL_NODE_PREFIX
from mcs.projections.backoff import NodePoolBackoffKey
from mcs.projections.failed_attempts import back_off_from_target, record_revocation, reopen_source
from mcs.projections.failed_gangs import record_gang_failure
from mcs.projections.group_records import GroupRecordsDump
from mcs.projections.groups import GroupMembers
from mcs.projections.lifetimes import PodLifetimes
from mcs.projections.node_limits import limit_stored_nodes
from mcs.projections.tables import ProjectionTables


def fold_decisions(state: ProjectionTables, events: Iterable[Decision], sequence: int) -> None:
    """Fold the decisions of one frame in order, batching consecutive `PodPlaced` events."""
    placed: list[PodPlaced] = []
    for event in events:
        if isinstance(event, PodPlaced):
            placed.append(event)
        else:
            _fold_placements(state, placed, sequence)
            placed.clear()
            fold_decision(state, event, sequence)
    _fold_placements(state, placed, sequence)
    state.last_cycle_ms = state.elapsed_ms if state.features.whole_queue else 0


def _fold_placements(state: ProjectionTables, events: Sequence[PodPlaced], sequence: int) -> None:
    """Fold a batch of `PodPlaced` events into the ledger, the inventory and the proxy table.

    Each table receives the whole batch before the next table does. This takes a quarter less time
    than folding one placement at a time, because the code for a single table fits into the
    processor's caches.
    """
    for event in events:
        state.ledger.apply(event, sequence=sequence, elapsed_ms=state.elapsed_ms)
    for event in events:
        if event.node:
            place = (event.target, event.node)
            state.inventory.allocate(event.placement, *place, event.requests, booking=True)
    for event in events:
        state.backlog.mark_placed(event.uid)


def fold_decision(state: ProjectionTables, event: Decision, sequence: int) -> None:
    """Fold one decision into the projections."""
    # The most frequent events come first, because the cases are tested in order.
    match event:
        case PodPlaced():
            _fold_placements(state, (event,), sequence)
        case SchedulerClaimed():
            state.term = event.term
            state.claim = event.id
            state.scheduler_build = event.version if state.features.recorded_builds else ""
        case SchedulerHeartbeat():
            if event.summary is not None:
                state.compaction.summarized = sequence + state.observed.sequence
        case PolicyActivated():
            _activate(state, event)
        case PodDeferred(is_restated=True):
            state.compaction.deferral_cursor = event.uid
        case PodDeferred():
            state.backlog.record_waiting_reasons(
                event.uid, event.reasons, event.group, event.equivalence_class
            )
        case GroupChanged():
            _change_group(state, event, sequence)
        case NodesReserved() | NodesReleased():
            _fold_node_reservation(state, event)
        case PlacementWithdrawn():
            _withdraw(state, event)
        case DelegateUpdated():
            state.ledger.apply(event)
            state.backlog.refresh_phase_and_indexes(event.uid)
        case ProxyEvicted():
            _evict(state, event)
        case ProxyReleased():
            state.ledger.apply(event)
            state.inventory.cancel_booking(event.placement)
            state.backlog.release(event.uid)
        case ClusterLost() | ClusterRecovered():
            state.membership.apply_decision(event)
        case ClusterRemoved():
            state.membership.apply_decision(event)
            state.inventory.remove_cluster(event.cluster)
            state.objects.remove_cluster(event.cluster)
            state.rests.remove_cluster(event.cluster)
            state.exempted_ms.pop(event.cluster, None)
            state.exempted_uids.pop(event.cluster, None)
            state.lifetimes.remove_cluster(event.cluster)
            state.ledger.mark_target_removed(event.cluster)
            state.backlog.remove_cluster(event.cluster, state.observed.sequence + 1)
        case _:
            _fold_compaction(state, event, sequence)


def _fold_compaction(
    state: ProjectionTables,
    event: CompactionStarted | PlacementRestated | CompactionCompleted,
    sequence: int,
) -> None:
    match event:
        case PlacementRestated():
            # During a compaction, the scheduler writes existing placements to the log again. The
            # ledger already contains this placement and needs no update. Only record how far the
            # compaction has progressed.
            state.compaction.cursor = event.placement
        case CompactionStarted():
            is_full = state.features.start_summaries
            state.compaction.record_start(event, sequence, state.now_ns, is_full=is_full)
            if not is_full:
                state.backlog.forget_waiting_reasons_for_agents()
        case CompactionCompleted():
            state.compaction.record_completion()
        case _:
            assert_never(event)


def _change_group(state: ProjectionTables, event: GroupChanged, sequence: int) -> None:
    key = (event.source, event.namespace, event.group, event.run)
    members = state.backlog.queue.groups.get(key) or GroupMembers()
    size = len(members.waiting) + len(members.list_active_placements(state.ledger))
    state.groups.apply(event, sequence, size, state.elapsed_ms)
    if event.recovery is not None:
        for uid in list(members.declared):
            reopen_source(state, uid)
    # The waiting members need a new deferral, which shows the group's new state to their users.
    for *_, uid in list(members.waiting):
        state.backlog.forget_waiting_reasons(uid)


def _fold_node_reservation(state: ProjectionTables, event: NodesReserved | NodesReleased) -> None:
    if isinstance(event, NodesReserved):
        state.node_reservations[event.uid] = event
        if event.is_exempt:
            _record_exemption(state, event)
        if state.features.pod_lifetimes:
            now_s = state.now_ns // 1_000_000_000
            state.lifetimes.record_reservation(event, state.inventory, now_s)
    else:
        state.node_reservations.pop(event.uid, None)
        if event.stalls:
            state.backlog.pause_reservations(event)
    # A reservation changes where other waiting pods fit.
    state.backlog.queue.changes.add(event.uid)


def _record_exemption(state: ProjectionTables, event: NodesReserved) -> None:
    state.exempted_ms[event.source] = state.elapsed_ms
    if state.features.single_exemptions and (holder := state.backlog.proxies.get(event.uid)):
        members = state.backlog.queue.groups.get(holder.group_key) if holder.group else None
        others = members.list_starting_together() if members else ()
        state.exempted_uids[event.source] = sorted({event.uid, *others})


def _evict(state: ProjectionTables, event: ProxyEvicted) -> None:
    placement = state.ledger.placements.get(event.placement)
    if placement is not None and event.reason is TerminationCause.CANNOT_START:
        # Back off from the target, or the replacement pod would be sent to the same node.
        back_off_from_target(state, placement)
    state.ledger.mark_evicted(event.placement)
    state.backlog.mark_ended(event.uid)


def _withdraw(state: ProjectionTables, event: PlacementWithdrawn) -> None:
    placement = state.ledger.apply(event)
    pool = state.inventory.get_pool_to_scale_up(event.placement)
    if pool and placement is not None and event.reason is TerminationCause.CANNOT_START:
        is_refused = placement.seen is not None and placement.seen.refused
        if not (is_refused and state.inventory.prospects.is_tailored_to_pods(event.target, pool)):
            state.back_off(NodePoolBackoffKey(event.target, pool), placement.problem)
    proxy, failure = state.backlog.proxies.get(event.uid), event.gang_failure
    if proxy is not None and failure is not None and failure.evicts:
        record_gang_failure(state, proxy, event.target, failure.problem)
        state.groups.record_eviction(proxy.group_key, state.elapsed_ms)
    if placement is not None and event.is_revoked:
        record_revocation(state, placement)
    state.backlog.note_placement_change(event.uid)
    if event.node:
        state.backlog.pin_to_target(event.uid, event.node.removeprefix(VIRTUAL_NODE_PREFIX))
    state.backlog.refresh_phase_and_indexes(event.uid, changed=False)


def _activate(state: ProjectionTables, event: PolicyActivated) -> None:
    state.policy = event.policy
    state.rules = event.rules
    state.outdated = state.is_schema_outdated(event.schema)
    state.schema = event.schema
    state.scheduler_build = event.version if state.features.recorded_builds else ""
    if state.features.size_limits:
        limit_stored_nodes(state.inventory)
    # After a rollback to an older scheduler, drop the parts of the state that the older version
    # does not track, so that both versions compute the same digest.
    if not state.features.delayed_delegates:
        state.rests.known.clear()
        state.ledger.clear_creation_errors()
    if not state.features.autoscaling:
        state.inventory.prospects.remove_cluster("")
    if not state.features.shared_reasons:
        state.backlog.stop_sharing()
    if not state.features.group_recovery:
        state.groups.restore(GroupRecordsDump())
    if not state.features.pod_lifetimes:
        state.lifetimes = PodLifetimes()
    if not state.features.recorded_builds:
        for name in state.membership.members:
            state.membership.record_build(name, "")
    if not state.features.start_summaries:
        state.compaction.forget_start_summaries()
