"""Clocks for tests: one that skips every wait, one that the test advances."""

import asyncio

START_S = 1_750_000_000.0


class LeapingClock:
    """A sleep returns at once and advances the time."""

    def __init__(self):
        self.elapsed_s = 0.0
        self.slept = []

    def now(self):
        return START_S + self.elapsed_s

    def monotonic(self):
        return self.elapsed_s

    async def sleep(self, seconds):
        self.slept.append(seconds)
        self.elapsed_s += seconds
        await asyncio.sleep(0)


class HandClock:
    """Time advances only by `advance`; sleeping tasks wake in the order of their timers."""

    def __init__(self):
        self.elapsed_s = 0.0
        self._sleeping = []

    def now(self):
        return START_S + self.elapsed_s

    def monotonic(self):
        return self.elapsed_s

    async def sleep(self, seconds):
        waiter = asyncio.get_running_loop().create_future()
        self._sleeping.append((self.elapsed_s + seconds, waiter))
        await waiter

    async def advance(self, seconds):
        """Advance the time, and run all ready tasks at each timer."""
        end_s = self.elapsed_s + seconds
        await turns()
        while due := [entry for entry in self._sleeping if entry[0] <= end_s]:
            hour_s, waiter = min(due, key=lambda entry: entry[0])
            self._sleeping.remove((hour_s, waiter))
            self.elapsed_s = max(self.elapsed_s, hour_s)
            if not waiter.done():
                waiter.set_result(None)
            await turns()
        self.elapsed_s = end_s


async def turns(count=50):
    """Run all ready tasks."""
    for _ in range(count):
        await asyncio.sleep(0)
