"""Scheduling cycles for benchmarks, run without NATS or an event loop.

A cycle makes decisions, encodes them as frames, and folds them into the state. Each of these steps
is timed separately. The caller chooses the clock: CPU time to measure work, or wall time to measure
pauses.
"""

from __future__ import annotations

import time
from collections.abc import Callable
from typing import NamedTuple

from mcs.decisions.cycle import compute_cycle_decisions
from mcs.decisions.cycle_frames import build_cycle_frames
from mcs.events.decisions import (
    Decision,
    PodDeferred,
    PodPlaced,
    Policy,
    PolicyActivated,
    SchedulerClaimed,
    SchedulerHeartbeat,
)
from mcs.events.frames import SCHEMA, DecisionFrame
from mcs.ports import StoredMessage
from mcs.projections.state import RULES, State


class TimedCycle(NamedTuple):
    """The decisions of one scheduling cycle, and the seconds that each of its steps took."""

    events: tuple[Decision, ...]
    schedule_s: float
    frame_s: float
    fold_s: float

    @property
    def total_s(self) -> float:
        """The duration of the entire cycle, in seconds."""
        return self.schedule_s + self.frame_s + self.fold_s

    @property
    def placed(self) -> list[PodPlaced]:
        """The placements of this cycle."""
        return [event for event in self.events if isinstance(event, PodPlaced)]

    @property
    def deferred(self) -> int:
        """The number of pods that this cycle deferred, with a reason why they stay pending."""
        return sum(isinstance(event, PodDeferred) for event in self.events)


class InMemoryScheduler:
    """The scheduling logic of an active scheduler, without any I/O.

    Attributes:
        state: The folded state.
        written: The DECISIONS messages of the latest cycle, each with its frame.
    """

    def __init__(
        self, policy: Policy | None = None, *, clock: Callable[[], float] = time.process_time
    ) -> None:
        self.state = State()
        self._clock = clock
        self.written: list[tuple[StoredMessage, DecisionFrame]] = []
        activated = PolicyActivated(
            rules=RULES, schema=SCHEMA, version="bench", policy=policy or Policy()
        )
        self._append((SchedulerClaimed(term=1, id="bench"), activated))

    def take(self, stored: StoredMessage) -> None:
        """Fold one OBSERVATIONS message into the state."""
        self.state.observe(stored.sequence, stored.subject, stored.time_ns, stored.data)

    def cycle(self) -> TimedCycle:
        """Run one scheduling cycle, and fold its decisions into the state."""
        began = self._clock()
        events = compute_cycle_decisions(self.state)
        scheduled_s = self._clock() - began
        return TimedCycle(events, scheduled_s, *self._append(events or (SchedulerHeartbeat(),)))

    def settle(self) -> list[TimedCycle]:
        """Run cycles until one makes no decisions, and return the cycles that made some."""
        cycles = []
        while (cycle := self.cycle()).events:
            cycles.append(cycle)
        return cycles

    def _append(self, events: tuple[Decision, ...]) -> tuple[float, float]:
        began = self._clock()
        cycle = build_cycle_frames(self.state, max(1, self.state.term), events)
        framed = self._clock()
        self.written = []
        pairs = zip(cycle.frames, cycle.messages, strict=True)
        for sequence, (frame, (subject, data)) in enumerate(pairs, cycle.after + 1):
            self.state.fold_decision_frame(sequence, subject, data, frame)
            self.written.append((StoredMessage(sequence, subject, self.state.now_ns, data), frame))
        return framed - began, self._clock() - framed
