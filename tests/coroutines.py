"""A pytest plugin that runs coroutine tests, on virtual time or on real time.

On virtual time (`mcs.testing.virtual_time`), sleeps and timeouts take no real time, and tasks run
in the same order however busy the machine is. `SystemClock` shows the virtual time, too. A test
runs on virtual time if it has the mark `virtual_time`, or if it is in one of `VIRTUAL_FOLDERS` and
has none of `REAL_TIME_MARKS`.

Any other coroutine test runs on real time, and fails if it leaves a connection open. Otherwise
Python would warn when it next collects garbage, during some other test.

A test that uses a fixture named `shared_runner` runs in the `asyncio.Runner` of that fixture. A
test that uses the fixture `each_event_loop` also runs on uvloop, which is the relay's event loop.
"""

import asyncio
import contextlib
import inspect
import selectors
import socket
from pathlib import Path

import pytest
import uvloop

from mcs.adapters.process.clock import SystemClock
from mcs.testing.virtual_time import VirtualClock, VirtualLoop
from tools.polling import WaitTimeout, eventually

VIRTUAL_FOLDERS = [
    Path(__file__).parent / name
    for name in ("agent", "app", "install", "log", "query", "runtime", "scheduler", "testing")
]
REAL_TIME_MARKS = {"real_time", "live", "kubernetes", "needs", "docker", "browser"}
ITERATION_LIMIT = 300_000
CLOSING_S = 30.0  # for closed connections to disappear, on a busy machine


class IsolatedLoop(VirtualLoop):
    """A virtual loop that fails a test that never ends, or that uses real I/O."""

    iterations = 0

    def _run_once(self):
        # pytest-timeout cannot reliably stop a busy loop, because its exception ends only the
        # task that happens to be running.
        self.iterations += 1
        if self.iterations % ITERATION_LIMIT == 0:
            pytest.fail(
                f"the test has not ended after {self.iterations} iterations of the event loop and "
                f"{self.time():g} s of virtual time: look for a wait that never ends, or for a "
                "task that loops without sleeping"
            )
        super()._run_once()

    def _reject(self, *_, **__):
        pytest.fail(
            "this test runs on virtual time, but uses a socket, thread or process: "
            "use an in-memory adapter, or add @pytest.mark.real_time"
        )

    run_in_executor = create_connection = create_server = subprocess_exec = _reject
    connect_read_pipe = add_reader = sock_connect = _reject


def pytest_configure(config):
    for mark in (
        "virtual_time: the coroutine test runs on virtual time",
        "real_time: the coroutine test uses sockets, threads or processes, and needs real time",
    ):
        config.addinivalue_line("markers", mark)


@pytest.fixture(params=["asyncio", "uvloop"])
def each_event_loop(request):
    return request.param


@pytest.hookimpl(tryfirst=True)
def pytest_pyfunc_call(pyfuncitem):
    if not inspect.iscoroutinefunction(pyfuncitem.obj):
        return None
    names = inspect.signature(pyfuncitem.obj).parameters
    test = pyfuncitem.obj(**{name: pyfuncitem.funcargs[name] for name in names})
    if uses_virtual_time(pyfuncitem):
        run_on_virtual_time(test)
    elif pyfuncitem.funcargs.get("each_event_loop") == "uvloop":
        uvloop.run(test)
    elif "shared_runner" in pyfuncitem.funcargs:
        pyfuncitem.funcargs["shared_runner"].run(test)
    else:
        run_on_real_time(test)
    return True


def uses_virtual_time(item):
    marks = {mark.name for mark in item.iter_markers()}
    is_default = any(folder in item.path.parents for folder in VIRTUAL_FOLDERS)
    return (is_default or "virtual_time" in marks) and not marks & REAL_TIME_MARKS


def run_on_virtual_time(test):
    """Run a coroutine on virtual time."""
    with pytest.MonkeyPatch.context() as patch, asyncio.Runner(loop_factory=IsolatedLoop) as runner:
        # Helpers that create a SystemClock serve tests of both kinds. Its sleeps already use the
        # loop, so its readings must come from the loop as well.
        patch.setattr(SystemClock, "now", VirtualClock.now)
        patch.setattr(SystemClock, "monotonic", VirtualClock.monotonic)
        runner.run(test)


def run_on_real_time(test):
    """Run a coroutine, and fail if it leaves a connection open."""
    with open_real_time_runner() as runner:
        runner.run(test)


@contextlib.contextmanager
def open_real_time_runner():
    """Yield an `asyncio.Runner`, and fail afterwards if a connection is still open in its loop."""
    selector = selectors.DefaultSelector()
    with asyncio.Runner(loop_factory=lambda: asyncio.SelectorEventLoop(selector)) as runner:
        # Creating the loop registers its own wake-up pipe, which is not a leak.
        runner.get_loop()
        own = set(selector.get_map())

        def list_open():
            return [describe_file(number) for number in set(selector.get_map()) - own]

        yield runner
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
