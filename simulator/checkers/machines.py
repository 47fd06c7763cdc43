"""I11: no machine is bought twice.

An autoscaler orders a machine for a delegate only if none boots for the same pod in another
cluster, and not because mcs sent the delegate to a node that had come for another pod.
"""

from __future__ import annotations

from typing import Final, NamedTuple

from mcs.agent.observer.new_nodes import PATIENCE_S
from mcs.events.decisions import PodPlaced
from mcs.events.frames import DecisionFrame, ObservationFrame
from mcs.events.observations import ClusterJoined
from mcs.kubernetes.kinds import Pod
from mcs.ports import Change, Stored
from mcs.testing.api_server import Json
from simulator.checkers.logged_decisions import LoggedDecisions
from simulator.checkers.object_history import ObjectHistory, PodHistory
from simulator.checkers.violations import Violations

GROW_WITHIN_S: Final = 30
"""The policy's. Then mcs tries another cluster."""


LEARNED_S: Final = 1.0
"""After which the scheduler knows of an order, by the autoscaler's Event."""


class Order(NamedTuple):
    """A machine, ordered at ``at_s`` for the pod ``uid``, whose user's pod is ``of``."""

    cluster: str
    node: str
    uid: str
    of: str
    at_s: float


class Machines:
    """Is told of each order, of each change of a pod, and of each message in the log."""

    def __init__(
        self, history: ObjectHistory, logged: LoggedDecisions, violations: Violations
    ) -> None:
        self.orders: list[Order] = []
        self._history, self._logged, self._violations = history, logged, violations
        self._bound_s: dict[str, float] = {}  # by uid
        self._used_s: dict[tuple[str, str], float] = {}  # by cluster and node: its first pod
        self._decided_s: dict[str, float] = {}  # by placement
        self._joined_s: dict[str, float] = {}  # by cluster: the last join of an agent

    def changed(self, _change: Change, pod: PodHistory, _before: Json | None) -> None:
        """A pod was changed, by any client."""
        if pod.node or pod.deleting or pod.gone:
            self._bound_s.setdefault(pod.uid, self._violations.now_s())
        if pod.node:
            self._used_s.setdefault((pod.cluster, pod.node), self._violations.now_s())

    def stored(self, _: Stored, frame: DecisionFrame | ObservationFrame | None) -> None:
        """A message is in the log."""
        for event in frame.events if frame is not None else ():
            if isinstance(event, PodPlaced):
                self._decided_s.setdefault(event.placement, self._violations.now_s())
            elif isinstance(event, ClusterJoined) and isinstance(frame, ObservationFrame):
                self._joined_s[frame.cluster] = self._violations.now_s()

    def ordered(self, cluster: str, node: str, pod: Pod) -> None:
        """An autoscaler ordered a machine for a pod."""
        known, now_s = self._history.pods[pod.metadata.uid], self._violations.now_s()
        order = Order(cluster, node, known.uid, known.proxy_uid or known.uid, now_s)
        text = f"{cluster}/{node} was ordered for {known}"
        placed = self._logged.placed.get(known.placement) if known.proxy_uid else None
        decided_s = self._decided_s.get(known.placement, now_s)
        for other in self.orders:
            machine = f"{other.cluster}/{other.node}"
            was_known = other.at_s + LEARNED_S < decided_s
            elsewhere = other.of == order.of and other.cluster != cluster
            if elsewhere and was_known and self._boots(other, now_s):
                self._violations.add("I11", f"{text} while {machine} boots for it")
            sent = placed is not None and (placed.target, placed.node) == other[:2]
            if sent and other.uid != known.uid and self._was_awaited(other, decided_s):
                self._violations.add("I11", f"{text}, which mcs sent to {machine} of another pod")
        self.orders.append(order)

    def _boots(self, order: Order, now_s: float) -> bool:
        """Whether a machine is on its way, and not late."""
        place = (order.cluster, order.node)
        seen = order.node in self._history.nodes[order.cluster] or place in self._history.gone_nodes
        return not seen and now_s < order.at_s + GROW_WITHIN_S

    def _was_awaited(self, order: Order, at_s: float) -> bool:
        """Whether a machine was new, and its pod not bound yet. An agent that started since the
        order does not know who waited.
        """
        node = self._history.nodes[order.cluster].get(order.node)
        if node is None or self._joined_s.get(order.cluster, 0.0) > order.at_s:
            return False
        later_s = at_s + PATIENCE_S
        used_s = self._used_s.get((order.cluster, order.node), later_s)
        return at_s < min(self._bound_s.get(order.uid, later_s), used_s)
