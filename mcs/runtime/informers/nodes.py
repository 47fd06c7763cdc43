"""Node informer: this cluster's nodes, listed and watched once for all controllers.

Virtual nodes are stored whole, real nodes as the ``NodeObserved`` that the observer publishes: a
cluster may have thousands. Their devices count among what they have.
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
from mcs.kubernetes.observations import node_observed
from mcs.names import Keys
from mcs.ports import Clock, Cluster
from mcs.quantities import Resources, add, interned
from mcs.runtime.informers.informer import Informer

VirtualNodeHandler = Callable[[Node | None, Node | None], None]
"""Called with a virtual node before (None: created) and after (None: deleted) each change. It must
neither block nor raise.
"""

RealNodeHandler = Callable[[NodeObserved | None, NodeObserved | None], None]
"""The same for real nodes."""

Stored = Node | NodeObserved

_logger = logging.getLogger(__name__)


class NodeInformer(Informer[Node, Stored]):
    """The nodes by name, ``real`` and ``virtual``."""

    def __init__(self, cluster: Cluster, keys: Keys, clock: Clock) -> None:
        super().__init__(cluster, NODES, clock, keep=self._stored, on_change=self._notify)
        self.real: dict[str, NodeObserved] = {}
        self.virtual: dict[str, Node] = {}
        self._keys = keys
        self._devices: Mapping[str, Resources] = {}
        self._handlers: list[VirtualNodeHandler] = []
        self._real_handlers: list[RealNodeHandler] = []

    def add_event_handler(self, handler: VirtualNodeHandler) -> None:
        """Call ``handler`` for every later change of a virtual node."""
        self._handlers.append(handler)

    def add_real_node_handler(self, handler: RealNodeHandler) -> None:
        """Call ``handler`` for every later change of a real node."""
        self._real_handlers.append(handler)

    def set_devices(self, devices: Mapping[str, Resources]) -> None:
        """Take the devices of each node; under an empty name, those that all can reach."""
        self._devices = devices
        for node in list(self.real):
            self._notify(self.objects[""][node], self.objects[""][node])

    def _stored(self, node: Node) -> Stored | None:
        """What is stored of a node; None if its quantities cannot be parsed."""
        try:
            observed = node_observed(node, self._keys)
        except BadQuantity as error:
            _logger.warning("node %s is ignored: %s", node.metadata.name, error)
            return None
        return node if observed is None else _compact(observed)

    def _notify(self, before: Stored | None, after: Stored | None) -> None:
        if before is not None and after is not None and type(before) is not type(after):
            self._notify(before, None)  # it has become virtual, or real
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
            del table[_name(node)]
        else:
            table[_name(node)] = after
        handlers: list[Any] = self._real_handlers if is_real else self._handlers
        for handler in handlers:
            handler(before, after)

    def _with_devices(self, node: NodeObserved) -> NodeObserved:
        """A node with its devices. A resource that its kubelet has is not theirs."""
        found = add(self._devices.get("", {}), self._devices.get(node.name, {}))
        more = {name: count for name, count in found.items() if not node.allocatable.get(name)}
        if not more:
            return node
        amounts = dict(sorted({**node.allocatable, **more}.items()))
        return msgspec.structs.replace(node, allocatable=interned(amounts))


def _name(node: Stored) -> str:
    return node.name if isinstance(node, NodeObserved) else node.metadata.name


def _compact(node: NodeObserved) -> NodeObserved:
    """The same node, sharing equal strings and amounts with other nodes."""
    intern = sys.intern
    return msgspec.structs.replace(
        node,
        allocatable=interned(node.allocatable),
        labels={intern(key): intern(value) for key, value in node.labels.items()},
        pool=intern(node.pool),
    )
