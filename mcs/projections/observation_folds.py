"""Folds the observations of clusters into the projections.

A fold returns a text if it skips its event. These texts enter the state digest, so their wording
must not change.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any, Final, assert_never

from mcs.errors import BadName
from mcs.events import subjects
from mcs.events.features import get_features
from mcs.events.frames import ObservationFrame
from mcs.events.node_pools import NodePoolGone, NodePoolObserved
from mcs.events.observations import (
    ClusterHeartbeat,
    ClusterJoined,
    ClusterLeft,
    DelegateConnected,
    DelegateDelayed,
    DelegateGone,
    DelegateObserved,
    DelegateRejected,
    DelegateReported,
    NodeGone,
    NodeObserved,
    ObjectGone,
    ObjectObserved,
    Observation,
    OperatorCommanded,
    PodGone,
    PodObserved,
    PodsObserved,
    ProxyDeleting,
    ProxyGone,
    ProxyObserved,
    ResyncCompleted,
    ResyncStarted,
    Ticked,
    VirtualNodeObserved,
)
from mcs.events.shortening import MAX_RESOURCES
from mcs.names import split_placement_id
from mcs.projections.backoff import NodePoolBackoffKey, TargetBackoffKey
from mcs.projections.failed_attempts import record_failed_attempt
from mcs.projections.failed_gangs import inherit_gang_failures
from mcs.projections.group_runs import choose_run, join_run
from mcs.projections.ledger import DelegateEvent
from mcs.projections.node_limits import limit_node_report, limit_pod_requests
from mcs.projections.placement import ENDED, Placement
from mcs.projections.prospective_nodes import is_prospective_node
from mcs.projections.tables import ProjectionTables

ProxyEvent = ProxyObserved | ProxyDeleting | ProxyGone
Fold = Callable[[ProjectionTables, ObservationFrame, int, Any], str | None]


def _fold_node(
    state: ProjectionTables, frame: ObservationFrame, resync: int, event: NodeObserved
) -> str | None:
    # Kubernetes allows no such names, and the scheduler would mistake them for "no node" or for a
    # node that an autoscaler can add.
    is_ambiguous = not event.name or is_prospective_node(event.name)
    node = limit_node_report(event) if state.features.size_limits else event
    if node is None or (is_ambiguous and state.features.checked_node_names):
        return "invalid node name"
    state.inventory.observe_node(frame.cluster, node, resync)
    return None


def _fold_node_gone(
    state: ProjectionTables, frame: ObservationFrame, _: int, event: NodeGone
) -> None:
    state.inventory.drop_node(frame.cluster, event.name)


def _fold_pool(
    state: ProjectionTables, frame: ObservationFrame, resync: int, event: NodePoolObserved
) -> str | None:
    pool = limit_node_report(event) if state.features.size_limits else event
    if pool is None:
        return "invalid node pool name"
    if state.features.autoscaling:
        state.inventory.prospects.observe(frame.cluster, pool, resync)
    return None


def _fold_pool_gone(
    state: ProjectionTables, frame: ObservationFrame, _: int, event: NodePoolGone
) -> None:
    state.inventory.prospects.drop(frame.cluster, event.name)


def _fold_pod(
    state: ProjectionTables, frame: ObservationFrame, resync: int, event: PodObserved
) -> None:
    state.inventory.observe_pod(
        frame.cluster,
        event.uid,
        event.node,
        event.requests,
        resync,
        priority=event.priority,
        is_permanent=event.is_permanent,
        namespace=event.namespace,
        report_sequence=state.observed.sequence,
    )


def _fold_pods(
    state: ProjectionTables, frame: ObservationFrame, resync: int, event: PodsObserved
) -> str | None:
    if not event.fits:
        return "columns of different lengths"
    state.inventory.observe_pods(frame.cluster, event, resync, state.observed.sequence)
    return None


def _fold_pod_gone(
    state: ProjectionTables, frame: ObservationFrame, _: int, event: PodGone
) -> None:
    state.inventory.drop_pod(frame.cluster, event.uid)


def _fold_object(
    state: ProjectionTables, frame: ObservationFrame, resync: int, event: ObjectObserved
) -> None:
    state.objects.observe(frame.cluster, event, resync, state.observed.sequence)


def _fold_object_gone(
    state: ProjectionTables, frame: ObservationFrame, _: int, event: ObjectGone
) -> None:
    state.objects.drop(frame.cluster, event)


def _fold_heartbeat(
    state: ProjectionTables, frame: ObservationFrame, _: int, event: ClusterHeartbeat
) -> str | None:
    if event.decision.sequence > state.decided.sequence:
        return "heartbeat that names a decision which is not in the log"
    state.membership.record_heartbeat(frame.cluster, event)
    return None


def _fold_cluster_joined(
    state: ProjectionTables, frame: ObservationFrame, _: int, event: ClusterJoined
) -> None:
    if state.features.recorded_builds:
        state.membership.record_build(frame.cluster, event.version)


def _fold_cluster_left(
    state: ProjectionTables, frame: ObservationFrame, _: int, __: ClusterLeft
) -> None:
    state.membership.record_agent_shutdown(frame.cluster)


def _fold_virtual_node(
    state: ProjectionTables, frame: ObservationFrame, _: int, event: VirtualNodeObserved
) -> None:
    state.membership.cordon_virtual_node(frame.cluster, event.target, cordoned=event.cordoned)
    is_tainted = event.out_of_service and event.present and state.features.failover
    state.membership.record_out_of_service(frame.cluster, event.target, is_tainted=is_tainted)


def _fold_resync_started(
    state: ProjectionTables, frame: ObservationFrame, _: int, __: ResyncStarted
) -> None:
    state.membership.start_resync(frame.cluster, frame.channel, state.observed.sequence)


def _fold_resync_completed(
    state: ProjectionTables, frame: ObservationFrame, resync: int, event: ResyncCompleted
) -> None:
    source, channel = frame.cluster, frame.channel
    if not state.membership.complete_resync(source, channel, event.started):
        return
    if channel == subjects.CAPACITY:
        state.inventory.remove_unlisted(source, resync)
        state.objects.remove_unlisted(source, resync)
    elif channel == subjects.PROXY:
        omits_local_pods = state.features.local_pods and not get_features(frame.schema).local_pods
        state.backlog.complete_resync(source, resync, outdated=omits_local_pods)


def _ignore(*_: object) -> None:
    """Do nothing, for event types that other code folds or that are only shown to users.

    `Membership` folds joins, and `State` folds ticks and commands.
    """


def _fold_proxy(
    state: ProjectionTables, frame: ObservationFrame, resync: int, event: ProxyEvent
) -> str | None:
    proxy = state.backlog.proxies.get(event.uid)
    if proxy is not None and proxy.source != frame.cluster:
        return "another cluster's proxy"
    match event:
        case ProxyObserved():
            # An agent omits the pod's digest when it reports a pod that already runs in its source
            # cluster.
            runs_locally = not (event.digest or event.problem or event.ended)
            if proxy is None and runs_locally and state.features.local_pods:
                # The pod already runs in its source cluster, but the state has no record of it.
                # This happens after a temporary downgrade to an older agent, which does not report
                # local pods. Ignore the report, because otherwise the scheduler would place the
                # running pod a second time.
                return None
            _observe_proxy(state, frame, resync, event)
            unsent = event.unsent if event.unsent and state.features.failover else None
            if proxy and state.ledger.record_unsent_manifest(event.uid, unsent, state.elapsed_ms):
                state.backlog.note_placement_change(event.uid)
        case ProxyDeleting():
            state.backlog.mark_deleting(event.uid, event.grace_s)
        case ProxyGone():
            state.backlog.mark_gone(event.uid)
        case _:
            assert_never(event)
    return None


def _observe_proxy(
    state: ProjectionTables, frame: ObservationFrame, resync: int, event: ProxyObserved
) -> None:
    """Add or update a proxy, and assign a new member of a pod group to a run of that group."""
    if len(event.requests) > MAX_RESOURCES and state.features.size_limits:
        event = limit_pod_requests(event)
    backlog, group, run = state.backlog, event.group, None
    is_new = event.uid not in backlog.proxies
    if group and is_new and state.features.group_runs:
        name = (frame.cluster, event.namespace, group.name)
        run = choose_run(backlog.queue.runs.get(name, {}), group)
        if (*name, run) not in backlog.queue.groups:
            state.groups.begin_run(name)
    active = state.features
    features = active if frame.schema >= state.schema else get_features(frame.schema)
    backlog.observe(
        frame.cluster,
        event,
        resync,
        can_be_held=features.ungated_pods,
        shares_reasons=features.shared_reasons,
        share_constraints=active.shared_constraints,
        keeps_member_details=active.group_recovery,
        keeps_claims=active.volumes,
        expected_s=state.lifetimes.estimate_run_time_s(frame.cluster, event) if is_new else 0,
    )
    if run is not None:
        inherit_gang_failures(state, backlog.proxies[event.uid])
        join_run(backlog, backlog.proxies[event.uid], run)


def _fold_delegate(
    state: ProjectionTables, frame: ObservationFrame, _: int, event: DelegateEvent
) -> str | None:
    target = frame.cluster
    known = state.ledger.placements.get(event.placement)
    if known is None or not known.decided:
        return _fold_unknown_delegate(state, target, event)
    if target != known.target or frame.channel != subjects.delegate_channel(known.source):
        return "delegate of another cluster, or on another channel"
    if not state.features.delayed_delegates and isinstance(event, DelegateDelayed):
        return None
    if state.rests.known and known.seen is None and isinstance(event, DelegateObserved):
        state.rests.end(TargetBackoffKey(target, known.source, known.namespace))
    had_ended = known.stage >= ENDED
    placement = state.ledger.apply(event, elapsed_ms=state.elapsed_ms)
    assert placement is not None
    if placement.stage >= ENDED and not had_ended:
        _record_gang_success(state, placement)
        _record_finished_eviction(state, placement)
    # A revoked placement already counts as a failed attempt, and its pod may now run elsewhere.
    if not placement.is_revoked:
        _apply_delegate_report(state, placement, event)
    return None


def _apply_delegate_report(
    state: ProjectionTables, placement: Placement, event: DelegateEvent
) -> None:
    """Update the capacity, the back-offs and the proxy after the ledger has folded a report."""
    target = placement.target
    state.backlog.note_placement_change(placement.uid)
    match event:
        case DelegateDelayed():
            key = TargetBackoffKey(target, placement.source, placement.namespace)
            state.back_off(key, event.message)
        case DelegateObserved():
            if placement.stage is ENDED:
                # An agent can report an ended delegate several times, but the pod's duration must
                # be recorded only once. The first report removes the placement from
                # `inventory.placed`, so later reports skip this step.
                if placement.id in state.inventory.placed:
                    _record_run(state, placement)
                state.inventory.free_allocation(placement.id)
                state.backlog.mark_ended(placement.uid)
                return
            # Delegates that ran and then ended were handled above. If this delegate has ended, none
            # of its containers ever started, so only free its resources.
            if event.phase.ended:
                state.inventory.free_allocation(placement.id)
            elif event.node:
                if state.rests.known and (
                    pool := state.inventory.get_pool_to_scale_up(placement.id)
                ):
                    state.rests.end(NodePoolBackoffKey(target, pool))
                state.inventory.allocate(placement.id, target, event.node, event.requests)
            state.backlog.refresh_phase_and_indexes(placement.uid, changed=False)
        case DelegateRejected() | DelegateGone():
            state.inventory.free_allocation(placement.id)
            if placement.ended_without_running:
                record_failed_attempt(state, placement, event.namespace)
            else:
                state.backlog.mark_ended(placement.uid)
        case _:
            assert_never(event)


def _record_gang_success(state: ProjectionTables, placement: Placement) -> None:
    """Count a gang member that has succeeded, so that it still counts after its deletion."""
    proxy = state.backlog.proxies.get(placement.uid)
    if proxy is None or proxy.group is None or not state.features.group_recovery:
        return
    # A pod that exits cleanly while it is being deleted has the phase Succeeded, but is replaced.
    if (
        proxy.group.size > 1
        and placement.has_succeeded
        and not (placement.deleting or proxy.deleting)
    ):
        state.groups.record_success(proxy.group_key[:3], proxy.group.owner)


def _record_finished_eviction(state: ProjectionTables, placement: Placement) -> None:
    """Count the end of an evicted member as progress of its group's restart or move."""
    proxy, failure = state.backlog.proxies.get(placement.uid), placement.gang_failure
    if failure and failure.evicts and proxy is not None and state.features.patient_evictions:
        state.groups.record_eviction(proxy.group_key, state.elapsed_ms)


def _record_run(state: ProjectionTables, placement: Placement) -> None:
    """Record how long a pod ran, for use in forecasts and reservations."""
    proxy = state.backlog.proxies.get(placement.uid)
    if proxy is None:
        return
    length_s = state.history.record_run(proxy, placement, state.now_ns // 1_000_000_000)
    if length_s and proxy.group is None and state.features.pod_lifetimes:
        state.lifetimes.record_run(proxy, length_s)


def _fold_unknown_delegate(
    state: ProjectionTables, target: str, event: DelegateEvent
) -> str | None:
    """Fold a report about a delegate for which the ledger has no decided placement.

    The placement was never decided, or it was dropped with its proxy. Such a delegate uses a node,
    but affects no proxy. A report about a dropped placement is normal, so it does not count as
    skipped.
    """
    charge = state.inventory.placed.get(event.placement)
    if charge is not None and charge.cluster != target:
        return "delegate of another cluster, or on another channel"
    try:
        uid, _ = split_placement_id(event.placement)
    except BadName:
        return "invalid placement id"
    problem = "delegate without a placement" if uid in state.backlog.proxies else None
    if isinstance(event, DelegateDelayed):
        return problem
    if isinstance(event, DelegateObserved) and not event.phase.ended:
        if event.node:
            state.inventory.allocate(event.placement, target, event.node, event.requests)
        return problem
    state.inventory.free_allocation(event.placement)
    return None if charge is not None else problem


OBSERVATION_FOLDS: Final[Mapping[type[Observation], Fold]] = {
    NodeObserved: _fold_node,
    NodeGone: _fold_node_gone,
    NodePoolObserved: _fold_pool,
    NodePoolGone: _fold_pool_gone,
    PodObserved: _fold_pod,
    PodsObserved: _fold_pods,
    PodGone: _fold_pod_gone,
    ObjectObserved: _fold_object,
    ObjectGone: _fold_object_gone,
    ProxyObserved: _fold_proxy,
    ProxyDeleting: _fold_proxy,
    ProxyGone: _fold_proxy,
    DelegateObserved: _fold_delegate,
    DelegateDelayed: _fold_delegate,
    DelegateRejected: _fold_delegate,
    DelegateReported: _ignore,
    DelegateConnected: _ignore,
    DelegateGone: _fold_delegate,
    ClusterHeartbeat: _fold_heartbeat,
    ClusterJoined: _fold_cluster_joined,
    ClusterLeft: _fold_cluster_left,
    ResyncStarted: _fold_resync_started,
    ResyncCompleted: _fold_resync_completed,
    VirtualNodeObserved: _fold_virtual_node,
    Ticked: _ignore,
    OperatorCommanded: _ignore,
}
"""The fold for each type of observation.

A fold receives the tables, the frame, the sequence of the channel's last resync, and the event. It
returns the reason for skipping the event, or None.
"""
