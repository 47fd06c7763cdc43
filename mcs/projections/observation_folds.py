"""Folds observations of clusters into the projections."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any, Final, assert_never

from mcs.errors import BadName
from mcs.events import subjects
from mcs.events.frames import ObservationFrame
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
    End,
    NodeGone,
    NodeObserved,
    NodePoolGone,
    NodePoolObserved,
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
from mcs.names import split_placement
from mcs.projections.backoff import DELAYS, PoolKey, TargetKey
from mcs.projections.ledger import DelegateEvent
from mcs.projections.placement import ENDED, REJECTED, Intent, Placement
from mcs.projections.tables import GROWTH, HOMES, Tables

ProxyEvent = ProxyObserved | ProxyDeleting | ProxyGone
Fold = Callable[[Tables, ObservationFrame, int, Any], str | None]


def _node(state: Tables, frame: ObservationFrame, resync: int, event: NodeObserved) -> None:
    state.inventory.observe_node(frame.cluster, event, resync)


def _node_gone(state: Tables, frame: ObservationFrame, _: int, event: NodeGone) -> None:
    state.inventory.drop_node(frame.cluster, event.name)


def _pool(state: Tables, frame: ObservationFrame, resync: int, event: NodePoolObserved) -> None:
    if state.schema >= GROWTH:
        state.inventory.prospects.observe(frame.cluster, event, resync)


def _pool_gone(state: Tables, frame: ObservationFrame, _: int, event: NodePoolGone) -> None:
    state.inventory.prospects.drop(frame.cluster, event.name)


def _pod(state: Tables, frame: ObservationFrame, resync: int, event: PodObserved) -> None:
    state.inventory.observe_pod(
        frame.cluster, event.uid, event.node, event.requests, resync, priority=event.priority
    )


def _pods(state: Tables, frame: ObservationFrame, resync: int, event: PodsObserved) -> str | None:
    if not event.fits:
        return "columns of different lengths"
    state.inventory.observe_pods(frame.cluster, event, resync)
    return None


def _pod_gone(state: Tables, frame: ObservationFrame, _: int, event: PodGone) -> None:
    state.inventory.drop_pod(frame.cluster, event.uid)


def _object(state: Tables, frame: ObservationFrame, resync: int, event: ObjectObserved) -> None:
    state.objects.observe(frame.cluster, event, resync, state.observed.sequence)


def _object_gone(state: Tables, frame: ObservationFrame, _: int, event: ObjectGone) -> None:
    state.objects.drop(frame.cluster, event)


def _heartbeat(
    state: Tables, frame: ObservationFrame, _: int, event: ClusterHeartbeat
) -> str | None:
    if event.decision.sequence > state.decided.sequence:
        return "heartbeat that names a decision which is not in the log"
    state.membership.record_heartbeat(frame.cluster, event)
    return None


def _left(state: Tables, frame: ObservationFrame, _: int, __: ClusterLeft) -> None:
    state.membership.leave(frame.cluster)


def _virtual_node(
    state: Tables, frame: ObservationFrame, _: int, event: VirtualNodeObserved
) -> None:
    state.membership.cordon_virtual_node(frame.cluster, event.target, cordoned=event.cordoned)


def _start(state: Tables, frame: ObservationFrame, _: int, __: ResyncStarted) -> None:
    state.membership.start_resync(frame.cluster, frame.channel, state.observed.sequence)


def _complete(state: Tables, frame: ObservationFrame, resync: int, event: ResyncCompleted) -> None:
    source, channel = frame.cluster, frame.channel
    if not state.membership.complete_resync(source, channel, event.started):
        return
    if channel == subjects.CAPACITY:
        state.inventory.sweep(source, resync)
        state.objects.sweep(source, resync)
    elif channel == subjects.PROXY:
        state.backlog.complete_resync(source, resync, outdated=frame.schema < HOMES <= state.schema)


def _nothing(*_: object) -> None:
    """``Membership`` folds joins, ``State`` ticks and commands; Events are for people."""


def _proxy(state: Tables, frame: ObservationFrame, resync: int, event: ProxyEvent) -> str | None:
    known = state.backlog.proxies.get(event.uid)
    if known is not None and known.source != frame.cluster:
        return "another cluster's proxy"
    match event:
        case ProxyObserved():
            plain = not (event.digest or event.problem or event.ended)  # it runs in its own cluster
            if known is None and plain and state.schema >= HOMES:
                return None  # it was forgotten while an older agent led, which does not know it
            state.backlog.observe(frame.cluster, event, resync)
        case ProxyDeleting():
            state.backlog.delete(event.uid, event.grace_s)
        case ProxyGone():
            state.backlog.remove(event.uid)
        case _:
            assert_never(event)
    return None


def _delegate(state: Tables, frame: ObservationFrame, _: int, event: DelegateEvent) -> str | None:
    target = frame.cluster
    known = state.ledger.placements.get(event.placement)
    if known is None or not known.decided:
        return _unknown_delegate(state, target, event)
    if target != known.target or frame.channel != subjects.delegate_channel(known.source):
        return "delegate of another cluster, or on another channel"
    if state.schema < DELAYS and isinstance(event, DelegateDelayed):
        return None
    if state.rests.known and known.seen is None and isinstance(event, DelegateObserved):
        state.rests.end(TargetKey(target, known.source, known.namespace))
    placement = state.ledger.apply(event, elapsed_ms=state.elapsed_ms)
    assert placement is not None
    match event:
        case DelegateDelayed():
            state.rest(TargetKey(target, known.source, known.namespace), event.message)
        case DelegateObserved():
            if placement.stage is ENDED:
                if placement.id in state.inventory.placed:  # else it has ended before
                    _remember(state, placement)
                state.inventory.discharge(placement.id)
                state.backlog.end(placement.uid)
                return None
            if event.phase.ended:  # before it started
                state.inventory.discharge(placement.id)
            elif event.node:
                if state.rests.known and (pool := state.inventory.pool_for(placement.id)):
                    state.rests.end(PoolKey(target, pool))
                state.inventory.charge(placement.id, target, event.node, event.requests)
            state.backlog.refresh(placement.uid, changed=False)
        case DelegateRejected() | DelegateGone():
            state.inventory.discharge(placement.id)
            if _may_run_again(placement):
                reason = placement.problem or placement.reason or "never created"
                objects = state.objects.changed(target, event.namespace)
                state.backlog.back_off(
                    placement.uid, target, reason, *_backoff_ms(state), known_objects=objects
                )
            else:
                state.backlog.end(placement.uid)
        case _:
            assert_never(event)
    return None


def _remember(state: Tables, placement: Placement) -> None:
    """Note how long a pod ran, if it ended by itself."""
    proxy = state.backlog.proxies.get(placement.uid)
    if proxy is not None and not (placement.deleting or proxy.deleting):
        state.history.note(proxy, placement, state.now_ns // 1_000_000_000)


def _backoff_ms(state: Tables) -> tuple[int, int]:
    """The first wait before a cluster that failed is tried again, and the longest."""
    return state.policy.backoff_s * 1000, state.policy.backoff_max_s * 1000


def _unknown_delegate(state: Tables, target: str, event: DelegateEvent) -> str | None:
    """Fold what a cluster reports about a placement that was never decided, or was forgotten with
    its proxy: it uses a node there, and means nothing for any pod. The latter is no mistake.
    """
    charge = state.inventory.placed.get(event.placement)
    if charge is not None and charge.cluster != target:
        return "delegate of another cluster, or on another channel"
    try:
        uid, _ = split_placement(event.placement)
    except BadName:
        return "invalid placement id"
    problem = "delegate without a placement" if uid in state.backlog.proxies else None
    if isinstance(event, DelegateDelayed):
        return problem
    if isinstance(event, DelegateObserved) and not event.phase.ended:
        if event.node:
            state.inventory.charge(event.placement, target, event.node, event.requests)
        return problem
    state.inventory.discharge(event.placement)
    return None if charge is not None else problem


def _may_run_again(placement: Placement) -> bool:
    """Whether the delegate that is gone never ran: then the proxy is placed again, at first in
    another cluster. One that ran has ended its proxy.
    """
    if placement.stage is REJECTED or placement.end is End.NEVER_CREATED:
        return True
    withdrawn = placement.intent is Intent.WITHDRAWN_IF_UNSTARTED and not placement.started
    return withdrawn or placement.refused


OBSERVED: Final[Mapping[type[Observation], Fold]] = {
    NodeObserved: _node,
    NodeGone: _node_gone,
    NodePoolObserved: _pool,
    NodePoolGone: _pool_gone,
    PodObserved: _pod,
    PodsObserved: _pods,
    PodGone: _pod_gone,
    ObjectObserved: _object,
    ObjectGone: _object_gone,
    ProxyObserved: _proxy,
    ProxyDeleting: _proxy,
    ProxyGone: _proxy,
    DelegateObserved: _delegate,
    DelegateDelayed: _delegate,
    DelegateRejected: _delegate,
    DelegateReported: _nothing,
    DelegateConnected: _nothing,
    DelegateGone: _delegate,
    ClusterHeartbeat: _heartbeat,
    ClusterJoined: _nothing,
    ClusterLeft: _left,
    ResyncStarted: _start,
    ResyncCompleted: _complete,
    VirtualNodeObserved: _virtual_node,
    Ticked: _nothing,
    OperatorCommanded: _nothing,
}
"""How to fold each event: called with the frame, the sequence of the channel's last resync and the
event. Returns why the event was skipped (one of few texts), or None.
"""
