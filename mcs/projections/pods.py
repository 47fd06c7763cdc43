"""The pods that mcs does not manage, stored in columns so that millions fit into memory.

The row of a pod holds its node (a `NodeNumberRegistry` number), its requests and priority (a
`ResourceRequestTable` number), and the resync that last listed it. The digest is the sum of one
hash for each pod. It is updated at the end of a cycle, for the rows that changed.

A row also holds the pod's namespace, so that `mcs usage` can attribute a pod whose report has been
trimmed from the log. It also holds the sequence of the pod's last report, from which `mcs get pods`
reads the pod's name. These two values are not hashed, and older snapshots lack them, so no decision
may depend on them.
"""

from __future__ import annotations

import sys
from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from itertools import repeat
from typing import Final

import numpy as np
import numpy.typing as npt

from mcs.events.observations import PodsObserved
from mcs.projections.hashing import HashArray, combine_hashes, hash_texts
from mcs.projections.node_usage import Column, NodeNumberRegistry, NodeUsageTable, Rows, wrap_int64
from mcs.projections.request_table import ResourceRequestTable
from mcs.quantities import PODS, Resources

_MIN_GROWTH_ROWS: Final = 64
_NO_NODE: Final = -1
_HASH_BATCH_ROWS: Final = 10_000
"""The number of rows that are hashed together. More would not fit into the processor's caches."""


class UnmanagedPods:
    """The pods that mcs does not manage, by cluster and UID.

    Methods take the usage table of the pod's cluster, and keep it up to date.
    """

    def __init__(self, places: NodeNumberRegistry) -> None:
        self.rows: dict[str, dict[str, int]] = {}
        self._registry = places
        self._request_table = ResourceRequestTable()
        self._uids: list[str] = []
        self._free: list[int] = []
        self._node_column = np.zeros(0, np.int32)
        self._request_column = np.zeros(0, np.int32)
        self._resync = np.zeros(0, np.int64)
        # Memoryviews of the three NumPy arrays above. Reading or writing a single value is ten
        # times faster through a memoryview than through the array.
        self._views: tuple[memoryview, ...] = ()
        self._namespaces = np.zeros(0, object)
        self._reports = np.zeros(0, np.int64)
        self._hashes: HashArray = np.zeros((0, 2), np.uint64)
        self._total: HashArray = np.zeros(2, np.uint64)
        self._marked: list[int] = []

    def __len__(self) -> int:
        return sum(map(len, self.rows.values()))

    @property
    def lowest_priority(self) -> int:
        """The lowest priority of any pod, or 0 if no priority is negative."""
        return min((0, *self._request_table.priorities))

    def get(self, usage: NodeUsageTable, uid: str) -> tuple[str, Resources, int, int] | None:
        """Return a pod's node, requests, last resync sequence and priority, or None if unknown."""
        row = self.rows.get(usage.cluster, {}).get(uid)
        if row is None:
            return None
        place, request, resyncs = self._views
        node = usage.names[self._registry.rows[place[row]]]
        number = request[row]
        return (
            node,
            self._request_table.requests[number],
            resyncs[row],
            self._request_table.priorities[number],
        )

    def iterate(
        self, usage: NodeUsageTable
    ) -> Iterator[tuple[str, str, Resources, int, int, bool | None]]:
        """Yield a tuple for each pod of a cluster.

        The tuple holds the UID, node, requests, last resync sequence, priority and `is_permanent`.
        """
        for uid, row in self.rows.get(usage.cluster, {}).items():
            pod = self.get(usage, uid)
            assert pod is not None, "a listed pod must have a row"
            yield (uid, *pod, self._request_table.permanent[self._views[1][row]])

    def get_namespace(self, cluster: str, uid: str) -> str:
        """Return the namespace of a pod, or an empty string if it is unknown."""
        row = self.rows.get(cluster, {}).get(uid)
        return "" if row is None else str(self._namespaces[row])

    def list_namespaces(self, cluster: str) -> list[str]:
        """Return the namespace of each pod of a cluster, in the same order as `iterate`."""
        return list(self._namespaces[list(self.rows.get(cluster, {}).values())])

    def get_report_sequence(self, cluster: str, uid: str) -> int:
        """Return the sequence of a pod's last report, or 0 if an older snapshot lacked it."""
        return int(self._reports[self.rows[cluster][uid]])

    def list_report_sequences(self, cluster: str) -> list[int]:
        """Return the report sequence of each pod of a cluster, in the same order as `iterate`."""
        return list(self._reports[list(self.rows.get(cluster, {}).values())].tolist())

    def restore_report_sequences(self, cluster: str, uids: list[str], sequences: list[int]) -> None:
        """Set the report sequences of pods that were restored from a snapshot."""
        rows_by_uid = self.rows[cluster]
        self._reports[[rows_by_uid[uid] for uid in uids]] = sequences

    def count_similar(
        self, usage: NodeUsageTable, uids: Iterable[str], needs_node: Callable[[Resources], object]
    ) -> Iterator[tuple[str, str, Resources, int]]:
        """Group some pods, and yield the namespace, node, requests and size of each group.

        Unknown UIDs are ignored. The node is empty unless `needs_node` is true for the requests.
        """
        found = [row for row in map(self.rows.get(usage.cluster, {}).get, uids) if row is not None]
        if not found:
            return
        rows, requests = np.array(found, np.intp), self._request_table.requests
        numbers = self._request_column[rows].tolist()
        with_node = {number for number in set(numbers) if needs_node(requests[number])}
        places = [
            place if number in with_node else _NO_NODE
            for place, number in zip(self._node_column[rows].tolist(), numbers, strict=True)
        ]
        groups = Counter(zip(self._namespaces[rows].tolist(), places, numbers, strict=True))
        for (namespace, place, number), count in groups.items():
            node = "" if place == _NO_NODE else usage.names[self._registry.rows[place]]
            yield namespace, node, requests[number], count

    def list_on_node(self, node_number: int) -> Iterator[tuple[int, str, Resources]]:
        """Yield the priority, UID and requests of each pod on a node."""
        table = self._request_table
        for row in np.flatnonzero(self._node_column == node_number).tolist():
            number = self._request_column[row]
            yield table.priorities[number], self._uids[row], table.requests[number]

    def find_finite_pods(self, usage: NodeUsageTable, nodes: Iterable[str]) -> set[str]:
        """Return the UIDs of the pods on some nodes that are reported as not permanent."""
        numbers = [usage.get_node_number(name) for name in nodes if name in usage.rows]
        rows = np.flatnonzero(np.isin(self._node_column, numbers)).tolist()
        permanent = self._request_table.permanent
        return {self._uids[row] for row in rows if permanent[self._request_column[row]] is False}

    def select_on_nodes(
        self, node_numbers: list[int]
    ) -> tuple[Rows, Rows, list[tuple[int, Resources]]]:
        """Describe the pods on some nodes as columns.

        Returns:
            A tuple `(nodes, kinds, distinct)`. `distinct` lists the distinct pairs of priority and
            requests. For each pod, `nodes` has an index into `node_numbers`, and `kinds` has an
            index into `distinct`.
        """
        # Unused rows have the node number -1, which selects the extra entry at the end.
        indexes = np.full(len(self._registry.rows) + 1, -1)
        indexes[node_numbers] = np.arange(len(node_numbers))
        rows = np.flatnonzero((indexes >= 0).take(self._node_column))
        numbers, kinds = _find_distinct(self._request_column[rows])
        table = self._request_table
        distinct = [(table.priorities[each], table.requests[each]) for each in numbers.tolist()]
        return indexes[self._node_column[rows]], kinds, distinct

    def sum_requests_by_node(
        self,
        usage: NodeUsageTable,
        resources: Iterable[str],
        select: Callable[[Resources, bool | None], bool] = lambda *_: True,
    ) -> dict[str, Column]:
        """Sum the requests of the selected pods on each node.

        The result has a column for each of the `resources` that any pod requests, with the nodes in
        the same order as in `usage`. `select` receives a pod's requests and its `is_permanent`.
        """
        by_uid = self.rows.get(usage.cluster, {})
        rows = np.fromiter(by_uid.values(), np.intp, len(by_uid))
        nodes, node_indexes = _find_distinct(self._node_column[rows])
        numbers, request_indexes = _find_distinct(self._request_column[rows])
        node_rows = np.array([self._registry.rows[each] for each in nodes.tolist()], np.intp)
        requests = [self._request_table.requests[each] for each in numbers.tolist()]
        permanent = [self._request_table.permanent[each] for each in numbers.tolist()]
        is_selected = np.array(list(map(select, requests, permanent)), np.bool_)
        sums: dict[str, Column] = {}
        for name in {PODS}.union(*requests).intersection(resources):
            amounts = [wrap_int64(each.get(name, 0) + (name == PODS)) for each in requests]
            sums[name] = np.zeros(len(usage.names), np.int64)
            by_pod = (np.array(amounts, np.int64) * is_selected)[request_indexes]
            np.add.at(sums[name], node_rows[node_indexes], by_pod)
        return sums

    def observe(
        self,
        usage: NodeUsageTable,
        uid: str,
        node: str,
        requests: Resources,
        resync_sequence: int,
        *,
        priority: int = 0,
        is_permanent: bool | None = None,
        namespace: str = "",
        report_sequence: int = 0,
    ) -> str | None:
        """Add or update a pod, and return the name of its previous node, if any."""
        rows_by_uid = self.rows.get(usage.cluster)
        if rows_by_uid is None:
            rows_by_uid = self.rows[usage.cluster] = {}
        row, before = rows_by_uid.get(uid), None
        if row is None:
            row = rows_by_uid[uid] = self._allocate_row(uid)
        else:
            before = self._discharge(usage, row)
        node_row = usage.rows[node] if node in usage.rows else usage.ensure_row(node)
        usage.add(node_row, requests)
        place, request, resyncs = self._views
        place[row], request[row] = (
            usage.places[node_row],
            self._request_table.add_references(
                requests, priority=priority, is_permanent=is_permanent
            ),
        )
        resyncs[row] = resync_sequence
        self._namespaces[row] = sys.intern(namespace)
        self._reports[row] = report_sequence
        self._marked.append(row)
        return before

    def observe_many(
        self,
        usage: NodeUsageTable,
        event: PodsObserved,
        resync_sequence: int,
        report_sequence: int = 0,
    ) -> None:
        """Add or update all pods of a `PodsObserved` event at once.

        The caller must first check with `event.fits` that the event is well formed.
        """
        # The vectorized update cannot handle a pod that is listed twice. In that case, apply the
        # pods one by one, so that the last entry for a pod wins.
        if len(set(event.uid)) < len(event.uid):
            for pod in event.each():
                self.observe(
                    usage,
                    pod.uid,
                    pod.node,
                    pod.requests,
                    resync_sequence,
                    priority=pod.priority,
                    is_permanent=pod.is_permanent,
                    namespace=pod.namespace,
                    report_sequence=report_sequence,
                )
            return
        rows_by_uid = self.rows.setdefault(usage.cluster, {})
        rows: Rows = np.array([rows_by_uid.get(uid, _NO_NODE) for uid in event.uid], np.intp)
        request, node = np.array(event.request, np.intp), np.array(event.node, np.intp)
        node_numbers = np.array([usage.get_node_number(name) for name in event.nodes], np.int32)
        request_numbers = np.array(
            [
                self._request_table.find_index(requests, priority, is_permanent=is_permanent)
                for requests, priority, is_permanent in zip(
                    event.requests,
                    event.priorities or repeat(0),
                    event.permanent or repeat(None),
                    strict=False,
                )
            ],
            np.int32,
        )
        # In a full resync, most pods have the same node and requests as before. For those pods,
        # only record that this resync listed them.
        same = rows != _NO_NODE
        same[same] = (self._node_column[rows[same]] == node_numbers[node[same]]) & (
            self._request_column[rows[same]] == request_numbers[request[same]]
        )
        self._resync[rows[same]] = resync_sequence
        moved = np.flatnonzero(~same)
        for index in moved.tolist():
            if rows[index] == _NO_NODE:
                rows[index] = rows_by_uid[event.uid[index]] = self._allocate_row(event.uid[index])
        self._charge(usage, event, rows[moved], node[moved], request[moved])
        self._resync[rows[moved]] = resync_sequence
        namespaces = np.array(list(map(sys.intern, event.namespaces)), object)
        self._namespaces[rows] = namespaces[np.array(event.namespace, np.intp)]
        self._reports[rows] = report_sequence
        self._marked += rows.tolist()

    def drop(self, usage: NodeUsageTable, uid: str) -> str | None:
        """Remove a pod, and return the name of its node, or None if the pod is unknown."""
        row = self.rows.get(usage.cluster, {}).pop(uid, None)
        if row is None:
            return None
        before = self._discharge(usage, row)
        self._views[0][row] = _NO_NODE
        self._uids[row] = ""
        self._free.append(row)
        self._marked.append(row)
        return before

    def remove_unlisted(self, usage: NodeUsageTable, resync_sequence: int) -> None:
        """Remove the pods of a cluster that a full resync did not list."""
        rows_by_uid = self.rows.get(usage.cluster, {})
        rows = np.fromiter(rows_by_uid.values(), np.intp, len(rows_by_uid))
        for row in rows[self._resync[rows] < resync_sequence].tolist():
            self.drop(usage, self._uids[row])

    def digest(self) -> str:
        """Return the digest of all unmanaged pods."""
        marked, self._marked = list(dict.fromkeys(self._marked)), []
        for begin in range(0, len(marked), _HASH_BATCH_ROWS):
            self._rehash(np.array(marked[begin : begin + _HASH_BATCH_ROWS], np.intp))
        return "".join(f"{int(lane):016x}" for lane in self._total)

    def _rehash(self, rows: Rows) -> None:
        place = self._node_column[rows]
        uids = hash_texts([self._uids[row] for row in rows.tolist()])
        places, request_ids = (
            self._registry.get_node_name_hashes()[place],
            self._request_table.lanes[self._request_column[rows]],
        )
        hashes = combine_hashes(uids, places, request_ids, self._resync[rows])
        # Zero the hashes of removed pods, so that they do not affect the table's digest.
        hashes *= (place != _NO_NODE)[:, None]
        self._total += (hashes - self._hashes[rows]).sum(0)
        self._hashes[rows] = hashes

    def _charge(
        self, usage: NodeUsageTable, event: PodsObserved, rows: Rows, node: Rows, request: Rows
    ) -> None:
        """Add the requests of pods to their nodes' usage, and subtract their previous requests."""
        before = rows[self._node_column[rows] != _NO_NODE]
        previous = zip(
            self._node_column[before].tolist(), self._request_column[before].tolist(), strict=True
        )
        request_ids = np.zeros(len(event.requests), np.int32)
        counts = np.bincount(request, minlength=len(event.requests)).tolist()
        for number, count in enumerate(counts):
            if count:
                priority = event.priorities[number] if event.priorities else 0
                is_permanent = event.permanent[number] if event.permanent else None
                request_ids[number] = self._request_table.add_references(
                    event.requests[number], count, priority, is_permanent=is_permanent
                )
        nodes, places = np.zeros((2, len(event.nodes)), np.intp)
        for number in np.unique(node).tolist():
            nodes[number] = usage.ensure_row(event.nodes[number])
            places[number] = usage.places[nodes[number]]
        usage.add_requests_of_pods(nodes[node], request, event.requests)
        for place, number in previous:
            usage.subtract(self._registry.rows[place], self._request_table.remove_reference(number))
        self._node_column[rows], self._request_column[rows] = places[node], request_ids[request]

    def _discharge(self, usage: NodeUsageTable, row: int) -> str:
        """Free the resources of a pod, and return the name of its node."""
        place, request, _ = self._views
        node_row = self._registry.rows[place[row]]
        name = usage.names[node_row]
        usage.subtract(node_row, self._request_table.remove_reference(request[row]))
        return name

    def _allocate_row(self, uid: str) -> int:
        if self._free:
            row = self._free.pop()
            self._uids[row] = uid
            return row
        row = len(self._uids)
        self._uids.append(uid)
        if row >= len(self._node_column):
            self._grow(row + max(_MIN_GROWTH_ROWS, row // 8))
        return row

    def _grow(self, rows: int) -> None:
        """Enlarge the pod columns in place, because copying millions of rows would be too slow.

        A copy would stall the scheduling cycle.
        """
        before = len(self._node_column)
        self._views = ()
        self._node_column.resize(rows, refcheck=False)
        self._request_column.resize(rows, refcheck=False)
        self._resync.resize(rows, refcheck=False)
        self._namespaces.resize(rows, refcheck=False)
        self._reports.resize(rows, refcheck=False)
        self._hashes.resize((rows, 2), refcheck=False)
        self._node_column[before:] = _NO_NODE
        self._views = (self._node_column.data, self._request_column.data, self._resync.data)


def _find_distinct(numbers: npt.NDArray[np.int32]) -> tuple[Rows, Rows]:
    """Return the distinct numbers, and the index of each number among them.

    This is `np.unique` for small non-negative numbers, without the cost of sorting.
    """
    is_present = np.zeros(numbers.max(initial=0) + 1, np.bool_)
    is_present[numbers] = True
    distinct, indexes = np.flatnonzero(is_present), np.zeros(len(is_present), np.intp)
    indexes[distinct] = np.arange(len(distinct))
    return distinct, indexes[numbers]
