"""Explanations of requests that no node of a cluster could meet, even if the node were empty."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence

from mcs.decisions.capacity.node_fit import count_replicas, find_node_exclusion
from mcs.decisions.constraints.runtime_classes import resolve_runtime_class
from mcs.events.decisions import Insufficient, Verdict
from mcs.projections.equivalence import VerdictsByCluster
from mcs.projections.nodes import NodeState
from mcs.projections.proxy import Proxy
from mcs.projections.state import State
from mcs.text.amounts import format_amount
from mcs.text.styled_text import StyledText, bad, build_text, node


def describe_oversized_request(
    state: State, pod: Proxy, cluster: str, resource: str, new_nodes: Sequence[NodeState] = ()
) -> StyledText:
    """Say that a cluster's nodes have none of a resource, or that the largest node is too small.

    `new_nodes` are eligible nodes that the cluster could add, and that count like existing nodes.
    `pod` must have the requests and constraints that it has in the cluster.
    """
    existing = _list_eligible_nodes(state, pod, cluster)
    nodes = [*existing, *new_nodes]
    sizes = {each.name: each.allocatable.get(resource, 0) for each in nodes}
    if not any(sizes.values()):
        are_all_eligible = len(existing) == len(state.inventory.nodes.get(cluster, {}))
        which = "node" if are_all_eligible else "eligible node"
        return build_text(bad(f"no {which} has any {resource}"))
    summary, requested = bad("no node is large enough"), pod.requests.get(resource, 0)
    largest = min(sizes, key=lambda each: (-sizes[each], each))
    request = f": requests {format_amount(resource, requested)} {resource}"
    if sizes[largest] >= requested:
        return build_text(summary, request, ", and the nodes with that much lack another resource")
    label = "the only eligible node" if len(sizes) == 1 else f"the largest of {len(sizes)} nodes"
    size = format_amount(resource, sizes[largest])
    return build_text(summary, request, f", {label} (", node(largest), f") has {size} in total")


def correct_older_verdicts(
    state: State, proxy: Proxy, verdicts: VerdictsByCluster
) -> VerdictsByCluster:
    """Correct a pod's verdicts to name the resource that no node could ever provide, if any.

    Before schema 9, a verdict names the resource that most nodes lack at the moment, which can be
    memory in a cluster that has no GPUs. Use the result only for sentences. Programs read the
    verdicts in JSON output, which must stay the same for a stored log.
    """
    if state.features.oversized_verdicts:
        return verdicts
    return {name: _correct_verdict(state, proxy, name, each) for name, each in verdicts.items()}


def _correct_verdict(state: State, proxy: Proxy, cluster: str, verdict: Verdict) -> Verdict:
    if not isinstance(verdict, Insufficient) or verdict.source_limit:
        return verdict
    pod = resolve_runtime_class(state, proxy, cluster)
    nodes = _list_eligible_nodes(state, pod, cluster)
    if not nodes or any(count_replicas(pod.requests, each, {})[0] for each in nodes):
        return verdict
    # A resource that no node has at all comes first, and then the resource that limits most nodes.
    absent = [
        resource
        for resource, amount in sorted(pod.requests.items())
        if amount > 0 and not any(each.allocatable.get(resource) for each in nodes)
    ]
    limits = Counter(sorted(count_replicas(pod.requests, each, {})[1] for each in nodes))
    resource = absent[0] if absent else limits.most_common(1)[0][0]
    return Insufficient(resource=resource, exceeds_nodes=True)


def _list_eligible_nodes(state: State, pod: Proxy, cluster: str) -> list[NodeState]:
    nodes = state.inventory.nodes.get(cluster, {}).values()
    return [each for each in nodes if not find_node_exclusion(pod.constraints, each)]
