"""The simulator on many seeds.

`make sim SEEDS=…` runs more; a seed that fails there goes into `found.txt` with its defect.
"""

from pathlib import Path

import pytest

from mcs.decisions.groups import group_states
from mcs.log import agent_start
from simulator.campaign import run_block, suppress_logging
from simulator.checkers.group_transitions import describe_transition
from simulator.plan_generator import (
    FIRST_FULL_FLEET_SEED,
    FIRST_GROUPS_SEED,
    FIRST_HIDDEN_RULES_SEED,
    FIRST_RESERVATIONS_SEED,
    SUMMARIES_OFFSET,
    generate_plan,
)
from simulator.runner import run
from tests.support.seeds import SEEDS

FOUND = [
    int(line.split()[0])
    for line in (Path(__file__).parent / "found.txt").read_text().splitlines()
    if line and not line.startswith("#")
]
BLOCK = 25


def told(failures):
    return [f"python -m simulator --seed {failure.seed}: {failure.text}" for failure in failures]


def test_simulations_with_the_first_few_seeds_violate_no_invariant():
    assert told(run_block(1, 6).failures) == []


def test_simulations_with_the_first_few_hidden_rules_violate_no_invariant():
    assert told(run_block(FIRST_HIDDEN_RULES_SEED, FIRST_HIDDEN_RULES_SEED + 10).failures) == []


@pytest.mark.soak
@pytest.mark.parametrize("offset", range(0, SEEDS, 100))
def test_simulations_with_hundreds_of_hidden_rules_violate_no_invariant(offset):
    begin = FIRST_HIDDEN_RULES_SEED + offset
    block = run_block(begin, begin + 100)
    assert told(block.failures) == []
    assert block.mechanism_counts["a hold refused a Binding"] > 0


@pytest.mark.soak
@pytest.mark.parametrize("offset", range(0, SEEDS, 50))
def test_simulations_with_hundreds_of_reservations_violate_no_invariant(offset):
    begin = FIRST_RESERVATIONS_SEED + offset
    block = run_block(begin, begin + 50)
    assert told(block.failures) == []
    assert block.mechanism_counts["a placement avoided reserved nodes"] > 0


def test_a_simulation_of_a_full_fleet_violates_no_invariant():
    assert told(run_block(FIRST_FULL_FLEET_SEED + 2, FIRST_FULL_FLEET_SEED + 3).failures) == []


@pytest.mark.soak
@pytest.mark.parametrize("offset", range(0, SEEDS, BLOCK))
def test_simulations_with_hundreds_of_full_fleets_violate_no_invariant(offset):
    begin = FIRST_FULL_FLEET_SEED + offset
    block = run_block(begin, begin + BLOCK)
    assert told(block.failures) == []
    assert block.mechanism_counts["a pod waited for a source limit"] > 0
    assert block.mechanism_counts["a pod waited for a topology rule"] > 0


@pytest.mark.soak
@pytest.mark.parametrize("offset", range(0, SEEDS, 50))
def test_simulations_with_hundreds_of_disrupted_groups_violate_no_invariant(offset):
    begin = FIRST_GROUPS_SEED + offset
    assert told(run_block(begin, begin + 50).failures) == []


@pytest.mark.e2e
def test_simulations_reach_every_transition_of_a_group():
    missing = {describe_transition(*row) for row in group_states.TRANSITIONS}
    for seed in range(FIRST_GROUPS_SEED, FIRST_GROUPS_SEED + 100):
        block = run_block(seed, seed + 1)
        assert told(block.failures) == []
        missing -= block.mechanism_counts.keys()
        if not missing:
            break

    assert missing == set()


@pytest.mark.e2e
@pytest.mark.parametrize("seed", FOUND)
def test_simulations_with_seeds_that_once_exposed_a_defect_now_pass(seed):
    assert told(run_block(seed, seed + 1).failures) == []


@pytest.mark.soak
@pytest.mark.parametrize("begin", range(0, SEEDS, BLOCK))
def test_simulations_with_hundreds_of_seeds_violate_no_invariant(begin):
    block = run_block(begin, begin + BLOCK)
    assert told(block.failures) == []
    assert block.pods > 5 * BLOCK
    assert sum(block.fault_counts.values()) > 5 * BLOCK


def test_agents_that_start_from_summaries_violate_no_invariant():
    assert told(run_block(SUMMARIES_OFFSET + 1, SUMMARIES_OFFSET + 6).failures) == []


@pytest.mark.soak
@pytest.mark.parametrize(
    "first", [0, FIRST_HIDDEN_RULES_SEED, FIRST_FULL_FLEET_SEED, FIRST_GROUPS_SEED]
)
def test_agents_that_start_from_summaries_violate_no_invariant_in_hundreds_of_simulations(first):
    begin = SUMMARIES_OFFSET + first
    assert told(run_block(begin, begin + 4 * BLOCK).failures) == []


@pytest.mark.soak
@pytest.mark.parametrize(
    "first", [0, FIRST_HIDDEN_RULES_SEED, FIRST_FULL_FLEET_SEED, FIRST_GROUPS_SEED]
)
def test_agents_that_start_from_compactions_of_a_held_schema_violate_no_invariant(
    first, monkeypatch
):
    monkeypatch.setattr(agent_start, "SHORT_LOG_MESSAGES", 0)
    begin = SUMMARIES_OFFSET + first
    plans = [generate_plan(seed).replace(schema=20) for seed in range(begin, begin + 2 * BLOCK)]

    with suppress_logging():
        failures = {plan.seed: failure for plan in plans if (failure := run(plan).failure)}

    assert failures == {}
