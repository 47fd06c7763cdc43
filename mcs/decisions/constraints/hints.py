"""The hints that several constraints use (see `Hint`)."""

from __future__ import annotations

from operator import attrgetter
from typing import Final

from mcs.decisions.constraints.constraint import FleetView, Hint


def watch_namespace(namespace: str) -> Hint:
    """Return the hint for the reported objects of a namespace, in any cluster."""
    return Hint(_count_object_changes, (namespace,), namespace)


def _count_object_changes(fleet: FleetView, namespace: str) -> int:
    return fleet.state.objects.changes.get(namespace)


_get_status: Final = attrgetter(
    *("name", "lost", "left", "removed", "removing", "cordoned", "is_capacity_known"),
    *("heartbeat.relay", "heartbeat.reservable_percent", "heartbeat.switched_off"),
)


def _describe_members(fleet: FleetView) -> object:
    members = fleet.state.membership.members.values()
    cordons = [(each.name, each.cordons.copy()) for each in members if each.cordons]
    return [*map(_get_status, members)], cordons


def _describe_nodes(fleet: FleetView) -> object:
    real, state = sum(fleet.scores.columns.node_reports), fleet.state
    if fleet.prospective is None:
        return real
    pools = {key: pool.seen for key, pool in state.inventory.prospects.pools.items()}
    return real, pools, state.rests.get_node_pool_backoffs(state.elapsed_ms)


CLUSTER_STATUS: Final = Hint(_describe_members)
"""The hint for the status, the cordons and the settings of all clusters."""

NODE_PROPERTIES: Final = Hint(_describe_nodes)
"""The hint for the labels, taints and sizes of all nodes and node pools."""
