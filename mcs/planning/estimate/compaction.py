"""How few nodes are enough for a workload: the cell compaction of Borg.

After Verma et al., "Large-scale cluster management at Google with Borg" (EuroSys 2015, section
5.1): shuffle the nodes, and find by bisection the smallest number of first ones on which the
scheduler can place the workload from scratch. Of several shuffles the 90th percentile counts, since
the best one would promise too much. If all nodes are too few, they are cloned.

A workload fits if no pod would wait: at the peak of each resource, all pods that would run then get
a node at once. Pods that fit on no empty node of their source are left out and counted.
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
from mcs.planning.estimate.measures import percentile
from mcs.planning.federation import Federation, settle
from mcs.planning.playback import arrive, unlimited_policy
from mcs.planning.workload import Cluster, Node, Pod, Workload, seeded_random

_PERCENT: Final = 90


class Compaction(msgspec.Struct, frozen=True, kw_only=True):
    """``nodes`` there are, and nodes needed: by the federation, and by all separate clusters.
    ``left_out``: pods that fit on no empty node of their source.
    """

    nodes: int
    federation: int
    separate: int
    left_out: int


@dataclass(frozen=True)
class Place:
    """A node of a cluster."""

    cluster: str
    node: Node


def compact(
    workload: Workload,
    policy: str,
    *,
    seed: int,
    trials: int,
    progress: Callable[[], None] = lambda: None,
) -> Compaction:
    """Find the nodes needed by the federation, and by each cluster with only its own pods.

    ``trials``: shuffles; ``progress`` is called after each attempt to place a workload.
    """
    fitting = _fitting_at_home(workload)

    def needed(part: Workload) -> list[int]:
        # The same seed for all parts: a federation of one cluster compares as equal.
        return _nodes_needed(part, policy, seeded_random("nodes", seed), trials, progress)

    clusters = [needed(fitting.only(cluster.name)) for cluster in workload.clusters]
    separate = [sum(trial) for trial in zip(*clusters, strict=True)]
    return Compaction(
        nodes=workload.nodes,
        federation=percentile(sorted(needed(fitting)), _PERCENT),
        separate=percentile(sorted(separate), _PERCENT),
        left_out=len(workload.pods) - len(fitting.pods),
    )


def peaks(workload: Workload) -> tuple[tuple[Pod, ...], ...]:
    """The pods that would run at the peak of each resource, if each started when it arrived."""
    begins: dict[int, list[Pod]] = defaultdict(list)
    ends: dict[int, list[Pod]] = defaultdict(list)
    for pod in workload.pods:
        begins[pod.arrival_s].append(pod)
        ends[pod.arrival_s + max(1, pod.duration_s)].append(pod)
    used = dict.fromkeys(workload.resources, 0)
    highest = dict.fromkeys(used, (0, 0))  # amount and second
    for second in sorted(begins.keys() | ends.keys()):
        for pods, sign in ((ends.get(second, ()), -1), (begins.get(second, ()), 1)):
            for pod in pods:
                for name, amount in pod.shape.amounts:
                    used[name] = used.get(name, 0) + sign * amount
        for name, (most, _) in highest.items():
            if used[name] > most:
                highest[name] = (used[name], second)
    return tuple(
        tuple(
            pod
            for pod in workload.pods
            if pod.arrival_s <= second < pod.arrival_s + max(1, pod.duration_s)
        )
        for second in sorted({second for most, second in highest.values() if most})
    )


def fewest(
    nodes: Sequence[Place],
    fits: Callable[[Sequence[Place]], bool],
    shuffles: Random,
    trials: int,
    *,
    copies_max: int,
) -> list[int]:
    """For each shuffle of the nodes, how many of the first ones are enough. While all are too few,
    their number is doubled; ``copies_max`` of each are surely enough.
    """
    available, copies = list(nodes), 1
    while not fits(available):
        assert copies < copies_max, f"{len(available)} nodes are not enough"
        available += [
            Place(place.cluster, structs.replace(place.node, name=f"{place.node.name}-{number}"))
            for number in range(copies, 2 * copies)
            for place in nodes
        ]
        copies *= 2

    def enough(order: Sequence[Place]) -> int:
        return bisect_left(range(len(order)), True, lo=1, key=lambda count: fits(order[:count]))

    return [enough(shuffles.sample(available, len(available))) for _ in range(trials)]


def _nodes_needed(
    workload: Workload,
    policy: str,
    shuffles: Random,
    trials: int,
    progress: Callable[[], None],
) -> list[int]:
    moments = peaks(workload)
    if not moments:
        return [0] * trials
    sources = [cluster.name for cluster in workload.clusters]

    def fits(places: Sequence[Place]) -> bool:
        progress()
        return all(
            _sums_fit(places, pods) and _place_all(places, sources, pods, policy)
            for pods in moments
        )

    nodes = [Place(cluster.name, node) for cluster in workload.clusters for node in cluster.nodes]
    return fewest(nodes, fits, shuffles, trials, copies_max=max(map(len, moments)))


def _place_all(
    places: Sequence[Place], sources: Sequence[str], pods: Sequence[Pod], policy: str
) -> bool:
    """Whether the scheduler places all pods at once on these nodes, empty before."""
    nodes: dict[str, list[Node]] = {source: [] for source in sources}
    for place in places:
        nodes[place.cluster].append(place.node)
    clusters = [Cluster(name=name, nodes=tuple(nodes[name])) for name in nodes]
    federation = Federation(clusters, unlimited_policy(policy))
    arrive(federation, pods)
    return sum(isinstance(event, PodPlaced) for event in settle(federation.state)) == len(pods)


def _sums_fit(places: Sequence[Place], pods: Sequence[Pod]) -> bool:
    """Whether the sums of all resources would fit: a cheap test before the real one."""
    requested: dict[str, int] = defaultdict(int)
    offered: dict[str, int] = defaultdict(int)
    for pod in pods:
        for name, amount in pod.shape.amounts:
            requested[name] += amount
    for place in places:
        for name, amount in place.node.allocatable.items():
            offered[name] += amount
    return all(offered[name] >= amount for name, amount in requested.items())


def _fitting_at_home(workload: Workload) -> Workload:
    """Without the pods that fit on no empty node of their source."""
    nodes = {cluster.name: cluster.nodes for cluster in workload.clusters}
    fitting = {
        (source, shape)
        for source, shape in {(pod.source, pod.shape) for pod in workload.pods}
        if any(shape.matches(n) and shape.fits(n.allocatable) for n in nodes.get(source, ()))
    }
    pods = tuple(pod for pod in workload.pods if (pod.source, pod.shape) in fitting)
    return replace(workload, pods=pods)
