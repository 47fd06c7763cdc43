"""Checks that mcs never causes two nodes to be provisioned where one is enough (I11).

An autoscaler must not provision a node for a delegate while a node is booting for the same pod in
another cluster. It also must not provision a node because mcs sent the delegate to a new node that
was provisioned for another pod.
"""

from __future__ import annotations

from typing import Final, NamedTuple

from mcs.agent.observer.new_nodes import MAX_HOLD_S
from mcs.events.decisions import PodPlaced, PolicyActivated
from mcs.events.frames import DecisionFrame, ObservationFrame
from mcs.events.observations import ClusterJoined
from mcs.kubernetes.kinds import Pod
from mcs.ports import StoredMessage, WatchEventType
from mcs.testing.api_server import Json
from simulator.checkers.logged_decisions import LoggedDecisions
from simulator.checkers.object_history import ObjectHistory, TrackedPod
from simulator.checkers.violations import Violations

EVENT_DELAY_S: Final = 1.0
"""Time within which the scheduler learns of a scale-up from the autoscaler's Event."""


class ScaleUp(NamedTuple):
    """A node that an autoscaler has started to provision.

    Attributes:
        cluster: The cluster that scales up.
        node: The name of the new node.
        uid: The UID of the pod that triggered the scale-up.
        original_uid: The UID of that pod's proxy if it is a delegate, or else its own UID.
        at_s: The time at which the scale-up started.
    """

    cluster: str
    node: str
    uid: str
    original_uid: str
    at_s: float


class ScaleUpChecker:
    """A checker that compares each scale-up with the earlier scale-ups and placements."""

    def __init__(
        self, history: ObjectHistory, logged: LoggedDecisions, violations: Violations
    ) -> None:
        self.scale_ups: list[ScaleUp] = []
        self._history, self._logged, self._violations = history, logged, violations
        # This is the policy's timeout for a scale-up, after which mcs tries another cluster.
        self._grow_within_s = 0
        # This is the time at which each pod stopped waiting for a node, by UID.
        self._bound_s: dict[str, float] = {}
        # This is the time at which each node got its first pod, by cluster and node name.
        self._used_s: dict[tuple[str, str], float] = {}
        # This is the time at which each placement was decided.
        self._decided_s: dict[str, float] = {}
        # This is the time at which an agent of each cluster last joined.
        self._joined_s: dict[str, float] = {}

    def on_pod_change(self, _change: WatchEventType, pod: TrackedPod, _before: Json | None) -> None:
        """Record when a pod stops waiting for a node, and when a node gets its first pod."""
        if pod.node or pod.deleting or pod.gone:
            self._bound_s.setdefault(pod.uid, self._violations.now_s())
        if pod.node:
            self._used_s.setdefault((pod.cluster, pod.node), self._violations.now_s())

    def on_message(self, _: StoredMessage, frame: DecisionFrame | ObservationFrame | None) -> None:
        """Record the policy, and the times of placements and cluster joins, in a new message."""
        for event in frame.events if frame is not None else ():
            if isinstance(event, PodPlaced):
                self._decided_s.setdefault(event.placement, self._violations.now_s())
            elif isinstance(event, PolicyActivated):
                self._grow_within_s = event.policy.grow_within_s
            elif isinstance(event, ClusterJoined) and isinstance(frame, ObservationFrame):
                self._joined_s[frame.cluster] = self._violations.now_s()

    def check_scale_up(self, cluster: str, node: str, pod: Pod) -> None:
        """Check that a node that an autoscaler provisions for `pod` is not redundant."""
        pod_history, now_s = self._history.pods[pod.metadata.uid], self._violations.now_s()
        scale_up = ScaleUp(
            cluster, node, pod_history.uid, pod_history.proxy_uid or pod_history.uid, now_s
        )
        text = f"node {cluster}/{node} was provisioned for {pod_history}"
        placed = self._logged.placed.get(pod_history.placement) if pod_history.proxy_uid else None
        decided_s = self._decided_s.get(pod_history.placement, now_s)
        for other in self.scale_ups:
            other_node = f"{other.cluster}/{other.node}"
            was_known = other.at_s + EVENT_DELAY_S < decided_s
            in_other_cluster = (
                other.original_uid == scale_up.original_uid and other.cluster != cluster
            )
            if in_other_cluster and was_known and self._is_booting(other, now_s):
                self._violations.add("I11", f"{text} while {other_node} was booting for it")
            sent = placed is not None and (placed.target, placed.node) == other[:2]
            if sent and other.uid != pod_history.uid and self._was_awaited(other, decided_s):
                self._violations.add(
                    "I11", f"{text} after mcs sent it to {other_node}, another pod's new node"
                )
        self.scale_ups.append(scale_up)

    def _is_booting(self, scale_up: ScaleUp, now_s: float) -> bool:
        """Return whether a node is still booting and has not exceeded the scale-up timeout."""
        key = (scale_up.cluster, scale_up.node)
        seen = (
            scale_up.node in self._history.nodes[scale_up.cluster]
            or key in self._history.gone_nodes
        )
        return not seen and now_s < scale_up.at_s + self._grow_within_s

    def _was_awaited(self, scale_up: ScaleUp, at_s: float) -> bool:
        """Return whether, at `at_s`, a new node was still unused and its pod was waiting for it.

        The result is false if the cluster's agent has restarted since the scale-up, because the new
        agent
        cannot know which pod was waiting.
        """
        node = self._history.nodes[scale_up.cluster].get(scale_up.node)
        if node is None or self._joined_s.get(scale_up.cluster, 0.0) > scale_up.at_s:
            return False
        later_s = at_s + MAX_HOLD_S
        used_s = self._used_s.get((scale_up.cluster, scale_up.node), later_s)
        return at_s < min(self._bound_s.get(scale_up.uid, later_s), used_s)
