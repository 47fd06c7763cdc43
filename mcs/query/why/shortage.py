"""Explains why the nodes that could run a pod have no room for it at the moment."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, NamedTuple

from mcs.accelerators import is_accelerator
from mcs.decisions.capacity.node_fit import DEFAULT_PODS, fits_empty_node
from mcs.projections.proxy import Proxy
from mcs.projections.state import State
from mcs.quantities import CPU, EPHEMERAL_STORAGE, MEMORY, PODS, Resources, render
from mcs.text.amounts import format_amount

# A suggested request is rounded down to a multiple of one of these steps, so that it is easy to
# read. The largest step that does not round the request to zero is used: 2.5Gi becomes 2Gi, while
# 700.5Mi becomes 700Mi.
_BYTE_STEPS: Final = (2**30, 2**20)
_STEPS: Final = {CPU: (100,), MEMORY: _BYTE_STEPS, EPHEMERAL_STORAGE: _BYTE_STEPS}


class SuitableNode(NamedTuple):
    """A node on which a pod would fit if nothing else ran there.

    Attributes:
        free: The free amount of each resource that the pod requests.
        lacking: The missing amount of each resource for which the pod requests more than is free.
    """

    cluster: str
    name: str
    free: Resources
    lacking: Resources


def list_suitable_nodes(state: State, pod: Proxy, cluster: str) -> list[SuitableNode]:
    """Return the nodes of a cluster that could run a pod, regardless of reservations.

    `pod` must be the result of `Evaluator.adapt_proxy` for that cluster.
    """
    requests = {name: amount for name, amount in pod.requests.items() if amount > 0} | {PODS: 1}
    nodes = []
    for name, node in state.inventory.nodes.get(cluster, {}).items():
        if fits_empty_node(pod.requests, pod.constraints, node):
            offered = {PODS: DEFAULT_PODS, **node.allocatable}
            used = state.inventory.get_used(cluster, name)
            free = {each: max(0, offered[each] - used.get(each, 0)) for each in requests}
            lacking = {
                each: amount - free[each]
                for each, amount in requests.items()
                if amount > free[each]
            }
            nodes.append(SuitableNode(cluster, name, free, lacking))
    return nodes


def describe_shortage(nodes: Sequence[SuitableNode]) -> str:
    """Return a sentence that says which resource these nodes lack. `nodes` must not be empty."""
    if not all(node.lacking for node in nodes):
        return "The capacity that is free goes to pods that are ahead in the queue."
    lacking = sorted({name for node in nodes for name in node.lacking}, key=get_resource_sort_key)
    resource = next((name for name in lacking if all(name in node.lacking for node in nodes)), "")
    if not resource:
        names = " and ".join("room for pods" if name == PODS else name for name in lacking)
        return f"No node that could run it has enough {names} free at the same time."
    if resource == PODS:
        return "Every node that could run it already runs its maximum number of pods."
    best = min(nodes, key=lambda node: (-node.free[resource], node.cluster, node.name))
    requested = best.free[resource] + best.lacking[resource]
    need = f"It needs {format_amount(resource, requested)} {resource} on one node"
    most = format_amount(resource, best.free[resource]) if best.free[resource] else "none"
    if len(nodes) == 1:
        return f"{need}, but the only node that could run it has {most} free."
    subject = f"{len(nodes)} nodes that could run it"
    total = sum(node.free[resource] for node in nodes)
    if not total:
        return f"{need}, but the {subject} have none free."
    if total < requested:
        return f"{need}, but none of the {subject} has more than {most} free."
    return (
        f"{need}, but the free capacity is fragmented: the {subject} have "
        f"{format_amount(resource, total)} free in total, and at most {most} on one node."
    )


def get_resource_sort_key(resource: str) -> tuple[bool, bool, str]:
    """Return a sort key that puts accelerators first, because they are usually the scarcest."""
    return not is_accelerator(resource), resource == PODS, resource


def suggest_smaller_request(proxy: Proxy, nodes: Sequence[SuitableNode]) -> str:
    """Suggest the smallest reduction of one request that makes a pod fit on one of these nodes."""
    suggestion, best_share = "", 0.0
    for node in nodes:
        if len(node.lacking) != 1 or PODS in node.lacking:
            continue
        ((resource, lacking),) = node.lacking.items()
        requested = proxy.requests.get(resource, 0)
        fitting = requested - lacking
        step = next((each for each in _STEPS.get(resource, (1,)) if each <= fitting), 0)
        if step and fitting / requested > best_share:
            best_share = fitting / requested
            amount = render(resource, fitting - fitting % step)
            suggestion = f"Request at most {amount} {resource}, which fits in {node.cluster} now."
    return suggestion


def is_passed_by_smaller_pods(
    state: State, proxy: Proxy, nodes: Sequence[SuitableNode], gang_size: int
) -> bool:
    """Return whether newer, smaller pods use the resources that a pod or its gang waits for."""
    lacking = {(node.cluster, node.name): node.lacking for node in nodes}
    for id, allocation in state.inventory.placed.items():
        resources = lacking.get((allocation.cluster, allocation.node))
        placement = state.ledger.placements.get(id) if resources else None
        other = state.backlog.proxies.get(placement.uid) if placement else None
        if other is None or other.created <= proxy.created or other.priority > proxy.priority:
            continue
        if any(
            0 < allocation.requests.get(name, 0) < proxy.requests.get(name, 0) * gang_size
            for name in resources or ()
        ):
            return True
    return False
