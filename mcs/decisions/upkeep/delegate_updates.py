"""Decides which delegates must be updated because their proxies changed."""

from __future__ import annotations

from mcs.decisions.cycle_budget import CycleBudget
from mcs.events.decisions import DelegateUpdated
from mcs.projections.proxy import Proxy
from mcs.projections.state import State


def update_delegates(state: State, budget: CycleBudget) -> bool:
    """Add an update for each delegate whose proxy changed. Return False if the cycle is full."""
    updates = (
        _build_update(state, state.backlog.proxies[uid]) for uid in sorted(state.backlog.changed)
    )
    return all(budget.try_add_decision(event) for event in updates if event is not None)


def _build_update(state: State, proxy: Proxy) -> DelegateUpdated | None:
    """Return the update for a proxy's delegate, or None if that delegate is about to end."""
    live = state.ledger.get_live_placement(proxy.uid)
    if live is None or not live.should_delegate_run or proxy.may_need_cleanup:
        return None
    return DelegateUpdated(
        placement=live.id,
        uid=proxy.uid,
        source=proxy.source,
        target=live.target,
        namespace=proxy.namespace,
        name=proxy.name,
        delegate=live.delegate,
        digest=proxy.digest,
    )
