"""Room that pods of lower priority leave to those that fit nowhere.

The target's kube-scheduler preempts them, within disruption budgets. mcs only chooses the cluster,
as kube-scheduler chooses a node (``pickOneNodeForPreemption``): the one whose most important victim
is the least important, then the one with the fewest. If nothing is preempted there after all, the
pod moves as any that cannot start (``relocation``).

In each cluster a pod is worth what its PriorityClass says there.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterable, Sequence
from functools import cached_property
from heapq import heappop, heappush, heapreplace
from itertools import chain
from typing import Final, NamedTuple

from mcs.decisions.capacity.selection import Choice, Selection
from mcs.decisions.node_fit import DEFAULT_PODS, filter_reason
from mcs.events.constraints import Dependency
from mcs.events.object_values import ReportedPriorityClass
from mcs.kubernetes.objects.dependencies import PRIORITY_CLASS
from mcs.projections.equivalence import EquivalenceClass
from mcs.projections.state import State
from mcs.quantities import PODS, Resources

MAX_PODS: Final = 20_000
"""Pods that a cycle looks at, or those of one cluster; the next one continues behind them."""
MAX_NODES: Final = 10_000
"""Nodes after which it looks at no further classes of pods."""

_NO_CLASS: Final = ReportedPriorityClass(priority=0)
"""The class of a pod that names none, in a cluster without a default class."""
_NOBODY: Final = -(1 << 40)
_HIGHEST: Final = 1 << 40
_GOLDEN: Final = 0x9E3779B1  # multiples of it are spread evenly over 32 bits


class Worth(NamedTuple):
    """What a PriorityClass says in a cluster."""

    priority: int
    preempts: bool


class Tenant(NamedTuple):
    """A pod on a node. ``id``: its placement, or the uid of one that mcs does not manage."""

    priority: int
    id: str
    requests: Resources


class Offer(NamedTuple):
    """A node that has room for a pod once the ``victims`` left, of whom some leave for earlier pods
    already. The least offer is the best: that with the least important others, and the fewest.
    """

    highest: int  # priority of the others
    number: int
    choice: Choice
    victims: tuple[str, ...]


class Preemption:
    """The room of clusters during one cycle if less important pods leave; see also
    ``gang_placement.Room``. ``selection`` has the bookings.
    """

    def __init__(self, state: State, selection: Selection) -> None:
        self._state = state
        self._selection = selection
        self._priority_classes: dict[str, dict[str, ReportedPriorityClass]] = {}
        self._worths: dict[tuple[str, str], Worth | None] = {}
        self._ranks: dict[tuple[str, str], dict[str, int]] = {}
        self._tenants: dict[str, dict[str, list[Tenant]]] = {}
        self._lowest: dict[str, int] = {}  # priority of any pod, by cluster
        self._seen = 0  # nodes
        self._postponed = False  # whether a class was left to the next cycle
        self._booked: dict[str, list[str]] = defaultdict(list)  # nodes whose offers changed
        self._offers: dict[tuple[EquivalenceClass, str], tuple[list[Offer], int]] = {}
        self._victims: dict[Choice, list[tuple[str, ...]]] = {}

    @property
    def whole(self) -> bool:
        """Whether it looked at all clusters, if at any."""
        clusters = self._selection.filter.clusters
        whole = not self._tenants or len(self._turn) == len(clusters)
        return whole and not (self.spent or self._postponed)

    @property
    def spent(self) -> bool:
        """Whether it has looked at enough nodes: no further pod or group may ask in this cycle."""
        return self._seen > MAX_NODES

    def may_ask(self, pods: EquivalenceClass) -> bool:
        """Whether others might leave for pods of a class, or their group, and this cycle looks."""
        if not self._rank(pods) or self.spent:
            return False  # nearly always
        later = pods in self._later
        self._postponed |= later
        return not later

    def choose(self, pods: EquivalenceClass) -> Choice | None:
        """The cluster and node for the next pod of a class; None: no pod would leave for it."""
        if not self.may_ask(pods):
            return None
        offer = self._offer(pods, self._selection.open_to(pods))
        if offer is None:
            return None
        self._take(offer)
        return offer.choice

    def victims(self, choice: Choice) -> tuple[str, ...]:
        """The pods that leave for those chosen or booked to go there; returned once."""
        found = self._victims.pop(choice, None)
        return tuple(dict.fromkeys(chain.from_iterable(found))) if found else ()

    def replicas(self, shape: EquivalenceClass, cluster: str) -> int:
        """How many such pods fit in a cluster if all that are less important leave."""
        if cluster not in self._rank(shape) or not self._has_lower(shape, cluster):
            return 0
        asked, nodes = _asked(shape.requests), self._state.inventory.nodes.get(cluster, {})
        self._seen += len(nodes)
        rooms = (self._room(shape, cluster, node) for node in nodes)
        return sum(
            max(0, min(amount // asked[name] for name, amount in _freed(*room).items()))
            for room in rooms
            if room is not None
        )

    def best(self, shape: EquivalenceClass, clusters: Sequence[str]) -> str:
        """The cluster with the best offer; empty: there is none."""
        offer = self._offer(shape, clusters)
        return offer.choice.target if offer is not None else ""

    def book(self, shape: EquivalenceClass, cluster: str) -> str:
        """Book such a pod in a cluster, which must have room; returns the node's name."""
        offer = self._offer(shape, (cluster,))
        assert offer is not None, "the cluster has room"
        self._take(offer)
        self._selection.book(offer.choice, shape.requests)
        return offer.choice.node

    def unbook(self, shape: EquivalenceClass, cluster: str, node: str) -> None:
        """Undo ``book``."""
        self._victims[Choice(cluster, node)].pop()
        self._selection.unbook(Choice(cluster, node), shape.requests)
        self._booked[cluster].append(node)

    def _take(self, offer: Offer) -> None:
        self._victims.setdefault(offer.choice, []).append(offer.victims)
        self._booked[offer.choice.target].append(offer.choice.node)

    def _offer(self, pods: EquivalenceClass, clusters: Iterable[str]) -> Offer | None:
        ranks = self._rank(pods)
        found = (self._best_in(pods, cluster) for cluster in clusters if cluster in ranks)
        return min((offer for offer in found if offer is not None), default=None)

    def _best_in(self, pods: EquivalenceClass, cluster: str) -> Offer | None:
        """The best offer of a cluster. All nodes are looked at once, then those that changed."""
        booked = self._booked[cluster]
        if (pods, cluster) not in self._offers:
            nodes: Iterable[str] = self._state.inventory.nodes.get(cluster, {})
            if not self._has_lower(pods, cluster):
                nodes = ()
            self._offers[pods, cluster] = [], len(booked)
        else:
            nodes = dict.fromkeys(booked[self._offers[pods, cluster][1] :])
        offers, _ = self._offers[pods, cluster]
        for node in nodes:
            self._seen += 1
            if (offer := self._offer_of(pods, cluster, node)) is not None:
                heappush(offers, offer)
        self._offers[pods, cluster] = offers, len(booked)
        while offers:
            now = self._offer_of(pods, cluster, offers[0].choice.node)
            if now == offers[0]:
                return now
            if now is None:
                heappop(offers)
            else:  # others were booked there meanwhile
                heapreplace(offers, now)
        return None

    def _offer_of(self, pods: EquivalenceClass, cluster: str, node: str) -> Offer | None:
        """What a node offers to the next pod of a class."""
        room = self._room(pods, cluster, node)
        if room is None:
            return None
        (free, lower), asked = room, _asked(pods.requests)
        earlier = _leaving(free, lower)
        if earlier is None:
            return None
        left = {each: amount - asked[each] for each, amount in _freed(free, earlier).items()}
        more = _leaving(left, [each for each in lower if each not in earlier])
        if more is None:
            return None
        highest = max((each.priority for each in more), default=_NOBODY)
        ids = tuple(each.id for each in earlier + more)
        return Offer(highest, len(more), Choice(cluster, node), ids)

    def _room(
        self, pods: EquivalenceClass, cluster: str, name: str
    ) -> tuple[Resources, list[Tenant]] | None:
        """What is free on a node, and who is less important there; None: it does not take them."""
        node, asked = self._state.inventory.nodes[cluster][name], _asked(pods.requests)
        offered = {PODS: DEFAULT_PODS} | node.allocatable
        if any(offered.get(each, 0) < amount for each, amount in asked.items()):
            return None  # nor would it if it were empty
        if filter_reason(pods.constraints, node):
            return None
        used, priority = self._selection.scores.used(cluster, name), self._rank(pods)[cluster]
        free = {each: offered.get(each, 0) - used.get(each, 0) for each in asked}
        there = self._tenants_of(cluster).get(name, ())
        return free, [each for each in there if each.priority < priority]

    def _has_lower(self, pods: EquivalenceClass, cluster: str) -> bool:
        """Whether any pod in a cluster is less important."""
        if cluster not in self._lowest:
            tenants = self._tenants_of(cluster).values()
            self._lowest[cluster] = min(
                (each.priority for there in tenants for each in there), default=_HIGHEST
            )
        return self._lowest[cluster] < self._rank(pods)[cluster]

    def _rank(self, pods: EquivalenceClass) -> dict[str, int]:
        """The priority of pods in each cluster where they may preempt others."""
        key = source, named = pods.kind.source, _class_name(pods.kind.needs)
        if key not in self._ranks:
            worths = {cluster: self._worth(cluster, named) for cluster in (source, *self._turn)}
            home = worths[source]
            self._ranks[key] = {
                cluster: worth.priority
                for cluster in self._turn
                if (worth := worths[cluster]) is not None
                and worth.preempts
                and (home is None or home.preempts)
                and worth.priority > self._least[cluster]
            }
        return self._ranks[key]

    def _worth(self, cluster: str, named: str) -> Worth | None:
        """What a class is worth in a cluster; None: not known, as its agent is older."""
        if (cluster, named) not in self._worths:
            classes = self._classes(cluster)
            # Of several default classes, this takes the one that was reported first. Kubernetes
            # takes the lowest, but recorded decisions depend on this order.
            default = next((each for each in classes.values() if each.is_default), _NO_CLASS)
            reported = classes.get(named) if named else default
            self._worths[cluster, named] = (
                None
                if reported is None or reported.priority is None
                else Worth(reported.priority, reported.preempts)
            )
        return self._worths[cluster, named]

    def _classes(self, cluster: str) -> dict[str, ReportedPriorityClass]:
        """Return the PriorityClasses of a cluster by name."""
        if cluster not in self._priority_classes:
            self._priority_classes[cluster] = self._state.objects.list_priority_classes(cluster)
        return self._priority_classes[cluster]

    @cached_property
    def _later(self) -> Collection[EquivalenceClass]:
        """Classes that an earlier cycle found no room for, and that this one passes over. If there
        are more than a cycle can look at, every second one does so with the first of the queue.
        """
        backlog = self._state.backlog
        nodes = sum(len(self._state.inventory.nodes.get(name, ())) for name in self._turn)
        if len(backlog.queue.lines) * nodes <= MAX_NODES:
            return ()
        firsts = sorted((pods.orders[0], pods) for pods in backlog.queue.lines.values())
        deferred = [
            pods
            for (*_, uid), pods in firsts
            if backlog.proxies[uid].deferred is not None and self._rank(pods)
        ]
        count = len(deferred)
        if (count - 1) * nodes <= MAX_NODES:
            return ()
        begin = (self._state.cycle * _GOLDEN % 2**32 * 2 * count >> 32) - count
        return frozenset(deferred[: max(0, begin)])

    @cached_property
    def _least(self) -> dict[str, int]:
        """By cluster, a priority that none of its pods is below."""
        lowest = self._state.inventory.pods.least
        # `lowest` is at most 0, so a class without a priority can count as 0.
        return {
            name: min([lowest, *(each.priority or 0 for each in self._classes(name).values())])
            for name in self._turn
        }

    @cached_property
    def _turn(self) -> Collection[str]:
        """The clusters that this cycle looks at."""
        living, pods = self._state.ledger.living, self._state.inventory.pods.rows
        names = self._selection.filter.clusters
        begin, seen = self._state.cycle % max(1, len(names)), 0
        turn: list[str] = []
        for name in names[begin:] + names[:begin]:
            seen += len(living.get(name, ())) + len(pods.get(name, ()))
            if turn and seen > MAX_PODS:
                break
            turn.append(name)
        return turn

    def _tenants_of(self, cluster: str) -> dict[str, list[Tenant]]:
        """The pods of a cluster by node."""
        if cluster in self._tenants:
            return self._tenants[cluster]
        found = self._tenants[cluster] = defaultdict[str, list[Tenant]](list)
        inventory, proxies = self._state.inventory, self._state.backlog.proxies
        for id in self._state.ledger.living.get(cluster, ()):
            placement, charge = self._state.ledger.placements[id], inventory.placed.get(id)
            proxy = proxies.get(placement.uid)
            if charge is None or proxy is None:
                continue
            worth = self._worth(cluster, _class_name(proxy.needs))
            if placement.in_place:
                found[charge.node].append(Tenant(proxy.priority, id, charge.requests))
            elif worth is not None:
                found[charge.node].append(Tenant(worth.priority, id, charge.requests))
        if cluster in inventory.usage:
            for uid, node, requests, _, priority in inventory.pods.each(inventory.usage[cluster]):
                found[node].append(Tenant(priority, uid, requests))
        return found


def _class_name(needs: Iterable[Dependency]) -> str:
    return next((each.name for each in needs if each.kind == PRIORITY_CLASS), "")


def _asked(requests: Resources) -> Resources:
    """What must be free for a pod."""
    return {PODS: 1} | {name: amount for name, amount in requests.items() if amount > 0}


def _freed(free: Resources, pods: Iterable[Tenant], sign: int = 1) -> Resources:
    """What is free once these pods left; with ``sign`` -1, came back."""
    left = dict(free)
    for each in pods:
        for name in left:
            left[name] += sign * (each.requests.get(name, 0) + (name == PODS))
    return left


def _leaving(free: Resources, lower: Sequence[Tenant]) -> list[Tenant] | None:
    """The least important pods that leave until nothing is overcommitted: as kube-scheduler does,
    all leave, and the most important come back while there is room. None: it always is.
    """
    left, leaving = _freed(free, lower), []
    if min(left.values()) < 0:
        return None
    for each in sorted(lower, key=lambda each: (-each.priority, each.id)):
        with_it = _freed(left, (each,), -1)
        if min(with_it.values()) < 0:
            leaving.append(each)
        else:
            left = with_it
    return leaving
