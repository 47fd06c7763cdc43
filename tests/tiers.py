"""Sorts the tests into tiers, installs their tools, and gives each test a time limit.

- A fast test needs only Python packages. It has neither the mark `e2e` nor the mark `soak`.
- An end-to-end test needs tools from `tools.installation.requirements.END_TO_END`, or a package
  index.
- A soak test needs any other tool, or it is marked `soak` because it takes long.

The tier follows from a test's marks alone, so it does not depend on what is installed.
"""

import signal

import pytest

from tools.installation import requirements

# A limit includes the set-up of the test's fixtures. It only has to stop a test that hangs, so it
# leaves ample time for a busy machine.
TIME_LIMITS_S = {"fast": 120, "e2e": 420, "soak": 1200}

_TOOLS_OF_MARK = {
    "kubernetes": ("etcd", "kwok", "kubernetes"),
    "docker": ("docker",),
    "browser": ("chromium",),
}
_INSTALL_ERRORS = pytest.StashKey[dict]()
_TIMER_SETTINGS = pytest.StashKey[object]()


def tools_of(item):
    """Return the names of the tools that a test's marks declare."""
    tools = set()
    for mark in item.iter_markers():
        if mark.name == "needs":
            tools.update(mark.args)
        tools.update(_TOOLS_OF_MARK.get(mark.name, ()))
    return tools


def tier_of(item):
    """Return `fast`, `e2e` or `soak`."""
    marks, tools = {mark.name for mark in item.iter_markers()}, tools_of(item)
    if "soak" in marks or not tools.issubset(requirements.END_TO_END):
        return "soak"
    return "e2e" if tools or marks & {"e2e", "index"} else "fast"


def pytest_itemcollected(item):
    """Mark a test as `e2e` or `soak`, so that `pytest -m` can select it by its tier."""
    tier = tier_of(item)
    if tier != "fast":
        item.add_marker(tier)


@pytest.hookimpl(wrapper=True)
def pytest_collection_modifyitems(items):
    """Give each selected test the time limit of the slowest selected tier in its module.

    The first test of a module sets up the fixtures for all the others, including the soak tests.
    """
    result = yield
    limits_s = {}
    for item in items:
        limits_s[item.path] = max(limits_s.get(item.path, 0), TIME_LIMITS_S[tier_of(item)])
    for item in items:
        if not item.get_closest_marker("timeout"):
            item.add_marker(pytest.mark.timeout(limits_s[item.path]))
    return result


@pytest.hookimpl(wrapper=True)
def pytest_timeout_set_timer(item, settings):
    """Repeat the alarm of a test that is past its limit.

    The alarm raises an exception in whatever code is running. If that is a background task of
    asyncio, only that task ends, and the test would hang forever.
    """
    item.stash[_TIMER_SETTINGS] = settings
    result = yield
    if signal.getitimer(signal.ITIMER_REAL)[0]:
        signal.setitimer(signal.ITIMER_REAL, settings.timeout, settings.timeout)
    return result


@pytest.hookimpl(tryfirst=True)
def pytest_collection_finish(session):
    """Install the tools of the selected tests.

    This runs before the first test, so a compiler neither uses up a test's time limit nor takes
    CPU time from other tests.
    """
    errors = session.config.stash[_INSTALL_ERRORS] = {}
    if session.config.option.collectonly:
        return
    for tool in sorted(set().union(*map(tools_of, session.items))):
        try:
            requirements.install(tool)
        except requirements.MissingTool as error:
            errors[tool] = str(error)


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item):
    """Restart the time limit for a retry, and fail a test whose tool is missing."""
    # pytest-timeout starts one timer for all attempts, and cancels it at the first failure.
    if getattr(item, "execution_count", 1) > 1 and _TIMER_SETTINGS in item.stash:
        item.config.hook.pytest_timeout_set_timer(item=item, settings=item.stash[_TIMER_SETTINGS])
    errors = item.config.stash[_INSTALL_ERRORS]
    if missing := sorted(tools_of(item) & errors.keys()):
        pytest.fail("\n".join(errors[tool] for tool in missing), pytrace=False)
