"""Cycles are recomputed, claims are checked, and cycles under other rules are skipped."""

import msgspec
import pytest

from mcs.decisions.recomputation import (
    CycleReproducibility,
    find_leadership_claim_error,
    get_cycle_reproducibility,
    recompute_cycle,
)
from mcs.events.decisions import Policy, PolicyActivated, SchedulerClaimed, SchedulerHeartbeat
from mcs.events.frames import SCHEMA, DecisionFrame
from mcs.projections.decision_folds import fold_decision
from mcs.projections.state import RULES, State
from tests.log_builder import World, node, proxy


def world(score="most-replicas"):
    made = World(Policy(score=score))
    made.join("c1", node("n1"))
    made.join("c2", node("n1", cpu=9000))
    made.proxies("c1", proxy("u1"))
    return made


def claim(*events, term=2):
    return DecisionFrame(
        term=term,
        cycle=2,
        based_on=0,
        previous="",
        observations_digest="",
        state_digest="",
        events=(SchedulerClaimed(term=term, id="x"), *events),
    )


def activated(**fields):
    fields = {"rules": RULES, "schema": SCHEMA, "version": "t", "policy": Policy(), **fields}
    return PolicyActivated(**fields)


@pytest.mark.parametrize(
    ("score", "target"), [("most-replicas", "c2"), ("prefer-home", "c1"), ("prefer:c2", "c2")]
)
def test_a_cycle_is_recomputed_byte_for_byte(score, target):
    made = world(score)
    before = made.replay()
    made.cycle()
    _, subject, data, frame = made.decisions[-1]

    assert frame.events[0].target == target
    assert get_cycle_reproducibility(before, frame) is CycleReproducibility.DECIDED
    assert recompute_cycle(before, frame).messages == ((subject, data),)


def test_cycles_written_after_a_scheduler_downgrade_are_not_recomputed():
    made = world()
    made.mark()
    _, _, _, frame = made.decisions[-1]
    older = PolicyActivated(rules=RULES, schema=2, version="t", policy=Policy())
    fold_decision(made.state, older, made.state.decided.sequence)
    assert get_cycle_reproducibility(made.state, frame) is CycleReproducibility.FOREIGN_RULES

    fold_decision(made.state, activated(), made.state.decided.sequence)
    assert get_cycle_reproducibility(made.state, frame) is CycleReproducibility.DECIDED


def test_recomputing_a_cycle_without_decisions_produces_the_same_scheduler_heartbeat():
    made = World()
    before = made.replay()
    made.mark()

    (message,) = recompute_cycle(before, made.decisions[-1][3]).messages

    assert message == made.decisions[-1][1:3]


def test_recomputing_the_frame_in_which_a_scheduler_claims_leadership_gives_the_same_bytes():
    _, subject, data, frame = World().decisions[0]

    assert get_cycle_reproducibility(State(), frame) is CycleReproducibility.CLAIMED
    assert recompute_cycle(State(), frame).messages == ((subject, data),)


@pytest.mark.parametrize("newer", [{"rules": RULES + 1}, {"schema": SCHEMA + 1}])
def test_decisions_made_by_a_newer_version_of_the_scheduling_rules_cannot_be_recomputed(newer):
    state = world().state
    frame = claim(activated(**newer))
    assert get_cycle_reproducibility(state, frame) is CycleReproducibility.FOREIGN_RULES

    state.rules, state.schema = newer.get("rules", RULES), newer.get("schema", SCHEMA)
    mark = msgspec.structs.replace(frame, events=(SchedulerHeartbeat(),))
    assert get_cycle_reproducibility(state, mark) is CycleReproducibility.FOREIGN_RULES


def test_decisions_made_under_an_unknown_policy_cannot_be_recomputed():
    state, greenest = world().state, Policy(score="greenest")
    frame = claim(activated(policy=greenest))
    assert get_cycle_reproducibility(state, frame) is CycleReproducibility.FOREIGN_RULES

    state.policy = greenest
    mark = msgspec.structs.replace(frame, events=(SchedulerHeartbeat(),))
    assert get_cycle_reproducibility(state, mark) is CycleReproducibility.FOREIGN_RULES
    assert get_cycle_reproducibility(state, claim(activated())) is CycleReproducibility.CLAIMED


def test_a_leadership_claim_that_switches_back_to_the_current_rules_version_can_be_recomputed():
    state = world().state
    state.rules = RULES + 1

    assert get_cycle_reproducibility(state, claim(activated())) is CycleReproducibility.CLAIMED


@pytest.mark.parametrize(
    ("frame", "problem"),
    [
        (claim(), ""),
        (claim(activated(policy=Policy(backoff_s=1))), ""),
        (claim(term=3), "a claim of term 3 follows term 1"),
        (claim(activated()), "a claim activates the policy that is active already"),
        (
            claim(SchedulerHeartbeat()),
            "the cycle of a claim has decisions other than a single policy activation",
        ),
        (
            msgspec.structs.replace(
                claim(), events=(SchedulerHeartbeat(), SchedulerClaimed(term=2, id="x"))
            ),
            "a claim follows another decision in its cycle",
        ),
    ],
)
def test_invalid_leadership_claims_are_reported(frame, problem):
    assert find_leadership_claim_error(world().state, frame) == problem


def test_the_first_leadership_claim_must_activate_a_policy():
    assert (
        find_leadership_claim_error(State(), claim(term=1)) == "the first claim activates no policy"
    )
