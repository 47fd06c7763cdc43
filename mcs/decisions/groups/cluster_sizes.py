"""Finds the clusters that would be large enough for a pod group if they were empty."""

from __future__ import annotations

from collections.abc import Mapping

from mcs.decisions.capacity.node_fit import count_replicas, fits_empty_node
from mcs.decisions.evaluation.evaluator import Evaluator
from mcs.projections.equivalence import EquivalenceClass
from mcs.projections.prospective_nodes import build_prospective_node
from mcs.projections.state import State
from mcs.projections.tenancy import get_source_rule


def list_large_clusters(
    state: State, evaluator: Evaluator, counts: Mapping[EquivalenceClass, int]
) -> list[str]:
    """Return the allowed clusters that would fit the pods in `counts` if nothing else ran there.

    The nodes are counted for each class on its own, so the result can include a cluster that is too
    small for all classes together.
    """
    source, resolve = next(iter(counts)).key.source, evaluator.adapt
    names = [
        name
        for name in evaluator.clusters
        if evaluator.limits.could_fit(
            source, name, [(resolve(pods, name).requests, count) for pods, count in counts.items()]
        )
    ]
    for pods, count in counts.items():
        allowed = set(evaluator.list_allowed_clusters(evaluator.get_widest_stage(pods)))
        names = [
            name
            for name in names
            if name in allowed and count_when_empty(state, evaluator, pods, name) >= count
        ]
    return names


def count_when_empty(
    state: State, evaluator: Evaluator, pods: EquivalenceClass, cluster: str
) -> int:
    """Return how many identical pods would fit in a cluster if it were empty and scaled up."""
    pods = evaluator.adapt(pods, cluster)
    count = evaluator.scores.count_when_empty(evaluator.get_shape(pods), cluster)
    if not state.inventory.prospects.pools:
        return count
    rule = get_source_rule(state, cluster, pods.key.source)
    for pool in state.inventory.prospects.pools.values():
        if pool.cluster != cluster or not rule.allows_scale_up(pool.seen.name):
            continue
        node = build_prospective_node(cluster, pool.seen, "")
        if fits_empty_node(pods.requests, pods.constraints, node):
            # A pool without a node limit is reported as one large node that has all the capacity
            # that the pool can add.
            new_nodes = max(pool.seen.limit - pool.seen.nodes, 0) if pool.seen.limit else 1
            count += new_nodes * count_replicas(pods.requests, node, {})[0]
    return count
