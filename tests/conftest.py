"""Removes time limits from property tests, and loads the plugins of the test suite.

A failed test shows the last log lines of its federation's processes.
"""

import gc
import os
import sys

import pytest
from hypothesis import HealthCheck, settings

pytest_plugins = ["tests.coroutines", "tests.journal.plugin", "tests.repeats", "tests.tiers"]

# By default, pytest shows the values in a failed assertion only in test modules and plugins.
pytest.register_assert_rewrite(
    "tests.support", "tests.control_planes.placement_waits", "tests.deploy.charts"
)

settings.register_profile(
    "mcs",
    deadline=None,
    suppress_health_check=[HealthCheck.too_slow],
    # The same code always gets the same examples.
    derandomize=True,
)
settings.load_profile("mcs")

# readline sets these variables in pytest, and its workers would inherit them.
for name in ("COLUMNS", "LINES"):
    os.environ.pop(name, None)

# A command without NATS credentials sends its query to the current cluster, which must never be a
# real cluster of the person who runs the tests.
os.environ["KUBECONFIG"] = "/nonexistent/kubeconfig"
os.environ.pop("KUBERNETES_SERVICE_HOST", None)

# The tests start hundreds of mcs processes. Without a bytecode cache, each of them would compile
# the whole package again, and each worker would compile all tests.
os.environ.pop("PYTHONDONTWRITEBYTECODE", None)
sys.dont_write_bytecode = False

# Each of these modules takes minutes. The order pairs modules that mostly wait with modules that
# need a CPU core.
LONGEST = (
    "tests/control_planes/test_outages.py",
    "tests/control_planes/test_quickstart.py",
    "tests/install/test_install.py",
    "tests/control_planes/test_lost_target.py",
    "tests/seeds/test_seeds.py",
    "tests/containers/test_argo.py",
    "tests/containers/test_same_pod.py",
    "tests/chaos/test_chaos.py",
    "tests/defects/test_defects.py",
)
# This module needs more than a core for minutes, so it starts after all other modules.
LAST = "tests/install/test_install_rollout.py"


def pytest_collection_modifyitems(items):
    """Run the longest modules first, so that no worker is left with one while the others idle."""
    places = {module: place for place, module in enumerate(LONGEST)}
    places[LAST] = len(LONGEST) + 1
    items.sort(key=lambda item: places.get(item.nodeid.partition("::")[0], len(LONGEST)))


def pytest_collection_finish():
    """Exempt the imported modules and collected tests from garbage collection.

    They stay alive until the end, and scanning them would make each full collection slow.
    """
    gc.freeze()


@pytest.fixture
def caplog(caplog):
    """Collect the garbage of earlier tests first, because asyncio logs errors for leaked tasks."""
    gc.collect()
    return caplog


def pytest_runtest_teardown(item):
    """Collect a test's garbage while its own filter for warnings still applies."""
    if any("Unraisable" in mark.args[0] for mark in item.iter_markers("filterwarnings")):
        gc.collect()


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item, call):
    report = yield
    if report.failed and call.when == "call":
        for name, value in item.funcargs.items():
            if hasattr(value, "format_log_tails"):
                report.sections.append((f"last log lines of {name}", value.format_log_tails()))
    return report
