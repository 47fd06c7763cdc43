"""Counts how many pods with the same requests and constraints fit on each node.

The work is done in C (`kernel.c`), or in numpy with the same result if that file was not compiled.

The result for a node is a *key*:

- A positive key holds the number of pods in its high bits, and the rank of the node's name in its
  low bits. The node with the largest key is the one to book.
- A negative key identifies the resource that the node lacks: -1 for the first one, and so on.
- A key of 0 means that the filters exclude the node.

For pods that request an accelerator, the kernel also tracks each cluster's tightest node (see
`policies.best_fit`). That node has the highest *packing key*, which holds the node's `BestFit`
score in its high bits and the rank of its name in its low bits.
"""

from __future__ import annotations

import ctypes
from importlib.resources import as_file, files
from typing import Final, NamedTuple
from zlib import crc32

import numpy as np
import numpy.typing as npt

from mcs.decisions.capacity.node_fit import MAX_REPLICAS
from mcs.decisions.policies.best_fit import compute_best_fit_scores, decode_free_accelerators
from mcs.decisions.policies.most_replicas import MostReplicas
from mcs.decisions.policies.sums import ReplicaScoreFormula
from mcs.projections.node_usage import Column, Rows

RANK_BITS: Final = 20
"""The number of low bits in a node's sort key that break ties by node name."""

STALE: Final = -1
"""A marker that the cached best-fit node of a cluster is outdated and must be found again."""

Matrix = npt.NDArray[np.int64]
"""A two-dimensional array of 64-bit integers, usually with one row per resource."""


def load_c_library(path: str) -> ctypes.CDLL:
    """Load the C library that counts fitting pods, and declare its function signatures.

    Raises:
        OSError: The file is missing, or was built for another platform.
    """
    library = ctypes.CDLL(path)
    address, row = ctypes.c_void_p, ctypes.c_int64
    library.follow.argtypes, library.follow.restype = [address, row, row], None
    library.best.argtypes, library.best.restype = [address, row, row], row
    text, flag = ctypes.c_char_p, ctypes.c_bool
    library.preferred.argtypes, library.preferred.restype = [address, row, row, text, flag], row
    library.choose.argtypes = [address, row, row, text, text, text, row, flag]
    library.choose.restype = row
    library.keys.argtypes, library.keys.restype = [address, row, row, address], None
    library.find_tightest.argtypes, library.find_tightest.restype = [address, row], None
    library.choose_tightest.argtypes = [address, row, row, text, text]
    library.choose_tightest.restype = row
    return library


def _load_installed() -> ctypes.CDLL | None:
    """Load the library that `hatch_build.py` compiled from the current `kernel.c`, if any."""
    folder = files(__package__)
    version = crc32((folder / "kernel.c").read_bytes())
    try:
        with as_file(folder / f"kernel-{version:08x}.bin") as path:
            return load_c_library(str(path))
    except OSError:
        return None


library: ctypes.CDLL | None = _load_installed()


class ReplicaCounterArrays(NamedTuple):
    """The arrays from which `kernel.c` counts fitting pods, in the field order of its C struct.

    Attributes:
        changes: For each recorded change of free capacity, the row of the changed node.
        previous: For each change, the index of the previous change to the same node.
        before: For each change, the amounts that were free on the node before it.
        free: The amounts that are free, by resource and node row.
        rank: A tie-breaker for each node, which is highest for the alphabetically first name.
        place: The cluster index of each node.
        ranges: The start and end of each cluster's rows.
        resources: The indexes of the resources that a pod requests, with `pods` first.
        amounts: The requested amount of each of those resources.
        passes: For each node, whether it passes the filters.
        rooms: The number of pods that fit in each cluster, which the kernel updates.
        tightest_keys: The packing key of each cluster's tightest node, 0 if no pod fits in the
            cluster, or `STALE`.
        tightest_rows: The row of each cluster's tightest node.
    """

    changes: Column
    previous: Column
    before: Matrix
    free: Matrix
    rank: Column
    place: Column
    ranges: Matrix
    resources: Column
    amounts: Column
    passes: npt.NDArray[np.bool_]
    rooms: Column
    tightest_keys: Column
    tightest_rows: Column


class ReplicaCounter:
    """A counter of how many identical pods fit on each node and cluster, written in numpy.

    `accelerator` is the index of the pod's accelerator in `table.resources`, or 0 if it has none.
    """

    def __init__(self, table: ReplicaCounterArrays, accelerator: int = 0) -> None:
        self._table = table
        self._accelerator = accelerator

    def apply_node_changes(self, changes_start: int, changes_end: int) -> None:
        """Update the number of pods that fit in each cluster after nodes have changed.

        The arguments select a range in the list of changes to the nodes' free capacity.
        """
        table = self._table
        # The range can contain several changes of the same node. Each change records the node's
        # free resources before that change. Select the first change of each node, to compare the
        # node's free resources at the start of the range with its current free resources.
        first = (
            np.flatnonzero(table.previous[changes_start:changes_end] < changes_start)
            + changes_start
        )
        first = first[table.passes[table.changes[first]]]
        rows = table.changes[first]
        before, _ = self._count_fitting(table.before.T, first)
        after, _ = self._count_fitting(table.free, rows)
        np.add.at(table.rooms, table.place[rows], np.maximum(after, 0) - np.maximum(before, 0))
        table.tightest_keys[table.place[rows]] = STALE

    def compute_node_sort_keys(self, rows: slice) -> Column:
        """Return a sort key for each node in `rows`, which is higher if more pods fit there."""
        table = self._table
        count, limiting = self._count_fitting(table.free, rows)
        keys = np.where(count > 0, count << RANK_BITS | table.rank[rows], -1 - limiting)
        return keys * table.passes[rows]

    def find_best_node_row(self, rows: slice) -> int:
        """Return the row of the node on which the most pods fit. At least one pod must fit."""
        return int(rows.start) + int(self.compute_node_sort_keys(rows).argmax())

    def find_preferred_row(self, rows: slice, weights: bytes, *, is_packed: bool) -> int:
        """Among the nodes with room for the pod, return the row of the most preferred node.

        `weights` holds one int64 per row, and the higher key breaks ties. The pod must fit.
        """
        keys = self.compute_packing_keys(rows) if is_packed else self.compute_node_sort_keys(rows)
        usable = np.where(keys > 0, np.frombuffer(weights, np.int64), -1)
        return int(rows.start) + int((keys * (usable == usable.max())).argmax())

    def choose_cluster_and_node(
        self,
        changes_start: int,
        changes_end: int,
        allowed_clusters: bytes,
        overcommitted: bytes | None,
        score: ReplicaScoreFormula,
    ) -> int:
        """Return the row of the best node in the cluster with the highest score.

        The counts are first updated for the pending changes to the nodes' free capacity.

        Args:
            changes_start: The index of the first pending change.
            changes_end: The index after the last pending change.
            allowed_clusters: One byte per cluster that says whether the cluster may be chosen.
            overcommitted: The number of fitting pods to subtract because of overcommitted nodes, as
                one int64 per cluster.
            score: The scoring policy, as fixed points per cluster plus points for the pods that
                fit.

        Returns:
            The row of the node to book, or -1 if the pod fits in no cluster.
        """
        self.apply_node_changes(changes_start, changes_end)
        counts = self._count_in_allowed_clusters(allowed_clusters, overcommitted)
        replica_points = (
            MostReplicas().scale(counts) if score.scaled else np.minimum(counts, score.most)
        )
        if not counts.any():
            return -1
        scores = np.where(counts > 0, np.frombuffer(score.points, np.int64) + replica_points, -1)
        return self.find_best_node_row(slice(*self._table.ranges[scores.argmax()].tolist()))

    def find_tightest_node_row(self, cluster: int) -> int:
        """Return the row of the node with the fewest free accelerators on which the pod fits.

        Only the nodes of `cluster` are searched. The pod must fit on at least one of them.
        """
        table = self._table
        if table.tightest_keys[cluster] == STALE:
            self._search_tightest_node(cluster)
        return int(table.tightest_rows[cluster])

    def list_free_accelerators(self, replicas: Column) -> Column:
        """Return the number of free accelerators on each cluster's best-fit node for the pod."""
        keys = self._table.tightest_keys
        for cluster in np.flatnonzero((keys == STALE) & (replicas > 0)).tolist():
            self._search_tightest_node(cluster)
        return np.where(replicas > 0, decode_free_accelerators(keys >> RANK_BITS), 0)

    def choose_tightest_node(
        self,
        changes_start: int,
        changes_end: int,
        allowed_clusters: bytes,
        overcommitted: bytes | None,
    ) -> int:
        """Return the row of the node that `BestFit` chooses, or -1 if the pod fits in no cluster.

        The arguments have the same meaning as in `choose_cluster_and_node`.
        """
        self.apply_node_changes(changes_start, changes_end)
        counts = self._count_in_allowed_clusters(allowed_clusters, overcommitted)
        if not counts.any():
            return -1
        scores = compute_best_fit_scores(self.list_free_accelerators(counts), counts)
        return int(self._table.tightest_rows[np.where(counts > 0, scores, -1).argmax()])

    def compute_packing_keys(self, rows: slice) -> Column:
        """Return a sort key for each node in `rows`, which is higher for fewer free accelerators.

        A node on which no pod fits gets the key 0.
        """
        table = self._table
        replicas = decode_replica_counts(self.compute_node_sort_keys(rows))
        free = np.maximum(table.free[table.resources[self._accelerator], rows], 0)
        keys = compute_best_fit_scores(free, replicas) << RANK_BITS | table.rank[rows]
        return keys * (replicas > 0)

    def _search_tightest_node(self, cluster: int) -> None:
        table = self._table
        rows = slice(*table.ranges[cluster].tolist())
        keys = self.compute_packing_keys(rows)
        table.tightest_keys[cluster] = keys.max()
        table.tightest_rows[cluster] = rows.start + keys.argmax()

    def _count_in_allowed_clusters(self, allowed: bytes, overcommitted: bytes | None) -> Column:
        """Return how many pods fit in each cluster, with 0 for a cluster that is not allowed."""
        counts = subtract_overcommitment(self._table.rooms, overcommitted)
        return counts * np.frombuffer(allowed, np.bool_)

    def _count_fitting(self, free: Matrix, at: Rows | slice) -> tuple[Column, Column]:
        """Return how many pods fit on each selected node, and which resource limits that number."""
        each = free[:, at][self._table.resources] // self._table.amounts[:, None]
        return np.minimum(each.min(0), MAX_REPLICAS), each.argmin(0)


class CompiledReplicaCounter(ReplicaCounter):
    """A counter of how many identical pods fit on each node and cluster, which calls C code."""

    def __init__(
        self, table: ReplicaCounterArrays, library: ctypes.CDLL, accelerator: int = 0
    ) -> None:
        super().__init__(table, accelerator)
        numbers = *table.free.shape, len(table.rooms), len(table.amounts), accelerator
        # This array has the layout of the C struct: thirteen pointers, followed by five numbers.
        self._fields = (ctypes.c_int64 * 18)(*(each.ctypes.data for each in table), *numbers)
        self._address = ctypes.addressof(self._fields)
        self._library = library

    def apply_node_changes(self, changes_start: int, changes_end: int) -> None:
        """Update the number of pods that fit in each cluster after nodes have changed."""
        self._library.follow(self._address, changes_start, changes_end)

    def compute_node_sort_keys(self, rows: slice) -> Column:
        """Return a sort key for each node in `rows`, which is higher if more pods fit there."""
        keys = np.empty(rows.stop - rows.start, np.int64)
        self._library.keys(self._address, rows.start, rows.stop, keys.ctypes.data)
        return keys

    def find_best_node_row(self, rows: slice) -> int:
        """Return the row of the node on which the most pods fit. At least one pod must fit."""
        row: int = self._library.best(self._address, rows.start, rows.stop)
        return row

    def find_preferred_row(self, rows: slice, weights: bytes, *, is_packed: bool) -> int:
        """Among the nodes with room for the pod, return the row of the most preferred node."""
        row: int = self._library.preferred(self._address, rows.start, rows.stop, weights, is_packed)
        return row

    def choose_cluster_and_node(
        self,
        changes_start: int,
        changes_end: int,
        allowed_clusters: bytes,
        overcommitted: bytes | None,
        score: ReplicaScoreFormula,
    ) -> int:
        """Update the counts, and return the row of the best node in the highest-scoring cluster."""
        row: int = self._library.choose(
            self._address, changes_start, changes_end, allowed_clusters, overcommitted, *score
        )
        return row

    def choose_tightest_node(
        self,
        changes_start: int,
        changes_end: int,
        allowed_clusters: bytes,
        overcommitted: bytes | None,
    ) -> int:
        """Update the counts, and return the row of the node that `BestFit` chooses."""
        row: int = self._library.choose_tightest(
            self._address, changes_start, changes_end, allowed_clusters, overcommitted
        )
        return row

    def _search_tightest_node(self, cluster: int) -> None:
        self._library.find_tightest(self._address, cluster)


def decode_replica_counts(keys: Column) -> Column:
    """Return the number of pods that fit on each node, which is encoded in the node's sort key."""
    return np.maximum(keys, 0) >> RANK_BITS


def subtract_overcommitment(replicas: Column, overcommitted: bytes | None) -> Column:
    """Reduce each cluster's count of fitting pods by the deficit of its overcommitted nodes.

    `overcommitted` holds one int64 per cluster, or is None if no cluster is overcommitted.
    """
    return (
        replicas
        if overcommitted is None
        else np.maximum(replicas - np.frombuffer(overcommitted, np.int64), 0)
    )


def create_replica_counter(table: ReplicaCounterArrays, accelerator: int = 0) -> ReplicaCounter:
    """Create a counter of fitting pods, which uses the C library if available, or else numpy."""
    if library is None:
        return ReplicaCounter(table, accelerator)
    return CompiledReplicaCounter(table, library, accelerator)
