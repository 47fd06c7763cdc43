"""Chooses the cluster in which preempting lower-priority pods makes a pod fit.

The target's kube-scheduler does the preemption, and respects disruption budgets. mcs only chooses
the cluster, in the way that kube-scheduler chooses a node (`pickOneNodeForPreemption`). It prefers
the lowest priority of the highest-priority victim, and then the fewest victims. If the target
preempts nothing after all, the pod is moved like any other that cannot start (see `relocation`).

Arrays show on which nodes preemption would make enough room (see `capacity.preemptible`). Like
kube-scheduler, mcs then selects the exact victims on only some of those nodes.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from functools import cached_property
from itertools import chain
from operator import itemgetter
from typing import Final, NamedTuple

import numpy as np

from mcs.decisions.capacity.drained import add_pod_slot
from mcs.decisions.capacity.kernel import Matrix
from mcs.decisions.capacity.node_chooser import NodeChoice
from mcs.decisions.capacity.node_fit import MAX_REPLICAS
from mcs.decisions.capacity.preemptible import PreemptibleUsage, VictimCandidate
from mcs.decisions.capacity.priorities import NO_PREEMPTION
from mcs.decisions.capacity.shapes import PassFlags
from mcs.decisions.evaluation.evaluator import Evaluator
from mcs.decisions.policies.candidates import Column
from mcs.projections.equivalence import EquivalenceClass
from mcs.projections.node_usage import Rows
from mcs.quantities import PODS, Resources

MAX_COMPARED_NODES: Final = 16
"""The maximum number of nodes whose exact preemption victims are computed for one pod."""

_MAX_SHORTLISTED_NODES: Final = 1000
_NO_VICTIM_PRIORITY: Final = -(1 << 40)
_ROWS_PER_UNIT_OF_WORK: Final = 200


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
    """

    def __init__(self, evaluator: Evaluator) -> None:
        self._state = evaluator.state
        self._evaluator = evaluator
        self._columns = evaluator.scores.columns
        self._victims: dict[NodeChoice, list[tuple[str, ...]]] = {}
        # The most promising nodes for each class and set of clusters. Later pods of the class reuse
        # this list instead of scanning all nodes again.
        self._shortlists: dict[tuple[EquivalenceClass, bytes], Rows] = {}
        self._compared: set[tuple[EquivalenceClass, int, bytes]] = set()
        self._options: dict[tuple[EquivalenceClass, int, bytes], PreemptionOption | None] = {}

    @property
    def is_search_limit_reached(self) -> bool:
        """Whether the cycle has used up its preemption searches, which only older schemas limit."""
        return False

    def may_preempt(self, pods: EquivalenceClass) -> bool:
        """Return whether these pods can preempt others in any cluster."""
        return bool(self._evaluator.running.list_preempting_priorities(pods.key))

    def choose(self, pods: EquivalenceClass) -> NodeChoice | None:
        """Return the best cluster and node where one of these pods fits by preemption, or None."""
        if not self.may_preempt(pods):
            return None
        option = self._find_option(pods, self._evaluator.get_open_flags(pods))
        if option is None:
            return None
        self._accept(option)
        return option.choice

    def pop_victims(self, choice: NodeChoice) -> tuple[str, ...]:
        """Return the ids of the pods to preempt on the chosen node, and forget them."""
        victim_lists = self._victims.pop(choice, None)
        return tuple(dict.fromkeys(chain.from_iterable(victim_lists))) if victim_lists else ()

    def count_at_most(self, shape: EquivalenceClass) -> Column:
        """Return how many such pods fit in each allowed cluster after preemption."""
        totals = np.zeros(len(self._columns.clusters), np.int64)
        for variant, flags in self._evaluator.list_variants(shape):
            if len(rows := self._select_feasible(variant, flags)):
                np.add.at(totals, self._columns.place[rows], self._count_on_nodes(variant, rows))
        return totals

    def can_fit(self, pods: EquivalenceClass) -> bool:
        """Return whether one of these pods fits anywhere by preemption, without seeking victims."""
        is_open, variants = (
            self._evaluator.get_open_flags(pods),
            self._evaluator.list_variants(pods),
        )
        return any(len(self._select_feasible(each, flags & is_open)) for each, flags in variants)

    def count_replicas(self, shape: EquivalenceClass, cluster: str) -> int:
        """Return the number of such pods that fit if all lower-priority pods are preempted."""
        variant = self._evaluator.adapt(shape, cluster)
        rows = self._select_feasible(variant, self._evaluator.filter.to_flags((cluster,)))
        return int(self._count_on_nodes(variant, rows).sum())

    def count_nodes(self, shapes: Iterable[EquivalenceClass], cluster: str) -> int:
        """Return on how many nodes of a cluster any of these pods fits after preemption."""
        flags = self._evaluator.filter.to_flags((cluster,))
        variants = (self._evaluator.adapt(each, cluster) for each in shapes)
        return len(
            {row for each in variants for row in self._select_feasible(each, flags).tolist()}
        )

    def choose_cluster(self, shape: EquivalenceClass, clusters: Sequence[str]) -> str:
        """Return the cluster with the best preemption option, or "" if there is none."""
        option = self._find_option(shape, self._evaluator.filter.to_flags(clusters))
        return option.choice.target if option is not None else ""

    def book(self, shape: EquivalenceClass, cluster: str) -> str:
        """Book capacity for one pod in a cluster where it fits, and return the node's name."""
        option = self._find_option(shape, self._evaluator.filter.to_flags((cluster,)))
        assert option is not None, "the caller must choose a cluster in which the pod fits"
        self._accept(option)
        self._evaluator.book(shape, option.choice, is_joint=True)
        return option.choice.node

    def cancel_booking(self, shape: EquivalenceClass, cluster: str, node: str) -> None:
        """Cancel the booking for one pod on a node, and the preemptions planned for it."""
        self._victims[NodeChoice(cluster, node)].pop()
        self._evaluator.unbook(shape, NodeChoice(cluster, node), is_joint=True)

    @cached_property
    def _node_count(self) -> int:
        # Count nodes instead of array rows. The work estimate determines where a cycle ends, so it
        # must be reproducible, and the number of rows depends on the history of the cache.
        return self._state.inventory.node_count

    def _accept(self, option: PreemptionOption) -> None:
        self._victims.setdefault(option.choice, []).append(option.victims)

    def _find_option(self, pods: EquivalenceClass, clusters: PassFlags) -> PreemptionOption | None:
        nodes = [
            (estimate, variant, row)
            for variant, flags in self._evaluator.list_variants(pods)
            for row, estimate in self._estimate_best_options(variant, flags & clusters)
        ]
        best: PreemptionOption | None = None
        for estimate, variant, row in sorted(nodes, key=itemgetter(0)):
            key = variant, row, self._columns.free[:, row].tobytes()
            # A skipped node counts as work too, because stored cycles ended by this measure.
            self._evaluator.work += key not in self._compared
            self._compared.add(key)
            if best is None or estimate < best:
                option = self._get_option_on_node(variant, row)
                best = min(filter(None, (best, option)), default=None)
        return best

    def _estimate_best_options(
        self, pods: EquivalenceClass, clusters: PassFlags
    ) -> Iterator[tuple[int, PreemptionOption]]:
        """Yield the row of each promising node, with an option at least as good as its real one."""
        if not (rows := self._list_best_rows(pods, clusters)):
            return
        indexes, required = self._get_required(pods)
        free = self._columns.free[indexes, rows]
        lacks_room = np.asarray((free >= 0).all(0) & (free < required).any(0)).tolist()
        priorities = self._get_usage(pods).lowest[rows].tolist()
        for row, needs_victim, lowest in zip(rows, lacks_room, priorities, strict=True):
            node = self._columns.nodes[row]
            assert node is not None, "a row without a node is never eligible"
            choice = NodeChoice(node.cluster, node.name)
            if needs_victim and lowest > _NO_VICTIM_PRIORITY:
                yield row, PreemptionOption(lowest, 1, choice, ())
            else:
                yield row, PreemptionOption(NO_PREEMPTION, 0, choice, ())

    def _list_best_rows(self, pods: EquivalenceClass, clusters: PassFlags) -> list[int]:
        """Return the rows of the nodes on which preemption is likely to cost the least."""
        key = pods, clusters.tobytes()
        rows = self._shortlists.get(key, np.zeros(0, np.intp))
        if len(rows):
            rows = rows[self._evaluator.reserved.is_unreserved[rows]]
            rows = self._spare_other_sources(pods, rows[self._count_on_nodes(pods, rows) > 0])
        if not len(rows):
            rows = self._select_feasible(pods, clusters)
            self._evaluator.work += self._node_count // _ROWS_PER_UNIT_OF_WORK
        if len(rows) > MAX_COMPARED_NODES:
            self._evaluator.work += len(rows) // _ROWS_PER_UNIT_OF_WORK
            rows = self._sort_by_estimated_cost(pods, rows)[:_MAX_SHORTLISTED_NODES]
        self._shortlists[key] = rows
        return list(rows[:MAX_COMPARED_NODES].tolist())

    def _sort_by_estimated_cost(self, pods: EquivalenceClass, rows: Rows) -> Rows:
        """Sort nodes by the priorities of their victims, and then by the estimated victim count."""
        columns, usage = self._columns, self._get_usage(pods)
        indexes, required = self._get_required(pods)
        free = columns.free[indexes, rows]
        mean = np.maximum(usage.amounts[indexes, rows] // np.maximum(usage.amounts[0, rows], 1), 1)
        # A negative free amount means that earlier bookings already require some victims. Those
        # victims do not count as a cost of this pod.
        doomed = np.maximum(-(free // mean), 0).max(0)
        victims = np.maximum(-((free - required) // mean), 0).max(0) - doomed
        keys = (
            np.where(victims > 0, usage.lowest[rows], NO_PREEMPTION),
            np.where(victims > 0, usage.highest[rows], NO_PREEMPTION),
            victims,
            columns.place[rows],
            -columns.rank[rows],
        )
        order = np.lexsort(keys[::-1])
        # Preempting only the pods with the lowest priority might not free enough. So always include
        # the node whose most important possible victim has the lowest priority.
        safest = int(keys[1][order].argmin())
        order[0], order[1 : safest + 1] = order[safest], order[:safest].copy()
        return rows[order]

    def _select_feasible(self, pods: EquivalenceClass, clusters: PassFlags) -> Rows:
        """Return the rows of the nodes where a pod fits if all lower-priority pods are preempted.

        A node that is reserved for a pod ahead in the queue does not qualify.
        """
        columns, evaluator = self._columns, self._evaluator
        if not (priorities := evaluator.running.list_preempting_priorities(pods.key)):
            return np.zeros(0, np.intp)
        usage = evaluator.running.get_preemptible(priorities)
        eligible = evaluator.get_shape(pods).eligible
        clusters = clusters & usage.has_victims
        numbers = clusters.nonzero()[0].tolist()
        if not numbers:
            return np.zeros(0, np.intp)
        eligible.update(numbers)
        span = columns.rows[numbers[0]] if len(numbers) == 1 else slice(0, len(columns.nodes))
        fits = eligible.rows[span] & evaluator.reserved.is_unreserved[span]
        required = add_pod_slot(pods.requests)
        for index, amount in zip(
            columns.get_resource_indexes(required), required.values(), strict=True
        ):
            fits &= columns.free[index, span] + usage.amounts[index, span] >= amount
        rows: Rows = span.start + fits.nonzero()[0]
        if not len(rows):
            return rows
        if evaluator.features.size_limits and usage.has_overflowed:
            # Skip nodes where the sum of the victims' requests has overflowed int64. A booking on
            # such a node could overflow too, and make the node appear to have free capacity.
            rows = rows[(usage.amounts[self._get_required(pods)[0], rows] >= 0).all(0)]
        return self._spare_other_sources(pods, rows[clusters[columns.place[rows]]])

    def _spare_other_sources(self, pods: EquivalenceClass, rows: Rows) -> Rows:
        """Leave out the nodes on which fair sharing protects a possible victim.

        The whole node is left out, because kube-scheduler chooses among its lower-priority pods.
        """
        source, shares = pods.key.source, self._evaluator.preemption_shares
        started = self._evaluator.reserved.placed_gangs
        if not len(rows) or shares.may_preempt_others(source, shares.get_demand(pods, started)):
            return rows
        columns, usage = self._columns, self._get_usage(pods)
        is_spared = usage.has_other_sources(rows, source)
        if columns.overcommitments and self._evaluator.features.displaced_bookings:
            # A node without victims can look free although a pod that has lost its booked node
            # needs the room. kube-scheduler would then preempt a pod of any source.
            is_overcommitted = np.zeros(len(columns.clusters), np.bool_)
            is_overcommitted[[*columns.overcommitments]] = True
            is_spared |= is_overcommitted[columns.place[rows]] & (usage.amounts[0, rows] == 0)
        is_remote = columns.place[rows] != columns.numbers.get(source, -1)
        return np.asarray(rows[~(is_remote & is_spared)])

    def _count_on_nodes(self, pods: EquivalenceClass, rows: Rows) -> Column:
        if not len(rows):
            return np.zeros(0, np.int64)
        indexes, required = self._get_required(pods)
        room = self._columns.free[indexes, rows] + self._get_usage(pods).amounts[indexes, rows]
        return np.asarray(np.minimum((room // required).min(0), MAX_REPLICAS))

    def _get_required(self, pods: EquivalenceClass) -> tuple[Matrix, Matrix]:
        """Return the indexes and the amounts of a pod's resources, each as a column vector."""
        required = add_pod_slot(pods.requests)
        indexes = np.array(self._columns.get_resource_indexes(required))
        return indexes[:, None], np.array([*required.values()], np.int64)[:, None]

    def _get_usage(self, pods: EquivalenceClass) -> PreemptibleUsage:
        running = self._evaluator.running
        return running.get_preemptible(running.list_preempting_priorities(pods.key))

    def _get_option_on_node(self, pods: EquivalenceClass, row: int) -> PreemptionOption | None:
        key = pods, row, self._columns.free[:, row].tobytes()
        if key not in self._options:
            self._options[key] = self._find_option_on_node(pods, row)
        return self._options[key]

    def _find_option_on_node(self, pods: EquivalenceClass, row: int) -> PreemptionOption | None:
        """Return the victims whose preemption makes one of these pods fit on a node, or None."""
        columns, running = self._columns, self._evaluator.running
        node, required = columns.nodes[row], add_pod_slot(pods.requests)
        assert node is not None, "a row without a node is never eligible"
        choice = NodeChoice(node.cluster, node.name)
        priority = running.list_preempting_priorities(pods.key)[columns.place[row]]
        lower = [each for each in running.list_on_node(choice) if each.priority < priority]
        amounts = columns.free[columns.get_resource_indexes(required), row].tolist()
        free = dict(zip(required, amounts, strict=True))
        # Pods that were booked on this node earlier might already require the preemption of other
        # pods. Those victims will be preempted in any case, so they are not counted as a cost of
        # placing the current pod.
        earlier = _select_victims(free, lower) if min(amounts) < 0 else []
        if earlier is None:
            return None
        left = {
            each: amount - required[each] for each, amount in _compute_free(free, earlier).items()
        }
        more = _select_victims(left, [each for each in lower if each not in earlier])
        if more is None:
            return None
        highest = max((each.priority for each in more), default=_NO_VICTIM_PRIORITY)
        return PreemptionOption(
            highest, len(more), choice, tuple(each.id for each in earlier + more)
        )


def _compute_free(free: Resources, pods: Iterable[VictimCandidate], sign: int = 1) -> Resources:
    """Return a node's free resources after `pods` have left it.

    If `sign` is -1, the pods are added to the node instead.
    """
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
