"""Forecasts are computed in the background and sent to each source."""

import asyncio

import pytest

from mcs.events.forecasts import Forecast
from mcs.runtime.control.forecasts import receive_forecasts
from mcs.scheduler.forecaster import FORECAST_INTERVAL_S, StartTimeForecaster
from mcs.testing.event_log import MemoryBroker
from mcs.testing.fork import InlineFork
from mcs.testing.virtual_time import VirtualClock, run_virtually
from tests.log_builder import node
from tests.planning.histories import RunningPodsWorld


def waiting():
    """Return a state in which one pod from each of two clusters waits behind a running pod."""
    world = RunningPodsWorld()
    world.join("c1", node("n1", cpu=1000))
    world.join("c2")
    world.submit("c1", ("1", 60, 1000))
    world.wait(70)
    world.submit("c1", ("2", 60, 1000), ("3", 60, 1000))
    world.submit("c2", ("4", 60, 1000))
    return world.state


def test_each_source_receives_forecasts_for_its_own_pods_once_a_minute():
    state, taken, asked = waiting(), [], []

    def make(_, uids):
        asked.append(sorted(uids))
        return {uid: Forecast(likely_s=60) for uid in uids}

    async def run():
        clock = VirtualClock()
        requests = MemoryBroker(clock).connect()
        forecaster = StartTimeForecaster(requests, InlineFork(), clock, make)

        def listen(name):
            return receive_forecasts(requests, name, lambda each: taken.append((name, each)))

        listening = [asyncio.create_task(listen(name)) for name in ("c1", "c2")]
        for _ in range(5):
            await clock.sleep(FORECAST_INTERVAL_S / 2 + 1)
            forecaster.start_if_due(state)
        await clock.sleep(1)
        await forecaster.close()
        for each in listening:
            each.cancel()

    run_virtually(run())
    assert asked == [["3", "4"]] * 2
    mine = [("c1", {"3": Forecast(likely_s=60)}), ("c2", {"4": Forecast(likely_s=60)})]
    assert taken == mine * 2


@pytest.mark.parametrize(("a_pod_has_ended", "a_pod_waits"), [(True, False), (False, True)])
async def test_no_forecast_is_computed_without_waiting_pods_or_past_runs(
    a_pod_has_ended, a_pod_waits
):
    world, clock, asked = RunningPodsWorld(), VirtualClock(), []
    world.join("c1", node("n1", cpu=1000))
    world.submit("c1", ("1", 60, 1000))
    if a_pod_has_ended:
        world.wait(70)
    if a_pod_waits:
        world.submit("c1", ("2", 60, 1000))

    def make(_, uids):
        asked.append(sorted(uids))
        return {}

    forecaster = StartTimeForecaster(MemoryBroker(clock).connect(), InlineFork(), clock, make)
    await clock.sleep(2 * FORECAST_INTERVAL_S)
    forecaster.start_if_due(world.state)
    await clock.sleep(1)
    await forecaster.close()

    assert asked == []
