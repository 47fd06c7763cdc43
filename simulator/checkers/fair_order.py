"""A slow and obvious model of the order in which fair sharing hands out capacity (I15).

- Between sources, the smaller dominant share for the source's weight comes first. Sources with
  equal shares may come in any order.
- Within a source, the order is priority, then the namespace's share for its weight, and then age.
- Once a pod has waited for `OWNER_AGE_S`, a source may use its own nodes regardless of its share.
  If capacity is scarce, a single pod of that age comes before all guests in its own cluster.
- A pod needs an exemption to begin a reservation while an equal pod of an earlier source waits.
  For a job that is larger than its source's average pod, the source counts with one such pod less.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterator, Sequence
from datetime import datetime
from fractions import Fraction
from typing import Final

from mcs.events.decisions import NodesReserved, PodPlaced
from mcs.quantities import PODS
from simulator.checkers.reference_fleet import ReferenceFleet, ReportedPod

OWNER_AGE_S: Final = 10


class FairOrder:
    """The order during one cycle. Create it before `fleet` books the cycle's placements."""

    def __init__(self, fleet: ReferenceFleet) -> None:
        self._fleet = fleet
        waiting = [pod for pod in fleet.pods.values() if fleet.is_waiting(pod)]
        old = [
            pod
            for pod in waiting
            if datetime.fromisoformat(pod.seen.created).timestamp() <= fleet.now_s - OWNER_AGE_S
        ]
        self._may_owners_go_first = any(pod.source in fleet.shared_targets for pod in old)
        untried = sum(map(fleet.is_untried, waiting))
        self._owners = {
            pod.seen.uid for pod in old if not pod.seen.group and fleet.count_room(pod) < untried
        }
        # A source may lose this precedence if one of its other pods can choose between clusters.
        self._undecided_sources = {
            pod.source
            for pod in waiting
            if (pod not in old or pod.seen.group or not fleet.is_untried(pod))
            and fleet.count_room(pod) > 1
        }

    def is_ahead(self, pod: ReportedPod, event: PodPlaced) -> bool:
        """Return whether a waiting pod has a better claim to a node than the pod that gets it."""
        placed = self._fleet.pods[event.uid]
        # A group starts in one turn, so its members count only after the last one.
        starting = {e.seen.uid for e in self._fleet.list_members(placed) if event.gang is not None}
        if pod.source == placed.source:
            return self._compute_rank(pod, starting) < self._compute_rank(placed, starting)
        if event.target == placed.source and self._may_owners_go_first:
            return False
        is_owner = pod.seen.uid in self._owners and pod.source not in self._undecided_sources
        if event.target == pod.source and is_owner:
            return True
        return self._compute_share(pod.source, ()) < self._compute_share(placed.source, starting)

    def check_reservation(self, event: NodesReserved) -> Iterator[str]:
        """Yield a message for each rival of a new reservation. Call this after all bookings."""
        fleet, holder, target = self._fleet, self._fleet.pods[event.uid], event.nodes[0].cluster
        if event.is_exempt or fleet.count_room(holder):
            return
        own_share, used = self._compute_share(holder.source, ()), self._sum_usage(holder.source, ())
        size = self._divide(sum((Counter(node.requests) for node in event.nodes), Counter[str]()))
        if size * used[PODS] > self._divide(used):
            own_share -= own_share / used[PODS]
        for pod in filter(fleet.is_untried, fleet.pods.values()):
            reserved = [each for each in fleet.reservations if each.source == pod.source]
            if (
                pod.seen.requests == holder.seen.requests
                and not (pod.seen.group or pod.rules or fleet.locate(pod))
                and fleet.is_responsive(target, pod.source)
                and fleet.count_within_limits(pod, target, reserved) > 0
                and self._compute_share(pod.source, (), reserved) < own_share
            ):
                yield f"reserves nodes for {event.name}, but the source of {pod.seen.name} has less"

    def _compute_rank(
        self, pod: ReportedPod, ignored: Collection[str]
    ) -> tuple[Fraction, int, Fraction, str, str]:
        """Return a key that sorts pods, without counting the bookings of the `ignored` UIDs."""
        priority, created, uid = min(each.position for each in self._fleet.list_members(pod))
        of_source = self._compute_share(pod.source, ignored)
        of_namespace = self._compute_share("/".join(pod.namespace), ignored)
        return of_source, priority, of_namespace, created, uid

    def _compute_share(
        self, team: str, ignored: Collection[str], reserved: Sequence[NodesReserved] = ()
    ) -> Fraction:
        """Return the dominant share of `SOURCE` or `SOURCE/NAMESPACE`, divided by its weight."""
        used = self._sum_usage(team, ignored)
        for part in (node for each in reserved for node in each.nodes):
            used.update(part.requests)
        return self._divide(used) / self._fleet.policy.weights.get(team, 1)

    def _sum_usage(self, team: str, ignored: Collection[str]) -> Counter[str]:
        fleet, reference, used = self._fleet, self._fleet.reference, Counter[str]()
        charged = (reference.placed[key] for key in reference.charges if key in reference.placed)
        booked = (event for uid, event in fleet.booked.items() if uid not in ignored)
        for event in (*charged, *booked):
            is_of_team = team in {event.source, f"{event.source}/{event.namespace}"}
            if is_of_team and event.node and event.target in fleet.shared_targets:
                used.update({**event.requests, PODS: 1})
        return used

    def _divide(self, used: Counter[str]) -> Fraction:
        """Return the largest fraction of any of the fleet's resources that `used` takes."""
        capacity = Counter[str]()
        for (cluster, _), (node, _) in self._fleet.reference.nodes.items():
            if cluster in self._fleet.shared_targets:
                capacity.update(node.allocatable)
        shares = (Fraction(used[name], total) for name, total in capacity.items() if total)
        return max(shares, default=Fraction())
