"""Keeps count of how many identical pods fit on each node and in each cluster as nodes change."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from typing import TypeVar

import numpy as np
import numpy.typing as npt

from mcs.accelerators import is_accelerator
from mcs.decisions.capacity.kernel import (
    STALE,
    Matrix,
    ReplicaCounterArrays,
    create_replica_counter,
    decode_replica_counts,
    subtract_overcommitment,
)
from mcs.decisions.capacity.node_columns import CapacityColumns
from mcs.decisions.capacity.node_filter import NO_NODE, NodeFilter
from mcs.decisions.capacity.node_fit import MAX_REPLICAS, count_replicas
from mcs.decisions.policies.sums import ReplicaScoreFormula
from mcs.events.decisions import Excluded, Exclusion, Fits, Insufficient, Verdict
from mcs.projections.node_usage import Column
from mcs.quantities import MAX_AMOUNT, PODS, Resources

T = TypeVar("T", str, Excluded)
PassFlags = npt.NDArray[np.bool_]
"""An array with one flag per cluster or node that says whether it passes the filters."""


class EligibleNodes:
    """One flag per node that says whether a pod with certain constraints may run on it."""

    def __init__(self, columns: CapacityColumns, node_filter: NodeFilter) -> None:
        self.node_filter = node_filter
        self.rows: PassFlags = np.zeros(0, np.bool_)
        self._columns = columns
        self._layout = np.full(len(columns.clusters), -1)

    def update(self, clusters: Sequence[int] = ()) -> None:
        """Evaluate the node filter again for each given cluster whose nodes have changed."""
        columns = self._columns
        if len(self.rows) != len(columns.nodes):
            self.rows, self._layout[:] = np.zeros(len(columns.nodes), np.bool_), -1
        stale = _take_stale(self._layout, columns.layout, clusters)
        for rows in columns.merge_ranges(stale) if stale else ():
            self.rows[rows] = self.node_filter.compute_pass_flags(columns.nodes, columns.kind, rows)


class PodShapeCapacity:
    """The number of pods with certain requests and constraints that fit in each cluster.

    Attributes:
        requests: The resource requests of the shape.
        eligible: The nodes that pass the filters of the shape.
        rooms: The number of pods that fit in each cluster, before correcting for overcommitment.
    """

    def __init__(
        self, columns: CapacityColumns, requests: Resources, eligible: EligibleNodes
    ) -> None:
        self.requests = requests
        self.rooms = np.zeros(len(columns.clusters), np.int64)
        self.eligible = eligible
        self._columns = columns
        requested = [(name, requests[name]) for name in sorted(requests) if requests[name] > 0]
        self._requested = [(PODS, 1), *requested]
        names = [name for name, _ in self._requested]
        # A pod with several accelerator resources, such as a GPU and its memory, is packed by the
        # first one. The index 0 belongs to `pods`, and so stands for no accelerator.
        self._accelerator = next((i for i, name in enumerate(names) if is_accelerator(name)), 0)
        self._tightest_keys = np.full(len(columns.clusters), STALE, np.int64)
        self._layout = np.full(len(columns.clusters), -1)
        # For each cluster, the version of its nodes and the resource for which they are too small,
        # or "" if they are large enough. A cluster in which only some eligible nodes are large
        # enough is not cached, because one flag for each node would need too much memory.
        self._uniform_sizes: dict[int, tuple[int, str]] = {}
        # For each cluster, the version of its nodes and how many pods fit if they are empty.
        self._empty_fits: dict[int, tuple[int, int]] = {}
        # The version of the capacity, and each cluster's cached verdict for that version.
        self._verdicts: tuple[object, list[Verdict | None]] = None, []
        self._changes: Column | None = None
        self._end = 0
        self._debts: object = None
        self._owed = b""

    def update(self, clusters: Sequence[int] = ()) -> None:
        """Update the number of pods that fit in each cluster.

        Changes of free capacity are applied incrementally. A cluster in `clusters` is recounted
        from scratch if the names or kinds of its nodes have changed.
        """
        columns = self._columns
        if self._changes is not columns.changes:
            self._begin()
        elif self._end < columns.end:
            self._counter.apply_node_changes(self._end, columns.end)
        self._end = columns.end
        if clusters:
            self.eligible.update(clusters)
            if stale := _take_stale(self._layout, columns.layout, clusters):
                self._recount(stale)

    def _recount(self, clusters: list[int]) -> None:
        numbers = np.array(clusters, np.intp)
        self.rooms[numbers], self._tightest_keys[numbers] = 0, STALE
        for rows in self._columns.merge_ranges(clusters):
            keys = self._counter.compute_node_sort_keys(rows)
            np.add.at(self.rooms, self._columns.place[rows], decode_replica_counts(keys))

    @property
    def is_packed(self) -> bool:
        """Whether packing applies, so that the pods prefer nodes with few free accelerators."""
        return self._accelerator > 0 and self._columns.packs_accelerators

    @property
    def replicas(self) -> Column:
        """The number of pods that fit in each cluster, corrected for overcommitted nodes."""
        return subtract_overcommitment(self.rooms, self.overcommitted_replicas)

    @property
    def overcommitted_replicas(self) -> bytes | None:
        """The number of pods by which overcommitted nodes reduce each cluster's capacity.

        The bytes hold one int64 per cluster. The value is None if no cluster is overcommitted.
        """
        debts = self._columns.overcommitments
        if debts and self._debts is not debts:
            owed = np.zeros_like(self.rooms)
            for number in debts:
                owed[number] = min(self._count_overcommitted(number)[0], MAX_AMOUNT)
            self._debts, self._owed = debts, owed.tobytes()
        return self._owed if debts else None

    def choose_cluster_and_node(self, allowed_clusters: bytes, score: ReplicaScoreFormula) -> int:
        """Return the row of the best node in the best cluster, or -1 if the pod fits nowhere.

        The counts are first updated for the pending changes to the nodes' free capacity.

        `allowed_clusters` has one flag per cluster. The caller must first pass all allowed clusters
        to `update`.
        """
        begin, self._end = self._end, self._columns.end
        return self._counter.choose_cluster_and_node(
            begin, self._end, allowed_clusters, self.overcommitted_replicas, score
        )

    def choose_tightest_node(self, allowed_clusters: bytes) -> int:
        """Return the row of the node that `BestFit` chooses (see `choose_cluster_and_node`)."""
        begin, self._end = self._end, self._columns.end
        return self._counter.choose_tightest_node(
            begin, self._end, allowed_clusters, self.overcommitted_replicas
        )

    def list_free_accelerators(self, replicas: Column) -> Column:
        """Return the number of free accelerators on each cluster's best-fit node for the pod."""
        return self._counter.list_free_accelerators(replicas)

    def get_eligible_flags(self, cluster: int) -> PassFlags:
        """Return for each node of a cluster whether the pods may run on that node."""
        self.eligible.update((cluster,))
        return self.eligible.rows[self._columns.rows[cluster]]

    def find_best_node(self, cluster: int) -> str:
        """Return the name of the node to book in a cluster where the pod fits.

        This is the node on which the most pods fit, and ties go to the first name. The default
        strategy of kube-scheduler (LeastAllocated) tends to choose the same node. Prospective nodes
        are packed instead, so the fullest one is chosen. If accelerator packing applies, the pod
        gets the node with the fewest free accelerators.
        """
        rows = self._columns.rows[cluster]
        if self._columns.packs:
            keys = self._counter.compute_node_sort_keys(rows)
            rooms = np.where(keys > 0, decode_replica_counts(keys), MAX_REPLICAS + 1)
            best = rows.start + int(np.where(rooms == rooms.min(), keys, 0).argmax())
        elif self.is_packed:
            best = self._counter.find_tightest_node_row(cluster)
        else:
            best = self._counter.find_best_node_row(rows)
        node = self._columns.nodes[best]
        assert node is not None, "the caller must choose a cluster in which the pod fits"
        return node.name

    def find_preferred_row(self, rows: slice, weights: bytes) -> int:
        """Return the best row among the nodes with room that have the highest affinity weight."""
        return self._counter.find_preferred_row(rows, weights, is_packed=self.is_packed)

    def compute_room_flags(self, rows: slice) -> PassFlags:
        """Return for each node in `rows` whether the pod fits on that node."""
        return self._counter.compute_node_sort_keys(rows) > 0

    def list_nodes_with_room(self, cluster: int) -> list[str]:
        """Return the names of a cluster's nodes on which the pod fits, the best node first."""
        rows = self._columns.rows[cluster]
        counter = self._counter
        keys = (counter.compute_packing_keys if self.is_packed else counter.compute_node_sort_keys)(
            rows
        )
        best_first = np.argsort(-keys)[: np.count_nonzero(keys > 0)].tolist()
        nodes = self._columns.nodes
        return [node.name for row in best_first if (node := nodes[rows.start + row]) is not None]

    def list_verdicts(self, allowed: PassFlags) -> list[Verdict | None]:
        """Return the verdict for each allowed cluster, and None for the other clusters."""
        columns, numbers = self._columns, np.flatnonzero(allowed).tolist()
        version = columns.position.tobytes(), allowed.tobytes(), columns.names_unmet_requests
        if self._verdicts[0] != version:
            self.update(numbers)
            is_batched = columns.names_unmet_requests and len(numbers) > 1
            shortages = self._list_shortages(allowed) if is_batched else {}
            verdicts: list[Verdict | None] = [None] * len(allowed)
            for number in numbers:
                verdicts[number] = shortages.get(number) or self.get_verdict(number)
            self._verdicts = version, verdicts
        return self._verdicts[1]

    def _list_shortages(self, allowed: PassFlags) -> dict[int, Insufficient]:
        """Return the lacking resource of each cluster whose nodes are large enough but full."""
        columns, names = self._columns, [name for name, _ in self._requested]
        keys = self._counter.compute_node_sort_keys(slice(0, len(columns.nodes)))
        is_lacking = (keys < 0) & self.find_suitable_rows(allowed)
        cells = (columns.place * len(names) - 1 - keys)[is_lacking]
        counts = np.bincount(cells, minlength=len(self.rooms) * len(names)).reshape(-1, len(names))
        # If several resources are lacking on equally many nodes, report the first by name.
        order = sorted(range(len(names)), key=names.__getitem__)
        verdicts = [Insufficient(resource=names[index]) for index in order]
        most_common = counts[:, order].argmax(1).tolist()
        full = np.flatnonzero(counts.any(1) & (self.replicas <= 0)).tolist()
        # Kubernetes rejects a request named `pods`, but the log can contain one. That resource
        # would be listed twice here, so let the caller compute each verdict separately.
        return {} if PODS in self.requests else {each: verdicts[most_common[each]] for each in full}

    def is_lacking_on_most_nodes(self, cluster: int, resource: str) -> bool:
        """Return whether at least half of a cluster's suitable nodes lack a requested resource."""
        columns = self._columns
        suitable = self.get_eligible_flags(cluster) & self._find_large_enough_nodes(cluster)[0]
        free = columns.free[columns.get_resource_indexes([resource])[0], columns.rows[cluster]]
        lacking = np.count_nonzero(suitable & (free < dict(self._requested).get(resource, 0)))
        return bool(lacking and 2 * lacking >= np.count_nonzero(suitable))

    def get_verdict(self, cluster: int) -> Verdict:
        """Return the verdict on whether one more pod fits in a cluster. Call `update` first."""
        if self.replicas[cluster] > 0:
            return Fits()
        is_suitable: PassFlags | bool = True
        if self._columns.names_unmet_requests:
            # Waiting helps only on the nodes that are large enough, so the others do not count.
            is_suitable, unmet = self._find_large_enough_nodes(cluster)
            if unmet:
                return Insufficient(resource=unmet, exceeds_nodes=True)
        lacking = self._count_lacking(cluster, is_suitable)
        if not self.rooms[cluster] and not lacking:
            return self._find_exclusion(cluster)
        resource = _find_most_common(lacking) if lacking else self._count_overcommitted(cluster)[1]
        return Insufficient(resource=resource)

    def _begin(self) -> None:
        """Reset the pod counts, because the node changes needed to update them were discarded."""
        columns = self._columns
        self._changes, self._layout[:] = columns.changes, -1
        self.eligible.update()
        self._tightest_keys[:] = STALE
        resources = columns.get_resource_indexes(name for name, _ in self._requested)
        amounts = [amount for _, amount in self._requested]
        self._counter = create_replica_counter(
            ReplicaCounterArrays(
                changes=columns.changes,
                previous=columns.previous,
                before=columns.before,
                free=columns.free,
                rank=columns.rank,
                place=columns.place,
                ranges=columns.ranges,
                resources=np.array(resources, np.int64),
                amounts=np.array(amounts, np.int64),
                passes=self.eligible.rows,
                rooms=self.rooms,
                tightest_keys=self._tightest_keys,
                tightest_rows=np.zeros_like(self._tightest_keys),
            ),
            self._accelerator,
        )

    def _count_lacking(self, cluster: int, among: PassFlags | bool) -> Counter[str]:
        """Count, for each resource, the nodes where it is the main reason the pod does not fit."""
        rows = self._columns.rows[cluster]
        keys = self._counter.compute_node_sort_keys(rows)
        is_lacking = keys < 0 if among is True else (keys < 0) & among
        columns = self._columns
        if not columns.names_unmet_requests and self.requests.keys() - columns.resources.keys():
            # In older schemas, a verdict can name a resource that pods use although no node offers
            # it. The arrays lack such a resource, so check each node separately.
            return Counter(
                count_replicas(self.requests, n, columns.get_used_resources(n.cluster, n.name))[1]
                for n, lacks in zip(columns.nodes[rows], is_lacking.tolist(), strict=True)
                if n and lacks
            )
        counts = np.bincount(-1 - keys[is_lacking], minlength=len(self._requested)).tolist()
        return Counter({name: n for (name, _), n in zip(self._requested, counts, strict=True) if n})

    def _find_exclusion(self, cluster: int) -> Excluded:
        """Return the most common reason why the filters exclude the nodes of a cluster."""
        rows, reasons = self._columns.rows[cluster], Counter[Excluded]()
        nodes, kinds = self._columns.nodes[rows], self._columns.kind[rows]
        if self.eligible.node_filter.pass_flags_by_node_kind is None:
            each = (
                self.eligible.node_filter.find_exclusion(node, NO_NODE) for node in nodes if node
            )
            reasons.update(reason for reason in each if reason is not None)
        else:
            for kind, count in enumerate(np.bincount(kinds[kinds != NO_NODE]).tolist()):
                reason = self.eligible.node_filter.find_exclusion_for_node_kind(kind)
                if count and reason is not None:
                    reasons[reason] += count
        return _find_most_common(reasons) if reasons else Excluded(reason=Exclusion.NO_NODES)

    def count_when_empty(self, cluster: int) -> int:
        """Return how many such pods would fit on a cluster's nodes if nothing else ran there."""
        version, cached = self._columns.node_reports[cluster], self._empty_fits.get(cluster)
        if cached is None or cached[0] != version:
            counts = np.minimum(self._count_on_empty_nodes(cluster).min(0), MAX_REPLICAS)
            counts = counts[self.get_eligible_flags(cluster)]
            cached = self._empty_fits[cluster] = version, int(counts.sum())
        return cached[1]

    def find_suitable_rows(self, clusters: PassFlags) -> PassFlags:
        """Flag the nodes in `clusters` that could run this pod shape if they were empty."""
        self.eligible.update(np.flatnonzero(clusters).tolist())
        columns = self._columns
        flags: PassFlags = self.eligible.rows & clusters[columns.place]
        for name, amount in self._requested:
            flags &= columns.offered[columns.get_resource_indexes((name,))[0]] >= amount
        return flags

    def compute_suitable_flags(self, cluster: int, rows: list[int]) -> list[bool]:
        """Return for each node in `rows` whether the pod would fit if the node were empty."""
        columns, is_eligible = self._columns, self.get_eligible_flags(cluster)
        # There are usually only a few rows, for which plain Python is faster than numpy.
        offered, begin = columns.offered.item, columns.rows[cluster].start
        indexes = columns.get_resource_indexes(name for name, _ in self._requested)
        needs = [
            (index, amount) for index, (_, amount) in zip(indexes, self._requested, strict=True)
        ]
        return [
            is_eligible.item(row)
            and all(offered(index, begin + row) >= amount for index, amount in needs)
            for row in rows
        ]

    def _find_large_enough_nodes(self, cluster: int) -> tuple[PassFlags | bool, str]:
        """Find the eligible nodes of a cluster on which the pod would fit if they were empty.

        Returns:
            A pair. The first item says whether each node is large enough, and is a single bool if
            the answer is the same for all eligible nodes. The second item names the lacking
            resource if all eligible nodes are too small, and is "" otherwise.
        """
        version = self._columns.node_reports[cluster]
        cached = self._uniform_sizes.get(cluster)
        if cached is not None and cached[0] == version:
            return not cached[1], cached[1]
        counts, is_eligible = self._count_on_empty_nodes(cluster), self.get_eligible_flags(cluster)
        is_large_enough = counts.min(0) > 0
        if is_large_enough[is_eligible].all():
            unmet = ""
        elif is_large_enough[is_eligible].any():
            return is_large_enough, ""
        else:
            unmet = self._find_unmet_request(counts[:, is_eligible])
        self._uniform_sizes[cluster] = version, unmet
        return not unmet, unmet

    def _count_on_empty_nodes(self, cluster: int) -> Matrix:
        """Return how many pods would fit on each empty node, separately for each resource."""
        columns = self._columns
        resources = columns.get_resource_indexes(name for name, _ in self._requested)
        amounts = np.array([min(amount, MAX_AMOUNT) for _, amount in self._requested], np.int64)
        offered = columns.offered[resources, columns.rows[cluster]]
        return offered // amounts[:, None]

    def _find_unmet_request(self, counts: Matrix) -> str:
        """Return the resource for which the most nodes are too small, preferring an accelerator."""
        too_small = zip(self._requested, (counts <= 0).sum(1).tolist(), strict=True)
        return min((-nodes, not is_accelerator(name), name) for (name, _), nodes in too_small)[2]

    def _count_overcommitted(self, cluster: int) -> tuple[int, str]:
        """Return how many fewer pods fit in a cluster because of its overcommitted nodes.

        The second result is the resource that displaces the most pods.
        """
        requested = dict(self._requested)
        pods, most = 0, (0, "")
        for debt in self._columns.overcommitments.get(cluster, ()):
            counts = [
                (-(-debt[name] // requested[name]), name) for name in requested if name in debt
            ]
            if counts:
                pods += max(counts)[0]
                most = max(most, *counts)
        return pods, most[1]


def _take_stale(seen: Column, layout: Column, clusters: Sequence[int]) -> list[int]:
    """Return the clusters whose nodes changed since the versions in `seen`, and update `seen`."""
    if not clusters or seen.tobytes() == layout.tobytes():
        return []
    numbers = np.array(clusters, np.intp)
    stale = numbers[seen[numbers] != layout[numbers]]
    seen[stale] = layout[stale]
    return list(stale.tolist())


def _find_most_common(counts: Counter[T]) -> T:
    return min(counts, key=lambda name: (-counts[name], name))
