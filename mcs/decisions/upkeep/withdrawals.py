"""Decides which placements are withdrawn, and which proxies are evicted or released.

    proxy deleted or gone, delegate may exist    PlacementWithdrawn, with the proxy's grace period
    proxy deleted, no delegate left              ProxyReleased
    an operator releases a deleted proxy         ProxyReleased, although its delegate may exist
    deleted, target lost and out of service      ProxyReleased, although its delegate may exist
    a silent target lacks the manifest           PlacementWithdrawn, only if it has not started
    withdrawn, and the manifest was never sent   PlacementWithdrawn, which revokes the placement
    a withdrawn delegate stays Terminating       ProxyEvicted, if a controller replaces the pod
    delegate deleted from outside mcs            ProxyEvicted
    a kubelet refused the delegate               PlacementWithdrawn, only if it has not started
    target removed                               ProxyReleased
    source removed, no delegate left             ProxyReleased, in case the source returns

The module `relocation` withdraws stuck delegates that fit in another cluster.
"""

from __future__ import annotations

from typing import Final

import msgspec

from mcs.decisions.cycle_budget import CycleBudget
from mcs.events.decisions import (
    Decision,
    PlacementWithdrawn,
    ProxyEvicted,
    ProxyReleased,
    TerminationCause,
)
from mcs.projections.placement import Placement, PlacementDesiredState
from mcs.projections.proxy import Proxy, ReleaseState
from mcs.projections.state import State

_REPLICA_WORKLOADS: Final = ("Deployment/", "ReplicaSet/")
"""The workloads that replace any number of pods, even while those pods are still terminating."""


def decide_withdrawals(state: State, budget: CycleBudget) -> bool:
    """Add all due withdrawals, evictions and releases. Return False if the budget runs out."""
    return all(budget.try_add_decision(event) for event in _list_due_decisions(state))


def _list_due_decisions(state: State) -> list[Decision]:
    proxies, placements = state.backlog.proxies, state.ledger.placements
    events = [
        *(_decide_proxy_end(state, proxies[uid]) for uid in sorted(state.backlog.leaving)),
        *(_decide_placement_end(state, placements[id]) for id in sorted(state.ledger.attention)),
    ]
    return [event for event in events if event is not None]


def _decide_proxy_end(state: State, proxy: Proxy) -> Decision | None:
    if proxy.released:
        return None
    live = state.ledger.get_live_placement(proxy.uid)
    if live is not None:
        if proxy.deleting and _is_release_requested(state, proxy, live):
            return build_release(proxy, live, TerminationCause.OPERATOR)
        if not (proxy.deleting or proxy.gone):
            return None
        if live.intent is PlacementDesiredState.WITHDRAWN and not _is_grace_shortened(proxy, live):
            return None
        return build_withdrawal(
            live,
            TerminationCause.PROXY_DELETED if proxy.deleting else TerminationCause.PROXY_GONE,
            grace_s=proxy.grace_s if proxy.deleting else None,
        )
    if proxy.orphaned:
        return build_release(
            proxy, state.ledger.get_latest_placement(proxy.uid), TerminationCause.CLUSTER_REMOVED
        )
    if proxy.deleting and not proxy.gone:
        return build_release(
            proxy, state.ledger.get_latest_placement(proxy.uid), TerminationCause.PROXY_DELETED
        )
    return None


def _is_release_requested(state: State, proxy: Proxy, live: Placement) -> bool:
    """Return whether an operator has used `mcs release` or the out-of-service taint."""
    members = state.membership.members
    # As in Kubernetes, the taint has this effect only while the node is not ready.
    is_dead = live.target in members[proxy.source].out_of_service and members[live.target].lost
    return is_dead or proxy.release is ReleaseState.REQUESTED


def _is_grace_shortened(proxy: Proxy, live: Placement) -> bool:
    """Return whether a deleted proxy's grace period was shortened, such as by a forced deletion."""
    if proxy.gone or proxy.grace_s is None:
        return False
    return live.grace_s is None or proxy.grace_s < live.grace_s


def _decide_placement_end(state: State, placement: Placement) -> Decision | None:
    if placement.needs_proxy_release:
        return build_release(placement, placement, TerminationCause.CLUSTER_REMOVED)
    unsent = placement.unsent if placement.live and placement.seen is None else None
    if placement.is_due_for_revocation:
        withdrawal = build_withdrawal(placement, TerminationCause.CANNOT_START)
        return msgspec.structs.replace(withdrawal, is_revoked=True)
    proxy = state.backlog.proxies.get(placement.uid)
    if proxy is None or proxy.deleting or proxy.gone:
        return None
    if not placement.should_delegate_run:
        is_due = _needs_replacement(state, proxy, placement)
        return _build_eviction(placement, TerminationCause.CANNOT_START) if is_due else None
    if placement.needs_proxy_eviction:
        return _build_eviction(placement, TerminationCause.DELEGATE_DELETED)
    if (
        placement.is_delegate_stuck
        and (placement.is_rejected_by_kubelet or (unsent and state.is_silent(placement.target)))
        and placement.intent is PlacementDesiredState.WANTED
    ):
        return build_withdrawal(placement, TerminationCause.CANNOT_START, unstarted_only=True)
    return None


def _needs_replacement(state: State, proxy: Proxy, withdrawn: Placement) -> bool:
    """Return whether to evict a pod because the deletion of its unstarted delegate is overdue.

    Only the kubelet can confirm that no container has run, so the same pod cannot be placed again.
    """
    is_replica = state.backlog.workloads.get(withdrawn.uid, "").startswith(_REPLICA_WORKLOADS)
    is_due = withdrawn.is_withdrawal_blocked and not withdrawn.evicted
    return state.features.failover and is_due and (is_replica or proxy.is_replaceable)


def _build_eviction(placement: Placement, reason: TerminationCause) -> ProxyEvicted:
    return ProxyEvicted(
        uid=placement.uid,
        source=placement.source,
        namespace=placement.namespace,
        name=placement.name,
        placement=placement.id,
        reason=reason,
    )


def build_withdrawal(
    placement: Placement,
    reason: TerminationCause,
    *,
    grace_s: int | None = None,
    unstarted_only: bool = False,
    node: str = "",
) -> PlacementWithdrawn:
    """Build the decision to withdraw a placement."""
    return PlacementWithdrawn(
        placement=placement.id,
        uid=placement.uid,
        source=placement.source,
        target=placement.target,
        namespace=placement.namespace,
        name=placement.name,
        delegate=placement.delegate,
        reason=reason,
        grace_s=grace_s,
        unstarted_only=unstarted_only,
        node=node,
    )


def build_release(
    pod: Proxy | Placement, placement: Placement | None, reason: TerminationCause
) -> ProxyReleased:
    """Build the decision to release a proxy.

    Args:
        pod: The proxy, or its placement if the proxy is not known. It provides the pod's
            identity.
        placement: The last placement of the proxy, if any.
        reason: The cause of the release.
    """
    return ProxyReleased(
        uid=pod.uid,
        source=pod.source,
        namespace=pod.namespace,
        name=pod.name,
        placement=placement.id if placement else "",
        target=placement.target if placement else "",
        reason=reason,
    )
