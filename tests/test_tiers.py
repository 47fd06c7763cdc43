"""Tiers, time limits and missing tools, tried with real runs of pytest."""

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[1]
TIERS = """
import pytest

def test_plain(): ...
@pytest.mark.live
def test_live(): ...
@pytest.mark.kubernetes
def test_kubernetes(): ...
@pytest.mark.needs("fish")
def test_quick_tool(): ...
@pytest.mark.kubernetes
@pytest.mark.needs("kueue")
def test_controller(): ...
@pytest.mark.needs("fish", "spark")
def test_slow_tool(): ...
@pytest.mark.soak
def test_long(): ...
"""


def run_pytest(folder, module, *options, **environment):
    (folder / "test_some.py").write_text(module)
    command = [
        *(sys.executable, "-m", "pytest", "-p", "pytest_timeout", "-p", "tests.tiers"),
        *(f"--rootdir={folder}", *options, folder),
    ]
    environment = {**os.environ, "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1", **environment}
    return subprocess.run(
        command, cwd=ROOT, env=environment, capture_output=True, text=True, check=False
    )


@pytest.mark.parametrize(
    ("selection", "expected"),
    [
        ("not (e2e or soak)", ["plain", "live"]),
        ("e2e", ["kubernetes", "quick_tool"]),
        ("soak", ["controller", "slow_tool", "long"]),
    ],
)
def test_each_test_is_in_exactly_one_tier(tmp_path, selection, expected):
    done = run_pytest(tmp_path, TIERS, "--collect-only", "-q", "-m", selection)

    assert re.findall(r"::test_(\w+)", done.stdout) == expected


def test_a_test_whose_tool_cannot_be_installed_fails_and_the_others_run(tmp_path):
    done = run_pytest(tmp_path, TIERS, "-k", "plain or quick_tool", PATH="", MCS_CACHE=tmp_path)

    assert done.returncode == 1
    assert "1 passed" in done.stdout
    assert "cannot install fish" in done.stdout
    assert "python -m tools.installation.requirements fish" in done.stdout


HANGING = """
import asyncio, threading, tests.tiers

tests.tiers.TIME_LIMITS_S["fast"] = 4

async def block():
    threading.Event().wait()

async def wait_with_background_task():
    task = asyncio.create_task(block())
    await asyncio.Event().wait()

def test_hangs():
    asyncio.run({}())
"""


@pytest.mark.parametrize("function", ["block", "wait_with_background_task"])
def test_a_hanging_test_fails_at_the_time_limit_of_its_test_tier(tmp_path, function):
    module = HANGING.format(function)

    done = run_pytest(tmp_path, module, "--tb=line")

    assert done.returncode == 1
    assert "Timeout (>4.0s)" in done.stdout


def test_the_time_limit_also_applies_when_a_failed_test_is_retried(tmp_path):
    options = ("-p", "pytest_rerunfailures", "--reruns=1", "--tb=line")

    done = run_pytest(tmp_path, HANGING.format("block"), *options)

    assert "1 failed, 1 rerun" in done.stdout


MIXED_TIERS = """
import pytest

def test_first(request):
    print("limit:", *request.node.get_closest_marker("timeout").args)

@pytest.mark.soak
def test_long(): ...
"""


@pytest.mark.parametrize(("selection", "limit_s"), [("", 1200), ("not soak", 120)])
def test_the_slowest_selected_tier_of_a_module_sets_its_time_limit(tmp_path, selection, limit_s):
    done = run_pytest(tmp_path, MIXED_TIERS, "-s", "-m", selection)

    assert f"limit: {limit_s}\n" in done.stdout


def test_tests_are_skipped_only_because_of_the_kubernetes_version_or_the_operating_system():
    """A test that is skipped for a missing tool lets its tier pass without having run."""
    skips = [
        f"{file.relative_to(ROOT)}: {match[0]}"
        for file in (ROOT / "tests").rglob("*.py")
        for match in re.finditer(r"pytest\.(mark\.|importor)?skip.*\n.*", file.read_text())
    ]

    assert skips
    assert [each for each in skips if not re.search(r"Kubernetes 1\.\d+|only Linux", each)] == []
