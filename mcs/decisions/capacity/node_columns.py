"""The free capacity of all nodes, as arrays with one entry per node and resource.

The arrays are derived from the inventory and updated node by node, because rebuilding them for each
cycle would be too slow. A cycle records its bookings only in the arrays. The next cycle reloads the
booked nodes from the inventory, so a booking lasts only if its decision reached the event log.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from typing import Final

import numpy as np

from mcs.decisions.capacity.kernel import RANK_BITS, Matrix
from mcs.decisions.capacity.node_filter import NO_NODE, NodeFilter, NodeKindRegistry
from mcs.decisions.capacity.node_fit import DEFAULT_PODS
from mcs.events.constraints import Constraints, Toleration
from mcs.projections.changes import ChangeLog
from mcs.projections.node_usage import MAX_COLUMNS, Column, NodeUsageTable, Rows, wrap_int64
from mcs.projections.nodes import NodeState, NodeTable
from mcs.quantities import MAX_AMOUNT, PODS, Resources

FIRST_RANK: Final = (1 << RANK_BITS) - 1
"""The tie-breaking rank of a cluster's alphabetically first node. Later names count down from it.

This value therefore also limits the number of nodes in a cluster.
"""
_MIN_CHANGES: Final = 1 << 16
"""The minimum number of entries that the list of node capacity changes can hold.

Each entry stores one amount per resource. With many resources, `_MAX_CHANGED_AMOUNTS` lowers this
minimum.
"""
_FEW_ROWS: Final = 3
_MAX_CHANGED_AMOUNTS: Final = 1 << 20
UNKNOWN_RESOURCE: Final = "\0"
"""A resource name that no node has, which stands in for unknown resources."""
_TOLERATES_ALL: Final = Constraints(tolerations=(Toleration(operator="Exists"),))


class CapacityColumns:
    """The allocatable and free resources of all clusters' nodes, as arrays with a row per node.

    Each change of free capacity is appended to a list, so that the counts of fitting pods can be
    updated incrementally. When the list is full or the arrays grow, a new list starts, and those
    counts must be computed from scratch.

    Attributes:
        resources: The index of each resource in the arrays. A resource that pods request but no
            node offers has no index. The indexes can change when a new list of changes starts.
        rows: The range of rows of each cluster.
        ranges: The same ranges as pairs of start and end.
        kind: The `NodeKindRegistry` number of each node.
        rank: A tie-breaker for each node, which is highest for the first name in its cluster.
        place: The cluster index of each row.
        offered: The allocatable amounts, by resource and row.
        free: The free amounts, by resource and row.
        present: The kinds of nodes in each cluster.
        prices: The lowest node price in each cluster.
        packs_accelerators: Whether pods with accelerators get the tightest node (see `best_fit`).
        names_unmet_requests: Whether verdicts report that a pod is too large for every node.
        overcommitments: For each cluster, the booked amounts that do not fit on their nodes.
        layout: A counter per cluster that increases when the names or kinds of its nodes change.
        layouts: A counter that increases whenever `layout` does, and when a new list of changes
            starts.
        node_reports: A counter per cluster that increases when any of its nodes is reported.
        position: A counter per cluster that increases whenever its nodes or their usage change.
        totals: The allocatable amounts of each cluster's schedulable nodes. Call
            `update_cluster_totals` before reading them.
        left: The free amounts of each cluster's schedulable nodes. An overcommitted node counts as
            having nothing free.
        reported: The rows whose node or pods have changed in the inventory. Unlike `changes`, this
            leaves out the tentative bookings of a cycle.
        changes: The rows whose free amounts changed, up to index `end`.
        previous: For each change, the index of the previous change to the same row.
        before: For each change, the amounts that were free before it.
    """

    def __init__(self, inventory: NodeTable, clusters: Sequence[str]) -> None:
        self.clusters = tuple(clusters)
        self.numbers = {name: number for number, name in enumerate(clusters)}
        self.rows = [slice(0, 0)] * len(clusters)
        self.resources = {PODS: 0, UNKNOWN_RESOURCE: 1}
        self.kinds = NodeKindRegistry()
        self.nodes: list[NodeState | None] = []
        self.kind = np.zeros(0, np.int64)
        self.rank = np.zeros(0, np.int64)
        self.place = np.zeros(0, np.int64)
        self.offered: Matrix = np.zeros((2, 0), np.int64)
        self.free: Matrix = np.zeros((2, 0), np.int64)
        self.present: list[frozenset[int]] = [frozenset()] * len(clusters)
        self.prices = dict.fromkeys(clusters, 0)
        self.overcommitments: dict[int, list[Resources]] = {}
        self.packs = inventory.packs
        self.packs_accelerators = self.names_unmet_requests = False
        self.layout = np.zeros(len(clusters), np.int64)
        self.layouts = 0
        self.node_reports = [0] * len(clusters)
        self.position = np.zeros(len(clusters), np.int64)
        self.end = 0
        self._merged: tuple[list[int], list[slice]] = [], []
        self._position = self.position.data
        self.reported: ChangeLog[int] = ChangeLog()
        self._inventory = inventory
        self._aside: tuple[Rows, Matrix] = np.zeros(0, np.intp), self.free
        self._schedulable = NodeFilter(_TOLERATES_ALL, self.kinds)
        # The inventory keeps a list of node changes for each cluster. `_seen` records how much of
        # each list has already been applied to the arrays of this object.
        self._seen = [-1] * len(clusters)
        # For each cluster, the rows of the nodes that got a booking since the last refresh.
        self._booked_rows: list[list[int]] = [[] for _ in clusters]
        # `position` counts the node changes of each cluster. `_added` stores the count at which the
        # cluster's resource totals were last computed, to detect outdated totals.
        self._added = np.full(len(clusters), -1)
        self._may_have_unused_resources = False
        self._extend()
        self.refresh()

    def refresh(self) -> None:
        """Reload changed nodes from the inventory, and drop earlier tentative bookings.

        A booking whose decision was folded is in the inventory, and so stays in effect.
        """
        self.clear_set_aside()
        changed: list[tuple[int, NodeUsageTable]] = []
        rows = len(self.nodes)
        for number, name in enumerate(self.clusters):
            usage = self._inventory.usage.get(name)
            if usage is None or (
                usage.change_count == self._seen[number] and not self._booked_rows[number]
            ):
                continue
            changed.append((number, usage))
            # If a cluster has more nodes than rows in the arrays, give it a larger range of rows at
            # the end of the arrays.
            if len(usage.names) > self.rows[number].stop - self.rows[number].start:
                self.nodes[self.rows[number]] = [None] * len(self.nodes[self.rows[number]])
                self.rows[number] = slice(rows, rows := rows + len(usage.used[PODS]))
                self._seen[number] = -1
        if rows > len(self.nodes):
            self._extend(rows - len(self.nodes))
        if changed:
            self._read([(usage, *self._reload_nodes(number, usage)) for number, usage in changed])
        if self._may_have_unused_resources:
            self._drop_unused_resources()

    def book(self, cluster: str, node: str, requests: Resources, sign: int = 1) -> None:
        """Book a pod's requests on a node until `refresh`, or free them if `sign` is -1."""
        number = self.numbers[cluster]
        row = self._inventory.usage[cluster].rows[node]
        self._booked_rows[number].append(row)
        row += self.rows[number].start
        if self.end == len(self.changes):
            self._restart()
        at, self.end = self.end, self.end + 1
        changes, previous, last, before, free = self._views
        width, stride = len(self.resources), len(last)
        changes[at], previous[at], last[row] = row, last[row], at
        before[at * width : (at + 1) * width] = on_node = free[row::stride]
        for name, amount in requests.items():
            # If no node offers a resource, its usage cannot change what fits.
            if (index := self.resources.get(name)) is not None:
                try:
                    on_node[index] -= sign * amount
                except ValueError:
                    on_node[index] = wrap_int64(on_node[index] - sign * amount)
        on_node[0] -= sign
        self._position[number] += 1

    def set_aside(self, rows: Rows, amounts: Matrix) -> None:
        """Subtract amounts from the given nodes' free capacity, until the next call or `refresh`.

        `amounts` has one column for each entry of `rows`. A row may be listed several times.
        """
        (old_rows, old_amounts), self._aside = self._aside, (rows, amounts)
        if len(old_rows):
            rows = np.concatenate((rows, old_rows))
            amounts = np.concatenate((amounts, -old_amounts), 1)
        if not len(rows):
            return
        rows, indexes = np.unique(rows, return_inverse=True)
        difference = np.zeros((len(self.free), len(rows)), np.int64)
        np.add.at(difference.T, indexes, amounts.T)
        differs = difference.any(0)
        rows = rows[differs]
        self._record_changes(rows)
        self.free[:, rows] -= difference[:, differs]
        self.position[self.place[rows]] += 1

    def clear_set_aside(self) -> None:
        """Make the capacity that was set aside for reservations free again."""
        if len(self._aside[0]):
            self.set_aside(self._aside[0][:0], self._aside[1][:, :0])

    def merge_ranges(self, clusters: list[int]) -> list[slice]:
        """Return the row ranges of `clusters`, merging adjacent ranges to save numpy calls."""
        # Cache the last result, because consecutive calls often pass the same clusters.
        if self._merged[0] != clusters:
            ranges: list[slice] = []
            for rows in map(self.rows.__getitem__, clusters):
                follows = ranges and ranges[-1].stop == rows.start
                ranges.append(slice(ranges.pop().start, rows.stop) if follows else rows)
            self._merged = clusters, ranges
        return self._merged[1]

    def find_row(self, cluster: str, node: str) -> int | None:
        """Return the row of a node, or None if the arrays do not contain the node."""
        number, usage = self.numbers.get(cluster), self._inventory.usage.get(cluster)
        row = usage.rows.get(node) if usage is not None else None
        return None if number is None or row is None else self.rows[number].start + row

    def get_used_resources(self, cluster: str, node_name: str) -> Resources:
        """Return the resources in use on a node, including this cycle's bookings.

        Resources with an amount of zero are omitted.
        """
        node = self._inventory.nodes.get(cluster, {}).get(node_name)
        number = self.numbers.get(cluster)
        if node is None or number is None:
            return self._inventory.get_used(cluster, node_name)
        usage = self._inventory.usage[cluster]
        row = self.rows[number].start + usage.rows[node_name]
        taken = (self.offered[:, row] - self.free[:, row]).tolist()
        used = {each: amount for each, amount in zip(self.resources, taken, strict=True) if amount}
        if usage.rare and (rare := usage.rare.get(usage.rows[node_name])):
            used |= {each: amount for each, amount in rare.items() if each not in self.resources}
        return used

    def get_resource_indexes(self, names: Iterable[str]) -> list[int]:
        """Return the index of each resource in the arrays, even if no node has that resource."""
        unknown = self.resources[UNKNOWN_RESOURCE]
        return [self.resources.get(name, unknown) for name in names]

    def update_cluster_totals(self) -> None:
        """Recompute the total allocatable and free resources of each cluster that changed."""
        for number in np.flatnonzero(self._added != self.position).tolist():
            rows = self.rows[number]
            schedulable = self._schedulable.compute_pass_flags(self.nodes, self.kind, rows)
            self.totals[:, number] = _sum_capped(self.offered[:, rows] * schedulable)
            self.left[:, number] = _sum_capped(np.maximum(self.free[:, rows], 0) * schedulable)
            self._added[number] = self.position[number]

    def _reload_nodes(self, number: int, usage: NodeUsageTable) -> tuple[int, Rows]:
        """Read the changed nodes of a cluster from the inventory.

        Returns:
            The cluster's first row, and the changed or booked rows relative to it.
        """
        seen, self._seen[number] = self._seen[number], usage.change_count
        rows: Collection[int] = range(len(usage.names))
        if seen >= usage.since:
            rows = set(usage.changes[seen - usage.since :])
        self.reported.add_all(map(self.rows[number].start.__add__, rows))
        if self._booked_rows[number]:
            rows = {*rows, *self._booked_rows[number]}
        self._booked_rows[number].clear()
        self._add_resources(usage.used)
        current_nodes, begin = self._inventory.nodes.get(usage.cluster, {}), self.rows[number].start
        renewed = [
            row
            for row in rows
            if self.nodes[begin + row] is not current_nodes.get(usage.names[row])
        ]
        if renewed:
            self._observe(number, renewed, [current_nodes.get(usage.names[row]) for row in renewed])
        overcommitments = self._inventory.list_overcommitments(usage.cluster)
        if overcommitments != self.overcommitments.get(number, []):
            each = {**self.overcommitments, number: overcommitments}
            self.overcommitments = {number: debts for number, debts in each.items() if debts}
            self.position[number] += 1
        return begin, np.array([*rows], np.intp)

    def _read(self, changed: list[tuple[NodeUsageTable, int, Rows]]) -> None:
        """Recompute the free resources of the changed nodes from their usage in the inventory."""
        if len(changed) <= _FEW_ROWS and all(self._is_current(*each) for each in changed):
            return
        rows = np.concatenate([begin + each for _, begin, each in changed])
        used, end = np.zeros((len(self.resources), len(rows)), np.int64), 0
        for usage, _, each in changed:
            begin, end = end, end + len(each)
            for name, column in usage.used.items():
                used[self.resources[name], begin:end] = column[each]
            if usage.rare:
                for at, row in enumerate(each.tolist(), begin):
                    for name in usage.rare.get(row, {}).keys() & self.resources.keys():
                        used[self.resources[name], at] = usage.rare[row][name]
        free = self.offered[:, rows] - used
        differs = (free != self.free[:, rows]).any(0)
        # In older log schemas, verdicts also depend on resources that the arrays omit. Every
        # reloaded node must then count as changed, to invalidate the cached verdicts.
        self.position[self.place[rows[differs] if self.names_unmet_requests else rows]] += 1
        rows = rows[differs]
        self._record_changes(rows)
        self.free[:, rows] = free[:, differs]

    def _is_current(self, usage: NodeUsageTable, begin: int, rows: Rows) -> bool:
        """Return whether `rows` are known to match the inventory, as is usual after a placement.

        This check is several times faster than recomputing the rows with numpy. It always returns
        False for more than `_FEW_ROWS` rows.
        """
        if len(rows) > _FEW_ROWS or usage.rare or not self.names_unmet_requests:
            return False
        for row in rows.tolist():
            taken = (self.offered[:, begin + row] - self.free[:, begin + row]).tolist()
            used = [
                usage.used[name].item(row) if name in usage.used else 0 for name in self.resources
            ]
            if taken != used:
                return False
        return True

    def _observe(self, number: int, rows: list[int], nodes: list[NodeState | None]) -> None:
        """Store new or changed nodes of a cluster, and recompute the data that depends on them."""
        begin, at = self.rows[number].start, np.array(rows, np.intp) + self.rows[number].start
        self._add_resources(name for node in nodes if node for name in node.allocatable)
        self.position[number] += 1
        self.node_reports[number] += 1
        self.offered[:, at] = [
            [get_allocatable(node, name) for node in nodes] for name in self.resources
        ]
        kind = np.array([self.kinds.get_kind_number(node) for node in nodes], np.int64)
        before = [self.nodes[begin + row] for row in rows]
        # Finding the resources that no node offers anymore requires a pass over all nodes. That
        # pass is worthwhile only if there are many resources.
        if len(self.resources) > MAX_COLUMNS:
            self._may_have_unused_resources |= not _list_resources(before) <= _list_resources(nodes)
        for row, node in zip(rows, nodes, strict=True):
            self.nodes[begin + row] = node
        if (kind == self.kind[at]).all() and [*map(_get_name, before)] == [*map(_get_name, nodes)]:
            return
        self.kind[at] = kind
        usage = self._inventory.usage[self.clusters[number]]
        names = sorted(self._inventory.nodes.get(usage.cluster, ()))
        ranked = [begin + usage.rows[name] for name in names]
        self.rank[ranked] = FIRST_RANK - np.arange(len(names))
        self.present[number] = frozenset(self.kind[self.rows[number]].tolist()) - {NO_NODE}
        prices = (self.kinds.prices[kind] for kind in self.present[number])
        self.prices[usage.cluster] = min(prices, default=0)
        self.layout[number] += 1
        self.layouts += 1

    def _add_resources(self, names: Iterable[str]) -> None:
        """Extend the arrays for each resource name that they do not contain yet."""
        known = len(self.resources)
        for name in names:
            if name not in self.resources:
                self.resources[name] = len(self.resources)
        if len(self.resources) == known:
            return
        self._extend()
        # Pods on unchanged nodes may already use the new resources.
        added = set(list(self.resources)[known:])
        for cluster, rows in zip(self.clusters, self.rows, strict=True):
            if usage := self._inventory.usage.get(cluster):
                for name in added & set(usage.used).union(*usage.rare.values()):
                    column = usage.read_column(name)[: rows.stop - rows.start]
                    self.free[self.resources[name], rows] = -column

    def _drop_unused_resources(self) -> None:
        """Remove the arrays of the resources that no node offers anymore."""
        self._may_have_unused_resources = False
        needed = {PODS, UNKNOWN_RESOURCE}.union(
            _list_resources(self.nodes), *(usage.used for usage in self._inventory.usage.values())
        )
        kept = [name for name in self.resources if name in needed]
        if len(kept) < len(self.resources):
            indexes = self.get_resource_indexes(kept)
            self.offered, self.free = self.offered[indexes], self.free[indexes]
            self.resources = {name: index for index, name in enumerate(kept)}
            self._extend()

    def _extend(self, rows: int = 0) -> None:
        """Enlarge the arrays to hold `rows` more nodes and all known resources."""
        count = len(self.nodes) + rows
        self.offered = _enlarge(self.offered, len(self.resources), count)
        self.free = _enlarge(self.free, len(self.resources), count)
        self.kind, self.rank = _enlarge(self.kind, count), _enlarge(self.rank, count)
        self.place = _enlarge(self.place, count)
        for number, each in enumerate(self.rows):
            self.place[each] = number
        self.ranges: Matrix = np.array([(each.start, each.stop) for each in self.rows], np.int64)
        self._merged = [], []
        self.nodes += [None] * rows
        self.totals = np.zeros((len(self.resources), len(self.rows)), np.int64)
        self.left = np.zeros_like(self.totals)
        self._added[:] = -1
        self._restart()

    def _record_changes(self, rows: Rows) -> None:
        """Record which nodes are about to change, and their free resources before the change."""
        if self.end + len(rows) > len(self.changes):
            self._restart()
        at = np.arange(self.end, self.end + len(rows))
        self.changes[at], self.previous[at] = rows, self._last[rows]
        self.before[at] = self.free[:, rows].T
        self._last[rows] = at
        self.end += len(rows)

    def _restart(self) -> None:
        """Discard the recorded node changes, so that every counter of fitting pods must recount."""
        count = max(min(_MIN_CHANGES, _MAX_CHANGED_AMOUNTS // len(self.resources)), len(self.nodes))
        self.changes, self.previous = np.empty(count, np.int64), np.empty(count, np.int64)
        self.before = np.empty((count, len(self.resources)), np.int64)
        self._last = np.full(len(self.nodes), -1)
        # Reading or writing a few values is several times faster through a flat memoryview than
        # through NumPy.
        arrays = self.changes, self.previous, self._last, self.before, self.free
        self._views = [each.ravel().data for each in arrays]
        self.end = 0
        self.layouts += 1


class ClusterTotals(Mapping[str, Column]):
    """A mapping from each resource to its total per cluster, computed on first access."""

    def __init__(
        self, columns: CapacityColumns, select: Callable[[CapacityColumns], Matrix]
    ) -> None:
        self._columns = columns
        self._select = select

    def __getitem__(self, resource: str) -> Column:
        self._columns.update_cluster_totals()
        line: Column = self._select(self._columns)[self._columns.resources[resource]]
        return line

    def __iter__(self) -> Iterator[str]:
        return iter(self._columns.resources)

    def __len__(self) -> int:
        return len(self._columns.resources)


def get_allocatable(node: NodeState | None, resource: str) -> int:
    """Return a node's allocatable amount of a resource, or 0 if it has none."""
    if node is None:
        return 0
    return node.allocatable.get(resource, DEFAULT_PODS if resource == PODS else 0)


def _enlarge(array: Matrix, *shape: int) -> Matrix:
    """Return a C-contiguous copy of an array, padded with zeros to the given shape."""
    enlarged = np.zeros(shape, np.int64)
    enlarged[tuple(map(slice, array.shape))] = array
    return enlarged


def _list_resources(nodes: Iterable[NodeState | None]) -> set[str]:
    return {name for node in nodes if node for name in node.allocatable}


def _get_name(node: NodeState | None) -> str:
    return node.name if node is not None else ""


def _sum_capped(amounts: Matrix) -> Column:
    """Return the sum for each resource, capped at `MAX_AMOUNT`."""
    if amounts.max(initial=0) > MAX_AMOUNT // FIRST_RANK:
        return np.array([min(sum(each.tolist()), MAX_AMOUNT) for each in amounts], np.int64)
    return np.asarray(amounts.sum(1))
