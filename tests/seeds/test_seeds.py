"""The simulator on many seeds.

``make sim SEEDS=…`` runs more; a seed that fails there goes into ``found.txt`` with its defect.
"""

from pathlib import Path

import pytest

from simulator.campaign import run_block

FOUND = [
    int(line.split()[0])
    for line in (Path(__file__).parent / "found.txt").read_text().splitlines()
    if line and not line.startswith("#")
]
BLOCK = 25
SEEDS = 500  # each planted defect is caught by an earlier one


def told(failures):
    return [f"python -m simulator --seed {failure.seed}: {failure.text}" for failure in failures]


def test_a_few_seeds():
    assert told(run_block(1, 6).failures) == []


@pytest.mark.soak
@pytest.mark.parametrize("seed", [seed for seed in FOUND if seed >= SEEDS])
def test_a_later_seed_that_found_a_defect(seed):
    assert told(run_block(seed, seed + 1).failures) == []


@pytest.mark.soak
@pytest.mark.parametrize("begin", range(0, SEEDS, BLOCK))
def test_many_seeds(begin):
    block = run_block(begin, begin + BLOCK)
    assert told(block.failures) == []
    assert block.pods > 5 * BLOCK
    assert sum(block.fault_counts.values()) > 5 * BLOCK
