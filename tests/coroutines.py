"""A pytest plugin that runs coroutine tests, on virtual time or on real time.

A test with the mark `virtual_time` runs on the event loop of `mcs.testing.virtual_time`. Its sleeps
and timeouts take no time, and its tasks run in the same order however busy the machine is.

Any other coroutine test runs on real time, and fails if it leaves a connection open. Otherwise
Python would warn when it next collects garbage, during some other test.
"""

import asyncio
import inspect
import selectors
import socket

import pytest

from mcs.testing.virtual_time import run_virtually
from tools.polling import WaitTimeout, eventually

CLOSING_S = 5.0  # for closed connections to disappear, on a busy machine


def pytest_configure(config):
    config.addinivalue_line("markers", "virtual_time: the coroutine test runs on virtual time")


@pytest.hookimpl(tryfirst=True)
def pytest_pyfunc_call(pyfuncitem):
    if not inspect.iscoroutinefunction(pyfuncitem.obj):
        return None
    names = inspect.signature(pyfuncitem.obj).parameters
    test = pyfuncitem.obj(**{name: pyfuncitem.funcargs[name] for name in names})
    if pyfuncitem.get_closest_marker("virtual_time"):
        run_virtually(test)
    else:
        run_on_real_time(test)
    return True


def run_on_real_time(test):
    """Run a coroutine, and fail if it leaves a connection open."""
    selector = selectors.DefaultSelector()
    with asyncio.Runner(loop_factory=lambda: asyncio.SelectorEventLoop(selector)) as runner:
        # Creating the loop registers its own wake-up pipe, which is not a leak.
        runner.get_loop()
        own = set(selector.get_map())

        def list_open():
            return [describe_file(number) for number in set(selector.get_map()) - own]

        runner.run(test)
        try:
            runner.run(eventually(lambda: not list_open(), timeout_s=CLOSING_S))
        except WaitTimeout:
            raise AssertionError(f"the test left these open: {list_open()}") from None


def describe_file(number):
    try:
        found = socket.socket(fileno=socket.dup(number))
    except OSError:
        return f"file {number}"
    with found:
        return str(found)
