"""Prospective nodes: those that autoscalers can still add to the node pools of their clusters.

Placement reads them as it reads the inventory's, after that had no room. What is booked on them
stands in the inventory's usage, under their names.
"""

from __future__ import annotations

from collections.abc import Callable
from collections.abc import Set as AbstractSet
from typing import Final

import msgspec

from mcs.events.observations import NodePoolObserved
from mcs.names import PROSPECTIVE, prospective_node
from mcs.projections.added_fields import always_hashed
from mcs.projections.digest import Digest
from mcs.projections.node_usage import NodeUsage
from mcs.projections.nodes import NodeState
from mcs.quantities import EPHEMERAL_STORAGE, Resources

MAX_NODES: Final = 100
"""Prospective nodes of one pool; more follow as these become real."""

_LINUX: Final = {"kubernetes.io/os": "linux"}
_DISK: Final = {EPHEMERAL_STORAGE: 1 << 50}
"""What a pool has that does not say so: its operator need not know what pods ask for."""


@always_hashed("resync")
class PoolState(msgspec.Struct, gc=False):
    """A pool that can grow, as last observed; ``resync`` is the last one that listed it."""

    cluster: str
    seen: NodePoolObserved
    resync: int = 0


def is_prospective(node: str) -> bool:
    """Return whether a node name belongs to a prospective node instead of a real one."""
    return node[:1] == PROSPECTIVE


def new_node(cluster: str, pool: NodePoolObserved, name: str) -> NodeState:
    """A node as its pool will get it."""
    return NodeState(
        cluster=cluster,
        name=name,
        allocatable=_DISK | pool.allocatable,
        labels=_LINUX | pool.labels,
        taints=pool.taints,
        ready=True,
        cordoned=False,
        pool=pool.name,
    )


class Prospects:
    """``pools`` that can grow, by cluster and name, and the ``nodes`` that may come; see
    ``NodeTable`` for the rest. ``usage_of`` makes a cluster's usage if it has none.
    """

    packs = True

    def __init__(self, usage: dict[str, NodeUsage], usage_of: Callable[[str], NodeUsage]) -> None:
        self.pools: dict[tuple[str, str], PoolState] = {}
        self.nodes: dict[str, dict[str, NodeState]] = {}
        self.usage = usage
        self.cache: object | None = None
        self._usage_of = usage_of
        self._resting: AbstractSet[tuple[str, str]] = frozenset()
        self._digest: Digest[tuple[str, str]] = Digest()

    def observe(self, cluster: str, event: NodePoolObserved, resync: int) -> None:
        """Add, update or drop a pool."""
        if not event.allocatable:
            self.drop(cluster, event.name)
            return
        self.pools[cluster, event.name] = PoolState(cluster, event, resync)
        self.settle(cluster, event.name)

    def drop(self, cluster: str, name: str) -> None:
        """Forget a pool; what is booked on its nodes stays until the delegates are bound."""
        if self.pools.pop((cluster, name), None) is not None:
            self.settle(cluster, name)

    def forget(self, cluster: str) -> None:
        """Drop all pools of a cluster; without a name, of every one."""
        for key in list(self.pools):
            if cluster in {"", key[0]}:
                self.drop(*key)

    def sweep(self, cluster: str, resync: int) -> None:
        """Drop the cluster's pools that a resync did not list."""
        for key, pool in list(self.pools.items()):
            if key[0] == cluster and pool.resync < resync:
                self.drop(*key)

    def rest(self, pools: AbstractSet[tuple[str, str]]) -> None:
        """Offer the nodes of all but these pools (cluster, name)."""
        changed, self._resting = pools ^ self._resting, pools
        for key in sorted(changed):
            self.settle(*key)

    def used(self, cluster: str, node: str) -> Resources:
        """See ``Inventory.used``."""
        return self.usage[cluster].of(node)

    def overcommitted(self, _cluster: str) -> list[Resources]:
        """None: bookings never exceed a node that does not exist."""
        return []

    def digest(self) -> tuple[str, ...]:
        """Digest of the pools; none if there never was one."""
        digest = self._digest.settle(self.pools.get)
        return (digest,) if self.pools else ()

    def settle(self, cluster: str, name: str) -> None:
        """Bring the nodes of a pool in line with it, and with what is booked on them."""
        self._digest.touch((cluster, name))
        nodes, usage = self.nodes.setdefault(cluster, {}), self._usage_of(cluster)
        offered = self._offered(cluster, name, usage)
        for old in [old for old, node in nodes.items() if node.pool == name]:
            if old not in offered:
                del nodes[old]
                usage.observe(old, there=False)
        for each, node in offered.items():
            if nodes.get(each) != node:
                nodes[each] = node
                usage.observe(each, there=True)

    def _offered(self, cluster: str, name: str, usage: NodeUsage) -> dict[str, NodeState]:
        """The nodes that a pool may get now."""
        pool = self.pools.get((cluster, name))
        if pool is None or (cluster, name) in self._resting:
            return {}
        seen = pool.seen
        names = [prospective_node(name, number) for number in range(1, MAX_NODES + 1)]
        names.sort(key=lambda each: not usage.of(each))  # a booked one is on its way
        count = max(0, seen.limit - seen.nodes) if seen.limit else 1
        return {each: new_node(cluster, seen, each) for each in names[:count]}
