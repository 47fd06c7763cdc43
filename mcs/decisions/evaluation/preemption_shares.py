"""Keeps a source from using high priorities to take more than its share from other sources.

Under fair sharing, a remote pod preempts the pods of other sources only if its source stays within
its entitlement with that pod or its gang, and has a smaller weighted share than another source.

Both conditions are needed. Victims count toward their share until they have ended, and pods that
mcs does not manage can leave so little capacity that no source reaches its entitlement.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Collection
from functools import cached_property
from typing import Final, cast

from mcs.decisions.capacity.drained import add_pod_slot
from mcs.decisions.capacity.placed_pods import add_pod_requests
from mcs.decisions.constraints.constraint import FleetView, Hint
from mcs.projections.equivalence import EquivalenceClass
from mcs.projections.groups import GroupMembers
from mcs.projections.state import State
from mcs.projections.team_shares import get_weight, read_team_usage
from mcs.projections.team_usage import WHOLE, Team, TeamUsage
from mcs.quantities import Resources

JobRequests = tuple[tuple[str, int], ...]
"""The summed requests of a pod or gang, in a hashable form."""


class PreemptionShares:
    """The sources that may preempt the pods of other sources during one cycle.

    Attributes:
        placed: The requests of the pods that the cycle has placed but not summed yet, by source.
    """

    def __init__(self, state: State) -> None:
        self.placed = defaultdict[str, list[Resources]](list)
        self._state = state
        self._used: dict[str, Counter[str]] = {}
        self._headroom: dict[str, Resources | None] = {}
        self._group_demands: dict[GroupMembers, JobRequests] = {}

    def may_preempt_others(self, source: str, demand: JobRequests = ()) -> bool:
        """Return whether the next job of a source may preempt the pods of other sources."""
        policy = self._state.policy
        if not policy.fair_sharing:
            return True
        if source in self.placed or source not in self._headroom:
            self._headroom[source] = self._compute_headroom(source)
        if (headroom := self._headroom[source]) is None:
            return False
        return all(amount <= headroom.get(name, amount) for name, amount in demand)

    def _compute_headroom(self, source: str) -> Resources | None:
        """Return how much more of each resource a source can use within its entitlement.

        Return None if the source's current share already forbids preempting other sources.
        """
        if source not in self._used:
            self._used[source] = Counter(self._usage.used.get((source, ""), {}))
        for requests in self.placed.pop(source, ()):
            add_pod_requests(self._used[source], requests)
        used, weight = self._used[source], get_weight(self._state.policy, (source, ""))
        if self._usage.compute_share(used) // weight >= self._limit:
            return None
        # `compute_share` rounds down. To get the same result, take the smallest share above the
        # entitlement, and allow the largest amount of each resource that stays below that share.
        excessive_share = (self._entitlement + 1) * weight
        return {
            name: (excessive_share * total - 1) // WHOLE - used[name]
            for name, total in self._usage.capacity.items()
        }

    def get_demand(self, pods: EquivalenceClass, started: Collection[GroupMembers]) -> JobRequests:
        """Return the requests of a class's next pod, or of all pods that start together with it.

        `started` holds the gangs that this cycle has placed. Their further members start alone.
        """
        state = self._state
        if not (state.policy.fair_sharing and state.features.sized_preemption):
            return ()
        pods = pods.original
        own = tuple(add_pod_slot(pods.requests).items())
        if not (pods.key.group and pods.orders):
            return own
        proxies = state.backlog.proxies
        members = state.backlog.queue.groups.get(proxies[pods.orders[0][2]].group_key)
        if members is None or members in started:
            return own
        if members not in self._group_demands:
            total: Counter[str] = Counter()
            for uid in members.list_starting_together():
                add_pod_requests(total, proxies[uid].requests)
            self._group_demands[members] = tuple(total.items())
        return self._group_demands[members] or own

    def watch(self, source: str, demand: JobRequests) -> Hint:
        """Return a hint that becomes true before a refused job may preempt other sources."""
        # Every cycle reads all hints, so all jobs share one hint unless their size is the obstacle.
        watched = demand if self.may_preempt_others(source) else ()
        return Hint(_may_preempt_others, (source, watched), is_condition=True)

    @cached_property
    def _usage(self) -> TeamUsage:
        return read_team_usage(self._state)

    @cached_property
    def _weights(self) -> dict[Team, int]:
        """The weights of the sources that have placed or waiting pods."""
        usage, state = self._usage, self._state
        teams = ((name, "") for name in state.membership.members)
        waiting = {(source, "") for source, _ in state.backlog.queue.namespaces}
        active = (team for team in teams if team in usage.used or team in waiting)
        return {team: get_weight(state.policy, team) for team in active}

    @cached_property
    def _entitlement(self) -> int:
        """The entitlement of a source with the weight 1."""
        return WHOLE // max(1, sum(self._weights.values()))

    @cached_property
    def _limit(self) -> int:
        shares = (
            self._usage.compute_share(self._usage.used.get(team, {})) // weight
            for team, weight in self._weights.items()
        )
        return min(self._entitlement, max(shares, default=0))


def _create_shares(fleet: FleetView) -> PreemptionShares:
    return PreemptionShares(fleet.state)


_SHARES_AT_START: Final = Hint(_create_shares)


def _may_preempt_others(fleet: FleetView, source: str, demand: JobRequests) -> bool:
    # `read_hint` caches its results, so all hints use one account from the start of the cycle.
    shares = cast("PreemptionShares", fleet.read_hint(_SHARES_AT_START))
    return shares.may_preempt_others(source, demand)
