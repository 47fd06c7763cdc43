"""The capacity that preemption could free on each node, cached in arrays between cycles.

kube-scheduler does not preempt pods to free DRA devices, so a victim's devices count as still used.
"""

from __future__ import annotations

from collections.abc import Iterator
from functools import cached_property
from itertools import compress
from typing import Final, NamedTuple

import numpy as np

from mcs.decisions.capacity.node_chooser import NodeChoice
from mcs.decisions.capacity.node_columns import CapacityColumns
from mcs.decisions.capacity.placed_pods import PlacedPods
from mcs.decisions.capacity.priorities import (
    NO_PREEMPTION,
    PriorityTable,
    clamp_priority,
    get_priorities_version,
)
from mcs.decisions.capacity.scores import ClusterScores
from mcs.decisions.capacity.shapes import PassFlags
from mcs.events.tenancy import GUEST_PRIORITY
from mcs.kubernetes.objects.devices import select_device_requests
from mcs.projections.equivalence import EquivalenceKey
from mcs.projections.node_usage import Rows, wrap_int64
from mcs.projections.nodes import NodeState
from mcs.projections.state import State
from mcs.projections.tenancy import is_guest
from mcs.quantities import MAX_AMOUNT, PODS, Resources

_MIN_CACHED_PRIORITIES: Final = 16
_MAX_CACHED_BYTES: Final = 64 << 20
"""The memory limit of the cache. It applies once the cache has `_MIN_CACHED_PRIORITIES` entries."""


class VictimCandidate(NamedTuple):
    """A pod on a node that could be preempted.

    Its `id` is the placement id, or the UID for a pod that mcs does not manage.
    """

    priority: int
    id: str
    requests: Resources


class PreemptibleUsage:
    """The resources that the pods below a certain priority use on each node.

    Attributes:
        priorities: The priority of the preempting pod in each cluster.
        amounts: The summed requests of the pods with a lower priority, by resource and row.
        lowest: The lowest priority among the preemptible pods on each node.
        highest: The highest priority among the preemptible pods on each node.
        sources: The source of the preemptible elected pods on each node, as its index in
            `source_numbers`. The value is 0 if there are none, and -1 for several sources.
        has_victims: For each cluster, whether it has any preemptible pod.
        has_overflowed: Whether a sum in `amounts` has ever exceeded int64 and become negative.
        free: The array `CapacityColumns.free` for which `amounts` was built. If that array is
            replaced, this object is outdated.
        seen: The number of entries of `CapacityColumns.reported` that the arrays include.
    """

    def __init__(self, columns: CapacityColumns, priorities: tuple[int, ...]) -> None:
        self.priorities = np.array(priorities, np.int64)
        self.amounts = np.zeros_like(columns.free)
        self.lowest, self.highest = np.zeros((2, len(columns.nodes)), np.int64)
        self.sources = np.zeros(len(columns.nodes), np.int64)
        self.source_numbers: dict[str, int] = {}
        self.has_victims = np.zeros(len(priorities), np.bool_)
        self.has_overflowed = False
        self.free = columns.free
        self.seen = -1

    def add_source(self, row: int, source: str) -> None:
        """Record that a node has a preemptible pod of a source."""
        number = self.source_numbers.setdefault(source, len(self.source_numbers) + 1)
        self.sources[row] = number if self.sources[row] in {0, number} else -1

    def list_sole_sources(self, rows: Rows) -> list[str]:
        """Return each source that owns all preemptible elected pods on one of these nodes."""
        numbers = set(self.sources[rows].tolist())
        return [source for source, number in self.source_numbers.items() if number in numbers]

    def has_other_sources(self, rows: Rows, source: str) -> PassFlags:
        """Return for each of these nodes whether it has a preemptible pod of another source."""
        numbers = self.sources[rows]
        return np.asarray((numbers != 0) & (numbers != self.source_numbers.get(source, 0)))


class _UsageCache(dict[tuple[int, ...], PreemptibleUsage]):
    """The capacity that preemption could free, keyed by the preemptor's priority per cluster."""


class RunningPods:
    """One cycle's view of the pods on existing nodes, from which preemption selects victims."""

    def __init__(self, state: State, scores: ClusterScores) -> None:
        self._state = state
        self._scores = scores
        self._columns = scores.columns
        self._on_nodes: dict[NodeChoice, list[VictimCandidate]] = {}

    @cached_property
    def placed(self) -> PlacedPods:
        """The up-to-date index of the elected pods that use capacity, by node and by source."""
        placed = self._scores.get_cache(PlacedPods)
        placed.refresh(self._state, self._columns)
        return placed

    @cached_property
    def version(self) -> object:
        """A value that changes whenever the priorities of pods could change."""
        return get_priorities_version(self._state)

    @cached_property
    def _priorities(self) -> PriorityTable:
        return self._scores.get_cache(PriorityTable, self.version)

    def list_preempting_priorities(self, pods: EquivalenceKey) -> tuple[int, ...]:
        """Return the priority with which pods preempt in each cluster, or () if they never do."""
        return self._priorities.list_preempting_priorities(
            self._state, self._columns.clusters, pods
        )

    def list_on_node(self, node: NodeChoice) -> list[VictimCandidate]:
        """Return the pods on a node, with the requests that their preemption would free."""
        if node not in self._on_nodes:
            inventory = self._state.inventory
            number = inventory.usage[node.target].get_node_number(node.node)
            pods = [*self._list_elected(*node), *inventory.pods.list_on_node(number)]
            state = inventory.nodes[node.target][node.node]
            self._on_nodes[node] = [
                VictimCandidate(
                    priority, id, requests | dict.fromkeys(self._list_kept(requests, state), 0)
                )
                for priority, id, requests in pods
            ]
        return self._on_nodes[node]

    def get_preemptible(self, priorities: tuple[int, ...]) -> PreemptibleUsage:
        """Return the resources that a pod could free on each node by preempting other pods.

        `priorities` holds the priority of the preempting pod in each cluster.
        """
        columns, cache = self._columns, self._scores.get_cache(_UsageCache, self.version)
        usage = cache.get(priorities)
        if usage is None or usage.free is not columns.free:
            is_large = len(cache) * columns.free.nbytes >= _MAX_CACHED_BYTES
            if is_large and len(cache) >= _MIN_CACHED_PRIORITIES:
                cache.popitem()
            usage = cache[priorities] = PreemptibleUsage(columns, priorities)
        # Refresh the index of the elected pods first, because that can add rows to `reported`.
        _ = self.placed
        rows = columns.reported.list_since(usage.seen)
        usage.seen = columns.reported.count
        if rows != []:
            self._recompute(usage, list(range(len(columns.nodes)) if rows is None else set(rows)))
        return usage

    def _recompute(self, usage: PreemptibleUsage, changed: list[int]) -> None:
        columns = self._columns
        usage.amounts[:, changed] = usage.sources[changed] = 0
        usage.lowest[changed], usage.highest[changed] = MAX_AMOUNT, NO_PREEMPTION
        rows, indexes, kinds, sources = self._select_pods(changed)
        priorities = np.array([clamp_priority(priority) for priority, _ in kinds], np.int64)[
            indexes
        ]
        is_lower = priorities < usage.priorities[columns.place[rows]]
        if is_lower.any():
            elected = slice(len(rows) - len(sources), None)
            pairs = zip(rows[elected].tolist(), sources, strict=True)
            for row, source in set(compress(pairs, is_lower[elected].tolist())):
                usage.add_source(row, source)
            rows, indexes, priorities = rows[is_lower], indexes[is_lower], priorities[is_lower]
            np.minimum.at(usage.lowest, rows, priorities)
            np.maximum.at(usage.highest, rows, priorities)
            self._add_requests(usage, rows, indexes, [requests for _, requests in kinds])
            usage.has_overflowed |= bool((usage.amounts[:, changed] < 0).any())
        for number in set(columns.place[changed].tolist()):
            usage.has_victims[number] = usage.amounts[0, columns.rows[number]].any()

    def _add_requests(
        self, usage: PreemptibleUsage, rows: Rows, indexes: Rows, kinds: list[Resources]
    ) -> None:
        columns = self._columns
        for name in columns.resources.keys() & {PODS}.union(*kinds):
            if not self._list_kept({name: 1}, None):
                amounts = [wrap_int64(each.get(name, 0) + (name == PODS)) for each in kinds]
                line = usage.amounts[columns.resources[name]]
                np.add.at(line, rows, np.array(amounts, np.int64)[indexes])
        for row in set(rows.tolist()):
            if (node := columns.nodes[row]) is not None and node.dra_resources:
                usage.amounts[columns.get_resource_indexes(self._list_kept({}, node)), row] = 0

    def _select_pods(
        self, changed: list[int]
    ) -> tuple[Rows, Rows, list[tuple[int, Resources]], list[str]]:
        """List the pods on the nodes whose rows are in `changed`.

        The result has four parts: each pod's node row, each pod's index into the third part, a
        list of (priority, requests) pairs, and the sources of the elected pods, which come last.
        """
        columns, inventory = self._columns, self._state.inventory
        rows, numbers, sources = [], [], []
        elected: list[tuple[int, int, Resources]] = []
        for row, place in zip(changed, columns.place[changed].tolist(), strict=True):
            table, index = inventory.usage[columns.clusters[place]], row - columns.rows[place].start
            if 0 <= index < len(table.names) and table.names[index]:
                rows.append(row)
                numbers.append(table.places[index])
                for priority, id, requests in self._list_elected(table.cluster, table.names[index]):
                    elected.append((row, priority, requests))
                    sources.append(self._state.ledger.placements[id].source)
        nodes, indexes, kinds = inventory.pods.select_on_nodes(numbers)
        elected_rows = np.array([each[0] for each in elected], np.intp)
        return (
            np.concatenate((np.array(rows, np.intp)[nodes], elected_rows)),
            np.concatenate((indexes, len(kinds) + np.arange(len(elected)))),
            kinds + [each[1:] for each in elected],
            sources,
        )

    def _list_elected(self, cluster: str, node: str) -> Iterator[tuple[int, str, Resources]]:
        for id, pod in self.placed.by_node.get((cluster, node), {}).items():
            priority = pod.priority
            # A running pod keeps its priority when the TenancyPolicy changes.
            if pod.is_guest or (
                pod.is_guest is None and is_guest(self._state, cluster, pod.source)
            ):
                priority = GUEST_PRIORITY
            elif isinstance(priority, str):
                resolved = self._priorities.resolve(self._state, cluster, priority)
                priority = resolved.priority if resolved is not None else None
            if priority is not None:
                yield priority, id, pod.requests

    def _list_kept(self, requests: Resources, node: NodeState | None) -> list[str]:
        """Return the resources that preemption cannot free, because they stand for DRA devices."""
        if not self._state.features.unpreemptible_devices:
            return []
        return [*select_device_requests(requests), *(node.dra_resources if node else ())]
