"""Recomputes a recorded cycle from the state in which the scheduler decided it.

Scheduling is deterministic, so `mcs verify` can compare every cycle with the log byte for byte
(invariant I4). There are three exceptions:

- A scheduler's claim of leadership contains a random id and the scheduler's settings. It is only
  checked for plausibility, and the rest of its frame is recomputed.
- A cycle cannot be recomputed if this version lacks its rules or its policy.
- A cycle cannot be recomputed if its scheduler took over from a newer version, because that
  scheduler did not understand all earlier events.
"""

from __future__ import annotations

from enum import StrEnum

from mcs.decisions.cycle import compute_cycle_decisions
from mcs.decisions.cycle_frames import FramedCycle, build_cycle_frames
from mcs.decisions.policies.registry import is_known_scoring_policy
from mcs.events.decisions import (
    Decision,
    Policy,
    PolicyActivated,
    SchedulerClaimed,
    SchedulerHeartbeat,
)
from mcs.events.frames import SCHEMA, DecisionFrame
from mcs.projections.state import RULES, State


class CycleReproducibility(StrEnum):
    """The extent to which a recorded cycle can be recomputed.

    Attributes:
        DECIDED: The whole cycle can be recomputed.
        CLAIMED: The frame can be recomputed, but not its leadership claim, which has a random id.
        FOREIGN_RULES: Nothing can be recomputed, because this version lacks the rules or the
            policy.
    """

    DECIDED = "decided"
    CLAIMED = "claimed"
    FOREIGN_RULES = "foreign rules"


def get_cycle_reproducibility(state: State, first_frame: DecisionFrame) -> CycleReproducibility:
    """Return how much of a cycle can be recomputed, given its first frame and the prior state."""
    rules, schema = get_cycle_versions(state, first_frame)
    if state.is_schema_outdated(schema):
        return CycleReproducibility.FOREIGN_RULES
    if (
        rules != RULES
        or schema > SCHEMA
        or not is_known_scoring_policy(_get_policy(state, first_frame).score)
    ):
        return CycleReproducibility.FOREIGN_RULES
    if any(isinstance(event, SchedulerClaimed) for event in first_frame.events):
        return CycleReproducibility.CLAIMED
    return CycleReproducibility.DECIDED


def get_cycle_versions(state: State, first_frame: DecisionFrame) -> tuple[int, int]:
    """Return the versions of the scheduling rules and the event schema that a cycle used.

    The cycle in which a scheduler claims leadership may itself activate new versions.
    """
    for event in first_frame.events:
        if isinstance(event, PolicyActivated):
            return event.rules, event.schema
    return state.rules, state.schema


def _get_policy(state: State, first_frame: DecisionFrame) -> Policy:
    for event in first_frame.events:
        if isinstance(event, PolicyActivated):
            return event.policy
    return state.policy


def recompute_cycle(state: State, first_frame: DecisionFrame) -> FramedCycle:
    """Return the frames that the scheduler must have appended for a cycle in this state."""
    events: tuple[Decision, ...] = first_frame.events
    claimed = get_cycle_reproducibility(state, first_frame) is CycleReproducibility.CLAIMED
    if not claimed:
        events = compute_cycle_decisions(state) or (SchedulerHeartbeat(),)
    _, schema = get_cycle_versions(state, first_frame)
    return build_cycle_frames(state, state.term + claimed, events, schema=schema)


def find_leadership_claim_error(state: State, first_frame: DecisionFrame) -> str:
    """Return why a scheduler's claim of leadership is invalid, or "" if the claim is valid."""
    claim, *rest = first_frame.events
    if not isinstance(claim, SchedulerClaimed):
        return "a claim follows another decision in its cycle"
    if claim.term != state.term + 1:
        return f"a claim of term {claim.term} follows term {state.term}"
    if len(rest) > 1 or not all(isinstance(event, PolicyActivated) for event in rest):
        return "the cycle of a claim has decisions other than a single policy activation"
    for event in rest:
        if isinstance(event, PolicyActivated) and (
            (event.rules, event.schema, event.policy) == (state.rules, state.schema, state.policy)
        ):
            return "a claim activates the policy that is active already"
    if not rest and not state.rules:
        return "the first claim activates no policy"
    return ""
