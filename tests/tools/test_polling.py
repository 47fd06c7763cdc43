"""The helper that all tests and tools use to wait."""

import asyncio

import pytest

from tools.polling import WaitTimeout, eventually, retry

pytestmark = pytest.mark.virtual_time


class Script:
    """A condition that returns or raises the given outcomes in turn, and repeats the last one."""

    def __init__(self, *outcomes):
        self.outcomes = outcomes
        self.called_at_s = []

    def __call__(self):
        outcome = self.outcomes[min(len(self.called_at_s), len(self.outcomes) - 1)]
        self.called_at_s.append(asyncio.get_running_loop().time())
        if isinstance(outcome, Exception):
            raise outcome
        return outcome

    async def call_async(self):
        return self()


async def test_polling_returns_the_first_truthy_value():
    assert await eventually(Script(None, [], "first", "second")) == "first"


async def test_polling_awaits_a_coroutine_instead_of_treating_it_as_truthy():
    script = Script(0, 7)

    assert await eventually(script.call_async) == 7


async def test_the_accept_predicate_decides_which_value_ends_the_polling():
    assert await eventually(Script([1], []), accept=lambda found: not found) == []


async def test_a_polling_timeout_error_names_the_condition_and_its_last_value():
    script = Script(None, [])

    with pytest.raises(TimeoutError, match=r"after 5 s .*: two pods\nthe last attempt gave \[\]"):
        await eventually(script, what="two pods", timeout_s=5)

    assert 5 <= script.called_at_s[-1] <= 5.25


async def test_the_details_for_the_error_message_are_collected_when_polling_times_out():
    script = Script(None)

    with pytest.raises(WaitTimeout) as raised:
        await eventually(script, details=lambda: f"{len(script.called_at_s)} calls")

    assert str(raised.value).endswith(f"\n{len(script.called_at_s)} calls")


@pytest.mark.parametrize("ignoring", [(KeyError,), lambda error: "later" in str(error)])
async def test_polling_retries_after_an_exception_only_if_its_type_is_listed_as_ignored(ignoring):
    assert await eventually(Script(KeyError("later"), "done"), ignoring=ignoring) == "done"
    with pytest.raises(ValueError, match="broken"):
        await eventually(Script(ValueError("broken"), "done"), ignoring=ignoring)


async def test_a_polling_timeout_error_has_the_last_ignored_exception_as_its_cause():
    last = KeyError("last")

    with pytest.raises(WaitTimeout) as raised:
        await eventually(Script(KeyError("first"), last), ignoring=(KeyError,))

    assert raised.value.__cause__ is last


async def test_a_timeout_error_from_the_condition_is_not_mistaken_for_the_polling_timeout():
    with pytest.raises(TimeoutError, match=r"^inner$"):
        await eventually(Script(TimeoutError("inner"), "done"))


async def test_a_condition_that_hangs_is_cancelled():
    with pytest.raises(WaitTimeout, match=r"Event\.wait"):
        await eventually(asyncio.Event().wait)


async def test_a_polling_attempt_in_progress_is_allowed_to_finish_after_the_timeout():
    assert await eventually(lambda: asyncio.sleep(3, "late"), timeout_s=1) == "late"


async def test_the_polling_interval_grows_up_to_a_limit():
    script = Script(None)

    with pytest.raises(WaitTimeout):
        await eventually(script)

    times_s = script.called_at_s
    assert (times_s[1] - times_s[0], times_s[-1] - times_s[-2]) == pytest.approx((0.005, 0.25))


async def test_a_fixed_polling_interval_does_not_grow():
    script = Script(None, None, "done")

    await eventually(script, interval_s=2)

    assert script.called_at_s == [0, 2, 4]


async def test_retry_returns_a_falsy_result_without_retrying():
    script = Script(KeyError(), 0, 1)

    assert await retry(script.call_async, ignoring=(KeyError,)) == 0
