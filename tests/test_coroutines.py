"""The plugin that runs coroutine tests on virtual time or on real time."""

import asyncio
import itertools
import socket

import pytest

from mcs.adapters.process.clock import SystemClock
from mcs.testing.virtual_time import EPOCH_S, VirtualLoop
from tests import coroutines
from tests.coroutines import run_on_real_time, run_on_virtual_time


@pytest.mark.virtual_time
async def test_the_system_clock_uses_virtual_time_in_async_tests():
    clock = SystemClock()

    await clock.sleep(3600)

    assert (clock.monotonic(), clock.now()) == (3600, EPOCH_S + 3600)


@pytest.mark.virtual_time
@pytest.mark.real_time
async def test_a_test_marked_real_time_does_not_run_on_virtual_time():
    assert not isinstance(asyncio.get_running_loop(), VirtualLoop)


def test_a_test_that_runs_on_virtual_time_fails_if_it_starts_a_thread():
    with pytest.raises(pytest.fail.Exception, match=r"add @pytest\.mark\.real_time"):
        run_on_virtual_time(asyncio.to_thread(int))


@pytest.mark.parametrize("pause_s", [0, 1])
def test_a_test_that_runs_on_virtual_time_fails_if_it_never_ends(monkeypatch, pause_s):
    monkeypatch.setattr(coroutines, "ITERATION_LIMIT", 100)

    async def run_forever():
        for _ in itertools.count():
            await asyncio.sleep(pause_s)

    with pytest.raises(pytest.fail.Exception, match="has not ended after 100 iterations"):
        run_on_virtual_time(run_forever())


def test_a_socket_that_is_left_open_fails_the_test(monkeypatch):
    monkeypatch.setattr(coroutines, "CLOSING_S", 0.0)

    async def leak(listener):
        asyncio.get_running_loop().add_reader(listener, print)

    with (
        socket.create_server(("127.0.0.1", 0)) as listener,
        pytest.raises(AssertionError, match=r"left these open: .*127\.0\.0\.1"),
    ):
        run_on_real_time(leak(listener))
