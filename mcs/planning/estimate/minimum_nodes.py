"""Search for the minimum number of nodes that a workload needs, using Borg's cell compaction.

The method follows Verma et al., "Large-scale cluster management at Google with Borg" (EuroSys
2015, section 5.1). Each trial shuffles the nodes and bisects for the shortest prefix on which the
scheduler can place the workload from scratch. The result is the 90th percentile of the trials,
because the best trial would be too optimistic. If all nodes together are too few, they are cloned.

A workload fits if no pod has to wait, which is checked at the peak demand of each resource. No
number of nodes helps a pod that fits on no empty node. Such pods are counted separately, and the
number of nodes is then a lower bound.
"""

from __future__ import annotations

import itertools
from bisect import bisect_left
from collections import Counter, defaultdict
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from functools import cache
from random import Random
from typing import Final

import msgspec
from msgspec import structs

from mcs.events.decisions import PodPlaced
from mcs.planning.engine import create_empty_federation, decide_until_stable
from mcs.planning.estimate.workload_simulation import create_simulation_policy, submit_pods
from mcs.planning.limits import MAX_NODES, check_limit
from mcs.planning.statistics import compute_percentile
from mcs.planning.workload import (
    ClusterDefinition,
    Node,
    PodShape,
    SimulatedWorkload,
    WorkloadPod,
    create_seeded_generator,
)
from mcs.quantities import PODS

_PERCENTILE: Final = 90


class MinimumNodeCounts(msgspec.Struct, frozen=True, kw_only=True):
    """The current and the minimum numbers of nodes for a workload.

    Attributes:
        nodes: The number of nodes that the workload defines.
        federation: The number of nodes that a federation needs.
        separate: The total number of nodes that separate clusters need.
        left_out: The number of pods that fit on no empty node of their source cluster, with the
            other members of their gangs. If there are any, `separate` is a lower bound.
        unschedulable: The number of pods that fit in no cluster at all. If there are any,
            `federation` is a lower bound.
    """

    nodes: int
    federation: int
    separate: int
    left_out: int
    unschedulable: int


@dataclass(frozen=True)
class ClusterNode:
    """A node together with the name of its cluster."""

    cluster: str
    node: Node


def find_minimum_nodes(
    workload: SimulatedWorkload,
    policy: str,
    *,
    seed: int,
    trials: int,
    progress: Callable[[int, int], None] = lambda _done, _total: None,
) -> MinimumNodeCounts:
    """Find how many nodes a federation needs, and how many the clusters need on their own.

    Args:
        workload: The clusters and pods.
        policy: The name of the placement policy.
        seed: The seed for shuffling the nodes.
        trials: The number of random node orders to try.
        progress: A function to call before each attempt to place the workload, with the number of
            attempts so far and an estimate of their total number.

    Raises:
        BadSettings: The pods need more nodes than can be simulated.
    """
    local, anywhere = _drop_unfit_pods(workload)
    sizes = [workload.node_count, *(len(cluster.nodes) for cluster in workload.clusters)]
    # Each search checks all nodes once, and then bisects in every trial. It takes more attempts if
    # the nodes have to be cloned.
    expected = sum(1 + trials * size.bit_length() for size in sizes)
    attempts = itertools.count()

    def count_attempt() -> None:
        done = next(attempts)
        progress(done, max(expected, done + 1))

    def search(part: SimulatedWorkload) -> list[int]:
        # The minimum is searched for each cluster and for the whole federation. If the federation
        # has only one cluster, both searches must give the same number of nodes. Every search
        # therefore shuffles the nodes with the same seed.
        return _search_minimum(
            part, policy, create_seeded_generator("nodes", seed), trials, count_attempt
        )

    clusters = [search(local.restrict_to_cluster(cluster.name)) for cluster in workload.clusters]
    separate = [sum(trial) for trial in zip(*clusters, strict=True)]
    federation = search(anywhere)
    if len(local.pods) == len(anywhere.pods):
        # A random choice among all nodes can leave no cluster large enough for a gang. However,
        # the nodes that suffice for separate clusters also suffice for a federation.
        federation = list(map(min, federation, separate))
    return MinimumNodeCounts(
        nodes=workload.node_count,
        federation=compute_percentile(sorted(federation), _PERCENTILE),
        separate=compute_percentile(sorted(separate), _PERCENTILE),
        left_out=len(workload.pods) - len(local.pods),
        unschedulable=len(workload.pods) - len(anywhere.pods),
    )


def find_pods_at_peak_demand(workload: SimulatedWorkload) -> tuple[tuple[WorkloadPod, ...], ...]:
    """Return the pods that would run at the peak demand of each resource, if no pod waited."""
    begins: dict[int, list[WorkloadPod]] = defaultdict(list)
    ends: dict[int, list[WorkloadPod]] = defaultdict(list)
    for pod in workload.pods:
        begins[pod.arrival_s].append(pod)
        ends[pod.arrival_s + max(1, pod.duration_s)].append(pod)
    # Every pod also takes one of a node's pod slots, even if the pod requests nothing else.
    used = dict.fromkeys((*workload.resources, PODS), 0)
    # `highest` maps each resource to the peak demand found so far, and to the time of that peak in
    # seconds.
    highest = dict.fromkeys(used, (0, 0))
    for second in sorted(begins.keys() | ends.keys()):
        for pods, sign in ((ends.get(second, ()), -1), (begins.get(second, ()), 1)):
            for pod in pods:
                for name, amount in (*pod.shape.amounts, (PODS, 1)):
                    used[name] += sign * amount
        for name, (peak_amount, _) in highest.items():
            if used[name] > peak_amount:
                highest[name] = (used[name], second)
    return tuple(
        tuple(
            pod
            for pod in workload.pods
            if pod.arrival_s <= second < pod.arrival_s + max(1, pod.duration_s)
        )
        for second in sorted({second for peak_amount, second in highest.values() if peak_amount})
    )


def bisect_node_count(
    nodes: Sequence[ClusterNode],
    fits: Callable[[Sequence[ClusterNode]], bool],
    random: Random,
    trials: int,
    *,
    max_copies: int,
) -> list[int]:
    """Return, for each of `trials` random node orders, how many nodes are needed to fit the pods.

    The number is the length of the shortest prefix that `fits` accepts.

    If all nodes together are too few, their number is doubled until `fits` accepts them. The caller
    guarantees that `max_copies` copies of each node are enough.
    """
    available, copies = list(nodes), 1
    while not fits(available):
        assert copies < max_copies, f"{len(available)} nodes are not enough"
        check_limit(
            2 * len(available),
            MAX_NODES,
            "the search for the number of nodes needed would have to try {} nodes",
            "use less --load, or skip the search with --trials 0",
        )
        available += [
            ClusterNode(
                candidate.cluster,
                structs.replace(candidate.node, name=f"{candidate.node.name}-{number}"),
            )
            for number in range(copies, 2 * copies)
            for candidate in nodes
        ]
        copies *= 2

    def count_needed(order: Sequence[ClusterNode]) -> int:
        return bisect_left(range(len(order)), True, lo=1, key=lambda count: fits(order[:count]))

    return [count_needed(random.sample(available, len(available))) for _ in range(trials)]


def _search_minimum(
    workload: SimulatedWorkload,
    policy: str,
    random: Random,
    trials: int,
    progress: Callable[[], None],
) -> list[int]:
    peaks = [_resize_gangs(pods) for pods in find_pods_at_peak_demand(workload)]
    if not peaks:
        return [0] * trials
    sources = [cluster.name for cluster in workload.clusters]

    def fits(candidates: Sequence[ClusterNode]) -> bool:
        progress()
        return all(
            _has_enough_total_capacity(candidates, pods)
            and _can_place_all(candidates, sources, pods, policy)
            for pods in peaks
        )

    nodes = [
        ClusterNode(cluster.name, node) for cluster in workload.clusters for node in cluster.nodes
    ]
    return bisect_node_count(nodes, fits, random, trials, max_copies=max(map(len, peaks)))


def _resize_gangs(pods: Sequence[WorkloadPod]) -> list[WorkloadPod]:
    """Reduce each gang to its members among `pods`, because an incomplete gang is never placed."""
    sizes = Counter(pod.gang for pod in pods)
    return [replace(pod, group_size=sizes[pod.gang]) if pod.gang else pod for pod in pods]


def _can_place_all(
    candidates: Sequence[ClusterNode],
    sources: Sequence[str],
    pods: Sequence[WorkloadPod],
    policy: str,
) -> bool:
    """Return whether the scheduler can place all pods together on these empty nodes."""
    nodes: dict[str, list[Node]] = {source: [] for source in sources}
    for candidate in candidates:
        nodes[candidate.cluster].append(candidate.node)
    clusters = [ClusterDefinition(name=name, nodes=tuple(nodes[name])) for name in nodes]
    state = create_empty_federation(clusters, create_simulation_policy(policy))
    submit_pods(state, pods)
    decisions = decide_until_stable(state, defers=False)
    return sum(isinstance(event, PodPlaced) for event in decisions) == len(pods)


def _has_enough_total_capacity(
    candidates: Sequence[ClusterNode], pods: Sequence[WorkloadPod]
) -> bool:
    """Return whether the total capacity covers the total requests, as a cheap first check."""
    requested: dict[str, int] = defaultdict(int)
    offered: dict[str, int] = defaultdict(int)
    for pod in pods:
        for name, amount in pod.shape.amounts:
            requested[name] += amount
    for candidate in candidates:
        for name, amount in candidate.node.allocatable.items():
            offered[name] += amount
    return all(offered[name] >= amount for name, amount in requested.items())


def _drop_unfit_pods(workload: SimulatedWorkload) -> tuple[SimulatedWorkload, SimulatedWorkload]:
    """Return two workloads: the pods that can run in their source, and those that can run at all.

    A pod can run in a cluster if it fits on an empty node. All members of a gang must fit in the
    same cluster.
    """

    @cache
    def find_clusters(shape: PodShape) -> frozenset[str]:
        return frozenset(
            cluster.name
            for cluster in workload.clusters
            if any(shape.matches(node) and shape.fits(node.allocatable) for node in cluster.nodes)
        )

    gangs: dict[str, frozenset[str]] = {}
    for pod in workload.pods:
        if pod.gang:
            own = find_clusters(pod.shape)
            gangs[pod.gang] = gangs.get(pod.gang, own) & own
    options = [(pod, gangs.get(pod.gang, find_clusters(pod.shape))) for pod in workload.pods]
    return (
        replace(workload, pods=tuple(pod for pod, clusters in options if pod.source in clusters)),
        replace(workload, pods=tuple(pod for pod, clusters in options if clusters)),
    )
