"""Every benchmark can be imported and has a main function."""

import importlib
import pkgutil

import pytest

from bench.__main__ import list_benchmarks
from bench.decide import STAGES


@pytest.mark.parametrize("name", list_benchmarks())
def test_every_benchmark_has_a_main_function(name):
    assert callable(importlib.import_module(f"bench.{name}").main)


def test_every_stage_in_the_cycle_profiler_refers_to_existing_code():
    for stage in STAGES:
        assert pkgutil.resolve_name(f"mcs.{stage.rstrip('.')}")
