"""The seeds that the slow tests run in the simulator."""

import pytest

# Every planted defect is caught by one of this many first seeds of its family.
SEEDS = 500


def split_soak_seeds(block_size):
    """Return the parameters `(first, end)` of one soak test for each block of seeds."""
    return [
        pytest.param(first, first + block_size, marks=pytest.mark.soak)
        for first in range(0, SEEDS, block_size)
    ]
