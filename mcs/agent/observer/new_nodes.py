"""Delayed publication of new nodes until the pods that triggered the scale-up are bound.

An autoscaler adds a node for pods that kube-scheduler could not place. Until those pods are bound,
the node looks empty. A pod that mcs placed on it would arrive too late and trigger a second
scale-up (invariant I11).

An increase in capacity is therefore not published while a Pending pod in this cluster fits on the
node, judging by its requests, node selector, node affinity and tolerations. That pod can be a
delegate, an ungated proxy or any other pod. This delay has a time limit, because a pod that stays
Pending for longer than kube-scheduler needs must be blocked by something else.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterator
from typing import Final, NamedTuple

import msgspec

from mcs.agent.observer.usage import NodeRequestTotals
from mcs.decisions.capacity.node_fit import count_replicas, find_node_exclusion
from mcs.events.constraints import Constraints
from mcs.events.observations import NodeObserved
from mcs.ports import Clock
from mcs.projections.nodes import NodeState
from mcs.quantities import PODS, Resources
from mcs.runtime.workqueue import WorkQueue

MAX_HOLD_S: Final = 30.0
"""The longest time for which a node is held back.

kube-scheduler retries a pod within ten seconds of a new node (`podMaxBackoffSeconds`).
"""


class PendingPod(NamedTuple):
    """The properties of a Pending pod that determine on which nodes it fits."""

    requests: Resources
    constraints: Constraints


class NewNodeBuffer:
    """A buffer that delays publishing a new node until the Pending pods that fit it are bound."""

    def __init__(
        self, clock: Clock, usage: NodeRequestTotals, publish: Callable[[NodeObserved], None]
    ) -> None:
        self._usage = usage
        self._publish = publish
        # Many Pending pods are alike, so each distinct `PendingPod` is stored once, under its JSON
        # encoding. `_waiting` holds that key for each pod UID.
        self._waiting: dict[str, bytes] = {}
        self._shapes: dict[bytes, PendingPod] = {}
        self._shape_counts: Counter[bytes] = Counter()
        self._held: dict[str, NodeObserved] = {}
        self._timeouts = WorkQueue(self._release_after_timeout, clock, name="new nodes", workers=1)

    async def run(self) -> None:
        """Publish each delayed node after `MAX_HOLD_S` at the latest, until cancelled."""
        await self._timeouts.run()

    def set_pending_pod(self, uid: str, pod: PendingPod | None) -> None:
        """Record a Pending pod, or pass None when it stops being Pending.

        This can release held nodes, so the caller must first publish the node that the pod was
        bound to.
        """
        before = self._waiting.pop(uid, None)
        if before is not None:
            self._shape_counts[before] -= 1
            if not self._shape_counts[before]:
                del self._shape_counts[before], self._shapes[before]
        if pod is not None:
            key = self._waiting[uid] = msgspec.json.encode(pod)
            self._shapes[key] = pod
            self._shape_counts[key] += 1
        elif before is not None:
            for node in list(self._held.values()):
                if not any(self._find_fitting_pods(node)):
                    self._release(node.name)

    def hold_for_pending_pods(self, old_node: NodeObserved | None, new_node: NodeObserved) -> bool:
        """Delay publishing a node update that adds capacity which a Pending pod is waiting for.

        Returns:
            True if the caller must not publish the node, because the buffer has already published
            the node or will publish it later.
        """
        held = new_node.name in self._held
        if held:
            self._held[new_node.name] = new_node
        fitting = set(self._find_fitting_pods(new_node))
        if not fitting:
            self._release(new_node.name)
            return held
        if not held:
            # Delay an update only if it makes the node usable for a Pending pod, for example by
            # removing a startup taint. A pod that fit before is blocked by something else.
            if old_node and fitting <= set(self._find_fitting_pods(old_node)):
                return False
            self._held[new_node.name] = new_node
            self._timeouts.add_after(new_node.name, MAX_HOLD_S)
        return True

    def forget(self, node_name: str) -> None:
        """Drop a deleted node without publishing it."""
        self._held.pop(node_name, None)

    def _find_fitting_pods(self, node: NodeObserved) -> Iterator[bytes]:
        """Yield the keys of the Pending pods that fit on a node."""
        if not self._shapes:
            return
        state = NodeState.from_observation("", node)
        used = {**self._usage.used.get(node.name, {}), PODS: self._usage.pods.get(node.name, 0)}
        for key, (requests, constraints) in self._shapes.items():
            has_room = count_replicas(requests, state, used)[0] > 0
            if has_room and not find_node_exclusion(constraints, state):
                yield key

    def _release(self, name: str) -> None:
        if (node := self._held.pop(name, None)) is not None:
            self._publish(node)

    async def _release_after_timeout(self, name: str) -> None:
        self._release(name)
