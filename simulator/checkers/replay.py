"""Checker that replays the log and recomputes every decision.

- I3: Each cycle has the same state digest and observations digest as the replay.
- I4: Each cycle equals, byte for byte, what `schedule` returns in the replayed state. A leadership
  claim cannot be recomputed, so `find_leadership_claim_error` validates its content instead.
- I9: An accepted frame is on the subject of its own cluster.

It also passes each frame to four other checkers:

- `ReferenceState` checks which frames are accepted and how much capacity is free (I1, I5, I6).
- `CauseChecker` checks why a placement ends or is retried (I1, I7).
- `GangPlacementChecker` checks which pods are placed together (I5).
- `ReservationChecker` checks which nodes are reserved, and which pods may use them (I13).

In a full fleet, it also checks the placement rules and the queue order (I14, I15).
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from mcs.decisions.recomputation import (
    CycleReproducibility,
    find_leadership_claim_error,
    get_cycle_reproducibility,
    recompute_cycle,
)
from mcs.events import subjects
from mcs.events.decisions import Decision
from mcs.events.frames import DecisionFrame
from mcs.projections.membership import FrameAdmission
from mcs.projections.state import DecodedDecision, DecodedObservation, Listener, State
from simulator.checkers.causes import CauseChecker
from simulator.checkers.fair_reservations import FairReservationChecker
from simulator.checkers.gang_placements import GangPlacementChecker
from simulator.checkers.placement_rules import check_cycle
from simulator.checkers.reference_fleet import ReferenceFleet
from simulator.checkers.reference_state import ReferenceState
from simulator.checkers.violations import Violations

_COMMAND_SUBJECT_PREFIX: Final = subjects.build_operator_subject("")


class ReplayChecker(Listener):
    """A listener that checks every frame of the log, and passes it on to the other checkers.

    Attributes:
        cycles: The number of cycles that were recomputed.
        fleet: The model with which I14 and I15 are checked, or None if they are not checked.
    """

    def __init__(self, violations: Violations) -> None:
        self.reference_state = ReferenceState(violations)
        self.causes = CauseChecker(violations)
        self.groups = GangPlacementChecker(self.reference_state, self.causes, violations)
        self.reservations = FairReservationChecker(self.reference_state, self.causes, violations)
        self.cycles = 0
        self.fleet: ReferenceFleet | None = None
        self._violations = violations
        self._expected: Sequence[tuple[str, bytes]] = ()
        self._events: list[Decision] = []
        self._next_index = 0
        self._sequence = 0

    def after_observation(
        self, state: State, message: DecodedObservation, admission: FrameAdmission | None
    ) -> None:
        """Check whether the frame was rightly accepted or ignored."""
        if admission is not None:
            self._check_admission(state, message, admission)
        elif message.subject.startswith(_COMMAND_SUBJECT_PREFIX):
            self.causes.record_commands(message.frame)

    def before_decision(self, state: State, message: DecodedDecision) -> None:
        """Compare the frame with the one that is recomputed in the replayed state."""
        self._sequence, subject, data, frame = message
        if frame.index != self._next_index:
            self._add_violation(
                "I4", frame, f"has frame {frame.index} instead of {self._next_index}"
            )
        if frame.index == 0:
            self._begin_cycle(state, frame)
            self.reservations.is_fair = state.policy.fair_sharing
            is_shared = len(state.backlog.queue.namespaces) > 1
            self.reservations.gangs_first = is_shared and state.features.gangs_reserve_first
            if self.fleet is not None:
                self.fleet.gangs_first = self.reservations.gangs_first
                self.fleet.read_membership(state)
        if frame.index < len(self._expected) and self._expected[frame.index] != (subject, data):
            self._report_difference(frame, subject, data)
        self._events += frame.events

    def after_decision(self, state: State, message: DecodedDecision) -> None:
        """Pass a complete cycle to the other checkers."""
        frame = message.frame
        self._next_index = (frame.index + 1) % frame.count
        if not self._next_index:
            if self.fleet is not None:
                for invariant, text in check_cycle(self.fleet, self._events, state.features):
                    self._add_violation(invariant, frame, text)
            self.groups.decide(frame.cycle, self._events)
            self.causes.decide(frame.cycle, self._events, self.reference_state.live, state.now_ns)
            self.reference_state.decide(frame.cycle, self._events)
            self.reservations.decide(frame.cycle, self._events, state.now_ns)
            self._events, self._expected = [], ()

    def _begin_cycle(self, state: State, frame: DecisionFrame) -> None:
        """Check the first frame of a cycle against the state, and recompute the cycle."""
        if frame.cycle != state.cycle + 1:
            self._add_violation("I4", frame, f"follows cycle {state.cycle}")
        if frame.based_on != state.observed.sequence:
            text = f"is based on {frame.based_on}, but the replay is at {state.observed.sequence}"
            self._add_violation("I3", frame, text)
        if frame.observations_digest != state.observed.digest:
            self._add_violation(
                "I3", frame, f"was decided over other observations up to {frame.based_on}"
            )
        kind = get_cycle_reproducibility(state, frame)
        if kind is CycleReproducibility.FOREIGN_RULES:
            self._add_violation(
                "I4", frame, f"has rules {state.rules}, which this version does not know"
            )
            return
        if frame.state_digest != (expected := state.digest()):
            self._add_violation(
                "I3", frame, f"was decided in state {frame.state_digest}; replay has {expected}"
            )
        claims = kind is CycleReproducibility.CLAIMED
        if claims and (problem := find_leadership_claim_error(state, frame)):
            self._add_violation("I4", frame, f"is an invalid claim: {problem}")
        if frame.term != state.term + claims:
            self._add_violation("I4", frame, f"has term {frame.term}, but {state.term} is active")
        self.cycles += not claims
        # Drop the caches, so that the replay evaluates every waiting pod. If the scheduler has
        # failed to retry a parked pod, a replay with the same cache would make the same mistake.
        if state.backlog.queue.classes:
            state.inventory.drop_caches()
        self._expected = recompute_cycle(state, frame).messages
        if len(self._expected) != frame.count:
            text = f"has {frame.count} frames, but recomputing it gives {len(self._expected)}"
            self._add_violation("I4", frame, text)

    def _report_difference(self, frame: DecisionFrame, subject: str, data: bytes) -> None:
        expected_subject, expected = self._expected[frame.index]
        pairs = zip(data, expected, strict=False)
        same = next((at for at, (left, right) in enumerate(pairs) if left != right), len(data))
        excerpt = _format_excerpt(data, same)
        text = f"differs on {subject}: {excerpt}; recomputed on {expected_subject}: "
        self._add_violation("I4", frame, text + _format_excerpt(expected, same))

    def _add_violation(self, invariant: str, frame: DecisionFrame, text: str) -> None:
        cycle = f"cycle {frame.cycle} (decision {self._sequence})"
        self._violations.add(invariant, f"{cycle} {text}")

    def _check_admission(
        self, state: State, message: DecodedObservation, verdict: FrameAdmission
    ) -> None:
        """Compare a frame's admission with the reference state's, and pass on accepted frames."""
        sequence, subject, digest, frame = message
        expected = self.reference_state.admit(frame, sequence, digest)
        if (verdict is FrameAdmission.ACCEPTED) != expected:
            what = f"frame {frame.number} of {frame.cluster}/{frame.channel}, epoch {frame.epoch}"
            wanted = "counts" if expected else "does not count"
            text = f"observation {sequence} ({what}) was {verdict.value}, but {wanted}"
            self._violations.add("I6", text)
        if verdict is FrameAdmission.ACCEPTED and subject.split(".")[2] != frame.cluster:
            text = f"observation {sequence} on {subject} counted as {frame.cluster}'s"
            self._violations.add("I9", text)
        if expected:
            self.reference_state.observe(frame, sequence)
            self.causes.observe(frame, sequence, state.now_ns)
            self.groups.observe(frame)
            self.reservations.observe(frame)
            if self.fleet is not None:
                self.fleet.observe(frame)


def _format_excerpt(data: bytes, at: int) -> str:
    """Return the text around byte offset `at`."""
    return "…" + data[max(0, at - 80) : at + 200].decode(errors="replace") + "…"
