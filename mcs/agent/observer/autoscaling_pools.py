"""The node pools that can scale up, combined with what the cluster's nodes reveal about them."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterable
from typing import Final, NamedTuple

import msgspec

from mcs.events.node_pools import NodePoolObserved
from mcs.events.observations import NodeObserved
from mcs.kubernetes.nodes.karpenter_pools import (
    INITIALIZED_LABEL,
    NODES,
    KarpenterPool,
    build_karpenter_pool_observation,
)
from mcs.kubernetes.nodes.node_pools import KARPENTER_POOL_LABEL
from mcs.quantities import Resources

_REGION_LABEL: Final = "topology.kubernetes.io/region"


class _NodeFacts(NamedTuple):
    """The properties of a node that affect pools. `pool` is set for initialized Karpenter nodes."""

    region: str = ""
    pool: str = ""
    allocatable: Resources = {}


class AutoscalingPools:
    """The declared node pools and the Karpenter NodePools of a cluster.

    A declared pool takes precedence over a NodePool of the same name.
    """

    def __init__(self, declared: Iterable[NodePoolObserved]) -> None:
        self._declared = {pool.name: pool for pool in declared}
        self._karpenter: dict[str, KarpenterPool] = {}
        self._nodes: dict[str, _NodeFacts] = {}
        # The total allocatable resources of each NodePool's initialized nodes.
        self._initialized: dict[str, Counter[str]] = defaultdict(Counter)
        self._nodes_by_region: Counter[str] = Counter()

    def set_karpenter_pools(self, pools: Iterable[KarpenterPool]) -> None:
        """Replace the Karpenter NodePools."""
        self._karpenter = {pool.metadata.name: pool for pool in pools}

    def set_node(self, name: str, node: NodeObserved | None) -> list[str]:
        """Record a published node or its deletion, and return the pools that may have changed."""
        before, after = self._nodes.pop(name, _NodeFacts()), _NodeFacts()
        if node is not None:
            after = self._nodes[name] = _extract_facts(node)
        if before == after:
            return []
        region = self._find_region()
        for facts, sign in (before, -1), (after, 1):
            self._nodes_by_region[facts.region] += sign
            if facts.pool:
                amounts = {**facts.allocatable, NODES: 1}
                self._initialized[facts.pool].update({k: sign * n for k, n in amounts.items()})
        if region != self._find_region():
            return self.list_names()
        return sorted({before.pool, after.pool} & self._karpenter.keys())

    def list_names(self) -> list[str]:
        """Return the sorted names of all pools, including those that cannot scale up."""
        return sorted({*self._declared, *self._karpenter})

    def list_pools(self) -> list[NodePoolObserved]:
        """Return the pools that can scale up, with a node count of zero."""
        return [pool for name in self.list_names() if (pool := self.build_pool(name))]

    def list_known_pools(self) -> list[NodePoolObserved]:
        """Return all pools. A NodePool that cannot scale up now has only its name and its label."""
        return [
            self._declared.get(name)
            or NodePoolObserved(name=name, nodes=0, labels={KARPENTER_POOL_LABEL: name})
            for name in self.list_names()
        ]

    def build_pool(self, name: str) -> NodePoolObserved | None:
        """Return a pool with a node count of zero, or None if the pool cannot scale up."""
        pool = self._declared.get(name)
        if pool is None and name in self._karpenter:
            initialized = dict(self._initialized.get(name, {}))
            pool = build_karpenter_pool_observation(self._karpenter[name], initialized)
        if pool is None or pool.choices is None or not (region := self._find_region()):
            return pool
        # Pods select a region to choose a cluster. An autoscaler adds nodes only in its cluster's
        # region, so the pool must not match pods that select another region.
        return msgspec.structs.replace(pool, labels={_REGION_LABEL: region} | pool.labels)

    def _find_region(self) -> str:
        """Return the region of the cluster's nodes, or "" if they name none or several."""
        regions = [name for name, count in self._nodes_by_region.items() if name and count]
        return regions[0] if len(regions) == 1 else ""


def _extract_facts(node: NodeObserved) -> _NodeFacts:
    region = node.labels.get(_REGION_LABEL, "")
    if node.labels.get(INITIALIZED_LABEL) != "true":
        return _NodeFacts(region)
    return _NodeFacts(region, node.labels.get(KARPENTER_POOL_LABEL, ""), node.allocatable)
