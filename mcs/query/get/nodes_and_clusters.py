"""Selects the rows that `mcs get nodes` and `mcs get clusters` list, and adds them up."""

from __future__ import annotations

from collections.abc import Sequence
from functools import reduce

from mcs.accelerators import list_accelerators
from mcs.projections.nodes import NodeState
from mcs.projections.state import State
from mcs.quantities import add
from mcs.query.get.not_found import (
    describe_missing_name,
    describe_missing_node,
    format_time_phrase,
    require_cluster,
)
from mcs.query.get.request import (
    CapacityTotal,
    Listing,
    ListingRequest,
    parse_statuses,
    split_node_name,
)
from mcs.query.get.sorting import sort_rows
from mcs.query.listings.clusters import ClusterRow, ClusterStatus, list_clusters
from mcs.query.listings.nodes import NodeFilter, NodeRow, NodeStatus, build_node_rows, select_nodes
from mcs.text.capacity import matches_resource_name


def list_requested_nodes(state: State, time_ns: int, request: ListingRequest) -> Listing:
    """Return the rows that `mcs get nodes` lists, and their total capacity.

    Raises:
        NotInLog: The request names a cluster that does not exist.
    """
    require_cluster(state, request.cluster, request.at)
    nodes = select_nodes(state, NodeFilter(cluster=request.cluster))
    if names := set(map(split_node_name, request.names)):
        nodes = [each for each in nodes if names & {("", each.name), (each.cluster, each.name)}]
    candidates = build_node_rows(state, nodes)
    offering = {
        (each.cluster, each.name) for each in _select_nodes_with_resource(nodes, request.resource)
    }
    statuses = parse_statuses(request.statuses, NodeStatus) or tuple(NodeStatus)
    rows = [
        row for row in candidates if row.status in statuses and (row.cluster, row.name) in offering
    ]
    missing = (
        describe_missing_node(state, name, request.cluster, request.at) for name in request.names
    )
    return Listing(
        time_ns=time_ns,
        rows=sort_rows("node", rows, request.sort_by),
        candidates=candidates,
        total=_sum_capacity([row for row in rows if row.status is not NodeStatus.UNKNOWN]),
        notes=() if rows else _explain_unknown_resource(state, request.resource),
        not_found="\n".join(filter(None, missing)),
    )


def list_requested_clusters(state: State, time_ns: int, request: ListingRequest) -> Listing:
    """Return the rows that `mcs get clusters` lists, and their total capacity.

    The option `--cluster c1` has the same effect as the argument `c1`.
    """
    clusters = {row.name: row for row in list_clusters(state)}
    names = dict.fromkeys(filter(None, (*request.names, request.cluster))) or clusters
    candidates = [clusters[name] for name in names if name in clusters]
    statuses = parse_statuses(request.statuses, ClusterStatus) or tuple(ClusterStatus)
    rows = [row for row in candidates if row.status in statuses]
    if request.resource:
        nodes = _select_nodes_with_resource(select_nodes(state, NodeFilter()), request.resource)
        offering = {node.cluster for node in nodes}
        rows = [row for row in rows if row.name in offering]
    missing = (
        describe_missing_name("cluster", name, clusters, format_time_phrase(request.at))
        for name in names
        if name not in clusters
    )
    return Listing(
        time_ns=time_ns,
        rows=sort_rows("cluster", rows, request.sort_by),
        candidates=candidates,
        total=_sum_capacity([row for row in rows if row.status is not ClusterStatus.LOST]),
        notes=() if rows else _explain_unknown_resource(state, request.resource),
        not_found="\n".join(missing),
    )


def _select_nodes_with_resource(nodes: list[NodeState], word: str) -> list[NodeState]:
    """Return the nodes that have the resource in `word`, such as `gpu` or `nvidia.com/gpu`.

    If `word` is empty, the user has not filtered by resource, so all nodes are returned.
    """
    if not word:
        return nodes
    offered = {name for node in nodes for name in node.allocatable}
    names = [name for name in offered if matches_resource_name(word, name)]
    return [node for node in nodes if any(map(node.allocatable.get, names))]


def _explain_unknown_resource(state: State, word: str) -> tuple[str, ...]:
    nodes = select_nodes(state, NodeFilter())
    if not word or _select_nodes_with_resource(nodes, word):
        return ()
    accelerators = sorted({name for node in nodes for name in list_accelerators(node.allocatable)})
    offer = f" The nodes have these accelerators: {', '.join(accelerators)}." * bool(accelerators)
    return (f"No node has the resource {word}.{offer}",)


def _sum_capacity(rows: Sequence[NodeRow | ClusterRow]) -> CapacityTotal:
    return CapacityTotal(
        allocatable=reduce(add, (row.allocatable for row in rows), {}),
        used=reduce(add, (row.used for row in rows), {}),
        free=reduce(add, (row.free for row in rows), {}),
    )
