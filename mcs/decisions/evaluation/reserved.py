"""Keeps pods from using the capacity that pods ahead of them in the queue have reserved.

While a reservation is *honored*, its requests count as used on its nodes, and against the limits of
its source. Another pod can thus use only what the reserving pod, the *holder*, will not need. A pod
does not honor a reservation in these cases:

- The pod is ahead of the holder in the queue, because it is older or has a higher priority.
- The pod is a member of the gang for which the reservation was made.
- The pod's deadline ends before the holder's known start.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from typing import Final, NamedTuple

import msgspec

from mcs.decisions.capacity.node_fit import count_replicas
from mcs.decisions.capacity.scale_up import get_log_time_unix_s
from mcs.decisions.capacity.scores import ClusterScores
from mcs.decisions.constraints.runtime_classes import RuntimeClassResolver
from mcs.decisions.constraints.source_limits import SourceLimits
from mcs.events.decisions import GroupTooLarge, Insufficient, NodesReserved, ReservedNode
from mcs.projections.equivalence import (
    EquivalenceClass,
    QueueOrder,
    VerdictsByCluster,
    round_up_deadline,
)
from mcs.projections.proxy import Proxy
from mcs.projections.state import State
from mcs.quantities import PODS

MAX_AVOIDED_NODES: Final = 64
"""The most nodes that a placement lists in `avoids`, which keeps the event and the pod small."""

MAX_NODE_NAME_LENGTH: Final = 253
"""The longest node name that Kubernetes allows. Decisions leave out nodes with longer names."""

MAX_MARKED_PODS: Final = 1000
"""The queue length above which a deferral no longer reports reservations in other clusters."""

_MAX_TICK_S: Final = 60
_TICKS_PER_WAIT: Final = 30


def get_tick_s(state: State) -> int:
    """Return the resolution of the clock that reservations use."""
    return min(max(state.policy.reserve_after_s // _TICKS_PER_WAIT, 1), _MAX_TICK_S)


def get_reservation_time_s(state: State) -> int:
    """Return the current Unix time, rounded down to a tick.

    The scheduler must evaluate all waiting pods again whenever this time changes.
    """
    now_s = get_log_time_unix_s(state)
    return now_s - now_s % get_tick_s(state)


def list_booked_nodes(state: State, holder: Proxy) -> list[tuple[str, str]]:
    """Return the nodes of a placed holder and its group, for the delegates that are not bound."""
    members = state.backlog.queue.groups.get(holder.group_key) if holder.group else None
    placements = map(state.ledger.get_live_placement, members.served if members else [holder.uid])
    charges = (state.inventory.placed.get(each.id) for each in placements if each is not None)
    return [(each.cluster, each.node) for each in charges if each is not None and each.booking]


class HeldReservation(NamedTuple):
    """The reservation of a pod that is still waiting."""

    order: QueueOrder
    holder: Proxy
    event: NodesReserved

    @property
    def is_for_gang(self) -> bool:
        """Whether the reservation includes the requests of other pods besides the holder."""
        nodes = self.event.nodes
        return len(nodes) > 1 or any(node.requests.get(PODS, 1) > 1 for node in nodes)


class ReservedCapacity:
    """The node reservations during one cycle, and which of them the current pod must honor.

    Args:
        state: The state to read.
        scores: The capacity from which honored reservations are subtracted.
        limits: The limits against which honored reservations count.
        on_release: The function to call when capacity has become free again.

    Attributes:
        held: The reservations of the waiting pods, by the holder's UID.
        starting: The cluster and node of each holder that is placed, but not bound yet.
        nodes: The cluster and name of each node with an honored reservation.
    """

    def __init__(
        self,
        state: State,
        scores: ClusterScores,
        limits: SourceLimits,
        on_release: Callable[[], None],
    ) -> None:
        self.held: dict[str, HeldReservation] = {}
        self.starting: set[tuple[str, str]] = set()
        self.nodes: set[tuple[str, str]] = set()
        self._state = state
        self._scores = scores
        self._limits = limits
        self._on_release = on_release
        self._honored: dict[str, NodesReserved] = {}
        self._avoided: dict[object, list[str]] = {}
        # The names of the nodes of each honored reservation, by cluster and by the holder's UID.
        self._names: dict[str, dict[str, list[str]]] = {}
        self._resolve = RuntimeClassResolver(state).resolve
        for uid, event in state.node_reservations.items():
            holder = state.backlog.proxies.get(uid)
            if holder is None or not state.policy.reserve_after_s:
                continue
            if holder.is_awaiting_placement:
                self.held[uid] = HeldReservation(holder.queue_sort_key, holder, event)
            else:
                self.starting.update(list_booked_nodes(state, holder))

    def honor_reservations_ahead_of(self, proxy: Proxy | None) -> None:
        """Subtract exactly the reservations that a pod must honor, or none if `proxy` is None."""
        if not (self.held or self._honored):
            return
        wanted = {each.uid: each for each in self._list_ahead(proxy)} if proxy else {}
        for uid, event in list(self._honored.items()):
            if wanted.get(uid) is not event:
                self._subtract(self._honored.pop(uid), -1)
                self._on_release()
        for uid, event in wanted.items():
            if uid not in self._honored:
                self._honored[uid] = event
                self._subtract(event, 1)

    def list_blocking(self, pods: EquivalenceClass, cluster: str) -> list[NodesReserved]:
        """Return the honored reservations on the nodes of a cluster that would suit these pods."""
        return [
            self._honored[uid]
            for uid, names in sorted(self._names.get(cluster, {}).items())
            if self._select_suitable(pods, cluster, names)
        ]

    def mark_verdicts(
        self, pods: EquivalenceClass, verdicts: VerdictsByCluster
    ) -> VerdictsByCluster:
        """Return the verdicts, with `reserved` set where a reservation is in the pods' way."""
        return self._mark(pods, verdicts, self._names)

    def mark_verdicts_for_log(
        self, proxy: Proxy, pods: EquivalenceClass, verdicts: VerdictsByCluster, waiting_count: int
    ) -> VerdictsByCluster:
        """Set `reserved` like `mark_verdicts`, but only for the source if many pods wait.

        Each change of the flag costs one event for each waiting pod. The flag for the source keeps
        the source's own scheduler from binding the pod. For other clusters, it only informs users.

        Args:
            proxy: The first pod that gets these verdicts.
            pods: The equivalence class of that pod.
            verdicts: The verdicts without marks.
            waiting_count: The number of pods that wait in the federation.
        """
        recorded = proxy.deferred or {}
        clusters = (
            cluster
            for cluster in self._names
            if waiting_count <= MAX_MARKED_PODS
            or cluster == proxy.source
            or getattr(recorded.get(cluster), "reserved", False)
        )
        return self._mark(pods, verdicts, clusters)

    def _mark(
        self, pods: EquivalenceClass, verdicts: VerdictsByCluster, clusters: Iterable[str]
    ) -> VerdictsByCluster:
        marked: VerdictsByCluster = {
            cluster: msgspec.structs.replace(verdict, reserved=True)
            for cluster in clusters
            if isinstance(verdict := verdicts.get(cluster), Insufficient | GroupTooLarge)
            and self.list_blocking(pods, cluster)
        }
        return verdicts | marked if marked else verdicts

    def list_nodes_to_avoid(self, pods: EquivalenceClass, cluster: str) -> list[str]:
        """Return the reserved nodes of a cluster that suit these pods, those with room first."""
        key = (pods.key.shape, pods.key.needs, cluster, len(self.starting))
        if key not in self._avoided:
            inventory = self._state.inventory
            requests = self._resolve(pods, cluster).requests

            def is_full(name: str) -> bool:
                used = inventory.get_used(cluster, name)
                is_starting = (cluster, name) in self.starting
                node = inventory.nodes[cluster][name]
                return not is_starting and not count_replicas(requests, node, used)[0]

            names = (
                name
                for each, name in self.nodes | self.starting
                if each == cluster and len(name) <= MAX_NODE_NAME_LENGTH
            )
            suitable = self._select_suitable(pods, cluster, names)
            self._avoided[key] = sorted(suitable, key=lambda name: (is_full(name), name))
        return self._avoided[key]

    def _list_ahead(self, proxy: Proxy) -> Iterator[NodesReserved]:
        order, ends_s = proxy.queue_sort_key, None
        members = self._state.backlog.queue.groups.get(proxy.group_key) if proxy.group else None
        if members is not None and members.waiting and not members.served:
            # A gang is placed as a whole, when its first member reaches the head of the queue.
            order = members.waiting[0]
        elif members is None and proxy.deadline_s:
            # One tick covers the rounding of the clock, and another the creation of the delegate.
            starts_s = get_reservation_time_s(self._state) + 2 * get_tick_s(self._state)
            ends_s = starts_s + round_up_deadline(proxy.deadline_s)
        for held in self.held.values():
            is_member = members is not None and held.holder.uid in members.declared
            is_own = is_member and held.is_for_gang
            ends_in_time = ends_s is not None and ends_s <= held.event.start_by_s
            if held.order < order and not (is_own or ends_in_time):
                yield held.event

    def _subtract(self, event: NodesReserved, sign: int) -> None:
        self._avoided.clear()
        for node in filter(self._exists, event.nodes):
            offered = self._state.inventory.nodes[node.cluster][node.name].allocatable
            requests = {name: amount for name, amount in node.requests.items() if name in offered}
            # The following call adds one pod slot by itself.
            requests[PODS] = node.requests.get(PODS, 1) - 1
            self._scores.book(node.cluster, node.name, requests, sign)
            self._limits.book(event.source, node.cluster, requests, sign)
            # A limit counts one pod for each call, whatever the requests say.
            self._limits.book(event.source, node.cluster, {}, sign * requests[PODS])
        if sign > 0:
            for node in event.nodes:
                self._names.setdefault(node.cluster, {}).setdefault(event.uid, []).append(node.name)
        else:
            for by_uid in self._names.values():
                by_uid.pop(event.uid, None)
        self.nodes = {
            (node.cluster, node.name) for each in self._honored.values() for node in each.nodes
        }

    def _exists(self, node: ReservedNode) -> bool:
        nodes = self._state.inventory.nodes.get(node.cluster, {})
        return node.name in nodes and node.cluster in self._scores.clusters

    def _select_suitable(
        self, pods: EquivalenceClass, cluster: str, names: Iterable[str]
    ) -> list[str]:
        pods = self._resolve(pods, cluster)
        shape = self._scores.get_shape_capacity(pods.requests, pods.constraints, pods.key.shape)
        return self._scores.select_suitable_nodes(shape, cluster, names)
