"""The status of node reservations, for `mcs status` and `mcs why`.

The field names of the structs are JSON keys.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence

import msgspec

from mcs.decisions.capacity.node_fit import DEFAULT_PODS
from mcs.decisions.capacity.scale_up import get_log_time_unix_s
from mcs.events.decisions import NodesReserved, ReservedNode
from mcs.projections.placement import Placement
from mcs.projections.state import State
from mcs.quantities import PODS, Resources
from mcs.text.amounts import format_iso_time
from mcs.text.reservations import convert_to_time_ns, get_holder_group


class ReservedNodeStatus(msgspec.Struct, frozen=True, kw_only=True):
    """A reserved node, with the pods that still use the reserved capacity.

    Attributes:
        requests: The reserved amounts.
        lacking: The part of `requests` that other pods still use.
        pods: The `NAMESPACE/NAME` of each elected pod on the node that uses a lacking resource.
        since: The RFC 3339 time since which the node is reserved. Only `mcs why` reads that time
            from the log, so the field is empty elsewhere.
    """

    cluster: str
    name: str
    requests: dict[str, int]
    lacking: dict[str, int]
    pods: tuple[str, ...]
    since: str = ""


class ReservationStatus(msgspec.Struct, frozen=True, kw_only=True):
    """The nodes that are reserved for one pod or gang.

    Attributes:
        source: The source cluster of the holder, which is the pod or the gang's first member.
        group: The name of the gang, or an empty string for a single pod.
        waiting: Whether the holder still waits. If not, the scheduler is about to end the
            reservation.
        start_by: The RFC 3339 time by which enough pods on the nodes will have reached their
            deadlines for the holder to fit, or an empty string if that time is not known.
        review_at: The RFC 3339 time at which mcs tries other nodes, unless a pod has ended by then.
        stalls: How often the holder's earlier reservations have stalled.
    """

    source: str
    namespace: str
    name: str
    uid: str
    group: str
    waiting: bool
    nodes: tuple[ReservedNodeStatus, ...]
    start_by: str
    review_at: str
    stalls: int


def summarize_reservations(
    state: State, reservations: Iterable[NodesReserved]
) -> tuple[ReservationStatus, ...]:
    """Return the status of some of the reservations in a state, sorted by the holder's name."""
    ordered = sorted(reservations, key=lambda each: (each.source, each.namespace, each.name))
    if not ordered:
        return ()
    on_nodes = defaultdict[tuple[str, str], list[Placement]](list)
    for id, charge in state.inventory.placed.items():
        if (placement := state.ledger.placements.get(id)) is not None:
            on_nodes[charge.cluster, charge.node].append(placement)
    return tuple(_summarize_reservation(state, each, on_nodes) for each in ordered)


def _summarize_reservation(
    state: State, event: NodesReserved, on_nodes: Mapping[tuple[str, str], Sequence[Placement]]
) -> ReservationStatus:
    holder = state.backlog.proxies.get(event.uid)
    waiting = holder is not None and holder.is_awaiting_placement
    # `start_by_s` can be in the past, for example if a pod that mcs does not place has taken the
    # capacity.
    has_known_start = event.start_by_s > get_log_time_unix_s(state)
    # For a recovering group, the start time is unreliable. It may be based on the deadlines of the
    # group's own pods, and the group may move to another cluster before then.
    if holder is not None and holder.group_key in state.groups.recovering:
        has_known_start = False
    nodes = []
    for each in event.nodes:
        # A holder that is placed uses the reserved capacity itself, and lacks nothing.
        lacking = _compute_lacking(state, each) if waiting else {}
        pods = sorted(
            f"{placement.namespace}/{placement.name}"
            for placement in on_nodes.get((each.cluster, each.name), ())
            if any(name == PODS or placement.requests.get(name) for name in lacking)
        )
        nodes.append(
            ReservedNodeStatus(
                cluster=each.cluster,
                name=each.name,
                requests=each.requests,
                lacking=lacking,
                pods=tuple(pods),
            )
        )
    return ReservationStatus(
        source=event.source,
        namespace=event.namespace,
        name=event.name,
        uid=event.uid,
        group=get_holder_group(state, event),
        waiting=waiting,
        nodes=tuple(nodes),
        start_by=format_iso_time(convert_to_time_ns(event.start_by_s)) if has_known_start else "",
        review_at=format_iso_time(convert_to_time_ns(event.review_at_s)),
        stalls=event.stalls,
    )


def _compute_lacking(state: State, reserved: ReservedNode) -> Resources:
    """Return how much of each reserved resource has yet to become free on a node."""
    node = state.inventory.nodes.get(reserved.cluster, {}).get(reserved.name)
    allocatable = {PODS: DEFAULT_PODS, **node.allocatable} if node is not None else {}
    used = state.inventory.get_used(reserved.cluster, reserved.name)
    lacking = {
        name: amount + used.get(name, 0) - allocatable.get(name, 0)
        for name, amount in sorted(reserved.requests.items())
        if amount > 0
    }
    return {name: amount for name, amount in lacking.items() if amount > 0}
