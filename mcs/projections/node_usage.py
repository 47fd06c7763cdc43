"""The resource usage of one cluster's nodes, with a column per resource and a row per node.

A row belongs to a node name, even before the node itself is observed. It is reused once the node
and all of its pods and bookings are gone. No decision may depend on which row a node has.

A pod can request any number of resources with arbitrary names. To limit memory, a resource gets a
column only if a node offers it, up to `MAX_COLUMNS` columns. The usage of all other resources is
kept in a dictionary for each affected row.

Readers such as `mcs.decisions.capacity` use a list of changed rows to process only the changes
since their last read.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

import numpy as np
import numpy.typing as npt

from mcs.projections.hashing import HashArray, hash_texts
from mcs.quantities import CPU, MEMORY, PODS, Resources

Column = npt.NDArray[np.int64]
Rows = npt.NDArray[np.intp]

MAX_COLUMNS: Final = 32
_INITIAL_ROWS: Final = 8
_MIN_CHANGES: Final = 4096
"""The least number of changes that are retained, in addition to one for each row."""
_WORD: Final = 1 << 64
_HALF: Final = 1 << 63


class NodeNumberRegistry:
    """A registry that gives each node of the federation a number and caches its name's hash.

    The numbers of removed nodes are reused.

    Attributes:
        rows: For each node number, the node's row in the table of its cluster.
    """

    def __init__(self) -> None:
        self.rows: list[int] = []
        self._names: list[str] = []
        self._free: list[int] = []
        self._lanes: HashArray = np.zeros((0, 2), np.uint64)
        self._pending: list[int] = []

    def assign_number(self, name: str, row: int) -> int:
        """Assign a number to a node, and remember the node's row in its cluster's usage table."""
        if self._free:
            number = self._free.pop()
            self._names[number], self.rows[number] = name, row
        else:
            number = len(self._names)
            self._names.append(name)
            self.rows.append(row)
        self._pending.append(number)
        return number

    def release(self, number: int) -> None:
        """Release a node number for reuse."""
        self._free.append(number)

    def get_node_name_hashes(self) -> HashArray:
        """Return the hash of each node's name, indexed by node number.

        The names that were added since the last call are hashed first, in one batch.
        """
        if len(self._lanes) < len(self._names):
            more = np.zeros((2 * len(self._names) - len(self._lanes), 2), np.uint64)
            self._lanes = np.concatenate((self._lanes, more))
        if self._pending:
            self._lanes[self._pending] = hash_texts([self._names[each] for each in self._pending])
            self._pending.clear()
        return self._lanes


class NodeUsageTable:
    """The resources in use on each node of one cluster.

    Attributes:
        cluster: The name of the cluster.
        rows: The row of each node, by name.
        names: The node name of each row.
        places: The `NodeNumberRegistry` number of each row's node.
        used: One column of amounts for each common resource.
        rare: The amounts of the resources without a column, by row. No amount is 0.
        changes: The rows that changed recently, oldest first.
        since: The number of earlier changes that were dropped from `changes`.
    """

    def __init__(self, cluster: str, places: NodeNumberRegistry) -> None:
        self.cluster = cluster
        self.rows: dict[str, int] = {}
        self.names: list[str] = []
        self.places: list[int] = []
        self._registry = places
        self.used: dict[str, Column] = {}
        self.rare: dict[int, Resources] = {}
        self.changes: list[int] = []
        self.since = 0
        # Each node has one row in this table. For each row, this list holds the number of pods and
        # bookings on the node.
        self._counts: list[int] = []
        self._observed: list[bool] = []
        self._free: list[int] = []
        # A memoryview of each NumPy array in `used`. Reading or writing a single value is ten times
        # faster through a memoryview than through the array.
        self._views: dict[str, memoryview] = {}
        self._capacity = 0
        self._max_changes = 2 * _MIN_CHANGES
        for name in PODS, CPU, MEMORY:
            self._add_column(name)

    @property
    def change_count(self) -> int:
        """The number of row changes so far, by which readers track what they have processed."""
        return self.since + len(self.changes)

    def ensure_row(self, name: str) -> int:
        """Return the row of a node, and add a row if the node has none."""
        row = self.rows.get(name)
        if row is None:
            row = self._free.pop() if self._free else self._append()
            self.rows[name] = row
            self.names[row] = name
            self.places[row] = self._registry.assign_number(f"{self.cluster}/{name}", row)
        return row

    def get_node_number(self, name: str) -> int:
        """Return the `NodeNumberRegistry` number of a node, or -1 if the node has no row."""
        row = self.rows.get(name)
        return self.places[row] if row is not None else -1

    def add_node(self, name: str, allocatable: Resources) -> None:
        """Record that a node exists, and add columns for the resources that it offers."""
        self.set_node_exists(name, exists=True)
        for resource in allocatable:
            if resource not in self.used and allocatable[resource] and len(self.used) < MAX_COLUMNS:
                self._add_column(resource)

    def set_node_exists(self, name: str, *, exists: bool) -> None:
        """Record whether a node exists."""
        row = self.ensure_row(name)
        self._observed[row] = exists
        self.mark_changed(row)
        if not exists:
            self._free_row_if_unused(row)

    def add(self, row: int, requests: Resources, sign: int = 1) -> None:
        """Add the requests of one pod to a row, or subtract them if `sign` is -1."""
        self._counts[row] += sign
        views = self._views
        try:
            views[PODS][row] += sign
        except ValueError:
            self._add_wrapping(PODS, row, sign)
        for name, amount in requests.items():
            try:
                views[name][row] += sign * amount
            except (KeyError, ValueError):
                # A KeyError means that the table has no column for this resource. A ValueError
                # means that the sum does not fit in 64 bits. `_add_wrapping` handles both cases.
                self._add_wrapping(name, row, sign * amount)
        self.changes.append(row)
        if len(self.changes) > self._max_changes:
            self._trim()

    def subtract(self, row: int, requests: Resources) -> None:
        """Subtract a pod's requests from a row, and free the row if its node and pods are gone."""
        self.add(row, requests, -1)
        if not self._counts[row]:
            self._free_row_if_unused(row)

    def add_requests_of_pods(
        self,
        rows: Rows,
        request_indexes: npt.NDArray[np.intp],
        distinct_requests: Sequence[Resources],
    ) -> None:
        """Add the requests of many pods, where pod `i` requests `table[request_indexes[i]]`."""
        values, counts = np.unique(rows, return_counts=True)
        for row, count in zip(values.tolist(), counts.tolist(), strict=True):
            self._counts[row] += count
            self.mark_changed(row)
        names = {PODS}.union(*distinct_requests)
        for name in names & self.used.keys():
            amounts = [wrap_int64(each.get(name, 0) + (name == PODS)) for each in distinct_requests]
            np.add.at(self.used[name], rows, np.array(amounts, np.int64)[request_indexes])
        if names <= self.used.keys():
            return
        rare = [[name for name in each if name not in self.used] for each in distinct_requests]
        for row, index in zip(rows.tolist(), request_indexes.tolist(), strict=True):
            for name in rare[index]:
                self._add_wrapping(name, row, distinct_requests[index][name])

    def read_column(self, resource: str) -> Column:
        """Return the amount of any resource that is in use in each row. Do not change it."""
        column = self.used.get(resource)
        if column is None:
            column = np.zeros(self._capacity, np.int64)
            for row, amounts in self.rare.items():
                column[row] = amounts.get(resource, 0)
        return column

    def get_used(self, name: str) -> Resources:
        """Return the resources in use on a node, including the number of pods as `pods`.

        Resources with an amount of 0 are omitted.
        """
        row = self.rows.get(name)
        if row is None:
            return {}
        used = {name: view[row] for name, view in self._views.items() if view[row]}
        return used | self.rare[row] if row in self.rare else used

    def compute_shortfall(self, node: str, booked: Resources, allocatable: Resources) -> Resources:
        """Return how far a node's usage exceeds its capacity, capped at the booked amounts.

        The pod count is considered only if the node declares a limit for it.
        """
        shortfall: Resources = {}
        row, views = self.rows.get(node), self._views
        if row is not None:
            for name in booked:
                try:
                    over = views[name][row] - allocatable.get(name, 0)
                except KeyError:
                    over = self.rare.get(row, {}).get(name, 0) - allocatable.get(name, 0)
                if over > 0 and (name != PODS or PODS in allocatable):
                    shortfall[name] = min(booked[name], over)
        return shortfall

    def mark_changed(self, row: int) -> None:
        """Mark a node's row as changed, so that readers of this table process the row again."""
        self.changes.append(row)
        if len(self.changes) > self._max_changes:
            self._trim()

    def _add_wrapping(self, name: str, row: int, amount: int) -> None:
        if name in self._views:
            self._views[name][row] = wrap_int64(self._views[name][row] + amount)
            return
        amounts = self.rare.setdefault(row, {})
        if total := wrap_int64(amounts.pop(name, 0) + amount):
            amounts[name] = total
        elif not amounts:
            del self.rare[row]

    def _trim(self) -> None:
        keep = self._max_changes // 2
        self.since += len(self.changes) - keep
        del self.changes[: len(self.changes) - keep]

    def _free_row_if_unused(self, row: int) -> None:
        if not self._observed[row] and not self._counts[row]:
            del self.rows[self.names[row]]
            self.names[row] = ""
            self._registry.release(self.places[row])
            self._free.append(row)

    def _append(self) -> int:
        row = len(self.names)
        self.names.append("")
        self.places.append(0)
        self._counts.append(0)
        self._observed.append(False)
        if row >= self._capacity:
            self._capacity = max(_INITIAL_ROWS, 2 * self._capacity)
            self._max_changes = 2 * (_MIN_CHANGES + self._capacity)
            for resource, column in self.used.items():
                self.used[resource] = np.concatenate(
                    (column, np.zeros(self._capacity - len(column), np.int64))
                )
                self._views[resource] = self.used[resource].data
        return row

    def _add_column(self, name: str) -> None:
        self.used[name] = self.read_column(name)
        for row, amounts in list(self.rare.items()):
            if amounts.pop(name, 0) and not amounts:
                del self.rare[row]
        self._views[name] = self.used[name].data


def wrap_int64(amount: int) -> int:
    """Wrap an integer around to the signed 64-bit range, as two's complement overflow does.

    Subtracting the same amount then undoes an overflow exactly.
    """
    return amount if -_HALF <= amount < _HALF else (amount + _HALF) % _WORD - _HALF
