"""Finds the facts and bookings on which a cluster's verdict is based, for `mcs why`.

A fact is identified by a tuple such as `("node", "c1", "n1")`. The module `fact_sources` finds the
latest message about each fact. Every pod must already be adapted to the cluster (see
`Evaluator.adapt_proxy`).
"""

from __future__ import annotations

import msgspec

from mcs.decisions.capacity.node_fit import find_node_exclusion
from mcs.decisions.evaluation.evaluator import Evaluator
from mcs.events.decisions import (
    Excluded,
    Exclusion,
    Fits,
    GroupTooLarge,
    Insufficient,
    PodPlaced,
    Verdict,
)
from mcs.projections.inventory import Inventory
from mcs.projections.proxy import Proxy
from mcs.projections.state import State

Fact = tuple[str, ...]
_MAX_NODES = 5
"""The maximum number of excluded nodes that are listed as evidence for a verdict."""


class Booking(msgspec.Struct, frozen=True, kw_only=True):
    """The capacity that is booked for a delegate which is not bound yet.

    Attributes:
        decision: The sequence of the placement's decision, or 0 if there is none yet.
        ahead: Whether the pod is ahead in the queue, so that the same cycle places it first.
    """

    placement: str
    namespace: str
    name: str
    node: str
    requests: dict[str, int]
    decision: int = 0
    ahead: bool = False


class FactsBehindVerdict(msgspec.Struct, frozen=True):
    """The facts and bookings on which one cluster's verdict is based."""

    facts: tuple[Fact, ...]
    bookings: tuple[Booking, ...]


def find_facts_behind_verdict(
    evaluator: Evaluator, proxy: Proxy, cluster: str, verdict: Verdict, fitting_node: str
) -> FactsBehindVerdict:
    """Return the facts and earlier bookings that explain a cluster's verdict on a pod.

    The bookings of the current cycle are not included.
    """
    state = evaluator.state
    match verdict:
        case Insufficient(source_limit=True):
            return FactsBehindVerdict((("proxy", proxy.uid),), ())
        case Excluded():
            return FactsBehindVerdict(_list_exclusion_facts(state, proxy, cluster, verdict), ())
        case Fits() | GroupTooLarge():
            node = fitting_node
        case Insufficient(resource=resource):
            node = find_node_with_most_free_capacity(state, evaluator, proxy, cluster, resource)
    used = [("charge", key) for key in _list_bound_pods(state.inventory, cluster, node)]
    return FactsBehindVerdict((("node", cluster, node), *used), _list_bookings(state, cluster))


def build_booking_for_pod_ahead(placed: PodPlaced) -> Booking:
    """Return the booking that a pod further ahead in the queue will make on a node."""
    return Booking(
        placement=placed.placement,
        namespace=placed.namespace,
        name=placed.name,
        node=placed.node,
        requests=placed.requests,
        ahead=True,
    )


def find_node_with_most_free_capacity(
    state: State, evaluator: Evaluator, proxy: Proxy, cluster: str, resource: str
) -> str:
    """Return the eligible node that has the largest free amount of a resource, or "" if none.

    Ties go to the first name.
    """
    free = get_free_capacity_by_node(state, evaluator, proxy, cluster, resource)
    return min(free, key=lambda name: (-free[name], name), default="")


def get_free_capacity_by_node(
    state: State, evaluator: Evaluator, proxy: Proxy, cluster: str, resource: str
) -> dict[str, int]:
    """Return the free amount of a resource on each eligible node."""
    return {
        name: node.allocatable.get(resource, 0)
        - evaluator.scores.get_used_resources(cluster, name).get(resource, 0)
        for name, node in state.inventory.nodes.get(cluster, {}).items()
        if not find_node_exclusion(proxy.constraints, node)
    }


def _list_bound_pods(inventory: Inventory, cluster: str, node: str) -> list[str]:
    """Return an id for each pod on a node.

    The id is the placement id, or `<cluster>/<pod uid>` for a pod that mcs does not manage.
    """
    usage = inventory.usage.get(cluster)
    if usage is None or node not in usage.rows:
        return []
    on_node = {uid for _, uid, _ in inventory.pods.list_on_node(usage.get_node_number(node))}
    # Iterate over `rows` to list the pods in the order in which the agent reported them.
    others = [f"{cluster}/{uid}" for uid in inventory.pods.rows.get(cluster, ()) if uid in on_node]
    delegates = [
        id
        for id, charge in inventory.placed.items()
        if charge.cluster == cluster and charge.node == node and not charge.booking
    ]
    return others + delegates


def _list_bookings(state: State, cluster: str) -> tuple[Booking, ...]:
    """Return all bookings in a cluster, in the order of their decisions."""
    bookings = []
    for id, charge in state.inventory.placed.items():
        if not charge.booking or charge.cluster != cluster:
            continue
        if (placement := state.ledger.placements.get(id)) is not None:
            booking = Booking(
                placement=id,
                namespace=placement.namespace,
                name=placement.name,
                node=charge.node,
                requests=charge.requests,
                decision=placement.decided,
            )
            bookings.append(booking)
    return tuple(sorted(bookings, key=lambda booking: (booking.decision, booking.placement)))


def _list_exclusion_facts(
    state: State, proxy: Proxy, cluster: str, excluded: Excluded
) -> tuple[Fact, ...]:
    """Return the facts that cause the filters to exclude a cluster."""
    pod, joined, capacity = ("proxy", proxy.uid), ("joined", cluster), ("capacity", cluster)
    table: dict[Exclusion, tuple[Fact, ...]] = {
        Exclusion.CLUSTER_LOST: (("lost", cluster),),
        Exclusion.AGENT_STOPPED: (("left", cluster),),
        Exclusion.CLUSTER_CORDONED: (("cordon", cluster),),
        Exclusion.VIRTUAL_NODE_CORDONED: (("virtual", proxy.source, cluster),),
        Exclusion.CAPACITY_UNKNOWN: (joined, capacity),
        Exclusion.NO_NODES: (capacity,),
        Exclusion.NO_SUCH_TARGET: (pod, joined),
    }
    if excluded.reason in table:
        return table[excluded.reason]
    if excluded.reason is Exclusion.BACKOFF:
        tried = [each for each in state.ledger.list_attempts(proxy.uid) if each.target == cluster]
        return (("charge", tried[-1].id),) if tried else ()
    nodes = [
        ("node", cluster, name)
        for name, node in state.inventory.nodes.get(cluster, {}).items()
        if find_node_exclusion(proxy.constraints, node) == excluded
    ]
    return (pod, *nodes[:_MAX_NODES])
