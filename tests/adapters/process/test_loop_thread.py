"""Tests of the event loop that runs in its own thread."""

import asyncio
import threading

import pytest

from mcs.adapters.process.loop_thread import run_in_own_thread


def test_the_work_runs_while_the_caller_blocks_and_cleans_up_when_cancelled():
    started, cleaned_up = threading.Event(), threading.Event()

    async def work():
        try:
            started.set()
            await asyncio.Event().wait()
        finally:
            await asyncio.sleep(0)
            cleaned_up.set()

    async def block_and_cancel():
        task = asyncio.create_task(run_in_own_thread(work))
        await asyncio.sleep(0)
        assert started.wait(30)
        task.cancel()
        await asyncio.wait([task])
        assert task.cancelled()
        assert cleaned_up.is_set()

    asyncio.run(block_and_cancel())


def test_an_error_of_the_work_is_raised_in_the_caller():
    async def fail():
        raise ValueError("broken")

    with pytest.raises(ValueError, match="broken"):
        asyncio.run(run_in_own_thread(fail))
