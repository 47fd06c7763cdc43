"""General-purpose listeners, which follow a state while the log is folded into it.

The base class `Listener` is in `mcs.projections.state`, because it and `State` refer to each other.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable

from mcs.events.frames import DecisionFrame, ObservationFrame
from mcs.projections.membership import FrameAdmission
from mcs.projections.state import DecodedDecision, DecodedObservation, Listener, State


class CycleListener(Listener):
    """A listener that calls a function with the state in which each cycle was decided.

    The function also receives the first frame of the cycle, which is not folded yet.
    """

    def __init__(self, before_cycle: Callable[[State, DecisionFrame], None]) -> None:
        self._before_cycle = before_cycle

    def before_decision(self, state: State, message: DecodedDecision) -> None:
        """Call the function if the frame begins a cycle."""
        if message.frame.index == 0:
            self._before_cycle(state, message.frame)


class PlacementListener(Listener):
    """A base class for listeners that track placements."""

    def after_placement_events(self, state: State, placements: Iterable[str]) -> None:
        """Handle the ids of the placements that the frame just folded refers to."""

    def after_observation(
        self, state: State, message: DecodedObservation, admission: FrameAdmission | None
    ) -> None:
        """Report the placements in a frame of an agent."""
        if admission is not None:
            self._report_placements(state, message.frame)

    def after_decision(self, state: State, message: DecodedDecision) -> None:
        """Report the placements in a frame of the scheduler."""
        self._report_placements(state, message.frame)

    def _report_placements(self, state: State, frame: DecisionFrame | ObservationFrame) -> None:
        ids = [id for event in frame.events if (id := getattr(event, "placement", ""))]
        if ids:
            self.after_placement_events(state, ids)
