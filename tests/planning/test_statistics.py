"""The statistics that estimates and what-if reports share."""

import numpy as np
import pytest

from mcs.planning.statistics import integrate_per_time_slice


def test_integrating_terabytes_of_memory_over_months_does_not_overflow():
    memory, length_ms = 2**41, 10**10

    integrals = integrate_per_time_slice(np.array([0, length_ms]), [0, length_ms], [memory, memory])

    assert integrals == [pytest.approx(memory * length_ms)]
