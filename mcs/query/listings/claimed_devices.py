"""The accelerators that pods claim through a DeviceClass, on nodes that give them a second name.

A node with both a device plugin and a DRA driver offers each GPU under two resource names. A GPU
that a pod uses under one name must not be listed as free under the other name.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

import numpy as np

from mcs.accelerators import list_accelerators
from mcs.kubernetes.objects.devices import select_device_requests
from mcs.projections.accelerator_models import drop_device_aliases
from mcs.projections.inventory import Inventory
from mcs.projections.node_usage import Column
from mcs.projections.nodes import NodeState
from mcs.quantities import Resources


class ClaimedDeviceCounter:
    """Counts the claimed devices that the usage of their extended resource does not include."""

    def __init__(self, nodes: Sequence[NodeState]) -> None:
        self._nodes = {
            node.name: (position, node.allocatable, aliases)
            for position, node in enumerate(nodes)
            if (aliases := _find_aliases(node))
        }

    def add_to_usage(self, inventory: Inventory, cluster: str, used: Mapping[str, Column]) -> None:
        """Update `used`, so that a device in use counts under each of its resource names."""
        # If a DeviceClass has an `extendedResourceName`, its claims already count under both
        # names. The totals of a node do not reveal that, so look at each pod.
        for node, requests in self._list_requests(inventory, cluster) if self._nodes else ():
            position, allocatable, aliases = self._nodes[node]
            for name, classes in aliases.items():
                missing = max(requests.get(each, 0) for each in classes) - requests.get(name, 0)
                unused = allocatable[name] - int(used[name][position])
                used[name][position] += max(0, min(missing, unused))
        for position, _, aliases in self._nodes.values():
            for name, classes in aliases.items():
                for each in classes:
                    used[each][position] = max(used[each][position], used[name][position])

    def _list_requests(self, inventory: Inventory, cluster: str) -> Iterator[tuple[str, Resources]]:
        for each in inventory.placed.values():
            if each.cluster == cluster and each.node in self._nodes:
                yield each.node, each.requests
        names = list(self._nodes)
        numbers = list(map(inventory.usage[cluster].get_node_number, names))
        nodes, kinds, distinct = inventory.pods.select_on_nodes(numbers)
        has_claim = np.array([bool(select_device_requests(each)) for _, each in distinct], np.bool_)
        for row in np.flatnonzero(has_claim[kinds]).tolist():
            yield names[nodes[row]], distinct[kinds[row]][1]


def _find_aliases(node: NodeState) -> dict[str, set[str]]:
    """Return the DeviceClasses that offer the same devices as each resource of a device plugin."""
    shown = {name: node.allocatable[name] for name in list_accelerators(node.allocatable)}
    classes = select_device_requests(shown)
    if not classes:
        return {}
    return {
        name: aliases
        for name, amount in shown.items()
        if name not in classes and name not in node.dra_resources
        if (aliases := classes.keys() - drop_device_aliases({**classes, name: amount}))
    }
