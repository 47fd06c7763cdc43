"""The operations of plans in which claims follow their first pod (I17)."""

from enum import StrEnum

from simulator.plan_item import Item


class CreateClaim(Item, frozen=True, kw_only=True):
    """An operation that creates a claim. Without `storage_class`, it gets the default class."""

    cluster: str
    name: str
    storage_class: str = ""


class MountClaims(Item, frozen=True, kw_only=True):
    """An operation that creates a pod with claims, and deletes the pod when it has ended.

    Attributes:
        cluster: The source cluster.
        name: The name of the pod.
        claims: The names of the claims.
        milli: The CPU request, in millicores.
        run_s: How long the pod runs.
        pin: The only cluster in which the pod may run, or empty to allow all clusters.
        plain: Whether the pod is an ordinary pod instead of an elected pod.
        replacements: How often the pod is created again under its name, as in a StatefulSet.
    """

    cluster: str
    name: str
    claims: tuple[str, ...]
    milli: int = 200
    run_s: float = 0.1
    pin: str = ""
    plain: bool = False
    replacements: int = 0


class DeleteClaim(Item, frozen=True, kw_only=True):
    """An operation in which a user deletes a claim.

    Attributes:
        cluster: The source cluster.
        name: The name of the claim.
        retains: Whether the user first sets the policy of the claim's volume to Retain.
        recreates: Whether the user creates a claim with the same name as soon as possible.
        rebinds: Whether that claim names the old volume, if the volume was retained.
    """

    cluster: str
    name: str
    retains: bool = False
    recreates: bool = False
    rebinds: bool = False


class ExpandClaim(Item, frozen=True, kw_only=True):
    """An operation in which a user requests more storage for a claim, if the claim is bound."""

    cluster: str
    name: str


class DeleteGuestClaim(Item, frozen=True, kw_only=True):
    """An operation in which the administrator of a target deletes a guest claim."""

    number: int


class StorageTrouble(StrEnum):
    """A temporary state of a cluster that affects volumes."""

    FAILING_PROVISIONER = "failing-provisioner"
    # After each failure, the provisioner makes kube-scheduler choose a node again.
    RESCHEDULING_PROVISIONER = "rescheduling-provisioner"
    SLOW_PROVISIONER = "slow-provisioner"
    SLOW_CONTROLLERS = "slow-controllers"
    NO_SOURCE_CONSENT = "no-source-consent"
    NO_TARGET_CONSENT = "no-target-consent"
    LOW_LIMIT = "low-limit"
    # The agent's watch of one kind of object is delayed.
    STALE_CLAIMS = "stale-claims"
    STALE_VOLUMES = "stale-volumes"
    STALE_PODS = "stale-pods"


class DisruptStorage(Item, frozen=True, kw_only=True):
    """An operation that causes trouble for `for_s` seconds, or for the whole run if that is 0."""

    cluster: str
    trouble: StorageTrouble
    for_s: float


class InterruptAgent(Item, frozen=True, kw_only=True):
    """An operation that stops a cluster's leading agent between two steps of the volume protocol.

    Attributes:
        cluster: The cluster of the agent.
        writes: The number of writes to claims and volumes, by the agents of any cluster, after
            which the agent stops.
        pauses: Whether the agent is paused. Otherwise it is killed.
        for_s: The time until the agent continues or restarts.
    """

    cluster: str
    writes: int
    pauses: bool
    for_s: float


class DrainNode(Item, frozen=True, kw_only=True):
    """An operation that cordons a node for `for_s` seconds, and deletes the pods on that node."""

    cluster: str
    node: str
    for_s: float


class LoseLog(Item, frozen=True, kw_only=True):
    """An operation in which the whole event log is lost, and mcs starts again with an empty log."""


VolumeOperation = (
    CreateClaim
    | MountClaims
    | DeleteClaim
    | ExpandClaim
    | DeleteGuestClaim
    | DisruptStorage
    | InterruptAgent
    | DrainNode
    | LoseLog
)
