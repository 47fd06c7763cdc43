"""Chooses the cluster in which preempting lower-priority pods makes a pod fit.

The target's kube-scheduler does the preemption, and respects disruption budgets. mcs only chooses
the cluster, in the way that kube-scheduler chooses a node (`pickOneNodeForPreemption`). It prefers
the lowest priority of the highest-priority victim, and then the fewest victims. If the target
preempts nothing after all, the pod is moved like any other that cannot start (see `relocation`).

A pod's priority in a cluster is the value that its PriorityClass has in that cluster.

kube-scheduler does not preempt pods to free DRA devices, so a victim's devices count as still used.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterable, Sequence
from functools import cached_property
from heapq import heappop, heappush, heapreplace
from itertools import chain
from typing import Final, NamedTuple

from mcs.decisions.capacity.drained import add_pod_slot
from mcs.decisions.capacity.node_fit import DEFAULT_PODS, find_node_exclusion
from mcs.decisions.constraints.runtime_classes import RuntimeClassResolver
from mcs.decisions.evaluation.evaluator import ClusterSelector, NodeChoice
from mcs.events.constraints import Dependency
from mcs.events.object_values import ReportedPriorityClass
from mcs.kubernetes.objects.dependencies import PRIORITY_CLASS
from mcs.kubernetes.objects.devices import select_device_requests
from mcs.projections.equivalence import EquivalenceClass
from mcs.projections.state import State
from mcs.quantities import PODS, Resources

MAX_PODS: Final = 20_000
"""The most running pods that a cycle examines, unless a single cluster has more.

The next cycle starts with another cluster.
"""
MAX_NODES: Final = 10_000
"""The number of examined nodes after which a cycle starts on no further class of pods."""

_NO_CLASS: Final = ReportedPriorityClass(priority=0)
"""The class of a pod that names none, in a cluster without a default class."""
_NO_VICTIM_PRIORITY: Final = -(1 << 40)
_HIGHEST: Final = 1 << 40
# The multiples of this constant (2**32 divided by the golden ratio) spread evenly over 32 bits.
_GOLDEN: Final = 0x9E3779B1


class ResolvedPriority(NamedTuple):
    """The priority and preemption policy that a PriorityClass has in one cluster."""

    priority: int
    preempts: bool


class VictimCandidate(NamedTuple):
    """A pod on a node that could be preempted.

    Its `id` is the placement id, or the UID for a pod that mcs does not manage.
    """

    priority: int
    id: str
    requests: Resources


class PreemptionOption(NamedTuple):
    """A node on which a pod fits after preemption. The option that sorts first is the best.

    Attributes:
        highest: The highest priority among the additional victims.
        number: The number of additional victims.
        choice: The cluster and node.
        victims: All victims on the node, including those that earlier pods already preempt.
    """

    highest: int
    number: int
    choice: NodeChoice
    victims: tuple[str, ...]


class PreemptionPlanner:
    """The search for nodes on which pods fit after preemption, during one cycle.

    It implements `GangCapacity`, so pod groups can use it too.

    Bookings are kept in the cluster selector that is passed to the constructor.
    """

    def __init__(self, state: State, selection: ClusterSelector) -> None:
        self._state = state
        self._selection = selection
        self._resolve = RuntimeClassResolver(state).resolve
        self._priority_classes: dict[str, dict[str, ReportedPriorityClass]] = {}
        self._resolved: dict[tuple[str, str], ResolvedPriority | None] = {}
        self._priorities: dict[tuple[str, str], dict[str, int]] = {}
        self._candidates: dict[str, dict[str, list[VictimCandidate]]] = {}
        # The lowest priority of any pod, by cluster.
        self._lowest: dict[str, int] = {}
        self._examined_nodes = 0
        # Whether the preemption search for some waiting pods was postponed to the next cycle.
        self._postponed = False
        # For each cluster, the nodes whose bookings changed, so that their preemption victims
        # must be computed again.
        self._booked_nodes: dict[str, list[str]] = defaultdict(list)
        self._options: dict[tuple[EquivalenceClass, str], tuple[list[PreemptionOption], int]] = {}
        self._victims: dict[NodeChoice, list[tuple[str, ...]]] = {}

    @property
    def is_search_complete(self) -> bool:
        """Whether this cycle's preemption search covered all clusters and all waiting pods."""
        clusters = self._selection.filter.clusters
        has_all_clusters = not self._candidates or len(self._examined_clusters) == len(clusters)
        return has_all_clusters and not (self.is_search_limit_reached or self._postponed)

    @property
    def is_search_limit_reached(self) -> bool:
        """Whether the limit of examined nodes is reached, so that no further search may start."""
        return self._examined_nodes > MAX_NODES

    def may_preempt(self, pods: EquivalenceClass) -> bool:
        """Return whether these pods can preempt others and this cycle seeks victims for them."""
        if not self._get_priorities(pods) or self.is_search_limit_reached:
            return False
        later = pods in self._skipped_classes
        self._postponed |= later
        return not later

    def choose(self, pods: EquivalenceClass) -> NodeChoice | None:
        """Return the best cluster and node where one of these pods fits by preemption, or None."""
        if not self.may_preempt(pods):
            return None
        source, limits = pods.key.source, self._selection.limits
        clusters = (
            name
            for name in self._selection.list_allowed_clusters(pods)
            if not limits.is_active
            or limits.has_room(source, name, self._resolve(pods, name).requests)
        )
        option = self._find_option(pods, clusters)
        if option is None:
            return None
        self._accept(option)
        return option.choice

    def pop_victims(self, choice: NodeChoice) -> tuple[str, ...]:
        """Return the ids of the pods to preempt on the chosen node, and forget them."""
        victim_lists = self._victims.pop(choice, None)
        return tuple(dict.fromkeys(chain.from_iterable(victim_lists))) if victim_lists else ()

    def count_replicas(self, shape: EquivalenceClass, cluster: str) -> int:
        """Return the number of such pods that fit if all lower-priority pods are preempted."""
        if cluster not in self._get_priorities(shape) or not self._has_lower(shape, cluster):
            return 0
        required, nodes = (
            add_pod_slot(self._resolve(shape, cluster).requests),
            self._state.inventory.nodes.get(cluster, {}),
        )
        self._examined_nodes += len(nodes)
        capacities = (self._inspect_node(shape, cluster, node) for node in nodes)
        return sum(
            max(
                0,
                min(
                    amount // required[name]
                    for name, amount in _compute_free(*node_capacity).items()
                ),
            )
            for node_capacity in capacities
            if node_capacity is not None
        )

    def choose_cluster(self, shape: EquivalenceClass, clusters: Sequence[str]) -> str:
        """Return the cluster with the best preemption option, or "" if there is none."""
        option = self._find_option(shape, clusters)
        return option.choice.target if option is not None else ""

    def book(self, shape: EquivalenceClass, cluster: str) -> str:
        """Book capacity for one pod in a cluster where it fits, and return the node's name."""
        option = self._find_option(shape, (cluster,))
        assert option is not None, "the caller must choose a cluster in which the pod fits"
        self._accept(option)
        self._selection.book(option.choice, self._resolve(shape, cluster).requests)
        return option.choice.node

    def cancel_booking(self, shape: EquivalenceClass, cluster: str, node: str) -> None:
        """Cancel the booking for one pod on a node, and the preemptions planned for it."""
        self._victims[NodeChoice(cluster, node)].pop()
        requests = self._resolve(shape, cluster).requests
        self._selection.cancel_booking(NodeChoice(cluster, node), requests)
        self._booked_nodes[cluster].append(node)

    def _accept(self, option: PreemptionOption) -> None:
        self._victims.setdefault(option.choice, []).append(option.victims)
        self._booked_nodes[option.choice.target].append(option.choice.node)

    def _find_option(
        self, pods: EquivalenceClass, clusters: Iterable[str]
    ) -> PreemptionOption | None:
        ranks = self._get_priorities(pods)
        options = (
            self._find_option_in_cluster(pods, cluster) for cluster in clusters if cluster in ranks
        )
        return min((option for option in options if option is not None), default=None)

    def _find_option_in_cluster(
        self, pods: EquivalenceClass, cluster: str
    ) -> PreemptionOption | None:
        """Return the best node and victims for preemption in a cluster, or None.

        The first call examines every node. Later calls examine only the nodes with changed
        bookings.
        """
        booked = self._booked_nodes[cluster]
        if (pods, cluster) not in self._options:
            nodes: Iterable[str] = self._state.inventory.nodes.get(cluster, {})
            if not self._has_lower(pods, cluster):
                nodes = ()
            self._options[pods, cluster] = [], len(booked)
        else:
            nodes = dict.fromkeys(booked[self._options[pods, cluster][1] :])
        heap, _ = self._options[pods, cluster]
        for node in nodes:
            self._examined_nodes += 1
            if (option := self._find_option_on_node(pods, cluster, node)) is not None:
                heappush(heap, option)
        self._options[pods, cluster] = heap, len(booked)
        while heap:
            current = self._find_option_on_node(pods, cluster, heap[0].choice.node)
            if current == heap[0]:
                return current
            if current is None:
                heappop(heap)
            else:
                # The node's bookings changed after its victims were computed, so replace the
                # outdated heap entry.
                heapreplace(heap, current)
        return None

    def _find_option_on_node(
        self, pods: EquivalenceClass, cluster: str, node: str
    ) -> PreemptionOption | None:
        """Return the victims whose preemption makes one of these pods fit on a node, or None."""
        node_capacity = self._inspect_node(pods, cluster, node)
        if node_capacity is None:
            return None
        (free, lower), required = (
            node_capacity,
            add_pod_slot(self._resolve(pods, cluster).requests),
        )
        # Pods that were booked on this node earlier might already require the preemption of other
        # pods. Those victims will be preempted in any case, so they are not counted as a cost of
        # placing the current pod.
        earlier = _select_victims(free, lower)
        if earlier is None:
            return None
        left = {
            each: amount - required[each] for each, amount in _compute_free(free, earlier).items()
        }
        more = _select_victims(left, [each for each in lower if each not in earlier])
        if more is None:
            return None
        highest = max((each.priority for each in more), default=_NO_VICTIM_PRIORITY)
        ids = tuple(each.id for each in earlier + more)
        return PreemptionOption(highest, len(more), NodeChoice(cluster, node), ids)

    def _inspect_node(
        self, pods: EquivalenceClass, cluster: str, name: str
    ) -> tuple[Resources, list[VictimCandidate]] | None:
        """Return a node's free capacity and its lower-priority pods.

        The result is None if the pod could not run on the node even if it were empty, or if the
        node is reserved for a pod that is ahead of it.
        """
        if (cluster, name) in self._selection.reserved.nodes:
            return None
        pods = self._resolve(pods, cluster)
        node, required = self._state.inventory.nodes[cluster][name], add_pod_slot(pods.requests)
        offered = {PODS: DEFAULT_PODS} | node.allocatable
        if any(offered.get(each, 0) < amount for each, amount in required.items()):
            return None
        if find_node_exclusion(pods.constraints, node):
            return None
        used, priority = (
            self._selection.scores.get_used_resources(cluster, name),
            self._get_priorities(pods)[cluster],
        )
        free = {each: offered.get(each, 0) - used.get(each, 0) for each in required}
        on_node = self._get_candidates(cluster).get(name, ())
        lower = [each for each in on_node if each.priority < priority]
        devices = {*select_device_requests(required), *(required.keys() & node.dra_resources)}
        if devices and self._state.features.unpreemptible_devices:
            kept = dict.fromkeys(devices, 0)
            lower = [each._replace(requests=each.requests | kept) for each in lower]
        return free, lower

    def _has_lower(self, pods: EquivalenceClass, cluster: str) -> bool:
        """Return whether any pod in a cluster has a lower priority than the waiting `pods`."""
        if cluster not in self._lowest:
            candidates = self._get_candidates(cluster).values()
            self._lowest[cluster] = min(
                (each.priority for on_node in candidates for each in on_node), default=_HIGHEST
            )
        return self._lowest[cluster] < self._get_priorities(pods)[cluster]

    def _get_priorities(self, pods: EquivalenceClass) -> dict[str, int]:
        """Return the priority of these pods in each cluster where they may preempt others."""
        key = source, class_name = pods.key.source, _get_class_name(pods.key.needs)
        if key not in self._priorities:
            resolved_by_cluster = {
                cluster: self._resolve_priority(cluster, class_name)
                for cluster in (source, *self._examined_clusters)
            }
            in_source = resolved_by_cluster[source]
            self._priorities[key] = {
                cluster: resolved.priority
                for cluster in self._examined_clusters
                if (resolved := resolved_by_cluster[cluster]) is not None
                and resolved.preempts
                # A PriorityClass that never preempts in the source cluster must not preempt in any
                # other cluster.
                and (in_source is None or in_source.preempts)
                and resolved.priority > self._priority_floors[cluster]
            }
        return self._priorities[key]

    def _resolve_priority(self, cluster: str, class_name: str) -> ResolvedPriority | None:
        """Resolve a PriorityClass in a cluster, or return None if its priority is not known."""
        if (cluster, class_name) not in self._resolved:
            classes = self._get_priority_classes(cluster)
            # If a cluster has several default PriorityClasses, use the first that was reported.
            # Kubernetes uses the lowest priority, but changing this rule would make recorded
            # decisions irreproducible.
            default = next((each for each in classes.values() if each.is_default), _NO_CLASS)
            reported = classes.get(class_name) if class_name else default
            self._resolved[cluster, class_name] = (
                None
                if reported is None or reported.priority is None
                else ResolvedPriority(reported.priority, reported.preempts)
            )
        return self._resolved[cluster, class_name]

    def _get_priority_classes(self, cluster: str) -> dict[str, ReportedPriorityClass]:
        """Return the PriorityClasses of a cluster by name."""
        if cluster not in self._priority_classes:
            self._priority_classes[cluster] = self._state.objects.list_priority_classes(cluster)
        return self._priority_classes[cluster]

    @cached_property
    def _skipped_classes(self) -> Collection[EquivalenceClass]:
        """The equivalence classes of deferred pods that get no preemption search in this cycle.

        Classes are skipped only if there are more than one cycle can examine. About every second
        cycle then starts at the head of the queue, and the others start at evenly spread positions.
        """
        backlog = self._state.backlog
        nodes = sum(
            len(self._state.inventory.nodes.get(name, ())) for name in self._examined_clusters
        )
        if len(backlog.queue.classes) * nodes <= MAX_NODES:
            return ()
        firsts = sorted((pods.orders[0], pods) for pods in backlog.queue.classes.values())
        deferred = [
            pods
            for (*_, uid), pods in firsts
            if backlog.proxies[uid].deferred is not None and self._get_priorities(pods)
        ]
        count = len(deferred)
        if (count - 1) * nodes <= MAX_NODES:
            return ()
        begin = (self._state.cycle * _GOLDEN % 2**32 * 2 * count >> 32) - count
        return frozenset(deferred[: max(0, begin)])

    @cached_property
    def _priority_floors(self) -> dict[str, int]:
        """A lower bound on the priorities of the pods in each cluster."""
        lowest = self._state.inventory.pods.lowest_priority
        # The priority of a PriorityClass can be unknown, and is then treated as 0. This does not
        # affect the minimum, because the list also contains `lowest`, which is at most 0.
        return {
            name: min(
                [
                    lowest,
                    *(each.priority or 0 for each in self._get_priority_classes(name).values()),
                ]
            )
            for name in self._examined_clusters
        }

    @cached_property
    def _examined_clusters(self) -> Collection[str]:
        """The clusters in which this cycle searches for pods to preempt."""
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

    def _get_candidates(self, cluster: str) -> dict[str, list[VictimCandidate]]:
        """Return the pods of a cluster by node."""
        if cluster in self._candidates:
            return self._candidates[cluster]
        by_node = self._candidates[cluster] = defaultdict[str, list[VictimCandidate]](list)
        inventory, proxies = self._state.inventory, self._state.backlog.proxies
        for id in self._state.ledger.living.get(cluster, ()):
            placement, charge = self._state.ledger.placements[id], inventory.placed.get(id)
            proxy = proxies.get(placement.uid)
            if charge is None or proxy is None:
                continue
            resolved = self._resolve_priority(cluster, _get_class_name(proxy.needs))
            if placement.runs_locally:
                by_node[charge.node].append(VictimCandidate(proxy.priority, id, charge.requests))
            elif resolved is not None:
                by_node[charge.node].append(VictimCandidate(resolved.priority, id, charge.requests))
        if cluster in inventory.usage:
            for uid, node, requests, _, priority in inventory.pods.iterate(
                inventory.usage[cluster]
            ):
                by_node[node].append(VictimCandidate(priority, uid, requests))
        return by_node


def _get_class_name(needs: Iterable[Dependency]) -> str:
    return next((each.name for each in needs if each.kind == PRIORITY_CLASS), "")


def _compute_free(free: Resources, pods: Iterable[VictimCandidate], sign: int = 1) -> Resources:
    """Return a node's free resources without `pods`, or with them added if `sign` is -1."""
    left = dict(free)
    for each in pods:
        for name in left:
            left[name] += sign * (each.requests.get(name, 0) + (name == PODS))
    return left


def _select_victims(
    free: Resources, lower: Sequence[VictimCandidate]
) -> list[VictimCandidate] | None:
    """Return the pods to preempt so that no resource is overcommitted, or None if that fails.

    As in kube-scheduler, all lower-priority pods are removed first. They are then added back in
    order of descending priority, as long as they fit.
    """
    left, victims = _compute_free(free, lower), []
    if min(left.values()) < 0:
        return None
    for pod in sorted(lower, key=lambda pod: (-pod.priority, pod.id)):
        with_pod = _compute_free(left, (pod,), -1)
        if min(with_pod.values()) < 0:
            victims.append(pod)
        else:
            left = with_pod
    return victims
