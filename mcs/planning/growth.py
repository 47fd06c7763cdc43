"""Clusters that buy machines for pods without room, and remove idle ones, on counted time.

The scheduler chooses the node pool, as it does for real clusters: it books a pod on a node that may
still come. Here that node comes after ``boot_s``, and goes when no pod was on it for ``idle_s``.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from functools import partial

import msgspec

from mcs.events import subjects
from mcs.events.observations import NodeGone, NodePoolObserved
from mcs.names import pool_to_grow
from mcs.planning.federation import Federation
from mcs.planning.workload import POD_LIMIT, Node
from mcs.quantities import PODS

At = Callable[[int, Callable[[], None]], None]
"""Lets something happen in a later second."""


@dataclass(frozen=True, kw_only=True)
class Growth:
    """The node ``pools`` that each cluster can add nodes to, for pods that waited ``after_s``."""

    pools: tuple[NodePoolObserved, ...] = ()
    boot_s: int = 120
    idle_s: int = 600
    after_s: int = 0


@dataclass(slots=True, kw_only=True)
class Machine:
    """A node that a cluster bought: when it was ordered, ready, and removed."""

    cluster: str
    pool: str
    node: Node
    ordered_s: int
    ready_s: int
    gone_s: int = -1


class Autoscaler:
    """Adds and removes the nodes of all clusters; ``machines``: every one that was ready."""

    def __init__(
        self, federation: Federation, clusters: Iterable[str], growth: Growth, at: At
    ) -> None:
        self.machines: list[Machine] = []
        self._federation = federation
        self._growth = growth
        self._at = at
        self._pools = {pool.name: _with_pods(pool) for pool in growth.pools}
        self._there: dict[tuple[str, str], Machine] = {}  # by cluster and node
        self._idle_since: dict[tuple[str, str], int] = {}
        self._waiting: dict[tuple[str, str], list[Callable[[str, int], None]]] = {}
        self._sizes: Counter[tuple[str, str]] = Counter()
        for cluster in clusters:
            for name in self._pools:
                self._resize(cluster, name, 0)

    def start(
        self, cluster: str, prospective: str, second: int, start: Callable[[str, int], None]
    ) -> None:
        """Order a machine, unless it is on its way; ``start`` gets the node's name and the second
        when that is ready.
        """
        place = cluster, prospective
        if place not in self._waiting:
            self._waiting[place] = []
            self._at(second + self._growth.boot_s, partial(self._boot, place, second))
        self._waiting[place].append(start)

    def free(self, cluster: str, node: str, second: int) -> None:
        """A pod on a node ended: remove the node later, if it was bought and stays idle."""
        place = cluster, node
        if place in self._there and not self._federation.state.inventory.used(*place):
            self._idle_since[place] = second
            self._at(second + self._growth.idle_s, partial(self._remove, place, second))

    def _boot(self, place: tuple[str, str], ordered_s: int) -> None:
        cluster, pool = place[0], self._pools[pool_to_grow(place[1])]
        ready_s = ordered_s + self._growth.boot_s
        node = Node(
            name=f"{pool.name}/{len(self.machines) + 1}",  # no other node has a slash
            allocatable=pool.allocatable,
            labels=pool.labels,
            taints=pool.taints,
            pool=pool.name,
        )
        machine = Machine(
            cluster=cluster, pool=pool.name, node=node, ordered_s=ordered_s, ready_s=ready_s
        )
        self.machines.append(machine)
        self._there[cluster, node.name] = machine
        for start in self._waiting.pop(place):  # before others see the node, as with real ones
            start(node.name, ready_s)
        self._federation.observe(cluster, subjects.CAPACITY, node)
        self._resize(cluster, pool.name, 1)

    def _remove(self, place: tuple[str, str], since_s: int) -> None:
        idle = self._idle_since.get(place) == since_s
        if not idle or self._federation.state.inventory.used(*place):
            return
        del self._idle_since[place]
        machine = self._there.pop(place)
        machine.gone_s = since_s + self._growth.idle_s
        self._federation.observe(place[0], subjects.CAPACITY, NodeGone(name=place[1]))
        self._resize(place[0], machine.pool, -1)

    def _resize(self, cluster: str, name: str, change: int) -> None:
        self._sizes[cluster, name] += change
        size = self._sizes[cluster, name]
        event = msgspec.structs.replace(self._pools[name], nodes=size)
        self._federation.observe(cluster, subjects.CAPACITY, event)


def _with_pods(pool: NodePoolObserved) -> NodePoolObserved:
    return msgspec.structs.replace(pool, allocatable={PODS: POD_LIMIT, **pool.allocatable})
