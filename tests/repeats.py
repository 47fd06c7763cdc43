"""A pytest plugin that gives a retried test new fixtures, free of its failed attempt's state."""

import pytest

_RENEWED = pytest.StashKey[bool]()


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item):
    """Tear down the fixtures before a retry, at most once per module.

    Some fixtures take minutes to start, and every test in the module may fail.
    """
    if getattr(item, "execution_count", 1) == 1 or item.get_closest_marker("in_order"):
        return
    module = item.getparent(pytest.Module)
    if _RENEWED not in module.stash:
        module.stash[_RENEWED] = True
        # pytest has no public API for this.
        for definitions in item._fixtureinfo.name2fixturedefs.values():
            for each in definitions:
                if each.scope != "session":
                    each.finish(item._request)
