"""Smoke tests for the benchmark scripts."""

import importlib
import os
import pkgutil
import subprocess
import sys

import pytest

from bench.__main__ import list_benchmarks
from bench.decide import STAGES


@pytest.mark.parametrize("name", list_benchmarks())
def test_every_benchmark_has_a_main_function(name):
    assert callable(importlib.import_module(f"bench.{name}").main)


def test_every_stage_in_the_cycle_profiler_refers_to_existing_code():
    for stage in STAGES:
        assert pkgutil.resolve_name(f"mcs.{stage.rstrip('.')}")


def test_the_replay_benchmark_runs_on_a_small_log(tmp_path):
    command = [sys.executable, "-m", "bench.replay", "--events=2000", "--rounds=1"]
    environment = os.environ | {"TMPDIR": str(tmp_path)}

    assert "what-if: each run" in subprocess.check_output(command, env=environment, text=True)
