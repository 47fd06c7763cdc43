"""The operations of a plan that create, update and disrupt pod groups."""

from enum import Enum

from simulator.plan_item import Item


class GroupWorkload(Item, frozen=True, kw_only=True):
    """An operation that creates a workload whose pods form a group, and keep running (I16).

    Attributes:
        cluster: The source cluster.
        name: The name of the workload and of its group.
        kind: `Job`, `JobSet`, `StatefulSet`, `Deployment`, `RayCluster`, or `Pod` for bare pods.
        replicas: The number of pods.
        size: The declared size of the group, or 0 if mcs has to infer the group.
        milli: The CPU request of each pod except a Ray head, in millicores.
        budget: The number of pods that a PodDisruptionBudget lets be unavailable, if there is one.
        backoff_limit: The number of failed pods that a Job tolerates.
        finishing: The number of a Job's pods that succeed after a few seconds.
        cautious: Whether a StatefulSet is `OrderedReady`, or a Deployment has `maxUnavailable: 0`.
        claim: The claim that each pod mounts, if any. `{}` stands for the pod's ordinal.
    """

    cluster: str
    name: str
    kind: str
    replicas: int
    size: int
    milli: int
    budget: int | None = None
    backoff_limit: int = 100
    finishing: int = 0
    cautious: bool = False
    claim: str = ""


class UpdateGroup(Item, frozen=True, kw_only=True):
    """An operation that scales a `GroupWorkload`, and changes its pod template if `rolls_out`."""

    name: str
    replicas: int
    size: int
    milli: int
    rolls_out: bool = True


class Disruption(Enum):
    """An event that affects a member of a group, or the member's node or cluster."""

    LOSE_NODE = "lose-node"
    PREEMPT = "preempt"
    CORDON_NODE = "cordon-node"
    DRAIN_NODE = "drain-node"
    CORDON_CLUSTER = "cordon-cluster"
    DRAIN_CLUSTER = "drain-cluster"
    LOSE_CLUSTER = "lose-cluster"
    DELETE_POD = "delete-pod"
    # The finished members are deleted, as after the removal of their node.
    CLEAN_UP = "clean-up"


class DisruptGroup(Item, frozen=True, kw_only=True):
    """An operation that disrupts the member `number` of a `GroupWorkload`.

    The disruption lasts for `for_s` seconds. If that is 0, it lasts until I16 has been checked.
    """

    name: str
    kind: Disruption
    number: int = 0
    for_s: float = 0.0
