"""The events that the active scheduler writes to DECISIONS."""

from __future__ import annotations

from enum import StrEnum
from typing import Final

from mcs.events.event import Count, Event, EventPart
from mcs.events.groups import GangFailure, GangStart, GroupRecovery
from mcs.events.observations import DelegateObserved, End
from mcs.events.summaries import FederationSummary

# Earlier releases defined this name here, so it must stay importable.
from mcs.events.summaries import KnownCluster as KnownCluster  # noqa: PLC0414


class Exclusion(StrEnum):
    """The reason why a scheduling filter rules out a cluster, or all of its nodes, for a pod.

    The values are stored in the log. Some reasons come with an `Excluded.detail`.

    Attributes:
        PINNED_ELSEWHERE: The pod is pinned to another cluster, which the detail names.
        GROUP_ELSEWHERE: The pod's group runs in another cluster, which the detail names. Without a
            detail, the pod's source is too small for the group, and so are all other clusters.
        AGENT_STOPPED: The agent has shut down, or mcs is switched off in the cluster in `detail`.
        VIRTUAL_NODE_CORDONED: The cluster's virtual node is cordoned in the pod's source.
        BACKOFF: The cluster is backed off. The detail says why the last attempt failed.
        NAMESPACE_NOT_ENABLED: The namespace is not labeled for mcs. The detail is its name.
        SOURCE_NOT_ACCEPTED: An object is closed to the pod's source. The detail is the command that
            opens it.
        MISSING_OBJECT: The cluster lacks an object. The detail is its kind and name.
        NO_RESULTS: The cluster does not accept workflow results. The detail is the namespace.
        MISSING_AT_HOME: The pod's source lacks an object, which the detail names.
        CLAIM_ELSEWHERE: The pod uses a PersistentVolumeClaim of its source, which the detail names.
        OBJECT_ELSEWHERE: The pod uses another object of its source, which the detail names.
        NOT_A_TARGET: Only the pod's source could run it, and that cluster is not a target.
        INVALID_POD: No cluster can run the pod. The detail says what is wrong with it.
        TAINT: The nodes have a taint that the pod does not tolerate. The detail is its key.
        NODE_SELECTOR: The nodes do not match the node selector. The detail is the label's key.
        POD_TOPOLOGY: A topology spread constraint, pod affinity or pod anti-affinity excludes the
            cluster. The detail is the topology key.
        REMOTE_REPLICA: The source would break a required pod affinity or anti-affinity, because its
            own scheduler cannot see a replica in another cluster. The detail is the topology key.
        TARGET_NOT_ALLOWED: The pod's namespace names its targets, and this cluster is not among
            them. The detail is the command that adds the cluster.
        NO_RELAY: The pod would use its source's Services or identity, but the cluster has no relay.
        VOLUME_ELSEWHERE: A claim of the pod belongs to another cluster. The detail names the pod's
            claims and their clusters.
        VOLUME_PENDING: A claim of the pod is getting its volume in another cluster. No pod has
            used the volume yet, so the claim can still move.
        VOLUME_UNAVAILABLE: No pod can mount a claim now. The detail names the claim and the cause.
        STORAGE_NOT_ALLOWED: The pod's namespace does not let the cluster store a new claim. The
            detail names the claim, and the command that allows it.
        STORAGE_NOT_OFFERED: The cluster offers the source no StorageClass for a new claim. The
            detail names the claim and the class.
        STORAGE_LIMIT: The new claims, which the detail names, exceed the source's storage limit.
    """

    PINNED_ELSEWHERE = "pinned-elsewhere"
    GROUP_ELSEWHERE = "group-runs-elsewhere"
    NO_SUCH_TARGET = "no-such-target-cluster"
    CLUSTER_LOST = "cluster-lost"
    CLUSTER_CORDONED = "cluster-cordoned"
    CLUSTER_REMOVED = "cluster-removed"
    AGENT_STOPPED = "agent-stopped"
    CAPACITY_UNKNOWN = "capacity-not-known-yet"
    VIRTUAL_NODE_CORDONED = "virtual-node-cordoned"
    BACKOFF = "backing-off"
    NAMESPACE_NOT_ENABLED = "namespace-not-enabled"
    SOURCE_NOT_ACCEPTED = "source-not-accepted"
    MISSING_OBJECT = "missing-object"
    NO_RESULTS = "results-not-accepted"
    MISSING_AT_HOME = "missing-in-its-own-cluster"
    CLAIM_ELSEWHERE = "claim-of-another-cluster"
    OBJECT_ELSEWHERE = "object-of-another-cluster"
    NOT_A_TARGET = "not-a-target-cluster"
    INVALID_POD = "invalid-pod"
    NO_NODES = "no-nodes"
    NODE_NOT_READY = "node-not-ready"
    NODE_CORDONED = "node-cordoned"
    TAINT = "untolerated-taint"
    NODE_SELECTOR = "unmatched-node-selector"
    NODE_AFFINITY = "unmatched-node-affinity"
    POD_TOPOLOGY = "unmatched-pod-topology"
    REMOTE_REPLICA = "conflict-with-remote-replica"
    TARGET_NOT_ALLOWED = "target-not-allowed"
    NO_RELAY = "no-relay"
    VOLUME_ELSEWHERE = "volume-in-another-cluster"
    VOLUME_PENDING = "volume-pending-in-another-cluster"
    VOLUME_UNAVAILABLE = "volume-unavailable"
    STORAGE_NOT_ALLOWED = "storage-not-allowed"
    STORAGE_NOT_OFFERED = "storage-not-offered"
    STORAGE_LIMIT = "over-storage-limit"


class TerminationCause(StrEnum):
    """The reason why a placement is withdrawn, or a proxy is evicted or released."""

    PROXY_DELETED = "proxy-deleted"
    PROXY_GONE = "proxy-gone"
    CANNOT_START = "cannot-start"
    DELEGATE_DELETED = "delegate-deleted"
    CLUSTER_REMOVED = "cluster-removed"
    OPERATOR = "operator"


class Fits(EventPart, tag="fits", tag_field="verdict", frozen=True, kw_only=True):
    """The verdict that the pod currently fits in the cluster."""


class Insufficient(EventPart, tag="insufficient", tag_field="verdict", frozen=True, kw_only=True):
    """The verdict that no eligible node has enough free capacity of the named resource.

    Attributes:
        source_limit: Whether the cause is not the nodes, but the limit that the target sets for the
            pod's source.
        exceeds_nodes: Whether the pod would not fit on any eligible node even if it were empty.
        reserved: Whether a suitable node is reserved for another pod that is ahead in the queue.
    """

    resource: str
    source_limit: bool = False
    exceeds_nodes: bool = False
    reserved: bool = False


class Excluded(
    EventPart, tag="excluded", tag_field="verdict", frozen=True, kw_only=True, order=True
):
    """The verdict that a scheduling filter rules out the cluster for the pod.

    The verdict holds until the pod or the cluster changes.

    Attributes:
        reason: The filter that excludes the cluster.
        detail: Text that depends on the reason (see `Exclusion`). `mcs verify` recomputes it byte
            for byte, so its wording must not change.
        is_firm: Whether the pod must stay out of its source for as long as this verdict holds.
            Otherwise, the agent lets the pod start there after a time limit.
    """

    reason: Exclusion
    detail: str = ""
    is_firm: bool = False

    @property
    def is_switched_off(self) -> bool:
        """Whether the cause is that mcs is switched off in the cluster that `detail` names."""
        return self.reason is Exclusion.AGENT_STOPPED and bool(self.detail)


class GroupTooLarge(
    EventPart, tag="group-too-large", tag_field="verdict", frozen=True, kw_only=True
):
    """The verdict that the pod fits in the cluster, but its whole group does not.

    `reserved` has the same meaning as in `Insufficient`.
    """

    reserved: bool = False


Verdict = Fits | Insufficient | Excluded | GroupTooLarge


class GroupIncomplete(EventPart, tag="incomplete", tag_field="verdict", frozen=True, kw_only=True):
    """The verdict that a pod group cannot be placed, because it has too few members so far.

    Fewer than `size` members are waiting or placed.
    """

    size: Count


class GroupExceedsCycleBudget(
    EventPart, tag="beyond-budget", tag_field="verdict", frozen=True, kw_only=True
):
    """The verdict that a pod group needs more decisions than one cycle is allowed to write."""


GroupVerdict = GroupIncomplete | GroupExceedsCycleBudget


class Policy(EventPart, frozen=True, kw_only=True):
    """The settings of the scheduler, which are recorded in the log when they take effect.

    Durations are in log time unless noted otherwise. The defaults here are the values that a stored
    policy has if it omits a field, so they never change. A new scheduler uses `DEFAULT_POLICY`.

    Attributes:
        score: The scoring policy (see `mcs.decisions.policies.registry`).
        lost_after_s: The time without heartbeats after which a cluster is lost.
        stuck_after_s: The time after which a pod whose delegate cannot start is moved.
        grow_after_s: The time that a pod waits for free capacity before a cluster may scale up for
            it.
        grow_within_s: The replacement of `stuck_after_s` for a delegate that needs a new node.
        backoff_s: The first back-off before a cluster that failed a pod gets that pod again.
        backoff_max_s: The longest back-off.
        max_gap_s: The most that a gap between two messages adds to log time.
        cycle_bytes: The size limit for the decisions of one cycle.
        cycle_frames: The most frames that one cycle may write.
        compact_every_s: The interval of compactions by the NATS server's clock, or 0 for never.
        summary_messages: The least number of messages between two summaries of the federation.
            Twice as many events about pods must lie between two extra compactions.
        reserve_after_s: The age, by the NATS server's clock, at which a waiting pod may reserve
            nodes, or 0 for never.
        restart_after_s: The time after which a pod group that runs only in part restarts in a
            cluster that fits the whole group, or 0 for never.
        fair_sharing: Whether freed capacity goes to the team with the smallest share. Otherwise,
            the queue is ordered only by priority and age.
        weights: The weights for fair sharing, by `SOURCE` or `SOURCE/NAMESPACE`. The default is 1.
    """

    score: str = "most-replicas"
    lost_after_s: Count = 40
    stuck_after_s: Count = 30
    grow_after_s: Count = 0
    grow_within_s: Count = 600
    backoff_s: Count = 10
    backoff_max_s: Count = 300
    max_gap_s: Count = 5
    cycle_bytes: Count = 4 * 1024 * 1024
    cycle_frames: Count = 256
    compact_every_s: Count = 86_400
    summary_messages: Count = 400
    reserve_after_s: Count = 0
    # This exceeds `lost_after_s`, so that a dead cluster counts as lost before its groups restart.
    restart_after_s: Count = 45
    fair_sharing: bool = False
    weights: dict[str, Count] = {}


DEFAULT_POLICY: Final = Policy(score="auto", reserve_after_s=1800)
"""The policy of a scheduler that is started without options."""


class SchedulerClaimed(Event, tag="scheduler.claimed", frozen=True, kw_only=True):
    """The decision by which a scheduler becomes the active one.

    The `id` is random, so that the scheduler can recognize its own claim in the log.
    """

    term: Count
    id: str
    version: str = ""


class SchedulerHeartbeat(Event, tag="scheduler.heartbeat", frozen=True, kw_only=True):
    """A sign of life from the active scheduler, written when it has nothing to decide.

    It records that the scheduler has read the observations up to the frame's `based_on`. A
    heartbeat with a `summary` can share its cycle with other decisions.
    """

    summary: FederationSummary | None = None


class PolicyActivated(Event, tag="policy.activated", frozen=True, kw_only=True):
    """The decision that puts a policy and a version of the scheduling logic into effect.

    Both apply from this cycle on. `rules` is the version of the logic. Agents may then write events
    up to the version `schema`.
    """

    rules: Count
    schema: Count
    version: str
    policy: Policy


class ProxyDecision(Event, frozen=True, kw_only=True):
    """The base class of decisions about a proxy in the cluster `source`."""

    uid: str
    source: str
    namespace: str
    name: str


class PlacementDecision(Event, frozen=True, kw_only=True):
    """The base class of decisions about a placement.

    Attributes:
        placement: The id of the placement.
        uid: The UID of the proxy.
        source: The cluster of the proxy.
        target: The cluster of the delegate.
        namespace: The namespace of both pods.
        name: The name of the proxy.
        delegate: The name of the delegate.
    """

    placement: str
    uid: str
    source: str
    target: str
    namespace: str
    name: str
    delegate: str


class PodPlaced(PlacementDecision, tag="pod.placed", frozen=True, kw_only=True):
    """The decision to create a proxy's delegate in the cluster `target`.

    Attributes:
        digest: The digest of the user's pod, which the target fetches from the source.
        node: The node on which the requests are booked until the delegate is bound. It is empty for
            a group member that fits nowhere, and waits for a node in its source.
        requests: The resource requests of the pod.
        victims: The lower-priority pods that the target's kube-scheduler has to preempt on that
            node. Pods of mcs are listed by placement id, and other pods by UID.
        gang: The start of the pod's gang, if the pod is one of the members that start together.
        already_bound: Whether the source's own scheduler had bound the pod to `node`, so that the
            decision only records that fact.
        uses_source_services: Whether the source has opened Services to the delegate.
        uses_source_identity: Whether the delegate gets tokens of its ServiceAccount in the source.
        prefers_node: Whether the target's kube-scheduler should prefer `node` to other nodes.
        avoids: The target's nodes that are reserved for other pods, and that this pod must not use.
        claims: The names of the pod's claims for which the delegate mounts a guest claim.
        claim_uids: The UIDs of those claims in the source. Unknown UIDs are omitted.
        user: The user who created the pod, according to its source.
    """

    digest: str
    node: str
    requests: dict[str, Count] = {}
    victims: tuple[str, ...] = ()
    gang: GangStart | None = None
    already_bound: bool = False
    uses_source_services: bool = False
    uses_source_identity: bool = False
    prefers_node: bool = False
    avoids: tuple[str, ...] = ()
    claims: tuple[str, ...] = ()
    claim_uids: tuple[str, ...] = ()
    user: str = ""

    @property
    def in_place(self) -> bool:
        """Whether the pod runs locally as its own delegate, so that no second pod is created."""
        return (self.source, self.name) == (self.target, self.delegate)


class PodDeferred(ProxyDecision, tag="pod.deferred", frozen=True, kw_only=True):
    """The decision that a pod waits, because no cluster can currently run it.

    Attributes:
        reasons: The verdict for each cluster.
        group: The reason why the pod's group cannot be placed in any cluster, if that is the cause.
        equivalence_class: If set, the reasons also apply to all other waiting pods whose last
            deferral had the same value.
        recovery: The progress of the pod's group, if that group runs only in part.
        is_restated: Whether a compaction only repeats the pod's last deferral.
    """

    reasons: dict[str, Verdict] = {}
    group: GroupVerdict | None = None
    equivalence_class: str = ""
    recovery: GroupRecovery | None = None
    is_restated: bool = False


class GroupChanged(ProxyDecision, tag="group.changed", frozen=True, kw_only=True):
    """The decision on how to proceed with a pod group that runs only in part.

    The event names a member that cannot start, is due for eviction, or was in an earlier decision.

    Attributes:
        group: The name of the group.
        run: The number of the group's run.
        recovery: The group's new state, or None if the group no longer runs in part.
    """

    group: str
    run: Count = 0
    recovery: GroupRecovery | None = None


class ReservedNode(EventPart, frozen=True, kw_only=True):
    """A node on which the requests of one or more waiting pods are reserved.

    `requests` is the sum over those pods, and includes their number as `pods`.
    """

    cluster: str
    name: str
    requests: dict[str, Count]


class NodesReserved(ProxyDecision, tag="nodes.reserved", frozen=True, kw_only=True):
    """The decision to keep capacity free on some nodes for a pod that has waited too long.

    For a gang, the pod is the first waiting member. The decision replaces the pod's previous
    reservation. It applies to the pods that are behind this pod in the queue. All times are Unix
    seconds by the NATS server's clock.

    Attributes:
        nodes: The reserved nodes.
        shortfall: A measure of the reserved capacity that other pods were still using. The value
            falls as those pods end.
        review_at_s: The time of the next review. If `shortfall` has not fallen by then, the
            reservation counts as stalled.
        start_by_s: The time by which enough pods on the nodes will have reached their deadlines for
            the waiting pod to fit, or 0 if that time is not known.
        stalls: How often the pod's earlier reservations have stalled.
        stalled_nodes: The cluster and name of each node for which the pod has waited in vain.
        position: With fair sharing, the place among all reservations. A lower value comes first.
        is_exempt: Whether the reservation begins although a team with a smaller share is waiting.
        since_s: The time since which the pod has held a reservation without interruption.
        backfill_until_s: The time until which older pods are expected to block the nodes, or 0.
            Pods that are expected to end by then may use the nodes.
        awaited: The cluster and the placement ID or UID of the pod that determines that time.
    """

    nodes: tuple[ReservedNode, ...]
    shortfall: Count
    review_at_s: Count
    start_by_s: Count = 0
    position: Count = 0
    is_exempt: bool = False
    stalls: Count = 0
    stalled_nodes: tuple[tuple[str, str], ...] = ()
    since_s: Count = 0
    backfill_until_s: Count = 0
    awaited: tuple[str, str] | None = None


class ReleaseCause(StrEnum):
    """The reason why a pod's reservation of nodes ends.

    Attributes:
        STARTED: The pod was placed, and no longer needs the reservation.
        NOT_WAITING: The pod was deleted or gated, or its source is unavailable.
        STALLED: No pod ended on the nodes for a long time, and there are no other nodes to try.
        UNAVAILABLE: The pod cannot use the nodes anymore, or a pod ahead of it needs them.
        DISABLED: The policy allows no reservations.
    """

    STARTED = "started"
    NOT_WAITING = "not-waiting"
    STALLED = "stalled"
    UNAVAILABLE = "unavailable"
    DISABLED = "disabled"


class NodesReleased(ProxyDecision, tag="nodes.released", frozen=True, kw_only=True):
    """The decision to end a pod's reservation of nodes.

    Attributes:
        retry_at_s: After a stall, the Unix time from which the pod may reserve nodes again.
        stalls: How often the pod's reservations have stalled, if the pod still waits.
        stalled_nodes: The nodes that the pod's next reservation should not try again.
        paused_nodes: After a stall, the released nodes, which are left to the pods that fit now.
        paused_until_s: The Unix time until which no pod behind this pod may reserve those nodes.
        long_lived_by_s: After a stall, the latest start time of the pods for which this pod will
            not drain nodes again.
    """

    reason: ReleaseCause
    retry_at_s: Count = 0
    stalls: Count = 0
    stalled_nodes: tuple[tuple[str, str], ...] = ()
    paused_nodes: tuple[tuple[str, str], ...] = ()
    paused_until_s: Count = 0
    long_lived_by_s: Count = 0


class PlacementWithdrawn(PlacementDecision, tag="placement.withdrawn", frozen=True, kw_only=True):
    """The decision to delete a placement's delegate, or not to create it.

    Attributes:
        reason: The cause of the withdrawal.
        grace_s: The grace period of the deletion, or None for the pod's own.
        unstarted_only: Whether the withdrawal applies only if the delegate has not started.
        node: For a local pod whose agent cannot hold it, the virtual node to bind the pod to.
            Without a node, a withdrawn local pod becomes a waiting proxy again.
        gang_failure: The reason, if the pod is withdrawn because its gang cannot start as a whole.
        is_revoked: Whether the placement ends without a report of its target, because the source
            has never sent the pod's manifest there.
    """

    reason: TerminationCause
    grace_s: Count | None = None
    unstarted_only: bool = False
    node: str = ""
    gang_failure: GangFailure | None = None
    is_revoked: bool = False


class DelegateUpdated(PlacementDecision, tag="delegate.updated", frozen=True, kw_only=True):
    """The decision to apply a change of the proxy to its delegate.

    `digest` identifies the user's pod after the change.
    """

    digest: str


class ProxyEvicted(ProxyDecision, tag="proxy.evicted", frozen=True, kw_only=True):
    """The decision to delete a proxy because its delegate was deleted or cannot be removed.

    The proxy's controller can then replace it.
    """

    placement: str
    reason: TerminationCause


class ProxyReleased(ProxyDecision, tag="proxy.released", frozen=True, kw_only=True):
    """The decision to remove a proxy's finalizer.

    Either no delegate is left, or an operator chose not to wait for it. `placement` is the proxy's
    last placement, if it had one.
    """

    placement: str = ""
    target: str = ""
    reason: TerminationCause


class ClusterLost(Event, tag="cluster.lost", frozen=True, kw_only=True):
    """The decision that a cluster is lost, because its heartbeats stopped."""

    cluster: str


class ClusterRecovered(Event, tag="cluster.recovered", frozen=True, kw_only=True):
    """The decision that a lost cluster is available again, because its agent reports again."""

    cluster: str


class ClusterRemoved(Event, tag="cluster.removed", frozen=True, kw_only=True):
    """The decision to remove a cluster on an operator's command, which ends its epoch."""

    cluster: str


class CompactionStarted(Event, tag="compaction.started", frozen=True, kw_only=True):
    """The event that starts a compaction. The log can later be trimmed up to this event.

    From here on, the scheduler restates everything that is still needed of earlier events.

    Attributes:
        clusters: All known clusters.
        schema: The schema version that agents may write.
        erased_by: The operator who requested that all earlier events be erased. It is empty if they
            are retained for a while.
        grow_after_s: The policy's setting of that name, which agents need too.
        fair_sharing: The value of `Policy.fair_sharing`, which agents need too.
        is_extra: Whether the compaction only shortens the start of agents. It then has no base
            snapshot, so the log is never trimmed up to it.
    """

    clusters: tuple[KnownCluster, ...] = ()
    schema: Count
    erased_by: str = ""
    grow_after_s: Count = 0
    fair_sharing: bool = False
    is_extra: bool = False


class PlacementRestated(PlacementDecision, tag="placement.restated", frozen=True, kw_only=True):
    """A summary of all earlier events about a placement, written during a compaction.

    The fields mirror those of `mcs.projections.placement.Placement`. `decided` is the sequence of
    the original decision, and `node` is the virtual node of its withdrawal, if any. `booked_node`
    is the `node` of the original decision.
    """

    decided: Count
    stage: Count = 0
    intent: Count = 0
    digest: str
    reason: str = ""
    message: str = ""
    grace_s: Count | None = None
    node: str = ""
    seen: DelegateObserved | None = None
    started: bool = False
    deleting: bool = False
    evicted: bool = False
    end: End | None = None
    gang: GangStart | None = None
    gang_failure: GangFailure | None = None
    uses_source_services: bool = False
    uses_source_identity: bool = False
    preferred_node: str = ""
    avoids: tuple[str, ...] = ()
    is_revoked: bool = False
    claims: tuple[str, ...] = ()
    claim_uids: tuple[str, ...] = ()
    booked_node: str = ""
    requests: dict[str, Count] = {}


class CompactionCompleted(Event, tag="compaction.completed", frozen=True, kw_only=True):
    """The event that ends a compaction, after which older decisions are not needed.

    `started` is the sequence at which the compaction began. Readers need no decision before it.
    """

    started: Count


Decision = (
    SchedulerClaimed
    | SchedulerHeartbeat
    | PolicyActivated
    | PodPlaced
    | PodDeferred
    | GroupChanged
    | NodesReserved
    | NodesReleased
    | PlacementWithdrawn
    | DelegateUpdated
    | ProxyEvicted
    | ProxyReleased
    | ClusterLost
    | ClusterRecovered
    | ClusterRemoved
    | CompactionStarted
    | PlacementRestated
    | CompactionCompleted
)
"""The union of all events in DECISIONS."""


# Earlier releases used these names, which must stay importable.
BeyondBudget = GroupExceedsCycleBudget
Cause = TerminationCause
Incomplete = GroupIncomplete
