"""Ends the reservations of pods that no longer wait.

A reservation outlasts the placement of its holder until the delegates are bound. Until then, the
emptied nodes are the target's first choice for any pod, so other delegates must still avoid them.
"""

from __future__ import annotations

from mcs.decisions.cycle_budget import CycleBudget
from mcs.decisions.evaluation.reserved import list_booked_nodes
from mcs.events.decisions import NodesReleased, NodesReserved, ReleaseCause
from mcs.projections.proxy import PLACED
from mcs.projections.state import State


def release_finished_reservations(state: State, budget: CycleBudget) -> bool:
    """Release the reservations that are no longer needed. Return False if the cycle is full."""
    for uid, event in sorted(state.node_reservations.items()):
        cause = find_release_cause(state, uid)
        if cause is not None and not budget.try_add_decision(build_nodes_released(event, cause)):
            return False
    return True


def build_nodes_released(event: NodesReserved, cause: ReleaseCause) -> NodesReleased:
    """Build the decision that ends a reservation."""
    return NodesReleased(
        uid=event.uid,
        source=event.source,
        namespace=event.namespace,
        name=event.name,
        reason=cause,
    )


def find_release_cause(state: State, uid: str) -> ReleaseCause | None:
    """Return why a pod no longer needs its reservation, or None if it still does."""
    if not state.policy.reserve_after_s:
        return ReleaseCause.DISABLED
    holder = state.backlog.proxies.get(uid)
    if holder is None:
        return ReleaseCause.NOT_WAITING
    if holder.is_awaiting_placement:
        return None
    placement = state.ledger.get_live_placement(uid)
    if placement and placement.is_due_for_revocation and state.features.revoked_reservations:
        # The pod waits again after this cycle, but another pod may have reserved the nodes since.
        return ReleaseCause.UNAVAILABLE
    if list_booked_nodes(state, holder):
        return None
    has_started = holder.phase is PLACED or holder.local_node or (holder.ended and holder.attempts)
    return ReleaseCause.STARTED if has_started else ReleaseCause.NOT_WAITING
