"""The plan of a simulation run: its clusters, workload and faults.

A plan is plain data. It is generated from a seed, and shrunk if its run fails. Times are in seconds
of virtual time. An item selects a pod or a node by a number, modulo the count of those that exist
at that time. This keeps the item valid when shrinking removes other items.

The class names and field names of items are data. They appear in traces and in encoded plans, and
the journal of a campaign counts faults by class name.
"""

from __future__ import annotations

from enum import Enum
from typing import Any, Final

import msgspec

from simulator.cluster_plan import ClusterPlan
from simulator.group_plan import DisruptGroup, GroupWorkload, UpdateGroup
from simulator.plan_item import Item
from simulator.timings import ORDINARY, SHORT, Timings
from simulator.volume_plan import VolumeOperation

BAD_FRAME_KINDS: Final = 9
"""Number of different kinds of `BadFrame`."""

FORGED_KINDS: Final = range(6, BAD_FRAME_KINDS)
"""The kinds of `BadFrame` that are forged from real frames in the log."""


NEVER_S: Final = 1e6
"""A time that no run reaches."""


# -- workload ------------------------------------------------------------------------------------


class Burst(Item, frozen=True, kw_only=True):
    """An operation that creates several identical pods at once.

    Attributes:
        cluster: The source cluster.
        name: The prefix of the pod names.
        count: The number of pods.
        milli: The CPU request of each pod, in millicores.
        run_s: How long each pod runs.
        exit_code: The exit code of each pod.
        pin: The only cluster in which the pods may run, or empty to allow all clusters.
        selector: Whether the pods have a node selector that no node matches.
        gate_s: How long a user's scheduling gate blocks the pods, or 0 for no gate.
        stay_s: How long the pods tolerate a node that is not ready.
        signal_s: If not 0, the pods keep running until a user annotates them after this delay.
        claim: Whether the pods mount the PersistentVolumeClaim of their source cluster.
        plain: Whether the pods are ordinary pods instead of elected pods.
        urgent: Whether the pods have a high priority and can preempt other pods.
        gpus: The number of GPUs that each pod requests.
        deadline_s: The `activeDeadlineSeconds` of each pod, or 0 for no deadline.
        node: The only node on which the pods may run, or empty to allow all nodes.
        large: Whether each pod needs a whole node, so that smaller pods could starve it (I13).
        namespace: The namespace of the pods, or empty for the namespace that all plans use.
    """

    cluster: str
    name: str
    count: int
    milli: int
    run_s: float
    exit_code: int = 0
    pin: str = ""
    selector: bool = False
    gate_s: float = 0.0
    stay_s: int = 300
    signal_s: float = 0.0
    claim: bool = False
    plain: bool = False
    urgent: bool = False
    gpus: int = 0
    deadline_s: int = 0
    node: str = ""
    large: bool = False
    namespace: str = ""


class ReplicaRule(msgspec.Struct, frozen=True, kw_only=True):
    """A `spread`, `affinity` or `anti-affinity` rule over the topology key `key`.

    The last three fields apply only to a spread constraint.
    """

    kind: str
    key: str
    preferred: bool = False
    max_skew: int = 1
    min_domains: int = 1


class Replicas(Burst, frozen=True, kw_only=True):
    """A burst of pods that have a topology rule, or that belong to a LeaderWorkerSet, or both.

    Attributes:
        rule: The rule among the pods.
        group_size: If not 0, the number of pods in each inferred group. Only the leader of each
            group has the rule.
        interval_s: The delay between the creation of two pods.
    """

    rule: ReplicaRule | None = None
    group_size: int = 0
    interval_s: float = 0.0


class PodStream(Burst, frozen=True, kw_only=True):
    """An operation that keeps `count` pods in existence, by replacing each pod that ends.

    Each pod runs for a random time between half of `run_s` and `run_s`. The stream continues in the
    recovery phase, until it is clear that no pod starves.
    """


class TeamStream(PodStream, frozen=True, kw_only=True):
    """A stream with more pods than the fleet can run, so that its team always has a backlog."""


class Gang(Burst, frozen=True, kw_only=True):
    """A burst of pods that form a pod group, which is placed completely or not at all.

    Attributes:
        size: The number of pods that must be placed together.
        spread: Whether the group may span clusters.
        late: The number of pods that are created later than the others.
        late_s: The delay before the late pods are created.
        other_milli: If not 0, the CPU request of every second pod, in millicores.
    """

    size: int
    spread: bool = False
    late: int = 0
    late_s: float = 0.0
    other_milli: int = 0


class Job(Item, frozen=True, kw_only=True):
    """An operation that acts like a Kubernetes Job, and replaces its failed and deleted pods.

    Attributes:
        cluster: The source cluster.
        name: The prefix of the pod names.
        completions: The number of elected pods that must succeed. They run in parallel.
        failures: For each completion, the number of pods that fail before a pod succeeds.
        milli: The CPU request of each pod, in millicores.
        run_s: How long each pod runs.
        size: If not 0, the pods form a pod group of this size.
    """

    cluster: str
    name: str
    completions: int
    failures: int
    milli: int
    run_s: float
    size: int = 0


class ObstacleKind(Enum):
    """A rule of a cluster that keeps a pod from starting, and that mcs cannot see in advance."""

    # The scheduler keeps the pod off the initial nodes, as it would for pod anti-affinity.
    NODES = "nodes"
    # No scheduler serves the pod's `schedulerName`.
    NO_SCHEDULER = "no-scheduler"
    # A scheduler plugin fails, so the pod gets the reason `SchedulerError`.
    SCHEDULER_ERROR = "scheduler-error"
    # An admission webhook rejects the pod.
    ADMISSION = "admission"
    # An admission webhook adds a scheduling gate that is never removed.
    GATE = "gate"
    # The kubelets cannot pull the pod's image.
    IMAGE = "image"
    # The kubelets refuse the pod permanently.
    KUBELET = "kubelet"


class Obstacle(msgspec.Struct, frozen=True):
    """An obstacle that lasts until the time `until_s`, or for the whole run if that is 0."""

    kind: ObstacleKind
    until_s: float = 0.0

    def __repr__(self) -> str:
        return self.kind.value + (f" until {self.until_s:g} s" if self.until_s else "")


class Probe(Item, frozen=True, kw_only=True):
    """An operation that creates an elected pod whose outcome the simulator predicts (I12).

    Attributes:
        cluster: The source cluster.
        name: The name of the pod, which is also its image and its label `app`.
        milli: The CPU request, in millicores.
        obstacles: What keeps the pod from starting, by cluster.
        pin: The only cluster in which the pod may run, or empty to allow all clusters.
        avoid: A cluster that the pod's node affinity excludes, or empty.
        unlisted_resource: Whether the pod requests a resource that no node lists, and that the
            schedulers of all clusters ignore.
        last_gate: Whether the pod has a scheduling gate that opens only when it is the last gate.
    """

    cluster: str
    name: str
    milli: int
    obstacles: dict[str, Obstacle] = {}
    pin: str = ""
    avoid: str = ""
    unlisted_resource: bool = False
    last_gate: bool = False

    def allows(self, cluster: str) -> bool:
        """Return whether the pod's cluster rules let it run in a cluster."""
        return self.pin in {"", cluster} and self.avoid != cluster


class DeletePod(Item, frozen=True, kw_only=True):
    """An operation in which a user deletes an elected pod."""

    number: int
    grace_s: int | None = None


class DeleteDelegate(Item, frozen=True, kw_only=True):
    """An operation in which a user deletes a delegate in its target cluster."""

    number: int
    grace_s: int | None = None


class CordonNode(Item, frozen=True, kw_only=True):
    """An operation that cordons a real node, or a `virtual` node, for `for_s` seconds."""

    cluster: str
    number: int
    for_s: float
    virtual: bool = False


class RemoveNode(Item, frozen=True, kw_only=True):
    """An operation that deletes a node, and adds a node of the same size after `for_s` seconds."""

    cluster: str
    number: int
    for_s: float


class CordonCluster(Item, frozen=True, kw_only=True):
    """An operation that runs `mcs cluster cordon`, and `uncordon` after `for_s` seconds.

    With `switches_off`, the operation switches the cluster's agent off and on instead.
    """

    cluster: str
    for_s: float
    switches_off: bool = False


class CloseNamespace(Item, frozen=True, kw_only=True):
    """An operation that makes a cluster reject delegates by disabling its namespace for a while."""

    cluster: str
    for_s: float


class BreakStarts(Item, frozen=True, kw_only=True):
    """An operation that prevents the kubelets of a cluster from starting pods for a while.

    `trouble` is a value of `mcs.testing.kubelet.PodStartFailure`, and selects how the pods fail.
    """

    cluster: str
    trouble: str
    for_s: float


class StopAgents(Item, frozen=True, kw_only=True):
    """An operation that stops a cluster's agents gracefully, and restarts them after a while."""

    cluster: str
    for_s: float


class ReleasePod(Item, frozen=True, kw_only=True):
    """An operation in which a user deletes an elected pod and immediately runs `mcs release`."""

    number: int


class OpenGate(Item, frozen=True, kw_only=True):
    """An operation in which a user removes the mcs scheduling gate, so that a pod runs locally."""

    number: int


class Upgrade(Item, frozen=True, kw_only=True):
    """A rolling upgrade, first of the schedulers and then of the agents.

    Until it is upgraded, a scheduler uses the event schema before the current schema.

    Attributes:
        for_s: The delay between the restarts of two processes.
        agents: The event schema of the agents before the upgrade, or 0 if the agents already use
            the current schema.
    """

    for_s: float
    agents: int = 0


class EnableFairSharing(Item, frozen=True, kw_only=True):
    """An operation that restarts the schedulers with fair sharing, which is off until then."""


class RemoveCluster(Item, frozen=True, kw_only=True):
    """An operation that removes an unresponsive cluster from the federation until it rejoins.

    Attributes:
        cluster: The cluster to remove.
        cut: Whether its agents are disconnected from NATS. Otherwise they are killed.
        silent_s: How long it is unresponsive before an administrator runs `mcs cluster remove`.
        for_s: The time from the removal until its agents return.
    """

    cluster: str
    cut: bool
    silent_s: float
    for_s: float


# -- faults --------------------------------------------------------------------------------------


class Kill(Item, frozen=True, kw_only=True):
    """A fault that kills a process after `calls` more requests, and restarts it after `down_s`."""

    process: str
    calls: int
    down_s: float


class Pause(Item, frozen=True, kw_only=True):
    """A fault that pauses a process for `for_s` seconds, as SIGSTOP does."""

    process: str
    for_s: float


class Partition(Item, frozen=True, kw_only=True):
    """A fault that disconnects a process, or all agents of a cluster, from NATS for a while.

    `who` is the name of the process or of the cluster.
    """

    who: str
    for_s: float


class Silence(Item, frozen=True, kw_only=True):
    """A fault that drops all traffic between a process and NATS without closing the connection.

    If the fault lasts long enough, the process detects it and closes the connection itself.
    """

    process: str
    for_s: float


class NatsDown(Item, frozen=True, kw_only=True):
    """A fault that restarts NATS, so that no process can reach it for `for_s` seconds."""

    for_s: float


class LoseTail(Item, frozen=True, kw_only=True):
    """A fault in which NATS restarts and loses a stream's last `count` acknowledged messages."""

    stream: str
    count: int
    for_s: float


class BadAppends(Item, frozen=True, kw_only=True):
    """A fault that makes `rate` percent of a process's appends to the log fail.

    A failed append is not sent, is lost, is stored without an acknowledgement, or is stored long
    after
    the process has timed out.
    """

    process: str
    for_s: float
    rate: int


class SlowDelivery(Item, frozen=True, kw_only=True):
    """A fault that delays the log messages that a process reads by up to `delay_s` seconds."""

    process: str
    for_s: float
    delay_s: float


class LossyConnection(Item, frozen=True, kw_only=True):
    """A fault that drops, duplicates or delays `rate` percent of a process's NATS messages.

    It only has an effect in runs that use the real NATS adapter.
    """

    process: str
    for_s: float
    rate: int


class BadRequests(Item, frozen=True, kw_only=True):
    """A fault that drops or duplicates `rate` percent of the requests between processes."""

    for_s: float
    rate: int


class LostRequests(Item, frozen=True, kw_only=True):
    """A fault that drops all requests of one process to other processes."""

    process: str
    for_s: float


class BadFrame(Item, frozen=True, kw_only=True):
    """A fault that stores an unreadable or forged message on a subject of `cluster`."""

    cluster: str
    kind: int


class ApiErrors(Item, frozen=True, kw_only=True):
    """A fault that makes an API server fail `rate` percent of the requests from mcs.

    A request fails with status 409, 410, 429 or 500, or with a refused connection. In addition,
    some
    responses are lost after the server has executed the request.
    """

    cluster: str
    for_s: float
    rate: int


class LateWrites(Item, frozen=True, kw_only=True):
    """A fault in which half of mcs's changes to pods and storage time out, but take effect.

    The API server executes such a request up to `delay_s` seconds after mcs has given up on it.
    """

    cluster: str
    for_s: float
    delay_s: float


class ApiDown(Item, frozen=True, kw_only=True):
    """A fault that stops a cluster's API server for `for_s` seconds."""

    cluster: str
    for_s: float


class NoPods(Item, frozen=True, kw_only=True):
    """A fault that makes every request of mcs to create a pod in a cluster fail for a while.

    If `stored` is true, the pod is created and then the connection is reset. Otherwise an admission
    webhook fails before the pod is created.
    """

    cluster: str
    for_s: float
    stored: bool


class BreakWatches(Item, frozen=True, kw_only=True):
    """A fault that ends all watches of a cluster.

    If `compact` is true, the resource versions of the watches also expire, which forces a new list.
    """

    cluster: str
    compact: bool


class StrayDecision(Item, frozen=True, kw_only=True):
    """A fault that stores a modified copy of an old decision, which is not in the digest chain."""

    number: int


class Hostile(Item, frozen=True, kw_only=True):
    """A fault in which a malicious cluster joins, sends harmful messages, and is then removed."""

    for_s: float


Administration = (
    CordonNode
    | RemoveNode
    | CordonCluster
    | CloseNamespace
    | BreakStarts
    | StopAgents
    | RemoveCluster
    | Upgrade
    | EnableFairSharing
)
Operation = (
    Burst
    | Replicas
    | PodStream
    | TeamStream
    | Gang
    | Job
    | Probe
    | GroupWorkload
    | UpdateGroup
    | DisruptGroup
    | DeletePod
    | DeleteDelegate
    | ReleasePod
    | OpenGate
    | Administration
    | VolumeOperation
)
Fault = (
    Kill
    | Pause
    | Partition
    | Silence
    | NatsDown
    | LoseTail
    | BadAppends
    | SlowDelivery
    | LossyConnection
    | BadRequests
    | LostRequests
    | BadFrame
    | ApiErrors
    | LateWrites
    | ApiDown
    | NoPods
    | BreakWatches
    | Hostile
    | StrayDecision
)


class Plan(msgspec.Struct, frozen=True, kw_only=True):
    """The complete description of a simulation run.

    Attributes:
        seed: The seed of all random generators of the run.
        clusters: The clusters of the federation.
        schedulers: The number of scheduler processes.
        lost_after_s: How long a cluster may be unresponsive before the scheduler marks it as lost.
        fault_phase_s: The time at which all faults end and recovery begins.
        workload: The operations of users and administrators.
        faults: The faults to inject.
        adapter: Whether the processes use the real NATS adapter instead of the in-memory log.
        trims: Whether the schedulers compact and trim the log every few seconds.
        summarizes: Whether the log is long and is summarized often, so that each agent starts
            from a recent compaction.
        failover: Whether a target fails just as pods are placed there.
        hidden_rules: Whether the clusters have rules that mcs does not know. All pods are then
            probes.
        score: The scoring policy of the schedulers.
        reserve_after_s: The age at which a waiting pod may reserve nodes, or 0 for never.
        full_fleet: Whether the run checks the placement rules and the queue order (I14 and I15).
        schema: If not 0, an older event schema whose decision logic the schedulers use.
        restart_after_s: The time after which a group that runs only in part restarts elsewhere.
        fair_sharing: Whether the schedulers of the current version use fair sharing.
        weights: The weights for fair sharing, by `SOURCE` or `SOURCE/NAMESPACE`.
    """

    seed: int
    clusters: tuple[ClusterPlan, ...]
    schedulers: int
    lost_after_s: int
    fault_phase_s: float
    workload: tuple[Operation, ...]
    faults: tuple[Fault, ...]
    adapter: bool = False
    trims: bool = False
    summarizes: bool = False
    failover: bool = False
    hidden_rules: bool = False
    score: str = "most-replicas"
    reserve_after_s: int = 0
    full_fleet: bool = False
    schema: int = 0
    restart_after_s: int = 45
    fair_sharing: bool = False
    weights: dict[str, int] = {}

    @property
    def extra_namespaces(self) -> list[str]:
        """The namespaces that the workload needs besides the namespace that all plans use."""
        return sorted({item.namespace for item in self.workload if isinstance(item, Burst)} - {""})

    @property
    def timings(self) -> Timings:
        """The timeouts and intervals of the run."""
        is_short = self.failover or self.hidden_rules or self.groups or self.has_volumes
        return SHORT if is_short else ORDINARY

    @property
    def has_volumes(self) -> bool:
        """Whether the clusters have storage, so that the run checks I17."""
        return any(cluster.disks for cluster in self.clusters)

    @property
    def groups(self) -> list[GroupWorkload]:
        """The workloads for which the run checks I16."""
        return [item for item in self.workload if isinstance(item, GroupWorkload)]

    @property
    def probes(self) -> list[Probe]:
        """The probes of the workload."""
        return [item for item in self.workload if isinstance(item, Probe)]

    @property
    def streams(self) -> list[PodStream]:
        """The streams of small pods in the workload, without the streams of competing teams."""
        return [item for item in self.workload if type(item) is PodStream]

    @property
    def large_jobs(self) -> list[Burst]:
        """The pods and gangs of the workload that need whole nodes."""
        return [item for item in self.workload if isinstance(item, Burst) and item.large]

    @property
    def endless_pods(self) -> list[Burst]:
        """The pods of the workload that occupy a part of a node until they are deleted."""
        return [item for item in self.workload if isinstance(item, Burst) and item.run_s >= NEVER_S]

    @property
    def loses_data(self) -> bool:
        """Whether NATS loses acknowledged messages, which the processes must report by exiting."""
        return any(isinstance(item, LoseTail) for item in self.faults)

    @property
    def unaffected_clusters(self) -> frozenset[str]:
        """The clusters that no fault targets, whose pods must therefore not be delayed (I8)."""
        affected: set[str] = set()
        for item in (*self.faults, *self.workload):
            match item:
                # mcs must tolerate these faults without delaying the pods of any cluster.
                case BadFrame() | BadRequests() | Hostile() | StrayDecision():
                    pass
                case (
                    ApiErrors()
                    | LateWrites()
                    | ApiDown()
                    | NoPods()
                    | BreakWatches()
                    | BreakStarts()
                    | StopAgents()
                    | RemoveNode()
                    | RemoveCluster()
                ):
                    affected.add(item.cluster)
                case (
                    Kill() | Pause() | Silence() | BadAppends() | SlowDelivery() | LossyConnection()
                ) if "agent" in item.process:
                    affected.add(item.process.split("-")[1])
                case (
                    Kill()
                    | Pause()
                    | Silence()
                    | BadAppends()
                    | SlowDelivery()
                    | LossyConnection()
                    | NatsDown()
                    | LoseTail()
                    | Upgrade()
                    | EnableFairSharing()
                ):
                    # A fault of a scheduler or of NATS can delay the pods of every cluster.
                    return frozenset()
                case Partition():
                    if "scheduler" in item.who:
                        return frozenset()
                    affected.add(item.who.removeprefix("agent-").split("-")[0])
                case _:
                    # The remaining operations do not delay unrelated pods.
                    pass
        return frozenset(cluster.name for cluster in self.clusters) - affected

    def replace(self, **changes: Any) -> Plan:
        """Return a copy of the plan with the given fields replaced."""
        return msgspec.structs.replace(self, **changes)
