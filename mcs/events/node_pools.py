"""The observations about node pools, which tell the scheduler how a cluster can scale up."""

from __future__ import annotations

from typing import Final

from mcs.events.constraints import HOSTNAME_LABEL, Requirement, Taint
from mcs.events.event import Count, Event, EventPart, Number, SinceSchema7

NODE_PROVISION_TIMEOUT_S: Final = 900
"""The time that an autoscaler gives a new machine to become a node.

It equals Karpenter's registration timeout and Cluster Autoscaler's `--max-node-provision-time`.
"""

_NEVER_CHOSEN: Final = (HOSTNAME_LABEL, "clusterset.k8s.io")
"""The endings of label keys that identify an existing node, a cluster or a set of clusters."""


class LabelChoices(EventPart, frozen=True, kw_only=True):
    """The node labels whose values an autoscaler chooses to suit the Pending pods.

    Attributes:
        prefixes: The beginnings of the keys of such labels. The empty prefix matches every key.
        requirements: The restrictions on the values. Their keys need not match a prefix.
    """

    prefixes: tuple[str, ...] = ()
    requirements: tuple[Requirement, ...] = ()

    def includes(self, key: str) -> bool:
        """Return whether the autoscaler can choose the value of a label."""
        if key.endswith(_NEVER_CHOSEN):
            return False
        return key.startswith(self.prefixes) or any(each.key == key for each in self.requirements)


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
        choices: The further labels that a new node can have, depending on the pod.
        min_priority: The lowest pod priority for which the pool scales up, or None for any.
    """

    name: str
    nodes: Count
    limit: Count = 0
    allocatable: dict[str, Count] = {}
    labels: dict[str, str] = {}
    taints: tuple[Taint, ...] = ()
    choices: SinceSchema7[LabelChoices | None] = None
    min_priority: SinceSchema7[Number | None] = None


class NodePoolGone(Event, tag="nodepool.gone", frozen=True, kw_only=True):
    """A report that a node pool has no nodes left and cannot scale up."""

    name: str
