"""Keeps a reservation from moving between nodes forever without reaching its timeout.

While a reservation awaits an old pod, short pods backfill its nodes. Other nodes are then often
emptier, so the reservation moves, and returns when the short pods have ended. If each move
restarted the timeout, the holder would keep waiting for a pod that never ends.

A move therefore restarts the timeout only after progress that cannot repeat forever:

- Less capacity is missing on the new nodes than on the reserved nodes when the timeout began.
- The awaited pod has ended.
- The reservation leaves the awaited pod's node for the first time. That node then counts as
  stalled, so the reservation prefers other nodes from now on.
"""

from __future__ import annotations

from typing import Final

import msgspec

from mcs.decisions.reservations.assignment import NodeId
from mcs.events.decisions import NodesReserved
from mcs.projections.state import State

MAX_STALLED_NODES: Final = 256
"""The maximum length of `NodesReserved.stalled_nodes`."""


def accept_as_progress(
    state: State, current: NodesReserved, move: NodesReserved
) -> NodesReserved | None:
    """Decide whether a move to other nodes may restart the timeout of a reservation.

    Returns:
        None if the timeout must not restart. Otherwise, the event to record. That event is `move`,
        possibly with the awaited pod's node added to `stalled_nodes`.
    """
    if not state.features.lasting_timeouts or move.shortfall < current.shortfall:
        return move
    if move.awaited is not None and move.awaited == current.awaited:
        return None
    node = _find_awaited_node(state, current) if state.features.abandoned_nodes else None
    if node is None:
        return move
    is_kept = any((each.cluster, each.name) == node for each in move.nodes)
    if is_kept or node in move.stalled_nodes or len(move.stalled_nodes) >= MAX_STALLED_NODES:
        return None
    return msgspec.structs.replace(move, stalled_nodes=(node, *move.stalled_nodes))


def _find_awaited_node(state: State, event: NodesReserved) -> NodeId | None:
    """Return the node of the awaited pod, or None if the reservation awaits no running pod."""
    if event.awaited is None:
        return None
    (cluster, id), inventory = event.awaited, state.inventory
    if allocation := inventory.placed.get(id):
        return cluster, allocation.node
    unmanaged = inventory.pods.get(inventory.usage[cluster], id)
    return (cluster, unmanaged[0]) if unmanaged else None
