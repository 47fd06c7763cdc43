"""Tests of the task group that fails when one of its tasks ends."""

import asyncio

import pytest

from mcs.runtime.endless_tasks import EndlessTaskGroup


async def forever():
    await asyncio.Event().wait()


async def returns():
    await asyncio.sleep(0)


async def loses_what_it_awaits():
    future = asyncio.get_running_loop().create_future()
    future.cancel()
    await future


@pytest.mark.parametrize("broken", [returns, loses_what_it_awaits])
async def test_an_endless_task_group_fails_if_one_of_its_tasks_ends(broken):
    with pytest.RaisesGroup(pytest.RaisesExc(RuntimeError, match=f"{broken.__name__} ended")):
        async with EndlessTaskGroup() as tasks:
            tasks.create_task(forever())
            tasks.create_task(broken())


async def test_cancelling_a_task_is_not_an_error():
    async with EndlessTaskGroup() as tasks:
        begun, not_begun = tasks.create_task(forever()), None
        await asyncio.sleep(0)
        not_begun = tasks.create_task(forever())
        begun.cancel()
        not_begun.cancel()
