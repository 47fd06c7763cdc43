"""Delayed publication of new nodes until the pods that triggered the scale-up are bound.

An autoscaler adds a node for pods that kube-scheduler could not place. Until those pods are bound,
the node looks empty. A pod that mcs placed on it would arrive too late and trigger a second
scale-up (invariant I11).

So an increase in capacity is held back while a Pending pod in this cluster fits on the node. That
pod can be a delegate or any other pod. The hold has a time limit, because a pod that stays Pending
for longer than kube-scheduler needs must be blocked by something else.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable
from typing import Final

from mcs.agent.observer.usage import NodeRequestTotals
from mcs.events.observations import NodeObserved
from mcs.ports import Clock
from mcs.quantities import PODS, Resources
from mcs.runtime.workqueue import WorkQueue

MAX_HOLD_S: Final = 30.0
"""The longest time for which a node is held back.

kube-scheduler retries a pod within ten seconds of a new node (`podMaxBackoffSeconds`).
"""

_PodRequests = tuple[tuple[str, int], ...]


class NewNodeBuffer:
    """A buffer that delays publishing a new node until the Pending pods that fit it are bound."""

    def __init__(
        self, clock: Clock, usage: NodeRequestTotals, publish: Callable[[NodeObserved], None]
    ) -> None:
        self._usage = usage
        self._publish = publish
        # The requests of each Pending pod, by uid.
        self._waiting: dict[str, _PodRequests] = {}
        # The number of Pending pods with each distinct set of requests.
        self._request_counts: Counter[_PodRequests] = Counter()
        self._held: dict[str, NodeObserved] = {}
        self._timeouts = WorkQueue(self._release_after_timeout, clock, name="new nodes", workers=1)

    async def run(self) -> None:
        """Publish each delayed node after `MAX_HOLD_S` at the latest, until cancelled."""
        await self._timeouts.run()

    def set_pending_pod(self, uid: str, requests: Resources | None) -> None:
        """Record the requests of a Pending pod, or pass None when it stops being Pending.

        This can release held nodes, so the caller must first publish the node that the pod was
        bound to.
        """
        before = self._waiting.pop(uid, None)
        if before is not None:
            self._request_counts[before] -= 1
            # Adding an empty Counter removes the entries with a count of zero.
            self._request_counts += Counter()
        if requests is not None:
            needed = self._waiting[uid] = tuple(requests.items())
            self._request_counts[needed] += 1
        elif before is not None:
            for node in list(self._held.values()):
                if not self._is_awaited(node):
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
        if not self._is_awaited(new_node):
            self._release(new_node.name)
            return held
        if not held:
            # A node update is delayed only if it makes the node usable for a Pending pod. If a
            # Pending pod already fit on the node before the update and no taint was removed, the
            # node has not become more usable. Do not delay such an update.
            if old_node and {*old_node.taints} <= {*new_node.taints} and self._is_awaited(old_node):
                return False
            self._held[new_node.name] = new_node
            self._timeouts.add_after(new_node.name, MAX_HOLD_S)
        return True

    def forget(self, node_name: str) -> None:
        """Drop a deleted node without publishing it."""
        self._held.pop(node_name, None)

    def _is_awaited(self, node: NodeObserved) -> bool:
        """Return whether the node has enough free capacity for any Pending pod."""
        if not node.ready or node.cordoned:
            return False
        used, pods = self._usage.used.get(node.name, {}), self._usage.pods.get(node.name, 0)
        if pods >= node.allocatable.get(PODS, pods + 1):
            return False
        return any(
            all(
                node.allocatable.get(name, 0) - used.get(name, 0) >= amount
                for name, amount in needed
            )
            for needed in self._request_counts
        )

    def _release(self, name: str) -> None:
        if (node := self._held.pop(name, None)) is not None:
            self._publish(node)

    async def _release_after_timeout(self, name: str) -> None:
        self._release(name)
