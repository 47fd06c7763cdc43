"""The simulator on plans in which claims follow their first pod."""

import pytest

from simulator.campaign import run_block
from simulator.plan_generator import FIRST_VOLUMES_SEED
from tests.support.seeds import split_soak_seeds

SOAK = split_soak_seeds(50)


@pytest.mark.parametrize(
    ("first", "end"), [(1, 4), pytest.param(4, 20, marks=pytest.mark.e2e), *SOAK]
)
def test_no_claim_loses_or_forks_its_data_i17(first, end):
    block = run_block(FIRST_VOLUMES_SEED + first, FIRST_VOLUMES_SEED + end)

    assert [(each.seed, each.text) for each in block.failures] == []
    assert block.mechanism_counts["a later pod used a remote disk"] > 0
