"""The list of clusters, and the capacity of the whole federation."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from enum import StrEnum
from typing import Final

import msgspec

from mcs.kubernetes.cluster_labels import CLUSTER_NAME_LABEL
from mcs.projections.membership import ClusterMember
from mcs.projections.state import State
from mcs.quantities import Resources
from mcs.query.listings.accelerators import AcceleratorCapacity
from mcs.query.listings.node_capacity import (
    list_shown_resources,
    read_available_nodes,
    read_common_labels,
)

SWITCHED_OFF: Final = "switched off until `mcs cluster on CONTEXT`"
REMOVED_STATES: Final = ("removed",)
_OK_STATES: Final = ("ok",)
# A cluster's row omits labels with these prefixes. They are set automatically on every node, so
# they say little about a cluster.
_OMITTED_LABELS: Final = ("kubernetes.io/", "beta.kubernetes.io/", CLUSTER_NAME_LABEL)


class ClusterStatus(StrEnum):
    """The status of a cluster.

    Attributes:
        LOST: The cluster's agent has sent no heartbeat for too long.
        REMOVING: An operator has requested the removal of the cluster.
        NOT_READY: The agent has stopped, or has not yet reported the cluster's capacity.
        CORDONED: An operator has closed the cluster to new pods.
    """

    LOST = "Lost"
    REMOVING = "Removing"
    NOT_READY = "NotReady"
    CORDONED = "Cordoned"
    READY = "Ready"


class ClusterRow(msgspec.Struct, frozen=True, kw_only=True):
    """A cluster of the federation. The amounts cover CPU, memory and the cluster's accelerators.

    Attributes:
        conditions: A short text for each problem of the cluster.
        labels: The labels that all nodes have, which include the cluster labels.
        kubernetes: The version of the API server.
        ready_nodes: The number of ready nodes. It is 0 if the cluster is lost.
        used: The requests of all pods on the nodes, and of pods that mcs has booked on them.
        free: The amounts that are available to new pods. They are 0 if the cluster accepts no pods.
        pods: The number of elected pods that are placed in the cluster and have not ended.
        idle_reserved: The part of `free` that Pending pods have reserved.
        accelerators: The accelerators, by model.
    """

    name: str
    status: ClusterStatus
    conditions: tuple[str, ...]
    roles: tuple[str, ...]
    labels: dict[str, str]
    kubernetes: str
    nodes: int
    ready_nodes: int
    allocatable: Resources
    used: Resources
    free: Resources
    pods: int
    idle_reserved: Resources = {}
    accelerators: tuple[AcceleratorCapacity, ...] = ()


class ResourceSummary(msgspec.Struct, frozen=True, kw_only=True):
    """The supply of one resource in the clusters that are not lost, and the demand for it.

    `pending` is the sum of the requests of the Pending pods. `idle_reserved` is the part of `free`
    that these pods have reserved.
    """

    name: str
    allocatable: int
    used: int
    free: int
    pending: int
    idle_reserved: int = 0

    @property
    def scarcity(self) -> float:
        """The demand as a fraction of the allocatable amount, which can exceed 1.

        The demand is the amount that is not free, plus the requests of the Pending pods.
        """
        return (self.allocatable - self.free + self.pending) / max(self.allocatable, 1)


def list_clusters(state: State) -> list[ClusterRow]:
    """Return the clusters of the federation, sorted by name."""
    pods = Counter(
        placement.target
        for placement in state.ledger.placements.values()
        if placement.holds_capacity and not placement.phase.ended
    )
    members = sorted(state.membership.members.items())
    return [_build_row(state, each, pods[name]) for name, each in members if not each.removed]


def sum_resources(state: State, clusters: Sequence[ClusterRow] = ()) -> list[ResourceSummary]:
    """Return the totals of CPU, memory and each accelerator, with the scarcest resource first.

    Args:
        state: The state to describe.
        clusters: The clusters to add up. The default is all clusters.
    """
    clusters = clusters or list_clusters(state)
    reachable = [each for each in clusters if each.status is not ClusterStatus.LOST]
    offered = {name: 1 for each in clusters for name in each.allocatable}
    pending = [state.backlog.proxies[uid].requests for _, _, uid in state.backlog.queue.waiting]
    summaries = [
        ResourceSummary(
            name=name,
            allocatable=sum(each.allocatable.get(name, 0) for each in reachable),
            used=sum(each.used.get(name, 0) for each in reachable),
            free=sum(each.free.get(name, 0) for each in reachable),
            pending=sum(requests.get(name, 0) for requests in pending),
            idle_reserved=sum(each.idle_reserved.get(name, 0) for each in reachable),
        )
        for name in list_shown_resources(offered)
    ]
    return sorted(summaries, key=lambda each: -each.scarcity)


def describe_cluster_states(state: State, member: ClusterMember) -> tuple[str, ...]:
    """Return a short text for each problem of a cluster, or only `ok` if it has none."""
    if member.removed:
        return REMOVED_STATES
    words = []
    if member.conflicting_uid:
        words.append("name conflict: another cluster uses this name")
    if member.removing:
        words.append("being removed")
    if member.lost:
        words.append("lost")
    if member.left:
        words.append("left")
    if member.heartbeat.switched_off:
        words.append(SWITCHED_OFF)
    if member.cordoned:
        words.append("cordoned")
    cordons = sorted(name for name, cordoned in member.cordons.items() if cordoned)
    words += [f"virtual node for {name} cordoned" for name in cordons]
    broken = [
        channel for name, channel in state.membership.list_broken_channels() if name == member.name
    ]
    if broken:
        words.append(f"waiting for a resync ({', '.join(broken)})")
    elif not member.is_capacity_known:
        words.append("capacity unknown")
    return tuple(words) or _OK_STATES


def _build_row(state: State, member: ClusterMember, pod_count: int) -> ClusterRow:
    nodes, states = read_available_nodes(state, member.name), describe_cluster_states(state, member)
    labels = read_common_labels(state, member.name)
    return ClusterRow(
        name=member.name,
        status=_get_status(member),
        conditions=() if states == _OK_STATES else states,
        roles=member.roles,
        labels={key: labels[key] for key in labels if not key.startswith(_OMITTED_LABELS)},
        kubernetes=member.version,
        nodes=len(nodes.names),
        ready_nodes=0 if member.lost else nodes.ready_node_count,
        allocatable=dict(nodes.allocatable),
        used=dict(nodes.used),
        free=dict(nodes.free),
        pods=pod_count,
        idle_reserved=dict(nodes.idle_reserved),
        accelerators=nodes.accelerators,
    )


def _get_status(member: ClusterMember) -> ClusterStatus:
    if member.removing:
        return ClusterStatus.REMOVING
    if member.lost:
        return ClusterStatus.LOST
    if member.left or not member.is_capacity_known:
        return ClusterStatus.NOT_READY
    is_closed = member.cordoned or member.heartbeat.switched_off
    return ClusterStatus.CORDONED if is_closed else ClusterStatus.READY
