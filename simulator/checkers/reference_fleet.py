"""A slow and obvious model of the nodes that a waiting pod may use, at each step of a cycle.

The model covers the pods of full-fleet plans. Those pods have no node selectors or volumes, the
members of a group have equal requests, and every cluster accepts all namespaces.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from typing import NamedTuple

from mcs.events.constraints import TopologyRule
from mcs.events.decisions import Decision, NodesReserved, PodPlaced, Policy
from mcs.events.frames import ObservationFrame
from mcs.events.observations import DelegateObserved, PodGone, PodObserved, ProxyObserved
from mcs.projections.state import State
from mcs.quantities import PODS, Resources
from simulator.checkers.causes import CauseChecker
from simulator.checkers.reference_state import DEFAULT_MAX_PODS, ClusterKey, ReferenceState


class ReportedPod(NamedTuple):
    """The last report about an elected pod, with the source cluster and the schema of its frame."""

    source: str
    schema: int
    seen: ProxyObserved

    @property
    def namespace(self) -> ClusterKey:
        """The pod's source and namespace."""
        return self.source, self.seen.namespace

    @property
    def position(self) -> tuple[int, str, str]:
        """A key that sorts pods in queue order."""
        return -self.seen.priority, self.seen.created, self.seen.uid

    @property
    def rules(self) -> list[TopologyRule]:
        """The pod's required topology rules."""
        return [rule for rule in self.seen.constraints.topology if not rule.weight]

    def must_honor(
        self, holder: ReportedPod, held: Mapping[str, NodesReserved], *, gangs_first: bool
    ) -> bool:
        """Return whether fair sharing keeps this pod off the nodes that `holder` has in `held`."""
        own, other = held.get(self.seen.uid), held[holder.seen.uid]
        if own and (own.position, self.position) <= (other.position, holder.position):
            return False
        is_gang = holder.seen.group is not None and holder.seen.group.size > 1
        gives_way = gangs_first and is_gang and self.seen.group is None
        if self.namespace == holder.namespace and not gives_way:
            return self.position > holder.position
        return self.source != holder.source or self.seen.priority <= holder.seen.priority


class ReferenceFleet:
    """The pods, the free capacity and the limits, including the placements of the current cycle.

    Pass every accepted observation frame to this model. Pass each cycle to it before applying that
    cycle to `reference`, `causes` and `held`. `limits` maps each target to its resource limits per
    source.

    Attributes:
        pods: The elected pods, by UID.
        booked: The placements of the current cycle so far, by the UID of their pod.
        withdrawn: The placements that earlier cycles have withdrawn.
        reservations: The reservations from before the current cycle, and those that it decides.
        shared_targets: The targets whose nodes and pods count toward the shares of teams.
        now_s: The Unix time of the current cycle.
        gangs_first: Whether single pods honor the reservation of a later gang in their namespace.
    """

    gangs_first = False

    def __init__(
        self,
        reference: ReferenceState,
        causes: CauseChecker,
        held: Mapping[str, NodesReserved],
        limits: Mapping[str, Resources],
    ) -> None:
        self.reference = reference
        self.pods: dict[str, ReportedPod] = {}
        self.booked: dict[str, PodPlaced] = {}
        self.withdrawn: set[str] = set()
        self.shared_targets: set[str] = set()
        self.policy, self.now_s = Policy(), 0
        self._causes, self._held, self._limits = causes, held, limits
        self._delegates: dict[str, DelegateObserved] = {}
        self._ordinary: dict[str, tuple[ClusterKey, Resources]] = {}
        self._open_targets: dict[str, list[str]] = {}
        self.silent: set[str] = set()
        self._backed_off: set[str] = set()
        self._overcommitted: set[str] = set()
        self.reservations: list[NodesReserved] = []
        self._free: dict[ClusterKey, Counter[str]] = {}

    def observe(self, frame: ObservationFrame) -> None:
        """Record the proxies and delegates that an accepted frame reports."""
        for event in frame.events:
            if isinstance(event, ProxyObserved):
                self.pods[event.uid] = ReportedPod(frame.cluster, frame.schema, event)
            elif isinstance(event, DelegateObserved):
                self._delegates[event.placement] = event
            elif isinstance(event, PodObserved):
                self._ordinary[event.uid] = (frame.cluster, event.node), event.requests
            elif isinstance(event, PodGone):
                self._ordinary.pop(event.uid, None)

    def read_membership(self, state: State) -> None:
        """Record the targets that are open to each source, given the state before a cycle."""
        alive = [m for m in state.membership.members.values() if not (m.lost or m.removed)]
        self.shared_targets = {member.name for member in alive if "target" in member.roles}
        self.policy, self.now_s = state.policy, state.now_ns // 1_000_000_000
        lost_s = state.policy.lost_after_s
        heard_ms = state.elapsed_ms - min(lost_s * 1000, max(12_000, lost_s * 300))
        self.silent = {
            m.name for m in alive if m.last_seen_ms < heard_ms and state.features.failover
        }
        alive = [member for member in alive if not member.heartbeat.switched_off]
        self._backed_off = {target for target, *_ in state.rests.get_active(state.elapsed_ms)}
        targets = [
            member.name
            for member in alive
            if "target" in member.roles
            and member.is_capacity_known
            and not (member.left or member.cordoned)
        ]
        self._open_targets = {
            source.name: [name for name in targets if not source.cordons.get(name)]
            for source in alive
        }

    def is_responsive(self, target: str, source: str) -> bool:
        """Return whether a target is open to a source, and has not missed heartbeats."""
        return target in self._open_targets.get(source, ()) and target not in self.silent

    def begin_cycle(self, events: Sequence[Decision]) -> None:
        """Compute the free capacity before a cycle, and the reservations during that cycle."""
        self.booked, self._free, self._overcommitted = {}, {}, set()
        added = (event for event in events if isinstance(event, NodesReserved))
        self.reservations = [*self._held.values(), *added]
        for place, (node, _) in self.reference.nodes.items():
            free = Counter(node.allocatable)
            free.subtract(self.reference.used(place))
            # After mcs records a pod's local Binding, the pod counts twice for some milliseconds,
            # until its agent stops reporting it as an ordinary pod (seed 80000106).
            for uid, (location, requests) in self._ordinary.items():
                if location == place and uid in self.reference.live:
                    free.subtract(requests)
            if node.ready and not node.cordoned:
                self._free[place] = free
            # A delegate whose booked node is full may need the room on any other node.
            if min(free.values()) < 0:
                self._overcommitted.add(place[0])

    def book(self, event: PodPlaced) -> None:
        """Apply a placement of the current cycle."""
        self.booked[event.uid] = event
        if (free := self._free.get((event.target, event.node))) is not None:
            free.subtract({**event.requests, PODS: 1})

    def unbook(self, event: PodPlaced) -> None:
        """Undo `book`."""
        del self.booked[event.uid]
        if (free := self._free.get((event.target, event.node))) is not None:
            free.update({**event.requests, PODS: 1})

    def only_moves_gang(self) -> bool:
        """Return whether the current cycle places nothing, and moves a gang's reservation."""
        return not self.booked and any(
            self._held.get(each.uid, each).nodes != each.nodes and self.pods[each.uid].seen.group
            for each in self.reservations
        )

    def list_new_reservations(self) -> list[NodesReserved]:
        """List the reservations that begin in the current cycle."""
        return [each for each in self.reservations if each.uid not in self._held]

    def has_booked_holder(self) -> bool:
        """Return whether the current cycle has placed a pod that had reserved nodes."""
        return any(uid in self._held and not e.already_bound for uid, e in self.booked.items())

    # -- pods ----------------------------------------------------------------------------------

    def is_waiting(self, pod: ReportedPod) -> bool:
        """Return whether a pod has no node, and has neither ended nor been deleted."""
        return not (pod.seen.ended or self.is_terminating(pod) or self.locate(pod))

    def is_untried(self, pod: ReportedPod) -> bool:
        """Return whether a pod waits for its first placement, so that it has no back-off."""
        seen = pod.seen
        is_blocked = seen.ended or seen.local_node or seen.missing or self.is_terminating(pod)
        return not (is_blocked or self._causes.get_last_placement(seen.uid))

    def is_terminating(self, pod: ReportedPod) -> bool:
        """Return whether a pod or its delegate was deleted."""
        delegate = self._delegates.get(self.reference.live.get(pod.seen.uid, ""))
        return self._causes.is_deleted(pod.seen.uid) or (delegate is not None and delegate.deleting)

    def is_staying(self, pod: ReportedPod) -> bool:
        """Return whether a pod has a node, and is not terminating, withdrawn or unable to start."""
        placement = self.reference.live.get(pod.seen.uid, "")
        is_stuck = placement in self._delegates and self._delegates[placement].problem
        is_leaving = is_stuck or placement in self.withdrawn or self.is_terminating(pod)
        return self.locate(pod) is not None and not is_leaving

    def locate(self, pod: ReportedPod) -> ClusterKey | None:
        """Return the cluster and the node that a pod uses or has booked, or None."""
        uid = pod.seen.uid
        if pod.seen.ended:
            return None
        if uid in self.booked:
            return self.booked[uid].target, self.booked[uid].node
        if pod.seen.local_node and not self._causes.is_deleted(uid):
            return pod.source, pod.seen.local_node
        charge = self.reference.charges.get(self.reference.live.get(uid, ""))
        return charge.place if charge is not None else None

    def find_clusters(self, pods: Iterable[ReportedPod]) -> set[str]:
        """Return the clusters in which some of the pods use or have booked a node."""
        return {place[0] for place in map(self.locate, pods) if place is not None}

    def list_members(self, pod: ReportedPod) -> list[ReportedPod]:
        """List all members of a pod's group, or only the pod if it has no group."""
        if pod.seen.group is None:
            return [pod]
        group = (pod.namespace, pod.seen.group)
        return [each for each in self.pods.values() if (each.namespace, each.seen.group) == group]

    # -- topology ------------------------------------------------------------------------------

    def list_replicas(self, pod: ReportedPod, rule: TopologyRule) -> list[ReportedPod]:
        """List the other pods that count for a rule. Only anti-affinity counts deleted pods."""
        return [
            each
            for each in self.pods.values()
            if each is not pod
            and each.namespace == pod.namespace
            and rule in each.seen.constraints.topology
            and (rule.kind == "anti-affinity" or not self.is_terminating(each))
        ]

    def get_domain(self, place: ClusterKey, rule: TopologyRule) -> str:
        """Return the value that a node has for the topology key of a rule."""
        known = self.reference.nodes.get(place)
        return known[0].labels.get(rule.key, "") if known is not None else ""

    def count_replicas(self, pod: ReportedPod, rule: TopologyRule) -> Counter[str]:
        """Count the other replicas of a pod in each domain."""
        places = map(self.locate, self.list_replicas(pod, rule))
        return Counter(self.get_domain(place, rule) for place in places if place is not None)

    def is_forbidden(self, pod: ReportedPod, rule: TopologyRule, place: ClusterKey) -> bool:
        """Return whether a rule keeps a pod off a node, even if all other nodes are full."""
        if rule.kind == "affinity":
            replicas = self.list_replicas(pod, rule)
            clusters = self.find_clusters(filter(self.is_staying, replicas))
            # If no replica can start, a pod must follow the replicas only on its first attempt.
            if not clusters and self.is_untried(pod):
                clusters = self.find_clusters(replicas)
            return bool(clusters) and place[0] not in clusters
        counts = self.count_replicas(pod, rule)
        count = counts[self.get_domain(place, rule)]
        if rule.kind == "anti-affinity":
            return count > 0
        largest = sorted(counts.values(), reverse=True) + [0] * rule.min_domains
        return count + 1 - largest[rule.min_domains - 1] > rule.max_skew

    # -- capacity ------------------------------------------------------------------------------

    def list_target_nodes(self, pod: ReportedPod) -> list[ClusterKey]:
        """List the schedulable nodes of the targets that are open to a pod's source."""
        return [place for place in self._free if place[0] in self._open_targets.get(pod.source, ())]

    def count_room(self, pod: ReportedPod) -> int:
        """Count how many copies of `pod` fit into the free capacity of all targets."""
        resources = (*pod.seen.requests, PODS)
        nodes = (free for place, free in self._free.items() if place[0] in self.shared_targets)
        return sum(max(0, _count_fitting(pod, free, resources)) for free in nodes)

    def count_within_limits(
        self, pod: ReportedPod, target: str, reservations: Iterable[NodesReserved] = ()
    ) -> int:
        """Count how many more copies of `pod` the target's limits allow for the pod's source.

        The resources in `reservations` count as used.
        """
        if target == pod.source or not self._limits.get(target):
            return DEFAULT_MAX_PODS
        left, placed = Counter(self._limits[target]), self.reference.placed
        charged = (placed[key] for key in self.reference.charges if key in placed)
        for event in (*charged, *self.booked.values()):
            if (event.source, event.target) == (pod.source, target):
                left.subtract({**event.requests, PODS: 1})
        for node in (n for held in reservations if held.source == pod.source for n in held.nodes):
            if node.cluster == target:
                left.subtract(node.requests)
        return _count_fitting(pod, left, self._limits[target])

    def find_usable_nodes(self, pod: ReportedPod, count: int) -> set[ClusterKey]:
        """Return the nodes with room for an untried pod, in clusters that fit `count` such pods."""
        ahead = self._list_reservations_ahead(pod)
        reserved = {(node.cluster, node.name) for held in ahead for node in held.nodes}
        usable: set[ClusterKey] = set()
        uncertain = self._backed_off | self._overcommitted
        for target in set(self._open_targets.get(pod.source, ())) - uncertain:
            room = {
                place: fitting
                for place, free in self._free.items()
                if place[0] == target
                and place not in reserved
                and (fitting := _count_fitting(pod, free, (*pod.seen.requests, PODS))) > 0
                and not any(self.is_forbidden(pod, rule, place) for rule in pod.rules)
            }
            if (
                room
                and min(sum(room.values()), self.count_within_limits(pod, target, ahead)) >= count
            ):
                usable.update(room)
        return usable

    def _list_reservations_ahead(self, pod: ReportedPod) -> list[NodesReserved]:
        ahead = [held for held in self.reservations if self.pods[held.uid].position < pod.position]
        if not self.policy.fair_sharing:
            return ahead
        # While only one namespace waits, a new reservation already applies in its own cycle.
        return [
            *(
                held
                for uid, held in self._held.items()
                if pod.must_honor(self.pods[uid], self._held, gangs_first=self.gangs_first)
            ),
            *(held for held in ahead if self.pods[held.uid].namespace == pod.namespace),
        ]


def _count_fitting(pod: ReportedPod, free: Counter[str], resources: Iterable[str]) -> int:
    requests = {**pod.seen.requests, PODS: 1}
    return min(free[name] // requests[name] for name in resources if requests[name])
