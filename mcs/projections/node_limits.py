"""The limits on reported nodes and node pools, which older agents do not apply themselves.

The number of resources is limited because the scheduler keeps an array over all nodes for each
resource. The length of a node's name is limited because decisions repeat that name, even for the
pods of other clusters.
"""

from __future__ import annotations

from typing import TypeVar

import msgspec

from mcs.events.node_pools import NodePoolObserved
from mcs.events.observations import NodeObserved, ProxyObserved
from mcs.events.shortening import MAX_NAME_LENGTH, MAX_RESOURCES, limit_resources
from mcs.projections.inventory import Inventory
from mcs.projections.nodes import NodeState

ReportT = TypeVar("ReportT", NodeObserved, NodePoolObserved, NodeState)


def limit_node_report(report: ReportT) -> ReportT | None:
    """Return a node or pool without its excess resources, or None if its name is too long."""
    if len(report.name) > MAX_NAME_LENGTH:
        return None
    kept = limit_resources(report.allocatable)
    if kept is report.allocatable:
        return report
    return msgspec.structs.replace(report, allocatable=kept)


def limit_pod_requests(event: ProxyObserved) -> ProxyObserved:
    """Mark a pod as invalid if it requests more than `MAX_RESOURCES` different resources."""
    if sum(amount > 0 for amount in event.requests.values()) <= MAX_RESOURCES:
        return event
    # The text is stored in decisions, so it must not be reworded.
    problem = f"the pod requests more than {MAX_RESOURCES} different resources. Remove some of them"
    return msgspec.structs.replace(event, requests=limit_resources(event.requests), problem=problem)


def list_oversized_nodes(inventory: Inventory) -> list[NodeState]:
    """Return the nodes that exceed the limits, which only an older schema can have stored."""
    nodes = (node for by_name in inventory.nodes.values() for node in by_name.values())
    return [node for node in nodes if limit_node_report(node) is not node]


def limit_stored_nodes(inventory: Inventory) -> None:
    """Apply the limits to the nodes and pools that were folded under an older schema."""
    for node in list_oversized_nodes(inventory):
        event = limit_node_report(msgspec.convert(node, NodeObserved, from_attributes=True))
        if event is None:
            inventory.drop_node(node.cluster, node.name)
        else:
            inventory.observe_node(node.cluster, event, node.resync)
    for pool in list(inventory.prospects.pools.values()):
        seen = limit_node_report(pool.seen)
        if seen is None:
            inventory.prospects.drop(pool.cluster, pool.seen.name)
        elif seen is not pool.seen:
            inventory.prospects.observe(pool.cluster, seen, pool.resync)
