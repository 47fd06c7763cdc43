"""Nodes, and charges against their capacity: the entries of the inventory."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Protocol

import msgspec

from mcs.events.constraints import Taint
from mcs.projections.added_fields import always_hashed
from mcs.projections.node_usage import NodeUsage
from mcs.projections.pods import UnmanagedPods
from mcs.quantities import Resources


@always_hashed("resync")
class NodeState(msgspec.Struct, gc=False):
    """A node as last observed; ``resync`` is the last one that listed it."""

    cluster: str
    name: str
    allocatable: Resources
    labels: dict[str, str]
    taints: tuple[Taint, ...]
    ready: bool
    cordoned: bool
    pool: str
    resync: int = 0


class NodeTable(Protocol):
    """Nodes by cluster and name, and what is used on them, as placement reads them.

    ``packs``: it fills one after the other. ``cache`` is for values that readers derive; it may be
    cleared.
    """

    packs: bool
    nodes: dict[str, dict[str, NodeState]]
    usage: dict[str, NodeUsage]
    cache: object | None

    def used(self, cluster: str, node: str) -> Resources:
        """What is charged to a node, with the number of pods under ``pods``; zeros left out."""
        ...

    def overcommitted(self, cluster: str) -> list[Resources]:
        """What earlier bookings lack on their nodes, and will take of others."""
        ...


@always_hashed("resync booking")
class Charge(msgspec.Struct, gc=False):
    """What one pod, delegate or booking uses of a node."""

    cluster: str
    node: str
    requests: Resources
    resync: int = 0
    booking: bool = False


class Charges(Mapping[str, Charge]):
    """All charges by key: a placement's id, or ``<cluster>/<pod uid>``. For views: slow."""

    def __init__(
        self, placed: Mapping[str, Charge], pods: UnmanagedPods, usage: Mapping[str, NodeUsage]
    ) -> None:
        self._placed = placed
        self._pods = pods
        self._usage = usage

    def __getitem__(self, key: str) -> Charge:
        if key in self._placed:
            return self._placed[key]
        cluster, _, uid = key.partition("/")
        usage = self._usage.get(cluster)
        found = self._pods.get(usage, uid) if usage is not None else None
        if found is None:
            raise KeyError(key)
        node, requests, resync, _ = found
        return Charge(cluster, node, requests, resync)

    def __iter__(self) -> Iterator[str]:
        for cluster, rows in self._pods.rows.items():
            yield from (f"{cluster}/{uid}" for uid in rows)
        yield from self._placed

    def __len__(self) -> int:
        return len(self._placed) + len(self._pods)
