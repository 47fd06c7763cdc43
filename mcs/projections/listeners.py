"""General-purpose listeners, which are called as each frame is folded into a `State`.

The base class `Listener` is in `mcs.projections.state`, because it and `State` refer to each other.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable

from mcs.events.frames import DecisionFrame, ObservationFrame
from mcs.projections.membership import FrameAdmission
from mcs.projections.state import DecodedDecision, DecodedObservation, Listener, State


class CycleListener(Listener):
    """A listener that calls a function with the current state before each cycle is folded.

    The function also receives the first frame of the cycle, which is not folded yet.
    """

    def __init__(self, before_cycle: Callable[[State, DecisionFrame], None]) -> None:
        self._before_cycle = before_cycle

    def before_decision(self, state: State, message: DecodedDecision) -> None:
        """Call the `before_cycle` callback if this frame is the first of its cycle."""
        if message.frame.index == 0:
            self._before_cycle(state, message.frame)


class PlacementListener(Listener):
    """A base class for listeners that track placements."""

    def after_placement_events(self, state: State, placements: Iterable[str]) -> None:
        """Handle the placements that a frame mentions, after the frame was folded.

        `placements` holds their ids.
        """

    def after_observation(
        self, state: State, message: DecodedObservation, admission: FrameAdmission | None
    ) -> None:
        """Call `after_placement_events` with the placements that an agent's frame mentions."""
        if admission is not None:
            self._report_placements(state, message.frame)

    def after_decision(self, state: State, message: DecodedDecision) -> None:
        """Call `after_placement_events` with the placements that a decision frame mentions."""
        self._report_placements(state, message.frame)

    def _report_placements(self, state: State, frame: DecisionFrame | ObservationFrame) -> None:
        ids = [id for event in frame.events if (id := getattr(event, "placement", ""))]
        if ids:
            self.after_placement_events(state, ids)
