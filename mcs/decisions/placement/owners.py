"""Lets each source use its own cluster before fair sharing divides the rest among all sources.

The start guarantee lets a source's kube-scheduler bind its waiting pods, whatever their share is.
A remote pod placed on the same node would lose that race, and stay Pending. A cycle therefore
begins with the *owners' pass* through the queue, which accepts only local placements.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from typing import Final

from mcs.decisions.capacity.node_chooser import NodeChoice
from mcs.decisions.capacity.scale_up import get_log_time_unix_s, was_created_by
from mcs.decisions.evaluation.evaluator import Evaluator
from mcs.decisions.evaluation.preemption import PreemptionPlanner
from mcs.projections.equivalence import EquivalenceClass
from mcs.projections.proxy import Proxy

WAITING_AFTER_S: Final = 10
"""The age at which a pod counts as waiting for capacity, because it may have lost its gate."""


class OwnersPass:
    """The rules of the owners' pass in one cycle."""

    def __init__(self, evaluator: Evaluator) -> None:
        self._evaluator = evaluator
        self._backlog = evaluator.state.backlog
        self._cutoff_s = get_log_time_unix_s(evaluator.state) - WAITING_AFTER_S
        self._finished_sources: set[str] = set()

    def is_needed(self) -> bool:
        """Return whether several sources wait, and a target's own pod is `WAITING_AFTER_S` old."""
        namespaces, targets = self._backlog.queue.namespaces, self._evaluator.scores.columns.numbers
        first, _ = next(iter(namespaces))
        return any(source != first for source, _ in namespaces) and any(
            was_created_by(self._backlog.proxies[pods.orders[0][2]], self._cutoff_s)
            for (source, _), classes in namespaces.items()
            if source in targets
            for pods in classes
        )

    def can_only_preempt(self, pods: EquivalenceClass, preemption: PreemptionPlanner) -> bool:
        """Return whether a pod or group lacks free room in its source, but could preempt.

        Such pods skip this pass, so that the expensive search for their victims runs only once.
        """
        if not preemption.may_preempt(pods):
            return False
        if self._count_local_room(pods) >= (len(pods.orders) if pods.key.group else 1):
            return False
        return preemption.can_fit(pods)

    def choose_local_node(self, pods: EquivalenceClass, proxy: Proxy) -> NodeChoice | None:
        """Choose a free node of its source for a pod whose best cluster is another one.

        Return None if the pod is new, has failed in its source, or if the fleet has enough room for
        the whole queue. The scoring policy then decides as usual.
        """
        if proxy.source in pods.key.tried or not was_created_by(proxy, self._cutoff_s):
            return None
        if (choice := self._find_free_local_node(pods)) is None:
            return None
        return choice if self._is_room_scarce(pods) else None

    def is_limited_to_remote(self, variant: EquivalenceClass, choice: NodeChoice) -> bool:
        """Return whether a single pod got a remote node, and can use no free node of its source.

        Its group or its topology rules can exclude a source that has room. Such a pod skips the
        pass, and leaves that room to the source's later pods.
        """
        if choice.target == variant.key.source or not self._evaluator.features.stable_owners_pass:
            return False
        return self._find_free_local_node(variant) is None

    def try_accept(self, places: Sequence[tuple[EquivalenceClass, NodeChoice]]) -> bool:
        """Return whether a pod or group may take these nodes in the owners' pass.

        If the pods prefer another cluster but could use their source, the pass ends for that
        source. Its later pods would otherwise take that room, even with a lower priority.
        """
        source = places[0][0].key.source
        if all(choice.target == source for _, choice in places):
            return source not in self._finished_sources
        remote = Counter(pods for pods, choice in places if choice.target != source)
        if all(
            self._count_local_room(pods) >= count and self._is_room_scarce(pods)
            for pods, count in remote.items()
        ):
            self._finished_sources.add(source)
        return False

    def _find_free_local_node(self, pods: EquivalenceClass) -> NodeChoice | None:
        evaluator, source = self._evaluator, pods.key.source
        choices = (evaluator.choose(each, [source]) for each in evaluator.list_stages(pods))
        return next(filter(None, choices), None)

    def _count_local_room(self, pods: EquivalenceClass) -> int:
        number = self._evaluator.scores.columns.numbers.get(pods.key.source)
        # Evaluating the constraints is expensive, so first check that the source has room at all.
        if number is None or not (fitting := self._evaluator.count_fitting(pods)[number]):
            return 0
        return int(min(fitting, self._evaluator.count_allowed(pods)[number]))

    def _is_room_scarce(self, pods: EquivalenceClass) -> bool:
        return bool(sum(self._evaluator.count_placeable(pods).tolist()) < self._backlog.queue.count)
