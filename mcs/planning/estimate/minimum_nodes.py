"""Search for the minimum number of nodes that a workload needs, using Borg's cell compaction.

The method follows Verma et al., "Large-scale cluster management at Google with Borg" (EuroSys
2015, section 5.1). Each trial shuffles the nodes and bisects for the shortest prefix on which the
scheduler can place the workload from scratch. The result is the 90th percentile of the trials,
because the best trial would be too optimistic. If all nodes together are too few, they are cloned.

A workload fits if no pod has to wait, which is checked at the peak demand of each resource. Pods
that fit on no empty node of their source cluster are ignored and counted.
"""

from __future__ import annotations

from bisect import bisect_left
from collections import defaultdict
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from random import Random
from typing import Final

import msgspec
from msgspec import structs

from mcs.events.decisions import PodPlaced
from mcs.planning.engine import create_empty_federation, decide_until_stable
from mcs.planning.estimate.workload_simulation import create_simulation_policy, submit_pods
from mcs.planning.statistics import compute_percentile
from mcs.planning.workload import (
    ClusterDefinition,
    Node,
    SimulatedWorkload,
    WorkloadPod,
    create_seeded_generator,
)

_PERCENTILE: Final = 90


class MinimumNodeCounts(msgspec.Struct, frozen=True, kw_only=True):
    """The current and the minimum numbers of nodes for a workload.

    Attributes:
        nodes: The number of nodes that the workload defines.
        federation: The number of nodes that a federation needs.
        separate: The total number of nodes that separate clusters need.
        left_out: The number of ignored pods, which fit on no empty node of their source cluster.
    """

    nodes: int
    federation: int
    separate: int
    left_out: int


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
    progress: Callable[[], None] = lambda: None,
) -> MinimumNodeCounts:
    """Find how many nodes a federation needs, and how many the clusters need on their own.

    Args:
        workload: The clusters and pods.
        policy: The name of the placement policy.
        seed: The seed for shuffling the nodes.
        trials: The number of random node orders to try.
        progress: A function to call for each attempt to place the workload.
    """
    fitting = _drop_pods_unfit_for_source(workload)

    def search(part: SimulatedWorkload) -> list[int]:
        # The minimum is searched for each cluster and for the whole federation. If the federation
        # has only one cluster, both searches must give the same number of nodes. Every search
        # therefore shuffles the nodes with the same seed.
        return _search_minimum(
            part, policy, create_seeded_generator("nodes", seed), trials, progress
        )

    clusters = [search(fitting.restrict_to_cluster(cluster.name)) for cluster in workload.clusters]
    separate = [sum(trial) for trial in zip(*clusters, strict=True)]
    return MinimumNodeCounts(
        nodes=workload.node_count,
        federation=compute_percentile(sorted(search(fitting)), _PERCENTILE),
        separate=compute_percentile(sorted(separate), _PERCENTILE),
        left_out=len(workload.pods) - len(fitting.pods),
    )


def find_pods_at_peak_demand(workload: SimulatedWorkload) -> tuple[tuple[WorkloadPod, ...], ...]:
    """Return the pods that would run at the peak demand of each resource, if no pod waited."""
    begins: dict[int, list[WorkloadPod]] = defaultdict(list)
    ends: dict[int, list[WorkloadPod]] = defaultdict(list)
    for pod in workload.pods:
        begins[pod.arrival_s].append(pod)
        ends[pod.arrival_s + max(1, pod.duration_s)].append(pod)
    used = dict.fromkeys(workload.resources, 0)
    # `highest` maps each resource to the peak demand found so far, and to the time of that peak in
    # seconds.
    highest = dict.fromkeys(used, (0, 0))
    for second in sorted(begins.keys() | ends.keys()):
        for pods, sign in ((ends.get(second, ()), -1), (begins.get(second, ()), 1)):
            for pod in pods:
                for name, amount in pod.shape.amounts:
                    used[name] = used.get(name, 0) + sign * amount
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
    peaks = find_pods_at_peak_demand(workload)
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
    return sum(isinstance(event, PodPlaced) for event in decide_until_stable(state)) == len(pods)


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


def _drop_pods_unfit_for_source(workload: SimulatedWorkload) -> SimulatedWorkload:
    """Return the workload without the pods that fit on no empty node of their source cluster."""
    nodes = {cluster.name: cluster.nodes for cluster in workload.clusters}
    fitting = {
        (source, shape)
        for source, shape in {(pod.source, pod.shape) for pod in workload.pods}
        if any(shape.matches(n) and shape.fits(n.allocatable) for n in nodes.get(source, ()))
    }
    pods = tuple(pod for pod in workload.pods if (pod.source, pod.shape) in fitting)
    return replace(workload, pods=pods)
