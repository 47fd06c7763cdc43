"""The data that the web UI displays: the status of the federation at one point in time.

The field names of the structs are JSON keys. Amounts are millicores and bytes.
"""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Mapping
from itertools import groupby
from typing import Final, NamedTuple
from weakref import WeakKeyDictionary

import msgspec

from mcs.decisions.reason_text import format_verdict
from mcs.events.decisions import Verdict
from mcs.projections.placement import Placement, PlacementStage
from mcs.projections.proxy import Proxy
from mcs.projections.state import State
from mcs.quantities import CPU, MEMORY
from mcs.query.listings.node_capacity import (
    NodeGroupCpuUsage,
    find_elected_pod_cpu_usage,
    read_cluster_nodes,
)
from mcs.query.listings.pending import list_waiting_proxies
from mcs.query.status.model import count_running_pods, summarize_clusters
from mcs.text.decision_text import describe_deferral_reasons
from mcs.text.oversized_requests import correct_older_verdicts
from mcs.text.styled_text import to_plain_text

MAX_NODE_CELLS: Final = 3000
"""The number of node cells for all clusters together. With more nodes, several share a cell."""
_MAX_LISTED_PODS: Final = 50
_MAX_ALLOCATIONS: Final = 100
# When the web UI shows why a pod is waiting, it lists the clusters by name. If there are more
# clusters than this limit, the names are left out.
_MAX_NAMED_CLUSTERS: Final = 4
_GATED_REASON: Final = "blocked by a scheduling gate"
_NEW_REASON: Final = "not considered yet"


class PodIdentity(msgspec.Struct, frozen=True, order=True):
    """The identity of an elected pod. `since` is its creationTimestamp."""

    source: str
    namespace: str
    name: str
    uid: str
    since: str


class WebUiClusterView(msgspec.Struct, frozen=True, kw_only=True):
    """The parts of a `MemberClusterStatus` that the web UI shows, and the cluster's nodes.

    It has no ages, because browsers receive a cluster again whenever one of its fields changes.

    Attributes:
        whole: The allocatable CPU.
        free: The CPU that is available to new pods.
        pods: The number of elected pods, by source cluster.
        cells: The nodes, in groups if the federation has more than `MAX_NODE_CELLS` of them.
    """

    name: str
    states: tuple[str, ...]
    nodes: int
    ready: int
    whole: int
    free: int
    pods: dict[str, int]
    cells: tuple[NodeGroupCpuUsage, ...]


class PodsWaitingForSameReason(msgspec.Struct, frozen=True, kw_only=True):
    """The pods that wait for the same reason.

    `count` counts all of these pods, but `pods` lists at most `_MAX_LISTED_PODS`.
    """

    reason: str
    count: int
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


class WebUiFederationView(msgspec.Struct, frozen=True, kw_only=True):
    """The status of the federation at the Unix time `time_ms`, as the web UI draws it.

    Attributes:
        waiting: The waiting pods, grouped by reason, largest group first.
        moving: The first pods that are placed but have not started.
        moving_count: The number of such pods, including those that are not listed.
        held: The allocations with the most CPU.
        held_count: The number of allocations, including those that are not listed.
    """

    time_ms: int
    decision: int
    observation: int
    clusters: tuple[WebUiClusterView, ...]
    waiting: tuple[PodsWaitingForSameReason, ...]
    moving: tuple[StartingPod, ...]
    moving_count: int
    held: tuple[UserAllocationRow, ...]
    held_count: int


class _CachedReason(NamedTuple):
    """The cached text of a pod's verdicts, which is slow to format for many clusters."""

    verdicts: Mapping[str, Verdict]
    reason: str


_reason_cache: WeakKeyDictionary[State, dict[str, _CachedReason]] = WeakKeyDictionary()


def build_web_view(state: State, time_ns: int) -> WebUiFederationView:
    """Build the data that the web UI displays for a state at the Unix time `time_ns`."""
    live = [each for each in state.ledger.placements.values() if each.holds_capacity]
    moving = [each for each in live if each.stage < PlacementStage.STARTED]
    held = _sum_allocations(live, state.backlog.users)
    return WebUiFederationView(
        time_ms=time_ns // 1_000_000,
        decision=state.decided.sequence,
        observation=state.observed.sequence,
        clusters=_build_clusters(state),
        waiting=_group_waiting(state),
        moving=tuple(_build_starting_pod(state, each) for each in moving[:_MAX_LISTED_PODS]),
        moving_count=len(moving),
        held=held[:_MAX_ALLOCATIONS],
        held_count=len(held),
    )


def _build_clusters(state: State) -> tuple[WebUiClusterView, ...]:
    clusters = [cluster for cluster in summarize_clusters(state) if not cluster.is_removed]
    pods: dict[str, dict[str, int]] = {}
    for running in count_running_pods(state):
        pods.setdefault(running.target, {})[running.source] = running.count
    group_size = math.ceil(sum(cluster.nodes for cluster in clusters) / MAX_NODE_CELLS) or 1
    elected = find_elected_pod_cpu_usage(state)
    return tuple(
        WebUiClusterView(
            name=cluster.name,
            states=cluster.states,
            nodes=cluster.nodes,
            ready=cluster.ready,
            whole=cluster.total[CPU],
            free=cluster.free[CPU],
            pods=pods.get(cluster.name, {}),
            cells=read_cluster_nodes(state, cluster.name).sum_cpu_by_node_group(
                elected.get(cluster.name, ()), group_size
            ),
        )
        for cluster in clusters
    )


def _group_waiting(state: State) -> tuple[PodsWaitingForSameReason, ...]:
    reasons: dict[str, list[Proxy]] = {}
    cached, words = _reason_cache.get(state, {}), dict[str, _CachedReason]()
    # Building a summary can read every node, so pods with the same requests and verdicts share one
    # summary.
    summaries: dict[object, str] = {}
    for proxy in list_waiting_proxies(state):
        reason = _GATED_REASON if proxy.blocking_scheduling_gates else _NEW_REASON
        if proxy.deferred is not None and not proxy.blocking_scheduling_gates:
            last = cached.get(proxy.uid)
            if last is None or last.verdicts is not proxy.deferred:
                pods = state.backlog.queue.get_equivalence_class(proxy.uid)
                key = (pods, *proxy.deferred.items())
                if key not in summaries:
                    verdicts = correct_older_verdicts(state, proxy, proxy.deferred)
                    summaries[key] = _summarize_verdicts(verdicts)
                last = _CachedReason(proxy.deferred, summaries[key])
            words[proxy.uid], reason = last, last.reason
        reasons.setdefault(reason, []).append(proxy)
    _reason_cache[state] = words
    rows = [
        PodsWaitingForSameReason(
            reason=reason, count=len(pods), pods=tuple(map(_identify, pods[:_MAX_LISTED_PODS]))
        )
        for reason, pods in reasons.items()
    ]
    return tuple(sorted(rows, key=lambda row: (-row.count, row.reason)))


def _summarize_verdicts(verdicts: Mapping[str, Verdict]) -> str:
    """Summarize why a pod waits.

    The summary names the clusters only if there are few clusters and their verdicts differ.
    """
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
    def group_key(each: Placement) -> tuple[str, str, str, str]:
        return each.source, each.namespace, users.get(each.uid, ""), each.target

    rows = []
    for (source, namespace, user, target), group in groupby(
        sorted(live, key=group_key), key=group_key
    ):
        held = list(group)
        requests = [each.requests for each in held]
        rows.append(
            UserAllocationRow(
                source=source,
                namespace=namespace,
                user=user,
                target=target,
                pods=len(held),
                cpu=sum(each.get(CPU, 0) for each in requests),
                memory=sum(each.get(MEMORY, 0) for each in requests),
            )
        )
    return tuple(sorted(rows, key=lambda row: -row.cpu))
