"""The simulator on plans in which teams compete, and on all other plans with fair sharing."""

import pytest

from simulator.campaign import run_block
from simulator.plan_generator import FAIR_SHARING_OFFSET, FIRST_FAIR_SHARING_SEED
from tests.support.seeds import split_soak_seeds

SOAK = split_soak_seeds(25)
OTHER_RANGES = sorted({*range(0, FAIR_SHARING_OFFSET, 10_000_000)} - {FIRST_FAIR_SHARING_SEED})


@pytest.mark.parametrize(
    ("first", "end"), [(0, 1), pytest.param(1, 5, marks=pytest.mark.e2e), *SOAK]
)
def test_teams_get_their_shares_and_no_pod_starves_i13_i15(first, end):
    assert run_block(FIRST_FAIR_SHARING_SEED + first, FIRST_FAIR_SHARING_SEED + end).failures == []


@pytest.mark.parametrize("first_seed", OTHER_RANGES)
@pytest.mark.parametrize(
    "count", [pytest.param(1, marks=pytest.mark.e2e), pytest.param(30, marks=pytest.mark.soak)]
)
def test_the_other_plans_violate_no_invariant_with_fair_sharing(first_seed, count):
    begin = FAIR_SHARING_OFFSET + first_seed + 1

    assert run_block(begin, begin + count).failures == []
