"""The inventory: the real nodes of all clusters, and the resources in use on each node.

Resources of a node are allocated to pods that mcs does not manage, to delegates, and to
bookings. When a delegate is bound, its allocation on the actual node replaces its booking.
There can be millions of pods, so pods and node usage are stored in columns.

Nodes that an autoscaler can still add are kept separately. A delegate that is booked on such a
node uses no capacity of real nodes until it is bound.
"""

from __future__ import annotations

from collections.abc import Mapping
from functools import partial

from mcs.events.observations import NodeObserved, PodsObserved
from mcs.names import get_pool_of_prospective_node
from mcs.projections.bookings import Bookings
from mcs.projections.changes import ChangeLog
from mcs.projections.digest import TableDigest
from mcs.projections.inventory_dump import InventoryDump, convert_pods_dump_to_events, dump_pods
from mcs.projections.node_usage import NodeNumberRegistry, NodeUsageTable
from mcs.projections.nodes import NodeAllocation, NodeAllocationsView, NodeState
from mcs.projections.pods import UnmanagedPods
from mcs.projections.prospective_nodes import ProspectiveNodes, is_prospective_node
from mcs.quantities import Resources


class Inventory:
    """The nodes of all clusters and their usage. It implements `NodeTable`.

    Attributes:
        nodes: The real nodes, by cluster and name.
        node_changes: The cluster and name of the nodes that have changed.
        placed: The allocations of delegates and bookings, by placement id.
        placed_changes: The ids of the entries of `placed` that have changed.
        usage: The usage of the nodes, by cluster.
        pods: The pods that mcs does not manage.
        prospects: The nodes that autoscalers can still add.
    """

    packs = False

    def __init__(self) -> None:
        self.nodes: dict[str, dict[str, NodeState]] = {}
        self.node_changes: ChangeLog[tuple[str, str]] = ChangeLog()
        self.placed: dict[str, NodeAllocation] = {}
        self.placed_changes: ChangeLog[str] = ChangeLog()
        self.usage: dict[str, NodeUsageTable] = {}
        self.cache: object | None = None
        self._registry = NodeNumberRegistry()
        self.pods = UnmanagedPods(self._registry)
        # A bound method would form a reference cycle, which is never freed after `gc.freeze()`.
        self._ensure_usage = partial(_ensure_usage, self.usage, self._registry)
        self.prospects = ProspectiveNodes(self.usage, self._ensure_usage)
        self._bookings = Bookings(self.nodes, self.usage)
        self._nodes_digest: TableDigest[tuple[str, str]] = TableDigest()
        self._placed_digest: TableDigest[str] = TableDigest()

    @property
    def node_count(self) -> int:
        """The number of existing nodes in all clusters."""
        return sum(map(len, self.nodes.values()))

    @property
    def allocations(self) -> Mapping[str, NodeAllocation]:
        """The resources that each pod or booking uses on its node.

        The key is a placement id, or `<cluster>/<pod uid>` for a pod that mcs does not manage.
        """
        return NodeAllocationsView(self.placed, self.pods, self.usage)

    def observe_node(self, cluster: str, event: NodeObserved, resync_sequence: int) -> None:
        """Add or update a node."""
        node = NodeState.from_observation(cluster, event, resync_sequence)
        self.nodes.setdefault(cluster, {})[event.name] = node
        self._nodes_digest.mark_changed((cluster, event.name))
        self.node_changes.add((cluster, event.name))
        self._ensure_usage(cluster).add_node(event.name, event.allocatable)
        self._bookings.recompute_node_overcommitment(cluster, event.name)

    def drop_node(self, cluster: str, name: str) -> None:
        """Remove a node. The resources of its pods stay counted until those pods are gone."""
        if self.nodes.get(cluster, {}).pop(name, None) is None:
            return
        self._nodes_digest.mark_changed((cluster, name))
        self.node_changes.add((cluster, name))
        self._ensure_usage(cluster).set_node_exists(name, exists=False)
        self._bookings.recompute_node_overcommitment(cluster, name)

    def observe_pod(
        self,
        cluster: str,
        uid: str,
        node: str,
        requests: Resources,
        resync_sequence: int,
        *,
        priority: int = 0,
        is_permanent: bool | None = None,
        namespace: str = "",
        report_sequence: int = 0,
    ) -> None:
        """Count the requests of a pod that mcs does not manage as used on the pod's node."""
        before = self.pods.observe(
            self._ensure_usage(cluster),
            uid,
            node,
            requests,
            resync_sequence,
            priority=priority,
            is_permanent=is_permanent,
            namespace=namespace,
            report_sequence=report_sequence,
        )
        self._bookings.recompute_node_overcommitment(cluster, node)
        if before is not None:
            self._bookings.recompute_node_overcommitment(cluster, before)

    def observe_pods(
        self, cluster: str, event: PodsObserved, resync_sequence: int, report_sequence: int = 0
    ) -> None:
        """Count the requests of many pods that mcs does not manage as used on their nodes.

        The caller must first check with `event.fits` that the event is well formed.
        """
        self.pods.observe_many(self._ensure_usage(cluster), event, resync_sequence, report_sequence)
        self._bookings.recompute_cluster_overcommitment(cluster)

    def drop_pod(self, cluster: str, uid: str) -> None:
        """Free the resources of a pod that mcs does not manage."""
        before = self.pods.drop(self._ensure_usage(cluster), uid)
        if before is not None:
            self._bookings.recompute_node_overcommitment(cluster, before)

    def allocate(
        self,
        placement_id: str,
        cluster: str,
        node: str,
        requests: Resources,
        *,
        booking: bool = False,
    ) -> None:
        """Count a placement's requests as used on a node, replacing its previous allocation.

        Args:
            placement_id: The id of the placement.
            cluster: The cluster of the node.
            node: The name of the node.
            requests: The resources to allocate, in addition to one pod.
            booking: Whether this is a booking for a delegate that is not bound yet.
        """
        charge = NodeAllocation(cluster, node, requests, booking=booking)
        previous = self.placed.get(placement_id)
        if previous is not None:
            # A delegate is reported on every status change, but its node and requests rarely
            # change, so there is usually nothing to update.
            if charge == previous:
                return
            self.free_allocation(placement_id)
        self._placed_digest.mark_changed(placement_id)
        self.placed_changes.add(placement_id)
        self.placed[placement_id] = charge
        usage = self._ensure_usage(cluster)
        usage.add(usage.ensure_row(node), requests)
        if booking and not is_prospective_node(node):
            self._bookings.add(cluster, node, requests)
        self._bookings.recompute_node_overcommitment(cluster, node)

    def free_allocation(self, key: str) -> None:
        """Free the node resources that a placement uses or books, if any."""
        charge = self.placed.pop(key, None)
        if charge is None:
            return
        self._placed_digest.mark_changed(key)
        self.placed_changes.add(key)
        usage = self._ensure_usage(charge.cluster)
        usage.subtract(usage.ensure_row(charge.node), charge.requests)
        if charge.booking and not is_prospective_node(charge.node):
            self._bookings.remove(charge.cluster, charge.node, charge.requests)
        elif charge.booking and not usage.get_used(charge.node):
            # The last booking on this prospective node was just removed. A node pool prefers to
            # offer the prospective nodes that have bookings, so recompute which nodes the pool
            # offers.
            self.prospects.update_nodes(charge.cluster, get_pool_of_prospective_node(charge.node))
        self._bookings.recompute_node_overcommitment(charge.cluster, charge.node)

    def cancel_booking(self, key: str) -> None:
        """Cancel a placement's booking, unless its delegate is already bound.

        If the delegate is bound later, its requests are counted then.
        """
        charge = self.placed.get(key)
        if charge is not None and charge.booking:
            self.free_allocation(key)

    def get_pool_to_scale_up(self, placement_id: str) -> str:
        """Return the node pool that must scale up for a placement.

        The result is empty if the delegate is bound, or is booked on a real node.
        """
        charge = self.placed.get(placement_id)
        return get_pool_of_prospective_node(charge.node) if charge is not None else ""

    def remove_unlisted(self, cluster: str, resync_sequence: int) -> None:
        """Remove the nodes, node pools and pods of a cluster that a full resync did not list."""
        nodes = self.nodes.get(cluster, {})
        for name in [name for name, node in nodes.items() if node.resync < resync_sequence]:
            self.drop_node(cluster, name)
        self.prospects.remove_unlisted(cluster, resync_sequence)
        self.pods.remove_unlisted(self._ensure_usage(cluster), resync_sequence)
        self._bookings.recompute_cluster_overcommitment(cluster)

    def remove_cluster(self, cluster: str) -> None:
        """Remove all nodes, node pools, pods and bookings of a cluster."""
        for name in list(self.nodes.get(cluster, {})):
            self.drop_node(cluster, name)
        self.nodes.pop(cluster, None)
        self.prospects.remove_cluster(cluster)
        for key in [key for key, charge in self.placed.items() if charge.cluster == cluster]:
            self.free_allocation(key)
        for uid in list(self.pods.rows.get(cluster, {})):
            self.drop_pod(cluster, uid)

    def get_used(self, cluster: str, node: str) -> Resources:
        """Return the resources in use on a node, including the number of pods as `pods`.

        Resources with an amount of 0 are omitted.
        """
        usage = self.usage.get(cluster)
        return usage.get_used(node) if usage is not None else {}

    def list_overcommitments(self, cluster: str) -> list[Resources]:
        """Return the excess of booked resources on each overcommitted node of a cluster."""
        return self._bookings.list_overcommitments(cluster)

    def drop_caches(self) -> None:
        """Drop the scheduler's arrays, which form reference cycles with the tables of nodes."""
        self.cache = self.prospects.cache = None

    def dump(self) -> InventoryDump:
        """Return the inventory's content for a snapshot, without copying the content."""
        return InventoryDump(
            nodes={cluster: list(nodes.values()) for cluster, nodes in self.nodes.items()},
            placed=self.placed,
            pods={
                cluster: dump_pods(
                    self.pods.iterate(self._ensure_usage(cluster)),
                    self.pods.list_namespaces(cluster),
                    self.pods.list_report_sequences(cluster),
                )
                for cluster in self.pods.rows
            },
            pools=list(self.prospects.pools.values()),
        )

    def restore(self, dump: InventoryDump) -> None:
        """Load a snapshot into an empty inventory."""
        for cluster, nodes in dump.nodes.items():
            self.nodes[cluster] = {node.name: node for node in nodes}
            for node in nodes:
                self._nodes_digest.mark_changed((cluster, node.name))
                self._ensure_usage(cluster).add_node(node.name, node.allocatable)
        for cluster, pods in dump.pods.items():
            self.pods.rows.setdefault(cluster, {})
            for resync, event in convert_pods_dump_to_events(pods):
                self.pods.observe_many(self._ensure_usage(cluster), event, resync)
            if pods.report:
                self.pods.restore_report_sequences(cluster, pods.uid, pods.report)
        # The following loops restore the saved objects in two steps. First, a method such as
        # `allocate` rebuilds the indexes, but creates an object that lacks some of the saved
        # fields. Then that object is replaced with the complete object from the snapshot.
        for key, charge in dump.placed.items():
            self.allocate(key, charge.cluster, charge.node, charge.requests, booking=charge.booking)
            self.placed[key] = charge
        for pool in dump.pools:
            self.prospects.observe(pool.cluster, pool.seen, pool.resync)
            self.prospects.pools[pool.cluster, pool.seen.name] = pool

    def digest(self) -> tuple[str, ...]:
        """Return the digests of the nodes, placements, unmanaged pods and scalable node pools."""
        nodes = self._nodes_digest.compute(lambda key: self.nodes.get(key[0], {}).get(key[1]))
        placed = self._placed_digest.compute(self.placed.get)
        return nodes, placed, self.pods.digest(), *self.prospects.digest()


def _ensure_usage(
    tables: dict[str, NodeUsageTable], registry: NodeNumberRegistry, cluster: str
) -> NodeUsageTable:
    usage = tables.get(cluster)
    if usage is None:
        usage = tables[cluster] = NodeUsageTable(cluster, registry)
    return usage
