"""A new node belongs to the pods that waited for it.

An autoscaler adds a node for pods that kube-scheduler could not place. Until these are bound, the
node looks free; a pod that mcs sends there comes too late, and a second node is bought for it. So
news of more capacity are held back while a pod waits in this cluster that would fit there: one of a
user here, or a delegate. Who waits longer than kube-scheduler needs does so for another reason.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable
from typing import Final

from mcs.agent.observer.usage import NodeUsage
from mcs.events.observations import NodeObserved
from mcs.ports import Clock
from mcs.quantities import PODS, Resources
from mcs.runtime.workqueue import WorkQueue

PATIENCE_S: Final = 30.0
"""kube-scheduler tries a pod again within ten seconds of a new node (``podMaxBackoffSeconds``)."""

_Ask = tuple[tuple[str, int], ...]


class NewNodes:
    """Holds back nodes, and calls ``publish`` with each once no pod waits for it."""

    def __init__(
        self, clock: Clock, usage: NodeUsage, publish: Callable[[NodeObserved], None]
    ) -> None:
        self._usage = usage
        self._publish = publish
        self._waiting: dict[str, _Ask] = {}  # by uid
        self._asks: Counter[_Ask] = Counter()
        self._held: dict[str, NodeObserved] = {}
        self._late = WorkQueue(self._give_up, clock, name="new nodes", workers=1)

    async def run(self) -> None:
        """Publish nodes that were held back for too long, until cancelled."""
        await self._late.run()

    def set_waiting(self, uid: str, requests: Resources | None) -> None:
        """Note that a pod waits for a node, or (None) no longer. Publish first where it went."""
        before = self._waiting.pop(uid, None)
        if before is not None:
            self._asks[before] -= 1
            self._asks += Counter()  # drops zeros
        if requests is not None:
            ask = self._waiting[uid] = tuple(requests.items())
            self._asks[ask] += 1
        elif before is not None:
            for node in list(self._held.values()):
                if not self._is_awaited(node):
                    self._release(node.name)

    def holds(self, before: NodeObserved | None, after: NodeObserved) -> bool:
        """Whether the news of a node must wait: that it can take a pod which waited until now. One
        that was held back is published here once no pod waits for it.
        """
        held = after.name in self._held
        if held:
            self._held[after.name] = after
        if not self._is_awaited(after):
            self._release(after.name)
            return held
        if not held:
            if before and {*before.taints} <= {*after.taints} and self._is_awaited(before):
                return False
            self._held[after.name] = after
            self._late.add_after(after.name, PATIENCE_S)
        return True

    def forget(self, name: str) -> None:
        """The node is gone."""
        self._held.pop(name, None)

    def _is_awaited(self, node: NodeObserved) -> bool:
        if not node.ready or node.cordoned:
            return False
        used, pods = self._usage.used.get(node.name, {}), self._usage.pods.get(node.name, 0)
        if pods >= node.allocatable.get(PODS, pods + 1):
            return False
        return any(
            all(node.allocatable.get(name, 0) - used.get(name, 0) >= amount for name, amount in ask)
            for ask in self._asks
        )

    def _release(self, name: str) -> None:
        if (node := self._held.pop(name, None)) is not None:
            self._publish(node)

    async def _give_up(self, name: str) -> None:
        self._release(name)
