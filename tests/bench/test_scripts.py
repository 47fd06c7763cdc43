"""Every benchmark can be imported and has a main function."""

import importlib
from pathlib import Path

import pytest

import mcs
from bench.__main__ import list_benchmarks
from bench.decide import STAGES


@pytest.mark.parametrize("name", list_benchmarks())
def test_every_benchmark_has_a_main_function(name):
    assert callable(importlib.import_module(f"bench.{name}").main)


def test_every_stage_in_the_cycle_profiler_refers_to_an_existing_python_module():
    folder = Path(mcs.__file__).parent
    for stage in STAGES:
        first, second, *_ = stage.split(".")
        assert (folder / first / f"{second or '__init__'}.py").exists(), stage
