"""A node informer, which lists and watches the cluster's nodes once for all controllers.

Virtual nodes are cached in full. A cluster may have thousands of real nodes, so each is cached only
as the `NodeObserved` event that the observer publishes. A node's DRA devices are added to its
allocatable resources.
"""

from __future__ import annotations

import logging
import sys
from collections.abc import Callable, Mapping
from typing import Any

import msgspec

from mcs.errors import BadQuantity
from mcs.events.observations import NodeObserved
from mcs.kubernetes.kinds import NODES, Node
from mcs.kubernetes.objects.devices import DEVICE_CLASS_PREFIX
from mcs.kubernetes.observations import observe_node
from mcs.names import Keys
from mcs.ports import Clock, Cluster
from mcs.quantities import Resources, add, interned
from mcs.runtime.informers.informer import Informer

VirtualNodeHandler = Callable[[Node | None, Node | None], None]
"""A callback for changes of a virtual node, which must not block or raise.

It receives the old node (None if created) and the new node (None if deleted).
"""

RealNodeHandler = Callable[[NodeObserved | None, NodeObserved | None], None]
"""A callback for changes of a real node, with the same contract as `VirtualNodeHandler`."""

CachedNode = Node | NodeObserved

_logger = logging.getLogger(__name__)


class NodeInformer(Informer[Node, CachedNode]):
    """A cache of the cluster's nodes.

    Attributes:
        real: The real nodes by name.
        virtual: The virtual nodes by name.
    """

    def __init__(self, cluster: Cluster, keys: Keys, clock: Clock) -> None:
        super().__init__(cluster, NODES, clock, keep=self._transform, on_change=self._notify)
        self.real: dict[str, NodeObserved] = {}
        self.virtual: dict[str, Node] = {}
        self._keys = keys
        self._devices: Mapping[str, Resources] = {}
        self._handlers: list[VirtualNodeHandler] = []
        self._real_handlers: list[RealNodeHandler] = []

    def add_virtual_node_handler(self, handler: VirtualNodeHandler) -> None:
        """Call `handler` for every future change of a virtual node."""
        self._handlers.append(handler)

    def add_real_node_handler(self, handler: RealNodeHandler) -> None:
        """Call `handler` for every future change of a real node."""
        self._real_handlers.append(handler)

    def set_devices(self, devices: Mapping[str, Resources]) -> None:
        """Set the DRA device counts by node name, and notify handlers of the resulting changes.

        The entry with the empty name holds the devices that are available to all nodes.
        """
        self._devices = devices
        for node in list(self.real):
            self._notify(self.objects[""][node], self.objects[""][node])

    def _transform(self, node: Node) -> CachedNode | None:
        """Return the value to cache for a node, or None if its quantities cannot be parsed."""
        try:
            observed = observe_node(node, self._keys)
        except BadQuantity as error:
            _logger.warning("node %s is ignored: %s", node.metadata.name, error)
            return None
        return node if observed is None else _compact(observed)

    def _notify(self, before: CachedNode | None, after: CachedNode | None) -> None:
        if before is not None and after is not None and type(before) is not type(after):
            # A real node became a virtual node, or a virtual node became a real node. Notify the
            # handlers as if the old node had been deleted and a new node had been created.
            self._notify(before, None)
            before = None
        node = after or before
        assert node is not None, "a change is about a node"
        is_real = isinstance(node, NodeObserved)
        table: dict[str, Any] = self.real if is_real else self.virtual
        if isinstance(node, NodeObserved):
            before, after = self.real.get(node.name), after and self._with_devices(node)
            if before == after:
                return
        if after is None:
            del table[_node_name(node)]
        else:
            table[_node_name(node)] = after
        handlers: list[Any] = self._real_handlers if is_real else self._handlers
        for handler in handlers:
            handler(before, after)

    def _with_devices(self, node: NodeObserved) -> NodeObserved:
        """Add DRA devices to a node, except for resources that its kubelet already reports."""
        devices = add(self._devices.get("", {}), self._devices.get(node.name, {}))
        additional = {
            name: count for name, count in devices.items() if not node.allocatable.get(name)
        }
        if not additional:
            return node
        amounts = dict(sorted({**node.allocatable, **additional}.items()))
        extended = tuple(
            sorted(name for name in additional if not name.startswith(DEVICE_CLASS_PREFIX))
        )
        return msgspec.structs.replace(node, allocatable=interned(amounts), dra_resources=extended)


def _node_name(node: CachedNode) -> str:
    return node.name if isinstance(node, NodeObserved) else node.metadata.name


def _compact(node: NodeObserved) -> NodeObserved:
    """Return an equal node whose strings and amounts are interned, to save memory."""
    intern = sys.intern
    return msgspec.structs.replace(
        node,
        allocatable=interned(node.allocatable),
        labels={intern(key): intern(value) for key, value in node.labels.items()},
        pool=intern(node.pool),
    )
