"""Checks which pods must leave reserved nodes free if fair sharing is on (I13).

Shares do not matter. Every pod must honor a reservation, except for higher-priority pods of the
holder's source, earlier pods of the holder's namespace, and the holders of earlier reservations.
While several namespaces wait, earlier single pods must honor the reservation of a gang too.

A pod may reserve nodes early, but only if a smaller job of another namespace is waiting.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from mcs.events.decisions import NodesReserved, PodPlaced, ReservedNode
from simulator.checkers.reference_fleet import ReportedPod
from simulator.checkers.reservations import ReservationChecker


class FairReservationChecker(ReservationChecker):
    """A reservation checker that applies the rule of fair sharing while `is_fair` is true."""

    is_fair = False
    gangs_first = False

    def _check_reservation(
        self, event: NodesReserved, before: NodesReserved | None, now_s: int
    ) -> Iterator[str]:
        configured_s = self._reserve_after_s
        if self.is_fair and (before is not None or self._has_smaller_competitor(event.uid)):
            # The minimum age is one tick, which lasts one second in all plans.
            self._reserve_after_s = min(configured_s, 1)
        yield from super()._check_reservation(event, before, now_s)
        self._reserve_after_s = configured_s

    def _has_smaller_competitor(self, uid: str) -> bool:
        pod = self._get_pod(uid)
        others = map(self._get_pod, filter(self._is_waiting, self._proxies))
        return any(
            pod.seen.group or amount < pod.seen.requests.get(name, 0)
            for other in others
            if other.namespace != pod.namespace
            for name, amount in other.seen.requests.items()
        )

    def _list_nodes_reserved_against(
        self, event: PodPlaced, placed: Sequence[PodPlaced], before: dict[str, NodesReserved]
    ) -> Iterator[tuple[NodesReserved, ReservedNode]]:
        if not self.is_fair:
            yield from super()._list_nodes_reserved_against(event, placed, before)
            return
        gang = self._get_gang(event.uid)
        members = [event.uid, *(e.uid for e in placed if gang and self._get_gang(e.uid) == gang)]
        for held in self._list_binding():
            earlier = before.get(held.uid)
            if earlier is None or (gang is not None and self._get_gang(held.uid) == gang):
                continue
            if event.source == event.target and self._reference.is_guest(held.source, event.target):
                continue
            holder = self._get_pod(held.uid)
            if all(
                self._get_pod(uid).must_honor(holder, before, gangs_first=self.gangs_first)
                for uid in members
            ):
                # Either version of a changed reservation may have been in force.
                version = max(held, earlier, key=lambda each: each.start_by_s)
                kept = (node for node in held.nodes if node in earlier.nodes)
                yield from ((version, node) for node in kept if node.cluster == event.target)

    def _list_later_exempt(
        self,
        event: PodPlaced,
        placed: Sequence[PodPlaced],
        held: NodesReserved,
        before: dict[str, NodesReserved],
    ) -> list[PodPlaced]:
        # The fair order can reach a pod that overrides a reservation after a pod that honors it.
        # The log shows the order of two placements only if they have the same source and target.
        holder, index = self._get_pod(held.uid), placed.index(event)
        return [
            each
            for number, each in enumerate(placed if self.is_fair else ())
            if (number > index or each.source != event.source)
            and not self._get_pod(each.uid).must_honor(holder, before, gangs_first=self.gangs_first)
        ]

    def _get_pod(self, uid: str) -> ReportedPod:
        source, seen = self._proxies[uid]
        return ReportedPod(source, 0, seen)
