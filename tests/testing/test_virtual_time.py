"""Virtual time: fast, ordered, repeatable, and deadlocks are reported."""

import asyncio

import pytest

from mcs.testing.virtual_time import EPOCH_S, Stuck, VirtualClock, run_virtually


def test_timers_fire_in_order_without_real_time():
    async def main():
        clock, wakeups = VirtualClock(), []

        async def after(seconds):
            await clock.sleep(seconds)
            wakeups.append((seconds, clock.monotonic()))

        await asyncio.gather(*(after(seconds) for seconds in (7200, 0.001, 3600)))
        assert clock.now() == pytest.approx(EPOCH_S + 7200)
        return wakeups

    wakeups = run_virtually(main())
    assert [seconds for seconds, _ in wakeups] == [0.001, 3600, 7200]
    assert [at for _, at in wakeups] == pytest.approx([0.001, 3600, 7200])


def test_asyncio_timeouts_use_simulated_time():
    async def main():
        with pytest.raises(TimeoutError):
            async with asyncio.timeout(300):
                await asyncio.Event().wait()
        return asyncio.get_running_loop().time()

    assert run_virtually(main()) == pytest.approx(300)


@pytest.mark.parametrize("days", [194, 195, 3650])
def test_timers_still_fire_when_the_time_is_too_large_to_resolve_nanoseconds(days):
    async def main():
        await asyncio.sleep(days * 86_400)
        await asyncio.sleep(0.5)
        return asyncio.get_running_loop().time()

    assert run_virtually(main()) == days * 86_400 + 0.5


def test_a_deadlock_is_reported():
    async def main():
        await asyncio.Event().wait()

    with pytest.raises(Stuck, match="no timer"):
        run_virtually(main())
