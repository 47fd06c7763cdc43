"""The capacity and the usage of a cluster's nodes, in arrays that scale to very many nodes.

This module is the only place that defines the free capacity which mcs shows to users.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from functools import cached_property
from operator import attrgetter, sub
from types import MappingProxyType
from typing import Final, NamedTuple
from weakref import WeakKeyDictionary

import msgspec
import numpy as np
import numpy.typing as npt

from mcs.accelerators import list_accelerators
from mcs.kubernetes.objects.devices import select_device_requests
from mcs.projections.inventory import Inventory
from mcs.projections.node_usage import Column, NodeNumberRegistry, NodeUsageTable, Rows
from mcs.projections.nodes import NodeState
from mcs.projections.state import State
from mcs.quantities import CPU, MAX_AMOUNT, MEMORY, Resources, add, sum_amounts
from mcs.query.listings.accelerators import AcceleratorCapacity, find_node_models
from mcs.query.listings.claimed_devices import ClaimedDeviceCounter

_get_hardware: Final = attrgetter("labels", "allocatable", "dra_resources")


def list_shown_resources(amounts: Mapping[str, int]) -> list[str]:
    """Return the resources that lists show for a node or a cluster with these amounts."""
    return [CPU, MEMORY, *list_accelerators(amounts)]


class NodeGroupCpuUsage(msgspec.Struct, kw_only=True):
    """The CPU capacity and usage of one node, or the sums for several nodes, in millicores.

    The nodes of one group are consecutive in name order. The field names are JSON keys of the web
    UI.

    Attributes:
        node: The name of the first node.
        nodes: The number of nodes.
        whole: The allocatable CPU.
        free: The CPU that is available to new pods.
        others: The requests of pods that mcs does not manage.
        used: The requests of elected pods, including bookings, by source cluster.
        reserved: The part of `used` that is booked for delegates which are not bound yet.
        pods: The number of elected pods, including bookings.
        resources: The allocatable, used and free amount of CPU, memory and each accelerator.
        idle_reserved: The part of the free amounts that Pending pods have reserved.
        models: The model of each accelerator, or an empty string if the nodes' models differ.
    """

    node: str
    nodes: int = 1
    whole: int = 0
    free: int = 0
    others: int = 0
    used: dict[str, int] = {}
    reserved: int = 0
    pods: int = 0
    resources: dict[str, tuple[int, int, int]] = {}
    idle_reserved: Resources = {}
    models: dict[str, str] = {}


class ElectedPodUsage(NamedTuple):
    """The CPU that an elected pod uses or has booked on a node.

    Attributes:
        source: The pod's source cluster, or an empty string if it is unknown.
    """

    node: str
    source: str
    millicores: int
    is_booking: bool = False


class NodeModels:
    """The accelerator models of a list of nodes, which are read from the labels on first use."""

    def __init__(self, nodes: Sequence[NodeState] = ()) -> None:
        self._nodes = nodes

    @cached_property
    def positions(self) -> dict[tuple[str, str], Rows]:
        """The positions of the nodes in the list, by model and resource."""
        found: dict[tuple[str, str], list[int]] = {}
        for position, node in enumerate(self._nodes):
            for resource, model in find_node_models(node).items():
                found.setdefault((model, resource), []).append(position)
        return {key: np.array(found[key], np.intp) for key in sorted(found)}


class ClusterNodes:
    """The capacity and usage of one cluster's nodes, as arrays in the order of `names`.

    The *free* capacity is the unused capacity of the nodes that accept pods. Pending pods can have
    reserved a part of it, and the rest is *available*.
    """

    def __init__(
        self,
        names: Sequence[str],
        *,
        allocatable: Mapping[str, Column],
        used: Mapping[str, Column],
        ready: npt.NDArray[np.bool_],
        cordoned: npt.NDArray[np.bool_],
        index: Mapping[str, int] | None = None,
        models: NodeModels | None = None,
        reserved: Mapping[str, Resources] = MappingProxyType({}),
        is_lost: bool = False,
    ) -> None:
        """Store the per-node arrays, and compute each node's free capacity.

        `index` maps each node name to its position in the arrays. It is built if it is omitted.
        `reserved` holds the reserved amounts, by node name.
        """
        self.names = names
        self._allocatable = allocatable
        self._used = used
        self._ready = ready
        self._cordoned = cordoned
        self._models = models or NodeModels()
        self._is_lost = is_lost
        self._index = index or {name: position for position, name in enumerate(names)}
        # A node that is not ready or is cordoned accepts no new pods. Such a node is shown with no
        # free capacity, even if it is empty.
        schedulable = ready & ~cordoned
        self._free = {
            resource: np.maximum(column - used[resource], 0) * schedulable
            for resource, column in allocatable.items()
        }
        self._idle_reserved = {name: np.zeros_like(free) for name, free in self._free.items()}
        self._reserved_nodes = sorted(name for name in reserved if name in self._index)
        for node in self._reserved_nodes:
            for name, column in self._idle_reserved.items():
                amount = min(reserved[node].get(name, 0), self.get_free_amount(node, name))
                column[self._index[node]] = amount

    @cached_property
    def ready_node_count(self) -> int:
        """The number of nodes that are ready."""
        return int(self._ready.sum())

    @cached_property
    def allocatable(self) -> Resources:
        """The allocatable resources of all nodes."""
        return {resource: _sum(column) for resource, column in self._allocatable.items()}

    @cached_property
    def used(self) -> Resources:
        """The requests of all pods and bookings on the nodes."""
        return {resource: _sum(column) for resource, column in self._used.items()}

    @cached_property
    def free(self) -> Resources:
        """The free resources, including those that are reserved."""
        return {resource: _sum(column) for resource, column in self._free.items()}

    @cached_property
    def idle_reserved(self) -> Resources:
        """The free resources that Pending pods have reserved."""
        return sum_amounts(map(self.get_idle_reserved, self._reserved_nodes))

    @cached_property
    def accelerators(self) -> tuple[AcceleratorCapacity, ...]:
        """The accelerators of all nodes, by model."""
        if not list_accelerators(self.allocatable):
            return ()
        groups = self._models.positions.items()
        return tuple(self._count_model(name, model, rows) for (model, name), rows in groups)

    def list_node_accelerators(self, node: NodeState) -> tuple[AcceleratorCapacity, ...]:
        """Return the accelerators of one node, by model."""
        rows = slice(self._index[node.name], self._index[node.name] + 1)
        return tuple(self._count_model(*each, rows) for each in find_node_models(node).items())

    def _count_model(self, resource: str, model: str, rows: Rows | slice) -> AcceleratorCapacity:
        allocatable, used, free, reserved = (
            columns[resource][rows].tolist()
            for columns in (self._allocatable, self._used, self._free, self._idle_reserved)
        )
        # The requests exceed the allocatable amount if a device fails while a pod uses it.
        in_use = 0 if self._is_lost else sum(map(min, used, allocatable))
        return AcceleratorCapacity(
            resource=resource,
            model=model,
            allocatable=sum(allocatable),
            used=in_use,
            available=sum(free) - sum(reserved),
            idle_reserved=sum(reserved),
            unavailable=sum(allocatable) - in_use - sum(free),
            most_on_one_node=max(map(sub, free, reserved)),
        )

    def restrict(
        self, reserved: Mapping[str, Resources], *, is_closed: bool, is_lost: bool
    ) -> ClusterNodes:
        """Return a copy that includes reservations. If `is_closed` is true, nothing is free."""
        return ClusterNodes(
            self.names,
            allocatable=self._allocatable,
            used=self._used,
            ready=self._ready,
            cordoned=self._cordoned | is_closed,
            index=self._index,
            models=self._models,
            reserved=reserved,
            is_lost=is_lost,
        )

    def get_idle_reserved(self, node: str) -> Resources:
        """Return the free resources of a node that Pending pods have reserved."""
        row = self._index[node]
        return {name: int(each[row]) for name, each in self._idle_reserved.items() if each[row]}

    def get_available_amount(self, node: str, resource: str) -> int:
        """Return the amount of a resource that is free and not reserved on a node."""
        return self.get_free_amount(node, resource) - self.get_idle_reserved(node).get(resource, 0)

    def get_used_amount(self, node: str, resource: str) -> int:
        """Return the amount of a listed resource that pods and bookings use on a node."""
        return int(self._used[resource][self._index[node]])

    def get_free_amount(self, node: str, resource: str) -> int:
        """Return the free amount of a resource on a node, including the part that is reserved."""
        column = self._free.get(resource)
        return 0 if column is None else int(column[self._index[node]])

    def sum_cpu_by_node_group(
        self, elected_pods: Iterable[ElectedPodUsage], size: int = 1
    ) -> tuple[NodeGroupCpuUsage, ...]:
        """Return the capacity and usage, summed over each `size` consecutive nodes.

        Only the CPU usage is divided by source cluster.
        """
        starts = np.arange(0, len(self.names), size)
        counts = np.diff(starts, append=len(self.names)).tolist()
        sums = {resource: self._sum_by_group(resource, starts) for resource in self._allocatable}
        groups = [
            NodeGroupCpuUsage(
                node=self.names[start],
                nodes=counts[number],
                whole=whole,
                free=free,
                others=used,
                resources={resource: amounts[number] for resource, amounts in sums.items()},
            )
            for number, (start, (whole, used, free)) in enumerate(
                zip(starts.tolist(), sums[CPU], strict=True)
            )
        ]
        for pod in elected_pods:
            if pod.node in self._index:
                group = groups[self._index[pod.node] // size]
                # `group.others` must end up as the CPU requests of the pods that are not elected.
                # It initially includes all pods, so subtract the request of each elected pod.
                group.others -= pod.millicores
                group.pods += 1
                group.reserved += pod.millicores * pod.is_booking
                if pod.source:
                    group.used[pod.source] = group.used.get(pod.source, 0) + pod.millicores
        for node in self._reserved_nodes:
            group = groups[self._index[node] // size]
            group.idle_reserved = add(group.idle_reserved, self.get_idle_reserved(node))
        for (model, resource), rows in self._models.positions.items() if self.accelerators else ():
            for number in np.unique(rows // size).tolist():
                models = groups[number].models
                models[resource] = "" if resource in models else model
        return tuple(groups)

    def _sum_by_group(self, resource: str, starts: Rows) -> list[tuple[int, int, int]]:
        allocatable, used, free = (
            np.add.reduceat(columns[resource], starts).tolist()
            for columns in (self._allocatable, self._used, self._free)
        )
        return list(zip(allocatable, used, free, strict=True))


def read_cluster_nodes(state: State, cluster: str) -> ClusterNodes:
    """Return the nodes of a cluster. The result is valid until the state changes."""
    return _get_reader(state, cluster).result


def read_available_nodes(state: State, cluster: str) -> ClusterNodes:
    """Return a cluster's nodes and reservations. Nothing is free if the cluster accepts no pods."""
    nodes, member = read_cluster_nodes(state, cluster), state.membership.members[cluster]
    is_closed = member.lost or member.left or member.cordoned or member.removing
    is_closed = is_closed or member.heartbeat.switched_off
    reserved: dict[str, Resources] = {}
    for uid, reservation in state.node_reservations.items():
        # A pod that has left the queue already uses its reserved capacity, or no longer needs it.
        if state.backlog.queue.get_equivalence_class(uid) is not None:
            for each in reservation.nodes:
                if each.cluster == cluster:
                    reserved[each.name] = add(reserved.get(each.name, {}), each.requests)
    if not (is_closed or reserved):
        return nodes
    return nodes.restrict(reserved, is_closed=bool(is_closed), is_lost=member.lost)


def subtract_reserved(free: Mapping[str, int], idle_reserved: Mapping[str, int]) -> Resources:
    """Return the part of the free amounts that any new pod can get."""
    return {name: amount - idle_reserved.get(name, 0) for name, amount in free.items()}


def read_common_labels(state: State, cluster: str) -> dict[str, str]:
    """Return the labels that all nodes of a cluster have, which include the cluster labels."""
    return _get_reader(state, cluster).common_labels


def _get_reader(state: State, cluster: str) -> _NodeReader:
    nodes = state.inventory.nodes.get(cluster)
    if not nodes:
        return _NO_NODES
    usage = state.inventory.usage[cluster]
    reader = _readers.get(usage)
    if reader is None or not reader.update(state.inventory, usage, nodes):
        reader = _readers[usage] = _NodeReader(state.inventory, usage, nodes)
    return reader


def find_elected_pod_cpu_usage(state: State) -> dict[str, list[ElectedPodUsage]]:
    """Return the CPU that each elected pod uses or has booked, by target cluster."""
    by_cluster: dict[str, list[ElectedPodUsage]] = {}
    for id, charge in state.inventory.placed.items():
        placement = state.ledger.placements.get(id)
        if charge.booking or placement is not None:
            source = placement.source if placement is not None else ""
            usage = ElectedPodUsage(
                charge.node, source, charge.requests.get(CPU, 0), charge.booking
            )
            by_cluster.setdefault(charge.cluster, []).append(usage)
    return by_cluster


class _NodeReader:
    """Reads the nodes of one cluster once, and afterwards only the nodes that have changed."""

    def __init__(
        self, inventory: Inventory, usage: NodeUsageTable, nodes: Mapping[str, NodeState]
    ) -> None:
        self._names = sorted(nodes)
        ordered = self._nodes = [nodes[name] for name in self._names]
        self._models = NodeModels(ordered)
        offered = {name: 1 for node in ordered for name, size in node.allocatable.items() if size}
        self._allocatable = {
            resource: np.array([node.allocatable.get(resource, 0) for node in ordered], np.int64)
            for resource in list_shown_resources(offered)
        }
        self._claims = ClaimedDeviceCounter(ordered if select_device_requests(offered) else ())
        self._ready = np.array([node.ready for node in ordered], np.bool_)
        self._cordoned = np.array([node.cordoned for node in ordered], np.bool_)
        self._index = {name: index for index, name in enumerate(self._names)}
        self._rows = np.array([usage.rows[name] for name in self._names], np.intp)
        self._position = usage.change_count
        self.result = self._build(inventory, usage)

    @cached_property
    def common_labels(self) -> dict[str, str]:
        """The labels that all nodes have with the same value."""
        common = dict(self._nodes[0].labels) if self._nodes else {}
        for node in self._nodes:
            if not common.items() <= node.labels.items():
                common = dict(common.items() & node.labels.items())
        return dict(sorted(common.items()))

    def update(
        self, inventory: Inventory, usage: NodeUsageTable, nodes: Mapping[str, NodeState]
    ) -> bool:
        """Apply the changes of nodes since the last call.

        Returns:
            False if a new reader is needed, because nodes were added or removed, because a node's
            labels or resources changed, or because the usage table has dropped some of the changes.
        """
        if self._position < usage.since or len(nodes) != len(self._names):
            return False
        if self._position == usage.change_count:
            return True
        for row in set(usage.changes[self._position - usage.since :]):
            node = nodes.get(usage.names[row])
            if node is None:
                continue
            index = self._index.get(node.name)
            if index is None or self._rows[index] != row:
                return False
            known = self._nodes[index]
            if node is not known:
                if _get_hardware(node) != _get_hardware(known):
                    return False
                self._nodes[index] = node
                self._ready[index], self._cordoned[index] = node.ready, node.cordoned
        self._position = usage.change_count
        self.result = self._build(inventory, usage)
        return True

    def _build(self, inventory: Inventory, usage: NodeUsageTable) -> ClusterNodes:
        used = {name: usage.read_column(name)[self._rows] for name in self._allocatable}
        self._claims.add_to_usage(inventory, usage.cluster, used)
        return ClusterNodes(
            self._names,
            allocatable=self._allocatable,
            used=used,
            ready=self._ready,
            cordoned=self._cordoned,
            index=self._index,
            models=self._models,
        )


def _sum(column: Column) -> int:
    """Return the exact sum of non-negative amounts, even if it does not fit into 64 bits."""
    if int(column.max(initial=0)) * len(column) <= MAX_AMOUNT:
        return int(column.sum())
    return sum(map(int, column))


_readers: Final[WeakKeyDictionary[NodeUsageTable, _NodeReader]] = WeakKeyDictionary()
_NO_NODES: Final = _NodeReader(Inventory(), NodeUsageTable("", NodeNumberRegistry()), {})
