"""The capacity and the usage of a cluster's nodes, in arrays that scale to very many nodes.

This module is the only place that defines the free capacity which mcs shows to users.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from functools import cached_property
from typing import Final, NamedTuple
from weakref import WeakKeyDictionary

import msgspec
import numpy as np
import numpy.typing as npt

from mcs.accelerators import list_accelerators
from mcs.projections.node_usage import Column, NodeNumberRegistry, NodeUsageTable, Rows
from mcs.projections.nodes import NodeState
from mcs.projections.state import State
from mcs.quantities import CPU, MAX_AMOUNT, MEMORY, Resources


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


class ElectedPodUsage(NamedTuple):
    """The CPU that an elected pod uses or has booked on a node.

    Attributes:
        source: The pod's source cluster, or an empty string if it is unknown.
    """

    node: str
    source: str
    millicores: int
    is_booking: bool = False


class ClusterNodes:
    """The capacity and usage of one cluster's nodes, as arrays in the order of `names`."""

    def __init__(
        self,
        names: Sequence[str],
        *,
        allocatable: Mapping[str, Column],
        used: Mapping[str, Column],
        ready: npt.NDArray[np.bool_],
        cordoned: npt.NDArray[np.bool_],
        index: Mapping[str, int] | None = None,
    ) -> None:
        """Store the per-node arrays, and compute each node's free capacity.

        `index` maps each node name to its position in the arrays. It is built if it is omitted.
        """
        self.names = names
        self._allocatable = allocatable
        self._used = used
        self._ready = ready
        self._index = index or {name: position for position, name in enumerate(names)}
        # A node that is not ready or is cordoned accepts no new pods. Such a node is shown with no
        # free capacity, even if it is empty.
        schedulable = ready & ~cordoned
        self._free = {
            resource: np.maximum(column - used[resource], 0) * schedulable
            for resource, column in allocatable.items()
        }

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
        """The resources that are available to new pods."""
        return {resource: _sum(column) for resource, column in self._free.items()}

    def without_free_capacity(self) -> ClusterNodes:
        """Return a copy in which no node accepts pods, as in a cluster that is lost or cordoned."""
        return ClusterNodes(
            self.names,
            allocatable=self._allocatable,
            used=self._used,
            ready=self._ready,
            cordoned=np.ones(len(self.names), np.bool_),
            index=self._index,
        )

    def get_free_amount(self, node: str, resource: str) -> int:
        """Return the amount of a resource that is available to new pods on a node."""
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
    """Return the nodes of a cluster, without free capacity if mcs places no pods in the cluster."""
    nodes, member = read_cluster_nodes(state, cluster), state.membership.members[cluster]
    is_closed = member.lost or member.left or member.cordoned or member.removing
    is_closed = is_closed or member.heartbeat.switched_off
    return nodes.without_free_capacity() if is_closed else nodes


def read_common_labels(state: State, cluster: str) -> dict[str, str]:
    """Return the labels that all nodes of a cluster have, which include the cluster labels."""
    return _get_reader(state, cluster).common_labels


def _get_reader(state: State, cluster: str) -> _NodeReader:
    nodes = state.inventory.nodes.get(cluster)
    if not nodes:
        return _NO_NODES
    usage = state.inventory.usage[cluster]
    reader = _readers.get(usage)
    if reader is None or not reader.update(usage, nodes):
        reader = _readers[usage] = _NodeReader(usage, nodes)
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

    def __init__(self, usage: NodeUsageTable, nodes: Mapping[str, NodeState]) -> None:
        self._names = sorted(nodes)
        ordered = self._nodes = [nodes[name] for name in self._names]
        offered = {name: 1 for node in ordered for name, size in node.allocatable.items() if size}
        self._allocatable = {
            resource: np.array([node.allocatable.get(resource, 0) for node in ordered], np.int64)
            for resource in list_shown_resources(offered)
        }
        self._ready = np.array([node.ready for node in ordered], np.bool_)
        self._cordoned = np.array([node.cordoned for node in ordered], np.bool_)
        self._index = {name: index for index, name in enumerate(self._names)}
        self._rows = np.array([usage.rows[name] for name in self._names], np.intp)
        self._position = usage.change_count
        self.result = self._build(usage)

    @cached_property
    def common_labels(self) -> dict[str, str]:
        """The labels that all nodes have with the same value."""
        common = dict(self._nodes[0].labels) if self._nodes else {}
        for node in self._nodes:
            if not common.items() <= node.labels.items():
                common = dict(common.items() & node.labels.items())
        return dict(sorted(common.items()))

    def update(self, usage: NodeUsageTable, nodes: Mapping[str, NodeState]) -> bool:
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
                if (node.labels, node.allocatable) != (known.labels, known.allocatable):
                    return False
                self._nodes[index] = node
                self._ready[index], self._cordoned[index] = node.ready, node.cordoned
        self._position = usage.change_count
        self.result = self._build(usage)
        return True

    def _build(self, usage: NodeUsageTable) -> ClusterNodes:
        used = {name: usage.read_column(name)[self._rows] for name in self._allocatable}
        return ClusterNodes(
            self._names,
            allocatable=self._allocatable,
            used=used,
            ready=self._ready,
            cordoned=self._cordoned,
            index=self._index,
        )


def _sum(column: Column) -> int:
    """Return the exact sum of non-negative amounts, even if it does not fit into 64 bits."""
    if int(column.max(initial=0)) * len(column) <= MAX_AMOUNT:
        return int(column.sum())
    return sum(map(int, column))


_readers: Final[WeakKeyDictionary[NodeUsageTable, _NodeReader]] = WeakKeyDictionary()
_NO_NODES: Final = _NodeReader(NodeUsageTable("", NodeNumberRegistry()), {})
