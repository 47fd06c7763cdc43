"""The simulator on plans in which a target fails just as pods are placed there."""

import pytest

from simulator.campaign import run_block
from simulator.plan_generator import FIRST_FAILOVER_SEED
from tests.support.seeds import split_soak_seeds

SOAK = split_soak_seeds(50)


@pytest.mark.parametrize(("first", "end"), [(15, 17), *SOAK])
def test_no_pod_runs_twice_after_a_late_manifest_request_or_a_change_of_leader(first, end):
    block = run_block(FIRST_FAILOVER_SEED + first, FIRST_FAILOVER_SEED + end)

    assert [(each.seed, each.text) for each in block.failures] == []
    assert block.mechanism_counts["a placement was revoked"] > 0
