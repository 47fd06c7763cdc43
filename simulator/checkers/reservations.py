"""Checks the rules of node reservations after every cycle (I13).

- Only a waiting pod that is old enough reserves nodes, and only nodes that are large enough.
- At most one waiting pod reserves a node, and at most one pod of each namespace has a reservation.
- A new reservation keeps the reserved nodes of a cluster within the share that the cluster allows.
- A pod behind the holder in the queue is not placed so that it delays the holder, and its placement
  avoids the reserved nodes on which it would delay the holder.
- A remote delegate is not bound to a node that its placement avoids.
- No pod reserves the nodes of a reservation in the cycle in which that reservation pauses.
- The rules in `lifetimes` hold.
- No reservation is left at the end of a run.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from datetime import datetime

from mcs.events.decisions import (
    Decision,
    NodesReleased,
    NodesReserved,
    PodPlaced,
    PolicyActivated,
    ReleaseCause,
    ReservedNode,
)
from mcs.events.frames import ObservationFrame
from mcs.events.observations import (
    ClusterHeartbeat,
    ClusterJoined,
    DelegateObserved,
    ProxyDeleting,
    ProxyGone,
    ProxyObserved,
)
from mcs.quantities import PODS
from simulator.checkers.causes import CauseChecker
from simulator.checkers.lifetimes import LifetimeRules
from simulator.checkers.logged_decisions import LoggedDecisions
from simulator.checkers.object_history import TrackedPod
from simulator.checkers.reference_state import DEFAULT_MAX_PODS, ReferenceState
from simulator.checkers.violations import Violations


def check_binding(violations: Violations, logged: LoggedDecisions, pod: TrackedPod) -> None:
    """Check that a remote delegate is not on a node that its placement avoids.

    A local pod gets only a preferred node affinity, so it may use such a node.
    """
    placed = logged.placed.get(pod.placement)
    if placed is not None and not pod.local and pod.node in placed.avoids:
        violations.add("I13", f"delegate {pod} was bound to the reserved node {pod.node}")


def _find_skipped_pauses(
    events: Sequence[Decision], before: dict[str, NodesReserved]
) -> Iterator[str]:
    paused = {
        (node.cluster, node.name)
        for event in events
        if isinstance(event, NodesReleased) and event.reason is ReleaseCause.STALLED
        for node in before[event.uid].nodes
    }
    for event in events:
        for node in event.nodes if isinstance(event, NodesReserved) else ():
            if (node.cluster, node.name) in paused:
                yield f"reserves {node.cluster}/{node.name}, on which a reservation just stalled"


class ReservationChecker:
    """A checker of the decisions that reserve nodes, and of the placements around those nodes.

    It must receive every accepted observation frame, and every cycle after `reference` has folded
    that cycle.

    Attributes:
        held: The current reservations, by the UID of their holder.
    """

    def __init__(
        self, reference: ReferenceState, causes: CauseChecker, violations: Violations
    ) -> None:
        self.held: dict[str, NodesReserved] = {}
        self._reference, self._causes, self._violations = reference, causes, violations
        self._reserve_after_s = 0
        self._percents: dict[str, int] = {}
        # This holds the source and the last observation of each proxy, by UID.
        self._proxies: dict[str, tuple[str, ProxyObserved]] = {}
        self._lifetimes = LifetimeRules(reference, self._proxies)
        self._terminating: set[str] = set()
        # This holds the proxies that were reported as gone, and that an agent has adopted again.
        self._adopted: set[str] = set()

    def observe(self, frame: ObservationFrame) -> None:
        """Record the proxies and the reservable share that an accepted frame reports."""
        for event in frame.events:
            if isinstance(event, ClusterJoined):
                self._percents.pop(frame.cluster, None)
            elif isinstance(event, ClusterHeartbeat):
                self._percents[frame.cluster] = event.reservable_percent
            elif isinstance(event, DelegateObserved):
                self._lifetimes.observe(event)
            elif isinstance(event, ProxyObserved):
                source, _ = self._proxies.get(event.uid, (frame.cluster, event))
                if source == frame.cluster:
                    self._proxies[event.uid] = source, event
                if self._causes.is_deleted(event.uid) and event.uid not in self._terminating:
                    self._adopted.add(event.uid)
            elif isinstance(event, ProxyDeleting | ProxyGone):
                self._adopted.discard(event.uid)
                if isinstance(event, ProxyDeleting):
                    self._terminating.add(event.uid)

    def decide(self, cycle: int, events: Sequence[Decision], now_ns: int) -> None:
        """Record the decisions of a cycle, and check them."""
        before, now_s = dict(self.held), now_ns // 1_000_000_000
        for event in events:
            if isinstance(event, PolicyActivated):
                self._reserve_after_s = event.policy.reserve_after_s
            elif isinstance(event, NodesReserved):
                self.held[event.uid] = event
            elif isinstance(event, NodesReleased):
                self.held.pop(event.uid, None)
        self._lifetimes.decide(events, now_s)
        problems = [*self._find_conflicts(), *_find_skipped_pauses(events, before)]
        for event in events:
            if isinstance(event, NodesReserved):
                problems += self._check_reservation(event, before.get(event.uid), now_s)
        placed = [each for each in events if isinstance(each, PodPlaced) and not each.already_bound]
        for event in placed if before else ():
            for held, node in self._list_nodes_reserved_against(event, placed, before):
                versions = before[held.uid], self.held[held.uid]
                if not any(self._lifetimes.may_backfill(event.uid, each) for each in versions):
                    later = self._list_later_exempt(event, placed, held, before)
                    problems += self._check_placement(event, held, node, now_s, later)
        for problem in problems:
            self._violations.add("I13", f"cycle {cycle} {problem}")

    def check_end(self) -> None:
        """Check that no reservation is left, after all pods that could start have ended."""
        for held in self.held.values():
            self._violations.add("I13", f"the reservation of {held.name} was never released")

    def _is_waiting(self, uid: str) -> bool:
        _, proxy = self._proxies[uid]
        is_deleted = self._causes.is_deleted(uid) and uid not in self._adopted
        has_left = is_deleted or proxy.ended or self._causes.may_have_run(uid)
        return uid not in self._reference.live and not has_left

    def _list_binding(self) -> list[NodesReserved]:
        """List the reservations that bind other pods, which are those of the waiting holders."""
        return [held for held in self.held.values() if self._is_waiting(held.uid)]

    def _find_conflicts(self) -> Iterator[str]:
        waiting = self._list_binding()
        nodes = Counter((node.cluster, node.name) for held in waiting for node in held.nodes)
        for (cluster, name), count in nodes.items():
            if count > 1:
                yield f"leaves node {cluster}/{name} reserved for {count} pods"
        for (source, namespace), count in Counter((h.source, h.namespace) for h in waiting).items():
            if count > 1:
                yield f"leaves {count} reservations for the namespace {source}/{namespace}"

    def _check_reservation(
        self, event: NodesReserved, before: NodesReserved | None, now_s: int
    ) -> Iterator[str]:
        action = f"reserves nodes for {event.name}"
        _, proxy = self._proxies[event.uid]
        age_s = now_s - datetime.fromisoformat(proxy.created).timestamp()
        if not self._is_waiting(event.uid):
            yield f"{action}, which does not wait"
        if not self._reserve_after_s or age_s < self._reserve_after_s:
            yield f"{action} after {age_s:g} s, but reserve_after_s is {self._reserve_after_s}"
        kept = {(node.cluster, node.name) for node in before.nodes} if before else set()
        for node in event.nodes:
            if any(amount > self._get_size(node, name) for name, amount in node.requests.items()):
                yield f"{action}, but {node.requests} do not fit on {node.cluster}/{node.name}"
            lasting = self._lifetimes.sum_long_lived(event.uid, node, self._terminating)
            for name in lasting.keys() & node.requests.keys():
                if lasting[name] + node.requests[name] > self._get_size(node, name):
                    yield f"{action}, but long-lived pods use the {name} of {node.name}"
            if (node.cluster, node.name) not in kept and self._exceeds_share(node.cluster):
                yield f"{action} beyond the {self._percents[node.cluster]} % of {node.cluster}"

    def _exceeds_share(self, cluster: str) -> bool:
        reserved = sum(n.cluster == cluster for held in self._list_binding() for n in held.nodes)
        nodes = sum(name == cluster for name, _ in self._reference.nodes)
        return reserved * 100 > nodes * self._percents.get(cluster, 100)

    def _list_nodes_reserved_against(
        self, event: PodPlaced, placed: Sequence[PodPlaced], before: dict[str, NodesReserved]
    ) -> Iterator[tuple[NodesReserved, ReservedNode]]:
        """Yield the nodes in a pod's target that pods ahead of it hold throughout a cycle."""
        # A gang is placed when its first member reaches the head of the queue.
        gang = self._get_gang(event.uid)
        members = [each.uid for each in placed if gang and self._get_gang(each.uid) == gang]
        position = min(map(self._get_queue_position, [event.uid, *members]))
        for held in self._list_binding():
            earlier = before.get(held.uid)
            is_own = gang is not None and self._get_gang(held.uid) == gang
            if earlier is None or is_own or self._get_queue_position(held.uid) > position:
                continue
            if event.source == event.target and self._reference.is_guest(held.source, event.target):
                continue
            for node in held.nodes:
                if node.cluster == event.target and node in earlier.nodes:
                    # Either version of a changed reservation may have been in force.
                    yield max(held, earlier, key=lambda each: each.start_by_s), node

    def _list_later_exempt(
        self,
        event: PodPlaced,
        placed: Sequence[PodPlaced],
        held: NodesReserved,
        before: dict[str, NodesReserved],
    ) -> list[PodPlaced]:
        """Return the cycle's placements that may follow `event`, and need not honor `held`."""
        # In the order by age, all such pods come first.
        del event, placed, held, before
        return []

    def _check_placement(
        self,
        event: PodPlaced,
        held: NodesReserved,
        node: ReservedNode,
        now_s: int,
        later: Sequence[PodPlaced],
    ) -> Iterator[str]:
        deadline_s = self._proxies[event.uid][1].deadline_s
        if deadline_s and now_s + deadline_s <= held.start_by_s:
            return
        used = Counter(self._reference.used((node.cluster, node.name)))
        for each in later:
            if (each.target, each.node) == (node.cluster, node.name):
                used.subtract({**each.requests, PODS: 1})
        requests = {name: amount for name, amount in event.requests.items() if amount > 0}
        is_booked_there = event.node == node.name
        delayed = [
            name
            for name, amount in {**requests, PODS: 1}.items()
            if node.requests.get(name)
            and used.get(name, 0) + (0 if is_booked_there else amount) + node.requests[name]
            > self._get_size(node, name)
        ]
        where = f"{node.cluster}/{node.name}, whose {', '.join(delayed)} {held.name} has reserved"
        if delayed and is_booked_there and not event.victims:
            yield f"places {event.name} on {where}"
        elif delayed and not is_booked_there and node.name not in event.avoids:
            yield f"places {event.name} without avoiding {where}"

    def _get_size(self, node: ReservedNode, resource: str) -> int:
        """Return the allocatable amount of a resource on a node, or 0 if the node is unknown."""
        if (known := self._reference.nodes.get((node.cluster, node.name))) is None:
            return 0
        return known[0].allocatable.get(resource, DEFAULT_MAX_PODS if resource == PODS else 0)

    def _get_gang(self, uid: str) -> tuple[str, str, str] | None:
        source, proxy = self._proxies[uid]
        return (source, proxy.namespace, proxy.group.name) if proxy.group else None

    def _get_queue_position(self, uid: str) -> tuple[int, str, str]:
        _, proxy = self._proxies[uid]
        return -proxy.priority, proxy.created, uid
