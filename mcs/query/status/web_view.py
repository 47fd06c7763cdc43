"""The data that the web UI displays: the status of the federation at one point in time.

The field names of the structs are JSON keys. Amounts are millicores and bytes.
"""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Mapping, Sequence
from typing import Final

import msgspec

from mcs.lifecycle.reason_text import format_verdict
from mcs.projections.placement import Placement, PlacementStage
from mcs.projections.proxy import Proxy
from mcs.projections.state import State
from mcs.quantities import CPU, MEMORY, Resources, sum_amounts
from mcs.query.listings.accelerators import AcceleratorCapacity, sum_accelerators
from mcs.query.listings.clusters import (
    ClusterRow,
    ResourceSummary,
    describe_cluster_states,
    list_clusters,
    sum_resources,
)
from mcs.query.listings.node_capacity import (
    NodeGroupCpuUsage,
    find_elected_pod_cpu_usage,
    read_available_nodes,
)
from mcs.query.listings.pending import PendingGroup, group_pending_pods
from mcs.query.listings.pods import PodStatus, count_pods_by_status, count_unhealthy_pods
from mcs.query.status.model import count_running_pods, sum_idle_reserved
from mcs.query.status.teams import TeamStatus, select_teams, summarize_teams
from mcs.text.decision_text import describe_deferral_reasons
from mcs.text.oversized_requests import correct_older_verdicts
from mcs.text.styled_text import to_plain_text
from mcs.text.weights import list_weight_warnings

MAX_NODE_CELLS: Final = 3000
"""The number of node cells for all clusters together. With more nodes, several share a cell."""
_MAX_LISTED_PODS: Final = 50
_MAX_TEAMS: Final = 200
_MAX_ALLOCATIONS: Final = 100
# When the web UI shows why a pod is waiting, it lists the clusters by name. If there are more
# clusters than this limit, the names are left out.
_MAX_NAMED_CLUSTERS: Final = 4


class PodIdentity(msgspec.Struct, frozen=True, order=True):
    """The identity of an elected pod. `since` is its creationTimestamp."""

    source: str
    namespace: str
    name: str
    uid: str
    since: str


class WebUiClusterView(msgspec.Struct, frozen=True, kw_only=True):
    """The status and the nodes of a cluster.

    It has no ages, because browsers receive a cluster again whenever one of its fields changes.

    Attributes:
        whole: The allocatable CPU.
        free: The CPU that is available to new pods.
        pods: The number of elected pods, by source cluster.
        cells: The nodes, in groups if the federation has more than `MAX_NODE_CELLS` of them.
        row: The cluster as `mcs get clusters` lists it, with the amounts of all resources.
    """

    name: str
    states: tuple[str, ...]
    nodes: int
    ready: int
    whole: int
    free: int
    pods: dict[str, int]
    cells: tuple[NodeGroupCpuUsage, ...]
    row: ClusterRow


class PodsWaitingForSameReason(msgspec.Struct, frozen=True, kw_only=True):
    """The pods that wait for the same reason.

    Attributes:
        reason: The verdicts of all clusters on the first pod.
        summary: The reason in one line.
        count: The number of pods, including those that are not listed.
        requests: The total requests of the pods.
        pods: The first pods in the queue.
    """

    reason: str
    summary: str
    count: int
    requests: Resources
    pods: tuple[PodIdentity, ...]


class StartingPod(msgspec.Struct, frozen=True, kw_only=True):
    """A pod that is placed in the cluster `target` but has not started.

    The field `problem` holds the reason for the delay, if it is known.
    """

    pod: PodIdentity
    target: str
    problem: str


class UserAllocationRow(msgspec.Struct, frozen=True, kw_only=True):
    """The total requests of one user's pods from one namespace in one target.

    `user` is empty if the creator of the pods is unknown.
    """

    source: str
    namespace: str
    user: str
    target: str
    pods: int
    cpu: int
    memory: int
    requests: Resources


class WebUiFederationView(msgspec.Struct, frozen=True, kw_only=True):
    """The status of the federation at the Unix time `time_ms`, as the web UI draws it.

    Attributes:
        resources: The totals of CPU, memory and each accelerator, with the scarcest first.
        statuses: The number of elected pods with each status.
        waiting: The waiting pods, grouped by reason, largest group first.
        moving: The first pods that are placed but have not started.
        moving_count: The number of such pods, including those that are not listed.
        held: The allocations with the most CPU.
        held_count: The number of allocations, including those that are not listed.
        teams: The shares of the most relevant teams.
        team_count: The number of teams, including those that are not listed.
        idle_reserved: The reserved accelerators that no pod uses.
        warnings: Sentences about weights that have no effect.
        accelerators: The accelerators of all clusters, by model.
        unhealthy: The number of Running pods with each problem, such as `CrashLoopBackOff`.
    """

    time_ms: int
    decision: int
    observation: int
    clusters: tuple[WebUiClusterView, ...]
    resources: tuple[ResourceSummary, ...]
    statuses: dict[PodStatus, int]
    waiting: tuple[PodsWaitingForSameReason, ...]
    moving: tuple[StartingPod, ...]
    moving_count: int
    held: tuple[UserAllocationRow, ...]
    held_count: int
    fair_sharing: bool = False
    teams: tuple[TeamStatus, ...] = ()
    team_count: int = 0
    idle_reserved: Resources = {}
    warnings: tuple[str, ...] = ()
    accelerators: tuple[AcceleratorCapacity, ...] = ()
    unhealthy: dict[str, int] = {}


def build_web_view(state: State, time_ns: int) -> WebUiFederationView:
    """Build the data that the web UI displays for a state at the Unix time `time_ns`."""
    clusters = list_clusters(state)
    live = [each for each in state.ledger.placements.values() if each.holds_capacity]
    moving = [each for each in live if each.stage < PlacementStage.STARTED]
    held = _sum_allocations(live, state.backlog.users)
    teams = summarize_teams(state)
    return WebUiFederationView(
        time_ms=time_ns // 1_000_000,
        decision=state.decided.sequence,
        observation=state.observed.sequence,
        clusters=_build_clusters(state, clusters),
        resources=tuple(sum_resources(state, clusters)),
        statuses=count_pods_by_status(state),
        waiting=_group_waiting(state),
        moving=tuple(_build_starting_pod(state, each) for each in moving[:_MAX_LISTED_PODS]),
        moving_count=len(moving),
        held=held[:_MAX_ALLOCATIONS],
        held_count=len(held),
        fair_sharing=state.policy.fair_sharing,
        teams=select_teams(teams, _MAX_TEAMS),
        team_count=len(teams),
        idle_reserved=sum_idle_reserved(state),
        warnings=tuple(list_weight_warnings(state)),
        accelerators=sum_accelerators(each for row in clusters for each in row.accelerators),
        unhealthy=count_unhealthy_pods(state),
    )


def _build_clusters(state: State, rows: Sequence[ClusterRow]) -> tuple[WebUiClusterView, ...]:
    pods: dict[str, dict[str, int]] = {}
    for running in count_running_pods(state):
        pods.setdefault(running.target, {})[running.source] = running.count
    elected = find_elected_pod_cpu_usage(state)
    group_size = math.ceil(sum(row.nodes for row in rows) / MAX_NODE_CELLS) or 1
    return tuple(
        WebUiClusterView(
            name=row.name,
            states=describe_cluster_states(state, state.membership.members[row.name]),
            nodes=row.nodes,
            ready=row.ready_nodes,
            whole=row.allocatable[CPU],
            free=row.free[CPU],
            pods=pods.get(row.name, {}),
            cells=read_available_nodes(state, row.name).sum_cpu_by_node_group(
                elected.get(row.name, ()), group_size
            ),
            row=row,
        )
        for row in rows
    )


def _group_waiting(state: State) -> tuple[PodsWaitingForSameReason, ...]:
    return tuple(
        PodsWaitingForSameReason(
            reason=_describe_verdicts(state, group),
            summary=group.summary,
            count=len(group.pods),
            requests=group.requests,
            pods=tuple(map(_identify, group.pods[:_MAX_LISTED_PODS])),
        )
        for group in group_pending_pods(state)
    )


def _describe_verdicts(state: State, group: PendingGroup) -> str:
    """Describe the verdicts of all clusters on the first pod of a group.

    The text names the clusters only if there are few clusters and their verdicts differ.
    """
    pod = group.pods[0]
    recorded = state.backlog.get_recorded_verdicts(pod)
    if pod.gated or not recorded:
        return group.summary
    verdicts = correct_older_verdicts(state, pod, recorded)
    words = Counter(format_verdict(verdict) for verdict in verdicts.values())
    if len(words) == 1:
        return next(iter(words))
    if len(verdicts) <= _MAX_NAMED_CLUSTERS:
        return to_plain_text(describe_deferral_reasons(verdicts))
    return "; ".join(text for text, _ in words.most_common())


def _build_starting_pod(state: State, placement: Placement) -> StartingPod:
    proxy = state.backlog.proxies.get(placement.uid)
    named = (
        _identify(proxy)
        if proxy is not None
        else PodIdentity(placement.source, placement.namespace, placement.name, placement.uid, "")
    )
    return StartingPod(pod=named, target=placement.target, problem=placement.problem)


def _identify(proxy: Proxy) -> PodIdentity:
    return PodIdentity(proxy.source, proxy.namespace, proxy.name, proxy.uid, proxy.created)


def _sum_allocations(
    live: list[Placement], users: Mapping[str, str]
) -> tuple[UserAllocationRow, ...]:
    groups: dict[tuple[str, str, str, str], list[Resources]] = {}
    for each in live:
        key = each.source, each.namespace, users.get(each.uid, ""), each.target
        groups.setdefault(key, []).append(each.requests)
    rows = []
    for (source, namespace, user, target), held in sorted(groups.items()):
        requests = sum_amounts(held)
        rows.append(
            UserAllocationRow(
                source=source,
                namespace=namespace,
                user=user,
                target=target,
                pods=len(held),
                cpu=requests.get(CPU, 0),
                memory=requests.get(MEMORY, 0),
                requests=requests,
            )
        )
    return tuple(sorted(rows, key=lambda row: -row.cpu))
