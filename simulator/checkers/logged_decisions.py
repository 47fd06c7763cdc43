"""An index of the decisions and delegate outcomes that the log currently contains.

A process may act only on what is in the log. The index is updated as soon as a message is stored,
not when it is folded, so it is never behind any process.
"""

from __future__ import annotations

from mcs.events.decisions import (
    ClusterLost,
    ClusterRemoved,
    Decision,
    PlacementWithdrawn,
    PodDeferred,
    PodPlaced,
    ProxyEvicted,
    ProxyReleased,
)
from mcs.events.frames import DecisionFrame, ObservationFrame
from mcs.events.observations import DelegateGone, DelegateObserved, DelegateRejected, End
from mcs.ports import StoredMessage
from simulator.checkers.object_history import TrackedPod
from simulator.checkers.violations import Violations


class LoggedDecisions:
    """An index of all decisions about proxies and placements, and of how delegates ended.

    Attributes:
        placed: The decision that created each placement, by placement.
        withdrawn: The withdrawals, by placement.
        released: The releases, by proxy UID.
        evicted: The UIDs of the evicted proxies.
        lost: The clusters that have ever been marked as lost.
        removed: The clusters that have ever been removed.
        ends: The final phase of each placement that has ended, or "" if the phase is unknown.
        late: The placements whose end was reported after their proxy had been released, so that the
            proxy cannot show it.
        rejected: The placements whose delegate the target rejected.
        observed: The UIDs of the delegates that an agent has reported.
        answered_s: The time at which each proxy was first placed, deferred or released, by UID.
    """

    def __init__(self, violations: Violations) -> None:
        self.placed: dict[str, PodPlaced] = {}
        self.withdrawn: dict[str, list[PlacementWithdrawn]] = {}
        self.released: dict[str, list[ProxyReleased]] = {}
        self.evicted: set[str] = set()
        self.lost: set[str] = set()
        self.removed: set[str] = set()
        self.ends: dict[str, str] = {}
        self.late: set[str] = set()
        self.rejected: set[str] = set()
        self.observed: set[str] = set()
        self.answered_s: dict[str, float] = {}
        self._violations = violations
        # The sequence of each placement's decision, for as long as the log contains it.
        self._sequences: dict[str, int] = {}
        self._last_sequence = 0

    def on_message(
        self, message: StoredMessage, frame: DecisionFrame | ObservationFrame | None
    ) -> None:
        """Add the decisions or delegate reports of a newly stored message to the index."""
        if isinstance(frame, DecisionFrame):
            self._check_ids(message.sequence, frame)
            for event in frame.events:
                self._record_decision(event)
        elif frame is not None:
            for report in frame.events:
                if isinstance(report, DelegateObserved | DelegateGone | DelegateRejected):
                    placed = self.placed.get(report.placement)
                    # Only the target of a placement may report on its delegate.
                    if placed is not None and placed.target == frame.cluster:
                        self._record_report(report)

    def is_released(self, placement: str) -> bool:
        """Return whether a release decision refers to this placement."""
        uid = placement.rpartition(".")[0]
        return any(release.placement == placement for release in self.released.get(uid, ()))

    def has_open_placement(self, uid: str) -> bool:
        """Return whether a proxy has a placement that has neither ended nor been released."""
        return any(
            placed.placement not in self.ends and not self.is_released(placed.placement)
            for placed in self.list_placements(uid)
        )

    def list_pending_withdrawals(self) -> list[str]:
        """List the withdrawn placements whose end has not been reported yet.

        These placements still reserve capacity, even if their proxy is gone.
        """
        return [
            placement
            for placement in self.withdrawn
            if placement not in self.ends
            and not self.is_released(placement)
            and placement in self.placed
            and self.placed[placement].target not in self.removed
        ]

    def was_never_reported(self, delegate: TrackedPod) -> bool:
        """Return whether a delegate was deleted before any agent reported it."""
        return delegate.gone and delegate.uid not in self.observed

    def list_placements(self, uid: str) -> list[PodPlaced]:
        """Return all placements of a proxy, oldest first."""
        return [placed for placed in self.placed.values() if placed.uid == uid]

    def _check_ids(self, sequence: int, frame: DecisionFrame) -> None:
        # NATS reuses sequence numbers after it has lost decisions. A restarted scheduler cannot
        # know the lost placement IDs, so it may repeat them. Agents that had read the lost
        # decisions refuse to continue (I6).
        if sequence <= self._last_sequence:
            self._sequences = {id: at for id, at in self._sequences.items() if at < sequence}
        self._last_sequence = sequence
        for id in (event.placement for event in frame.events if isinstance(event, PodPlaced)):
            if id in self._sequences:
                self._violations.add("I1", f"the placement ID {id} was used again")
            self._sequences[id] = sequence

    def _record_decision(self, event: Decision) -> None:
        match event:
            case PodPlaced():
                self.placed[event.placement] = event
                self.answered_s.setdefault(event.uid, self._violations.now_s())
            case PodDeferred():
                self.answered_s.setdefault(event.uid, self._violations.now_s())
            case PlacementWithdrawn():
                self.withdrawn.setdefault(event.placement, []).append(event)
                if event.is_revoked:
                    self.ends.setdefault(event.placement, "")
            case ProxyReleased():
                self.released.setdefault(event.uid, []).append(event)
                self.answered_s.setdefault(event.uid, self._violations.now_s())
            case ProxyEvicted():
                self.evicted.add(event.uid)
            case ClusterLost():
                self.lost.add(event.cluster)
            case ClusterRemoved():
                self.removed.add(event.cluster)
            case _:
                pass

    def _record_report(self, event: DelegateObserved | DelegateGone | DelegateRejected) -> None:
        if event.placement not in self.ends and self.is_released(event.placement):
            self.late.add(event.placement)
        match event:
            case DelegateObserved():
                self.observed.add(event.uid)
                if event.phase.ended and event.started:
                    self.ends[event.placement] = event.phase.value
            case DelegateGone():
                phase = {End.SUCCEEDED: "Succeeded", End.FAILED: "Failed"}.get(event.end, "")
                self.ends[event.placement] = self.ends.get(event.placement) or phase
            case DelegateRejected():
                self.rejected.add(event.placement)
                self.ends.setdefault(event.placement, "")
