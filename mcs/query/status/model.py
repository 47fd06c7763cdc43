"""The status model: clusters, and running, waiting and stuck pods.

`FederationStatus` is what `mcs status` prints as tables or as JSON. The web UI and the live view
redraw many times a second, so they call only the functions for the parts that they show.

The field names of the structs are JSON keys.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping
from types import MappingProxyType
from typing import Final

import msgspec
from msgspec.structs import replace

from mcs.decisions.explanation import TrialCycle
from mcs.events.checkpoints import Checkpoint
from mcs.events.decisions import Policy, Verdict
from mcs.events.forecasts import Forecast
from mcs.projections.idle_reservations import list_idle_accelerators
from mcs.projections.membership import ClusterMember
from mcs.projections.proxy import Proxy
from mcs.projections.state import SkippedEventStatistics, State
from mcs.quantities import Resources, add, sum_amounts
from mcs.query.listings.accelerators import AcceleratorCapacity, sum_accelerators
from mcs.query.listings.clusters import (
    REMOVED_STATES,
    ClusterRow,
    ResourceSummary,
    describe_cluster_states,
    list_clusters,
    sum_resources,
)
from mcs.query.listings.node_capacity import read_cluster_nodes
from mcs.query.listings.pending import create_pending_summarizer, list_waiting_proxies
from mcs.query.listings.pods import (
    PodFilter,
    PodStatus,
    count_pods_by_status,
    count_unhealthy_pods,
    list_pods,
)
from mcs.query.status.reservations import ReservationStatus, summarize_reservations
from mcs.query.status.stuck_pods import StuckPodOrAgent, find_stuck_pods_and_agents
from mcs.query.status.teams import TeamStatus, summarize_teams
from mcs.settings import TARGET
from mcs.text.amounts import format_iso_time
from mcs.text.cluster_verdicts import explain_verdicts
from mcs.text.styled_text import to_plain_text
from mcs.text.weights import list_weight_warnings

SCHEDULER_INACTIVE_AFTER_S: Final = 10.0
"""The time without a decision after which no scheduler is considered active.

An active scheduler appends at least every five seconds.
"""
MAX_WAITING: Final = 20
"""The number of waiting pods that get a forecast."""
MAX_EXPLAINED: Final = 1000
"""The number of waiting pods that get current verdicts. The rest show their last deferral."""


class StatusFilter(msgspec.Struct, frozen=True, kw_only=True):
    """The part of the federation that a status covers. An empty field selects everything.

    Attributes:
        namespace: The namespace of the pods.
        cluster: The only cluster to show, with the pods that are placed in it. Pods that wait have
            no cluster yet, so this field does not apply to them.
    """

    namespace: str = ""
    cluster: str = ""

    def includes(self, namespace: str, *clusters: str) -> bool:
        """Return whether a pod is covered, given its namespace and its clusters, if it has any."""
        has_cluster = not self.cluster or not clusters or self.cluster in clusters
        return has_cluster and self.namespace in {"", namespace}


_EVERYTHING: Final = StatusFilter()


class MemberClusterStatus(msgspec.Struct, frozen=True, kw_only=True):
    """The status of one cluster, as its agent last reported it.

    Attributes:
        states: The cluster's problems, or only `ok`.
        nodes: The number of nodes.
        ready: The number of nodes that are ready.
        free: The unused CPU, memory and accelerators of the nodes that are ready and not cordoned.
        total: The allocatable CPU, memory and accelerators of all nodes.
        heard_s: The seconds since the last message of the cluster's agent.
        kubernetes: The version of the API server.
        row: The cluster as `mcs get clusters` lists it. Unlike the other fields, the row has no
            ready nodes and no free capacity if the cluster is lost. Only `build_status` sets this
            field, and not for a removed cluster.
    """

    name: str
    roles: tuple[str, ...]
    states: tuple[str, ...]
    nodes: int
    ready: int
    free: dict[str, int]
    total: dict[str, int]
    heard_s: float
    kubernetes: str
    epoch: int
    row: ClusterRow | None = None

    @property
    def is_removed(self) -> bool:
        """Whether an operator has removed the cluster from the federation."""
        return self.states == REMOVED_STATES


class WaitingPod(msgspec.Struct, frozen=True, kw_only=True):
    """An elected pod that is not placed yet.

    Attributes:
        created: The pod's creationTimestamp.
        gates: The scheduling gates that still block the pod.
        reasons: Each cluster's verdict on the pod, as text.
        verdicts: Each cluster's verdict on the pod, as data.
        forecast: The expected start. Only the first pods in the queue have a forecast.
        summary: The main reason why the pod waits, in one line.
    """

    source: str
    namespace: str
    name: str
    uid: str
    created: str
    requests: dict[str, int]
    priority: int
    gates: tuple[str, ...]
    reasons: dict[str, str]
    verdicts: dict[str, Verdict]
    forecast: Forecast | None = None
    summary: str = ""


class RunningPods(msgspec.Struct, frozen=True, kw_only=True):
    """The number of placed, unfinished pods from one source in one target.

    The pods are also counted by phase.
    """

    source: str
    target: str
    count: int
    phases: dict[str, int]


class SchedulerStatus(msgspec.Struct, frozen=True, kw_only=True):
    """The status of the scheduler, as its decisions show it.

    Attributes:
        rules: The version of the scheduling rules.
        silent_s: The seconds since the last decision, or None if there is no decision yet.
    """

    term: int
    cycle: int
    rules: int
    policy: Policy
    silent_s: float | None

    @property
    def active(self) -> bool:
        """Whether a scheduler is active."""
        return self.silent_s is not None and self.silent_s < SCHEDULER_INACTIVE_AFTER_S


class FederationStatus(msgspec.Struct, frozen=True, kw_only=True):
    """The status of a federation at one position in the log, as `mcs status` prints it.

    Attributes:
        skipped: The events and frames that were skipped, by reason.
        observation: The sequence of the last folded observation.
        decision: The sequence of the last folded decision.
        digest: The digest of the state.
        checkpoint: The checkpoint of the position, for `mcs verify --expect`.
        behind_s: The age of the state in seconds.
        reservations: The nodes that are reserved for waiting pods.
        time: The RFC 3339 time that the status describes.
        resources: The supply of each resource and the demand for it, scarcest resource first.
        statuses: The number of elected pods with each status.
        teams: The share of each source and namespace, which always refers to the whole fleet.
        idle_reserved: The reserved accelerators that no pod uses.
        warnings: Sentences about weights that have no effect.
        accelerators: The accelerators of all clusters, by model.
        unhealthy: The number of Running pods with each problem, such as `CrashLoopBackOff`.
    """

    clusters: tuple[MemberClusterStatus, ...]
    waiting: tuple[WaitingPod, ...]
    running: tuple[RunningPods, ...]
    stuck: tuple[StuckPodOrAgent, ...]
    skipped: dict[str, SkippedEventStatistics]
    scheduler: SchedulerStatus
    observation: int
    decision: int
    digest: str
    checkpoint: str
    behind_s: float
    reservations: tuple[ReservationStatus, ...] = ()
    time: str = ""
    resources: tuple[ResourceSummary, ...] = ()
    statuses: dict[PodStatus, int] = {}
    teams: tuple[TeamStatus, ...] = ()
    idle_reserved: Resources = {}
    warnings: tuple[str, ...] = ()
    accelerators: tuple[AcceleratorCapacity, ...] = ()
    unhealthy: dict[str, int] = {}


def build_status(
    state: State,
    *,
    now_s: float,
    decided_ns: int = 0,
    forecasts: Mapping[str, Forecast] = MappingProxyType({}),
    wanted: StatusFilter = _EVERYTHING,
    max_explained: int = MAX_EXPLAINED,
) -> FederationStatus:
    """Build the federation status that `mcs status` shows from the scheduler's state.

    Args:
        state: The state to describe.
        now_s: The Unix time to which ages refer.
        decided_ns: The Unix time of the last decision in the state, or 0 if there is none.
        forecasts: The forecasts for waiting pods, by uid.
        wanted: The part of the federation to describe.
        max_explained: The number of waiting pods that get current verdicts, which takes time.
    """
    behind_s = max(0.0, now_s - state.now_ns / 1e9) if state.now_ns else 0.0
    rows = {row.name: row for row in list_clusters(state) if wanted.cluster in {"", row.name}}
    reservations = (
        each
        for each in state.node_reservations.values()
        if wanted.includes(each.namespace, *(node.cluster for node in each.nodes))
    )
    return FederationStatus(
        clusters=tuple(
            replace(each, row=rows.get(each.name))
            for each in summarize_clusters(state, behind_s=behind_s)
            if wanted.cluster in {"", each.name}
        ),
        waiting=_build_waiting_pods(state, forecasts, wanted, max_explained),
        running=count_running_pods(state, wanted),
        stuck=tuple(
            each
            for each in find_stuck_pods_and_agents(state)
            if wanted.includes(each.namespace, each.cluster)
        ),
        skipped=dict(sorted(state.skipped.items())),
        scheduler=SchedulerStatus(
            term=state.term,
            cycle=state.cycle,
            rules=state.rules,
            policy=state.policy,
            silent_s=max(0.0, now_s - decided_ns / 1e9) if decided_ns else None,
        ),
        observation=state.observed.sequence,
        decision=state.decided.sequence,
        digest=state.digest(),
        checkpoint=str(Checkpoint(decided=state.decided, observed=state.observed)),
        behind_s=behind_s,
        reservations=summarize_reservations(state, reservations),
        time=format_iso_time(round(now_s * 1000) * 1_000_000),
        resources=tuple(sum_resources(state, list(rows.values()))) if rows else (),
        statuses=_count_pods_by_status(state, wanted),
        teams=summarize_teams(state, wanted.namespace),
        idle_reserved=sum_idle_reserved(state, wanted),
        warnings=tuple(list_weight_warnings(state)),
        accelerators=sum_accelerators(each for row in rows.values() for each in row.accelerators),
        unhealthy=count_unhealthy_pods(state, wanted.namespace, wanted.cluster),
    )


def sum_idle_reserved(state: State, wanted: StatusFilter = _EVERYTHING) -> Resources:
    """Sum the reserved accelerators that no pod uses."""
    return sum_amounts(
        {each.resource: each.amount}
        for each in list_idle_accelerators(state)
        if wanted.includes(each.namespace, each.cluster)
    )


def _count_pods_by_status(state: State, wanted: StatusFilter) -> dict[PodStatus, int]:
    if wanted == _EVERYTHING:
        return count_pods_by_status(state)
    rows = list_pods(state, PodFilter(namespace=wanted.namespace))
    counts = Counter(
        row.status for row in rows if not row.cluster or wanted.cluster in {"", row.cluster}
    )
    return {status: counts[status] for status in PodStatus if status in counts}


def summarize_clusters(state: State, *, behind_s: float = 0.0) -> tuple[MemberClusterStatus, ...]:
    """Return the status of each cluster, sorted by name.

    `behind_s` is the age of the state, which is added to the time since each cluster was last seen.
    """
    members = state.membership.members
    return tuple(_summarize_cluster(state, members[name], behind_s) for name in sorted(members))


def _summarize_cluster(state: State, member: ClusterMember, behind_s: float) -> MemberClusterStatus:
    nodes = read_cluster_nodes(state, member.name)
    return MemberClusterStatus(
        name=member.name,
        roles=member.roles,
        states=describe_cluster_states(state, member),
        nodes=len(nodes.names),
        ready=nodes.ready_node_count,
        free=dict(nodes.free),
        total=dict(nodes.allocatable),
        heard_s=(state.elapsed_ms - member.last_seen_ms) / 1000 + behind_s,
        kubernetes=member.version,
        epoch=member.epoch,
    )


def count_deferred_pods(state: State) -> int:
    """Count the waiting pods that the scheduler has tried to place.

    The timeline shows this number. It leaves out new pods, because most of them are placed at once.
    """
    proxies = state.backlog.proxies
    return sum(proxies[uid].deferred is not None for _, _, uid in state.backlog.queue.waiting)


def sum_target_capacity(state: State) -> Resources:
    """Sum the allocatable resources of reachable targets, plus what autoscalers can add."""
    total: Resources = {}
    for member in state.membership.members.values():
        if TARGET in member.roles and not (member.lost or member.removed):
            total = add(total, add(member.heartbeat.allocatable, member.heartbeat.growth))
    return total


def _build_waiting_pods(
    state: State, forecasts: Mapping[str, Forecast], wanted: StatusFilter, max_explained: int
) -> tuple[WaitingPod, ...]:
    trial = TrialCycle(state)
    summarize = create_pending_summarizer(state)
    proxies = (each for each in list_waiting_proxies(state) if wanted.includes(each.namespace))
    rows = []
    for number, proxy in enumerate(proxies):
        verdicts: dict[str, Verdict] = state.backlog.get_recorded_verdicts(proxy)
        reasons: dict[str, str] = {}
        if number < max_explained and not proxy.blocking_scheduling_gates:
            explained = explain_verdicts(trial, proxy)
            verdicts = {row.cluster: row.verdict for row in explained}
            reasons = {row.cluster: to_plain_text(row.words) for row in explained}
        row = _build_waiting_pod(proxy, reasons, verdicts)
        rows.append(replace(row, forecast=forecasts.get(proxy.uid), summary=summarize(proxy)))
    return tuple(rows)


def _build_waiting_pod(
    proxy: Proxy, reasons: dict[str, str], verdicts: dict[str, Verdict]
) -> WaitingPod:
    return WaitingPod(
        source=proxy.source,
        namespace=proxy.namespace,
        name=proxy.name,
        uid=proxy.uid,
        created=proxy.created,
        requests=proxy.requests,
        priority=proxy.priority,
        gates=proxy.blocking_scheduling_gates,
        reasons=reasons,
        verdicts=verdicts,
    )


def count_running_pods(state: State, wanted: StatusFilter = _EVERYTHING) -> tuple[RunningPods, ...]:
    """Count the pods that are placed and have not ended, by source and target."""
    phases: dict[tuple[str, str], dict[str, int]] = {}
    for placement in state.ledger.placements.values():
        # A delegate that the kubelet rejected is in the Failed phase, but its placement holds
        # capacity until the delegate is deleted. Check the phase too, so that such a pod is not
        # counted as running.
        is_running = placement.holds_capacity and not placement.phase.ended
        if is_running and wanted.includes(placement.namespace, placement.target):
            row = phases.setdefault((placement.source, placement.target), {})
            row[placement.phase] = row.get(placement.phase, 0) + 1
    return tuple(
        RunningPods(source=source, target=target, count=sum(row.values()), phases=row)
        for (source, target), row in sorted(phases.items())
    )
