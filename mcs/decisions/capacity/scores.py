"""Scores clusters for pods, and finds the best cluster.

The scores are derived from the inventory alone, so they can be kept between cycles or dropped. A
booking takes effect at once, and lasts until the next `refresh` reads the folded state.
"""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Callable, Iterable, Sequence
from itertools import compress
from typing import Final, NamedTuple, TypeVar, cast

import msgspec
import numpy as np

from mcs.decisions.capacity.drained import DrainedCapacity
from mcs.decisions.capacity.kernel import Matrix
from mcs.decisions.capacity.node_columns import CapacityColumns, ClusterTotals
from mcs.decisions.capacity.node_filter import NO_NODE, NodeFilter, add_required_affinity_term
from mcs.decisions.capacity.preferences import PreferenceWeights
from mcs.decisions.capacity.shapes import EligibleNodes, PassFlags, PodShapeCapacity
from mcs.decisions.policies.best_fit import BestFit
from mcs.decisions.policies.candidates import Candidates, Column, Scoring
from mcs.decisions.policies.sums import ReplicaScoreFormula
from mcs.events.constraints import Constraints
from mcs.projections.nodes import NodeState, NodeTable
from mcs.quantities import Resources

EXCLUDED: Final = -1
"""The score of a cluster that cannot run the pod. Policies never give negative scores."""

NEVER_COMPUTED: Final = -2
"""The placeholder version of a value that has not been computed yet."""

_MAX_FLAGS: Final = 64 * 1024 * 1024
"""The memory limit in bytes for cached filter results, which take one byte per filter and node."""
_T = TypeVar("_T")
_MAX_SHAPES: Final = 20_000
MAX_RANKINGS: Final = 20_000
_SPARE_KINDS: Final = 10_000

_encoder = msgspec.json.Encoder(order="sorted")


class ClusterFit(NamedTuple):
    """How many identical pods fit in a cluster, with the node for the next pod.

    Attributes:
        total: The number of such pods that fit.
        node: The node to book, or an empty string if the pod does not fit.
        weight: The weight of the pod's preferred node affinity that counts for the cluster.
    """

    total: int
    node: str
    weight: int = 0


class ClusterRanking:
    """The clusters among which the policy chooses for pods with the same shape and source.

    Attributes:
        open: For each cluster, whether the pods may run there.
        among: The same flags as bytes, for the C code.
        layouts: The value of `CapacityColumns.layouts` when the fitting pods were last counted in
            all allowed clusters.
    """

    def __init__(self, shape: PodShapeCapacity, source: str, allowed_clusters: PassFlags) -> None:
        self.shape = shape
        self.source = source
        self.open = allowed_clusters
        self.among = allowed_clusters.tobytes()
        self.layouts = NEVER_COMPUTED


class ClusterScores:
    """The cached capacity and scores of clusters, for each set of pod requests and constraints.

    Attributes:
        clusters: The names of the clusters, sorted.
        columns: The capacity of all nodes.
        drained: The capacity that each cluster would have once its nodes were drained.
    """

    def __init__(self, inventory: NodeTable, clusters: Sequence[str] | None = None) -> None:
        self.clusters = tuple(sorted(inventory.usage) if clusters is None else clusters)
        self._inventory = inventory
        self.columns = CapacityColumns(inventory, self.clusters)
        self._shapes: dict[bytes, PodShapeCapacity] = {}
        self._eligible: dict[bytes, EligibleNodes] = {}
        self._rankings: OrderedDict[object, ClusterRanking] = OrderedDict()
        self._node_filter: dict[bytes, NodeFilter] = {}
        self._weights: dict[bytes, PreferenceWeights] = {}
        self._totals = ClusterTotals(self.columns, lambda columns: columns.totals)
        self._free = ClusterTotals(self.columns, lambda columns: columns.left)
        self.drained = DrainedCapacity(self.columns)
        self._caches: dict[object, tuple[object, object]] = {}

    @classmethod
    def from_cache(cls, inventory: NodeTable, clusters: Sequence[str]) -> ClusterScores:
        """Return the refreshed scores from the inventory's cache, or create and cache new ones."""
        cached = inventory.cache
        if (
            isinstance(cached, ClusterScores)
            and cached.clusters == tuple(clusters)
            and not cached.needs_cache_rebuild
        ):
            cached.refresh()
            return cached
        inventory.cache = scores = cls(inventory, clusters)
        return scores

    @property
    def needs_cache_rebuild(self) -> bool:
        """Whether the cache should be rebuilt, because most of its node kinds are obsolete."""
        columns = self.columns
        return len(columns.kinds.examples) > 2 * len(columns.nodes) + _SPARE_KINDS

    def set_rules(self, *, packs_accelerators: bool, names_unmet_requests: bool) -> None:
        """Set the rules that depend on the policy and the log schema (see `CapacityColumns`)."""
        self.columns.packs_accelerators = packs_accelerators
        self.columns.names_unmet_requests = names_unmet_requests

    def refresh(self) -> None:
        """Reload changed nodes from the inventory, and drop earlier tentative bookings."""
        self.columns.refresh()

    def get_shape_capacity(
        self, requests: Resources, constraints: Constraints, key: bytes = b""
    ) -> PodShapeCapacity:
        """Return the capacity tracker for pods with these requests and constraints.

        `key` is the JSON encoding of `(requests, constraints)`, if the caller already has it.
        """
        key = key or _encoder.encode((requests, constraints))
        shape = self._shapes.get(key)
        if shape is None:
            flags = len(self._eligible) * len(self.columns.nodes)
            # Bound the memory by dropping all caches when they grow too large.
            if len(self._shapes) >= _MAX_SHAPES or flags > _MAX_FLAGS:
                for kept in (self._shapes, self._rankings, self._eligible, self._node_filter):
                    kept.clear()
                self._weights.clear()
            eligible = self._get_eligible_nodes(constraints)
            shape = self._shapes[key] = PodShapeCapacity(self.columns, requests, eligible)
        return shape

    def _get_eligible_nodes(self, constraints: Constraints) -> EligibleNodes:
        # Workloads that differ only in their topology rules can use the same nodes.
        constraints = msgspec.structs.replace(constraints, topology=())
        rules = _encoder.encode(constraints)
        if rules not in self._eligible:
            self._eligible[rules] = EligibleNodes(self.columns, self._get_node_filter(constraints))
        return self._eligible[rules]

    def _get_node_filter(self, constraints: Constraints) -> NodeFilter:
        rules = _encoder.encode(constraints)
        node_filter = self._node_filter.get(rules)
        if node_filter is None:
            plain = msgspec.structs.replace(constraints, affinity=None, preferred=())
            base = self._get_node_filter(plain) if constraints.affinity else None
            node_filter = self._node_filter[rules] = NodeFilter(
                constraints, self.columns.kinds, base
            )
        return node_filter

    def list_node_examples(self, constraints: Constraints, cluster: str) -> list[NodeState]:
        """Return at least one node for each kind of node in a cluster that passes the filters.

        An example can belong to another cluster, so use only its labels.
        """
        columns, node_filter = self.columns, self._get_node_filter(constraints)
        number, by_kind = columns.numbers[cluster], node_filter.pass_flags_by_node_kind
        if by_kind is None:
            nodes = columns.nodes[columns.rows[number]]
            return [n for n in nodes if n and not node_filter.find_exclusion(n, NO_NODE)]
        kinds = (kind for kind in columns.present[number] if by_kind[kind])
        return [node for kind in kinds if (node := columns.kinds.examples[kind])]

    def get_affinity_weights(self, constraints: Constraints) -> PreferenceWeights:
        """Return the weights of clusters and nodes for the pod's preferred node affinity."""
        rules = _encoder.encode(constraints)
        weights = self._weights.get(rules)
        if weights is None or weights.layouts != self.columns.layouts:
            preferences = [
                (
                    each.weight,
                    self._get_eligible_nodes(add_required_affinity_term(constraints, each.term)),
                )
                for each in constraints.preferred
            ]
            weights = self._weights[rules] = PreferenceWeights(
                self.columns, self._get_eligible_nodes(constraints), preferences
            )
        return weights

    def get_ranking(
        self, shape: PodShapeCapacity, source: str, allowed_clusters: PassFlags
    ) -> ClusterRanking:
        """Return the cached scoring data for a shape and source, limited to `allowed_clusters`."""
        key = shape, source, allowed_clusters.tobytes()
        ranking = self._rankings.get(key)
        if ranking is None:
            ranking = self._rankings[key] = ClusterRanking(shape, source, allowed_clusters)
            if len(self._rankings) > MAX_RANKINGS:
                self._rankings.popitem(last=False)
        return ranking

    def get_cache(self, create: Callable[[], _T], version: object = None) -> _T:
        """Return a cache that lives as long as these scores, such as an index of running pods.

        The function `create` builds the cache, and is also the key under which it is stored. The
        cache is built again whenever `version` has changed.
        """
        cached = self._caches.get(create)
        if cached is None or cached[0] != version:
            cached = self._caches[create] = version, create()
        return cast("_T", cached[1])

    def find_best_cluster_and_node(
        self, ranking: ClusterRanking, policy: Scoring, score: ReplicaScoreFormula | None
    ) -> tuple[str, str] | None:
        """Return the cluster with the highest score and its best node, or None if nothing fits.

        Ties go to the first cluster in alphabetical order. `score` is the policy as a formula, or
        None if it has no such form. Formulas and `BestFit` use a fast path in `capacity.kernel`.
        """
        columns, shape = self.columns, ranking.shape
        has_kernel = score is not None or type(policy) is BestFit
        if has_kernel and ranking.layouts == columns.layouts and not columns.packs:
            row = (
                shape.choose_tightest_node(ranking.among)
                if score is None
                else shape.choose_cluster_and_node(ranking.among, score)
            )
            node = columns.nodes[row] if row >= 0 else None
            return (node.cluster, node.name) if node is not None else None
        scores = self.compute_scores(ranking, policy)
        if not (scores >= 0).any():
            return None
        best = int(scores.argmax())
        return self.clusters[best], shape.find_best_node(best)

    def compute_scores(self, ranking: ClusterRanking, policy: Scoring) -> Column:
        """Return the score of each cluster, which is `EXCLUDED` where the pod cannot run."""
        replicas = self.count_replicas(ranking)
        candidates = self.build_policy_input(ranking.source, replicas)
        if ranking.shape.is_packed:
            free = ranking.shape.list_free_accelerators(replicas)
            candidates = msgspec.structs.replace(candidates, free_accelerators=free)
        scores = policy.score(candidates, ranking.shape.requests)
        return np.where(replicas > 0, scores, EXCLUDED)

    def build_policy_input(self, source: str = "", replicas: Column | None = None) -> Candidates:
        """Return the input for a scoring policy. Without `replicas`, no pod fits in any cluster."""
        return Candidates(
            names=self.clusters,
            source=source,
            replicas=np.zeros(len(self.clusters), np.int64) if replicas is None else replicas,
            totals=self._totals,
            free=self._free,
            price=self.columns.prices.__getitem__,
        )

    def compute_cluster_fit(
        self, requests: Resources, constraints: Constraints, cluster: str
    ) -> ClusterFit:
        """Return how many more pods with these requests fit in a cluster, and the best node."""
        return self.compute_shape_fit(self.get_shape_capacity(requests, constraints), cluster)

    def compute_shape_fit(self, shape: PodShapeCapacity, cluster: str) -> ClusterFit:
        """Return how many pods of a shape fit in a cluster, and the node for the next pod."""
        total = self.count_in_cluster(shape, cluster)
        node = shape.find_best_node(self.columns.numbers[cluster]) if total > 0 else ""
        return ClusterFit(total, node)

    def count_in_cluster(self, shape: PodShapeCapacity, cluster: str) -> int:
        """Return how many more pods of a shape fit in a cluster."""
        number = self.columns.numbers.get(cluster)
        if number is None:
            return 0
        shape.update((number,))
        return int(shape.replicas[number])

    def count_when_empty(self, shape: PodShapeCapacity, cluster: str) -> int:
        """Return how many pods of a shape would fit in a cluster if nothing else ran there."""
        return shape.count_when_empty(self.columns.numbers[cluster])

    def select_suitable_nodes(
        self, shape: PodShapeCapacity, cluster: str, names: Iterable[str]
    ) -> list[str]:
        """Return the nodes in `names` on which a pod would fit if they were empty."""
        nodes, number = self._inventory.nodes.get(cluster, {}), self.columns.numbers.get(cluster)
        existing = [name for name in names if name in nodes]
        if number is None or not existing:
            return []
        rows = self._inventory.usage[cluster].rows
        flags = shape.compute_suitable_flags(number, [rows[name] for name in existing])
        return list(compress(existing, flags))

    def list_nodes_with_room(
        self, requests: Resources, constraints: Constraints, cluster: str
    ) -> list[str]:
        """Return the names of a cluster's nodes on which such a pod fits, the best node first."""
        shape, number = (
            self.get_shape_capacity(requests, constraints),
            self.columns.numbers[cluster],
        )
        shape.update((number,))
        return shape.list_nodes_with_room(number)

    def book(self, cluster: str, node: str, requests: Resources, sign: int = 1) -> None:
        """Book a pod's requests on a node until `refresh`, or free them if `sign` is -1."""
        self.columns.book(cluster, node, requests, sign)

    def copy_node_capacity(self, cluster: str, resources: Sequence[str]) -> tuple[Matrix, Matrix]:
        """Return the allocatable and the free amounts of a cluster's nodes, by resource and row."""
        columns = self.columns
        indexes = columns.get_resource_indexes(resources)
        rows = columns.rows[columns.numbers[cluster]]
        return columns.offered[indexes, rows], columns.free[indexes, rows]

    def get_eligible_flags(self, constraints: Constraints, cluster: str) -> PassFlags:
        """Return for each node of a cluster whether a pod may run on that node."""
        shape = self.get_shape_capacity({}, constraints)
        return shape.get_eligible_flags(self.columns.numbers[cluster])

    def get_used_resources(self, cluster: str, node: str) -> Resources:
        """Return the resources in use on a node, including this cycle's bookings."""
        return self.columns.get_used_resources(cluster, node)

    def count_replicas(self, ranking: ClusterRanking) -> Column:
        """Return the number of pods that fit in each cluster, with 0 for excluded clusters."""
        if ranking.layouts != self.columns.layouts:
            ranking.shape.update(np.flatnonzero(ranking.open).tolist())
            ranking.layouts = self.columns.layouts
        else:
            ranking.shape.update()
        return ranking.shape.replicas * ranking.open
