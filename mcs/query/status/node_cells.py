"""The nodes of a cluster as cells, which fill up with pods: fast also for very many nodes.

What a picture needs of each node is read once, and later only of those that changed: ``NodeUsage``
lists them.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import NamedTuple
from weakref import WeakKeyDictionary

import msgspec
import numpy as np

from mcs.projections.node_usage import Column, NodeUsage
from mcs.projections.nodes import NodeState
from mcs.quantities import CPU


class Cell(msgspec.Struct, kw_only=True):
    """One node, or neighbours in the order of names. ``used``: millicores by source cluster."""

    node: str
    nodes: int = 0
    whole: int = 0
    others: int = 0
    used: dict[str, int] = {}


class Elected(NamedTuple):
    """What an elected pod uses of a node, or will. ``source``: empty if it is not known."""

    node: str
    source: str
    milli: int


class NodeColumns:
    """The nodes of one cluster in the order of names: their millicores, and who is ready."""

    def __init__(self, usage: NodeUsage, nodes: Mapping[str, NodeState]) -> None:
        each = [nodes[name] for name in sorted(nodes)]
        self.whole = np.array([node.allocatable.get(CPU, 0) for node in each], np.int64)
        self.ready = np.array([node.ready for node in each], np.bool_)
        self.used: Column = self.whole
        self._names = [node.name for node in each]
        self._index = {name: index for index, name in enumerate(self._names)}
        self._rows = np.array([usage.rows[name] for name in self._names], np.intp)
        self._read = usage.position

    @classmethod
    def of(cls, usage: NodeUsage, nodes: Mapping[str, NodeState]) -> NodeColumns:
        """Those of a cluster, as they are now."""
        found = _known.get(usage)
        if found is None or not found.update(usage, nodes):
            found = _known[usage] = cls(usage, nodes)
        column = usage.used.get(CPU)
        found.used = found.whole * 0 if column is None else column[found._rows]
        return found

    def cells(self, elected: Iterable[Elected], shared: int) -> tuple[Cell, ...]:
        """The cells, each of ``shared`` nodes."""
        starts = np.arange(0, len(self._names), shared)
        cells = [
            Cell(node=self._names[start], nodes=count, whole=whole, others=used)
            for start, count, whole, used in zip(
                starts.tolist(),
                np.diff(starts, append=len(self._names)).tolist(),
                np.add.reduceat(self.whole, starts).tolist(),
                np.add.reduceat(self.used, starts).tolist(),
                strict=True,
            )
        ]
        for each in elected:
            if each.node in self._index:
                cell = cells[self._index[each.node] // shared]
                cell.others -= each.milli
                if each.source:
                    cell.used[each.source] = cell.used.get(each.source, 0) + each.milli
        return tuple(cells)

    def update(self, usage: NodeUsage, nodes: Mapping[str, NodeState]) -> bool:
        """Read what changed; False if that cannot be done, as nodes came or went."""
        if self._read < usage.since or len(nodes) != len(self._names):
            return False
        for row in set(usage.changes[self._read - usage.since :]):
            node = nodes.get(usage.names[row])
            if node is not None:
                index = self._index.get(node.name)
                if index is None or self._rows[index] != row:
                    return False
                self.whole[index], self.ready[index] = node.allocatable.get(CPU, 0), node.ready
        self._read = usage.position
        return True


_known: WeakKeyDictionary[NodeUsage, NodeColumns] = WeakKeyDictionary()
