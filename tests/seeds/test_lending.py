"""The simulator on plans in which an owner takes lent capacity back."""

import pytest

from simulator.campaign import run_block
from simulator.plan_generator import FIRST_LENDING_SEED
from tests.support.seeds import split_soak_seeds

SOAK = split_soak_seeds(50)


@pytest.mark.parametrize(
    ("first", "end"), [(1, 4), pytest.param(4, 12, marks=pytest.mark.e2e), *SOAK]
)
def test_the_pods_of_an_owner_do_not_wait_for_guests_i13(first, end):
    block = run_block(FIRST_LENDING_SEED + first, FIRST_LENDING_SEED + end)

    assert [(each.seed, each.text) for each in block.failures] == []
    assert block.mechanism_counts["an owner displaced a guest"] > 0
