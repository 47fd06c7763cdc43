"""The observations about node pools, which tell the scheduler how a cluster can scale up."""

from __future__ import annotations

from typing import Final

from mcs.events.constraints import Taint
from mcs.events.event import Count, Event

NODE_PROVISION_TIMEOUT_S: Final = 900
"""The time that an autoscaler gives a new machine to become a node.

It equals Karpenter's registration timeout and Cluster Autoscaler's `--max-node-provision-time`.
"""


class NodePoolObserved(Event, tag="nodepool.observed", frozen=True, kw_only=True):
    """A report of a node pool's size, and of the nodes that an autoscaler can add to it.

    Attributes:
        name: The name of the pool.
        nodes: The current number of nodes.
        limit: The maximum number of nodes. With 0, new nodes can have any size, and `allocatable`
            is the total that can be added.
        allocatable: The allocatable resources of a new node. It is empty if the pool cannot scale
            up.
        labels: The labels of a new node.
        taints: The taints of a new node.
    """

    name: str
    nodes: Count
    limit: Count = 0
    allocatable: dict[str, Count] = {}
    labels: dict[str, str] = {}
    taints: tuple[Taint, ...] = ()


class NodePoolGone(Event, tag="nodepool.gone", frozen=True, kw_only=True):
    """A report that a node pool has no nodes left and cannot scale up."""

    name: str
