"""Filters, sorts and paginates the nodes for the web UI."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable
from functools import cache, partial
from operator import attrgetter
from typing import Any, Final

import msgspec

from mcs.errors import BadSettings
from mcs.projections.nodes import NodeState
from mcs.projections.state import State
from mcs.query.listings.node_capacity import read_available_nodes
from mcs.query.listings.nodes import (
    NodeFilter,
    NodeRow,
    NodeStatus,
    build_node_rows,
    get_node_status,
    select_nodes,
)
from mcs.query.listings.pod_table import PageRequest

_STATUS_RANKS: Final = {status: rank for rank, status in enumerate(NodeStatus)}


class NodePage(msgspec.Struct, frozen=True, kw_only=True):
    """One page of the table of nodes. `total` is the number of nodes on all pages."""

    time_ms: int
    total: int
    nodes: list[NodeRow]


def read_node_page(state: State, time_ms: int, wanted: NodeFilter, page: PageRequest) -> NodePage:
    """Return one page of the nodes that match a filter.

    If `page.sort` is a resource such as `cpu`, the nodes are sorted by their free amount of it.

    Raises:
        BadSettings: The rows cannot be sorted by the requested field.
    """
    nodes = select_nodes(state, wanted)
    if page.sort:
        nodes.sort(key=_get_sort_key(state, page), reverse=page.is_descending)
    rows = build_node_rows(state, nodes[page.rows])
    return NodePage(time_ms=time_ms, total=len(nodes), nodes=rows)


def _get_sort_key(state: State, page: PageRequest) -> Callable[[NodeState], Any]:
    if page.sorts_by_resource:
        get_capacity = cache(partial(read_available_nodes, state))
        return lambda node: get_capacity(node.cluster).get_available_amount(node.name, page.sort)
    if page.sort == "status":
        return lambda node: _STATUS_RANKS[get_node_status(state, node)]
    if page.sort == "pods":
        counts = Counter((each.cluster, each.node) for each in state.inventory.placed.values())
        return lambda node: counts[node.cluster, node.name]
    if page.sort not in {"name", "cluster", "pool"}:
        raise BadSettings(
            f"cannot sort nodes by {page.sort!r}: use a resource, or one of name, cluster, pool, "
            "status and pods"
        )
    return attrgetter(page.sort)
