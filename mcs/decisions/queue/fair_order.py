"""The queue order of fair sharing: the team with the smallest weighted share comes first.

A rank compares, in this order: the share of the pod's source, the pod's priority, the share of its
namespace, and its age. Each share is divided by the team's weight.

A placement counts at once, but only for the pods behind it. A pod's rank therefore rises until its
turn, and stays the same afterward. The cycle thus visits the pods by ascending rank, and can tell
which pods it has passed, just as with fixed ranks.

Reservations have a fixed order of their own. Otherwise, a small change of the shares would give
away nodes that have been draining for hours.
"""

from __future__ import annotations

import hashlib
from bisect import bisect_left
from functools import cached_property, lru_cache, partial
from typing import Any, Final

from mcs.decisions.capacity.drained import add_pod_slot
from mcs.decisions.queue.order import FixedRankHeap, PodQueue, Rank, RankHeap
from mcs.decisions.queue.team_heap import TeamHeap
from mcs.events.decisions import NodesReserved
from mcs.projections.equivalence import QueueOrder
from mcs.projections.state import State
from mcs.projections.team_shares import get_weight, read_team_usage
from mcs.projections.team_usage import Team, TeamUsage, add_amounts, list_teams
from mcs.quantities import PODS, Resources, add

_TIE_PERIOD_MS: Final = 60_000
"""The interval at which sources with equal shares change their order.

A tie must not depend on names, priorities or ages. With fewer slots than sources, one source could
otherwise win every slot.
"""


class _Account:
    """A team's usage during one cycle, and its weighted share after each of its placements."""

    def __init__(self, usage: TeamUsage, team: Team, weight: int) -> None:
        self._usage, self._weight = usage, weight
        self._used = dict(usage.used.get(team, ()))
        self._ranks: list[Rank] = []
        self._shares = [usage.compute_share(self._used) // weight]

    def get_share(self, rank: Rank) -> int:
        return self._shares[bisect_left(self._ranks, rank)]

    def add(self, rank: Rank, amounts: Resources) -> None:
        add_amounts(self._used, amounts)
        self._ranks.append(rank)
        self._shares.append(self._usage.compute_share(self._used) // self._weight)

    def compute_share_with(self, amounts: Resources) -> int:
        return self._usage.compute_share(add(self._used, amounts)) // self._weight

    def compute_average_pod_share(self) -> int:
        return self._usage.compute_share(self._used) // max(1, self._used.get(PODS, 0))

    def rewind(self) -> None:
        self._ranks, self._shares = [], self._shares[-1:]


class _Accounts(dict[Team, _Account]):
    """The account of each team, opened on first use."""

    def __init__(self, state: State) -> None:
        self._usage, self._policy = read_team_usage(state), state.policy
        # A pod that its source has just bound already runs, although it has no placement yet.
        for proxy in map(state.backlog.proxies.__getitem__, state.backlog.bound_locally):
            if not proxy.ended and state.ledger.get_live_placement(proxy.uid) is None:
                for team in list_teams(proxy.source, proxy.namespace):
                    self[team].add((), add_pod_slot(proxy.requests))
                    self[team].rewind()

    def __missing__(self, team: Team) -> _Account:
        account = self[team] = _Account(self._usage, team, get_weight(self._policy, team))
        return account


class FairQueue(PodQueue):
    """The waiting pods of one state, by the weighted dominant shares of their teams."""

    def __init__(self, state: State) -> None:
        super().__init__(state)
        self.tie_period = state.elapsed_ms // _TIE_PERIOD_MS
        self._proxies = state.backlog.proxies
        self._new_positions: dict[str, int] = {}

    @cached_property
    def _accounts(self) -> _Accounts:
        return _Accounts(self.state)

    def get_rank(self, sort_key: QueueOrder) -> Rank:
        """Return a pod's rank, given the placements ahead of it that were counted so far."""
        proxy = self._proxies[sort_key[2]]
        in_source = self._add_namespace_share(proxy.source, proxy.namespace, sort_key)
        return self._add_source_share(proxy.source, in_source)

    def count_placement(self, sort_key: QueueOrder, requests: Resources) -> None:
        """Count a pod that was placed in the turn of `sort_key`. Call this in queue order."""
        proxy, amounts = self._proxies[sort_key[2]], add_pod_slot(requests)
        in_source = self._add_namespace_share(proxy.source, proxy.namespace, sort_key)
        self._accounts[proxy.source, ""].add(in_source, amounts)
        self._accounts[proxy.source, proxy.namespace].add(sort_key, amounts)

    def rewind(self) -> None:
        """Make the placements so far count for all pods, before another pass through the queue."""
        for account in self._accounts.values():
            account.rewind()

    def compute_weighted_share(self, team: Team, more: Resources) -> int:
        """Return a team's share divided by its weight, with `more` added to the team's usage."""
        return self._accounts[team].compute_share_with(more)

    def compute_average_pod_share(self, team: Team) -> int:
        """Return a team's share divided by the number of its pods, regardless of its weight."""
        return self._accounts[team].compute_average_pod_share()

    def create_heap(self) -> RankHeap[Any]:
        """Return an empty heap that follows this order."""
        proxies = self._proxies

        def create_source_heap(source: str) -> RankHeap[Any]:
            return TeamHeap(
                lambda key: proxies[key[2]].namespace,
                lambda _: FixedRankHeap(tuple),
                partial(self._add_namespace_share, source),
            )

        return TeamHeap(
            lambda key: proxies[key[2]].source, create_source_heap, self._add_source_share
        )

    def list_uids(self, limit: int | None = None) -> list[str]:
        """Return the order in which the waiting pods would start if the fleet had room for all."""
        trial, uids = FairQueue(self.state), list[str]()
        heap = trial.create_heap()
        for pods in self.state.backlog.queue.classes.values():
            for sort_key in pods.orders[:limit]:
                heap.push(sort_key, (sort_key, pods.requests))
        while len(uids) != limit and (first := heap.pop()) is not None:
            sort_key, requests = first[1]
            trial.count_placement(sort_key, requests)
            uids.append(sort_key[2])
        return uids

    def _add_namespace_share(self, source: str, namespace: str, sort_key: Rank) -> Rank:
        if not sort_key:
            return ()
        priority, created, uid = sort_key
        return priority, self._accounts[source, namespace].get_share(sort_key), created, uid

    def _add_source_share(self, source: str, in_source: Rank) -> Rank:
        share = self._accounts[source, ""].get_share(in_source)
        return share, _break_tie(source, self.tie_period), *in_source

    # -- Reservations ----------------------------------------------------------------------------

    def get_reservation_rank(self, sort_key: QueueOrder, event: NodesReserved) -> Rank:
        """Return the key by which a pod's reservation is sorted among all reservations."""
        return event.position, *sort_key

    def find_position(self, sort_key: QueueOrder) -> int | None:
        """Return the position of a pod's own reservation, or of the first one that it precedes."""
        reservations = self.state.node_reservations
        if (own := reservations.get(sort_key[2])) is not None:
            return own.position
        behind = (each for each in reservations.values() if self._precedes(sort_key, each.uid))
        return min((each.position for each in behind), default=None)

    def get_new_position(self, sort_key: QueueOrder) -> int:
        """Return the result of `find_position`, or else a position behind all reservations."""
        if (position := self.find_position(sort_key)) is not None:
            return position
        last = max((each.position for each in self.state.node_reservations.values()), default=0)
        return self._new_positions.setdefault(sort_key[2], last + len(self._new_positions) + 1)

    def is_behind_reservation(self, sort_key: QueueOrder, reservation_rank: Rank) -> bool:
        """Return whether a pod must leave a reservation's capacity free, regardless of shares."""
        own = self.state.node_reservations.get(sort_key[2])
        if own is not None and self.get_reservation_rank(sort_key, own) <= reservation_rank:
            return False
        return not self._precedes(sort_key, reservation_rank[-1])

    def _precedes(self, sort_key: QueueOrder, uid: str) -> bool:
        """Return whether a pod is never behind the pod `uid`, whatever the shares are."""
        proxy, other = self._proxies[sort_key[2]], self._proxies.get(uid)
        if other is None or proxy.source != other.source or not other.is_awaiting_placement:
            return False
        # A gang's nodes would never drain if the older backlog of its namespace could use them.
        is_gang = other.group is not None and other.group.size > 1
        gives_way = is_gang and proxy.group is None and self.state.features.gangs_reserve_first
        if proxy.namespace == other.namespace and not gives_way:
            return sort_key <= other.queue_sort_key
        return proxy.priority > other.priority


@lru_cache(maxsize=4096)
def _break_tie(source: str, period: int) -> bytes:
    return hashlib.blake2b(f"{period}/{source}".encode(), digest_size=16).digest()
