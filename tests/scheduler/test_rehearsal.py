"""Tests that rehearsing another policy reports its choices and has no side effects."""

import asyncio
import logging

import pytest

from mcs.ports import Stream
from mcs.projections.state import State
from mcs.scheduler.rehearsal import REPORT_S, PolicyRehearsal, rehearse_policy
from tests.log_builder import node
from tests.planning.histories import RunningPodsWorld
from tests.random_histories import RandomWorld, fold_tail
from tests.support.clocks import LeapingClock
from tests.support.logs import WorldLog
from tools.polling import eventually


def two_sizes():
    """Create a log in which three pods are placed in the cluster with the most free capacity."""
    world = RunningPodsWorld()
    world.join("large", node("n1", cpu=8000))
    world.join("small", node("n1", cpu=1000))
    for uid in ("u1", "u2", "u3"):
        world.submit("large", (uid, 9999, 500))
    return world


def test_a_policy_rehearsal_reports_where_an_alternative_policy_would_have_placed_pods():
    other, same = PolicyRehearsal("binpack"), PolicyRehearsal("most-replicas")
    fold_tail(State(other, same), two_sizes())
    assert other.choices == {("large", "small"): 3}
    assert other.summarize_differences() == (
        "binpack would have placed 0 of 3 pods in the same cluster; differences: 3 large → small"
    )
    assert (
        same.summarize_differences()
        == "most-replicas would have placed 3 of 3 pods in the same cluster"
    )


@pytest.mark.parametrize("seed", range(5))
def test_a_policy_rehearsal_does_not_change_the_folded_state(seed):
    world = RandomWorld(seed).run(200)
    fold_tail(State(PolicyRehearsal("spread")), world)  # compares the digest before each cycle


class HourlyClock(LeapingClock):
    """A clock that advances by an hour each time it is read."""

    def monotonic(self):
        self.elapsed_s += REPORT_S
        return self.elapsed_s


async def test_a_policy_rehearsal_reports_hourly_and_on_exit_without_appending_to_the_log(caplog):
    caplog.set_level(logging.INFO)
    log = WorldLog(two_sizes()).connection
    before = [(await log.info(stream)).last for stream in Stream]
    running = asyncio.create_task(rehearse_policy(log, None, HourlyClock(), "binpack"))
    await eventually(lambda: "3 large → small" in caplog.text)
    caplog.clear()
    running.cancel()
    with pytest.raises(asyncio.CancelledError):
        await running
    assert "3 large → small" in caplog.text
    assert [(await log.info(stream)).last for stream in Stream] == before
