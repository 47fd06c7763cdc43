"""Records which of the mechanisms that uphold the invariants I12 to I16 a run has reached.

A campaign without violations says little about a mechanism that none of its runs reached.
"""

from __future__ import annotations

from collections.abc import Iterator

from mcs.events.decisions import (
    Excluded,
    Exclusion,
    Insufficient,
    NodesReleased,
    NodesReserved,
    PlacementWithdrawn,
    PodDeferred,
    PodPlaced,
)
from mcs.events.frames import DecisionFrame, ObservationFrame
from mcs.kubernetes.pod_state import ADOPTABLE
from mcs.names import GATE, Keys
from mcs.ports import StoredMessage, WatchEventType
from mcs.testing.api_server import Json
from simulator.checkers.object_history import ObjectHistory, TrackedPod


class MechanismRecorder:
    """A listener that derives the mechanisms from the changes of pods and from decisions.

    Attributes:
        reached: The descriptions of the mechanisms, which are stored in campaign journals.
    """

    def __init__(self, history: ObjectHistory, keys: Keys) -> None:
        self.reached: set[str] = set()
        self._history, self._keys = history, keys
        self._tried: dict[str, set[str]] = {}
        history.pod_listeners.append(self._on_pod_change)

    def record_start(self, process: str) -> None:
        """Record whether an agent starts while a pod of its cluster is held."""
        for pod in self._history.proxies.values():
            if pod.held and not pod.node and process.startswith(f"agent-{pod.cluster}-"):
                self.reached.add("an agent restarted during a hold")

    def on_message(self, _: StoredMessage, frame: DecisionFrame | ObservationFrame | None) -> None:
        """Record the mechanisms that the decisions in a frame show."""
        for event in frame.events if isinstance(frame, DecisionFrame) else ():
            if isinstance(event, NodesReserved):
                several = len(event.nodes) > 1
                self.reached.add(f"a reservation held {'several nodes' if several else 'one node'}")
                if event.start_by_s:
                    self.reached.add("a reservation had a known start")
                if event.stalls and event.stalled_nodes:
                    self.reached.add("a stalled reservation moved to other nodes")
            elif isinstance(event, NodesReleased):
                self.reached.add(f"a reservation ended as {event.reason}")
            elif isinstance(event, PodPlaced) and event.avoids:
                self.reached.add("a placement avoided reserved nodes")
            elif isinstance(event, PlacementWithdrawn) and event.is_revoked:
                self.reached.add("a placement was revoked")
            elif isinstance(event, PodDeferred):
                self.reached.update(_describe_deferral(event))

    def _on_pod_change(self, _: WatchEventType, pod: TrackedPod, before: Json | None) -> None:
        if pod.proxy_uid:
            tried = self._tried.setdefault(pod.proxy_uid, set())
            tried.add(pod.cluster)
            if len(tried) > 2:
                self.reached.add("a pod tried a third cluster")
        if pod.elected and pod.phase == "Failed" and not (pod.node or pod.deleting):
            self.reached.add("a pod failed before it got a node")
        if pod.waits_locally and before is not None:
            self.reached.update(self._describe_change(pod, before))

    def _describe_change(self, pod: TrackedPod, before: Json) -> Iterator[str]:
        """Yield the mechanisms that a change of a proxy without a gate shows."""
        placement = (before["metadata"].get("annotations") or {}).get(
            self._keys.placement_annotation
        )
        if {"name": GATE} in (before["spec"].get("schedulingGates") or ()):
            yield "a pod lost its gate to wait locally"
        elif not placement or placement == ADOPTABLE:
            yield "a pod was adopted after an outage"
        elif not placement.endswith(".waiting"):
            yield "a local pod returned to the queue"
        was_held = self._keys.hold_label in (before["metadata"].get("labels") or {})
        if pod.held:
            yield "a pod was held"
            if "DefaultBinder" in str(pod.manifest["status"].get("conditions")):
                yield "a hold refused a Binding"
        elif was_held and not pod.node:
            yield "a hold was undone"
        if pod.node and not before["spec"].get("nodeName"):
            if not pod.on_real_node:
                yield "a held pod was bound to a virtual node"
            elif "-pool-" in pod.node:
                yield "a waiting pod got a new node in its source"
            else:
                yield "a waiting pod got an existing node in its source"


def _describe_deferral(event: PodDeferred) -> Iterator[str]:
    """Yield the placement rules that keep a pod out of a cluster."""
    for verdict in event.reasons.values():
        match verdict:
            case Insufficient(source_limit=True):
                yield "a pod waited for a source limit"
            case Excluded(reason=Exclusion.POD_TOPOLOGY):
                yield "a pod waited for a topology rule"
            case Excluded(reason=Exclusion.GROUP_ELSEWHERE):
                yield "a pod waited for the cluster of its group"
            case _:
                pass
