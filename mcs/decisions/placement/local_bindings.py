"""Records the placement of waiting pods that their source's own scheduler has bound to a node.

Such a pod already runs, so no filter or policy applies. The placement makes the pod count like any
other local pod, for example in `mcs usage`.
"""

from __future__ import annotations

import msgspec

from mcs.decisions.capacity.node_chooser import NodeChoice
from mcs.decisions.cycle_budget import CycleBudget
from mcs.decisions.placement.pod_decisions import build_pod_placed, get_placement_user
from mcs.decisions.upkeep.withdrawals import build_withdrawal
from mcs.events.decisions import Decision, TerminationCause
from mcs.projections.placement import REJECTED, PlacementDesiredState
from mcs.projections.proxy import Proxy
from mcs.projections.state import State


def record_local_bindings(state: State, budget: CycleBudget) -> bool:
    """Add a decision for each pod that was bound locally. Return False if the budget runs out."""
    proxies = state.backlog.proxies
    events = (_decide(state, proxies[uid]) for uid in sorted(state.backlog.bound_locally))
    return all(budget.try_add_decision(event) for event in events if event is not None)


def _decide(state: State, proxy: Proxy) -> Decision | None:
    live = state.ledger.get_live_placement(proxy.uid)
    if live is not None:
        # The pod was bound while the scheduler placed it in another cluster. The source sends no
        # manifest for a bound pod, so the target normally has no delegate to delete.
        if live.intent >= PlacementDesiredState.WITHDRAWN:
            return None
        return build_withdrawal(live, TerminationCause.CANNOT_START)
    source = state.membership.members.get(proxy.source)
    if source is None or source.removed or source.removing or "target" not in source.roles:
        return None
    latest, backoff = state.ledger.get_latest_placement(proxy.uid), proxy.backoff.get(proxy.source)
    # The source's admission rules can refuse the patch that marks the pod as a local pod. In that
    # case, wait for the back-off to end before trying again.
    is_refused = latest is not None and latest.runs_locally and latest.stage is REJECTED
    if is_refused and backoff is not None and backoff.until_ms > state.elapsed_ms:
        return None
    placed = build_pod_placed(proxy, NodeChoice(proxy.source, proxy.local_node), proxy.name)
    return msgspec.structs.replace(
        placed, already_bound=True, user=get_placement_user(state, proxy)
    )
