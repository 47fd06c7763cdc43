"""Retries wait on the given clock, and log each new error once."""

import asyncio

import pytest

from mcs.errors import Forbidden, Unavailable, Unreachable
from mcs.runtime.retry import retry
from tests.support.clocks import LeapingClock


class Work:
    """An operation that raises the given errors one after another and then succeeds."""

    def __init__(self, *errors):
        self.errors = list(errors)

    async def __call__(self):
        if self.errors:
            raise self.errors.pop(0)
        return "done"


async def test_retry_neither_waits_nor_logs_if_the_first_attempt_succeeds(caplog):
    clock = LeapingClock()

    assert await retry(Work(), clock, on=Unavailable, what="work", wait_s=1) == "done"
    assert clock.slept == []
    assert caplog.messages == []


async def test_retry_awaits_a_coroutine_that_a_lambda_returns():
    clock = LeapingClock()

    found = await retry(
        lambda: asyncio.sleep(0, "done"), clock, on=Unavailable, what="work", wait_s=1
    )
    assert found == "done"


async def test_the_retry_delay_is_constant_if_no_maximum_delay_is_given():
    clock, work = LeapingClock(), Work(*[Unavailable("away")] * 4)

    assert await retry(work, clock, on=Unavailable, what="work", wait_s=2) == "done"
    assert clock.slept == [2, 2, 2, 2]


async def test_the_retry_delay_doubles_up_to_the_maximum_delay():
    clock, work = LeapingClock(), Work(*[Unavailable("away")] * 5)

    await retry(work, clock, on=Unavailable, what="work", wait_s=1, max_wait_s=5)

    assert clock.slept == [1, 2, 4, 5, 5]


async def test_errors_that_are_not_retryable_are_raised():
    work = Work(Unreachable("away"), Forbidden("no rights"))

    with pytest.raises(Forbidden, match="no rights"):
        await retry(work, LeapingClock(), on=(Unreachable, Unavailable), what="work", wait_s=1)


async def test_retry_logs_a_repeat_of_the_same_error_at_debug_level(caplog):
    caplog.set_level("DEBUG", "mcs.runtime.retry")
    work = Work(Unavailable("away"), Unavailable("away"), Unavailable("full"))

    await retry(work, LeapingClock(), on=Unavailable, what="append", wait_s=0.5)

    assert [(each.levelname, each.getMessage()) for each in caplog.records] == [
        ("WARNING", "append: away; retrying in 0.5 s"),
        ("DEBUG", "append: away; retrying in 0.5 s"),
        ("WARNING", "append: full; retrying in 0.5 s"),
    ]
