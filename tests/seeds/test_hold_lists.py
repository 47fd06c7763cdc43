"""The simulator with a hold list for every held pod. Few plans hold enough pods to get a list."""

import pytest

from mcs.agent.holds import hold_lists
from simulator.campaign import run_block
from simulator.plan_generator import FIRST_HIDDEN_RULES_SEED


@pytest.mark.parametrize("count", [10, pytest.param(100, marks=pytest.mark.soak)])
def test_lists_that_come_and_go_violate_no_invariant(monkeypatch, count):
    monkeypatch.setattr(hold_lists, "FEW_PODS", 0)
    monkeypatch.setattr(hold_lists, "KEEP_EMPTY_S", 10)

    block = run_block(FIRST_HIDDEN_RULES_SEED, FIRST_HIDDEN_RULES_SEED + count)

    assert [(failure.seed, failure.text) for failure in block.failures] == []
    assert block.mechanism_counts["a pod was held"] > 0
