"""A model of the kube-scheduler in a target, which chooses the node of each delegate.

mcs books a node for every pod, but the target's kube-scheduler has the last word. That choice
decides whether whole nodes stay free, so simulations must not assume the booked node.

The model follows k8s.io/kubernetes/pkg/scheduler with the default weights of these score plugins:
NodeResourcesFit, NodeResourcesBalancedAllocation and NodeAffinity. It differs in these ways:

- It leaves out the plugins for image locality and `PreferNoSchedule` taints.
- A pod with topology rules keeps its booked node, which satisfies those rules.
- A missing request for CPU or memory counts as 0, and not as kube-scheduler's small default.
- It scores the balance of a node with the pod added. Kubernetes 1.36 scores the change in balance.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection
from enum import StrEnum
from typing import Final

import numpy as np
import numpy.typing as npt

from mcs.accelerators import list_accelerators
from mcs.decisions.capacity.drained import add_pod_slot
from mcs.decisions.capacity.node_filter import add_required_affinity_term
from mcs.decisions.capacity.node_fit import count_replicas
from mcs.decisions.capacity.scores import ClusterScores
from mcs.decisions.evaluation.evaluator import adapt_between_cycles
from mcs.events.constraints import Constraints
from mcs.events.decisions import PodPlaced
from mcs.planning.workload import create_seeded_generator
from mcs.projections.node_usage import Column, Rows
from mcs.projections.state import State
from mcs.quantities import CPU, MEMORY

_MAX_SCORE: Final = 100
_NODE_AFFINITY_WEIGHT: Final = 2
_PACKING_ACCELERATOR_WEIGHT: Final = 10
_MIN_SCORED_NODES: Final = 100


class TargetScheduler(StrEnum):
    """The way in which the targets of a simulation choose a node.

    Attributes:
        DEFAULT: As kube-scheduler does by default, which spreads pods by CPU and memory.
        PACKING: As kube-scheduler does with `MostAllocated` and a high weight on accelerators.
        BOOKED: Always the node that mcs has booked, which no real scheduler guarantees.
    """

    DEFAULT = "default"
    PACKING = "packing"
    BOOKED = "booked"


def count_scored_nodes(node_count: int) -> int:
    """Return how many feasible nodes kube-scheduler collects before it scores them.

    This is `numFeasibleNodesToFind` with the default `percentageOfNodesToScore`.
    """
    percent = max(5, 50 - node_count // 125)
    return max(_MIN_SCORED_NODES, node_count * percent // 100)


class TargetSchedulerModel:
    """The kube-schedulers of all targets in a simulation. Ties are broken by a seeded generator."""

    def __init__(self, state: State, kind: TargetScheduler) -> None:
        self._state = state
        self._kind = kind
        self._random = create_seeded_generator("target scheduler", 0)
        # In a large cluster, each search for feasible nodes begins where the previous one ended.
        self._next_row: Counter[str] = Counter()

    def choose_node(self, event: PodPlaced, conflicting: Collection[str] = ()) -> str:
        """Return the node for a delegate that holds no capacity yet, or "" if it fits on none.

        `conflicting` names the nodes on which another pod uses a host port of the delegate.
        """
        pod = adapt_between_cycles(
            self._state, self._state.backlog.proxies[event.uid], event.target
        )
        is_preferred = event.prefers_node and not pod.constraints.preferred
        # If the preferred node is among the scored nodes, its affinity score outweighs any
        # difference in the other scores.
        is_certain = len(self._state.inventory.nodes[event.target]) <= _MIN_SCORED_NODES
        follows_booking = (is_preferred and is_certain) or pod.constraints.topology
        if follows_booking and event.node not in conflicting and self._has_room(event):
            return event.node
        scores = self._get_scores()
        required = add_pod_slot(event.requests)
        resources = [CPU, MEMORY, *(name for name in required if name not in {CPU, MEMORY})]
        amounts = np.array([required.get(name, 0) for name in resources], np.int64)[:, None]
        offered, free = scores.copy_node_capacity(event.target, resources)
        is_feasible = ((free >= amounts) | (amounts == 0)).all(0)
        is_feasible &= scores.get_eligible_flags(pod.constraints, event.target)
        usage = self._state.inventory.usage[event.target]
        excluded = (*event.avoids, *conflicting)
        is_feasible[[usage.rows[name] for name in excluded if name in usage.rows]] = False
        rows = self._sample(event.target, np.flatnonzero(is_feasible))
        if not len(rows):
            return ""
        shares = np.minimum((offered - free + amounts) / np.maximum(offered, 1), 1)[:, rows]
        accelerators = [resources.index(name) for name in list_accelerators(required)]
        total = self._score_resources(shares, accelerators)
        if is_preferred:
            weights = (rows == usage.rows.get(event.node, -1)).astype(np.int64)
        else:
            weights = _sum_preference_weights(scores, pod.constraints, event.target, rows)
        total += _NODE_AFFINITY_WEIGHT * (_MAX_SCORE * weights // max(1, weights.max()))
        best: list[str] = sorted(usage.names[row] for row in rows[total == total.max()].tolist())
        return best[self._random.randrange(len(best))]

    def _has_room(self, event: PodPlaced) -> bool:
        """Return whether a delegate still fits on its booked node."""
        inventory = self._state.inventory
        node = inventory.nodes[event.target].get(event.node)
        used = inventory.get_used(event.target, event.node)
        return node is not None and count_replicas(event.requests, node, used)[0] > 0

    def _get_scores(self) -> ClusterScores:
        """Return the current capacity of all nodes, from the scheduler's cache if there is one."""
        cached = self._state.inventory.cache
        if not isinstance(cached, ClusterScores):
            return ClusterScores(self._state.inventory)
        cached.refresh()
        return cached

    def _sample(self, cluster: str, rows: Rows) -> Rows:
        """Return the feasible nodes that kube-scheduler would find before it stops searching."""
        limit = count_scored_nodes(len(self._state.inventory.nodes[cluster]))
        if len(rows) <= limit:
            return rows
        found = np.roll(rows, -int(np.searchsorted(rows, self._next_row[cluster])))[:limit]
        self._next_row[cluster] = int(found[-1]) + 1
        return found

    def _score_resources(self, shares: npt.NDArray[np.float64], accelerators: list[int]) -> Column:
        """Score nodes by the share of each resource that would be in use with the pod added."""
        cpu, memory = shares[:2]
        if self._kind is TargetScheduler.PACKING:
            weighted = cpu + memory + _PACKING_ACCELERATOR_WEIGHT * shares[accelerators].sum(0)
            total_weight = 2 + _PACKING_ACCELERATOR_WEIGHT * len(accelerators)
            return np.asarray(_MAX_SCORE * weighted / total_weight, np.int64)
        least_allocated = np.asarray(_MAX_SCORE * (1 - (cpu + memory) / 2), np.int64)
        balanced = np.asarray(_MAX_SCORE * (1 - np.abs(cpu - memory) / 2), np.int64)
        return least_allocated + balanced


def _sum_preference_weights(
    scores: ClusterScores, constraints: Constraints, cluster: str, rows: Rows
) -> Column:
    """Return the summed weights of the pod's own preferred terms that each node satisfies."""
    weights = np.zeros(len(rows), np.int64)
    for preference in constraints.preferred:
        matching = add_required_affinity_term(constraints, preference.term)
        weights += min(preference.weight, 100) * scores.get_eligible_flags(matching, cluster)[rows]
    return weights
