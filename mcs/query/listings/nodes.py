"""Lists the nodes of all clusters with their capacity and their pods, excluding virtual nodes."""

from __future__ import annotations

from collections.abc import Sequence
from enum import StrEnum

import msgspec

from mcs.projections.nodes import NodeState
from mcs.projections.state import State
from mcs.quantities import PODS, Resources, add
from mcs.query.listings.accelerators import AcceleratorCapacity, find_node_models
from mcs.query.listings.node_capacity import list_shown_resources, read_available_nodes
from mcs.query.listings.pods import split_search
from mcs.text.taints import format_taint


class NodeStatus(StrEnum):
    """The status of a node. It is `UNKNOWN` if the node's cluster is lost."""

    UNKNOWN = "Unknown"
    NOT_READY = "NotReady"
    SCHEDULING_DISABLED = "SchedulingDisabled"
    READY = "Ready"


class NodeRow(msgspec.Struct, frozen=True, kw_only=True):
    """One row in the list of nodes, with the total, used and free CPU, memory and accelerators.

    Attributes:
        pool: The node pool.
        used: The requests of all pods on the node, and of pods that mcs has booked on it.
        free: The amounts that are available to new pods. They are 0 if the node or its cluster
            accepts no pods.
        pods: The number of elected pods, including booked pods.
        other_pods: The number of pods that mcs does not manage.
        other_requests: The total requests of the pods that mcs does not manage.
        reserved_for: The Pending pods that have reserved the node, as `NAMESPACE/NAME`.
        idle_reserved: The part of `free` that Pending pods have reserved.
        accelerators: The accelerators, by model.
        taints: The taints, as `KEY=VALUE:EFFECT`.
    """

    cluster: str
    name: str
    status: NodeStatus
    pool: str
    labels: dict[str, str]
    allocatable: Resources
    used: Resources
    free: Resources
    pods: int
    other_pods: int
    other_requests: Resources
    reserved_for: tuple[str, ...]
    idle_reserved: Resources = {}
    accelerators: tuple[AcceleratorCapacity, ...] = ()
    cordoned: bool = False
    taints: tuple[str, ...] = ()

    @property
    def model(self) -> str:
        """The known models of the node's accelerators, separated by commas."""
        return ",".join(each.model for each in self.accelerators if each.has_model)


class NodeFilter(msgspec.Struct, frozen=True, kw_only=True):
    """The conditions that a listed node must meet. An empty field matches every node.

    Attributes:
        search: Words that must each occur in the node's name, pool or accelerator models. Case is
            ignored.
        resource: A resource that the node has, such as `nvidia.com/gpu`.
    """

    search: str = ""
    cluster: str = ""
    names: tuple[str, ...] = ()
    resource: str = ""
    statuses: tuple[NodeStatus, ...] = ()


def list_nodes(state: State, wanted: NodeFilter = NodeFilter()) -> list[NodeRow]:  # noqa: B008 (frozen)
    """Return the nodes that match a filter, sorted by cluster and name."""
    return build_node_rows(state, select_nodes(state, wanted))


def select_nodes(state: State, wanted: NodeFilter) -> list[NodeState]:
    """Return the nodes that match a filter, without the cost of building their rows."""
    nodes = []
    for cluster, member in sorted(state.membership.members.items()):
        if not member.removed and wanted.cluster in {"", cluster}:
            by_name = state.inventory.nodes.get(cluster, {})
            names = by_name.keys() & wanted.names if wanted.names else by_name
            nodes += [by_name[name] for name in sorted(names)]
    for word in split_search(wanted.search):
        nodes = [node for node in nodes if word in _get_searched_text(node)]
    if wanted.resource:
        nodes = [node for node in nodes if node.allocatable.get(wanted.resource)]
    if wanted.statuses:
        nodes = [node for node in nodes if get_node_status(state, node) in wanted.statuses]
    return nodes


def _get_searched_text(node: NodeState) -> str:
    models = (model for name, model in find_node_models(node).items() if model != name)
    return " ".join((node.name, node.pool, *models)).lower()


def get_node_status(state: State, node: NodeState) -> NodeStatus:
    """Return the status of a node."""
    if state.membership.members[node.cluster].lost:
        return NodeStatus.UNKNOWN
    if not node.ready:
        return NodeStatus.NOT_READY
    return NodeStatus.SCHEDULING_DISABLED if node.cordoned else NodeStatus.READY


def build_node_rows(state: State, nodes: Sequence[NodeState]) -> list[NodeRow]:
    """Build a `NodeRow` for each of the given nodes, in the same order."""
    elected = _sum_elected_requests(state, nodes)
    holders = _find_reservation_holders(state)
    capacities = {name: read_available_nodes(state, name) for name in {n.cluster for n in nodes}}
    rows = []
    for node in nodes:
        shown, capacity = list_shown_resources(node.allocatable), capacities[node.cluster]
        used, own = (
            state.inventory.get_used(node.cluster, node.name),
            elected[node.cluster, node.name],
        )
        others = {name: used.get(name, 0) - own.get(name, 0) for name in (*shown, PODS)}
        rows.append(
            NodeRow(
                cluster=node.cluster,
                name=node.name,
                status=get_node_status(state, node),
                pool=node.pool,
                labels=node.labels,
                allocatable={name: node.allocatable.get(name, 0) for name in shown},
                used={name: capacity.get_used_amount(node.name, name) for name in shown},
                free={name: capacity.get_free_amount(node.name, name) for name in shown},
                pods=own.get(PODS, 0),
                other_pods=others.pop(PODS),
                other_requests=others,
                reserved_for=tuple(holders.get((node.cluster, node.name), ())),
                idle_reserved=capacity.get_idle_reserved(node.name),
                accelerators=capacity.list_node_accelerators(node),
                cordoned=node.cordoned,
                taints=tuple(map(format_taint, node.taints)),
            )
        )
    return rows


def _sum_elected_requests(
    state: State, nodes: Sequence[NodeState]
) -> dict[tuple[str, str], Resources]:
    """Sum the requests of the elected pods on each node. The resource `pods` counts these pods."""
    sums: dict[tuple[str, str], Resources] = {(node.cluster, node.name): {} for node in nodes}
    for allocation in state.inventory.placed.values():
        key = allocation.cluster, allocation.node
        if key in sums:
            sums[key] = add(sums[key], {**allocation.requests, PODS: 1})
    return sums


def _find_reservation_holders(state: State) -> dict[tuple[str, str], list[str]]:
    holders: dict[tuple[str, str], list[str]] = {}
    for reservation in state.node_reservations.values():
        for node in reservation.nodes:
            pod = f"{reservation.namespace}/{reservation.name}"
            holders.setdefault((node.cluster, node.name), []).append(pod)
    return holders
