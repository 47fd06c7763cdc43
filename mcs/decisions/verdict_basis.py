"""What a verdict is based on: the facts behind it, and the bookings that counted.

A fact is named by its subject (``("node", "c1", "n1")``). ``fact_sources`` finds the
latest message about each.
"""

from __future__ import annotations

import msgspec

from mcs.decisions.capacity.selection import Selection
from mcs.decisions.node_fit import filter_reason
from mcs.events.decisions import Excluded, Exclusion, Fits, GroupTooLarge, Insufficient, Verdict
from mcs.names import placement_id
from mcs.projections.proxy import Proxy
from mcs.projections.state import State

Fact = tuple[str, ...]
_MAX_NODES = 5  # nodes listed where a filter excludes many


class Booking(msgspec.Struct, frozen=True, kw_only=True):
    """Capacity reserved for a delegate that is not bound yet.

    ``decision``: the sequence of its decision, or 0. ``ahead``: its pod is ahead in the queue, so
    the cycle that decides about this pod places it first.
    """

    placement: str
    namespace: str
    name: str
    node: str
    requests: dict[str, int]
    decision: int = 0
    ahead: bool = False


class VerdictBasis(msgspec.Struct, frozen=True):
    """What one cluster's verdict is based on."""

    facts: tuple[Fact, ...]
    bookings: tuple[Booking, ...]


def basis_of(
    state: State, selection: Selection, proxy: Proxy, cluster: str, verdict: Verdict
) -> VerdictBasis:
    """The basis of a cluster's verdict on a proxy, without bookings of the same cycle."""
    match verdict:
        case Excluded():
            return VerdictBasis(_excluding(state, proxy, cluster, verdict), ())
        case Fits() | GroupTooLarge():
            node = selection.fit(proxy, cluster).node
        case Insufficient(resource=resource):
            node = freest(state, selection, proxy, cluster, resource)
    used = [
        ("charge", key)
        for key, charge in state.inventory.charges.items()
        if (charge.cluster, charge.node) == (cluster, node) and not charge.booking
    ]
    return VerdictBasis((("node", cluster, node), *used), _bookings(state, cluster))


def ahead(proxy: Proxy, node: str) -> Booking:
    """The booking for a pod that is ahead in the queue."""
    return Booking(
        placement=placement_id(proxy.uid, proxy.attempts + 1),
        namespace=proxy.namespace,
        name=proxy.name,
        node=node,
        requests=proxy.requests,
        ahead=True,
    )


def freest(state: State, selection: Selection, proxy: Proxy, cluster: str, resource: str) -> str:
    """The eligible node with most of a resource free, ties go to the first name; empty: none."""
    free = free_of(state, selection, proxy, cluster, resource)
    return min(free, key=lambda name: (-free[name], name), default="")


def free_of(
    state: State, selection: Selection, proxy: Proxy, cluster: str, resource: str
) -> dict[str, int]:
    """What each eligible node has free of a resource."""
    return {
        name: node.allocatable.get(resource, 0)
        - selection.scores.used(cluster, name).get(resource, 0)
        for name, node in state.inventory.nodes.get(cluster, {}).items()
        if not filter_reason(proxy.constraints, node)
    }


def _bookings(state: State, cluster: str) -> tuple[Booking, ...]:
    """All bookings in a cluster, in the order of their decisions."""
    found = []
    for id, charge in state.inventory.charges.items():
        placement = state.ledger.placements.get(id)
        if charge.booking and charge.cluster == cluster and placement is not None:
            booking = Booking(
                placement=id,
                namespace=placement.namespace,
                name=placement.name,
                node=charge.node,
                requests=charge.requests,
                decision=placement.decided,
            )
            found.append(booking)
    return tuple(sorted(found, key=lambda booking: (booking.decision, booking.placement)))


def _excluding(state: State, proxy: Proxy, cluster: str, excluded: Excluded) -> tuple[Fact, ...]:
    """The facts because of which the filters exclude a cluster."""
    asked, joined, capacity = ("proxy", proxy.uid), ("joined", cluster), ("capacity", cluster)
    table: dict[Exclusion, tuple[Fact, ...]] = {
        Exclusion.CLUSTER_LOST: (("lost", cluster),),
        Exclusion.AGENT_STOPPED: (("left", cluster),),
        Exclusion.CLUSTER_CORDONED: (("cordon", cluster),),
        Exclusion.VIRTUAL_NODE_CORDONED: (("virtual", proxy.source, cluster),),
        Exclusion.CAPACITY_UNKNOWN: (joined, capacity),
        Exclusion.NO_NODES: (capacity,),
        Exclusion.NO_SUCH_TARGET: (asked, joined),
    }
    if excluded.reason in table:
        return table[excluded.reason]
    if excluded.reason is Exclusion.BACKOFF:
        tried = [each for each in state.ledger.of(proxy.uid) if each.target == cluster]
        return (("charge", tried[-1].id),) if tried else ()
    nodes = [
        ("node", cluster, name)
        for name, node in state.inventory.nodes.get(cluster, {}).items()
        if filter_reason(proxy.constraints, node) == excluded
    ]
    return (asked, *nodes[:_MAX_NODES])
