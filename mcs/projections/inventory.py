"""Inventory: the real nodes of all clusters, and what is charged to each of them.

Charges are of three kinds: pods that mcs does not manage, delegates, and bookings. Once a delegate
is bound, its charge on the real node replaces the booking. There may be millions of pods, so they
are kept in columns (``pods``), and so is the usage of nodes (``usage``).

Nodes that may still come are in ``prospects``. A delegate that is booked on one takes no room of
real nodes until it is bound to one.
"""

from __future__ import annotations

from collections.abc import Mapping

from mcs.events.observations import NodeObserved, PodsObserved
from mcs.names import pool_to_grow
from mcs.projections.bookings import Bookings
from mcs.projections.digest import Digest
from mcs.projections.inventory_dump import InventoryDump, dump_pods, pods_observed
from mcs.projections.node_usage import NodeRegistry, NodeUsage
from mcs.projections.nodes import Charge, Charges, NodeState
from mcs.projections.pods import UnmanagedPods
from mcs.projections.prospects import Prospects, is_prospective
from mcs.quantities import Resources


class Inventory:
    """``nodes`` by cluster and name; ``placed``: delegates and bookings by placement. See also
    ``NodeTable``.
    """

    packs = False

    def __init__(self) -> None:
        self.nodes: dict[str, dict[str, NodeState]] = {}
        self.placed: dict[str, Charge] = {}
        self.usage: dict[str, NodeUsage] = {}
        self.cache: object | None = None
        self._registry = NodeRegistry()
        self.pods = UnmanagedPods(self._registry)
        self.prospects = Prospects(self.usage, self._of)
        self._bookings = Bookings(self.nodes, self.usage)
        self._nodes_digest: Digest[tuple[str, str]] = Digest()
        self._placed_digest: Digest[str] = Digest()

    @property
    def charges(self) -> Mapping[str, Charge]:
        """Every charge, by key."""
        return Charges(self.placed, self.pods, self.usage)

    def observe_node(self, cluster: str, event: NodeObserved, resync: int) -> None:
        """Add or update a node."""
        self.nodes.setdefault(cluster, {})[event.name] = NodeState(
            cluster=cluster,
            name=event.name,
            allocatable=event.allocatable,
            labels=event.labels,
            taints=event.taints,
            ready=event.ready,
            cordoned=event.cordoned,
            pool=event.pool,
            resync=resync,
        )
        self._nodes_digest.touch((cluster, event.name))
        self._of(cluster).observe(event.name, there=True)
        self._bookings.update(cluster, event.name)

    def drop_node(self, cluster: str, name: str) -> None:
        """Remove a node; its charges stay until their pods are gone."""
        if self.nodes.get(cluster, {}).pop(name, None) is None:
            return
        self._nodes_digest.touch((cluster, name))
        self._of(cluster).observe(name, there=False)
        self._bookings.update(cluster, name)

    def observe_pod(
        self,
        cluster: str,
        uid: str,
        node: str,
        requests: Resources,
        resync: int,
        *,
        priority: int = 0,
    ) -> None:
        """Charge a pod that mcs does not manage to its node."""
        before = self.pods.observe(
            self._of(cluster), uid, node, requests, resync, priority=priority
        )
        self._bookings.update(cluster, node)
        if before is not None:
            self._bookings.update(cluster, before)

    def observe_pods(self, cluster: str, event: PodsObserved, resync: int) -> None:
        """Charge many such pods; check ``event.fits`` first."""
        self.pods.observe_many(self._of(cluster), event, resync)
        self._bookings.update_cluster(cluster)

    def drop_pod(self, cluster: str, uid: str) -> None:
        """Give back what such a pod used."""
        before = self.pods.drop(self._of(cluster), uid)
        if before is not None:
            self._bookings.update(cluster, before)

    def charge(
        self, key: str, cluster: str, node: str, requests: Resources, *, booking: bool = False
    ) -> None:
        """Charge a placement's ``requests`` (and one pod) to a node; replaces its last charge."""
        charge = Charge(cluster, node, requests, booking=booking)
        known = self.placed.get(key)
        if known is not None:
            if charge == known:
                return  # a delegate is observed with each change of its status
            self.discharge(key)
        self._placed_digest.touch(key)
        self.placed[key] = charge
        usage = self._of(cluster)
        usage.add(usage.row(node), requests)
        if booking and not is_prospective(node):
            self._bookings.add(cluster, node, requests)
        self._bookings.update(cluster, node)

    def discharge(self, key: str) -> None:
        """Give back what a placement was charged, if anything."""
        charge = self.placed.pop(key, None)
        if charge is None:
            return
        self._placed_digest.touch(key)
        usage = self._of(charge.cluster)
        usage.take(usage.row(charge.node), charge.requests)
        if charge.booking and not is_prospective(charge.node):
            self._bookings.remove(charge.cluster, charge.node, charge.requests)
        elif charge.booking and not usage.of(charge.node):  # the last one on its way to that node
            self.prospects.settle(charge.cluster, pool_to_grow(charge.node))
        self._bookings.update(charge.cluster, charge.node)

    def unbook(self, key: str) -> None:
        """Give back a placement's booking, if its delegate is not bound. Should the delegate be
        bound later, it is charged then.
        """
        charge = self.placed.get(key)
        if charge is not None and charge.booking:
            self.discharge(key)

    def pool_for(self, key: str) -> str:
        """The pool that should grow for a placement; empty: its delegate is bound, or has room."""
        charge = self.placed.get(key)
        return pool_to_grow(charge.node) if charge is not None else ""

    def sweep(self, cluster: str, resync: int) -> None:
        """Remove the nodes and pods that a resync did not list."""
        nodes = self.nodes.get(cluster, {})
        for name in [name for name, node in nodes.items() if node.resync < resync]:
            self.drop_node(cluster, name)
        self.prospects.sweep(cluster, resync)
        self.pods.sweep(self._of(cluster), resync)
        self._bookings.update_cluster(cluster)

    def forget(self, cluster: str) -> None:
        """Remove everything of a cluster."""
        for name in list(self.nodes.get(cluster, {})):
            self.drop_node(cluster, name)
        self.nodes.pop(cluster, None)
        self.prospects.forget(cluster)
        for key in [key for key, charge in self.placed.items() if charge.cluster == cluster]:
            self.discharge(key)
        for uid in list(self.pods.rows.get(cluster, {})):
            self.drop_pod(cluster, uid)

    def used(self, cluster: str, node: str) -> Resources:
        """What is charged to a node, with the number of pods under ``pods``; zeros left out."""
        usage = self.usage.get(cluster)
        return usage.of(node) if usage is not None else {}

    def overcommitted(self, cluster: str) -> list[Resources]:
        """See ``Bookings.overcommitted``."""
        return self._bookings.overcommitted(cluster)

    def dump(self) -> InventoryDump:
        """Everything as data; not a copy."""
        return InventoryDump(
            nodes={cluster: list(nodes.values()) for cluster, nodes in self.nodes.items()},
            placed=self.placed,
            pods={
                cluster: dump_pods(self.pods.each(self._of(cluster))) for cluster in self.pods.rows
            },
            pools=list(self.prospects.pools.values()),
        )

    def restore(self, dump: InventoryDump) -> None:
        """Load a dump into a new inventory."""
        for cluster, nodes in dump.nodes.items():
            self.nodes[cluster] = {node.name: node for node in nodes}
            for node in nodes:
                self._nodes_digest.touch((cluster, node.name))
                self._of(cluster).observe(node.name, there=True)
        for cluster, pods in dump.pods.items():
            self.pods.rows.setdefault(cluster, {})
            for resync, event in pods_observed(pods):
                self.pods.observe_many(self._of(cluster), event, resync)
        # Adding an entry rebuilds the indexes, but only from the fields that they need. The dumped
        # entry then replaces the rebuilt one, so that every other field is restored too.
        for key, charge in dump.placed.items():
            self.charge(key, charge.cluster, charge.node, charge.requests, booking=charge.booking)
            self.placed[key] = charge
        for pool in dump.pools:
            self.prospects.observe(pool.cluster, pool.seen, pool.resync)
            self.prospects.pools[pool.cluster, pool.seen.name] = pool

    def digest(self) -> tuple[str, ...]:
        """Digests of nodes, of placements, of other pods, and of pools that can grow."""
        nodes = self._nodes_digest.settle(lambda key: self.nodes.get(key[0], {}).get(key[1]))
        placed = self._placed_digest.settle(self.placed.get)
        return nodes, placed, self.pods.digest(), *self.prospects.digest()

    def _of(self, cluster: str) -> NodeUsage:
        usage = self.usage.get(cluster)
        if usage is None:
            usage = self.usage[cluster] = NodeUsage(cluster, self._registry)
        return usage
