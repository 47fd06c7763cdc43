"""An index of the resources that each team uses, for fair sharing.

A *team* is a source, or a namespace within its source. The index is built on first use, and later
updates read only the placements and nodes that have changed.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from mcs.projections.inventory import Inventory
from mcs.projections.ledger import Ledger
from mcs.projections.membership import Membership
from mcs.quantities import PODS, Resources, sum_amounts

Team = tuple[str, str]
"""A source and a namespace. The namespace is "" for the source as a whole."""

WHOLE: Final = 10**15
"""The share of a team that uses all of a resource. Shares are integers, so a replay is exact."""


class TeamUsage:
    """The capacity of the fleet, and the part of it that each team uses or has booked.

    Lost clusters are left out, so that their pods do not count against their replacements.

    Attributes:
        capacity: The summed allocatable resources of the targets' nodes.
        used: The summed requests of each team's elected pods. `PODS` is the number of those pods.
    """

    def __init__(self) -> None:
        self.capacity: Resources = {}
        self.used: dict[Team, Resources] = {}
        self._targets: set[str] = set()
        # Each node's allocatable resources, by cluster and node name. Their sum is `capacity`.
        self._nodes: dict[str, dict[str, Resources]] = {}
        self._pods: dict[str, tuple[Team, Resources]] = {}
        self._seen_nodes = self._seen_pods = -1

    def refresh(self, membership: Membership, inventory: Inventory, ledger: Ledger) -> None:
        """Apply the changes of the state since the last call."""
        targets = {
            name
            for name, member in membership.members.items()
            if "target" in member.roles and not (member.lost or member.removed)
        }
        nodes = inventory.node_changes.list_since(self._seen_nodes)
        ids = inventory.placed_changes.list_since(self._seen_pods)
        changed_targets = targets ^ self._targets
        reread = targets | self._targets if nodes is None else changed_targets
        if ids is None:
            ids = [*self._pods, *inventory.placed]
        elif changed_targets:
            ids += [id for id, each in inventory.placed.items() if each.cluster in changed_targets]
        self._targets = targets
        self._seen_nodes = inventory.node_changes.count
        self._seen_pods = inventory.placed_changes.count
        for cluster in reread:
            self._reread_cluster(inventory, cluster)
        self._update_nodes(inventory, nodes or ())
        self._update_pods(inventory, ledger, set(ids))

    def compute_share(self, used: Resources) -> int:
        """Return the *dominant share*: the largest fraction of a resource that `used` takes."""
        share, capacity = 0, self.capacity
        for name, amount in used.items():
            if name in capacity and (fraction := amount * WHOLE // capacity[name]) > share:
                share = fraction
        return share

    def _reread_cluster(self, inventory: Inventory, cluster: str) -> None:
        before, now = self._nodes.pop(cluster, {}), {}
        if cluster in self._targets:
            nodes = inventory.nodes.get(cluster, {})
            now = self._nodes[cluster] = {name: node.allocatable for name, node in nodes.items()}
        if before != now:
            add_amounts(self.capacity, sum_amounts(before.values()), -1)
            add_amounts(self.capacity, sum_amounts(now.values()))

    def _update_nodes(self, inventory: Inventory, keys: Iterable[tuple[str, str]]) -> None:
        for cluster, name in keys:
            if (counted := self._nodes.get(cluster)) is None:
                continue
            before, now = counted.pop(name, {}), {}
            if (node := inventory.nodes.get(cluster, {}).get(name)) is not None:
                now = counted[name] = node.allocatable
            if before != now:
                add_amounts(self.capacity, before, -1)
                add_amounts(self.capacity, now)

    def _update_pods(self, inventory: Inventory, ledger: Ledger, ids: Iterable[str]) -> None:
        for id in ids:
            before, now = self._pods.pop(id, None), None
            allocation, placement = inventory.placed.get(id), ledger.placements.get(id)
            if allocation and placement and allocation.cluster in self._targets:
                now = self._pods[id] = (placement.source, placement.namespace), allocation.requests
            if before == now:
                continue
            if before is not None:
                self._count_pod(*before, -1)
            if now is not None:
                self._count_pod(*now, 1)

    def _count_pod(self, namespace: Team, requests: Resources, sign: int) -> None:
        amounts = requests | {PODS: 1}
        for team in list_teams(*namespace):
            add_amounts(self.used.setdefault(team, {}), amounts, sign)
            if not self.used[team]:
                del self.used[team]


def list_teams(source: str, namespace: str) -> tuple[Team, Team]:
    """Return the two teams to which a pod belongs: its source, and its namespace."""
    return (source, ""), (source, namespace)


def add_amounts(total: Resources, amounts: Resources, sign: int = 1) -> None:
    """Add `amounts` to `total` or subtract them, and drop the resources whose sum becomes 0."""
    for name, amount in amounts.items():
        if result := total.get(name, 0) + sign * amount:
            total[name] = result
        else:
            total.pop(name, None)
